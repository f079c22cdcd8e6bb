# SPDX-License-Identifier: Apache-2.0
"""Supervises kedge-backup as kedged does (features/backup/repository/protocol.h), with nbdkit for disks and stock
restic as judge."""
import contextlib
import dataclasses
import io
import os
import random
import socket
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
import types
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster"))
import harness  # noqa: E402
import rpc  # noqa: E402

CHUNK = 64 << 10
MIB = 1 << 20
DEADLINE_S = 300
MANY_POINTS = 128
PASSWORD = "0123456789abcdef-not-random-0123456789abcdef"
EPOCH = 1767571200  # Monday, 2026-01-05, 00:00 UTC

OPERATIONS = "- backup collect repair destroy list show restore verify export probe browse mirror serve protect".split()
OUTCOMES = "ok retry invalid denied full locked deposed wrong-key not-found damaged needs-full no-copy".split()
DIRECTORY, S3, AZURE, NFS, SMB = 1, 2, 3, 5, 6
ZEROES, ANYTHING, PREVIOUS = 0, 1, 2
POINT = dict(id="", number=0, time=0, vm="", name="", note="", frozen=False, bytes=0, added_bytes=0, damaged=False,
             freeze_failed=False, has_shadows=False, lost_bytes=0, utc_offset="", skipped=0, skipped_names="",
             last=1,  # the shortest retention, so that the request of a collection alone decides
             hourly=0, daily=0, weekly=0, monthly=0, yearly=0, keep_erased_sec=0, is_extra=False, inherits_keep=False,
             keeps_all=False)
MESSAGES = {
    "request": dict(operation=0, cache="", generation=0, revision=0, state=b"", point="", previous="", spare="", last=0,
                    hourly=0, daily=0, weekly=0, monthly=0, yearly=0, within_sec=0, accept_loss=False, read_percent=0,
                    bytes_per_sec=0, quota_bytes=0, repack_bytes=0, patience_sec=0, wants_shadows=False, held_before=0,
                    wants_digests=False, reads_changes=False, deltas_before=0, shares_link=False, reader="",
                    first_slice=0, lists_clusters=False, wants_lookup=False, needed=b"", shortens=False,
                    reads_new=False, many_points=0, newest=0, named=False, prefix="", page=0, before=0),
    "location": dict(target=0, url="", path="", region="", account="", secret="", password="", ca=b"", proxy="",
                     no_proxy="", copies=0, as_of=0, is_awaited=False, name="", cluster="", is_rotated=False,
                     is_prepared=False, newest="", lists_in_state=False),
    "ready": dict(has_base=False, is_unprotected=False, takes_shadows=False),
    "disk": dict(name="", export="", is_view=False, holds=0, bytes=0, data_bytes=0, shadow="", key="",
                 skips_lost=False, is_blank=False),
    "file": dict(name="", bytes=0),
    "start": POINT,
    "point": POINT,
    "entry": dict(name=""),
    "progress": dict(done=0, total=0, sent=0, received=0),
    "commit": dict(revision=0, state=b"", base="", points=0, newest="", newest_time=0, stored_bytes=0, number=0,
                   changes=b""),
    "answer": dict(committed=False, must_yield=False),
    "result": dict(outcome=0, error="", point="", done=0, sent=0, received=0, freed_bytes=0, forgotten=0, more=False,
                   is_untouched=False, lost_bytes=0, has_damage=False, slices=0, total_bytes=0, free_bytes=0,
                   recycle_bin="", is_bin_unproven=False, lookup_error="", held=0, is_bucket=False,
                   has_read_lifecycle=False, expiry_rule="", expiry_days=0, archives=False, has_versions=False,
                   versions_days=0, can_erase_versions=False, is_lock_enabled=False, lock_days=0, lock_mode="",
                   extends_lock=False, credentials_expire=0, omitted=0, latest=0),
}


def wait_for(condition, what):
    deadline = time.monotonic() + DEADLINE_S
    while not (value := condition()):
        assert time.monotonic() < deadline, "not within %d s: %s" % (DEADLINE_S, what)
        time.sleep(0.02)
    return value


