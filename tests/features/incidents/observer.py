# SPDX-License-Identifier: Apache-2.0
"""Times the silences of guests from outside, by their consoles and /proc, and compares Kedge's records with them.

A busy machine must not look like a wrong record. A QEMU that may execute but prints nothing is evidence of nothing,
and a disagreement counts only for the time in which the observer was looking and no kedged waited for a CPU or a disk.
"""
import collections
import contextlib
import datetime
import itertools
import math
import os
import pathlib
import re
import threading
import time

import life_faults
import processes
import stand_ins

INTERVAL_S = 0.1
TOLERANCE_S = 2
BEAT_S = 1  # a guest that works prints more often
REPORT_S = 3  # a node needs at most this long to report what it has seen
STALL_S = 5  # a shorter wait for a disk is no interruption
BLINK_S = 0.5  # a shorter freeze can fall between two samples, and its node reports the thaw a little late
STEADY = 40  # samples
VERDICT_EVERY_S = 3
LINE = re.compile(rb"boot=([0-9a-f]{8}) (\w+)=")
SHUTDOWN = re.compile(r"^(\S+) info vm (\S+): ACPI shutdown requested", re.MULTILINE)
UP, QUIET, BLOCKED, FROZEN, GONE = "up", "quiet", "blocked", "frozen", "gone"
# How long a guest may be silent under "All is well": a start or a stall has a minute, and a boot five.
PATIENCE_S = {QUIET: 300, BLOCKED: 10, FROZEN: 10, GONE: 60}

# @weight: the seconds that it counts for. @boot and @node are those of the guest's last output.
Sample = collections.namedtuple("Sample", "time weight state boot node")


def seconds_of(text):
    return datetime.datetime.fromisoformat(text).timestamp() if text else math.inf


def clock(seconds):
    return time.strftime("%T", time.gmtime(seconds)) + f"{seconds % 1:.3f}"[1:3] if seconds < math.inf else "now"


class Record:
    def __init__(self, row):
        self.row, self.start, self.end = row, seconds_of(row["start"]), seconds_of(row["end"])
        self.latest_start = self.start + row["uncertainty_ms"] / 1000

    def __repr__(self):
        return (f"{self.row['cause']} {clock(self.start)}+{self.row['uncertainty_ms']}ms to {clock(self.end)} "
                f"({self.row['from']} to {self.row['to']}, ended by {self.row['ended_by']})")


def interruptions(node):
    """All that @node has in its own state, oldest first."""
    listed = stand_ins.call(node, "incident.list", planned=True, limit=1000, stale=True)["incidents"]
    shown = [stand_ins.call(node, "incident.show", id=x["id"], stale=True)["incident"] for x in listed]
    return sorted(({**row, "incident": x["id"], "duration_ms": row["end"] and row["duration_ms"]}
                   for x in shown for row in x["interruptions"]),
                  key=lambda row: (row["start"], seconds_of(row["end"])))


def stretches(samples, condition, longer_than=TOLERANCE_S):
    runs = (list(run) for holds, run in itertools.groupby(samples, condition) if holds)
    return [run for run in runs if sum(sample.weight for sample in run) > longer_than]


def span(run):
    return f"{clock(run[0].time)} to {clock(run[-1].time)}"


