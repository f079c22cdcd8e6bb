#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kedged does not repeat work for VMs that have not changed, and still notices those that have."""
import pathlib
import re
import time

import harness
import stand_ins

NAMES = [f"vm{i}" for i in range(20)]
CMDLINE = "x" * 2000
DEFINITION_PAGES = 90  # of a struct vm_spec


def definitions(**fields):
    boot = {"kernel": harness.GUEST + "/vmlinuz", "cmdline": CMDLINE}
    return stand_ins.text_of(*(stand_ins.vm(name, disks=[], boot=boot, **fields) for name in NAMES))


class RunningVms(harness.ClusterCase):
    deadline_s = 30

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = stand_ins.Cluster(1, name=cls.__name__)
        c.apply(1, definitions(), True, "--wait")

    def page_faults(self):
        if re.search(b"__[at]san_init", pathlib.Path(harness.BUILD, "kedged").read_bytes()):
            self.skipTest("a sanitizer has its own allocator")
        return int(pathlib.Path(f"/proc/{self.c.agent(1)}/stat").read_text("ascii").rpartition(")")[2].split()[7])

    def pending(self):
        return [vm["next_start"] for vm in stand_ins.call(self.c.node(1), "status")["vms"]]

    def test_the_core_loop_does_not_keep_reading_the_arguments_of_its_guests(self):
        def is_calm():
            before = int(counters.read_text("ascii").split()[1])
            time.sleep(2)  # two reports of each VM
            return int(counters.read_text("ascii").split()[1]) - before < len(NAMES) * len(CMDLINE)

        counters = pathlib.Path("/proc/{0}/task/{0}/io".format(self.c.agent(1)))
        self.until(is_calm, "it reads less than the arguments of all guests")

    def test_the_documents_of_an_apply_reuse_their_memory(self):
        before = self.page_faults()
        self.c.apply(1, definitions())
        self.assertLess(self.page_faults() - before, len(NAMES) * DEFINITION_PAGES)

    def test_a_change_after_a_comparison_is_reported(self):
        self.c.apply(1, definitions(memory="48MiB", rng=True))
        self.until(lambda: self.pending() == ["memory 32 -> 48 MiB, rng"] * len(NAMES), "all need a restart")
        self.assertIn("restart required: memory 32 -> 48 MiB, rng", self.c.command(1, "status").stdout)
        self.c.apply(1, definitions(rng=False))
        self.until(lambda: not any(self.pending()), "none needs a restart")

    def test_only_a_brief_status_omits_the_definitions(self):
        full = self.c.status(1)["vms"][0]
        brief = stand_ins.call(self.c.node(1), "status", brief=True)["vms"][0]
        self.assertLessEqual({"name", "project", "state", "node", "vcpus", "answers_at", "reason"}, set(brief))
        self.assertLessEqual({"uuid", "machine", "labels"}, set(full) - set(brief))


if __name__ == "__main__":
    harness.main()
