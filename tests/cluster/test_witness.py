#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Two nodes behind NAT and a witness: losses, secrecy, the witness's rights, and the timing profile."""
import contextlib
import glob
import itertools
import os
import re
import shutil
import signal
import socket
import sqlite3
import ssl
import struct
import subprocess
import time
import unittest

import disks
import harness
import previous_release
import processes
import rpc
from witnessed import AS_IN_THE_GUIDE, WITNESS, Witnessed, nft

PEER = "kedge-peer/%d" % previous_release.current_level()


class Case(unittest.TestCase):
    guests = False
    spare = 0
    history = AS_IN_THE_GUIDE

    @classmethod
    def setUpClass(cls):
        cls.c = Witnessed(cls.__name__, cls.guests, cls.spare, cls.history)
        cls.addClassCleanup(cls.c.close)

    def setUp(self):
        for i in (1, 2, WITNESS):
            if not self.c.node(i).is_running:
                self.c.start(i)
        self.c.wait_formed()

    def tearDown(self):
        self.c.witness.check()

    def query(self, i, sql):
        with contextlib.closing(sqlite3.connect("file:%s/state.db?mode=ro" % self.c.node(i).dir, uri=True)) as db:
            return db.execute(sql).fetchall()

    def wait_secret(self, i, name, value):
        def is_stored():
            try:
                return value.encode() in self.query(i, "SELECT secret FROM resources WHERE name = '%s'" % name)[0][0]
            except sqlite3.Error:
                return False  # a snapshot is replacing the file

        self.c.wait_for(lambda: self.c.status(i)["quorum"] and is_stored(), 60, "n%d has %s" % (i, name))

    def wait_agreement(self):
        def agree():
            one, two = (self.c.status(i, stale=True) for i in (1, 2))
            return (one["applied"], one["hash"]) == (two["applied"], two["hash"])

        self.c.wait_formed()
        self.c.wait_within(agree, 50, "both nodes have the same state")

    def snapshots(self):
        return set(glob.glob(self.c.node(WITNESS).dir + "/raft/snapshot-*[0-9]"))

    def compact(self, i, writes):
        """Store at least @writes values of 30 kB, until the witness has a new snapshot."""
        before, count = self.snapshots(), itertools.count()

        def is_compacted():
            n = next(count)
            self.c.put_secret(i, "filler", "MARK-filler-%d-" % n + "x" * 30000)
            return n >= writes and self.snapshots() - before

        self.c.wait_for(is_compacted, 120, "the witness has a new snapshot")


