#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Vets and runs the fuzzers in parsers_test.go."""
import pathlib
import shutil
import subprocess
import tempfile
import unittest

import harness

HERE = pathlib.Path(__file__).resolve().parent


class Parsers(unittest.TestCase):
    step_needs = ("kubernetes-driver",)

    def test_fuzzing(self):
        """Go requires the tests beside the source, and writes its findings there."""
        copy = self.enterContext(tempfile.TemporaryDirectory())
        shutil.copytree(harness.ROOT + "/features/kubernetes/driver", copy, dirs_exist_ok=True)
        shutil.copy(HERE / "parsers_test.go", copy)
        subprocess.run([harness.ROOT + "/deploy/go/go.sh", "vet"], cwd=copy, check=True)
        subprocess.run([harness.ROOT + "/deploy/go/go.sh", "test", "-c", "-vet=off", "-o", "fuzzers"], cwd=copy,
                       check=True)
        for name in "FuzzRange", "FuzzSize":
            subprocess.run(["./fuzzers", "-test.fuzz", name, "-test.fuzztime", "20000x", "-test.parallel", "1",
                            "-test.fuzzcachedir", copy + "/corpus"], cwd=copy, check=True)


if __name__ == "__main__":
    harness.main()
