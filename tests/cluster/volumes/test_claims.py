#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Claims take no failover from their VM, and a VM that cannot fail over releases them on request (L31, L32)."""
from typing import Any

import harness
import stand_ins
import test_hotplug
import web
from stand_ins import disk, text_of
from test_attachments import row_of, volume, worker

OWNER = "kubernetes-test"


class Release(harness.ClusterCase):
    """With stand-ins for QEMU."""

    slow = True
    deadline_s = 90
    api: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(cls.nodes, name=cls.__name__)
        cls.api = web.client(cls.cluster)

    def show(self, name: str) -> Any:
        return self.c.kedge(1, "vm", "show", name)["vm"]

    def start(self, name: str, *nodes: str, **fields: Any) -> None:
        root = disk("root", replicas=len(nodes), nodes=nodes)
        self.c.apply(1, text_of(worker(name, run=True, disks=[root], **fields)), True, "--wait")
        self.assertEqual(self.show(name)["node"], nodes[0])

    def attach(self, name: str, vm: str, *nodes: str, owner: str = OWNER) -> None:
        self.c.apply(1, text_of(volume(name, replicas=len(nodes), nodes=nodes)), True, "--wait")
        self.c.command(1, "volume", "attach", name, vm, "--owner", owner, "--wait")

    def reach(self, name: str, node: str, **plugged: bool) -> None:
        def is_reached() -> bool:
            vm = self.show(name)
            found = vm["state"], vm["node"], {a["volume"]: a["plugged"] for a in vm.get("attachments", [])}
            if found != ("running", node, plugged):
                raise KeyError(found, vm["reason"])
            return True

        self.until(is_reached, f"{name} runs on {node} with {plugged}")

    def await_failover(self, name: str, is_possible: bool = True) -> None:
        def last_word() -> str:
            texts = [e["text"] for e in self.c.kedge(1, "events", "--limit", "1000")["events"]
                     if e["object"] == name and "fail over" in e["text"]]
            return str(texts[-1]) if texts else "can fail over"

        self.until(lambda: last_word().startswith("can " if is_possible else "cannot "), "its failover is settled")

    def release(self, name: str) -> str:
        """The driver's request. Returns the code of its refusal, or ""."""
        response = self.api.request("POST", f"/v1/vms/{name}/restart", {"hard": True, "if_fenced": True})
        return "" if response.status == 200 else str(response.error["symbol"])

    def test_a_fenced_vm_without_a_place_releases_them_only_on_request(self) -> None:
        c, apart = self.c, {"anti-affinity": {"group": "workers"}}
        self.start("w2", "n1", placement=apart)
        self.start("w1", "n3", "n1", placement=apart)
        self.start("plain", "n3", "n1", placement={"anti-affinity": {"group": "others"}})
        self.start("rival", "n1", placement={"anti-affinity": {"group": "others"}})
        self.attach("data", "w1", "n3", "n1")
        self.attach("kept", "plain", "n3", "n1", owner="etl")
        self.await_failover("w1")
        self.await_failover("plain")
        self.start("till", "n3", "n1")
        self.attach("by-hand", "till", "n3", owner="manual")
        self.await_failover("till", False)
        self.assertNotIn("reason_code", self.show("w1"))
        self.assertEqual((self.release("w1"), self.release("nothing")), ("conflict", "not-found"))

        guest, generation = c.qemu("w1", 3).pid, self.show("w1")["generation"]
        c.stop(3)
        self.until(lambda: self.show("w1").get("reason_code") == "fenced", "it is fenced")
        c.holds_for(lambda: self.show("w1").get("reason_code") == "fenced" and c.qemu("w1", 3).stopped, 15,
                    "it stays frozen")
        self.assertEqual(self.release("till"), "conflict", "it needs no lease, and may be running")
        c.cont(3)
        self.reach("w1", "n3", data=True)
        self.assertEqual(self.release("w1"), "conflict")
        c.holds_for(lambda: self.show("w1")["generation"] == generation, 1, "the late request does nothing")
        self.assertEqual((c.qemu("w1", 3).pid, c.qemu("w1", 3).stopped), (guest, False), "P5")

        c.forget_outages()
        self.until(lambda: not row_of(c, "data")["problem"], "the claim is in sync")
        c.kill_node(3)
        self.until(lambda: not self.release("w1"), "the request is accepted")
        self.until(lambda: self.show("w1").get("reason_code") == "unplaced", "it is released")
        self.assertIn("anti-affinity", self.show("w1")["reason"])
        for name, code in ("plain", "fenced"), ("till", None):
            self.assertEqual((self.show(name)["node"], self.show(name).get("reason_code")), ("n3", code))
        c.command(1, "volume", "detach", "data", "--wait")
        c.command(1, "volume", "attach", "data", "w2", "--owner", OWNER, "--wait")
        self.reach("w2", "n1", data=True)
        c.start(3)
        self.reach("w1", "n3")
        self.assertNotIn("reason_code", self.show("w1"))


class SingleReplica(harness.ClusterCase):
    """A Linux guest, which reports what it sees."""

    slow = True
    needs_linux = True

    def test_it_takes_neither_a_failover_nor_a_drain(self) -> None:
        c, guest = self.c, test_hotplug.Hotplug()
        guest.cluster = c
        guest.setUp()
        guest.define(test_hotplug.ROOT, extra="volume-slots: 2\n", args=["--wait"])
        guest.uuid, first = guest.row()["uuid"], c.node(guest.row()["node"])
        c.apply(1, text_of(volume("single", size="2MiB", nodes=[first.name]),
                           volume("triple", size="4MiB", replicas=3)))

        def expect(**sizes: int) -> None:
            guest.wait_seen(root=8, **sizes)
            self.assertEqual([guest.read(name) for name in sizes], list(sizes))
            c.wait_for(lambda: {a["volume"] for a in c.kedge(None, "vm", "show", "till")["vm"]["attachments"]
                                if a["plugged"]} == set(sizes), 30, "the same are reported as plugged in")

        for name in "single", "triple":
            c.command(None, "volume", "attach", name, "till", "--owner", OWNER, "--wait", timeout=180)
        guest.wait_seen(root=8, single=2, triple=4)
        for name in "single", "triple":
            guest.write(name, name)
        c.wait_for(lambda: guest.can_fail_over() and not row_of(c, "triple")["problem"], 60, "the VM can fail over")
        c.kill_node(first.number)
        c.wait_for(lambda: c.qemus("till"), 60, "it has failed over")
        expect(triple=4)
        self.assertIn("cannot get a claim", c.command(None, "vm", "move", "till", check=False).stderr)
        boot = guest.run_in_guest("cat /proc/sys/kernel/random/boot_id")
        c.start(first.number)
        expect(single=2, triple=4)

        c.apply(None, text_of(volume("single", size="3MiB", nodes=[])))
        second = c.node(guest.row()["node"])
        c.wait_for(lambda: [r["node"] for r in row_of(c, "single")["replicas"]] == [second.name], 60, "one is left")
        guest.wait_in_sync("root")
        c.command(second.number, "node", "drain", second.name, timeout=120)
        expect(single=3, triple=4)
        self.assertNotEqual(guest.row()["node"], second.name)
        self.assertEqual(guest.run_in_guest("cat /proc/sys/kernel/random/boot_id"), boot)
        c.command(None, "vm", "kill", "till")


if __name__ == "__main__":
    harness.main()
