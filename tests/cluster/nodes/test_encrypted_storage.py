#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An encrypted node keeps no secret in plaintext, and recovers from damage as any other node does (P4, P6, P7).

The storage keys are cached directly, without a policy or a key provider."""
import itertools
import os
import pathlib
import random
import shutil
import socket
import unittest

import certs
import harness
import membership
import rpc
import storage_key
import web
from membership import DEADLINE

SNAPSHOT_THRESHOLD = 8192
SECRET, USER_DATA = b"MARKER-in-a-secret", b"MARKER-in-user-data"
SESSIONS = itertools.count(1 << 40)


class Cluster(membership.Cluster):
    def path(self, i, name=""):
        return pathlib.Path(self.node(i).dir, name)

    def shut_down(self, i):
        self.node(i).kedged.terminate()
        self.node(i).kedged.wait()

    def encrypt(self, i):
        """Kills kedged, so that the conversion finds a WAL and open segments. Returns the storage key."""
        key = random.randbytes(32)
        self.kill(i)
        storage_key.cache(self.path(i), key)
        self.path(i, "unlock").touch()
        self.start(i)
        self.wait_for(lambda: self.status(i, stale=True), DEADLINE, "n%d has converted its files" % i)
        return key

    def change(self, i, text):
        self.wait_for(lambda: self.apply(i, text), DEADLINE, "a change is accepted")

    def define(self, i, name):
        """A VM and a secret with the markers. Returns the secret part of a new join token."""
        user_data = pathlib.Path(self.root, "user-data")
        user_data.write_bytes(b"#cloud-config\n# %s\n" % USER_DATA)
        self.change(i, "kind: secret\nname: %s\nvalue: %s\n---\nkind: vm\nname: %s\nmemory: 64MiB\nrun: false\n"
                    "cloud-init: {user-data: %s}\n" % (name, SECRET.decode(), name, user_data))
        return self.wait_for(lambda: self.token(i), DEADLINE, "a token is made").split(":")[-2].encode()

    def wait_has(self, numbers, name):
        def has(i):
            return any(vm["name"] == name for vm in self.status(i)["vms"]) and self.status(i, stale=True)["quorum"]

        def agree():
            views = [self.status(i, stale=True) for i in numbers]
            return len({(view["applied"], view["hash"]) for view in views}) == 1

        self.wait_within(lambda: all(map(has, numbers)) and agree(), 2 * DEADLINE, "all have %s" % name, poll=0.3)

    def fill_log(self, i):
        """Logs entries until node @i has taken a snapshot."""
        sessions = [next(SESSIONS) for _ in range(16)]
        for num in range(1, 4 * SNAPSHOT_THRESHOLD // len(sessions)):
            if any(self.path(i).glob("raft/snapshot-*")):
                return
            with socket.socket(socket.AF_UNIX) as s, s.makefile("rb") as f:
                s.connect(self.node(i).dir + "/run/ctl.sock")
                for session in sessions:
                    document = {"kind": "secret", "name": "filler%d" % session, "value": str(num)}
                    s.sendall(rpc.pack([0, 1, "apply", [{"documents": [document], "session": session, "num": num}]]))
                errors = [rpc.unpack(f.read)[2] for _ in sessions]
        raise AssertionError("no snapshot was taken: %s" % errors)

    def log_text(self, i):
        return pathlib.Path(self.node(i).log).read_text("utf-8")

    def contents(self, i):
        """Everything that defines the node."""
        patterns = ("state.db*", "raft/*", "agent/pki/*", "self", "log-watermark", "encrypted")
        return {file: file.read_bytes() for pattern in patterns for file in self.path(i).glob(pattern)}


class Case(unittest.TestCase):
    def setUp(self):
        self.markers = {SECRET, USER_DATA, storage_key.PEM_KEY, b"CREATE TABLE"}

    def assert_no_plaintext(self, c, numbers):
        for i in numbers:
            self.assertEqual(storage_key.plaintext_files(c.path(i), self.markers), {}, "n%d" % i)


class ThreeNodes(Case):
    slow = True

    def test_no_plaintext_through_conversion_and_failures(self):
        with Cluster(3, name="encrypted-storage") as c:
            self.convert(c)
            self.crash(c)
            self.damage(c)
            self.rotate(c)
            self.recover(c)

    def convert(self, c):
        """n3 misses the entries before the leader's snapshot, and so installs that."""
        self.markers.add(c.define(1, "plain"))
        for i in (1, 2, 3):
            web.client(c, i)
        c.wait_has((1, 2, 3), "plain")
        keys = [c.encrypt(3)]
        c.shut_down(3)
        c.fill_log(c.wait_for(lambda: c.leader_of((1, 2)), DEADLINE, "there is a leader"))
        c.wait_for(lambda: all(any(c.path(i).glob("raft/snapshot-*[0-9]")) for i in (1, 2)), DEADLINE,
                   "both have snapshots")
        found = storage_key.plaintext_files(c.path(1), self.markers)
        self.assertEqual(set(found), self.markers)
        self.assertEqual(found[storage_key.PEM_KEY], {"pki/%s.key" % name for name in ("admin", "ca", "node", "web")})
        self.assertTrue(any(name.startswith("raft/snapshot-") for name in found[SECRET]))
        web_certificate = c.path(1, "pki/web.crt").read_bytes()
        keys += [c.encrypt(1), c.encrypt(2)]
        self.markers.update(keys)
        c.start(3)
        c.wait_has((1, 2, 3), "plain")
        self.assertTrue(any(c.path(3).glob("raft/snapshot-*")))
        self.assert_no_plaintext(c, (1, 2, 3))
        web.client(c, 1)
        self.assertEqual(c.path(1, "pki/web.crt").read_bytes(), web_certificate)
        for i in (1, 2, 3):
            self.assertNotRegex(c.log_text(i), "was copied|restored from a backup|log in .* is damaged")

    def crash(self, c):
        self.markers.add(c.define(1, "encrypted"))
        for i in (1, 2, 3):
            c.kill_node(i)
        self.assert_no_plaintext(c, (1, 2, 3))
        for i in (1, 2, 3):
            c.start(i)
        c.wait_has((1, 2, 3), "encrypted")

    def damage(self, c):
        c.shut_down(2)
        for file in c.path(2).glob("state.db*"):
            file.unlink()
        c.path(2, "pki/ca.key").write_bytes(c.path(1, "pki/ca.key").read_bytes())  # under the key of n1
        c.start(2)
        c.wait_has((1, 2, 3), "encrypted")
        c.shut_down(3)
        snapshot = max(c.path(3).glob("raft/snapshot-*[0-9]"), key=os.path.getmtime)
        for file in (snapshot, c.path(3, "state.db")):
            with file.open("r+b") as f:
                f.seek(100)
                f.write(b"damage")
        c.start(3)
        c.wait_has((1, 2, 3), "encrypted")
        c.wait_members(1, (1, 2, 3))
        self.assertIn("the snapshot has a wrong checksum", c.log_text(3))
        self.assertTrue(c.path(3, "state.db.damaged").exists())
        self.assert_no_plaintext(c, (1, 2, 3))

    def rotate(self, c):
        certs.wait_pinned(c)
        certs.rotate(c, 1)
        certs.wait_rotated(c, (1, 2, 3))
        issued, admin = c.root + "/anna.kedge", c.path(1, "admin.kedge")
        c.wait_for(lambda: c.command(2, "cert", "issue", "anna", "--output", issued), DEADLINE,
                   "the CLI reads the CA key")
        admin.write_text("address=%s\nca=pki/ca.crt\ncert=pki/admin.crt\nkey=pki/admin.key\n" % c.node(1).listen)
        for context in (issued, str(admin)):
            c.wait_for(lambda context=context: c.command(1, "status", "--context", context), DEADLINE, context)
        self.assertTrue(c.path(2, "pki/keyring").exists())
        self.assert_no_plaintext(c, (1, 2, 3))

    def recover(self, c):
        for i in (2, 3):
            c.kill_node(i)
        c.wait_for(lambda: c.kedge(1, "recover", "--dry-run")["survivors"] == ["n1"], DEADLINE, "n1 is alone", poll=0.3)
        c.command(1, "recover", "--yes", timeout=DEADLINE)
        c.wait_members(1, (1,))
        self.markers.add(c.define(1, "recovered"))
        c.wait_has((1,), "encrypted")
        self.assert_no_plaintext(c, (1,))


