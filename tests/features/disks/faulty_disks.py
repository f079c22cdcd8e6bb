# SPDX-License-Identifier: Apache-2.0
"""Nodes whose whole data directories are on disks that decay, fill up, die, and lose unsynced writes in a power cut.

The disks are images on a Btrfs in memory, whose checksums make single sectors unreadable (bad_sectors.py).
"""
import contextlib
import errno
import fcntl
import os
import pathlib
import re
import shutil
import signal
import struct
import subprocess
import threading

import bad_sectors
import exits
import harness
import processes
import stand_ins
import update_hosts
from bad_sectors import SECTOR

POOL = "hdd"
LAYOUTS = {1: {"": "ext4", "/volumes": "xfs", "/pools/" + POOL: "ext4"},
           2: {"": "xfs", "/pools/" + POOL: "xfs"},
           3: {"": "ext4", "/volumes": "ext4", "/pools/" + POOL: "xfs"}}
FIEMAP, FIEMAP_SYNC, EXTENT_LAST, EXTENT_SHARED = 0xC020660B, 1, 0x1, 0x2000
SHUTDOWN, WITHOUT_LOG_FLUSH = 0x8004587D, 2
EXTENTS_MAX = 4096
MIB = 1 << 20
# P7: kedged aborts if its state fails, or gets SIGBUS where SQLite has mapped a file.
PLANNED_EXIT = re.compile(r"state database: (disk I/O|database disk image|file is not|wrong checksum).*\n"
                          r"(.*\n)??kedged crashed|kedged crashed(.*\n){3,4}.*libsqlite3")


def run(*argv):
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL)


def sectors_of(file):
    """The address on the disk for the offset of each written sector."""
    request = bytearray(struct.pack("QQIIII", 0, 1 << 40, FIEMAP_SYNC, 0, EXTENTS_MAX, 0) + bytes(56 * EXTENTS_MAX))
    fcntl.ioctl(file, FIEMAP, request)
    count, size = struct.unpack_from("I", request, 20)[0], os.fstat(file.fileno()).st_size
    return {offset + at: address + at
            for offset, address, length, flags in struct.iter_unpack("QQQ16xI12x", request[32:32 + 56 * count])
            if not flags & ~(EXTENT_LAST | EXTENT_SHARED) for at in range(0, min(length, size - offset), SECTOR)}


def files_below(directory):
    paths = (os.path.join(parent, name) for parent, _, names in os.walk(directory) for name in names)
    return [path for path in paths if os.path.isfile(path) and not os.path.islink(path)]


def fill(filler):
    with open(filler, "ab", buffering=0) as f:
        for step in max(MIB, shutil.disk_usage(filler).free - 16 * MIB), MIB, SECTOR:
            try:
                while True:
                    os.posix_fallocate(f.fileno(), filler.stat().st_size, step)
            except OSError as e:
                assert e.errno == errno.ENOSPC, e