class Losses(Case):
    slow = True

    def test_every_single_loss_and_every_order_of_two(self):
        for first, second in itertools.permutations((1, 2, WITNESS), 2):
            print("    n%d, then n%d" % (first, second))
            self.lose(first, second)

    def lose(self, first, second):
        """The member that missed a change returns first. If both are nodes, only the witness has that change."""
        last = 6 - first - second
        name, value = "lost-%d-%d" % (first, second), "MARK-%d-%d" % (first, second)
        self.c.kill_node(first)
        self.c.put_secret(min(second, last), name, value)
        self.c.kill_node(second)
        self.c.wait_for(lambda: not self.c.status(last)["quorum"], 30, "n%d alone has no quorum" % last)
        self.c.start(first)
        for i in {first, last} - {WITNESS}:
            self.wait_secret(i, name, value)
        self.c.put_secret(min(first, last), name, value + "-again")
        self.c.start(second)
        self.wait_agreement()

    def test_a_node_gets_the_state_from_the_snapshot_of_the_witness(self):
        self.c.kill_node(2)
        self.c.put_secret(1, "early", "MARK-early")
        self.compact(1, 75)  # so that the first file of its log is deleted
        self.c.put_secret(1, "late", "MARK-late")
        self.c.kill_node(1)
        self.c.kill_node(WITNESS)
        self.c.start(WITNESS)
        self.c.start(2)
        self.wait_secret(2, "early", "MARK-early")
        self.wait_secret(2, "late", "MARK-late")
        self.assertTrue(glob.glob(self.c.node(2).dir + "/raft/snapshot-*"))
        self.c.start(1)
        self.wait_agreement()

    def test_status_alert_and_metrics(self):
        row = self.c.kedge(1, "node", "show", "n3")["node"]
        self.assertEqual((row["role"], row["address"], row["leader"]), ("witness", self.c.public, False))
        self.c.wait_for(lambda: self.c.status(1)["alerts"] == [], 30, "there is no alert")
        self.assertIn('kedge_node_witness{node="n3"} 1', self.c.kedge(1, "metrics", json=False))
        self.assertIn("witness n3 of cluster", self.c.kedge(WITNESS, "status", json=False))
        self.assertIn("run the command on a node", self.c.command(WITNESS, "vm", "ls", check=False).stderr)
        self.assertIn("witness", self.c.command(1, "node", "undrain", "n3", check=False).stderr)
        self.assertEqual([p.pid for p in processes.below(self.c.node(WITNESS).dir)], [self.c.agent(WITNESS)])
        with open("/proc/%d/maps" % self.c.agent(WITNESS), encoding="utf-8") as f:
            self.assertNotIn("libvirt", f.read())
        self.assertIn("packets 0 ", nft(self.c.node(1), "list", "table", "ip", "nat_router"), "the witness dialled")
        self.c.signal(WITNESS, "kedged", signal.SIGTERM)
        self.assertEqual(self.c.node(WITNESS).kedged.wait(harness.COMMAND_S), 0)
        self.c.wait_for(lambda: ("node-down", "n3") in [(a["code"], a["object"]) for a in self.c.status(1)["alerts"]],
                        30, "the witness is reported down")
        self.c.wait_for(lambda: self.c.status(1)["may_fail"].startswith("No node"), 30, "no node may fail")


class Quiet(Case):
    def wait_quiet(self):
        """The full rate is 3000 bytes a second."""
        self.c.wait_for(lambda: self.c.traffic(4) < 600, 90, "the witness's links are quiet")
        self.assertTrue(self.c.is_formed())

    def test_a_quiet_witness_replaces_either_node(self):
        c = self.c
        c.kedge(1, "timing", "set", "wan")
        self.wait_quiet()
        leader = c.leader()
        term = c.status(leader)["term"]
        c.partition(3 - leader)
        status = c.wait_for(lambda: c.status(leader), 30, "the witness confirms the leader")
        self.assertEqual((status["quorum"], status["term"]), (True, term))
        c.heal(3 - leader)
        c.wait_formed()
        self.wait_quiet()
        c.kill_node(leader)
        c.put_secret(3 - leader, "alone", "MARK-alone")


class Restores(Case):
    """The membership protocol, although the witness cannot dial."""

    slow = True

    def copy(self, i):
        path = self.c.node(i).dir
        subprocess.run(["cp", "-a", path, path + ".copy"], check=True)
        shutil.rmtree(path)
        os.rename(path + ".copy", path)

    def votes(self, i):
        other = 1 if i != 1 else 2
        self.c.wait_formed(120)
        self.c.kill_node(other)
        self.c.put_secret(3 - other, "after", "MARK-after-%d" % i)

    def test_copied_directories_resume(self):
        for i in (2, WITNESS):
            self.c.signal(i, "kedged", signal.SIGTERM)
            self.c.node(i).kedged.wait(harness.COMMAND_S)
            self.c.kill_node(i)
            self.copy(i)
            self.c.start(i)
            self.c.wait_formed(120)
        self.votes(WITNESS)

    def test_restored_witness_is_readmitted(self):
        self.c.kill_node(WITNESS)
        self.copy(WITNESS)
        self.c.start(WITNESS)
        self.c.wait_for(lambda: self.query(1, "SELECT server FROM nodes WHERE name = 'n3'")[0][0] > 1 << 32, 60,
                        "the witness has a new server")
        self.votes(WITNESS)

    def test_a_lost_witness_is_replaced(self):
        self.c.replace(WITNESS)
        self.votes(WITNESS)

    def test_all_members_are_restored(self):
        self.c.put_secret(1, "kept", "MARK-kept")
        self.wait_agreement()
        for i in (1, 2, WITNESS):
            self.c.kill_node(i)
            self.copy(i)
        for i in (1, 2, WITNESS):
            self.c.start(i)
        self.votes(WITNESS)
        self.wait_secret(2, "kept", "MARK-kept")


