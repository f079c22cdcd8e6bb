#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Releases the last commit with one command, and installs it in a new Debian 13 from a web server on loopback.

usage: tests/release.py

A later commit is then released with a new key, and the system upgrades to it. The clone and the chroots stay in
build/release-test, so that the next run compiles only what has changed.
"""
import functools
import http.server
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading
import time

import machines
import readme
from machines import run
from readme import harness

WORK = pathlib.Path(machines.ROOT, "build/release-test")
SOURCE = WORK / "source"
GUIDE = re.search(r"## Package repository.*?```sh\n(.*?)```",
                  pathlib.Path(machines.ROOT, "docs/guides/upgrade.md").read_text("utf-8"), re.DOTALL)[1]
PRODUCTS = ["apt/%s/kedge-%s_*_%s.deb" % (debian, name, arch) for debian in ("bookworm", "trixie")
            for name in ("client", "witness") for arch in ("amd64", "arm64")] + [
    "apt/bookworm/kedge_*_amd64.deb", "apt/trixie/kedge_*_amd64.buildinfo", "apt/trixie/kedge-kubernetes_*.deb",
    "image/kedge-installer_*.img", "image/updates/kedge_*.root", "image/updates/kedge_*.packages",
    "*/sources/kedge-*.tar.gz", "*/manual/index.html", "*/kubernetes/*.tgz", "*/ansible/kedge-kedge-*.tar.gz",
    "*/terraform/**/*linux_amd64.zip", "*/terraform/**/*_SHA256SUMS.sig"]


class Quiet(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


def git(*words, **options):
    return run("git", "-C", str(SOURCE), "-c", "user.name=Test", "-c", "user.email=test@example.org", *words, **options)


class Release(readme.System):
    release = "trixie"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        work = pathlib.Path(tempfile.mkdtemp(prefix=machines.PREFIX + "release-", dir="/var/tmp"))
        cls.addClassCleanup(shutil.rmtree, work, ignore_errors=True)  # gpg-agent removes its own sockets
        cls.site = work / "site"
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=cls.site))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        cls.addClassCleanup(server.shutdown)
        cls.env = {**os.environ, "GNUPGHOME": str(work / "gnupg"), "KEDGE_MAINTAINER": "Test <test@example.org>",
                   "KEDGE_URL": "http://127.0.0.1:%d" % server.server_port, "KEDGE_KEY": "first@example.org",
                   "KEDGE_NEXT_KEY": "spare@example.org"}
        (work / "gnupg").mkdir(0o700)
        cls.addClassCleanup(run, "gpgconf", "--kill", "all", env=cls.env)
        for name in ("first", "spare", "third"):
            run("gpg", "--batch", "--passphrase", "", "--quick-gen-key", name + "@example.org", "ed25519", "sign",
                "never", env=cls.env)
        run("git", "init", "-q", str(SOURCE))
        git("fetch", "-q", machines.ROOT, "HEAD")
        git("checkout", "-q", "--force", "--detach", "FETCH_HEAD")

    def make(self, *options, code=0, **settings):
        done = subprocess.run([SOURCE / "deploy/release/release.sh", "--cache", WORK / "cache", *options, self.site],
                              env={**self.env, **settings}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              check=False)
        self.assertEqual(done.returncode, code, done.stdout[-4000:])
        print("".join(re.findall(r"(?m)^(?:release|os): .*\n", done.stdout)), end="", flush=True)
        return done.stdout

    def sums(self):
        run("gpgv", "--keyring", "./kedge.gpg", "SHA256SUMS.gpg", "SHA256SUMS", cwd=self.site, env=self.env)
        run("sha256sum", "--check", "--quiet", "SHA256SUMS", cwd=self.site)
        return (self.site / "SHA256SUMS").read_text()

    def version(self):
        return run(str(SOURCE / "deploy/release/version.sh"), "--debian").strip()

    def test_1_no_publisher_is_invented(self):
        self.assertIn("KEDGE_URL is empty", self.make(code=1, KEDGE_URL=""))
        self.assertIn("no secret key", self.make(code=1, KEDGE_KEY="nobody@example.org"))
        self.assertFalse(self.site.exists())

    def test_2_one_command_makes_every_product(self):
        self.make()
        sums = self.sums()
        for pattern in PRODUCTS:
            found = list(self.site.glob(pattern))
            self.assertTrue(found, pattern)
            self.assertIn("  %s\n" % found[0].relative_to(self.site), sums)
        for package in self.site.glob("apt/*/*.deb"):
            self.assertEqual(run("dpkg-deb", "-f", str(package), "Maintainer").strip(), self.env["KEDGE_MAINTAINER"])

    def test_3_a_weekly_run_adds_no_equal_image(self):
        images = sorted(self.site.glob("image/**/*"))
        self.assertIn("nothing has changed", self.make("--only", "image"))
        self.assertEqual(sorted(self.site.glob("image/**/*")), images)

    def test_4_a_file_that_was_added_on_the_server_is_not_signed(self):
        sums, added = self.sums(), self.site / "apt/trixie/other.deb"
        added.write_text("")
        self.addCleanup(added.unlink)
        self.assertIn("restore or remove apt/trixie/other.deb", self.make("--only", "manual", code=1))
        self.assertEqual(self.sums(), sums)

    def test_5_a_failed_run_publishes_nothing(self):
        sums = self.sums()
        done = subprocess.run([SOURCE / "deploy/release/release.sh", "--cache", WORK / "cache", self.site, "--",
                               "--kernel", "none"], env=self.env, capture_output=True, text=True, check=False)
        self.assertIn("unknown kernel", done.stderr)
        self.assertEqual((done.returncode, self.sums()), (1, sums))
        self.assertEqual(sorted(os.listdir(self.site.parent)), ["gnupg", "site"])

    def test_6_a_new_debian_installs_by_the_guide(self):
        self.sh("apt-get update && apt-get install -y --no-install-recommends wget")
        self.sh("echo 'APT::Get::Assume-Yes \"true\"; Acquire::http::Proxy::127.0.0.1 \"DIRECT\";' "
                ">/etc/apt/apt.conf.d/test; echo no_proxy=127.0.0.1 >>/etc/wgetrc")
        for line in GUIDE.replace("URL", self.env["KEDGE_URL"]).splitlines():
            self.show(line)
        self.assertEqual(self.sh("dpkg-query -W -f '${Version}' kedge"), self.version())
        self.assertRegex(self.sh("kedge --version"), r"^kedge \d")

    def test_7_apt_upgrades_to_a_later_commit_that_the_spare_key_signs(self):
        before = self.version()
        with (SOURCE / "docs/tutorial.md").open("a") as page:
            page.write("\nA later commit.\n")
        self.assertIn("uncommitted changes", self.make(code=1))
        git("commit", "-qam", "docs: add a line", env={**os.environ, "GIT_COMMITTER_DATE": "%d +0000" % time.time()})
        self.make("--only", "packages", "--targets", "trixie-amd64", KEDGE_KEY="spare@example.org",
                  KEDGE_NEXT_KEY="third@example.org")
        self.show("apt update --error-on=any && apt upgrade")
        self.assertNotEqual(self.version(), before)
        self.assertEqual(self.sh("dpkg-query -W -f '${Version}' kedge"), self.version())
        self.sh("grep 'A later commit' /usr/share/doc/kedge/docs/tutorial.md")
        self.sh("grep -q third@ /usr/share/keyrings/kedge.gpg && ! grep -q first@ /usr/share/keyrings/kedge.gpg")
        self.assertIn(before, self.sh("apt-cache madison kedge"), "the earlier package stays, for a rollback")


if __name__ == "__main__":
    harness.main()
