#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""APT upgrades three machines from the previous release, under a guest. One is off until the level has risen. It also
upgrades a node with the data of an older release, but only while its services are stopped.

usage: PYTHONPATH=tests tests/installed/install_upgrade.py [PACKAGE]
PACKAGE is, by default, the newest one in build/packages
"""
import json
import os
import pathlib
import shutil
import signal
import sys
import tempfile

from install import GUEST, SERVICES, has_migrated, install, is_whole
from install_backup import TARGET
from machines import ROOT, Lab, Machine, find_tree, newest_package, own_release, run, wait_for

sys.path.insert(0, ROOT + "/tests/cluster")
import disks  # noqa: E402
import harness  # noqa: E402
import previous_release  # noqa: E402
import recordings  # noqa: E402

OLDER = "5ffec67"  # any recording below the lowest level, with a site of one node


def old_package(aside: str) -> str:
    """The previous release's own packaging, around its programs. It lacks the UI and the importers."""
    source, files = pathlib.Path(aside, "source"), pathlib.Path(aside, "usr")
    source.mkdir()
    run("git", "-C", ROOT, "archive", "-o", aside + "/source.tar", previous_release.COMMIT)
    run("tar", "-xf", aside + "/source.tar", "-C", str(source))
    shutil.copytree(previous_release.folder(), files / "libexec/kedge")
    (files / "bin").mkdir()
    (files / "libexec/kedge/kedge").rename(files / "bin/kedge")
    for script in source.rglob("kedge-*.sh"):
        run("install", str(script), str(files / "libexec/kedge" / script.stem))
    pathlib.Path(aside, "cmake_install.cmake").write_text(
        'file(INSTALL "%s" DESTINATION / USE_SOURCE_PERMISSIONS)\n' % files)
    run("sed", "-i", r"s/dh_install -pkedge-/: &/", str(source / "debian/rules"))  # the other packages stay empty
    run(str(source / "deploy/package.sh"), "--built", aside, "--out", aside + "/out")
    return str(next(pathlib.Path(aside, "out").glob("kedge_*.deb")))


def status(m: Machine) -> dict:
    """Empty while it does not respond."""
    try:
        return dict(json.loads(m.sh("kedge status --json 2>/dev/null", check=False)))
    except ValueError:
        return {}


def copy_older_node(lab: Lab, directory: str) -> dict:
    """Copies the single node of a recorded site to @directory, and returns the site's manifest."""
    aside = tempfile.mkdtemp(dir=lab.dir)
    run("tar", "-xf", str(recordings.RELEASES / OLDER / recordings.ARCHIVE), "-C", aside)
    os.mkdir(aside + "/disk")
    run("unshare", "--mount", "sh", "-c", 'mount -o loop,ro "$0/encrypted.img" "$0/disk" && cp -aT "$0/disk/n1" "$1"',
        aside, directory)
    return dict(json.loads(pathlib.Path(aside, "manifest.json").read_text("utf-8"))["encrypted"])


def older_data(lab: Lab, old: str, package: str) -> None:
    """The previous release stays at the level of older data during its rollback window. The node is purged last."""
    m = lab.machines[1]
    install(m, old)
    m.sh("systemctl stop kedged.path")
    site = copy_older_node(lab, m.root + "/var/lib/kedge")
    pathlib.Path(m.root, "root/recovery-key").write_text(site["recovery_key"] + "\n", "ascii")

    def serves() -> bool:
        m.sh("kedge encryption unlock <recovery-key", check=False)
        return bool(status(m).get("quorum"))

    m.sh("systemctl --no-block start kedged")
    wait_for(serves, 60, "the previous release serves the older data")
    assert status(m)["level"] == site["level"]
    state = "dpkg-query -s kedge | grep -v ^Status; sha256sum /usr/bin/kedge /usr/libexec/kedge/*"
    before = m.sh(state)
    shutil.copy(package, m.root + "/root/kedge.deb")
    said = m.sh("apt-get install -y --no-install-recommends ./kedge.deb 2>&1", check=False)
    for words in ("still has feature level %d" % site["level"], "either upgrade all nodes to", "or stop all VMs"):
        assert words in said, said
    assert m.sh(state) == before, "the refused package has changed something"
    wait_for(serves, 60, "the previous release serves again")  # its postinst restarts it when dpkg aborts
    assert status(m)["level"] == site["level"]

    m.sh("systemctl stop kedged.path kedged")
    install(m, package)
    lowest = previous_release.current_level("CLUSTER_LEVEL_LOWEST")
    wait_for(lambda: serves() and status(m).get("level", 0) >= lowest, 60, "the feature level rises at once")
    assert "second" in m.sh("kedge secret ls")
    m.sh("apt-get purge -y kedge && rm -rf /var/lib/kedge")


