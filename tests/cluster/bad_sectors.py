# SPDX-License-Identifier: Apache-2.0
"""Unreadable sectors for tests: Btrfs returns EIO for data whose checksum is wrong, until it is overwritten."""
import contextlib
import mmap
import os
import subprocess
import unittest

SECTOR = 4096


def mount(case, directory, *options):
    """Put the replicas of the node in @directory on Btrfs until the end of @case."""
    image, volumes = directory + "/btrfs", directory + "/volumes"
    with open(image, "wb") as f:
        f.truncate(160 << 20)
    os.makedirs(volumes, exist_ok=True)
    subprocess.run(["mkfs.btrfs", "-q", "--mixed", image], check=True, capture_output=True)
    argv = ["mount", "-o", ",".join(["loop", *options]), image, volumes]
    if subprocess.run(argv, check=False, capture_output=True).returncode:
        raise unittest.SkipTest("this kernel cannot mount Btrfs")
    case.addCleanup(subprocess.run, ["umount", "--lazy", volumes], check=False)


def read(data, offset):
    """A sector of a replica's file @data, from the disk; None if it is unreadable."""
    with open(data, "rb", buffering=0) as f:
        os.fsync(f.fileno())
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        try:
            return os.pread(f.fileno(), SECTOR, offset)
        except OSError:
            return None


def allocated_sectors(fd):
    end = 0
    with contextlib.suppress(OSError):  # ENXIO behind the last one
        while True:
            start = os.lseek(fd, end, os.SEEK_DATA)
            end = os.lseek(fd, start, os.SEEK_HOLE)
            yield from range(start, end, SECTOR)


def spoil(data, offset):
    """The content of the sector must be unique."""
    content = read(data, offset)
    with open(data.rsplit("/volumes/", 1)[0] + "/btrfs", "r+b") as f, mmap.mmap(f.fileno(), 0) as image:
        for at in allocated_sectors(f.fileno()):
            if image[at:at + len(content)] == content:
                image[at] ^= 1
    assert read(data, offset) is None, "the sector is still readable"
