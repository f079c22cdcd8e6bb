#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What Kedge derives from the longest names and paths works, or the request is refused at once."""
import json
import os
import pathlib
import subprocess
from unittest import mock

import harness

VOLUME = "---\n{kind: volume, name: %s, size: %dMiB, replicas: 1}\n"
DISKS = "disks: [{name: %s, size: 1MiB, replicas: 1}]\n"
TWINS = {"v" * 62 + "a": 1, "v" * 62 + "b": 2}
DIRECTORY_MAX = 43


class Case(harness.ClusterCase):
    nodes = 1

    def kedge(self, *args):
        return self.c.command(1, *args, timeout=120).stdout

    def refused(self, expected, *args):
        self.assertIn(expected, self.c.refusal(1, *args).stderr)

    def add_target(self):
        os.makedirs(self.c.root + "/nas", exist_ok=True)
        self.c.apply(1, "{kind: backup-target, name: nas, type: directory, path: %s/nas}" % self.c.root)

    def sizes(self):
        return {v["name"]: v["size"] >> 20 for v in self.c.kedge(1, "volume", "ls")["volumes"]}

    def erase(self, volume):
        self.kedge("volume", "rm", volume, "--yes")
        self.c.wait_for(lambda: volume not in self.sizes(), 30, "the volume is erased")


class Backups(Case):
    def setUp(self):
        super().setUp()
        self.add_target()

    def test_volumes_that_differ_in_the_last_character(self):
        for name, size in TWINS.items():
            self.c.apply(1, VOLUME % (name, size), True, "--wait")
            self.kedge("backup", "run", "volume:" + name)
            self.refused("already exists; choose", "restore", "volume:" + name)
            self.erase(name)
        for name, size in TWINS.items():
            self.assertEqual(len(self.c.kedge(1, "backup", "ls", "volume:" + name)["points"]), 1)
            self.kedge("restore", "volume:" + name)
            self.assertEqual(self.sizes()[name], size)

    def test_copies_of_a_vm_with_a_long_disk_name(self):
        self.c.apply(1, self.c.vm_yaml("a", run=False, extra=DISKS % ("d" * 58)), True, "--wait")
        self.kedge("backup", "run", "a")
        jobs = len(self.c.kedge(1, "job", "ls")["jobs"])
        self.refused("at most 4 characters", "vm", "clone", "a", "abcde")
        self.refused("at most 4 characters", "restore", "a", "--as", "abcde")
        self.assertEqual(len(self.c.kedge(1, "job", "ls")["jobs"]), jobs)
        self.kedge("vm", "clone", "a", "abcd")
        self.kedge("backup", "drill", "a", "--console", "kedge-guest")

    def test_an_import_with_too_long_a_name(self):
        self.refused("at most 54", "ova-import", "create", "i" * 55, "url=http://127.0.0.1:9", "sha256=" + "0" * 64)

    def test_an_error_shows_a_path_as_it_is(self):
        path = self.c.root + "/B\u00fccher"
        self.c.apply(1, "{kind: backup-target, name: missing, type: directory, path: %s}" % path)
        self.addCleanup(self.kedge, "delete", "backup-target", "missing")
        done = self.c.command(1, "backup-target", "test", "missing", check=False)
        self.assertIn(path, done.stdout + done.stderr)


class DataDirectory(Case):
    slow = True
    needs_linux = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.Cluster(3, form=False, name=cls.__name__)
        for node in c.nodes[:2]:
            c.witness.dirs[node.name] = node.dir = node.dir.ljust(DIRECTORY_MAX, "d")
        c.form()

    def test_the_guest_agent_works_in_the_longest_and_after_moves(self):
        c, name = self.c, "v" * 63
        c.apply(1, c.with_agent(c.vm_yaml(name)))
        first = c.wait_for(lambda: c.runs_on(name), 60, "the guest runs")
        for step in range(3):
            self.kedge("vm", "move", name, "--to", "n%d" % ((first + step) % 3 + 1), "--wait")
            c.wait_for(lambda: self.kedge("vm", "exec", name, "--", "echo", "here"), 60, "the guest agent responds")

    def test_a_longer_one_gets_a_warning_or_is_refused(self):
        path = self.c.node(1).dir + "d"
        done = self.c.command(1, "init", "--dir", path, "--name", "x", "--listen", "127.0.0.1:9")
        self.assertIn("at most %d" % DIRECTORY_MAX, done.stderr)
        path += "d" * 50
        self.refused("at most %d" % DIRECTORY_MAX, "init", "--dir", path, "--name", "x", "--listen", "127.0.0.1:9")
        self.assertFalse(os.path.exists(path))


class ManyVms(Case):
    """The cost is counted in database rows, which a busy machine does not change as it does CPU times."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__, form=False)
        cls.counter, library = pathlib.Path(cls.cluster.root, "rows"), cls.cluster.root + "/count_rows.so"
        cls.counter.write_bytes(bytes(8))
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library,
                        harness.ROOT + "/tests/cluster/api/count_rows.c"], check=True)
        with mock.patch.dict(os.environ, LD_PRELOAD=library, KEDGE_TEST_COUNTER=str(cls.counter)):
            cls.cluster.form()

    def add(self, numbers, group):
        self.c.apply(1, "\n---\n".join(json.dumps({"kind": "vm", "name": "%063d" % i, "memory": "64MiB", "run": False,
                                                   "networks": [], "labels": {"group": group}}) for i in numbers))

    def rows(self, *args):
        def used():
            return int.from_bytes(self.counter.read_bytes(), "little")

        before = used()
        self.kedge(*args)
        return used() - before

    def costs(self, label):
        self.c.apply(1, "{kind: policy, name: p, effect: default, selector: {group: a}, "
                        "conditions: [{field: spec.labels.%s, equals: x}]}" % label)
        return (self.rows("vm", "set", "--label", "group=a", "description=" + label),
                self.rows("compliance", "fix", "--yes"))

    def test_a_change_costs_little_more_among_many_untouched_vms(self):
        self.add(range(50), "a")
        few = self.costs("one")
        self.add(range(50, 1000), "b")
        many = self.costs("two")
        print("    rows: %s, and then %s" % (few, many))
        self.assertEqual(len(self.c.kedge(1, "vm", "ls", "--label", "two")["vms"]), 50)
        for small, large in zip(few, many):
            self.assertLess(large, 4 * small)
            self.assertGreater(50 * self.rows("vm", "ls"), 4 * small, "a list for each changed VM would go unnoticed")


if __name__ == "__main__":
    harness.main()
