#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Schemathesis finds no server error, and no response that contradicts the OpenAPI document.

KEDGE_TEST_OPERATIONS is a pattern that selects operations, and KEDGE_TEST_EXAMPLES the number of valid and of invalid
requests for each.
"""
import os
import shutil
import subprocess
import sys
import unittest

import harness
import sandbox

HERE = os.path.dirname(os.path.abspath(__file__))
SCHEMATHESIS = harness.ROOT + "/build/servers/schemathesis"


def confined(*argv):
    path = ":".join([SCHEMATHESIS, HERE, harness.ROOT + "/tests/cluster", harness.ROOT + "/tests"])
    return sandbox.command([sys.executable, *argv], [SCHEMATHESIS],
                           {"PYTHONPATH": path, "PYTHONHASHSEED": "0", "KEDGE_TEST_SEED": str(harness.SEED)})


@unittest.skipUnless(shutil.which("bwrap"), "install bubblewrap")
class Confinement(unittest.TestCase):
    def test_the_sandbox_passes_its_inspection(self):
        subprocess.run(confined("-c", "import sandbox; sandbox.require()"), check=True)

    def test_this_process_does_not(self):
        found = "\n".join(sandbox.breaches())
        for words in "namespace net", "/ is writable", "the device", "/sys is not empty", "capabilities":
            self.assertIn(words, found)


@unittest.skipUnless(os.path.exists(SCHEMATHESIS + "/installed"), "run tests/install-servers.sh")
class Generated(unittest.TestCase):
    slow = True
    step_needs = ("servers",)

    def test_every_operation(self):
        done = subprocess.run(confined(HERE + "/generated_requests.py", os.environ.get("KEDGE_TEST_EXAMPLES", "3"),
                                       os.environ.get("KEDGE_TEST_OPERATIONS", "")), check=False)
        self.assertEqual(done.returncode, 0)


if __name__ == "__main__":
    harness.main()
