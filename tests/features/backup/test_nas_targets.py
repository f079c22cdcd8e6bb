#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A cluster whose backups go to Samba or NFS-Ganesha."""
import contextlib
import json
import pathlib
import random
import tarfile
import unittest

import harness
import stand_ins
from replicated import run
from test_instant import MIB, Guest
import nas_servers  # replicated has added its directory


class Specs(unittest.TestCase):
    def test_refusals(self):
        c = self.enterContext(contextlib.closing(harness.NoGuests(1, name="NasSpecs")))
        c.apply(1, "{kind: secret, name: s, value: v}")
        for fields, text in (("type=nfs", "nfs://nas"), ("type=nfs url=smb://127.0.0.1/a", "nfs://nas"),
                             ("type=nfs url=nfs://127.0.0.1", "nfs://nas"),
                             ("type=nfs url=nfs://127.0.0.1/a?uid=1", "no options"),
                             ("type=nfs url=nfs://127.0.0.1/a secret=s", "by address"),
                             ("type=smb url=smb://127.0.0.1/ account=a secret=s", "smb://nas"),
                             ("type=smb url=smb://127.0.0.1/a", "the password"),
                             ("type=smb url=smb://a:b@127.0.0.1/a account=a secret=s", "without credentials"),
                             ("type=s3 url=smb://127.0.0.1/a account=a secret=s", "https")):
            done = c.command(1, "backup-target", "create", "nas", *fields.split(), check=False)
            self.assertIn(text, done.stderr, fields)


class Smb(unittest.TestCase):
    slow = True

    def define(self):
        nas = self.enterContext(contextlib.closing(nas_servers.Samba()))
        self.c.apply(1, json.dumps({"kind": "secret", "name": "login", "value": nas.PASSWORD + "\n"}))
        run(self.c, "backup-target", "create", "nas", "type=smb", "url=" + nas.url, "account=" + nas.USER,
            "secret=login")
        return nas

    def read(self, volume, content):
        with contextlib.ExitStack() as stack:
            guest = Guest(self.c, volume, content)
            stack.callback(guest.disconnect)
            guest.check(0, len(content))

    def test_a_hung_nas_delays_no_failover(self):
        c = self.c = self.enterContext(contextlib.closing(stand_ins.Cluster(3, name="Nas", own_disks=True)))
        nas, content = self.define(), random.Random(1).randbytes(3 * MIB)
        self.assertEqual(run(c, "backup-target", "test", "nas").count(": ok"), 3)
        c.apply(None, stand_ins.text_of(stand_ins.vm("till", disks=[stand_ins.disk("root", size=4 * MIB)])), True,
                "--wait")
        guest = Guest(c, "till.root", b"")
        guest.call("write", 0, content)
        guest.disconnect()
        run(c, "backup", "run", "till", "--target", "nas")
        with nas.hanging():
            run(c, "backup", "run", "till", "--target", "nas", "--detach")
            owner = next(n.number for n in c.nodes if n.name == c.vm(1, "till")["node"])
            c.wait_for(lambda: any(job["state"] == "running" for job in c.kedge(1, "job", "ls")["jobs"]), 60, "a job")
            c.kill_node(owner)
            c.wait_for(lambda: (vm := c.vm(owner % 3 + 1, "till"))["state"] == "running" and
                       vm["node"] != c.node(owner).name, 60, "the failover")
        c.start(owner)
        c.wait_for(lambda: c.kedge(1, "backup", "ls")["backups"][0]["points"] >= 2, 300, "the second backup", poll=1)
        run(c, "backup", "verify", "till", "--target", "nas")
        run(c, "restore", "till", "--target", "nas", "--as", "copy", "--instant")
        self.read("copy.root", content)
        self.assertTrue(list(pathlib.Path(nas.directory).glob("**/till.*/lookup/*")))
        run(c, "vm", "kill", "till", "--wait")
        run(c, "snapshot", "rollback", "till", "latest", "--target", "nas", "--instant")
        self.read("till.root", content)
        self.assertNotIn(nas_servers.Samba.PASSWORD.strip().encode(), self.diagnostics())

    def diagnostics(self):
        bundle = self.c.root + "/bundle.tar.gz"
        run(self.c, "support-bundle", "--output", bundle)
        with tarfile.open(bundle) as archive:
            files = [archive.extractfile(member).read() for member in archive if member.isfile()]
        return b"".join(files + [path.read_bytes() for path in pathlib.Path(self.c.root).glob("**/*.log")])


class Nfs(Smb):
    slow = True

    def define(self):
        nas = self.enterContext(contextlib.closing(nas_servers.Ganesha()))
        run(self.c, "backup-target", "create", "nas", "type=nfs", "url=" + nas.url)
        return nas


if __name__ == "__main__":
    harness.main()