class Secrecy(Case):
    spare = 1

    def write_secrets(self, tag):
        """Returns what must not be found."""
        self.c.put_secret(1, tag, "MARK-secret-" + tag)
        user_data = os.path.join(self.c.root, "user-data")
        with open(user_data, "w", encoding="utf-8") as f:
            f.write("#cloud-config\npassword: MARK-user-data-%s\n" % tag)
        self.c.command(1, "user", "password", tag, text="MARK-password-%s\n" % tag)
        self.c.command(1, "user", "token", tag)
        self.c.apply(1, self.c.vm_yaml(tag, run=False, extra="cloud-init: {user-data: %s}\n" % user_data))
        token = self.c.token(1).split(":")[-2]
        self.wait_secret(1, tag, "MARK-secret-" + tag)
        query = "SELECT secret FROM resources WHERE length(secret) > 16"
        self.c.wait_for(lambda: len(self.query(1, query)) >= 3, 30, "the database file has the later changes too")
        stored = [row[0] for row in self.query(1, query)]
        self.assertGreaterEqual(len(stored), 3, "the secret, the password's hash and the token's hash")
        return [b"MARK-secret-" + tag.encode(), b"MARK-user-data-" + tag.encode(), token.encode(), *stored]

    def memory(self):
        pid, content = self.c.agent(WITNESS), []
        with open("/proc/%d/maps" % pid, encoding="utf-8") as maps, open("/proc/%d/mem" % pid, "rb", 0) as memory:
            for start, end in re.findall(r"^(\w+)-(\w+) rw", maps.read(), re.MULTILINE):
                with contextlib.suppress(OSError):  # unmapped meanwhile
                    if int(end, 16) - int(start, 16) < 64 << 20:  # not a sanitizer's shadow
                        content.append(os.pread(memory.fileno(), int(end, 16) - int(start, 16), int(start, 16)))
        return b"".join(content)

    def check_hidden(self, markers):
        applied = self.c.status(1)["applied"]
        self.c.wait_for(lambda: self.c.status(WITNESS)["applied"] >= applied, 30, "the witness has every entry")
        with open(self.c.node(1).dir + "/pki/ca.key", "rb") as f:
            markers = [*markers, f.read().splitlines()[1], b"SQLite format 3\0\x10"]  # network keys derive from it
        node, files, memory = self.c.files(1), self.c.files(WITNESS), self.memory()
        self.assertIn(self.c.node(WITNESS).dir.encode(), memory)
        for marker in markers:
            self.assertTrue(marker in node, "the search misses %r on a node" % marker[:40])
            self.assertFalse(marker in files, "the witness's files contain %r" % marker[:40])
            self.assertFalse(marker in memory and b"SQLite" not in marker, "its memory contains %r" % marker[:40])

    def test_files_and_memory_reveal_nothing(self):
        markers = self.write_secrets("first")
        self.check_hidden(markers)
        self.compact(1, 1)
        self.check_hidden([*markers, b"MARK-filler"])
        self.assertEqual(sorted(os.listdir(self.c.node(WITNESS).dir + "/pki")),
                         ["ca.crt", "node.crt", "node.key", "trust"])
        self.assertEqual(os.listdir(self.c.node(WITNESS).dir + "/images"), [])

    def test_a_second_witness_is_refused(self):
        done = self.c.join(4, self.c.token(1, "--role", "witness"), check=False)
        self.assertIn("only one witness", done.stderr)
        for args in (["--role", "admin"], ["--address", "10.77.0.4:1"], ["--role", "witness", "--address", "x"]):
            self.assertNotEqual(self.c.command(1, "token", *args, check=False).returncode, 0)


