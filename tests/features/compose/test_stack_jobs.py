#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The cluster operates and updates a stack without its client. The guests are stand-ins."""
import itertools
import json
import os
import signal
import socket

import harness
import rpc
import stand_ins
import web
from stand_ins import effects, text_of, vm

SERVICES = {"db": [], "app": ["shop-db"], "web": ["shop-app"]}
ORDER = ["shop-" + name for name in SERVICES]
SESSIONS = itertools.count(1)


def documents(**fields: object) -> list[dict]:
    """As the converter labels them, and in the wrong order."""
    return [vm("shop-" + name, placement={"after": after}, **fields,
               labels={"compose-stack": "shop", "compose-service": name, "compose-import": "true"},
               disks=[stand_ins.disk("root", labels={"compose-stack": "shop"})])
            for name, after in reversed(SERVICES.items())]


class Operations(harness.ClusterCase):
    slow = True
    nodes = 3

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(cls.nodes, name=cls.__name__)

    def setUp(self) -> None:
        super().setUp()
        self.c.apply(None, text_of(*documents()))
        self.wait_state("healthy")

    def tearDown(self) -> None:
        self.c.command(None, "stack", "rm", "shop", "--volumes", timeout=120)
        self.c.wait_for(lambda: not self.c.kedge(None, "volume", "ls")["volumes"], 60, "the volumes are erased")
        super().tearDown()

    def wait_state(self, state: str) -> None:
        self.c.wait_for(lambda: self.c.kedge(None, "stack", "ls")["stacks"][0]["state"] == state, 90, state)

    def request(self, method: str, **params: object) -> dict:
        """Returns at once, as if the client were killed."""
        with socket.socket(socket.AF_UNIX) as s, s.makefile("rb") as replies:
            s.connect(self.c.node(1).dir + "/run/ctl.sock")
            s.sendall(rpc.pack([0, 1, method, [{"session": next(SESSIONS), "num": 1, **params}]]))
            _, _, error, result = rpc.unpack(replies.read)
        self.assertIsNone(error)
        return result

    def job(self, name: str) -> dict:
        return self.c.kedge(None, "job", "show", name)["job"]

    def events(self, text: str) -> list[str]:
        return [e["object"] for e in self.c.kedge(None, "events", "--limit", "1000")["events"]
                if e["kind"] == "vm" and text in e["text"]]

    def test_dry_runs_change_nothing(self) -> None:
        self.c.command(1, "stack", "snapshot", "shop", "tried")
        jobs = self.c.kedge(1, "job", "ls")["jobs"]
        for args, wanted in ((["stop"], {"stop"}), (["start"], set()), (["snapshot", "other"], set()),
                             (["rollback", "tried"], {"restart", "replace"}), (["rm"], {"remove"})):
            plan = self.c.kedge(1, "stack", args[0], "shop", *args[1:], "--dry-run")
            self.assertEqual(effects(plan), {(effect, name) for effect in wanted for name in ORDER})
        refused = self.c.command(1, "stack", "rollback", "shop", "missing", check=False)
        self.assertIn("nothing was changed", refused.stderr)
        self.assertEqual(self.c.kedge(1, "job", "ls")["jobs"], jobs)

    def test_a_stop_and_a_start_keep_the_order(self) -> None:
        job = self.request("stack.stop", name="shop")["id"]
        self.c.wait_for(lambda: self.job(job)["state"] == "succeeded", 90, "the stop ends")
        self.assertEqual(self.events("stopped by")[-3:], ORDER[::-1])
        self.assertEqual(self.request("stack.start", name="shop", before="shop-web")["vms"], ORDER[:2])
        self.wait_state("partial")
        self.c.command(1, "stack", "start", "shop")
        self.assertEqual(self.events("start requested")[-3:], ORDER)

    def test_an_update_restarts_in_order_and_only_with_consent(self) -> None:
        guests = [self.c.qemus(name)[0].pid for name in ORDER]
        plan = self.request("resource.apply", documents=documents(cpu="baseline"))
        self.assertIn("wait for a restart of " + ", ".join(ORDER), json.dumps(plan["effects"]))
        self.c.wait_for(lambda: all(self.c.vm(1, name)["next_start"] for name in ORDER), 60, "the nodes report it")
        self.assertEqual([self.c.qemus(name)[0].pid for name in ORDER], guests)
        self.request("resource.apply", documents=documents(cpu="baseline"), restart_stacks=True)
        self.wait_state("healthy")
        self.assertEqual(self.events("start requested")[-3:], ORDER)
        self.assertEqual({self.c.argument(name, "-cpu") for name in ORDER}, {"baseline"})
        self.assertNotIn("effects", self.request("resource.apply", documents=documents(cpu="baseline"),
                                                 restart_stacks=True))

    def test_a_rollback_outlives_its_client_and_its_node(self) -> None:
        self.c.command(1, "stack", "snapshot", "shop", "good")
        self.c.command(1, "vm", "stop", "shop-web", "--wait")
        job = self.request("stack.rollback", name="shop", at="good")["id"]
        self.assertIn("is busy", self.c.command(1, "stack", "start", "shop", check=False).stderr)
        self.c.wait_for(lambda: self.c.vm(1, "shop-db")["want"] == "stopped", 60, "the stack stops")
        node = self.c.node(self.job(job)["node"])
        self.c.kill_node(node.number)
        self.c.wait_for(lambda: self.job(job)["attempt"] > 1, 90, "another node takes the job")
        self.c.start(node.number)
        self.c.wait_for(lambda: self.job(job)["state"] not in ("pending", "running"), 180, "the job ends")
        self.assertEqual(self.job(job)["error"], None)
        self.wait_state("partial")
        self.assertEqual([self.c.vm(None, name)["want"] for name in ORDER], ["running", "running", "stopped"])
        inner = [j for j in self.c.kedge(None, "job", "ls")["jobs"] if j["kind"] == "backup-rollback"]
        self.assertEqual(sorted(j["object"] for j in inner), sorted(ORDER))
        self.assertEqual({j["actor"] for j in inner}, {self.job(job)["actor"]})


