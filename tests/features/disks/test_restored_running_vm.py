#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""V58 with a running VM: a restore must not lose its writes, and a restart of the services must not end it."""
import os
import time

import disks
import harness
import pools
import test_moved
import test_state_rolled_back
from pools import DEADLINE, Pool
from test_state_rolled_back import NODES

VM = "till"


class Case(test_state_rolled_back.Case):
    volume = VM + ".root"
    reboots = False
    writes = test_moved.Moved.writes

    def setUp(self):
        c = self.c = self.enterContext(harness.Cluster(len(NODES), name="restored-running-vm"))
        for i in NODES:
            self.add_disk(i)
        self.pools = {i: Pool(self, i, "hdd", "ext4") for i in (2, 3)}
        for pool in self.pools.values():
            pool.wait("ok")
        c.create(VM, extra="disks: [{name: root, size: 64MiB, replicas: 2, pool: hdd}]\n")
        c.wait_for(lambda: disks.is_whole(c, 1, self.volume), DEADLINE, "both are in sync")
        self.owner = self.writes(VM)
        self.other = 5 - self.owner

    def add_disk(self, i):
        """The guest's kernel needs more free space than the usual disk has."""
        super().add_disk(i)
        directory = self.c.node(i).dir
        self.shut_down(i)
        self.c.wait_for(lambda: pools.succeeds("umount", directory), DEADLINE, "nothing uses the disk")
        pools.run("resize2fs", "-f", directory + ".img", "1G")
        pools.run("mount", "-o", "loop", directory + ".img", directory)
        self.c.start(i)
        self.c.wait_formed()


class Failover(Case):
    """The restored state starts the VM by itself, in the same epoch as the forgotten failover."""

    slow = True

    def is_decided(self):
        replicas = disks.volume(self.c, 1, self.volume)["replicas"]
        return disks.is_whole(self.c, 1, self.volume) or any(replica["kept"] for replica in replicas)

    def test_the_only_current_replica_is_not_overwritten(self):
        c = self.c
        self.save_while_running()
        c.kill_node(self.owner)
        self.assertEqual(self.writes(VM), self.other)
        goal = disks.last_written(c, VM, self.other) + 10
        c.wait_for(lambda: disks.last_written(c, VM, self.other) > goal, DEADLINE, "the guest writes")
        self.copy_images(".saved", ".img", running=(1, self.other), starting=(self.owner,))
        time.sleep(3)  # its hypervisor is ready before there is a quorum
        c.start(1)
        c.wait_for(lambda: len(disks.in_sync(c, 1, self.volume)) == 1, DEADLINE, "the absent replica is out of sync")
        c.start(self.other)
        c.wait_for(self.is_decided, DEADLINE, "the late replica has rejoined or is kept", poll=0.3)
        if disks.is_whole(c, 1, self.volume):
            found = [t.n for t in disks.told(c, VM, self.writes(VM)) if t.what == "found"]
            self.assertGreaterEqual(found[-1], goal, "acknowledged writes are lost, and no replica is kept")


class NoRestore(Case):
    slow = True

    def test_a_rebuilt_state_does_not_end_the_vm(self):
        """The Raft log has every epoch that the replica has obeyed."""
        c = self.c
        before, _ = c.snapshot(VM, self.owner)
        self.end(self.owner, "kedged")
        self.end(self.owner, "kedge-vol")
        os.chown(c.node(self.owner).dir + "/state.db", 0, -1)  # changes only its ctime (M11)
        c.start(self.owner)
        c.wait_ready()
        c.holds_for(lambda: c.snapshot(VM, self.owner)[0] == before, 3, "the guest keeps running")
        self.assertEqual(self.writes(VM), self.owner)


if __name__ == "__main__":
    harness.main()
