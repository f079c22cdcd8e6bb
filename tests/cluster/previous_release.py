# SPDX-License-Identifier: Apache-2.0
"""The programs of the previous release, built from the repository's own history. A node works beside these alone;
tests/releases/ has the stored data of all releases.

usage: tests/cluster/previous_release.py     builds them
"""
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

COMMIT = "8364c5617677fda5f90407a760fffefc9be88ae9"
STEP = "release-" + COMMIT[:7]
PROGRAMS = ("kedged", "kedge", "kedge-guard", "kedge-vol", "kedge-hypervisor.so", "kedge-firewall", "kedge-worker",
            "kedge-migrate", "kedge-backup", "kedge-firmware", "kedge-keys", "kedge-web", "kedge-fleet",
            "kedge-records.so")
ROOT = harness.ROOT


def _run(*argv, **kwargs):
    done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False, **kwargs)
    if done.returncode != 0:
        raise RuntimeError("%s: %s" % (" ".join(argv), done.stdout.decode(errors="replace")[-2000:]))
    return done.stdout


def folder(cflags="", more=()):
    """The directory of the programs, and of the targets in @more. The first call builds them, which takes minutes."""
    return build(COMMIT, PROGRAMS + more, cflags)


def build(commit, programs, cflags=""):
    """Returns the directory that has the @programs of @commit."""
    built = os.path.join(ROOT, "build", "release-" + commit[:7] + cflags)
    cached = "%s/releases/%s-%s%s" % (cache.DIRECTORY, platform.freedesktop_os_release()["VERSION_CODENAME"], commit,
                                      cflags)
    os.makedirs(os.path.dirname(built), exist_ok=True)
    with open(built + ".lock", "wb") as lock:  # the runner may be building it
        fcntl.flock(lock, fcntl.LOCK_EX)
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
         "-DCMAKE_C_FLAGS_NONE=-w " + cflags)  # a release can fail on the warnings of a later compiler
    _run("cmake", "--build", source + "/build", "--target", *[name.replace(".so", "") for name in programs])
    os.makedirs(built, exist_ok=True)
    for name in programs:
        shutil.copy2(os.path.join(source, "build", name), "%s/.%d" % (built, os.getpid()))
        os.rename("%s/.%d" % (built, os.getpid()), os.path.join(built, name))
    shutil.rmtree(source)


class Cluster(harness.Cluster):
    """Nodes that run the previous release, formed by its own `kedge`. Each has its programs in a folder of its own, so
    that it can be upgraded alone."""

    def __init__(self, n, name, on_tmpfs=False, **options):
        super().__init__(n, name=name, form=False, **options)
        for node in self.nodes:
            node.bin = "%s/bin-%s" % (self.root, node.name)
            os.mkdir(node.bin)
            install(node, folder())
            if on_tmpfs:  # a busy disk's fsync can make a restart of kedged outlast the lease
                os.mkdir(node.dir)
                _run("mount", "-t", "tmpfs", "-o", "size=2g,mode=755", "none", node.dir)
        with mock.patch.object(harness, "BUILD", folder()):
            self.form()


def current_level(name="CLUSTER_LEVEL"):
    """The cluster feature level that the programs under test reach, or another level of base/version.h."""
    return int(re.search(r"\b%s[ =]+(\d+)" % name, pathlib.Path(ROOT, "base/version.h").read_text("utf-8"))[1])


def install(node, source):
    """As a package does: new files take the names of the old ones, which go on running."""
    for name in PROGRAMS:
        shutil.copy2(os.path.join(source, name), node.bin + "/.new")
        os.rename(node.bin + "/.new", os.path.join(node.bin, name))


if __name__ == "__main__":
    try:
        folder()
    except unittest.SkipTest as reason:  # the tests that need it report the skip
        print(reason)