class Wishes(harness.ClusterCase):
    """A job keeps what users have asked of single VMs. The guests have no operating system, and ignore a shutdown."""

    slow = True
    nodes = 1

    def setUp(self) -> None:
        super().setUp()
        self.c.wait_for(self.c.has_room, 60, "the node has reported its disks")
        self.c.apply(1, text_of(*documents(**{"shutdown-timeout": "10m"})), True, "--wait")
        self.c.command(1, "stack", "snapshot", "shop", "good", "--crash-consistent", timeout=120)

    def wants(self) -> list[str]:
        return [self.c.vm(1, name)["want"] for name in ORDER]

    def begin_rollback(self) -> str:
        return str(stand_ins.call(self.c.node(1), "stack.rollback", name="shop", at="good", session=next(SESSIONS),
                                  num=1)["id"])

    def await_pause(self, name: str) -> None:
        self.c.wait_for(lambda: self.c.vm(1, name)["want"] == "stopped", 60, "the job stops " + name)

    def end_guest(self, name: str) -> None:
        self.await_pause(name)
        for guest in self.c.qemus(name):
            os.kill(guest.pid, signal.SIGKILL)
        self.c.wait_for(lambda: self.c.vm(1, name)["state"] == "stopped", 60, name + " has stopped")

    def await_success(self, job: str) -> None:
        self.assertEqual(self.c.wait_for(
            lambda: {self.c.kedge(1, "job", "show", job)["job"]["state"]} - {"pending", "running"}, 120,
            "the job ends"), {"succeeded"})

    def test_a_rollback_starts_only_what_rollbacks_have_stopped(self) -> None:
        self.c.command(1, "vm", "kill", "shop-web", "--wait")
        job = self.begin_rollback()
        self.end_guest("shop-app")
        self.await_pause("shop-db")
        self.c.command(1, "job", "cancel", job)
        self.end_guest("shop-db")
        plan = effects(self.c.kedge(1, "stack", "rollback", "shop", "good", "--dry-run"))
        self.assertEqual({name for effect, name in plan if effect == "start"}, {"shop-db", "shop-app"})
        self.await_success(self.begin_rollback())
        self.assertEqual(self.wants(), ["running", "running", "stopped"])

        self.c.command(1, "stack", "start", "shop")
        job = self.begin_rollback()
        self.end_guest("shop-web")
        self.await_pause("shop-app")
        self.c.command(1, "vm", "stop", "shop-web", "shop-db")  # after and before their turns
        self.end_guest("shop-app")
        self.end_guest("shop-db")
        self.await_success(job)
        self.assertEqual(self.wants(), ["stopped", "running", "stopped"])


