#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The scripts that update guests and hosts, with the real apt and dpkg on empty file systems in a mount namespace."""
import email.utils
import hashlib
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

import harness
import stand_in

MOUNTS = {"lib": "/var/lib", "cache": "/var/cache", "log": "/var/log", "etc": "/etc/apt", "run": "/run",
          "boot": "/boot"}
DIRECTORIES = ("lib/dpkg/info lib/dpkg/updates lib/apt/lists/partial cache/apt/archives/partial cache/debconf log/apt "
               "etc/apt.conf.d etc/preferences.d run/kedge-patch/1 boot/grub/i386-pc mirror")
HOST = f"bash {harness.ROOT}/features/updates/kedge-update.sh "


class Apt(unittest.TestCase):
    slow = True

    def setUp(self) -> None:
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory(dir="/tmp")))
        for name in DIRECTORIES.split():
            (self.dir / name).mkdir(parents=True)
        (self.dir / "lib/dpkg/status").touch()
        shutil.copy("/etc/apt/apt.conf.d/01autoremove", self.dir / "etc/apt.conf.d")
        (self.dir / "etc/apt.conf").write_text('APT::Machine-ID "1"; APT::Get::Never-Include-Phased-Updates true;\n')
        self.url = self.enterContext(stand_in.Server(self.respond)).url
        self.suites: dict[str, str] = {}

    def respond(self, request: Any) -> tuple[int, bytes]:
        file = self.dir / "mirror" / request.path.lstrip("/").replace("%7e", "~")
        return (200, file.read_bytes()) if file.is_file() else (404, b"")

    def sh(self, script: str, status: int = 0) -> str:
        mounts = "".join(f"mount -n --bind {name} {target}; " for name, target in MOUNTS.items())
        done = subprocess.run(["unshare", "--mount", "sh", "-ec", mounts + script], cwd=self.dir, text=True,
                              env={"PATH": os.environ["PATH"]}, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def publish(self, name: str, version: object, fields: str = "", suite: str = "stable", preinst: str = "") -> None:
        control = f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: a\nDescription: a\n{fields}"
        tree, deb = Path(tempfile.mkdtemp(dir=self.dir)) / "tree", self.dir / f"mirror/{name}_{version}.deb"
        (tree / "DEBIAN").mkdir(parents=True)
        (tree / "DEBIAN/control").write_text(control)
        (tree / "DEBIAN/preinst").write_text("#!/bin/sh\n" + preinst)
        (tree / "DEBIAN/preinst").chmod(0o755)
        subprocess.run(["dpkg-deb", "-Znone", "-b", tree, deb], check=True, capture_output=True)
        control += f"Size: {deb.stat().st_size}\nSHA256: {hashlib.sha256(deb.read_bytes()).hexdigest()}\n"
        index = self.suites[suite] = self.suites.get(suite, "") + control + f"Filename: {deb.name}\n\n"
        date = email.utils.formatdate(len(index), usegmt=True)
        top, packages = self.dir / "mirror/dists" / suite, "main/binary-all/Packages"
        (top / packages).parent.mkdir(parents=True, exist_ok=True)
        (top / packages).write_text(index)
        (top / "Release").write_text(f"Suite: {suite}\nDate: {date}\nSHA256:\n"
                                     f" {hashlib.sha256(index.encode()).hexdigest()} {len(index)} {packages}\n")
        (self.dir / "etc/sources.list").write_text(
            "".join(f"deb [trusted=yes arch=all] {self.url} {each} main\n" for each in self.suites))

    def install(self, names: str) -> None:
        self.sh("apt-get update; apt-get install -y " + names)

    def step(self, name: str, before: str = "") -> str:
        self.sh(f"{before}sh {harness.ROOT}/features/patching/guest.sh work 1 {name} always 0")
        return (self.dir / "run/kedge-patch/1/result").read_text().strip()

    def test_only_old_kernels_and_downloads_are_removed(self) -> None:
        self.publish("unused", 1)
        for i in range(1, 5):
            self.publish(f"linux-image-5.1.0-{i}-amd64", i)
            self.publish("linux-image-amd64", i, f"Depends: linux-image-5.1.0-{i}-amd64\n")
            if i < 4:
                self.install("linux-image-amd64 unused; apt-mark auto unused")
        self.assertRegex(self.step("prepare") + self.step("install"), "okok 1 upgraded")
        self.assertEqual(self.sh("dpkg-query -W -f '${Version}' 'linux-image-5*' unused"), "2341")
        self.assertEqual(list(self.dir.glob("cache/apt/archives/*.deb")), [])

    def test_a_disk_full_of_downloads_is_cleaned(self) -> None:
        self.publish("shop", 1)
        self.install("shop")
        self.publish("shop", 2)
        for name in "obsolete", "shop":
            fill = ("mount -n -t tmpfs -o size=1m full /var/cache/apt/archives; "
                    f"fallocate -l 1M /var/cache/apt/archives/{name}_1_all.deb; ")
            self.assertEqual(self.step("prepare", fill), "ok")

    def test_phased_held_and_failing_updates(self) -> None:
        self.publish("shop", 1)
        self.install("shop")
        self.publish("shop", 2, "Phased-Update-Percentage: 0\n")
        self.step("prepare")
        self.assertRegex(self.step("install"), "^ok 0 upgraded")
        self.publish("shop", 3, preinst="exit 7")
        self.sh("apt-get update; apt-mark hold shop")
        self.assertIn("incomplete apt holds back shop", self.step("install"))
        self.sh("apt-mark unhold shop")
        self.assertRegex(self.step("install"), "archive shop_3.* exit status 7")

    def test_a_missing_boot_disk_is_found_before_the_installation(self) -> None:
        self.publish("kedge", 1)
        self.publish("grub-pc", 1)
        self.install("kedge grub-pc")
        self.publish("grub-pc", 2)
        (self.dir / "boot/grub/i386-pc/core.img").touch()
        choose = "echo grub-pc grub-pc/install_devices string %s | debconf-set-selections"
        self.sh(choose % "/dev/null, /dev/gone")
        self.assertIn("failed GRUB's boot disk /dev/gone is gone", self.step("prepare"))
        self.assertIn("dpkg-reconfigure grub-pc", self.sh(HOST + "download 1", 1))
        self.sh(choose % "/dev/null")
        self.assertEqual(self.step("prepare"), "ok")

    def test_security_fixes_and_backports(self) -> None:
        self.publish("kedge", 1)
        self.publish("shop", 1)
        self.publish("qemu-system-x86", "1~bpo12", suite="stable-backports")
        self.install("kedge shop qemu-system-x86")
        self.assertIn("pending=0\nbackported_qemu=yes\n", self.sh(HOST + "status"))
        self.publish("shop", 2, suite="stable-security")
        self.publish("shop", 3)
        shutil.rmtree(self.dir / "mirror/dists/stable-backports")
        self.assertIn("pending=1\nsecurity=1\n", self.sh(f"{HOST} refresh; {HOST} status"))
        self.assertIn("pending=1\nsecurity=0\n", self.sh(f"apt-get install -y shop=2; {HOST} status"))
        self.sh(f"sed -i /backports/s/trusted=yes// etc/sources.list; {HOST} refresh")
        shutil.rmtree(self.dir / "mirror/dists/stable-security")
        self.assertRegex(self.sh(HOST + "refresh", 1), "apt: .*stable-security.*\n$")


if __name__ == "__main__":
    harness.main()
