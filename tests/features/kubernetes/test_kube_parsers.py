#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the fuzzer in the driver's addresses_test.go."""
import subprocess
import tempfile
import unittest

import harness
import kube_api


class Parsers(unittest.TestCase):
    slow = True
    step_needs = ("kubernetes-driver",)

    def test_fuzzing(self):
        kube_api.require(kube_api.PROGRAM)
        work = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.run([harness.ROOT + "/deploy/go/go.sh", "test", "-c", "-vet=off", "-o", work + "/fuzzer"],
                       cwd=harness.ROOT + "/features/kubernetes/driver", check=True)
        subprocess.run(["./fuzzer", "-test.fuzz", "FuzzRange", "-test.fuzztime", "20000x", "-test.parallel", "1",
                        "-test.fuzzcachedir", work + "/corpus"], cwd=work, check=True)


if __name__ == "__main__":
    harness.main()
