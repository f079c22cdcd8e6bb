#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A role gets what the manual grants, and a refusal comes first and names its cause."""
import os
import subprocess
import unittest

import harness
import stand_ins
import web

DENIED, NOT_FOUND = 6, 3


class Refusals(unittest.TestCase):
    c: harness.Cluster

    @classmethod
    def setUpClass(cls) -> None:
        c = cls.c = cls.enterClassContext(harness.NoGuests(1, name="role-refusals"))
        c.wait_ready()
        for project in "shop", "lab":
            c.command(1, "project", "create", project)
        for name, *role in (("viewer", "viewer"), ("operator", "operator"), ("shop", "operator", "--project", "shop"),
                            ("guest", "viewer", "--project", "shop"), ("lab", "operator", "--project", "lab")):
            c.command(1, "cert", "issue", name, "--role", *role, "--output", "%s/%s" % (c.root, name))
        c.apply(1, stand_ins.text_of(stand_ins.vm("web", run=False, disks=[])))

    def run_as(self, user: str, line: str) -> subprocess.CompletedProcess[str]:
        done: subprocess.CompletedProcess[str] = self.c.command(1, *line.split(), "--context",
                                                                "%s/%s" % (self.c.root, user), check=False)
        return done

    def test_a_project_backs_up_its_own_volumes(self) -> None:
        os.mkdir(self.c.root + "/nas")
        self.c.command(1, "backup-target", "create", "nas", "type=directory", "path=%s/nas" % self.c.root)
        for name in "books", "b" * 63:
            line = "backup run volume:%s --target nas" % name
            missing = self.run_as("lab", line)
            self.run_as("shop", "volume create %s size=1MiB replicas=1 --wait" % name).check_returncode()
            hidden = self.run_as("lab", line)
            self.assertEqual((hidden.returncode, hidden.stderr), (NOT_FOUND, missing.stderr))
            self.assertEqual(self.run_as("guest", line).returncode, DENIED)
            self.assertEqual(self.run_as("shop", line).stderr, "")
        self.assertIn("volume:books", self.run_as("shop", "backup ls").stdout)
        self.assertNotIn("books", self.run_as("lab", "backup ls").stdout + self.run_as("lab", "job ls").stdout)
        for subject in "site:configuration", "web":
            self.assertEqual(self.run_as("shop", "backup run %s --target nas" % subject).returncode, NOT_FOUND)

    def test_a_command_above_the_role_is_refused_as_a_whole(self) -> None:
        self.c.apply(1, "{kind: policy, name: tag, effect: default, conditions: [{field: spec.labels.a, equals: b}]}")
        self.assertIn("1 object would be fixed", self.run_as("operator", "compliance fix --dry-run").stdout)
        for user, line in (("operator", "selftest"), ("viewer", "compliance fix --dry-run"),
                           ("shop", "image add debian-13")):
            done = self.run_as(user, line)
            self.assertEqual((done.returncode, done.stdout, done.stderr.count("\n")), (DENIED, "", 1), line)

    def test_a_member_lists_the_catalog(self) -> None:
        self.assertIn("debian-13", self.run_as("guest", "image catalog").stdout)

    def test_a_copy_to_a_stopped_vm_has_one_error(self) -> None:
        done = self.c.command(1, "vm", "cp", "-", "web:/file", check=False)
        self.assertRegex(done.stderr, r"\A[^\n]*web is stopped[^\n]*\n\Z")

    def test_limits_are_named(self) -> None:
        with open(self.c.root + "/template.json", "w", encoding="ascii") as f:
            f.write('{"resources": []}' + " " * (4 << 20))
        self.assertIn("the limit is 4 MiB", self.c.command(1, "import", f.name, "--dry-run", check=False).stderr)
        admin = web.client(self.c)
        self.assertEqual(admin.request("GET", "/v1/".ljust(511, "a")).status, 404)
        response = admin.request("GET", "/v1/".ljust(512, "a"))
        self.assertEqual(response.status, 414)
        self.assertIn(b"exceeds 511 bytes", response.body)


if __name__ == "__main__":
    harness.main()
