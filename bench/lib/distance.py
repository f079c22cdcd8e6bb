# SPDX-License-Identifier: Apache-2.0
"""What an fsync after each write costs where the replicas are some way apart: a relay holds all that goes between them for
a while, in either direction. TCP's own reaction to distance is not in it."""
import collections
import multiprocessing
import socket
import statistics
import threading
import time

import measure
import servers

ONE_WAY_S = 0.002
ROW = ["--rw=randwrite", "--bs=4k", "--iodepth=1"]
SYNCED = ROW + ["--fsync=1"]


def carry(source, sink, delay):
    """All of @source to @sink, each piece @delay seconds after it came."""
    pieces, there = collections.deque(), threading.Condition()

    def send():
        while True:
            with there:
                there.wait_for(lambda: pieces)
                due, data = pieces.popleft()
            time.sleep(max(0.0, due - time.monotonic()))
            try:
                if data:
                    sink.sendall(data)
                    continue
                sink.shutdown(socket.SHUT_WR)
            except OSError:
                pass
            return

    threading.Thread(target=send, daemon=True).start()
    data = b"-"
    while data:
        try:
            data = source.recv(1 << 20)
        except OSError:
            data = b""
        with there:
            pieces.append((time.monotonic() + delay, data))
            there.notify()


def relay(listener, target, delay):
    while True:
        near = listener.accept()[0]
        try:
            far = socket.create_connection(target, 5)
        except OSError:
            near.close()
            continue
        far.settimeout(None)
        for a, b in ((near, far), (far, near)):
            a.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=carry, args=(a, b, delay), daemon=True).start()


class Relays:
    """One process for each, so that they do not wait for each other."""

    def __init__(self):
        self.processes = []

    def between(self, address):
        host, port = address.split(":")
        listener = socket.create_server(("127.0.0.1", 0))
        p = multiprocessing.get_context("fork").Process(target=relay, args=(listener, (host, int(port)), ONE_WAY_S),
                                                        daemon=True)
        p.start()
        self.processes.append(p)
        ours = "127.0.0.1:%d" % listener.getsockname()[1]
        listener.close()
        return ours

    def close(self):
        for p in self.processes:
            p.kill()
            p.join()


def mean(side, row, args):
    found = measure.fio(side.where(), row, args.size, args.seconds).mean_us
    if isinstance(side, servers.Mirror):
        side.check()
    return found


def run(args, folder, tools):
    print("distance: %.0f ms one way between two replicas; 4 KiB random writes, depth 1, mean of a write (and its fsync)" % (
        1000 * ONE_WAY_S))
    relays, opened = Relays(), {}
    try:
        opened["kedge-vol"] = servers.Kedge(args.size, 2, (), relays.between)
        for cache in ("none", "directsync"):
            opened["mirror, target " + cache] = servers.Mirror(folder, tools, args.size, cache, "native", relays.between)
        seen = {row: measure.in_turn(args.rounds, opened, lambda s, flags=flags: mean(s, flags, args))
                for row, flags in (("a write", ROW), ("and its fsync", SYNCED))}
    finally:
        for s in opened.values():
            s.close()
        relays.close()
    for row, sides in seen.items():
        for side, means in sides.items():
            trips = statistics.median(means) / 2e6 / ONE_WAY_S
            print("    %-16s%-28s%20s us   %.2f round trips" % (row, side, measure.spread(means), trips), flush=True)
    return seen
