#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The APT back end's status, with the real APT on a directory."""
import pathlib
import subprocess
import tempfile
import unittest

import harness

BACK_END = pathlib.Path(harness.ROOT, "features/updates/kedge-update.sh")
PACKAGE = "Package: kedge\nVersion: %s\nArchitecture: all\nMaintainer: a\nDescription: b\n"


class Status(unittest.TestCase):
    def test_the_newest_build_of_each_release(self) -> None:
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kt-apt-")))
        offered = ("0.12.0-20270105121300.g1a2b3c4", "0.12.0-20270201000000.g0000000", "0.12.0", "0.11.0-3", "0.13.0-1")
        files = {"repository/Packages": "".join(PACKAGE % v + "Filename: k.deb\nSize: 1\n\n" for v in offered),
                 "var/lib/dpkg/status": PACKAGE % "0.11.0-20" + "Status: install ok installed\n",
                 "etc/apt/sources.list": f"deb [trusted=yes] file:{root}/repository ./\n",
                 "apt.conf": f'Dir "{root}"; Dir::State::status "{root}/var/lib/dpkg/status";\n'}
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        for name in ("var/lib/apt/lists/partial", "var/cache/apt/archives/partial"):
            (root / name).mkdir(parents=True)
        variables = {"PATH": "/usr/bin:/bin", "APT_CONFIG": f"{root}/apt.conf", "DPKG_ADMINDIR": f"{root}/var/lib/dpkg"}
        for verb in ("refresh", "status"):
            done = subprocess.run([BACK_END, verb], env=variables, capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("builds=0.13.0-1 0.12.0-20270201000000.g0000000 0.11.0-20", done.stdout.splitlines())


if __name__ == "__main__":
    harness.main()