class Disk:
    def __init__(self, home, path, kind):
        self.image, self.path, self.filler = home + "/volumes/image", path, pathlib.Path(path, "filler")
        os.makedirs(home + "/volumes")
        run("truncate", "-s", "3G", home + "/btrfs")
        run("mkfs.btrfs", "-q", "--mixed", home + "/btrfs")
        run("mount", "-o", "loop,discard", home + "/btrfs", home + "/volumes")
        run("truncate", "-s", "1G", self.image)
        run("mkfs." + kind, "-q", self.image)
        self.mount()

    def mount(self):
        os.makedirs(self.path, exist_ok=True)
        run("mount", "-o", "loop,discard", self.image, self.path)
        run("sync", "-f", os.path.dirname(self.path))

    def die(self):
        """Everything returns EIO until the next mount, and what was not synced is lost."""
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:  # it may be dead already
            fd = os.open(self.path, os.O_RDONLY)
            stack.callback(os.close, fd)
            fcntl.ioctl(fd, SHUTDOWN, struct.pack("I", WITHOUT_LOG_FLUSH))

    def fill(self):
        fill(self.filler)

    def overwrite(self, address, data):
        """Below the file system: no timestamp changes, and all files that share the block are affected."""
        with open(self.image, "r+b", buffering=0) as f:
            os.pwrite(f.fileno(), data, address)

    def flip(self, address, bit):
        sector = bad_sectors.read(self.image, address - address % SECTOR)
        if sector:
            self.overwrite(address, bytes([sector[address % SECTOR] ^ 1 << bit]))

    def make_unreadable(self, address):
        """Until it is written again."""
        self.overwrite(address, os.urandom(SECTOR))
        with contextlib.suppress(AssertionError):  # that has happened already
            bad_sectors.spoil(self.image, address)

    def drop_cache(self):
        for path in files_below(self.path):
            with contextlib.suppress(FileNotFoundError), open(path, "rb") as f:
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Cluster(update_hosts.Cluster, stand_ins.Cluster):
    def __init__(self, name):
        self.disks, self.power_lock, self.is_closed = {}, threading.RLock(), threading.Event()
        super().__init__(len(LAYOUTS), name=name)
        threading.Thread(target=self.supervise, daemon=True).start()

    def form(self):
        run("mount", "--mkdir", "-t", "tmpfs", "none", self.root + "/disks")
        for i, layout in LAYOUTS.items():
            self.disks[i] = [Disk("%s/disks/%d-%d" % (self.root, i, k), self.node(i).dir + place, kind)
                             for k, (place, kind) in enumerate(layout.items())]
            pool = pathlib.Path(self.disks[i][-1].path)
            (pool / "volumes").mkdir()
            (pool / "kedge-pool").write_text(POOL + "\n", "utf-8")
            run("sync", "-f", pool)
        super().form()

    def configure(self, i):
        harness.Cluster.configure(self, i)
        harness.set_option(self.node(i).dir + "/kedge.conf", "volumes", "scrub-rate", "unlimited")

    def supervise(self):
        """As systemd does. The stand-in hypervisor adopts no guests, so they end with their kedged."""
        while not self.is_closed.wait(1):
            with self.power_lock:
                for node in self.nodes:
                    if not (node.is_running or node.number in self.off or self.is_closed.is_set()):
                        for guest in processes.below(node.dir):
                            if guest.guest:
                                processes.send(guest.pid, signal.SIGKILL)
                        self.start(node.number)

    def disk_of(self, i, path):
        return next(disk for disk in reversed(self.disks[i]) if path.startswith(disk.path + "/"))

    def obey(self, i, action):
        with self.power_lock:
            super().obey(i, action)

    def power_cut(self, i):
        with self.power_lock:
            self.cut(i)
            for disk in reversed(self.disks[i]):
                disk.die()
            run("umount", "--lazy", self.node(i).dir)
            os.rmdir(self.node(i).dir)  # which unmounts it in the namespaces of the other nodes too
            for disk in self.disks[i]:
                self.wait_for(lambda disk=disk: not subprocess.check_output(["losetup", "-j", disk.image]), 60,
                              "the disk is released")
                disk.mount()

    def reinstall(self, i):
        """The node is off. Only its data disks keep their content."""
        for entry in pathlib.Path(self.node(i).dir).iterdir():
            if entry.name != "pools" and not entry.is_mount():
                run("rm", "-r", entry)

    def swap_pools(self, *pair):
        """Both nodes lose power."""
        with self.power_lock:
            for i in pair:
                self.power_cut(i)
            first, second = (self.disks[i][-1] for i in pair)
            for disk in first, second:
                run("umount", disk.path)
            first.image, second.image = second.image, first.image
            for disk in first, second:
                disk.mount()
            for i in pair:
                self.power_on(i)

    def describe(self):
        jobs = self.command(min(set(LAYOUTS) - self.off), "job", "ls", check=False).stdout
        return super().describe() + "\n" + "\n".join(line for line in jobs.splitlines() if " done " not in line)

    def grave_faults(self):
        logs = [PLANNED_EXIT.sub("", pathlib.Path(node.log).read_text("utf-8", "replace"))
                for node in self.nodes if node.kedged]
        return self.witness.violations + [line for log in logs for line in log.splitlines()
                                          if re.search(exits.CRASH, line)]

    def close(self):
        with self.power_lock:
            self.is_closed.set()
        super().close()
