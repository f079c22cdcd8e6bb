#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What keeps backups working without an administrator: primaries, retention, verification, space and caches."""
import disks
import harness
import test_backups


class SplitDisks(test_backups.StoppedVms):
    nodes = 3

    def primaries(self, *volumes):
        return {disks.volume(self.c, None, name)["primary"] for name in volumes}

    def test_the_disks_of_a_stopped_vm_get_one_primary(self):
        c = self.c
        volume = "---\nkind: volume\nname: %s\nsize: 4MiB\nimage: noise\nreplicas: 2\nnodes: [%s, n3]\n"
        c.apply(1, volume % ("a", "n1") + volume % ("b", "n2"))
        c.wait_for(lambda: all(disks.is_whole(c, 1, v) and not disks.volume(c, 1, v)["filling"] for v in "ab"), 60,
                   "the volumes are in sync")
        self.assertEqual(self.primaries("a", "b"), {"n1", "n2"})
        c.apply(1, "kind: vm\nname: split\nmemory: 64MiB\nrun: false\n"
                   "disks: [{name: a, volume: a}, {name: b, volume: b}]\n")
        c.wait_for(lambda: self.primaries("a", "b") == {"n3"}, 30, "the node that has both disks is their primary")
        self.run_kedge("backup", "run", "split")
        self.assertEqual(self.dump(self.points("split")[0]), {"vda": self.image, "vdb": self.image})
        self.check_repository("split")


if __name__ == "__main__":
    harness.main()