class OneNode(Case):
    """Nothing that this node loses can come back from a peer."""

    slow = True

    def test_keys_copies_and_damage(self):
        with Cluster(1, name="encrypted-storage-alone") as c:
            self.markers.add(c.define(1, "plain"))
            key = c.encrypt(1)
            self.markers.add(c.define(1, "encrypted"))
            c.shut_down(1)
            self.refuse(c, key)
            self.rebuild(c)
            self.copy(c, key)
            self.reset(c)

    def refuse(self, c, key):
        before, waiting = c.contents(1), "requesting its key"
        for count, lock in enumerate((storage_key.forget, lambda path: storage_key.cache(path, random.randbytes(32)))):
            lock(c.path(1))
            seen = c.log_text(1).count(waiting)
            c.start(1)
            c.wait_for(lambda seen=seen: c.log_text(1).count(waiting) > seen, DEADLINE, "start %d is locked" % count)
            c.kill_node(1)
            issue = c.command(1, "cert", "issue", "anna", "--output", c.root + "/anna.kedge", check=False)
            self.assertIn("locked", issue.stderr)
        self.assertEqual(c.contents(1), before)
        storage_key.cache(c.path(1), key)

    def rebuild(self, c):
        segment = max(c.path(1).glob("raft/0*"))
        segment.write_bytes(segment.read_bytes()[:-8] + b"-damage-")
        c.path(1, "accept-log-loss").touch()  # the shutdown may have left an entry unapplied
        c.start(1)
        c.wait_has((1,), "encrypted")
        self.assertIn("rebuilding the damaged Raft log from state.db", c.log_text(1))
        self.assert_no_plaintext(c, (1,))

    def copy(self, c, key):
        c.shut_down(1)
        c.kill_node(1)
        storage_key.forget(c.path(1))
        original = c.path(1).rename(c.root + "/original")
        shutil.copytree(original, c.path(1), ignore=shutil.ignore_patterns("run", "reserve"))
        storage_key.cache(c.path(1), key)
        c.start(1)
        c.wait_has((1,), "encrypted")
        self.assertIn("modified externally", c.log_text(1))
        self.assert_no_plaintext(c, (1,))

    def reset(self, c):
        c.path(1, "unlock-notes.txt").touch()
        c.command(1, "node", "reset", "--yes")
        self.assertFalse(storage_key.private_dir(c.path(1)).exists())
        self.assertEqual({file.name for file in c.path(1).iterdir()}, {"kedge.conf.old", "unlock-notes.txt"})


if __name__ == "__main__":
    harness.main()
