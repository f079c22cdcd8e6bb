#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""One disk is rolled back or restored alone, and points stay usable after disks were added, moved or exchanged."""
import os
import random
from typing import Any

import harness
import stand_ins
import test_backups
import test_instant
from replicated import run
from test_instant import MIB, PATIENCE_S, Guest


class Disks(test_backups.Backups):
    nodes = 1

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(cls.nodes, name=cls.__name__)
        cls.add_target()

    def setUp(self) -> None:
        super().setUp()
        self.rng = random.Random(os.environ.get("KEDGE_TEST_SEED", "1") + self.id())

    def define(self, vm: str, *names: str, **volumes: str) -> None:
        """Gives the stopped @vm exactly these disks. @volumes has those whose volume is not VM.DISK."""
        own = [{"name": name, "volume": volumes[name]} if name in volumes
               else stand_ins.disk(name, size=MIB, replicas=1) for name in names]
        self.c.apply(1, stand_ins.text_of(stand_ins.vm(vm, run=False, disks=own)), True, "--wait")

    def access(self, volume: str, request: str, *args: Any) -> Any:
        guest = Guest(self.c, volume, b"")
        try:
            return guest.call(request, *args)
        finally:
            guest.disconnect()

    def write(self, vm: str, *volumes: str) -> dict[str, bytes]:
        """Runs @vm, and fills @volumes with new data."""
        content = {volume: self.rng.randbytes(MIB) for volume in volumes}
        self.run_kedge("vm", "start", vm, "--wait")
        for volume, data in content.items():
            self.access(volume, "write", 0, data)
            self.access(volume, "flush")
        self.stop(vm)
        return content

    def stop(self, vm: str) -> None:
        self.run_kedge("vm", "kill", vm, "--wait")

    def expect(self, content: dict[str, bytes]) -> None:
        for volume, data in content.items():
            self.assertTrue(self.content_of(self.c, volume)[:MIB] == data, volume)


class OneDisk(Disks):
    def test_it_is_rolled_back_and_restored(self) -> None:
        self.define("files", "root", "share")
        old = self.write("files", "files.root", "files.share")
        self.run_kedge("snapshot", "create", "files", "monday")
        new = self.write("files", "files.root", "files.share")
        roll_back = ("snapshot", "rollback", "files", "monday", "--disk")
        self.assertIn("no disk 'rot', but disks root, share", self.refused(*roll_back, "rot"))
        self.assertIn("always saves", self.refused(*roll_back, "root", "--accept-data-loss"))
        self.assertIn("disk root overwritten", self.run_kedge(*roll_back, "root", "--dry-run"))
        self.assertIn("disk root rolled back", self.run_kedge(*roll_back, "root"))
        self.expect({"files.root": old["files.root"], "files.share": new["files.share"]})

        restore = ("restore", "files@monday", "--disk")
        self.assertIn("--as NAME", self.refused(*restore, "share"))
        self.assertIn("already exists", self.refused(*restore, "share", "--as", "files.root"))
        self.assertIn("no disk 'x', but disks root, share", self.refused(*restore, "x", "--as", "mistyped"))
        self.assertIn("as volume monday", self.run_kedge(*restore, "share", "--as", "monday"))
        self.expect({"monday": old["files.share"], "files.share": new["files.share"]})
        self.assertEqual({v["name"]: v["vm"] for v in self.c.kedge(1, "volume", "ls")["volumes"]},
                         {"files.root": "files", "files.share": "files", "monday": None})