class Rights(unittest.TestCase):
    """Node 2 and the witness n3 have joined and never started; the test connects with their certificates."""
    FORWARD, ANSWER, NODE_INFO, HELLO, ADMIN = 10, 11, 8, 14, 2

    @classmethod
    def setUpClass(cls):
        cls.c = harness.NoGuests(1, name=cls.__name__, spare=2)
        cls.addClassCleanup(cls.c.close)
        cls.c.join(2, cls.c.token(1))
        cls.c.join(WITNESS, cls.c.token(1, "--role", "witness"))

    def identity(self, i):
        return [self.c.node(i).dir + "/pki/node." + kind for kind in ("crt", "key")]

    def connect(self, i, protocol):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_alpn_protocols([protocol])
        context.load_cert_chain(*self.identity(i))
        return context.wrap_socket(socket.create_connection((self.c.node(1).host, self.c.port), harness.COMMAND_S))

    def test_the_control_port_refuses_the_certificate(self):
        with self.connect(WITNESS, "kedge-ctl/1") as s, contextlib.suppress(ConnectionError, ssl.SSLError):
            s.sendall(rpc.pack([0, 1, "status", [{}]]))
            self.assertEqual(s.recv(1), b"")

    def verdict(self, server):
        """The first byte of the answer to the witness's greeting: 0 is a welcome."""
        start = struct.pack("<Q", 7)
        frame = b"\0" + start + bytes(8) + rpc.pack([1, self.HELLO, server, 7, 0, False, False, 0, "", start])
        with contextlib.suppress(OSError), self.connect(WITNESS, PEER) as s:
            s.sendall(struct.pack(">I", len(frame)) + frame)
            return s.makefile("rb").read(5)[4:]
        return b""

    def test_a_greeting_cannot_claim_the_server_of_another_member(self):
        self.assertNotEqual(self.c.wait_for(lambda: self.verdict((1 << 48) + 2), 30, "n1 answers"), b"\0")
        self.c.wait_for(lambda: self.verdict(WITNESS) == b"\0", 30, "n1 welcomes the witness's own server")

    def forward_as_admin(self, i, name):
        """Create a secret through the link, then claim to run VMs. Returns once the claim has been processed."""
        document = {"kind": "secret", "name": name, "value": "x"}
        request = rpc.pack([0, 1, "resource.apply", [{"session": i, "num": 1, "documents": [document]}]])
        start = struct.pack("<Q", 7)
        frames = [b"\0" + start + bytes(8) + rpc.pack([1, self.HELLO, i, 7, 0, False, False, 0, "", start]),
                  rpc.pack([1, self.FORWARD, 1, self.ADMIN, "root", request]),
                  rpc.pack([1, self.NODE_INFO, 1 << 40, 64, "kvm", "claimed", 0, 0, True, True])]

        def is_processed():
            row = {}
            with contextlib.suppress(OSError), self.connect(i, PEER) as s:  # a silent link is closed
                s.sendall(struct.pack(">I", len(frames[0])) + frames[0])
                s.recv(1)
                s.sendall(b"".join(struct.pack(">I", len(frame)) + frame for frame in frames[1:]))
                row = self.c.kedge(1, "node", "show", "n%d" % i)["node"]
            return row if row.get("version") == "claimed" else None

        return self.c.wait_for(is_processed, 30, "the leader has the report of n%d" % i)

    def test_a_link_carries_no_requests_and_no_capacity(self):
        self.assertEqual(self.forward_as_admin(WITNESS, "by-witness")["memory_bytes"], 0)
        self.assertEqual(self.forward_as_admin(2, "by-node")["memory_bytes"], 1 << 40)
        self.c.wait_for(lambda: self.c.kedge(1, "secret", "show", "by-node"), 30, "a node's request is executed")
        self.assertNotIn("by-witness", self.c.kedge(1, "secret", "ls", json=False))