class Comparison:
    """Of one VM. @blind has the times at which each node could not report, and @shutdowns those of the requests."""

    def __init__(self, samples, records, blind, shutdowns=()):
        self.samples, self.records, self.blind, self.shutdowns = samples, records, blind, shutdowns

    def was_stopped_in_boot(self, run):
        """Such a guest never counts as up, however long it takes to react."""
        began = max((s.time for s in self.samples if s.state == GONE and s.time < run[0].time),
                    default=self.samples[0].time - TOLERANCE_S)  # the request may precede the first sample
        return any(began <= at <= run[0].time + TOLERANCE_S for at in self.shutdowns)

    def was_blind(self, node, first, last):
        return any(first <= at <= last for at in self.blind.get(node, ()))

    def is_near(self, record, first, last):
        first, last = (record.end, first) if record.end < first else (last, record.start)
        return first >= last or sum(s.weight for s in self.samples if first < s.time < last) <= TOLERANCE_S

    def reboots(self):
        """The last sample before each, and the first one after it."""
        up = [s for s in self.samples if s.state == UP]
        return [(a, b) for a, b in itertools.pairwise(up) if a.boot != b.boot]

    def unrecorded(self):
        def is_missed(s, *states):
            return s.state in states and not any(r.start <= s.time <= r.end for r in self.records)

        for run in (stretches(self.samples, lambda s: is_missed(s, FROZEN, GONE))
                    + stretches(self.samples, lambda s: is_missed(s, BLOCKED), STALL_S + TOLERANCE_S)):
            end = run[-1]  # the report of a freeze is only in memory until just after the thaw
            if end.state == GONE or not self.was_blind(end.node, end.time, end.time + REPORT_S):
                yield f"it was {end.state} from {span(run)} without a record"
        for a, b in self.reboots():
            is_lost = b.time - a.time < TOLERANCE_S and self.was_blind(b.node, a.time, b.time + REPORT_S)
            if not is_lost and not any(self.is_near(r, a.time, b.time) for r in self.records):
                yield f"its reboot from {span([a, b])} has no record"

    def overstated(self, r):
        """A check or the network may respond long after the console. Time that no node saw never counts as up."""
        end = r.end if r.row["ended_by"] not in ("check", "network") else min(r.end, seconds_of(r.row["booted"]))
        for run in stretches(self.samples, lambda s: s.state == UP and r.latest_start <= s.time <= end):
            if not self.was_blind(run[0].node, run[0].time, run[-1].time) and not self.was_stopped_in_boot(run):
                yield f"it was up from {span(run)}, during {r}"

    def is_invented(self, r):
        if r.row["cause"] == "frozen" and sum(s.weight for s in self.samples if r.start <= s.time <= r.end) < BLINK_S:
            return False
        near = [s for s in self.samples if r.start - TOLERANCE_S <= s.time <= r.end + TOLERANCE_S]
        return (not r.row["planned"] and self.samples[0].time < r.start and r.end < self.samples[-1].time
                and {s.state for s in near} == {UP}
                and not any(self.is_near(r, a.time, b.time) for a, b in self.reboots())
                and sum(s.weight for s in near) > TOLERANCE_S)

    def repeated(self):
        for a, b in itertools.pairwise(self.records):
            states = {s.state for s in self.samples if a.latest_start <= s.time <= b.latest_start + TOLERANCE_S}
            if a.end > b.start:
                yield f"{a} overlaps {b}"
            elif a.row["cause"] == b.row["cause"] and not a.row["placed"] and states == {GONE}:
                yield f"one outage is both {a} and {b}"

    def faults(self):
        yield from self.unrecorded()
        yield from self.repeated()
        for r in self.records:
            yield from self.overstated(r)
            if self.is_invented(r):
                yield f"it was never silent for {r}"

    def describe(self):
        runs = [list(run) for _, run in itertools.groupby(self.samples, lambda s: (s.state, s.boot))]
        lines = [(run[0].time, f"seen: {run[0].state} {span(run)}, {run[0].node}") for run in runs]
        return [text for _, text in sorted(lines + [(r.start, f"RECORD: {r}") for r in self.records])]


def false_all_clears(samples, all_clears):
    """@all_clears has the times at which the status had neither an alert nor this VM as stopped or not up."""
    for run in stretches(samples, lambda s: s.state != UP):
        for at in all_clears:
            before = [s for s in run if s.time <= at]
            if at <= run[-1].time and sum(s.weight / PATIENCE_S[s.state] for s in before) > 1:
                yield f"all was well at {clock(at)}, although it was silent from {span(run)}"
                break


