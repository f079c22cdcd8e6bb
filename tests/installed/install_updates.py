#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Three installed machines update themselves from a signed APT repository, under a guest.

usage: PYTHONPATH=tests tests/installed/install_updates.py [PACKAGE]
PACKAGE is, by default, the newest one in build/packages
"""
import json
import os
import pathlib
import shutil
import signal
import sys

from install import install, start_guest
from install_power import REBOOTED, has_ended, is_whole
from machines import ROOT, Lab, Machine, find_tree, newest_package, own_release, run, wait_for

REPOSITORY = "/var/backups/kedge/apt"  # all machines share its parent
# Stops a maintainer script once, until the machine loses power.
HOLD = "if rm /root/hold-%s 2>/dev/null; then touch /root/held; sleep infinity; fi"
LIBRARY = "Package: libdemo\nVersion: %d\nArchitecture: all\nMaintainer: a <a@example.org>\nDescription: demo\n"


class Site:
    def __init__(self, lab: Lab, package: str) -> None:
        self.lab, self.package, self.machines = lab, package, list(lab.machines.values())
        self.repository, self.keys = lab.dir + "/backups/apt", {**os.environ, "GNUPGHOME": lab.dir + "/gpg"}
        self.version = run("dpkg-deb", "-f", package, "Version").strip()
        self.rebooted: list[str] = []

    def publish(self, number: int, script: str = "true", kedge: bool = False) -> None:
        """A version of a library with @script as its postinst, and perhaps one of Kedge."""
        tree = pathlib.Path(self.lab.dir, "package")
        (tree / "DEBIAN").mkdir(parents=True)
        (tree / "DEBIAN/control").write_text(LIBRARY % number)
        (tree / "DEBIAN/postinst").write_text("#!/bin/sh\n%s\n" % script)
        (tree / "DEBIAN/postinst").chmod(0o755)
        run("dpkg-deb", "-b", str(tree), self.repository)
        shutil.rmtree(tree)
        if kedge:
            run("dpkg-deb", "-R", self.package, str(tree))
            run("sed", "-i", "s/^Version: .*/&+%d/" % number, str(tree / "DEBIAN/control"))
            run("sed", "-i", "1a " + HOLD % "unpack", str(tree / "DEBIAN/postrm"))
            run("dpkg-deb", "-Znone", "-b", str(tree), self.repository)
            shutil.rmtree(tree)
        run(ROOT + "/deploy/repository.sh", self.repository, env=self.keys)

    def ask(self, command: str) -> dict:
        """Empty while no machine responds. Also boots the machines that have asked for it."""
        for m in self.machines:
            if has_ended(m, REBOOTED):
                self.rebooted.append(m.name)
                m.boot()
        try:  # not in its PID namespace, where a shutdown would stop nsenter and then wait for it
            return dict(json.loads(run("nsenter", "-t", str(self.machines[0].leader), "--mount", "--net", "--root",
                                       "sh", "-c", "sleep 0.5; kedge --json --timeout 5s " + command)))
        except (AssertionError, ValueError):
            return {}

    def start(self, options: str = "") -> None:
        self.rebooted.clear()
        wait_for(lambda: self.ask("node update --all --yes --no-wait " + options), 30, "the update starts")

    def outcome(self) -> str:
        """The error, or "done"."""
        status: dict = {}

        def is_over() -> bool:
            status.update(self.ask("host-update show manual").get("status", {}))
            return status.get("state") in ("done", "failed")

        wait_for(is_over, 300, "the update ends")
        return str(status["error"] or "done")

    def installed(self, package: str) -> list[str]:
        return sorted(m.sh("dpkg-query -W -f '${db:Status-Abbrev}${Version}' " + package) for m in self.machines)


def form(site: Site) -> None:
    def prepare(m: Machine) -> None:
        install(m, site.package)
        m.sh("rm -f /etc/apt/sources.list.d/* && cp {0}/kedge.gpg /usr/share/keyrings/ && dpkg -i {0}/libdemo_1_* && "
             "echo 'deb [signed-by=/usr/share/keyrings/kedge.gpg] copy:{0} ./' >/etc/apt/sources.list"
             .format(REPOSITORY))

    os.mkdir(site.repository)
    os.chmod(site.repository + "/..", 0o755)
    os.mkdir(site.keys["GNUPGHOME"], 0o700)
    run("gpg", "--batch", "--passphrase", "", "--quick-generate-key", "test", "ed25519", "sign", env=site.keys)
    site.publish(1)
    site.lab.each(prepare)
    n1 = site.machines[0]
    n1.sh("kedge init")
    for m in site.machines[1:]:
        m.sh("kedge join " + n1.sh("kedge token"))
    wait_for(lambda: is_whole(n1), 60, "all have joined")
    start_guest(site.lab)


def update(site: Site) -> None:
    site.publish(2, kedge=True)
    print(site.machines[0].sh("kedge node versions --refresh"))
    nodes = site.ask("node versions")["nodes"]
    assert [(n["available"], n["pending"]) for n in nodes] == [(site.version + "+2", 1)] * 3, nodes
    site.start()
    assert site.outcome() == "done"
    assert (site.installed("kedge"), site.installed("libdemo")) == (["ii %s+2" % site.version] * 3, ["ii 2"] * 3)
    assert sorted(site.rebooted) == ["n1", "n2", "n3"], site.rebooted


def broken_package(site: Site) -> None:
    """It reaches one machine. Kedge stays at the specified version, although there is a newer one."""
    site.publish(3, "false", kedge=True)
    site.start("--to-version %s+2" % site.version)
    assert "error processing package libdemo" in site.outcome()
    assert site.installed("libdemo") == ["iF 3", "ii 2", "ii 2"]
    assert site.installed("kedge") == ["ii %s+2" % site.version] * 3
    assert "Unpacking libdemo (3)" in site.machines[0].sh("for n in n1 n2 n3; do kedge node logs $n updates; done")
    wait_for(lambda: "is drained" in site.machines[0].sh("kedge status", check=False), 30, "it accepts no VMs")


def power_loss(site: Site) -> None:
    """The corrected update repairs that machine. One machine loses power as dpkg unpacks, one as it configures."""
    def find_held() -> list[Machine]:
        assert site.ask("host-update show manual").get("status", {}).get("state") not in ("done", "failed")
        return [m for m in site.machines if os.path.exists(m.root + "/root/held")]

    site.publish(4, HOLD % "configure")
    site.machines[1].sh("touch hold-unpack")
    site.machines[2].sh("touch hold-configure")
    site.start()
    for _ in range(2):
        wait_for(find_held, 300, "dpkg has stopped")
        (m,) = find_held()
        m.pull_plug()
        os.unlink(m.root + "/root/held")
        if m is site.machines[1]:  # the recovery must not depend on kedged
            os.unlink(m.root + "/usr/libexec/kedge/kedged")
        m.boot()
    assert site.outcome() == "done"
    assert (site.installed("kedge"), site.installed("libdemo")) == (["ii %s+3" % site.version] * 3, ["ii 4"] * 3)


def held_fixes_and_old_kernels(site: Site) -> None:
    """The version's suffix stands in for the name of a security archive."""
    n1, build = site.machines[0], "mkdir -p p/DEBIAN && printf '%s' >p/DEBIAN/control && dpkg-deb -b p %s"
    n1.sh(build % ((LIBRARY % 5).replace(": 5", ": 5-security"), REPOSITORY))
    run(ROOT + "/deploy/repository.sh", site.repository, env=site.keys)
    n1.sh("apt-mark hold libdemo && /usr/libexec/kedge/kedge-update refresh")
    assert "pending=0\nsecurity=1\n" in n1.sh("/usr/libexec/kedge/kedge-update status")
    for i in (1, 2, 3):
        name = "linux-image-6.1.0-%d-amd64" % i
        n1.sh(build % ((LIBRARY % i).replace("libdemo", name), "p.deb && dpkg -i p.deb && apt-mark auto " + name))
    n1.sh("/usr/libexec/kedge/kedge-update confirm " + site.version)
    assert n1.sh("dpkg-query -W -f '${Version}' 'linux-image-6*'") == "23"


