# SPDX-License-Identifier: Apache-2.0
"""Clients for the volumes of the reference site, and the evidence that they have disturbed nothing."""
import concurrent.futures
import contextlib
import json
import re
import subprocess
import threading
import time

import exits
import harness
from reference_site import DEADLINE

PAGE = 4096


def job(uri, **options):
    """The arguments of one fio job."""
    return ["--name=job", "--ioengine=nbd", "--uri=" + uri, *("--%s=%s" % option for option in options.items())]


def copy(uri, seconds, bs="4m", **options):
    """QEMU keeps 16 requests in flight."""
    return job(uri, rw="write", bs=bs, iodepth=16, time_based=1, runtime="%dms" % (1000 * seconds), end_fsync=1,
               **options)


def checkpoint(uri, mib):
    return job(uri, rw="randwrite", bs="8k", iodepth=16, io_size="%dm" % mib, end_fsync=1)


def fio(*jobs, seconds=3 * DEADLINE):
    """Runs them simultaneously, and returns their reports."""
    done = subprocess.run(["fio", "--thread", "--output-format=json", *sum(jobs, [])], capture_output=True, text=True,
                          timeout=seconds, check=False)
    assert done.returncode == 0, "fio: exit code %d: %s" % (done.returncode, done.stderr[-1000:])
    return json.loads(done.stdout[done.stdout.index("{"):])["jobs"]


def flush(c, i, name):
    with c.client(i, name) as client:
        client.flush()


def in_background(function, *args):
    """A future whose thread does not keep a failed test from ending."""
    def run():
        try:
            future.set_result(function(*args))
        except Exception as e:
            future.set_exception(e)

    future = concurrent.futures.Future()
    threading.Thread(target=run, daemon=True).start()
    return future


class Database:
    """Writes and flushes numbered pages, one after the other. It never reconnects, and overwrites nothing."""

    PAUSE_S = 0.05

    def __init__(self, c, i, name):
        self.c, self.name = c, name
        self.acknowledged, self.longest = 0, 0.0
        self._ends = threading.Event()
        self.ended = in_background(self._run, c.client(i, name))

    def _page(self, n):
        return (b"%s %d\n" % (self.name.encode(), n) * PAGE)[:PAGE]

    def _run(self, client):
        with client:
            while not self._ends.wait(self.PAUSE_S):
                began = time.monotonic()
                client.write(self.acknowledged * PAGE, self._page(self.acknowledged))
                self.acknowledged += 1
                client.flush()
                self.longest = max(self.longest, time.monotonic() - began)

    def continues(self):
        goal = self.acknowledged + 3
        self.c.wait_for(lambda: self.ended.done() or self.acknowledged >= goal, DEADLINE, self.name + " commits")
        assert not self.ended.done(), "%s has failed: %r" % (self.name, self.ended.exception())

    def stop(self):
        self._ends.set()
        self.ended.result(DEADLINE)

    def read_back(self, i):
        with self.c.client(i, self.name) as client:
            lost = [n for n in range(self.acknowledged) if client.read(n * PAGE, PAGE) != self._page(n)]
        assert not lost, "%s has lost %d of %d writes: %s" % (self.name, len(lost), self.acknowledged, lost[:10])


class Watch:
    """What has happened to a cluster since this was created."""

    def __init__(self, c):
        self.c, self.began = c, time.monotonic()
        self._terms = self._read_terms()
        self._last_event = c.kedge(1, "events")["events"][-1]["id"]
        self._drops = {}

    def _read_terms(self):
        return max(self.c.status(node.number, stale=True)["term"] for node in self.c.nodes)

    def drops(self):
        """Call it at least once in 1000 events."""
        for event in self.c.kedge(1, "events", "--limit", "1000")["events"]:
            if event["id"] > self._last_event and event["kind"] == "volume" and "is out of sync" in event["text"]:
                self._drops[event["id"]] = "%(time)s %(object)s: %(text)s" % event
        return list(self._drops.values())

    def elections(self):
        term = self._read_terms()
        return ["the term has risen from %d to %d" % (self._terms, term)] if term != self._terms else []

    def freezes(self):
        return ["%s was frozen on %s after %.1f s" % (vm, node, at - self.began)
                for at, vm, node in list(self.c.witness.freezes) if at > self.began]

    def check(self, *more):
        assert_none(self.c, [*self.drops(), *self.elections(), *self.freezes(), *more])


def assert_none(c, findings):
    if findings:
        logs = ["%s: %s" % (node.name, line) for node in c.nodes
                for line in exits.log_lines(node, " (warning|error) ")[-10:]]
        raise AssertionError("\n".join(["%d findings:" % len(findings), *findings[:20], *logs]))


@contextlib.contextmanager
def undisturbed(c):
    watch = Watch(c)
    yield
    watch.check()


def expired_leases(c):
    """Since the agents started. Metrics are sampled, so this waits for samples that have seen a new change."""
    def current(node):
        text = c.command(node.number, "metrics").stdout
        values = dict(re.findall(r'kedge_node_(\w+){node="%s"} (\d+)' % node.name, text))
        return int(values["applied_index"]) >= applied and values["lease_expirations_total"]

    c.wait_for(lambda: c.token(1), DEADLINE, "a change is committed")
    applied = c.status(1)["applied"]
    counts = {node.name: c.wait_for(lambda node=node: current(node), DEADLINE, "new metrics", 2 * harness.POLL_S)
              for node in c.nodes}
    return ["expired leases on %s: %s" % item for item in counts.items() if item[1] != "0"]
