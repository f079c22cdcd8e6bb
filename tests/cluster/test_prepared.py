#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""QEMUs that are prepared while a node is suspect. The profile wan leaves 13 s to examine them before the takeover."""
import json
import os
import pathlib
import subprocess
import unittest
from typing import Any

import disks
import harness
import processes
import stand_ins

VM = "till"


def use_wan(c: Any) -> None:
    c.wait_for(lambda: c.has_room() and all(n["accel"] for n in c.status(1)["nodes"]), 60, "all nodes can run VMs")
    c.command(None, "timing", "set", "wan")


def follower_with(c: Any, text: str) -> int:
    """Starts the VM on a node that is not the leader, and then lets it fail over to any node."""
    owner: int = c.leader() % 3 + 1
    c.apply(None, f"kind: node-profile\nname: n{owner}\nlabels: {{home: here}}\n---\n{text}")
    c.wait_for(lambda: c.qemu(VM, owner) and c.vm(owner, VM)["state"] == "running", 60, "the VM runs")
    c.wait_for(lambda: disks.is_whole(c, c.leader(), VM + ".root"), 60, "its replicas are in sync")
    return owner


def wait_prepared(c: Any) -> Any:
    return c.wait_for(lambda: next(q for q in c.qemus(VM, prepared=True) if q.stopped), 20,
                      "a QEMU is prepared and frozen")


def wait_gone(c: Any, qemu: Any) -> None:
    c.wait_for(lambda: processes.state(qemu.pid) in processes.GONE, 30, "the prepared QEMU is discarded")


class RealQemu(unittest.TestCase):
    def assert_silent(self, c: Any, qemu: Any) -> None:
        node = c.node(qemu.node)
        self.assertEqual(pathlib.Path(node.console_log(VM)).read_bytes(), b"")
        links = json.loads(subprocess.check_output(node.inside(["ip", "-j", "-s", "link"])))
        (nic,) = [link for link in links if link.get("ifalias", "").startswith("kedge " + VM[:4])]
        self.assertEqual(("UP" in nic["flags"], nic["stats64"]["tx"]["packets"]), (False, 0))

    def test_a_failover_uses_it_and_a_return_discards_it(self) -> None:
        with harness.Cluster(3, namespaces=True, name="prepared") as c:
            use_wan(c)
            owner = follower_with(c, c.vm_yaml(VM, cmdline="kedge.pause=1", extra=(
                "disks: [{name: root, size: 8MiB, replicas: 3}]\nnetworks: [{network: lan}]\n"
                "placement: {prefer-labels: {home: here}}\n")))
            c.wait_for(lambda: disks.last_written(c, VM, owner), 60, "the guest writes")
            c.kill_node(owner)
            first = wait_prepared(c)
            self.assert_silent(c, first)
            heir = c.node(first.node).number
            c.wait_for(lambda: disks.last_written(c, VM, heir), 60, "the guest writes on its new node")
            self.assertEqual([q.pid for q in c.qemus(VM)], [first.pid])
            self.assertGreater(disks.check_log(c, VM, disks.data(c, heir, VM + ".root")), 0)

            c.start(owner)
            c.wait_formed()
            c.wait_for(lambda: disks.is_whole(c, c.leader(), VM + ".root"), 60, "its replicas are in sync")
            os.truncate(c.node(owner).console_log(VM), 0)
            boot = c.snapshot(VM, heir)[0]
            c.stop(heir)
            second = wait_prepared(c)
            c.cont(heir)
            self.assert_silent(c, second)
            wait_gone(c, second)
            written = disks.last_written(c, VM, heir)
            c.wait_for(lambda: disks.last_written(c, VM, heir) > written, 30, "the guest continues")
            self.assertEqual(c.snapshot(VM, heir)[0], boot)
            c.witness.check()


class StandIns(unittest.TestCase):
    def test_a_restart_of_kedged_and_a_new_definition_discard_it(self) -> None:
        def text(memory: str) -> str:
            return str(stand_ins.text_of(stand_ins.vm(VM, memory=memory, disks=[stand_ins.disk("root", replicas=3)],
                                                      placement={"prefer-labels": {"home": "here"}})))

        with stand_ins.Cluster(3, name="prepared") as c:
            use_wan(c)
            c.kill_node(follower_with(c, text("32MiB")))
            first = wait_prepared(c)
            c.apply(None, text("48MiB"))
            wait_gone(c, first)
            (running,) = c.wait_for(lambda: c.qemus(VM), 30, "the VM fails over")
            self.assertEqual(c.argument(VM, "-m"), "size=49152k")

            c.start(next(node.number for node in c.nodes if not node.is_running))
            c.wait_formed()
            c.wait_for(lambda: disks.is_whole(c, c.leader(), VM + ".root"), 60, "its replicas are in sync")
            c.kill_node(running.node)
            second = wait_prepared(c)
            c.kill(second.node)
            c.start(second.node)
            wait_gone(c, second)
            c.witness.check()


if __name__ == "__main__":
    harness.main()