def disagreements(node):
    """The report, the metrics and the incidents must give the same downtime, for VMs that are up."""
    now = time.time()
    month = datetime.datetime.fromtimestamp(now, datetime.UTC).replace(day=1, hour=0, minute=0, second=0).timestamp()
    rows, metrics = interruptions(node), stand_ins.call(node, "metrics")["text"]
    for account in stand_ins.call(node, "availability.report", stale=True)["rows"]:
        own = [Record(row) for row in rows if row["uuid"] == account["uuid"] and not row["planned"]]
        if account["deleted"] or any(r.end == math.inf or r.start < month for r in own):
            continue
        figures = [sum(r.end - r.start for r in own)] + [
            float(value) for value in re.findall(
                rf'^kedge_vm_(?:month|recorded)_downtime_seconds{{vm="{account["vm"]}"}} (\S+)', metrics, re.MULTILINE)]
        if len(own) != account["interruptions"] or any(abs(f - account["downtime_sec"]) > 0.1 for f in figures):
            yield f"vm {account['vm']}: the report has {account}, but the incidents and the metrics have {figures}"


class Guest:
    def __init__(self):
        self.samples, self.name, self.boot, self.node, self.heard, self.beat = [], None, None, None, 0, b"count"
        self.printed, self.names = 0, set()

    def hear(self, text, node, at):
        """A guest with a disk is up only while it writes: its counter continues when the disk stalls."""
        for boot, what in LINE.findall(text):
            self.printed, self.beat = at, b"wrote" if what == b"found" else self.beat
            if what == self.beat:
                self.boot, self.node, self.heard = boot, node, at

    def note(self, now, weight, states):
        if states - set(processes.STOPPED):
            is_waiting = self.heard and now - self.printed < BEAT_S
            state = UP if now - self.heard < BEAT_S else BLOCKED if is_waiting else QUIET
        else:
            state, self.heard = FROZEN if states else GONE, 0
        if self.boot:
            self.samples.append(Sample(now, weight, state, self.boot, self.node))


