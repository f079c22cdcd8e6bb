# SPDX-License-Identifier: Apache-2.0
"""Stops the service thread of a real kedged with ptrace, while its core loop keeps running."""
import contextlib
import ctypes
import os
import pathlib
import time

SEIZE, INTERRUPT, SYSCALL, DETACH, WAIT_ALL = 0x4206, 0x4207, 24, 17, 0x40000000
EPOLL_WAITS = {"x86_64": ("232", "281"), "aarch64": ("22",)}[os.uname().machine]
libc = ctypes.CDLL(None, use_errno=True)


def ptrace(request, thread):
    if libc.ptrace(request, thread, None, None) < 0:
        raise OSError(ctypes.get_errno(), "ptrace")


@contextlib.contextmanager
def service(pid):
    """It is stopped as if a handler had just taken that long, at a point where it holds no lock of the C library."""
    task = next(comm.parent for comm in pathlib.Path("/proc/%d/task" % pid).glob("*/comm")
                if name_in(comm) == "service")
    thread = int(task.name)
    while True:
        ptrace(SEIZE, thread)
        ptrace(INTERRUPT, thread)
        os.waitpid(thread, WAIT_ALL)
        if (task / "syscall").read_text().split()[0] in EPOLL_WAITS:
            break
        ptrace(DETACH, thread)
        time.sleep(0.01)
    while True:  # the interrupted call fails, so continue to the entry of the next one
        ptrace(SYSCALL, thread)
        os.waitpid(thread, WAIT_ALL)
        if (task / "syscall").read_text().split()[0] in EPOLL_WAITS:
            break
    try:
        yield thread
    finally:
        with contextlib.suppress(ProcessLookupError):
            ptrace(DETACH, thread)


def name_in(comm):
    with contextlib.suppress(OSError):  # a worker has ended
        return comm.read_text().strip()


def has_ended(thread):
    """Its process can only exit or re-execute once this has collected the thread."""
    return os.waitpid(thread, WAIT_ALL | os.WNOHANG)[0] != 0
