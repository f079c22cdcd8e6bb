# SPDX-License-Identifier: Apache-2.0
"""Takes marks of real engines as kedged does, and reads their views with libnbd."""
import collections
import errno
import io
import os
import random
import socket
import sys

import nbd

from engines import timeout_for

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster"))
import rpc  # noqa: E402

BLOCK = 64 << 10
PIECE = 4 << 20
WANTED, UNCHANGED, ZEROES = 0, nbd.STATE_HOLE, nbd.STATE_HOLE | nbd.STATE_ZERO
VIEW, MARKED, VIEW_BROKEN = 17, 18, 20  # proto/engine.h

Base = collections.namedtuple("Base", "size since fork cold", defaults=(0, 0, 0, 0))


class Refused(OSError):
    """The engine did not take the mark."""


class View:
    def __init__(self, sock, fields):
        self.base, self.is_full = Base(*fields[:4]), fields[4]
        self.nbd = nbd.NBD()
        self.nbd.add_meta_context(nbd.CONTEXT_BASE_ALLOCATION)
        self.nbd.connect_socket(sock.detach())

    def extents(self):
        """(offset, length, state) for the whole view."""
        found, at = [], 0

        def note(_context, _offset, entries, _error):
            nonlocal at
            for length, state in zip(entries[::2], entries[1::2]):
                found.append((at, length, state))
                at += length

        while at < self.base.size:
            self.nbd.block_status(min(self.base.size - at, 1 << 30), at, note)
        return found

    def blocks(self, state):
        return [block for at, length, found in self.extents() if found == state
                for block in range(at // BLOCK, -(-(at + length) // BLOCK))]

    def point(self, previous=b""):
        """The content of the disk, given that of the base. Releases what it reads."""
        point = bytearray(b"" if self.is_full else previous).ljust(self.base.size, b"\0")
        for start, length, state in self.extents():
            if state == ZEROES:
                point[start:start + length] = bytes(length)
            for at in range(start, start + length, PIECE) if state == WANTED else ():
                n = min(PIECE, start + length - at)
                point[at:at + n] = self.nbd.pread(n, at)
                self.nbd.trim(n, at)
        return point


class Mark:
    """Takes a mark of @disks, a list of (name, base), on @node. It is tried again while the engine says EAGAIN."""

    def __init__(self, engines, node, disks, chunk=BLOCK, idle_us=0, places=""):
        self.views, self.places, self.sockets = [], places, []
        self.control = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.control.settimeout(timeout_for(60))
        self.control.connect(engines.dir(node) + "/run/vol.sock")
        for _ in range(6):
            error, text = self._attempt([(engines.row(name)["id"], base) for name, base in disks], chunk, idle_us)
            if error != errno.EAGAIN:
                break
        if error:
            self.close()
            raise Refused(error, text)

    def _attempt(self, disks, chunk, idle_us):
        self.id = int.from_bytes(random.randbytes(8), "big") | 1
        pairs = [socket.socketpair() for _ in disks]
        try:
            for (volume, base), (_, theirs) in zip(disks, pairs):
                request = [1, VIEW, self.id, len(disks), 0, volume, chunk, *base, idle_us, False, self.places]
                socket.send_fds(self.control, [rpc.pack(request)], [theirs.fileno()])
                theirs.close()
            error, text, self.held_us, viewed = self._receive(MARKED)
            read = io.BytesIO(viewed).read
            if not error and self.places:
                self.sockets = [ours.dup() for ours, _ in pairs]
            elif not error:
                self.views = [View(ours, rpc.unpack(read)[2:]) for ours, _ in pairs]
            return error, text
        finally:
            for ours, theirs in pairs:
                ours.close()
                theirs.close()

    def _receive(self, kind):
        while True:
            datagram = self.control.recv(1 << 16)
            if not datagram:
                self.close()
                raise ConnectionError("the engine closed the connection")
            message = rpc.unpack(io.BytesIO(datagram).read)
            if message[1:3] == [kind, self.id]:
                return message[3:]

    def why_broken(self):
        """Waits until a view breaks."""
        return self._receive(VIEW_BROKEN)[0]

    def close(self):
        for view in self.views:
            view.nbd = None
        self.control.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
