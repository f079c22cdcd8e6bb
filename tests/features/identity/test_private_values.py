#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""No method shows a viewer a container's variables, or anyone the inline user-data of a rollout."""
import json
import pathlib

import harness
import registry
import test_console_role
import test_containers
import web

MARKER = "hunter2"
VM = "kind: vm\nname: till%d\nmemory: 64MiB\nrun: false\n"
SPELLINGS = [
    VM % 1 + "cloud-init:\n  user-data: |\n    #cloud-config\n\n    password: hunter2\n\nnotes: kept\n",
    VM % 2 + 'cloud-init: {user-data: "#cloud-config\\npassword: \\"hunter2\\"\\n"}\n',
    VM % 3 + "cloud-init:\n  'user-data' :\n    '#include https://a:it''s-hunter2@example.com/'\n",
    json.dumps({"kind": "vm", "name": "till4", "memory": "64MiB",
                "cloud-init": {"user-data": "#!/bin/sh\necho hunter2\n"}}) + "\n",
    "kind: secret\nname: plain\nvalue: a, hunter2\n", "{value: hunter2, kind: secret, name: flow}\n"]


class Rollouts(harness.ClusterCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.NoGuests(1, name=cls.__name__)

    def define(self, documents: str, *options: str, name: str = "tills") -> str:
        text = json.dumps({"kind": "fleet-rollout", "name": name, "documents": documents})
        done = self.c.apply(1, text, False, *options)
        return done.stdout + done.stderr

    def test_texts_are_hidden_and_kept(self) -> None:
        documents = "---\n".join([*SPELLINGS, "{kind: secret, name: own, value: '${site.secrets.key}'}\n"])
        self.assertIn("created", self.define(documents))
        shown = self.c.kedge(1, "fleet-rollout", "show", "tills")["spec"]["documents"]
        self.assertNotIn(MARKER, shown + self.c.command(1, "get", "all").stdout)
        self.assertEqual((shown.count("(kept "), shown.count("notes: kept"), shown.count("${site")),
                         (len(SPELLINGS), 1, 1), shown)
        self.assertNotIn(MARKER, self.define(documents.replace(MARKER, "other"), "--dry-run"))
        self.assertIn("unchanged", self.define(shown))
        self.define(shown.replace("64MiB", "96MiB"))
        self.assertIn("unchanged", self.define(documents.replace("64MiB", "96MiB")))
        self.assertIn("write the text instead", self.define(shown, name="copy"))
        self.assertIn("write the text instead", self.define(shown.replace("  user-data:", "      user-data:", 1)))


class Variables(test_containers.Containers):
    slow = True
    nodes = 1

    def read_everything(self, client: web.Client, methods: list[dict]) -> dict[str, bytes]:
        return {"%s %s" % (method["name"], kind):
                client.request("POST", "/v1/rpc/" + method["name"],
                               test_console_role.sample_params(method, name="app", vm="app", kind=kind)).body
                for method in methods if method["verb"] == "read" and not method["name"].startswith("user.")
                for kind in ("vm", "vm-set")}

    def test_only_those_who_may_change_them_read_them(self) -> None:
        c = self.c
        self.open_registry()
        self.log_in()
        image = self.registry.push("app:1", [registry.busybox()], Cmd=["/bin/busybox", "sleep", "999"])
        c.command(1, "project", "create", "shop")
        admin = web.client(c)
        for value in ("0", "1"):  # the change leaves events, audit entries and a pending restart
            container = {"image": image, "space": "4MiB", "env": ["KEY=" + MARKER + value]}
            vm = {"memory": "128MiB", "networks": [], "container": container}
            for document in ({"kind": "vm", **vm}, {"kind": "vm-set", "count": 0, "template": vm}):
                c.command(1, "apply", "-f", "-", text=json.dumps({**document, "name": "app", "project": "shop"}))
            self.until(lambda: c.vm(1, "app")["state"] == "running", "the container runs")
        self.until(lambda: c.vm(1, "app")["next_start"], "the change waits for a restart")
        methods = admin.ok("POST", "/v1/rpc/api.describe", {})["methods"]
        own = c.kedge(1, "user", "token", "otto", "--role", "operator", "--project", "shop")["token"]
        for client in (admin, web.client(c, bearer=own)):
            shown = {name for name, body in self.read_everything(client, methods).items() if MARKER.encode() in body}
            self.assertLessEqual({"resource.get vm", "resource.list vm", "get vm-set", "status vm"}, shown)
        member = c.kedge(1, "user", "token", "vera", "--role", "viewer", "--project", "shop")["token"]
        watches = [admin.websocket("/v1/watch")]
        for client in (web.client(c, role="viewer"), web.client(c, role="auditor"), web.client(c, bearer=member)):
            bodies = self.read_everything(client, methods)
            self.assertEqual([name for name, body in bodies.items() if MARKER.encode() in body], [])
            self.assertIn(b"KEY=(hidden)", bodies["resource.list vm"])
            watches.append(client.websocket("/v1/watch"))
        for watch in watches:
            self.assertNotIn(MARKER, json.dumps(web.first_status(watch)))
            watch.close()
        for path in pathlib.Path(c.node(1).dir, "audit").glob("*.jsonl"):
            self.assertNotIn(MARKER.encode(), path.read_bytes())
        copied = json.loads(bodies["get vm"])["documents"][0]["text"]
        self.assertIn("as an operator", c.apply(1, copied, False).stderr)


if __name__ == "__main__":
    harness.main()