def noise(seed, n):
    return random.Random(seed).randbytes(n)


def files_below(path):
    return sorted(os.path.join(directory, name) for directory, _, names in os.walk(path) for name in names)


class Nbd:
    """A disk for one operation: nbdkit with these arguments."""

    def __init__(self, *argv, **fields):
        self.argv, self.fields = argv, fields


class Disk:
    """An image in memory that tracks changed chunks, as the volume engine does."""

    def __init__(self, directory, size):
        self.directory = directory
        self.content = bytearray(size)
        self.changed = set()

    def write(self, offset, data):
        self.content[offset:offset + len(data)] = data
        self.changed.update(range(offset // CHUNK, (offset + len(data) - 1) // CHUNK + 1))

    def grow(self, size):
        self.changed.add((len(self.content) - 1) // CHUNK)
        self.content += bytes(size - len(self.content))

    def view(self, is_full, *filters):
        """Its file has only the wanted chunks, and TRIM erases them: reading anything else gives wrong data."""
        fd, path = tempfile.mkstemp(dir=self.directory, prefix="view-")
        with open(fd, "wb") as image, open(path + ".extents", "w", encoding="utf-8") as extents:
            image.truncate(len(self.content))
            for offset in range(0, len(self.content), CHUNK):
                chunk = self.content[offset:offset + CHUNK]
                if not is_full and offset // CHUNK not in self.changed:
                    print(offset, len(chunk), "hole", file=extents)
                elif chunk != bytes(len(chunk)):
                    print(offset, len(chunk), file=extents)
                    os.pwrite(fd, chunk, offset)
        return Nbd("--filter=extentlist", *[word for word in filters if word.startswith("--")], "file", path,
                   "extentlist=%s.extents" % path, *[word for word in filters if not word.startswith("--")],
                   is_view=True)


@dataclasses.dataclass
class Record:
    """What the cluster's store keeps."""
    generation: int = 1
    revision: int = 0
    state: bytes = b""
    base: str = ""
    points: int = 0
    newest: str = ""
    stored_bytes: int = 0


class Operation:
    """One process. @inputs(has_base) returns its disks by name. @on_commit(commit) runs before each compare-and-set."""

    def __init__(self, repository, name, inputs=lambda has_base: {}, files=None, start=None, listener=None,
                 on_commit=lambda commit: None, cache="cache", must_yield=False, **request):
        self.repository, self.record = repository, repository.record
        self.generation = self.record.generation
        self.inputs, self.files, self.start, self.listener = inputs, files or {}, start or {}, listener
        self.on_commit, self.must_yield = on_commit, must_yield
        self.seen = {kind: [] for kind in MESSAGES}
        self.servers, self.failure, self.peak_bytes = [], None, 0
        self.socket, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            self.process = subprocess.Popen([*repository.prefix, harness.BUILD + "/kedge-backup"], stdin=theirs)
        self.send("request", operation=OPERATIONS.index(name), cache=os.path.join(repository.scratch, cache),
                  generation=self.generation, revision=self.record.revision, state=self.record.state,
                  **{"many_points": repository.many_points, **request})
        self.send("location", **repository.location)
        self.thread = threading.Thread(target=self._supervise, daemon=True)
        self.thread.start()

    def send(self, kind, fd=None, **fields):
        assert set(fields) <= set(MESSAGES[kind]), fields
        message = rpc.pack([1, list(MESSAGES).index(kind) + 1, *{**MESSAGES[kind], **fields}.values()])
        with contextlib.suppress(ConnectionError):
            socket.send_fds(self.socket, [message], [] if fd is None else [fd])

    def _receive(self):
        while True:
            # A process that exits with unread messages causes one reset, before what it sent can be read.
            with contextlib.suppress(ConnectionResetError):
                return socket.recv_fds(self.socket, 1 << 16, 1)[:2]

    def _supervise(self):
        try:
            while (received := self._receive())[0]:
                _, number, *values = rpc.unpack(io.BytesIO(received[0]).read)
                kind = list(MESSAGES)[number - 1]
                values += list(MESSAGES[kind].values())[len(values):]  # an earlier release lacks the last fields
                message = types.SimpleNamespace(**dict(zip(MESSAGES[kind], values, strict=True)))
                for fd in received[1]:
                    with open(fd, "rb") as f:
                        message.content = f.read()
                getattr(self, "_on_" + kind, lambda _: None)(message)
                self.seen[kind].append(message)
        except Exception as e:  # reported by wait()
            self.failure = e
            self.process.kill()

    def _on_ready(self, ready):
        for name, disk in self.inputs(ready.has_base).items():
            ours, theirs = socket.socketpair()
            with ours, theirs:
                self.servers.append(subprocess.Popen(["nbdkit", "--single", "--log=null", *disk.argv], stdin=theirs,
                                                     stdout=theirs, stderr=subprocess.DEVNULL))
                self.send("disk", ours.fileno(), name=name, **disk.fields)
        for name, content in self.files.items():
            with tempfile.TemporaryFile(buffering=0) as f:
                f.write(content)
                self.send("file", f.fileno(), name=name)
        self.send("start", self.listener and self.listener.fileno(), **self.start)

    def _on_progress(self, _progress):
        with contextlib.suppress(OSError, StopIteration), open("/proc/%d/status" % self.process.pid) as status:
            self.peak_bytes = 1024 * next(int(line.split()[1]) for line in status if line.startswith("VmHWM"))

    def _on_commit(self, commit):
        self._on_progress(None)
        self.on_commit(commit)
        record = self.record
        is_committed = (record.generation, record.revision) == (self.generation, commit.revision)
        if is_committed:
            record.revision += 1
            record.state, record.points, record.newest = commit.state, commit.points, commit.newest
            record.base, record.stored_bytes = commit.base or record.base, commit.stored_bytes
        self.send("answer", committed=is_committed, must_yield=self.must_yield)

    def is_done(self):
        return not self.thread.is_alive()

    def wait(self, *expected, seconds=DEADLINE_S):
        """The result, whose outcome must be one of @expected, if there are any. It is "killed" if there is none."""
        self.thread.join(seconds)
        is_done = self.is_done()
        for process in [self.process] * (not is_done) + self.servers:
            process.kill()
        for process in [self.process] + self.servers:
            process.wait()
        self.socket.close()
        if self.failure:
            raise self.failure
        assert is_done, "kedge-backup hangs"
        assert self.process.returncode in (0, 1, -9), "kedge-backup exited with %d" % self.process.returncode
        result = self.seen["result"][0] if self.seen["result"] else types.SimpleNamespace(outcome=None, error="")
        result.outcome = "killed" if result.outcome is None else OUTCOMES[result.outcome]
        result.seen, result.peak_bytes = self.seen, self.peak_bytes
        assert not expected or result.outcome in expected, "%s, not %s: %s" % (result.outcome, expected, result.error)
        return result


class Repository:
    """@directory is where stock restic finds its files, if they are local."""

    def __init__(self, scratch, directory=None, **location):
        self.scratch, self.directory = scratch, directory
        self.location = {"path": "cluster/vm", "password": PASSWORD, **location}
        self.record = Record()
        self.prefix = []  # a command that runs kedge-backup
        self.expected = {}  # the disks of each point, by its time
        self.clock = EPOCH
        self.many_points = MANY_POINTS

    def stranger(self, **location):
        """The same repository for a cluster that knows nothing about it."""
        other = Repository(tempfile.mkdtemp(dir=self.scratch), self.directory, **{**self.location, **location})
        other.expected, other.clock, other.many_points = self.expected, self.clock, self.many_points
        return other

    def run(self, name, expect="ok", **options):
        return Operation(self, name, **options).wait(expect)

    def begin_backup(self, disks, start=None, filters=(), is_full=False, **options):
        """The first commit that has a base also resets the disks' changes, as the marks' tokens do."""
        self.clock += 60
        start = {"vm": "web", "time": self.clock * 1000000 + 123456, **(start or {})}
        frozen = {name: Disk(disk.directory, 0) for name, disk in disks.items()}
        for name, disk in disks.items():
            frozen[name].content, frozen[name].changed = bytes(disk.content), set(disk.changed)
        self.expected[start["time"]] = {name: disk.content for name, disk in frozen.items()}
        record, generation, hook = self.record, self.record.generation, options.pop("on_commit", lambda commit: None)

        def on_commit(commit):
            hook(commit)
            if commit.base and record.generation == generation:
                for disk in disks.values():
                    disk.changed.clear()

        def views(has_base):
            return {name: disk.view(is_full or not has_base, *filters) for name, disk in frozen.items()}
        return Operation(self, "backup", views, start=start, point=record.base, on_commit=on_commit, **options)

    def backup(self, disks, expect="ok", **options):
        return self.begin_backup(disks, **options).wait(expect)

    def points(self):
        return self.run("list").seen["point"]

    def restore_into(self, contents, holds, expect="ok", **options):
        """Returns the result, and what the destinations hold afterwards."""
        with tempfile.TemporaryDirectory(dir=self.scratch) as directory:
            for name, content in contents.items():
                with open(os.path.join(directory, name), "wb") as f:
                    f.truncate(len(content))
                    f.write(b"" if holds == ZEROES else content)
            disks = {name: Nbd("file", os.path.join(directory, name), holds=holds) for name in contents}
            result = self.run("restore", expect, inputs=lambda _: disks, **options)
            after = {}
            for name in contents:
                with open(os.path.join(directory, name), "rb") as f:
                    after[name] = f.read()
        return result, after

    def assert_restores(self, point, **options):
        expected = self.expected[point.time]
        _, restored = self.restore_into(expected, ZEROES, point=point.id, **options)
        assert restored == expected, "point %d differs from its disks" % point.number

    def restic_argv(self, *args):
        return ["env", "RESTIC_PASSWORD=" + self.location["password"], "restic", "--no-cache", "--repo", self.directory,
                *args]

    def restic(self, *args):
        done = subprocess.run(self.restic_argv(*args), capture_output=True, check=False, timeout=DEADLINE_S)
        assert done.returncode == 0, "restic %s: %s" % (" ".join(args), (done.stdout + done.stderr).decode()[-2000:])
        if args[0] in ("init", "forget", "prune", "tag"):
            self.reclaim_files()
        return done.stdout

    def reclaim_files(self):
        """restic runs as root, and kedge-backup does not."""
        subprocess.run(["chown", "-R", "65534", self.directory], check=True)

    def dump(self, point, disk):
        """`restic dump ID /disks/NAME | tar -xO`"""
        with tarfile.open(fileobj=io.BytesIO(self.restic("--no-lock", "dump", point, "/disks/" + disk))) as archive:
            return b"".join(archive.extractfile(member).read() for member in archive if member.isfile())

    def check(self):
        """Restores every point without the owner's cache, and lets stock restic read everything. Returns the points."""
        points = self.points()
        cache = tempfile.mkdtemp(dir=self.scratch)
        for point in points:
            self.assert_restores(point, cache=cache)
        self.restic("--no-lock", "check", "--read-data")
        return points

    def files(self, kind=""):
        return files_below(os.path.join(self.directory, kind))


class Case(unittest.TestCase):
    """`self.repository` is checked after each case, unless the case sets it to None."""

    def setUp(self):
        self.scratch = tempfile.mkdtemp(prefix="%s%s-repository-" % (harness.PREFIX, harness.RUN), dir="/tmp")
        self.addCleanup(subprocess.run, ["rm", "-rf", self.scratch], check=False)
        self.repository = self.make_repository()

    def make_repository(self):
        target = tempfile.mkdtemp(dir=self.scratch, prefix="target-")
        return Repository(tempfile.mkdtemp(dir=self.scratch), target + "/cluster/vm", target=DIRECTORY, url=target)

    def tearDown(self):
        if self.repository:
            self.repository.check()

    def disk(self, size=2 * MIB, seed=0, data_bytes=MIB):
        disk = Disk(self.scratch, size)
        disk.write(0, noise(seed, data_bytes))
        return disk
