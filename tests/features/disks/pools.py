# SPDX-License-Identifier: Apache-2.0
"""Pools on loop devices, and a client that keeps writing and knows what it must read."""
import contextlib
import fcntl
import os
import pathlib
import random
import struct
import subprocess
import threading
import time
from unittest import mock

import disks
import faulty_disks
import harness
import nbd
from faulty_disks import MIB, SECTOR

DEADLINE = 90


def run(*argv):
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout.strip()


def succeeds(*argv):
    return subprocess.run(argv, check=False, capture_output=True).returncode == 0


@contextlib.contextmanager
def loop_device(image, size="400M"):
    run("truncate", "-s", size, image)
    device = run("losetup", "--find", "--show", image)
    try:
        yield device
    finally:
        run("losetup", "--detach", device)


def on_host(c, i, *args, check=True):
    """`kedge pool ARGS`, with an fstab for each node."""
    with mock.patch.dict(os.environ, KEDGE_FSTAB=c.node(i).dir + ".fstab"):
        return c.command(i, "pool", *args, check=check)


def row(c, i, name):
    return next((r for r in c.kedge(c.leader(), "pool", "ls")["pools"] if (r["node"], r["name"]) == ("n%d" % i, name)),
                {})


class Pool:
    def __init__(self, case, i, name, kind):
        self.c, self.i, self.name = case.c, i, name
        self.path = pathlib.Path(self.c.node(i).dir, "pools", name)
        self.device = case.enterContext(loop_device("%s/%d-%s.img" % (self.c.root, i, name)))
        on_host(self.c, i, "create", name, self.device, "--filesystem", kind)

    def wait(self, state):
        self.c.wait_for(lambda: row(self.c, self.i, self.name).get("state") == state, DEADLINE,
                        "pool %s on n%d is %s" % (self.name, self.i, state), poll=0.3)

    def entries(self):
        """Except for empty directories, which a move leaves."""
        return sorted({path.parent.name for path in self.path.glob("volumes/*/*")})

    def unmount(self):
        run("umount", "--lazy", self.path)

    def mount(self):
        run("mount", self.device, self.path)

    def die(self):
        """Everything returns EIO until the next mount, and what was not synced is lost."""
        fd = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(fd, faulty_disks.SHUTDOWN, struct.pack("I", faulty_disks.WITHOUT_LOG_FLUSH))
        os.close(fd)

    def remount(self):
        self.c.wait_for(lambda: succeeds("umount", self.path), DEADLINE, "nothing uses the pool", poll=0.2)
        self.mount()

    @contextlib.contextmanager
    def frozen(self):
        run("fsfreeze", "--freeze", self.path)
        try:
            yield
        finally:
            run("fsfreeze", "--unfreeze", self.path)


def has_arrived(c, volume, pool):
    found = disks.volume(c, c.leader(), volume)
    pools = {replica["pool"] for replica in found["replicas"]}
    return disks.is_whole(c, c.leader(), volume) if pools == {pool} else disks.Degraded((pools, found["problem"]))


class Writer(threading.Thread):
    """Like QEMU, it repeats a request on a new connection. @find_node returns the number of the serving node."""

    def __init__(self, c, volume, size, find_node):
        super().__init__(daemon=True)
        self.c, self.volume, self.find_node = c, volume, find_node
        self.content, self.rng = bytearray(size), random.Random("%d %s" % (harness.SEED, volume))
        self.handle, self.is_stopped, self.lock = None, threading.Event(), threading.Lock()
        self.writes = self.connections = 0

    def __enter__(self):
        self.start()
        self.wait()
        return self

    def __exit__(self, *_):
        self.is_stopped.set()
        self.join()

    def finish(self, is_done):
        """A request may wait forever at a node that has lost the volume."""
        node, check_at = self.find_node(), time.monotonic() + 1
        while not is_done():
            self.handle.poll(100)
            if time.monotonic() > check_at and (self.is_stopped.is_set() or self.find_node() != node):
                raise TimeoutError("no response")

    def request(self, begin):
        while not self.is_stopped.is_set():
            try:
                if not self.handle:
                    self.handle = nbd.NBD()
                    self.handle.set_export_name(self.volume)
                    self.handle.aio_connect_unix(self.c.node(self.find_node()).dir + "/run/nbd.sock")
                    self.finish(lambda: not self.handle.aio_is_connecting())
                    self.connections += self.handle.aio_is_ready()
                cookie = begin(self.handle)
                self.finish(lambda cookie=cookie: self.handle.aio_command_completed(cookie))
                return
            except (nbd.Error, TimeoutError, ValueError):
                self.handle = None
                time.sleep(0.2)

    def write(self, at, data):
        self.request(lambda handle: handle.aio_pwrite(data, at, flags=nbd.CMD_FLAG_FUA) if any(data)
                     else handle.aio_zero(len(data), at, flags=nbd.CMD_FLAG_FUA))
        self.content[at:at + len(data)] = data
        self.writes += 1

    def run(self):
        while not self.is_stopped.wait(0.01):
            length = self.rng.choice((1, 3, 20)) * SECTOR
            with self.lock:
                self.write(self.rng.randrange(0, len(self.content) - length, SECTOR),
                           self.rng.randbytes(length) if self.rng.randrange(8) else bytes(length))

    def fill(self, length):
        with self.lock:
            for at in range(0, length, MIB):
                self.write(at, self.rng.randbytes(MIB))

    def wait(self):
        goal = self.writes + 10
        self.c.wait_for(lambda: self.writes >= goal, DEADLINE, self.volume + " is written")

    def check(self):
        """It goes on, and has every acknowledged write."""
        self.wait()
        with self.lock:
            for at in range(0, len(self.content), 4 * MIB):
                piece = bytearray(min(4 * MIB, len(self.content) - at))
                self.request(lambda handle, piece=piece, at=at: handle.aio_pread(piece, at))
                assert piece == self.content[at:at + len(piece)], "%s differs after %d MiB" % (self.volume, at // MIB)
