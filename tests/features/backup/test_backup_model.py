#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Random operations on two sites, against a model of what each disk and each point holds.

KEDGE_TEST_SEEDS, such as "2 3 4", selects other sequences."""
import os
import random

import certs
import disks
import harness
import test_backups
import test_sites
from test_sites import content, run, site

SIZE = 256 << 10
STEPS = ("write", "write", "write", "back_up", "snapshot", "roll_back", "clone", "delete", "recreate", "jump_clock",
         "lose_target", "fail_over", "restore", "audit")


class Vm:
    def __init__(self, name, cluster):
        self.name, self.c = name, cluster
        self.data = None
        self.points = {}  # by ID: (the listed point, its data); also those of earlier VMs with the name
        self.newest = None  # the data of the last backup at this site


class Model(test_sites.Sites):
    """`local` stays at one site, and `roaming` is in a recovery plan."""

    slow = True

    def learn(self, vm):
        """Points that are new show the VM's present data, and none may vanish."""
        listed = {point["id"]: point for point in vm.c.kedge(1, "backup", "ls", vm.name)["points"]}
        self.assertLessEqual({point["id"] for point, _ in self.usable(vm)}, set(listed))
        for point in listed.values():
            vm.points.setdefault(point["id"], (point, vm.data))

    @staticmethod
    def usable(vm):
        return [(p, data) for p, data in vm.points.values() if p["target"] == "nas" or p["cluster"] == vm.c.id]

    def erase(self, c, name):
        test_backups.StoppedVms.erase(self, name, c)

    def check_copy(self, vm, expected, *args):
        run(vm.c, *args)
        self.assertTrue(content(vm.c, "copy.root") == expected, args)
        self.erase(vm.c, "copy")

    def create(self, vm):
        vm.c.apply(1, "{kind: vm, name: %s, memory: 64MiB, run: false, networks: [], "
                      "disks: [{name: root, size: %d, replicas: 1}]}" % (vm.name, SIZE))
        vm.c.wait_for(lambda: disks.is_whole(vm.c, 1, vm.name + ".root"), 30, "the disk exists")
        vm.data = bytes(SIZE)
        self.write(vm)
        self.back_up(vm)

    def write(self, vm):
        offset = self.rng.randrange(0, SIZE, 4096)
        test_sites.StoppedVms.write(vm.c, vm.name, offset, 4096)
        with open(vm.c.root + "/data", "rb") as f:
            vm.data = vm.data[:offset] + f.read() + vm.data[offset + 4096:]

    def back_up(self, vm):
        run(vm.c, "backup", "run", vm.name)
        vm.newest = vm.data
        self.learn(vm)

    def snapshot(self, vm):
        run(vm.c, "snapshot", "create", vm.name, "s%d" % len(vm.points))
        self.learn(vm)

    def roll_back(self, vm):
        point, data = self.rng.choice(self.usable(vm))
        if point["uuid"] != vm.c.vm(1, vm.name)["uuid"]:
            self.assertIn("earlier VM", self.refused(vm.c, "snapshot", "rollback", vm.name, point["id"]))
            return
        run(vm.c, "snapshot", "rollback", vm.name, point["id"])
        self.learn(vm)
        vm.data = data

    def clone(self, vm):
        self.check_copy(vm, vm.data, "vm", "clone", vm.name, "copy")

    def restore(self, vm):
        point, data = self.rng.choice(self.usable(vm))
        self.check_copy(vm, data, "restore", "%s@%s" % (vm.name, point["id"]), "--as", "copy")
        self.check_copy(vm, vm.newest, "restore", vm.name, "--as", "copy", "--target", "nas", "--cluster", vm.c.id)

    def delete(self, _):
        vm = self.local
        self.erase(vm.c, vm.name)
        if len({point["uuid"] for point, _ in vm.points.values()}) == 1:
            run(vm.c, "restore", vm.name, "--target", "nas")
            vm.data = vm.newest
            return
        self.assertIn("several VMs", self.refused(vm.c, "restore", vm.name, "--target", "nas"))
        point, vm.data = self.rng.choice(self.usable(vm))
        run(vm.c, "restore", "%s@%s" % (vm.name, point["id"]))
        self.back_up(vm)

    def recreate(self, _):
        self.erase(self.local.c, self.local.name)
        self.create(self.local)

    def jump_clock(self, vm):
        vm.c.kill_node(1)
        with certs.shifted(vm.c, self.rng.randint(-40, 40) * 86400):
            vm.c.start(1)
        test_backups.wait_ready(vm.c)

    def lose_target(self, vm):
        os.rename(self.nas, self.nas + ".away")
        self.assertIn("mounted", self.refused(vm.c, "backup", "run", vm.name))
        self.assertIn("mounted", self.refused(vm.c, "restore", vm.name, "--as", "copy"))
        self.assertRegex(run(vm.c, "backup", "ls"), vm.name + " .* failing")
        os.rename(self.nas + ".away", self.nas)
        self.back_up(vm)

    def fail_over(self, _):
        vm = self.roaming
        site(vm.c, "handover", vm.name, "--yes")
        vm.c = self.b if vm.c is self.a else self.a
        site(vm.c, "failover", vm.name, "--no-start", "--yes")
        self.back_up(vm)

    def audit(self, vm):
        """What shows `ok` can be restored at the other site."""
        other = Vm(vm.name, self.b if vm.c is self.a else self.a)
        run(vm.c, "backup-target", "test", "nas")
        vm.c.apply(1, "{kind: backup-policy, name: p, target: nas, vms: [%s], include: [none]}" % vm.name)
        vm.c.wait_for(lambda: " ok\n" in run(vm.c, "backup", "ls"), 60, "the backups are ok", poll=0.2)
        row, = [row for row in vm.c.kedge(1, "backup", "ls")["backups"] if row["scheduled"]]
        self.learn(vm)
        point, data = next(entry for entry in vm.points.values() if entry[0]["time"] == row["newest"])
        self.check_copy(other, data, "restore", "%s@%s" % (vm.name, point["id"]), "--as", "copy")
        run(vm.c, "backup-policy", "rm", "p")
        self.back_up(vm)

    def test_random_sequences(self):
        for seed in os.environ.get("KEDGE_TEST_SEEDS", str(harness.SEED)).split():
            self.rng = random.Random(seed)
            vms = self.local, self.roaming = Vm("local" + seed, self.a), Vm("roaming" + seed, self.a)
            for vm in vms:
                self.create(vm)
            for c in (self.a, self.b):
                self.plan(c, self.roaming.name, self.roaming.name)
            for step in self.rng.sample(2 * STEPS, 2 * len(STEPS)):
                vm = self.rng.choice(vms)
                print("seed", seed, step, vm.name, flush=True)
                getattr(self, step)(vm)
                for vm in vms:
                    self.assertTrue(content(vm.c, vm.name + ".root") == vm.data, vm.name)
            self.tearDown()


if __name__ == "__main__":
    harness.main()
