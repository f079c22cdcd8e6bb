#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Damage that test_storage_faults.py produces only rarely."""
import pathlib
import re

import disks
import faulty_disks
import harness
import reflinks
import test_reflinks
import test_storage_faults
from faulty_disks import SECTOR


class Files(test_storage_faults.Faults):
    slow = True

    def setUp(self):
        super().setUp()
        self.vm, self.victim, self.dir = self.vms[0], 1, pathlib.Path(self.c.node(1).dir)
        self.vms = [self.vm]
        self.create(self.vm)
        self.replica = pathlib.Path(disks.data(self.c, 1, self.vm.volume)).parent

    def boot(self):
        self.c.disks[1][0].drop_cache()
        self.c.power_on(1)
        self.settle()

    def place(self, *nodes):
        self.vm.nodes = nodes
        self.follow(self.vm)
        self.settle()

    def test_lost_stamps_hide_no_data_from_a_new_replica(self):
        with self.c:
            self.place(1)
            self.insist("vm", "stop", self.vm.name, "--wait")
            reflinks.wait_idle(self.c, 1)
            self.c.obey(1, "poweroff")
            self.damage(str(self.replica / "epochs"), "lose", self.rng)
            self.boot()
            self.place(1, 3)
            self.check(self.vm)

    def test_a_node_starts_with_unreadable_files(self):
        with self.c:
            for name in "state.db-wal", "started", "audit/1-actions-*":
                self.c.power_cut(1)
                path = max(self.dir.glob(name))
                self.damage(str(path), "eio", self.rng)
                self.boot()
            self.check(self.vm)
            self.until(lambda: self.c.token(1) and max(self.dir.glob(name)) > path, "the audit trail continues")

    def test_a_flipped_bit_in_the_state_is_noticed(self):
        with self.c:
            self.place(1)
            self.c.obey(1, "poweroff")
            with open(self.dir / "state.db", "rb") as f:
                sectors = faulty_disks.sectors_of(f)
                for at in [found.start() for found in re.finditer(b"linked.root", f.read())]:
                    self.c.disks[1][0].flip(sectors[at - at % SECTOR] + at % SECTOR, 0)
            self.boot()
            self.assertTrue((self.dir / "state.db.damaged").exists())
            self.check(self.vm)

    def test_a_damaged_replica_that_missed_a_growth_is_rebuilt(self):
        with self.c:
            self.c.power_cut(1)
            self.damage(str(self.replica / "epochs"), "truncate", self.rng)
            self.write(self.vm, self.rng)
            self.grow(self.vm, self.rng)
            self.until(lambda: disks.volume(self.c, 2, self.vm.volume)["size"] == len(self.vm.content), "it has grown")
            self.boot()
            self.check(self.vm)

    def test_wrong_generations_do_not_lock_the_snapshots(self):
        with self.c:
            for path in self.dir.parent.glob("n?/volumes/snapshots/*/generation"):
                test_reflinks.spoil(str(path), 1)
            self.until(lambda: [self.snapshot(self.vm, self.rng)], "another snapshot")
            self.check(self.vm)

    def test_a_clone_takes_a_damaged_pack_from_the_other_copy(self):
        with self.c:
            vm = test_storage_faults.Vm("copied", bytes(test_storage_faults.SIZE), [3, 2])
            self.create(vm)
            for pack in self.dir.parent.glob("n?/volumes/snapshots/*/data/*/*"):
                if pack.stat().st_size > 16 * SECTOR:  # in another place in each copy, whichever is read first
                    test_reflinks.spoil(str(pack), 2 * SECTOR * int(pack.parts[-7][1]))
            self.kedge("vm", "clone", "copied@" + min(vm.snapshots), "twin")
            twin = test_storage_faults.Vm("twin", vm.content, vm.nodes)
            self.define(twin)
            self.read(twin)

    def test_status_does_not_count_on_a_useless_disk(self):
        with self.c:
            for outage in self.dead_disk, self.full_disk:
                self.place(2)
                self.place(1, 2)
                self.until(self.has_no_alert, "the alerts have ended")
                self.challenge(outage, 2)

    def test_a_wrong_generation_does_not_block_a_vm(self):
        with self.c:
            self.place(1, 3)
            self.c.obey(1, "poweroff")
            started = self.dir / "started"
            started.write_text(started.read_text().replace("linked ", "linked 90"))
            self.boot()
            self.place(1)
            self.check(self.vm)


if __name__ == "__main__":
    harness.main()