class Member(harness.ClusterCase):
    """The user has roles only in projects, and uses the REST API."""

    slow = True
    nodes = 1

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(cls.nodes, name=cls.__name__)

    def client(self, project: str, role: str) -> web.Client:
        path = f"{self.c.root}/{project}-{role}"
        self.c.command(1, "cert", "issue", f"{project}-{role}", "--output", path, "--role", role, "--project", project)
        client = web.Client(self.c.node(1), certificate=path)
        self.c.wait_for(client.is_up, 60, "HTTP is on")
        return client

    def finish(self, client: web.Client, action: str, **params: object) -> None:
        def has_ended(name: str) -> bool:
            return client.ok("GET", "/v1/jobs/" + name)["job"]["state"] not in ("pending", "running")

        result = client.ok("POST", "/v1/stacks/shop/" + action, params)
        for name in [job["id"] for job in result.get("jobs", [result])]:
            self.c.wait_for(lambda name=name: has_ended(name), 120, action + " ends")
            self.assertIsNone(client.ok("GET", "/v1/jobs/" + name)["job"]["error"])

    def test_a_job_has_the_rights_of_its_user(self) -> None:
        def state() -> str:
            return str(admin.ok("GET", "/v1/stacks")["stacks"][0]["state"])

        neighbour = vm("theirs", project="blue", labels={"compose-stack": "shop"}, disks=[
            stand_ins.disk("root", replicas=1, labels={"compose-stack": "shop"})])
        secret = {"kind": "secret", "name": "key", "project": "red", "value": "x", "labels": {"compose-stack": "shop"}}
        ours = [{**doc, "project": "red", "disks": [{**doc["disks"][0], "replicas": 1}]} for doc in documents()]
        self.c.apply(1, text_of({"kind": "project", "name": "red"}, {"kind": "project", "name": "blue"}))
        self.c.apply(1, text_of(neighbour, secret, *ours), True, "--wait")
        self.c.command(1, "ui")
        admin, operator, viewer = (self.client("red", role) for role in ("admin", "operator", "viewer"))
        for action, params in ("stop", {}), ("remove", {}), ("rollback", {"at": "good"}):
            self.assertEqual(viewer.request("POST", "/v1/stacks/shop/" + action, params).status, 403)
        self.assertEqual(operator.request("POST", "/v1/stacks/shop/remove", {"volumes": True}).status, 403)

        self.finish(operator, "backup", snapshot="good", target="builtin")
        self.finish(operator, "stop")
        self.assertEqual(state(), "stopped")
        self.assertEqual(operator.ok("POST", "/v1/stacks/shop/start", {})["vms"], ORDER)
        self.finish(operator, "rollback", at="good")
        self.c.wait_for(lambda: state() == "healthy", 90, "it runs again")
        self.finish(admin, "remove", volumes=True)
        self.c.wait_for(lambda: [v["name"] for v in self.c.kedge(1, "volume", "ls")["volumes"]] == ["theirs.root"], 60,
                        "only the other project's volume is left")
        self.assertEqual(self.c.vm(1, "theirs")["state"], "running")


if __name__ == "__main__":
    harness.main()