def refusals(site: Site) -> None:
    back_end = "! /usr/libexec/kedge/kedge-update "
    assert "older than the installed" in site.machines[0].sh(back_end + "download %s+2" % site.version)
    os.unlink(site.repository + "/InRelease")
    assert "signed" in site.machines[0].sh(back_end + "refresh").splitlines()[-1]


def main() -> int:
    package = sys.argv[1] if sys.argv[1:] else newest_package()
    site = Site(Lab(find_tree(own_release(), package, more=False)), package)
    passed = failed = 0
    try:
        site.lab.begin()
        for step in (form, update, broken_package, power_loss, held_fixes_and_old_kernels, refusals):
            step(site)
            site.lab.goes_on(step.__name__)
            print("ok     " + step.__name__, flush=True)
            passed += 1
    except AssertionError as e:
        print("FAILED after %d steps: %r" % (passed, e))
        for m in (m for m in site.machines if m.leader):
            print(m.sh("hostname; kedge status; kedge events; journalctl --no-pager -n 40 -t kedge-host", check=False))
        failed = 1
    finally:
        run("gpgconf", "--kill", "gpg-agent", env=site.keys, check=False)
        site.lab.remove()
    print("%d passed, %d failed" % (passed, failed))
    return failed


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # by way of `finally`
    sys.exit(main())