class Observer:
    """Samples in a thread of its own, as long as its context lasts. Guests are identified by their UUID."""

    def __init__(self, cluster, hosts):
        self.c, self.nodes = cluster, [cluster.node(i) for i in hosts]
        self.guests, self.blind = collections.defaultdict(Guest), collections.defaultdict(list)
        self.cut_off = set()  # the test names the nodes that it keeps from a quorum
        self._qemus, self._offsets, self._waited = {}, {}, {}
        self._since = 0  # what is older has been checked
        self._ends = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._all_clears = collections.defaultdict(list)  # by UUID
        self._asker = threading.Thread(target=self._ask, daemon=True)

    def __enter__(self):
        self._thread.start()
        self._asker.start()
        return self

    def __exit__(self, *_):
        self._ends.set()
        self._thread.join()

    def _run(self):
        now = time.time()
        while not self._ends.wait(INTERVAL_S):
            before, now, states = now, time.time(), collections.defaultdict(set)
            weight = min(now - before, 2 * INTERVAL_S) - max(self._delay_of(node, now) for node in self.nodes)
            for node in self.nodes:
                for pid in life_faults.qemu_pids(node):
                    self._look_at(node, pid, states)
            for uuid, guest in self.guests.items():
                guest.note(now, max(weight, 0), states[uuid])

    def _ask(self):
        """A node that is stopped or lacks a leader holds this thread up, and has no verdict meanwhile."""
        for node in itertools.cycle(self.nodes):
            if self._ends.wait(VERDICT_EVERY_S):
                return
            with contextlib.suppress(Exception):
                began, status = time.time(), stand_ins.call(node, "status")
                for vm in [] if status["alerts"] else status["vms"]:
                    if vm["want"] == "running" and vm.get("guest") not in ("booting", "not-responding"):
                        self._all_clears[vm["uuid"]].append(began)

    def _delay_of(self, node, now):
        """The seconds for which the machine has held up its kedged since the last sample."""
        pid = getattr(node.kedged, "pid", 0)
        state, figures = processes.state(pid), processes.read(pid, "schedstat").split()
        if state in processes.STOPPED + processes.GONE or node.name in self.cut_off:
            self.blind[node.name].append(now)
        before, self._waited[pid] = self._waited.get(pid, 0), int(figures[1]) / 1e9 if figures else 0
        return INTERVAL_S if state == "D" else max(self._waited[pid] - before, 0)

    def _look_at(self, node, pid, states):
        p = self._qemus.pop(pid, None) or processes.look_at(pid)
        if not p or not p.guest or not p.is_below(node.dir) or p.is_prepared(node.dir):
            return
        uuid, state = p.argv[p.argv.index("-uuid") + 1], processes.state(pid)
        if state in processes.GONE:
            return
        self._qemus[pid], self.guests[uuid].name = p, p.guest
        self.guests[uuid].names.add(p.guest)
        states[uuid].add(state)
        with contextlib.suppress(FileNotFoundError), open(node.console_log(p.guest), "rb") as console:
            status = os.fstat(console.fileno())
            console.seek(min(self._offsets.get(pid, math.inf), status.st_size))
            text, _, unfinished = console.read().rpartition(b"\n")
            self._offsets[pid] = console.tell() - len(unfinished)
            self.guests[uuid].hear(text, node.name, status.st_mtime)

    def steady_guests(self):
        """Those that have been up for some seconds, under a node that can report."""
        return [g for g in list(self.guests.values()) if len(g.samples) >= STEADY
                and {(s.state, s.boot) for s in g.samples[-STEADY:]} == {(UP, g.boot)}
                and max(self.blind[g.node], default=0) < g.samples[-STEADY].time]

    def comparisons(self, rows, until):
        logs = "".join(pathlib.Path(node.log).read_text(errors="replace") for node in self.nodes)
        shutdowns = SHUTDOWN.findall(logs)
        for uuid, guest in list(self.guests.items()):
            records = [Record(row) for row in rows if row["uuid"] == uuid]
            if records and records[0].row["deleted"]:  # its last stop is shown only until the deletion
                max(records, key=lambda r: (r.start, r.end)).end = math.inf
            # A VM's records begin with the report of its first boot.
            first = stretches(guest.samples[:], lambda s: s.state not in (FROZEN, GONE))[:1]
            samples = [s for run in first for s in guest.samples[:] if max(run[0].time, self._since) <= s.time < until]
            if samples:
                yield guest.name, Comparison(samples, [r for r in records if r.end >= samples[0].time], self.blind,
                                             [seconds_of(at) for at, name in shutdowns if name in guest.names])

    def check(self):
        """Call it on a healed site. Returns the records that were compared, by cause."""
        assert self._thread.is_alive(), "the observer is dead"
        found, until, causes = [], time.time(), collections.Counter()

        def agrees():
            rows, *others = map(interruptions, self.nodes)
            found[:] = [f"the nodes differ in {[row for row in rows + other if (row in rows) != (row in other)]}"
                        for other in others if other != rows]
            causes.clear()
            for name, comparison in self.comparisons(rows, until):
                causes.update(r.row["cause"] for r in comparison.records if r.start >= self._since)
                if faults := [f"vm {name}: {fault}" for fault in comparison.faults()]:
                    found.extend(faults + comparison.describe())
            for uuid, guest in list(self.guests.items()):
                stops = [Record(row) for row in rows if row["uuid"] == uuid and row["cause"] == "stop"]
                wanted = [s for s in guest.samples[:] if self._since <= s.time
                          and not any(r.start <= s.time <= r.end for r in stops)]
                found.extend(f"vm {guest.name}: {text}" for text in false_all_clears(wanted, self._all_clears[uuid][:]))
            found.extend(disagreements(self.nodes[0]))
            return not found

        try:
            self.c.wait_within(agrees, 30, "the records agree with the observer", poll=1)
        finally:
            print("".join(f"    {line}\n" for line in found), end="", flush=True)
        self._since = until
        return causes
