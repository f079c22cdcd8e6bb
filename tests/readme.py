#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The README's commands, in order, in new minimal Debian systems that have systemd but no udev.

usage: tests/readme.py [WORD...]      the cases with a WORD in their names

It tests the last commit. KEDGE_README_CACHE names a directory that the systems use as ~/.cache; without it, they
compile everything. Each command's output is kept in build/test-logs/readme-CLASS.log.
Only tests/run.sh gets newer tools than Debian's, for which the systems borrow this machine's micromamba.
"""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest

import machines

sys.path.insert(0, os.path.join(machines.ROOT, "tests", "cluster"))
import harness  # noqa: E402

README = pathlib.Path(machines.ROOT, "README.md").read_text("utf-8")
# pivot_root rather than chroot, because the tests enter namespaces. The shell stays, to reap orphans.
BOOT = """
mount --bind "$0" "$0" && cd "$0"
mount --rbind /dev dev && mount --rbind /sys sys && mount -t proc proc proc
mount -t tmpfs tmpfs run && mount -t tmpfs tmpfs dev/shm
[ -z "$1" ] || mount --mkdir --bind "$1" root/.cache
pivot_root . . && umount -l .
echo ready
read -r _
"""
ENABLED = "find /etc/systemd/system /etc/rc2.d -type l -path '*.wants/*' -o -name 'S*'"
COMPILED = "stat -c %y build/release/kedge-guard"
# A mirror of PyPI or conda-forge can have a private CA.
HOST_CAS = "/etc/ssl/host.crt"
TRUST = ["%s=%s" % (name, HOST_CAS) for name in ("SSL_CERT_FILE", "MAMBA_SSL_VERIFY", "PIP_CERT")]
VERSIONS = "dpkg-query -W systemd libudev1"


def quick_start():
    block = re.search(r"## Quick start.*?```sh\n(.*?)```", README, re.DOTALL)[1]
    return [line.partition("#")[0].strip() for line in block.splitlines()]


class System(unittest.TestCase):
    release = "bookworm"

    @classmethod
    def setUpClass(cls):
        cls.tree = tempfile.mkdtemp(prefix=machines.PREFIX + "readme-", dir="/var/tmp")
        cls.addClassCleanup(machines.run, "rm", "-rf", "--one-file-system", cls.tree)
        sources = [line for line in machines.sources(cls.release).splitlines() if "backports" not in line]
        apart = ["unshare", "--mount", "--pid", "--fork", "--kill-child=KILL"]
        machines.run(*apart, "--mount-proc", "mmdebstrap", "--mode=root", "--variant=minbase", "--include=systemd-sysv",
                     cls.release, cls.tree, *sources)
        pathlib.Path(cls.tree, "etc/hosts").write_bytes(pathlib.Path("/etc/hosts").read_bytes())
        machines.run("install", "-D", "-m", "644", "/etc/ssl/certs/ca-certificates.crt", cls.tree + HOST_CAS)
        machines.run("git", "clone", "-q", machines.ROOT, cls.tree + "/root/kedge")
        system = subprocess.Popen([*apart, "bash", "-ec", BOOT, cls.tree, os.environ.get("KEDGE_README_CACHE", "")],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        cls.addClassCleanup(system.communicate)
        assert system.stdout.readline() == "ready\n"
        cls.first_pid = machines.run("pgrep", "-P", str(system.pid)).strip()
        os.makedirs(harness.LOGS, exist_ok=True)
        cls.log = pathlib.Path(harness.LOGS, "readme-%s.log" % cls.__name__)
        cls.log.write_text("")

    def sh(self, command, code=0):
        proxy = ["%s=%s" % pair for pair in os.environ.items() if pair[0].endswith("_proxy")]
        with self.log.open("ab") as log:
            offset = log.tell()
            status = subprocess.call(["nsenter", "-t", self.first_pid, "--mount", "--pid", "/usr/bin/env", "-i",
                                      "--chdir=/root/kedge", "HOME=/root", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", *proxy,
                                      *TRUST, "sh", "-c", command], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        output = self.log.read_bytes()[offset:].decode(errors="replace")
        self.assertEqual(status, code, "%s\n%s" % (command, output[-8000:]))
        return output

    def show(self, command):
        began = time.monotonic()
        output = self.sh(command)
        last = output.strip().rpartition("\n")[2]
        print("    $ %s (%d s): %.70s" % (command, time.monotonic() - began, last), flush=True)
        return output


class Debian12(System):
    def test_1_quick_start(self):
        type(self).enabled, type(self).versions = self.sh(ENABLED).split(), self.sh(VERSIONS)
        *demonstration, tests = quick_start()
        outputs = [self.show(command) for command in demonstration]
        self.assertIn("no acknowledged write was lost", outputs[0])
        self.assertRegex(self.sh(tests, code=1), "the tests need .* or install micromamba")
        if not shutil.which("micromamba"):
            self.skipTest("micromamba is needed to install the tools of " + tests)
        shutil.copy(shutil.which("micromamba"), self.tree + "/usr/bin")
        compiled = self.sh(COMPILED)
        self.assertRegex(self.show(tests), r"\n[1-9]\d* passed, 0 failed\n$")
        self.assertEqual(self.sh(COMPILED), compiled, "the quickstart's build was not reused")

    def test_2_package_builds(self):
        name = pathlib.Path(self.show("deploy/package.sh").split()[-1])
        self.assertTrue(name.match(re.search(r"apt install \S+ \./(\S+)", README)[1]), name)

    def test_3_all_test_packages_leave_the_host_as_it_was(self):
        self.show("deploy/install-deps.sh && deploy/install-deps.sh vcsim")
        self.assertEqual(self.sh(VERSIONS), self.versions)
        self.assertEqual([link for link in self.sh(ENABLED).split()
                          if link not in self.enabled and not link.endswith(("dbus", "udev", ".target"))], [])

    def test_4_package_installs(self):
        self.show("cd build/packages && %s -y" % re.search(r"apt install \S+ \S+", README)[0])
        self.assertRegex(self.show("kedge --version"), r"^kedge \d")


class Debian13(Debian12):
    release = "trixie"


class SystemdFromBackports(System):
    def test_1_failure_is_explained(self):
        pin = pathlib.Path(self.tree, "etc/apt/preferences.d/conflict")
        pin.write_text("Package: libdebhelper-perl\nPin: version *\nPin-Priority: -1\n")
        self.addCleanup(pin.unlink)
        self.assertIn("Depends: libdebhelper-perl", self.sh("deploy/install-deps.sh package", code=1))
        self.sh("test ! -e /usr/sbin/policy-rc.d")

    def test_2_packages_install_in_the_other_order(self):
        self.sh("apt-get install -y --no-install-recommends -t bookworm-backports systemd libudev1")
        self.sh("apt-get install -y --no-install-recommends libvirt-dev")  # too old
        self.show("deploy/install-deps.sh test machines && deploy/install-deps.sh run build")
        for package in ("udev", "libvirt-dev"):
            self.assertIn("~bpo12", self.sh("dpkg-query -W " + package))


if __name__ == "__main__":
    harness.main()
