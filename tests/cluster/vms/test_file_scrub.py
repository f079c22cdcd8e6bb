#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Kernels and CD-ROM images are scrubbed on every host, and the promise of `kedge status` depends on that."""
import contextlib
import json
import pathlib
import random

import harness
import latent_faults
import stand_ins
from latent_faults import stored_file, wait_claim

NODES = [1, 2, 3]


class Scrub(harness.ClusterCase):
    def setUp(self):
        super().setUp()
        c = self.c
        c.wait_formed()
        self.kernel, self.iso = harness.GUEST + "/vmlinuz", c.root + "/tools.iso"
        if not c.vm(None, "till"):
            pathlib.Path(self.iso).write_bytes(random.Random(1).randbytes(1 << 16))
            c.command(1, "image", "add", "tools", self.iso)
            c.create("till", extra="cdrom: [tools]\n")
        self.owner = c.wait_for(lambda: c.runs_on("till"), 60, "it runs")
        self.standby = self.owner % 3 + 1
        self.wait_intact(self.kernel, self.iso)
        wait_claim(c, "yes")

    def wait_intact(self, *sources):
        def is_intact(i, source):
            with contextlib.suppress(FileNotFoundError):
                return stored_file(self.c, i, source).read_bytes() == pathlib.Path(source).read_bytes()
            return False
        self.c.wait_for(lambda: all(is_intact(i, s) for i in NODES for s in sources), 90, "all copies are intact")

    def rehearse(self):
        """Saves the wait for the next periodic check."""
        self.assertTrue(stand_ins.call(self.c.node(self.c.wait_for(self.c.leader, 30, "a leader")), "rehearsal.start"))

    def failures(self):
        done = self.c.command(None, "rehearsal", "ls", "--json", check=False)
        return {r["node"]: r["cause"] for r in json.loads(done.stdout)["rehearsals"]
                if (r["kind"], r["result"]) == ("file", "failed")}

    def test_a_standby_replaces_what_is_damaged_or_missing(self):
        latent_faults.damage(stored_file(self.c, self.standby, self.kernel))
        stored_file(self.c, self.standby, self.iso).unlink()
        self.c.kill(self.standby)
        self.c.start(self.standby)
        self.wait_intact(self.kernel, self.iso)
        wait_claim(self.c, "yes")

    def test_a_file_without_a_good_copy_withdraws_the_promise(self):
        with latent_faults.lost_file(self.c, NODES, self.kernel, latent_faults.damage):
            self.assertEqual(self.c.command(None, "rehearsal", "run", check=False, timeout=100).returncode, 5)
            wait_claim(self.c, "no", f"node n{self.owner} fails", "vm till")
            cause = self.c.wait_for(lambda: self.failures().get(f"n{self.standby}"), 60, "the standby has a record")
            self.assertIn("lacks file " + stored_file(self.c, self.standby, self.kernel).name[:16], cause)
        self.rehearse()
        self.wait_intact(self.kernel)
        wait_claim(self.c, "yes")

    def test_a_vm_fails_over_with_an_empty_drive(self):
        c = self.c
        with latent_faults.lost_file(c, NODES, self.iso):
            c.kill_node(self.owner)
            c.wait_for(lambda: c.runs_on("till", but=[self.owner]), 60, "it runs without its medium")
            self.assertEqual(c.vm(None, "till")["fails"], 0)
        c.start(self.owner)
        self.rehearse()
        self.wait_intact(self.iso)


if __name__ == "__main__":
    harness.main()
