#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Backups beside the previous release: through an upgrade with a rollback, and on a target that two sites share."""
import os
import pathlib
import signal
import subprocess
import sys
import threading
import unittest
from typing import Any
from unittest import mock

import harness
import lost_site
import previous_release
import processes
import test_backups
import test_rebuild
from lost_site import contents, run
from test_backups import stores

sys.path.insert(0, harness.ROOT + "/tests/repository")
import generated_point  # noqa: E402


class Previous(previous_release.Cluster, harness.NoGuests):
    pass


def previous_site(c: harness.Cluster) -> lost_site.Site:
    with mock.patch.object(test_rebuild, "wait_ready", test_backups.wait_ready):  # it stays at the previous level
        return lost_site.Site(c)


def install(c: harness.Cluster, programs: str, way_back: str = "") -> None:
    node = c.node(1)
    if way_back:
        harness.set_option(node.dir + "/kedge.conf", "upgrade", "way-back", way_back)
    previous_release.install(node, programs)
    c.signal(1, "kedged", signal.SIGTERM)
    node.kedged.wait()
    others = [c.signal(1, program, signal.SIGTERM) for program in ("kedge-guard", "kedge-vol")]
    c.wait_for(lambda: all(map(processes.has_ended, others)), 60, "the guard and the engine exit")
    c.start(1)
    c.wait_for(lambda: c.is_formed(1), 60, "the restarted node serves requests")


def points(c: harness.Cluster, target: str = "nas") -> list[Any]:
    return list(c.kedge(1, "backup", "ls", "db", "--target", target)["points"])


class Upgrade(unittest.TestCase):
    slow = True
    step_needs = (previous_release.STEP,)

    def setUp(self) -> None:
        self.c = self.enterContext(Previous(1, "upgraded"))
        self.site = previous_site(self.c)
        self.nas = self.site.target("nas")
        self.site.apply(self.nas)
        self.site.define("db", "db.root")

    def test_jobs_survive_the_upgrade_and_the_rollback(self) -> None:
        c, files = self.c, pathlib.Path(self.c.root, "bucket")
        files.mkdir()
        server = stores.Scripted(str(files))
        self.addCleanup(server.close)
        self.site.apply({"kind": "secret", "name": "cloud", "value": "secret"},
                        {"kind": "backup-target", "name": "cloud", "type": "s3", "url": server.location["url"],
                         "account": "account", "secret": "cloud"})
        for name, programs in ("up", harness.BUILD), ("down", previous_release.folder()):
            self.site.write("db.root", name)
            run(c, "snapshot", "create", "db", "local-" + name, "--target", "builtin")
            is_held, is_released = threading.Event(), threading.Event()
            self.addCleanup(is_released.set)

            def hold(method: str, file: str, held: Any = is_held, released: Any = is_released) -> None:
                if method == "PUT" and "/data/" in file:
                    held.set()
                    released.wait()
            server.hook = hold
            job = c.kedge(1, "snapshot", "create", "db", name, "--target", "cloud", "--detach")["id"]
            self.assertTrue(is_held.wait(60))
            install(c, programs)
            is_released.set()
            c.wait_for(lambda job=job: c.kedge(1, "job", "show", job)["job"]["state"] == "succeeded", 120,
                       "the job ends")
        for name in "up", "down", "local-up", "local-down":
            run(c, "restore", "db@" + name, "--as", name)
        self.assertEqual(contents(c), {"db.root": "down", "up.root": "up", "down.root": "down",
                                       "local-up.root": "up", "local-down.root": "down"})

    def test_a_long_history_gets_its_ledger_only_after_the_window(self) -> None:
        c, site = self.c, self.site
        site.write("db.root", "old")
        run(c, "snapshot", "create", "db", "first", "--target", "nas")
        directory = pathlib.Path(self.nas["path"], points(c)[0]["repository"])
        generated_point.add_history(str(directory), lost_site.KEY, 2, 200)
        site.back_up("nas", "db")
        for programs in harness.BUILD, previous_release.folder():
            install(c, programs)
            site.back_up("nas", "db")
            run(c, "backup", "prune", "db", "--target", "nas")
        self.assertEqual((len(points(c)), list(directory.glob("ledger/*"))), (204, []))

        install(c, harness.BUILD, "1s")
        c.wait_for(lambda: c.status()["level"] == previous_release.current_level(), 60, "the feature level rises")
        site.write("db.root", "new")
        site.back_up("nas", "db")
        self.assertEqual((len(points(c)), len(list(directory.glob("ledger/*")))), (205, 1))
        site.apply({"kind": "backup-policy", "name": "p", "target": "nas", "vms": ["db"], "include": ["none"],
                    "interval": "1d", "keep": {"last": 3}})
        run(c, "backup", "prune", "db", "--target", "nas", "--shorten", "--yes")
        self.assertIn(len(points(c)), range(4, 7))  # `last` also keeps a point of each of three days
        subprocess.run(["restic", "--no-cache", "--no-lock", "-r", directory, "check", "--read-data"], check=True,
                       env={**os.environ, "RESTIC_PASSWORD": lost_site.KEY}, stdout=subprocess.DEVNULL)

        other = previous_site(self.enterContext(Previous(1, "reader")))
        other.apply(self.nas)
        run(other.c, "restore", "db@first", "--as", "earlier")
        run(other.c, "restore", "db", "--as", "latest")
        self.assertEqual(contents(other.c), {"earlier.root": "old", "latest.root": "new"})


if __name__ == "__main__":
    harness.main()