class SlowLink(Case):
    """The kernel's TCP at 500 ms and 5 % loss, with every lease depending on the witness."""

    slow = True

    def expirations(self):
        return re.search(r'expirations_total{node="n1"} (\d+)', self.c.kedge(1, "metrics", json=False)).group(1)

    def test_no_lease_expires(self):
        c = self.c
        c.kedge(1, "timing", "set", "wan")
        cable = c.slow_down(WITNESS, 250, loss_percent=5)
        self.addCleanup(cable.communicate)
        c.wait_formed()
        c.kill_node(2)
        c.put_secret(1, "slow", "MARK-slow")
        before, margins = c.wait_for(self.expirations, 30, "n1 reports its metrics"), []
        for _ in range(int(os.environ.get("KEDGE_TEST_WAN_MINUTES", "10"))):
            time.sleep(60)  # the duration is the test
            text = c.kedge(1, "metrics", json=False)
            margins.append(float(re.search(r'margin_seconds{node="n1"} (\S+)', text).group(1)))
        print("    term %d; seconds left on the lease, by minute: %s" % (c.status(1, stale=True)["term"], margins))
        self.assertEqual(self.expirations(), before)


class Failover(Case):
    guests = True

    def test_a_guest_survives_profile_changes_and_fails_over(self):
        c = self.c
        c.wait_for(c.has_room, 30, "the nodes have reported their disks")
        self.assertEqual(c.kedge(1, "timing", "show")["profile"], "lan")
        self.assertIn("lan or wan", c.command(1, "timing", "set", "moon", check=False).stderr)
        owner = c.create("till", extra="disks: [{name: root, size: 64MiB}]\n")
        other = 3 - owner
        c.wait_for(lambda: disks.is_whole(c, 1, "till.root"), 60, "both replicas are in sync")
        c.wait_for(lambda: c.status(1)["may_fail"] == "Any one node may fail.", 60, "the VM can fail over")
        c.wait_for(lambda: disks.last_written(c, "till", owner) > 0, 60, "the guest writes")
        generation = c.kedge(1, "vm", "show", "till")["vm"]["generation"]
        c.kedge(2, "timing", "set", "wan")
        c.kedge(2, "timing", "set", "lan")
        self.assertEqual(c.kedge(2, "timing", "set", "wan")["lease_ms"], 20000)
        written = disks.last_written(c, "till", owner)
        c.wait_for(lambda: disks.last_written(c, "till", owner) > written, 60, "the guest still writes")
        self.assertEqual(c.kedge(1, "vm", "show", "till")["vm"]["generation"], generation)

        # The owner keeps a long lease, and runs its guest, while the others return to the profile lan.
        c.partition(owner)
        self.addCleanup(c.heal, owner)
        c.wait_for(lambda: c.kedge(other, "timing", "set", "lan")["profile"] == "lan", 60, "the profile is lan")
        written = disks.last_written(c, "till", owner)
        c.wait_for(lambda: c.runs_on("till", but=(owner,)), 90, "the guest runs on the other node")
        c.wait_for(lambda: [t for t in disks.told(c, "till", other) if t.what == "found"], 60, "it reads its disk")
        self.assertGreaterEqual([t for t in disks.told(c, "till", other) if t.what == "found"][-1].n, written)
        c.wait_for(lambda: c.kedge(other, "timing", "show")["takeover_ms"] == 2410, 60, "the change is complete")


if __name__ == "__main__":
    harness.main()
