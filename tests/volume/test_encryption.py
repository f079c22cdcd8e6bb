#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Encrypted volumes on real engines (B17): the format as docs/internals/disk-format.md describes it,
checked with another library, and
no plaintext in any file."""
import contextlib
import errno
import glob
import hmac
import os
import pathlib
import random
import signal
import sys
import unittest

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from engines import Client, Disconnected, Engines, assert_same_files, wait_for
from views import BLOCK, WANTED, Base, Mark, Refused

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster"))
import harness  # noqa: E402

MIB = 1 << 20
SECTOR = 4096
PIECE = 512
MARKER = b"plaintext-marker"
KEY = random.Random(0).randbytes(64)


class Detected(AssertionError):
    """Wrong or readable data, as opposed to a test that could not run."""


def decrypt(stored, first=0):
    """The content of the sectors @stored, of which the first has the number @first."""
    content = bytearray()
    for at in range(0, len(stored), SECTOR):
        tweak = (first + at // SECTOR).to_bytes(16, "little")
        content += Cipher(algorithms.AES(KEY), modes.XTS(tweak)).decryptor().update(stored[at:at + SECTOR])
    for at in range(0, len(stored), PIECE):
        if stored[at:at + PIECE] == bytes(PIECE):
            content[at:at + PIECE] = bytes(PIECE)
    return content


def check_equal(found, expected):
    if found != expected:
        at = next((at for at in range(0, len(found), PIECE) if found[at:at + PIECE] != expected[at:at + PIECE]), None)
        raise Detected("%d bytes for %d; the first difference is at %s" % (len(found), len(expected), at))


class Case(unittest.TestCase):
    """The encrypted volume "disk", whose expected content is in self.content."""

    def begin(self, nodes=1, keyed=(1,), size=2 * MIB, injected=None):
        self.e = Engines(nodes, name="encryption", linked=nodes > 1)
        self.addCleanup(self.e.close)
        self.nodes = list(range(1, nodes + 1))
        self.keyed, self.injected = keyed, injected
        self.random = random.Random(1)
        self.content = bytearray(size)
        self.key_file = pathlib.Path(self.e.root, "keys", "disk")
        self.key_file.parent.mkdir()
        self.key_file.write_bytes(KEY)
        self.e.propose("create", "disk", str(size), ",".join(map(str, self.nodes)), str(self.key_file))
        for node in self.nodes:
            self.start(node)
        self.e.wait_in_sync("disk", self.nodes, 60)

    def start(self, node):
        self.e.start(node, options=["--keys", str(self.key_file.parent)] if node in self.keyed else [],
                     before=["env", "KEDGE_INJECTED=" + self.injected] if self.injected else [],
                     program="kedge-vol-injected" if self.injected else "kedge-vol")

    def client(self, node=1):
        return self.e.client(node, "disk", 60)

    def text(self, length):
        unit = MARKER + self.random.randbytes(16)
        return (unit * (length // len(unit) + 1))[:length]

    def write(self, offset, length):
        self.content[offset:offset + length] = data = self.text(length)
        with self.client() as client:
            client.write(offset, data)

    def stored(self, node=1):
        return pathlib.Path(self.e.data(node, "disk")).read_bytes()

    def check_served(self, node=1):
        with self.client(node) as client:
            check_equal(client.read(0, len(self.content)), self.content)

    def check_files(self):
        for node in self.nodes:
            check_equal(decrypt(self.stored(node)), self.content)
        for path in pathlib.Path(self.e.root).rglob("*"):
            if path.is_file() and path != self.key_file:
                self.check_unreadable(path)

    def check_unreadable(self, path):
        data = pathlib.Path(path).read_bytes()
        for secret in (MARKER, KEY[:32], KEY[32:], KEY[:32].hex().encode()):
            if secret in data:
                raise Detected("%s holds %r" % (path, secret))

    def assert_not_served(self, node, reason):
        wait_for(lambda: reason in self.e.log(node), 30, "the engine logs '%s'" % reason)
        with self.assertRaises((Disconnected, OSError)):
            Client(self.e.sock(node), "disk").close()


class OneReplica(Case):
    def test_format(self):
        self.begin()
        self.write(0, 3 * SECTOR)
        self.write(MIB + 100, 5000)
        self.check_files()
        superblock = pathlib.Path(self.e.replica(1, "disk"), "meta").read_bytes()[:SECTOR]
        check = hmac.digest(KEY, b"kedge volume key check" + bytes.fromhex(self.e.row("disk")["id"]), "sha256")
        self.assertEqual(superblock[48:56], (4).to_bytes(8, "little"))
        self.assertEqual(superblock[96:112], check[:16])

    def test_a_sector_at_a_large_offset(self):
        self.begin()
        self.e.propose("create", "large", "8TiB", "1", str(self.key_file))
        os.link(self.key_file, self.key_file.with_name("large"))
        self.e.stop(1)
        self.start(1)
        offset, data = (8 << 40) - SECTOR, self.text(SECTOR)
        with self.e.client(1, "large", 60) as client:
            client.write(offset, data)
        with open(self.e.data(1, "large"), "rb") as f:
            check_equal(decrypt(os.pread(f.fileno(), SECTOR, offset), offset // SECTOR), data)

    def holes(self, injected=None):
        self.begin(injected=injected)
        self.write(0, MIB)
        with self.client() as client:
            client.trim(BLOCK, 4 * BLOCK)
            client.zero(8 * BLOCK + 10, BLOCK)
        self.content[BLOCK:5 * BLOCK] = bytes(4 * BLOCK)
        self.content[8 * BLOCK + 10:9 * BLOCK + 10] = bytes(BLOCK)
        self.check_served()
        with open(self.e.data(1, "disk"), "rb") as f:
            self.assertEqual(os.lseek(f.fileno(), 0, os.SEEK_HOLE), BLOCK)
            self.assertEqual(os.lseek(f.fileno(), BLOCK, os.SEEK_DATA), 5 * BLOCK)

    def test_holes_and_discards_read_as_zeroes_and_take_no_space(self):
        self.holes()

    def test_a_decrypted_hole_is_detected(self):
        self.assertRaises(Detected, self.holes, "hole-decrypted")

    def test_each_piece_of_a_torn_write_is_old_or_new(self):
        self.begin()
        self.write(0, SECTOR)  # the second sector stays a hole
        old_stored, old_content = self.stored(), bytes(self.content)
        self.write(0, 2 * SECTOR)
        self.e.kill(1)
        with open(self.e.data(1, "disk"), "r+b") as f:
            for at in (PIECE * i for i in (0, 3, 4, 8, 10, 15)):
                os.pwrite(f.fileno(), old_stored[at:at + PIECE], at)
                self.content[at:at + PIECE] = old_content[at:at + PIECE]
        self.start(1)
        self.check_served()

    def test_concurrent_small_writes_to_shared_sectors(self):
        self.begin()
        clients = [self.enterContext(self.client()) for _ in range(4)]
        for length in (PIECE, 100, 37, 5000):
            offsets = self.random.sample(range(0, 64 * length, length), 48)
            for i, at in enumerate(offsets):
                self.content[at:at + length] = data = self.text(length)
                clients[i % 4].begin(Client.WRITE, at, data=data)
            self.assertEqual([clients[i % 4].end()[1] for i in range(48)], [0] * 48)
            self.check_served()
        self.check_files()

    def test_growth(self):
        self.begin()
        self.write(2 * MIB - SECTOR, SECTOR)
        self.e.propose("grow", "disk", "3MiB")

        def has_grown():
            with self.client() as client:
                return client.size == 3 * MIB

        wait_for(has_grown, 30, "the volume grows")
        self.content += bytes(MIB)
        self.write(2 * MIB - 100, SECTOR)
        self.check_served()
        self.check_files()

    def view(self, injected=None):
        self.begin(injected=injected)
        self.write(0, 4 * BLOCK)
        self.write(MIB + SECTOR, SECTOR)
        at_mark = bytes(self.content)
        with Mark(self.e, 1, [("disk", Base())]) as mark:
            self.write(0, 100)
            self.write(MIB, 2 * SECTOR)
            if "too slow to preserve" in self.e.log(1):
                self.skipTest("a stalled disk broke the view")

            def scratch_files():
                with contextlib.suppress(FileNotFoundError):  # the engine has just closed a descriptor
                    return [fd for fd in glob.glob("/proc/%d/fd/*" % self.e.procs[1].pid)
                            if os.path.realpath(fd).startswith(self.e.dir(1) + "/volumes/#")
                            and os.path.getsize(fd) >= 2 * BLOCK]

            self.check_unreadable(*wait_for(scratch_files, 30, "the scratch file has both blocks"))
            self.assertEqual(mark.views[0].blocks(WANTED), [0, 1, 2, 3, 16])
            check_equal(mark.views[0].nbd.pread(9000, BLOCK - 4500), at_mark[BLOCK - 4500:BLOCK + 4500])
            check_equal(mark.views[0].point(), at_mark)
        self.check_served()

    def test_a_view_reads_plaintext_and_stores_ciphertext(self):
        self.view()

    def test_plaintext_in_scratch_is_detected(self):
        self.assertRaisesRegex(Detected, "holds", self.view, "plaintext-in-scratch")

    def test_nothing_is_served_without_the_right_key(self):
        self.begin()
        self.write(0, SECTOR)
        for key, reason in ((KEY[::-1], "is not its key"), (KEY[:32], "exactly 64")):
            self.e.stop(1)
            self.key_file.write_bytes(key)
            self.start(1)
            self.assert_not_served(1, reason)
            with self.assertRaises(Refused) as refused:
                Mark(self.e, 1, [("disk", Base())])
            self.assertEqual(refused.exception.errno, errno.EREMOTE)
        self.e.stop(1)
        self.key_file.write_bytes(KEY)
        self.start(1)
        self.check_served()

    def test_an_engine_with_a_key_dumps_no_core(self):
        def dumps_core(node):
            self.e.start(node, options=["--keys", str(self.key_file.parent)],
                         before=["env", "-C", self.e.root, "prlimit", "--core=unlimited"])
            self.e.client(node, "disk" if node == 1 else "plain", 60).close()
            process = self.e.procs.pop(node)
            process.send_signal(signal.SIGABRT)
            status = os.waitpid(process.pid, 0)[1]
            process.returncode = -signal.SIGABRT
            return os.WCOREDUMP(status)

        if "/" in pathlib.Path("/proc/sys/kernel/core_pattern").read_text(encoding="ascii"):
            self.skipTest("core dumps would leave the test's directory")
        self.begin()
        self.e.stop(1)
        os.mkdir(self.e.dir(2))
        self.e.propose("node", "2", self.e.dir(2))
        self.e.create("plain", "1MiB", 2)
        self.assertFalse(dumps_core(1))
        if not dumps_core(2):
            self.skipTest("this machine writes no core dumps at all")


class ThreeReplicas(Case):
    """Node 3 never has the key."""

    def random_io(self, node, count):
        with self.client(node) as client:
            for _ in range(count):
                unit = self.random.choice((1, PIECE, SECTOR))
                at = self.random.randrange(0, len(self.content), unit)
                length = min(self.random.randint(1, self.random.choice((4, 40))) * unit, len(self.content) - at)
                action = self.random.choices(("write", "read", "trim", "zero"), (5, 3, 1, 1))[0]
                if action == "read":
                    check_equal(client.read(at, length), self.content[at:at + length])
                elif action == "write":
                    self.content[at:at + length] = data = self.text(length)
                    client.write(at, data)
                else:
                    self.content[at:at + length] = bytes(length)
                    getattr(client, action)(at, length)

    def settle(self):
        self.e.wait_in_sync("disk", self.nodes, 120)
        self.e.wait_settled("disk")

    def test_random_io_through_a_failover_a_resync_and_a_scrub(self):
        self.begin(3, keyed=(1, 2), size=4 * MIB)
        self.random_io(1, 400)
        while True:
            self.settle()
            self.e.kill(1)
            if self.e.propose("takeover", "disk", "2", check=False).returncode == 0:
                break
            self.start(1)  # on a busy machine, node 2 was removed at the last moment
        self.check_served(2)
        self.e.kill(3)
        self.random_io(2, 400)
        self.start(1)
        self.start(3)
        self.random_io(2, 400)
        self.settle()
        self.check_served(2)
        assert_same_files([self.e.data(node, "disk") for node in self.nodes])
        self.check_files()

        with open(self.e.data(3, "disk"), "r+b") as f:
            f.write(b"rot")

        def is_repaired():
            self.settle()
            self.e.vol("--verify", self.e.dir(2), "disk", check=False)
            return self.stored(3) == self.stored(2)

        wait_for(is_repaired, 60, "a scrub repairs the replica that has no key")
        self.check_files()

    def test_a_primary_without_the_key_resyncs_but_serves_nothing(self):
        self.begin(3)
        self.e.kill(2)
        self.write(0, MIB)
        wait_for(lambda: self.e.propose("takeover", "disk", "3", check=False).returncode == 0, 60, "a takeover")
        self.start(2)
        self.settle()
        self.check_files()
        self.assertRaises((Disconnected, OSError), Client, self.e.sock(3), "disk")

    def resend(self, injected=None):
        """The write waits for node 3 until that is removed, and is then sent to node 2 again in the new epoch (V5)."""
        self.begin(3, injected=injected)
        for _ in range(5):  # on a busy machine, the removal may precede the write
            self.settle()
            self.content[:SECTOR] = data = self.text(SECTOR)
            with self.client() as client:
                self.e.procs[3].send_signal(signal.SIGSTOP)
                client.write(0, data)
            self.e.procs[3].send_signal(signal.SIGCONT)
            self.settle()
            self.check_files()
            if not injected:
                break

    def test_a_resent_write_is_encrypted_once(self):
        self.resend()

    def test_a_write_that_is_encrypted_twice_is_detected(self):
        self.assertRaises(Detected, self.resend, "resent-write-encrypted-twice")


if __name__ == "__main__":
    harness.main()
