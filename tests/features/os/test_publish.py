#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The versions of builds, and the directory of image updates, with small files in place of images."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests/cluster"))
import harness  # noqa: E402

# What build.sh does around the functions of publish.sh.
BUILD = r"""
set -euo pipefail
say() { echo "$*"; }
die() { echo "$*"; exit 1; }
uuid() { echo "$1"; }
here=$0 out=$PWD/out tree=$PWD version=$1 keep=$2 include=$3 files='' STORED=(include) keys=(owner) trusted=()
work=$(mktemp -d -p "$PWD") hash=$(sha256sum <<<"$version" | cut -c 1-64)
. "$here/publish.sh"
mkdir -p out/updates
read_published
describe_build
report_changes || exit 0
for file in root.img verity.img kedge.efi; do echo "$version" >"$work/$file"; done
touch "out/kedge-installer_$version.img"
publish
"""


class Publish(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="kt-publish-"))
        self.addCleanup(shutil.rmtree, self.dir, ignore_errors=True)  # gpg-agent removes its own sockets
        self.env = {**os.environ, "GNUPGHOME": str(self.dir), "GIT_CONFIG_GLOBAL": "/dev/null"}

    def run_in(self, *argv, code=0, **env):
        done = subprocess.run(argv, cwd=self.dir, env={**self.env, **env}, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout.strip()

    def build(self, version, openssl, keep="", include="", code=0):
        (self.dir / "var/lib/dpkg").mkdir(parents=True, exist_ok=True)
        (self.dir / "var/lib/dpkg/status").write_text(
            "Package: libssl3\nStatus: install ok installed\nSource: openssl\nArchitecture: all\nMaintainer: a\n"
            f"Description: a\nVersion: {openssl}\n")
        return self.run_in("bash", "-c", BUILD, str(ROOT / "deploy/os"), version, keep, include, code=code)

    def offered(self):
        """Also checks that the directory and its signed list agree."""
        self.run_in("sh", "-ec", "cd out/updates; gpg --verify SHA256SUMS.gpg SHA256SUMS; sha256sum -c SHA256SUMS")
        listed = (self.dir / "out/updates/SHA256SUMS").read_text().split()[1::2]
        self.assertEqual(sorted(listed), sorted(path.name for path in self.dir.glob("out/updates/kedge_*")))
        versions = [name[len("kedge_"):-len(".efi")] for name in listed if name.endswith(".efi")]
        self.assertEqual(len(list(self.dir.glob("out/*.img"))), len(versions))
        return versions

    def test_a_rebuild_is_published_if_it_differs_and_replaces_the_oldest(self):
        self.addCleanup(self.run_in, "gpgconf", "--kill", "all")
        self.run_in("gpg", "--batch", "--passphrase", "", "--quick-gen-key", "owner", "ed25519", "sign", "never")
        self.build("0.12.0-1", "3.0")
        self.assertEqual((self.dir / "out/updates/kedge_0.12.0-1.packages").read_text(), "libssl3\t3.0\topenssl\t3.0\n")
        self.assertEqual(self.build("0.12.0-2", "3.0"), "nothing has changed since 0.12.0-1")
        self.assertEqual(self.build("0.12.0-9", "3.1"), "packages that have changed since 0.12.0-1: libssl3")
        self.assertIn("options have changed", self.build("0.12.0-10", "3.1", include="lego"))
        self.assertEqual(self.offered(), ["0.12.0-1", "0.12.0-9", "0.12.0-10"])
        self.build("0.12.0-11", "3.2", keep="2")
        self.assertEqual(self.offered(), ["0.12.0-10", "0.12.0-11"])
        self.build("0.12.0-12", "3.3", keep="1")
        self.assertEqual(self.offered(), ["0.12.0-12"])
        with (self.dir / "out/updates/SHA256SUMS").open("a") as sums:
            sums.write("0" * 64 + "  kedge_9.9.9-1.efi\n")
        self.assertIn("no valid signature", self.build("0.12.0-13", "3.4", code=1))

    def test_each_commit_has_a_higher_version(self):
        shutil.copytree(ROOT / "deploy/release", self.dir / "deploy/release")
        (self.dir / "CMakeLists.txt").write_text("project(kedge VERSION 0.12.0 LANGUAGES C)\n")
        script, git = "deploy/release/version.sh", ("git", "-c", "user.name=a", "-c", "user.email=a@example.org")
        versions = ["0.11.0", self.run_in(script, "--debian")]
        self.run_in("git", "init")
        for date in ("2027-01-05 23:00:00 +0900", "2027-01-05 09:00:00 -0800"):
            self.run_in(*git, "commit", "--allow-empty", "-m", "a", GIT_COMMITTER_DATE=date)
            versions.append(self.run_in(script, "--debian"))
        for lower, higher in zip(versions, versions[1:] + ["0.12.1-1"]):
            self.run_in("dpkg", "--compare-versions", lower, "lt", higher)
        self.assertRegex(self.run_in(script, "--semantic"), r"^0\.12\.0-dev\.20270105170000\.g[0-9a-f]{7}$")
        self.run_in("git", "tag", "v0.12.0")
        self.assertEqual(self.run_in(script, "--semantic"), "0.12.0")


if __name__ == "__main__":
    harness.main()
