#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The Grafana dashboard has the type `Dashboard` of Grafana's own schema, which install-servers.sh installs."""
import pathlib
import subprocess
import tempfile
import unittest

import harness

DASHBOARD = pathlib.Path(__file__).parent.parent / "deploy/monitoring/dashboard.json"
PACKAGES = pathlib.Path(harness.ROOT, "build/servers/grafana-schema")
# The schema has enums where the file has strings and numbers.
PRELUDE = """import type {Dashboard} from '@grafana/schema';
type Plain<T> = T extends string ? `${T}` : T extends number ? number
    : T extends object ? {[K in keyof T]: Plain<T[K]>} : T;
export const dashboard: Plain<Dashboard> = """


@unittest.skipUnless((PACKAGES / "installed").exists(), "@grafana/schema is missing: run tests/install-servers.sh")
class Dashboard(unittest.TestCase):
    def test_shape(self):
        with tempfile.TemporaryDirectory() as directory:
            def run(*argv):
                return subprocess.run(argv, cwd=directory, capture_output=True, text=True, check=False)

            def check(text):
                pathlib.Path(directory, "dashboard.ts").write_text(PRELUDE + text, encoding="utf-8")
                return run("node_modules/.bin/tsc", "--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext",
                           "--moduleResolution", "nodenext", "dashboard.ts")

            pathlib.Path(directory, "node_modules").symlink_to(PACKAGES / "node_modules")
            text = DASHBOARD.read_text(encoding="utf-8")
            done = check(text)
            self.assertEqual(done.returncode, 0, done.stdout)
            self.assertIn("gridPosition", check(text.replace("gridPos", "gridPosition", 1)).stdout)


if __name__ == "__main__":
    harness.main()