def form(lab: Lab, old: str, _: str) -> None:
    n1 = lab.machines[1]
    lab.each(lambda m: install(m, old))
    n1.sh("kedge init")
    for i in (2, 3):
        lab.machines[i].sh("kedge join " + n1.sh("kedge token"))
    wait_for(lambda: is_whole(n1), 60, "all have joined")
    for name in ("vmlinuz", "initrd.img"):
        shutil.copy(ROOT + "/build/guest/" + name, n1.root + "/root/")
    pathlib.Path(n1.root, "root/vm.yaml").write_text(GUEST.replace("replicas: 2", "replicas: 3"))
    n1.sh("echo '#cloud-config' >user-data && kedge apply -f vm.yaml --wait")
    wait_for(lambda: lab.said().count("wrote=") > 1 and is_whole(n1), 60, "the guest writes")
    pathlib.Path(lab.dir, "backed-up.log").write_text(lab.said())
    n1.sh(f"echo '{TARGET}' | kedge apply -f - && kedge backup run demo --target nas")


def upgrade_one(lab: Lab, m: Machine, package: str) -> None:
    harness.set_option(m.root + "/var/lib/kedge/kedge.conf", "upgrade", "way-back", "1s")
    install(m, package)
    wait_for(lambda: status(m).get("quorum"), 60, m.name + " has a quorum")
    for pid in m.sh("systemctl show --value -p MainPID " + SERVICES).split():
        assert "deleted" not in m.sh("readlink /proc/%s/exe" % pid), "an old program still runs"
    lab.goes_on("upgrade of " + m.name)


def upgrade(lab: Lab, _: str, package: str) -> None:
    owner = lab.guest_at()
    assert owner
    other, absent = (m for m in lab.machines.values() if m is not owner)
    absent.pull_plug()
    for m in (other, owner):
        upgrade_one(lab, m, package)
    wait_for(lambda: status(owner).get("level") == previous_release.current_level(), 60, "the feature level rises")
    absent.boot()
    lab.goes_on("return of the old node")
    upgrade_one(lab, absent, package)
    wait_for(lambda: is_whole(absent), 60, "the node has rejoined")


def records(lab: Lab, name: str, told: list) -> int:
    """Checks an in-sync replica against what the guest has reported."""
    row = next(v for v in json.loads(lab.machines[1].sh("kedge volume ls --json"))["volumes"] if v["name"] == name)
    node = next(r["node"] for r in row["replicas"] if r["state"] == "in-sync")
    path = "%s/%s/root/var/lib/kedge/volumes/%s/data" % (lab.dir, node, row["id"])
    return int(disks.guest_log.check(disks.guest_log.log_on(path), told))


def reboot(lab: Lab, *_: str) -> None:
    """The guest that the old release has started migrates live, and the new units start at boot."""
    m = lab.guest_at()
    assert m
    m.switch("reboot")
    has_migrated(lab, 1)
    m.boot()
    wait_for(lambda: is_whole(m), 60, "all three are back")
    failed = m.sh("systemctl list-units --failed --no-legend 'kedge*'")
    assert not failed, failed


def read_back(lab: Lab, *_: str) -> None:
    n1 = lab.machines[1]
    told = [line for m in lab.machines.values()
            for line in disks.guest_log.told(m.root + "/var/lib/kedge/console/demo.log")]
    assert records(lab, "demo.root", told) > 0
    n1.sh("kedge backup verify demo --target nas && kedge restore demo --target nas --as copy")
    assert records(lab, "copy.root", disks.guest_log.told(lab.dir + "/backed-up.log")) > 0


def go_back_late(lab: Lab, _: str, package: str) -> None:
    """To this package, relabelled as an earlier one that lacks the newest level."""
    m, level = lab.machines[1], previous_release.current_level()
    tree = m.root + "/root/earlier"
    run("dpkg-deb", "-R", package, tree)
    run("sed", "-i", f's/^Version:.*/&~1/; s/supported="{level}"/supported="{level - 1}"/',
        tree + "/DEBIAN/control", tree + "/DEBIAN/preinst")
    run("dpkg-deb", "-Znone", "-b", tree)
    installed = m.sh("dpkg-query -s kedge")
    said = m.sh("apt-get install -y --allow-downgrades ./earlier.deb 2>&1", check=False)
    assert "the cluster has feature level %d" % level in said, said
    assert m.sh("dpkg-query -s kedge") == installed
    wait_for(lambda: is_whole(m), 60, "the node is still a member")


def main() -> int:
    package = sys.argv[1] if sys.argv[1:] else newest_package()
    lab = Lab(find_tree(own_release(), package, more=False))
    passed = failed = 0
    try:
        old = old_package(tempfile.mkdtemp(dir=lab.dir))
        lab.begin()
        for step in (older_data, form, upgrade, reboot, read_back, go_back_late):
            step(lab, old, package)
            print("ok     " + step.__name__, flush=True)
            passed += 1
    except AssertionError as e:
        print("FAILED after %d steps: %s" % (passed, e))
        for m in (m for m in lab.machines.values() if m.leader):
            print(m.sh("hostname; kedge status; journalctl --no-pager -n 40 -u 'kedge*'", check=False))
        failed = 1
    finally:
        lab.remove()
    print("%d passed, %d failed" % (passed, failed))
    return failed


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # by way of `finally`
    sys.exit(main())