class ChangedDisks(Disks):
    slow = True
    nodes = 2

    def test_points_stay_usable(self) -> None:
        for vm, target, *options in ("a", "builtin"), ("b", "nas"), ("c", "nas", "--instant"):
            with self.subTest(target=target, options=options):
                self.check_changes(vm, target, options)

    def check_changes(self, vm: str, target: str, options: list[str]) -> None:
        root, data, logs, other = f"{vm}.root", f"{vm}.data", f"{vm}.logs", f"other-{vm}"

        def roll_back(*more: str) -> str:
            result = self.c.command(None, "snapshot", "rollback", vm, "p", "--target", target, *options, *more,
                                    timeout=300)
            self.stop(vm)
            return str(result.stderr)

        self.define(vm, "root", "data")
        old = self.write(vm, root, data)
        self.run_kedge("snapshot", "create", vm, "p", "--target", target)
        self.run_kedge("restore", vm + "@p", "--target", target, "--disk", "root", "--as", other)
        self.expect({other: old[root]})

        # The boot disk is exchanged, and a new disk displaces the second one.
        self.define(vm, "root", "logs", "data", root=other)
        new = self.write(vm, other, logs, data)
        self.assertIn("because the point is older: disk logs", roll_back("--dry-run"))
        roll_back("--disk", "data")
        self.expect({other: new[other], logs: new[logs], data: old[data], root: old[root]})
        new = self.write(vm, other, logs, data)
        self.assertIn("because the point is older: disk logs", roll_back())
        self.expect({other: old[root], logs: new[logs], data: old[data]})

        self.define(vm, "root", "logs", root=other)
        refused = ("snapshot", "rollback", vm, "p", "--target", target, *options)
        self.assertIn("lacks disk 'data'", self.refused(*refused))
        self.assertIn("'logs' is not in the point", self.refused(*refused, "--disk", "logs"))
        new = self.write(vm, other, logs)
        roll_back("--disk", "root")
        self.expect({other: old[root], logs: new[logs]})

    def test_the_match_outlasts_a_move_of_the_job(self) -> None:
        def define(*names: str) -> None:
            own = [stand_ins.disk(name, size=MIB, replicas=1, nodes=["n1"]) for name in names]
            self.c.apply(1, stand_ins.text_of(stand_ins.vm("split", run=False, disks=own)), True, "--wait")

        server = self.add_scripted_target("bucket")
        define("root", "x", "y")
        old = self.write("split", "split.root", "split.x", "split.y")
        self.run_kedge("snapshot", "create", "split", "p", "--target", "bucket")
        define("root", "y", "x")
        self.write("split", "split.root", "split.x", "split.y")
        is_holding, is_released = self.hold_restores(server, "split.x")
        job = self.c.kedge(1, "snapshot", "rollback", "split", "p", "--target", "bucket", "--detach")["id"]
        self.assertTrue(is_holding.wait(PATIENCE_S))
        self.c.kill_node(1)
        is_released.set()
        self.c.start(1)
        self.c.wait_for(lambda: self.c.kedge(1, "job", "show", job)["job"]["state"] == "succeeded", PATIENCE_S,
                        "it ends")
        self.expect(old)


class Instantly(test_instant.Case):
    slow = True
    nodes = 2

    def define(self) -> bytes:
        """The large disk is the second, so that a restore of the first would be noticed."""
        content = super().define()
        run(self.c, "vm", "kill", "till", "--wait")
        self.c.apply(None, stand_ins.text_of(stand_ins.vm("till", run=False, disks=[
            stand_ins.disk("data"), stand_ins.disk("root", size=test_instant.SIZE)])), True, "--wait")
        return content

    def test_a_volume_is_used_while_it_is_restored(self) -> None:
        c = self.c
        self.withhold()
        self.job = c.kedge(None, "restore", "till", "--disk", "root", "--as", "rescued", "--instant", "--detach")["id"]
        self.await_alert("restore-unfinished")
        c.apply(None, stand_ins.text_of(stand_ins.vm("rescue", disks=[{"name": "old", "volume": "rescued"}])), True,
                "--wait")
        self.guest.volume = "rescued"
        self.guest.work(self.rng, 10)
        for i in 1, 2:  # a later attempt must fetch the same disk
            c.power_cut(i)
        for i in 1, 2:
            c.start(i)
        self.guest.work(self.rng, 10)
        self.finish()
        self.guest.check_all()
        run(c, "backup", "run", "rescue")


if __name__ == "__main__":
    harness.main()
