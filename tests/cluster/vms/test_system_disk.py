#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""One request gives a running VM another system disk, and the cluster does the rest. The guests have no operating
system, and so ignore a shutdown."""
import itertools
import os
import pathlib
import signal
import tempfile
import unittest
import uuid
from typing import Any

import harness
import stand_ins

WAIT_S = 90
SLOW = {"shutdown-timeout": "10m"}


class SystemDisk(unittest.TestCase):
    slow = True
    sessions = itertools.count(1)
    c: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.c = cls.enterClassContext(harness.Cluster(3, name=cls.__name__))
        cls.c.wait_for(cls.c.has_room, WAIT_S, "all nodes have reported their disks")
        for image in ("v1", "v2"):
            pathlib.Path(cls.c.root, image).write_bytes(os.urandom(1 << 20))
            cls.c.command(1, "image", "add", image, f"{cls.c.root}/{image}")

    def put(self, name: str, image: str, **fields: Any) -> Any:
        document = stand_ins.vm(name, disks=[stand_ins.disk("root", image=image, labels={"a": "b"})],
                                labels={"compose-stack": name}, **{"shutdown-timeout": "1s", **fields})
        return stand_ins.call(self.c.node(self.c.leader()), "resource.apply", documents=[document],
                              system_disks="keep", session=next(self.sessions), num=1)

    def disks(self, name: str) -> dict[str, str]:
        return {v["name"]: v["vm"] and v["image"] for v in self.c.kedge(None, "volume", "ls")["volumes"]
                if v["name"].startswith(name + ".")}

    def job(self, name: str) -> Any:
        return [job for job in self.c.kedge(None, "job", "ls")["jobs"] if job["object"] == name][-1]

    def await_state(self, name: str, job: str, vm: str = "running") -> None:
        self.c.wait_for(lambda: (self.job(name)["state"], self.c.vm(None, name)["state"]) == (job, vm), WAIT_S,
                        f"the job has {job}, and the VM is {vm}")

    def start(self, name: str) -> None:
        self.put(name, "v1")
        self.addCleanup(self.c.command, None, "vm", "kill", name)
        self.c.wait_for(lambda: self.c.vm(None, name)["state"] == "running", WAIT_S, "it runs")

    def hold(self, name: str) -> Any:
        """Begins a replacement, in which the guest does not stop until it is killed."""
        self.start(name)
        (guest,) = self.c.qemus(name)
        self.put(name, "v2", **SLOW)
        self.c.wait_for(lambda: self.c.vm(None, name)["want"] == "stopped", WAIT_S, "the job stops it")
        return guest

    def test_there_and_back(self) -> None:
        self.start("a")
        result = self.put("a", "v2")
        self.assertLessEqual({("restart", "a"), ("replace", "a.root")}, stand_ins.effects(result))
        self.assertFalse(result["changes"][0]["restart"])
        self.await_state("a", "succeeded")
        self.assertEqual(self.disks("a"), {"a.root": "v2", "a.root-v1": None})
        self.assertEqual(self.put("a", "v2")["changes"][0]["action"], "none")
        self.put("a", "v1", run=False)
        self.await_state("a", "succeeded", "stopped")
        self.assertEqual(self.disks("a"), {"a.root": "v1", "a.root-v2": None})

    def test_the_job_outlasts_its_node(self) -> None:
        self.hold("b")
        self.assertIsNone(self.put("b", "v2"))
        node = int(self.job("b")["node"][1:])
        self.c.kill_node(node)
        self.addCleanup(self.c.start, node)
        for guest in self.c.qemus("b"):
            os.kill(guest.pid, signal.SIGKILL)
        self.await_state("b", "succeeded")
        self.assertEqual(self.disks("b"), {"b.root": "v2", "b.root-v1": None})

    def test_a_stop_meanwhile_is_kept(self) -> None:
        guest = self.hold("e")
        self.c.command(None, "vm", "stop", "e")
        os.kill(guest.pid, signal.SIGKILL)
        self.await_state("e", "succeeded", "stopped")
        self.assertEqual(self.c.vm(None, "e")["want"], "stopped")
        self.assertEqual(self.disks("e"), {"e.root": "v2", "e.root-v1": None})

    def test_a_stop_that_the_job_would_undo_is_refused(self) -> None:
        guest = self.hold("f")
        self.c.apply(None, stand_ins.text_of(
            {"kind": "backup-target", "name": "nas", "type": "directory", "path": tempfile.mkdtemp(dir=self.c.root)},
            {"kind": "recovery-plan", "name": "f", "target": "nas", "peer": str(uuid.uuid4()), "vms": ["f"]}))
        for command in ("stack", "stop", "f"), ("site", "handover", "f", "--yes"):
            self.assertIn("is getting its new system disk", self.c.command(None, *command, check=False).stderr)
        os.kill(guest.pid, signal.SIGKILL)
        self.c.command(None, "recovery-plan", "rm", "f", "--yes")
        self.await_state("f", "succeeded")

    def test_a_cancelled_or_failed_job_leaves_the_old_disk_running(self) -> None:
        guest = self.hold("c")
        self.c.command(None, "job", "cancel", self.job("c")["id"])
        os.kill(guest.pid, signal.SIGKILL)
        self.await_state("c", "cancelled")
        guest = self.hold("d")
        self.c.command(None, "volume", "rm", "d.root-v2")
        os.kill(guest.pid, signal.SIGKILL)
        self.await_state("d", "failed")
        self.assertEqual((self.disks("c")["c.root"], self.disks("d")["d.root"]), ("v1", "v1"))


if __name__ == "__main__":
    harness.main()
