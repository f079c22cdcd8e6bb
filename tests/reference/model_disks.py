# SPDX-License-Identifier: Apache-2.0
"""ext4 on a block device with the speed of a real disk. Its content is sparse, and in memory.

The server ends with the thread that created the disk. All I/O then fails, so nothing stays blocked, and the loop device
detaches itself when it is unmounted.
"""
import collections
import contextlib
import ctypes
import errno
import fcntl
import os
import pathlib
import signal
import struct
import subprocess

import engines
import harness

Speed = collections.namedtuple("Speed", "mb_per_s seek_us flush_us")
Counts = collections.namedtuple("Counts", "flushes seeks read written")
SSD = Speed(500, 0, 3000)
HDD = Speed(150, 5000, 8000)
UNLIMITED = Speed(0, 0, 0)

LOOP_CTL_GET_FREE, LOOP_CONFIGURE, AUTOCLEAR, DIRECT_IO = 0x4C82, 0x4C0A, 4, 16
LOOP_CONFIG = struct.Struct("=II52xI240x")  # the file, the sector size and the flags
MKFS = ("mkfs.ext4 -q -F -m 0 -T largefile -J size=256 -O ^resize_inode,sparse_super2 "
        "-E lazy_itable_init=1,lazy_journal_init=1,nodiscard").split()
MOUNT_OPTIONS = "discard,noinit_itable,no_prefetch_block_bitmaps"  # erasing frees memory, and an idle disk is idle
# The last process of a mount namespace unmounts its file systems, and a server would then wait for itself. So it has a
# namespace of its own, without the mounts of any test.
ISOLATED = ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "sh", "-c",
            'findmnt -rno TARGET | grep "^/tmp/%s" | tac | xargs -r umount -clnq; exec "$0" "$@"' % harness.PREFIX]


def attach(path):
    """An open loop device. losetup would resolve the path in this mount namespace."""
    with open("/dev/loop-control", "rb", 0) as control, open(path, "r+b", 0) as backing:
        while True:
            device = open("/dev/loop%d" % fcntl.ioctl(control, LOOP_CTL_GET_FREE), "r+b", 0)
            try:
                fcntl.ioctl(device, LOOP_CONFIGURE, LOOP_CONFIG.pack(backing.fileno(), 512, AUTOCLEAR | DIRECT_IO))
                return device
            except OSError as e:
                device.close()
                if e.errno != errno.EBUSY:  # another process has taken it
                    raise


class Disk:
    def __init__(self, file, path, size, speed):
        """Mounts it at @path. The harness finds the server by @file, which must be in a cluster's directory."""
        self.path, self.speed = path, speed
        with contextlib.ExitStack() as stack:
            self._server = self._serve(file, size)
            stack.callback(self._end_server)
            self._file = "/proc/%d/root%s" % (self._server.pid, file)
            engines.wait_for(lambda: os.path.getsize(self._file), 30, "model-disk serves " + file)
            self.device = stack.enter_context(attach(self._file)).name
            self._sysfs = pathlib.Path("/sys/block", os.path.basename(self.device))
            self._set_queue(stack, scheduler="mq-deadline", nr_requests=32, rotational=int(speed.seek_us > 0))
            self.mount()
            os.rmdir(path + "/lost+found")
            self.set_speed(speed)
            self._stack = stack.pop_all()

    @staticmethod
    def _serve(file, size):
        assert os.path.exists(harness.BUILD + "/model-disk"), (
            "%s/model-disk is missing: run deploy/install-deps.sh for libfuse3-dev, and then configure and build again"
            % harness.BUILD)
        pathlib.Path(file).touch()
        # conda-forge's Python lacks os.memfd_create().
        with open(ctypes.CDLL(None).memfd_create(b"disk", 0), "r+b") as content:
            content.truncate(size)
            backing, fds = "/proc/self/fd/%d" % content.fileno(), [content.fileno()]
            subprocess.run([*MKFS, backing], pass_fds=fds, check=True)
            server = subprocess.Popen([*ISOLATED, harness.BUILD + "/model-disk", backing, file], pass_fds=fds, cwd="/",
                                      stdin=subprocess.DEVNULL, start_new_session=True)
        harness.prioritize(server.pid)
        return server

    def _set_queue(self, stack, **settings):
        """They would outlast this use of the loop device."""
        for name, value in settings.items():
            setting = self._sysfs / "queue" / name
            stack.callback(setting.write_text, setting.read_text().split("[")[-1].split("]")[0])
            setting.write_text(str(value))

    def _end_server(self):
        self._server.kill()
        self._server.wait()

    def mount(self):
        os.makedirs(self.path, exist_ok=True)
        subprocess.run(["mount", "-t", "ext4", "-o", MOUNT_OPTIONS, self.device, self.path], check=True)

    def set_speed(self, speed):
        os.setxattr(self._file, "user.speed", b"%d %d %d" % speed)

    def counts(self):
        """Blocks while the disk hangs."""
        return Counts(*map(int, os.getxattr(self._file, "user.counts").split()))

    def in_flight(self):
        return sum(map(int, (self._sysfs / "inflight").read_text().split()))

    @contextlib.contextmanager
    def at_speed(self, speed):
        self.set_speed(speed)
        try:
            yield
        finally:
            self.set_speed(self.speed)

    def slowed(self, times):
        mb_per_s, seek_us, flush_us = self.speed
        return self.at_speed(Speed(max(mb_per_s // times, 1), seek_us * times, flush_us * times))

    @contextlib.contextmanager
    def hung(self):
        self._server.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._server.send_signal(signal.SIGCONT)

    def close(self):
        """The harness unmounts it."""
        self._end_server()
        self._stack.close()
