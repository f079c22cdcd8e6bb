#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The dashboards, as Grafana's own schema and display library see them. install-servers.sh installs both."""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest

import harness

DASHBOARD = pathlib.Path(__file__).parent.parent / "deploy/monitoring/dashboard.json"
SITES = DASHBOARD.with_name("sites.json")
DISPLAY = pathlib.Path(harness.ROOT, "build/servers/grafana-data")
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
            for path in (DASHBOARD, SITES):
                text = path.read_text(encoding="utf-8")
                done = check(text)
                self.assertEqual(done.returncode, 0, done.stdout)
            self.assertIn("gridPosition", check(text.replace("gridPos", "gridPosition", 1)).stdout)


@unittest.skipUnless((DISPLAY / "installed").exists(), "@grafana/data is missing: run tests/install-servers.sh")
class Display(unittest.TestCase):
    def test_missing_data_is_gray_and_the_worst_site_is_first(self):
        rows = {"well": [0, 5, 1, 0, 0, 0, 3600, 0], "dead": [5, 600, *["NaN"] * 6],
                "warning": [2, 5, 1, 2, 0, 3, 200000, 1]}
        done = subprocess.run(["node", pathlib.Path(__file__).with_suffix(".cjs"), DASHBOARD, SITES, json.dumps(rows)],
                              env={**os.environ, "NODE_PATH": str(DISPLAY / "node_modules")}, stdout=subprocess.PIPE,
                              check=True)
        shown = json.loads(done.stdout)
        self.assertGreater(len(shown["empty"]), 10)
        for title, text in shown["empty"].items():
            self.assertRegex(text, r"(?i)^gray: .*unknown$", title)
        self.assertEqual(shown["table"], {
            "Site": ["gray: dead", "gray: warning", "gray: well"],
            "State": ["dark-red: No contact", "orange: Warning", "green: OK"],
            "Last contact": ["gray: 10", "gray: 5", "gray: 5"],
            "Quorum": ["gray: Unknown", "green: Yes", "green: Yes"],
            "Failover": ["gray: Unknown", "orange: No", "green: Yes"],
            "Critical alerts": ["gray: Unknown", "green: 0", "green: 0"],
            "Warnings": ["gray: Unknown", "orange: 3", "green: 0"],
            "Backup age": ["gray: Unknown", "red: 2", "green: 1"],
            "VMs without backup": ["gray: Unknown", "orange: 1", "green: 0"]})


if __name__ == "__main__":
    harness.main()
