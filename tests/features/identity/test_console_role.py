#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The role console. The vendor uses a follower, so that its requests are forwarded."""
import json
import sys
import typing

import harness
import web

sys.path.insert(0, harness.ROOT + "/tests/features/web")
import test_ui  # noqa: E402

FOR_ITS_VM = {"vm.console", "vm.screen", "vm.start", "vm.stop", "vm.kill", "vm.restart"}
FOR_ITSELF = {"status", "user.activity", "user.change_password", "user.new_totp", "user.enrol_totp", "user.remove_totp",
              "login.end"}
SAMPLES = {"string": "x", "integer": 1, "boolean": True, "binary": "eA==", "array": [], "object": {}}


def define(cluster: harness.Cluster, name: str, **fields: object) -> None:
    document = {"kind": "vm", "name": name, "memory": "64MiB", "run": False, "networks": [], **fields}
    cluster.wait_for(lambda: cluster.apply(1, json.dumps(document)), 60, name + " is defined")


def sample_params(method: dict[str, typing.Any], **given: object) -> dict[str, object]:
    """Its required parameters, and those of @given that it has."""
    return {p["name"]: given.get(p["name"], SAMPLES[p["type"]]) for p in method["parameters"]
            if (p["required"] or p["name"] in given) and p["name"] not in ("session", "num")}


