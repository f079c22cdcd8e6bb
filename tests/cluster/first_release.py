# SPDX-License-Identifier: Apache-2.0
"""The programs of the first release, built from the repository's own history: what is upgraded from, for ever."""
import fcntl
import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import unittest
from unittest import mock

import harness

sys.path.insert(0, os.path.join(harness.ROOT, "tests"))
import cache  # noqa: E402

COMMIT = "e93ec8afb14597df5abebd30b6957b7fb82ac7e9"
LEVEL_5 = "bd67d0c8e8a3993a466842415b85db53284f861f"
LEVEL_6 = "4469fb91e50b039bd745ace00751b5b5c62bb75a"
LEVEL_7 = "335206d8240573b5ba106e65a338e888dad57f61"
LEVEL_8 = "80d4067c495667f29153c767c3691144878ca4bd"
LEVEL_9 = "c24a2758d8911827b452b00e992d633d759ccb21"
LEVEL_12 = "fc7c446ca2d6c56e13fb371897ffe9bc37694384"
LEVEL_13 = "aa6213a44fcb4053f03ac88af19771a44fd76d49"
LEVEL_15 = "89b78bef5335a5e4f6e697410e01bc33cb30fead"
LEVEL_16 = "5dd5808e341e8a5df3de45367893e966f97b6675"
LEVEL_17 = "a2d25d459dd48b2d6be605ffb48641bde80f2043"
LEVEL_18 = "3e8c35ccdb463bad23687b4c027b9696717ee3ba"
LEVEL_19 = "0dab8e412eb818a3b56366178115c581157bc6c6"
LEVEL_20 = "11f8fa7a764fae39506161a918319fb1b95f684f"
LEVEL_21 = "5ffec676d452ab816a23eae68658142c4a174e6c"
PREVIOUS = LEVEL_21  # CI builds only this release and the first
# An upgrade straight from each is tested.
DIRECT = (COMMIT, LEVEL_5, LEVEL_9, LEVEL_13, LEVEL_19, LEVEL_20, LEVEL_21)
RELEASES = (COMMIT, LEVEL_5, LEVEL_6, LEVEL_7, LEVEL_8, LEVEL_9, LEVEL_12, LEVEL_13, LEVEL_15, LEVEL_16, LEVEL_17,
            LEVEL_18, LEVEL_19, LEVEL_20, LEVEL_21)
PROGRAMS = ("kedged", "kedge", "kedge-guard", "kedge-vol", "kedge-hypervisor.so")
LEVEL_6_PROGRAMS = ("kedge-firewall", "kedge-worker")
LATER_PROGRAMS = (*LEVEL_6_PROGRAMS, "kedge-migrate", "kedge-backup", "kedge-firmware")
LEVEL_9_PROGRAMS = (*LATER_PROGRAMS, "kedge-keys", "kedge-web", "kedge-fleet")
LEVEL_12_PROGRAMS = (*LEVEL_9_PROGRAMS, "kedge-records.so")
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))


def _run(*argv, **kwargs):
    done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False, **kwargs)
    if done.returncode != 0:
        raise RuntimeError("%s: %s" % (" ".join(argv), done.stdout.decode(errors="replace")[-2000:]))
    return done.stdout


def folder(commit=COMMIT, cflags="", more=()):
    """Where they are; they are built at the first call, which takes a minute on two cores."""
    built = os.path.join(ROOT, "build", "release-" + commit[:7] + cflags)
    os.makedirs(os.path.dirname(built), exist_ok=True)
    with open(built + ".lock", "wb") as lock:  # the runner may be building it
        fcntl.flock(lock, fcntl.LOCK_EX)
        return _build(commit, built, cflags, more)


def _build(commit, built, cflags, more):
    programs = PROGRAMS + {COMMIT: (), LEVEL_5: (), LEVEL_6: LEVEL_6_PROGRAMS, LEVEL_7: LATER_PROGRAMS,
                           LEVEL_8: LATER_PROGRAMS, LEVEL_9: LEVEL_9_PROGRAMS}.get(commit, LEVEL_12_PROGRAMS)
    programs += more
    cached = "%s/releases/%s-%s" % (cache.DIRECTORY, platform.freedesktop_os_release()["VERSION_CODENAME"], commit)
    cached += cflags
    if not _has(built, programs):
        if not _has(cached, programs):
            _compile(commit, programs, built + ".source", cached, cflags)
        shutil.copytree(cached, built, dirs_exist_ok=True)
    return built


def _has(directory, programs):
    return all(os.path.exists(os.path.join(directory, name)) for name in programs)


def _compile(commit, programs, source, built, cflags):
    if subprocess.run(["git", "-C", ROOT, "cat-file", "-e", commit], capture_output=True, check=False).returncode != 0:
        raise unittest.SkipTest("this copy of the repository has no history: clone it whole")
    shutil.rmtree(source, ignore_errors=True)
    os.makedirs(source)
    archive = subprocess.run(["git", "-C", ROOT, "archive", commit], capture_output=True, check=True).stdout
    _run("tar", "-x", "-C", source, input=archive)
    _run("cmake", "-S", source, "-B", source + "/build", "-G", "Ninja", "-DCMAKE_BUILD_TYPE=None",
         "-DCMAKE_C_FLAGS_NONE=-w " + cflags)  # early releases fail on the warnings of newer compilers
    _run("cmake", "--build", source + "/build", "--target", *[name.replace(".so", "") for name in programs])
    os.makedirs(built, exist_ok=True)
    for name in programs:
        shutil.copy2(os.path.join(source, "build", name), "%s/.%d" % (built, os.getpid()))
        os.rename("%s/.%d" % (built, os.getpid()), os.path.join(built, name))
    shutil.rmtree(source)


class Cluster(harness.Cluster):
    """Nodes that run the first release, formed by its own `kedge`. Each has its programs in a folder of its own, so that
    it can be upgraded alone."""

    def __init__(self, n, name, commit=COMMIT, on_tmpfs=False, **options):
        super().__init__(n, name=name, form=False, **options)
        for node in self.nodes:
            node.bin = "%s/bin-%s" % (self.root, node.name)
            os.mkdir(node.bin)
            install(node, folder(commit))
            if on_tmpfs:  # a busy disk's fsync can make a restart of kedged outlast the lease
                os.mkdir(node.dir)
                _run("mount", "-t", "tmpfs", "-o", "size=2g,mode=755", "none", node.dir)
        with mock.patch.object(harness, "BUILD", folder(commit)):
            self.form()


def current_level():
    """The cluster feature level that the programs under test reach."""
    return int(re.search(r"#define CLUSTER_LEVEL (\d+)", pathlib.Path(ROOT, "base/version.h").read_text("utf-8"))[1])


def install(node, source):
    """As a package does: new files take the names of the old ones, which go on running."""
    for name in (*PROGRAMS, *LEVEL_12_PROGRAMS):
        if name not in PROGRAMS and not os.path.exists(os.path.join(source, name)):
            pathlib.Path(node.bin, name).unlink(missing_ok=True)
            continue
        shutil.copy2(os.path.join(source, name), node.bin + "/.new")
        os.rename(node.bin + "/.new", os.path.join(node.bin, name))


if __name__ == "__main__":
    try:
        folder(sys.argv[1])
    except unittest.SkipTest as reason:  # the tests that need it report the skip
        print(reason)
