#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Traces a real start, and then empties each file that it has opened, on the standby alone.

For each file, the promise must agree with a real start of the same VM on that node. At the end, a real failover meets
all the files that were found harmless."""
import contextlib
import os
import re
import signal
import subprocess
import time
import unittest

import harness
import latent_faults
import stand_ins
import witnessed
from promise_faults import replaced

# Kedge says no for these, although this guest starts without them.
CAUTIOUS = {"kvmvapic.bin": "the BIOS executes it, unless it is empty",
            "OVMF_VARS_4M.ms.fd": "a VM needs it only for its first start"}
NO_FILES = "/proc/", "/sys/", "/dev/", "/tmp/", harness.ROOT + "/"


class Pair(witnessed.Witnessed):
    def configure(self, i):
        super().configure(i)
        latent_faults.own_mounts(self.node(i))


class Bios(unittest.TestCase):
    slow = True
    fields = {"memory": "32MiB", "boot": {"kernel": harness.BIOS_GUEST + "/vmlinuz", "cmdline": "kedge.pause=1"}}

    def setUp(self):
        self.c = c = self.enterContext(Pair(type(self).__name__, guests=True))
        c.wait_for(lambda: c.has_room() and c.row(1, 1)["accel"] and c.row(1, 2)["accel"], 60, "both can run guests")
        self.define("till", self.fields, ["n1", "n2"], run=True)
        self.define("twin", self.fields, ["n2"], run=False)
        c.wait_for(lambda: c.runs_on("till") == 1, harness.BOOT_S, "it runs on n1")
        latent_faults.wait_claim(c, "yes")
        self.boot_s = harness.BOOT_S

    def define(self, name, fields, nodes, run):
        disks = [{"name": "root", "size": "4MiB", "replicas": len(nodes), "nodes": nodes}]
        self.c.apply(1, stand_ins.text_of({"kind": "vm", "name": name, "run": run, "networks": ["lan"], "disks": disks,
                                           "placement": {"nodes": nodes}, **fields}))

    def starts(self, vm="twin"):
        """Whether its guest boots on n2."""
        c, before, deadline = self.c, len(self.c.console(vm, 2)), time.monotonic() + self.boot_s
        c.command(1, "vm", "start", vm)
        while len(c.console(vm, 2)) == before and not c.vm(1, vm)["fails"] and time.monotonic() < deadline:
            time.sleep(0.2)
        c.command(1, "vm", "kill", vm, "--wait", "--yes")
        return len(c.console(vm, 2)) > before

    def trace(self, vm="twin"):
        log = self.c.root + "/trace"
        command = ["strace", "-f", "-z", "-e", "trace=openat,execve", "-o", log, "-p", str(self.c.agent(2))]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as tracer:
            self.assertIn("attached", tracer.stderr.readline())
            began = time.monotonic()
            self.assertTrue(self.starts(vm))
            tracer.send_signal(signal.SIGINT)
            tracer.communicate()
        self.traced_s = time.monotonic() - began
        with open(log, encoding="utf-8") as f:
            paths = set(map(os.path.realpath, re.findall(r'(?:openat\(AT_FDCWD, |execve\()"(/[^"]+)"', f.read())))
        return {path for path in paths if os.path.isfile(path) and not path.startswith(NO_FILES)}

    def files(self):
        return self.trace()

    def promises(self):
        done = self.c.command(1, "rehearsal", "run", check=False, timeout=200)
        self.assertIn(done.returncode, (0, 5), done.stderr)
        latent_faults.wait_claim(self.c, "no" if done.returncode else "yes")
        return done.returncode == 0

    def test_each_file_that_a_start_opens(self):
        c, files, harmless, wrong = self.c, sorted(self.files()), [], []
        self.boot_s = 2 * self.traced_s + 5
        for path in files:
            with replaced(c, 2, path):
                promises, starts = self.promises(), self.starts()
            print(f"    {path:70} promise: {promises}, start: {starts}", flush=True)
            harmless += [path] * promises
            wrong += [path] * (promises != starts and (promises or os.path.basename(path) not in CAUTIOUS))
            self.assertTrue(promises or self.promises(), f"the promise has not returned after the repair of {path}")
        self.assertEqual(wrong, [])
        self.assertLess(len(harmless), len(files))
        with contextlib.ExitStack() as faults:
            for path in harmless:
                faults.enter_context(replaced(c, 2, path))
            self.assertTrue(self.promises())
            c.kill_node(1)
            c.wait_for(lambda: c.runs_on("till") == 2, harness.BOOT_S, "it fails over")


class Uefi(Bios):
    """Only the files that a guest with a BIOS does not need."""
    slow = True
    fields = {"memory": "256MiB", "firmware": "uefi", "tpm": True,
              "boot": {"kernel": harness.DEMO_GUEST + "/vmlinuz", "initrd": harness.DEMO_GUEST + "/initrd.img",
                       "cmdline": harness.CMDLINE + " kedge.pause=5 kedge.ip=10.77.0.60/24"}}

    def files(self):
        self.define("plain", Bios.fields, ["n2"], run=False)
        plain = self.trace("plain")
        return self.trace() - plain


if __name__ == "__main__":
    harness.main()