class Rights(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = c = harness.NoGuests(2, name=cls.__name__)
        cls.node = c.node(c.wait_for(c.leader, 60, "there is a leader") % 2 + 1)
        cls.admin = web.client(c, cls.node.number)

    def grant(self, user: str, vm: str, expires: str = "1h") -> dict[str, typing.Any]:
        return self.c.kedge(self.node.number, "grant", user, "--vm", vm, "--expires", expires)

    def log_in(self, user: str, password: str) -> web.Client:
        client = web.Client(self.node)
        self.assertEqual(client.log_in(user=user, password=password).status, 200)
        return client

    def await_logout(self, client: web.Client) -> None:
        self.until(lambda: client.once("GET", "/v1/session").status == 401, "the session ends")

    def users(self) -> list[str]:
        return [user["name"] for user in self.admin.ok("GET", "/v1/users")["resources"]]

    def test_every_other_method_and_every_other_vm_is_refused(self) -> None:
        define(self.c, "scada", protect=True, notes="a private note")
        define(self.c, "erp")
        vendor = self.log_in("vendor", self.grant("vendor", "scada")["password"])
        methods = self.admin.ok("POST", "/v1/rpc/api.describe", {})["methods"]
        self.assertLessEqual(FOR_ITS_VM | FOR_ITSELF, {method["name"] for method in methods})
        admitted = set()
        for method in methods:
            for name in [method["name"]] + ["dry_run." + method["name"]] * method["dry_run"]:
                for vm in ("scada", "erp", "missing"):
                    params = sample_params(method, name=vm, vm=vm, kind="vm")
                    response = vendor.request("POST", "/v1/rpc/" + name, params)
                    is_unrouted = response.status == 404 and self.admin.once("GET", "/v1/rpc/" + name).status == 404
                    if response.status != 403 and not is_unrouted:
                        admitted.add((method["name"], vm if method["name"] not in FOR_ITSELF else None))
        self.assertEqual(admitted, {(name, "scada") for name in FOR_ITS_VM} | {(name, None) for name in FOR_ITSELF})
        self.assertEqual(vendor.once("POST", "/v1/rpc/vm.console", {"name": "scada", "log": True}).status // 100, 4)
        status = vendor.ok("GET", "/v1/status")
        self.assertEqual([vm["name"] for vm in status["vms"]], ["scada"])
        self.assertNotRegex(json.dumps(status), "erp|private note")
        vendor.ok("POST", "/v1/vms/scada/stop", {})

    def test_the_grant_follows_the_vm_and_not_its_name(self) -> None:
        define(self.c, "old")
        vendor = self.log_in("follower", self.grant("follower", "old")["password"])
        self.c.command(1, "vm", "rename", "old", "new")
        define(self.c, "old")
        self.assertEqual([vendor.request("POST", "/v1/vms/%s/stop" % vm, {}).status for vm in ("old", "new")],
                         [403, 200])
        self.assertEqual([row["roles"] for row in self.c.kedge(1, "access", "ls")["access"]
                          if (row["name"], row["by"]) == ("follower", "role-grant")], ["console of new"])
        self.c.command(1, "vm", "rm", "new")
        self.await_logout(vendor)
        self.until(lambda: "follower" not in self.users(), "the user is deleted")

    def test_the_login_ends_with_the_last_grant(self) -> None:
        define(self.c, "hmi")
        first = self.grant("brief", "hmi")
        vendor = self.log_in("brief", first["password"])
        self.assertNotIn("password", self.grant("brief", "hmi", "2s"))
        self.c.command(1, "role-grant", "rm", first["id"])
        self.await_logout(vendor)
        self.until(lambda: "brief" not in self.users(), "the user is deleted")
        self.assertNotIn(first["password"], self.c.command(1, "audit", "ls", "--json").stdout)

    def test_an_existing_user_stays_and_keeps_only_a_session_with_rights(self) -> None:
        define(self.c, "press")
        clients, grants = [], []
        for user, role in (("night", "viewer"), ("guest", "none")):
            self.c.command(1, "user", "create", user, "role=" + role)
            self.c.command(self.node.number, "user", "password", user, text=test_ui.PASSWORD)
            grants.append(self.grant(user, "press")["id"])
            clients.append(self.log_in(user, test_ui.PASSWORD))
            clients[-1].ok("POST", "/v1/vms/press/kill", {})
        self.c.command(1, "role-grant", "rm", *grants)
        self.await_logout(clients[1])
        self.assertEqual(clients[0].request("POST", "/v1/vms/press/kill", {}).status, 403)
        self.assertLessEqual({"night", "guest"}, set(self.users()))

    def test_a_refusal_creates_no_user(self) -> None:
        for words, text in (("--vm missing --expires 1h", "VM 'missing' not found"), ("--vm a", "--expires"),
                            ("--role console --expires 1h --reason x", "requires --vm"),
                            ("--vm a --role admin --expires 1h", "no other role")):
            self.assertIn(text, self.c.refusal(1, "grant", "nobody", *words.split()).stderr)
        self.assertNotIn("nobody", self.users())


class Pages(test_ui.UiCase):
    slow = True
    nodes = 1

    def test_a_vendor_works_on_a_guest_until_the_grant_ends(self) -> None:
        b, c = self.b, self.c
        c.create("scada")
        self.until(lambda: c.runs_on("scada"), "the VM runs")
        self.log_in()
        b.go("vms/scada")
        b.choose("More", "Grant console")
        b.fill("user", "vendor")
        b.click("Grant", "dialog button")
        password = b.wait(lambda: b.find(".secret code"), "the password is shown").text
        b.click("Done")
        b.click(None, ".account > button")
        b.click("Log out")
        b.log_in("vendor", password)
        b.shows("Connected to", ".console")
        b.click("Serial console")
        b.wait(lambda: b.find(".console[data-connected] .xterm"), "the serial console connects")
        for button, confirms, shown in (("Force off", True, "The VM is stopped"), ("Start", False, "Connected to")):
            b.click(button, ".granted button")
            if confirms:
                b.click(button, "dialog button")
            b.shows(shown, ".console")
        self.assertIsNone(b.find(".sidebar"))
        vendor = web.Client(c.node(1))
        vendor.log_in(user="vendor", password=password)
        streams = [vendor.websocket("/v1/vms/scada/" + stream) for stream in ("console", "screen")]
        self.assertIn(b"RFB", streams[1].recv())
        c.command(1, "role-grant", "rm", c.kedge(1, "role-grant", "ls")["resources"][0]["name"])
        self.assertEqual([web.close_code(stream) for stream in streams], [4401, 4401])
        b.shows("Your session has expired")


if __name__ == "__main__":
    harness.main()
