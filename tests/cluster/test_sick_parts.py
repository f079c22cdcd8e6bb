#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A cable or a disk of one node fails slowly. Kedge names that part, spares the healthy node, and loses no write (P3).

KEDGE_SICK_ROUNDS   rounds of the class Rounds, such as `loss,flush:400:peer:leader`. After a fault's name come, in any
                    order, its amount, `primary` or `peer`, and `leader` or `follower`. The seed chooses the rest.
KEDGE_SICK_LOAD_S   the duration of the class HeavyLoad, by default half an hour
"""
import collections
import http.server
import itertools
import json
import os
import random
import threading
import time
import unittest

import disks
import harness
import stand_in
import traffic
from sick_site import DEADLINE, DISK_ALERTS, LINK_ALERTS, NODES, Database, Site, log, other
import workloads  # sick_site has added its directory to the path

NORMAL_S = 30  # of load before a fault, from which Kedge may learn
ALERT_S = 120
BLAME_S = 10  # after the right alert, in which a wrong one may follow
CLEAR_S = 300
STATUS_POLL_S = 2
PART_ALERTS = DISK_ALERTS | LINK_ALERTS
VM, ROOT_DISK = "till", "till.root"

Fault = collections.namedtuple("Fault", "amounts unit begin pool", defaults=("default",))
Round = collections.namedtuple("Round", "name amount is_primary is_leader")


def slow_flushes(disk, ms):
    return disk.at_speed(disk.speed._replace(flush_us=1000 * ms))


FAULTS = {
    "loss": Fault((1, 3, 5, 10, 20, 30), "%", Site.lossy),
    "loss-in": Fault((5, 10, 30, 100), "%", lambda c, i, percent: c.lossy(i, percent, ["in"])),
    "loss-out": Fault((5, 10, 30, 100), "%", lambda c, i, percent: c.lossy(i, percent, ["out"])),
    "speed": Fault((10,), " Mbit/s", Site.throttled),
    "flaps": Fault((600, 1000, 4000), " ms", lambda c, i, ms: c.flapping(i, ms / 1000, 2 + ms / 1000)),
    "flush": Fault((50, 100, 400, 1000, 2000), " ms", lambda c, i, ms: slow_flushes(c.ssd[i], ms)),
    "pool-flush": Fault((50, 100, 400, 1000, 2000), " ms", lambda c, i, ms: slow_flushes(c.hdd[i], ms), "hdd"),
}


def choose_round(text):
    name, *words = text.split(":")

    def either(yes, no):
        return yes in words or (no not in words and random.random() < 0.5)

    amount = next((int(word) for word in words if word.isdigit()), random.choice(FAULTS[name].amounts))
    return Round(name, amount, either("primary", "peer"), either("leader", "follower"))


def name_of(r):
    """As KEDGE_SICK_ROUNDS takes it."""
    return f"{r.name}:{r.amount}:{'primary' if r.is_primary else 'peer'}:{'leader' if r.is_leader else 'follower'}"


def describe(alert):
    return "%(code)s %(object)s: %(text)s" % alert


class Verdicts:
    """Sorts the alerts that the healthy node reports while one part of node @sick is faulty."""

    def __init__(self, c, sick, r):
        self.c, self.sick = c, sick
        self.is_disk, self.is_speed = r.name.endswith("flush"), r.name == "speed"
        self.part = {"flush": c.ssd[sick].device, "pool-flush": "pool hdd"}.get(r.name, "eth0")
        self.is_cut_off = r.name.startswith("loss") and r.amount == 100
        self.usual = {(a["code"], a["object"]) for a in c.status(sick)["alerts"] if a["code"] not in PART_ALERTS}
        self.right, self.wrong = None, {}

    def _is_about_the_sick_node(self, alert):
        """A virtual port does not report its speed, so an alert about a slow link may name both ends."""
        return alert["object"] == f"n{self.sick}" or (
            self.is_speed and alert["code"] in LINK_ALERTS and all(f"node n{i}" in alert["text"] for i in NODES))

    def _names_the_part(self, alert):
        if alert["code"] == "node-down":
            return self.is_cut_off and alert["since"]  # such a node cannot report on its port
        return alert["code"] in (DISK_ALERTS if self.is_disk else LINK_ALERTS) and self.part in alert["text"]

    def _is_wrong(self, alert):
        if self._is_about_the_sick_node(alert):
            return alert["code"] in (LINK_ALERTS if self.is_disk else DISK_ALERTS)
        is_node = alert["object"] in [node.name for node in self.c.nodes]
        return is_node and (alert["code"] in PART_ALERTS or alert["since"])  # others count once they are recorded

    def poll(self):
        """The alerts about the sick node that were not there before; None without a response."""
        alerts = self.c.alerts(other(self.sick))
        if alerts is None:
            return None
        alerts = [a for a in alerts if (a["code"], a["object"]) not in self.usual]
        self.wrong.update({(a["code"], a["object"]): describe(a) for a in alerts if self._is_wrong(a)})
        about_it = list(filter(self._is_about_the_sick_node, alerts))
        self.right = self.right or next(filter(self._names_the_part, about_it), None)
        return about_it

    def watch(self, seconds, until=lambda: False):
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and not until():
            time.sleep(STATUS_POLL_S)
            self.poll()

    def has_cleared(self):
        alerts = self.poll()
        left = ["no response"] if alerts is None else [describe(a) for a in alerts if a["code"] in PART_ALERTS]
        return disks.Degraded(left) if left else True


class Rounds(unittest.TestCase):
    slow = True

    def test_the_alert_names_the_part(self):
        for r in list(map(choose_round, os.environ.get("KEDGE_SICK_ROUNDS", ",".join(FAULTS)).split(","))):
            with self.subTest(name_of(r)), Site("sick-" + r.name) as c:
                self.play(c, r, FAULTS[r.name])

    def disturb(self, c, verdicts):
        """Called once the fault has begun."""

    def play(self, c, r, fault):
        if fault.pool == "hdd":
            c.add_hard_disks(*NODES)
        c.apply(1, "{kind: placement-policy, name: default, flap-period: 1m}")  # or an alert lasts half an hour
        leader = c.node_that_leads()
        sick = leader if r.is_leader else other(leader)
        with Database(c, sick if r.is_primary else other(sick), pool=fault.pool) as db:
            verdicts = Verdicts(c, sick, r)
            before = db.rate_over(NORMAL_S)
            with fault.begin(c, sick, r.amount):
                self.disturb(c, verdicts)
                began = db.mark()
                verdicts.watch(ALERT_S, until=lambda: verdicts.right)
                during, alert = db.rate_since(began), verdicts.right
                log(f"{name_of(r)}: {r.amount}{fault.unit} on n{sick}; {before:.1f} commits/s before, {during:.1f} "
                    f"during; after {time.monotonic() - began.at:.0f} s: {describe(alert) if alert else 'no alert'}")
                verdicts.watch(BLAME_S if alert else 0)
                seen = list(map(describe, c.alerts(other(sick)) or []))
            repaired = time.monotonic()
            c.wait_for(verdicts.has_cleared, CLEAR_S, "the alert ends", STATUS_POLL_S / 2)
            log(f"it has ended {time.monotonic() - repaired:.0f} s after the repair")
            db.stop_and_verify()
        self.assertFalse(verdicts.wrong, "these alerts blame a healthy part")
        self.assertTrue(alert or during > before / 2, f"no alert names the part within {ALERT_S} s: {seen}")


class Restarted(Rounds):
    """The new engine has never seen the disk at its usual speed."""

    slow = True

    def test_the_alert_names_the_part(self):
        with Site("sick-restarted") as c:
            self.play(c, choose_round("flush:100:peer:follower"), FAULTS["flush"])

    def disturb(self, c, verdicts):
        verdicts.usual.add(("disk-slow", f"n{verdicts.sick}"))  # kedged raises that by a fixed limit
        c.kill(verdicts.sick, "kedge-vol")


class HeavyLoad(unittest.TestCase):
    """Links and disks are saturated, on both nodes or on one. The disks' throughput follows KEDGE_SITE_MBIT."""

    slow = True
    PHASE_S = 90  # longer than Kedge takes to raise an alert

    def phases(self, c, seconds):
        def copy(i, name):
            return workloads.copy(c.uri(i, name), seconds, "1m", fsync=16)

        def scatter(i, name):
            return workloads.job(c.uri(i, name), rw="randwrite", bs="8k", iodepth=16, fsync=256, time_based=1,
                                 runtime=seconds)

        return {"a copy": [copy(1, "files")],
                "copies in both directions": [copy(1, "files"), copy(2, "share")],
                "a copy to hard disks": [copy(1, "video")],
                "a checkpoint on hard disks": [scatter(1, "video")],
                "a copy to the peer's disk alone": [copy(2, "scratch")],
                "a checkpoint on the peer's hard disk alone": [scatter(2, "archive")],
                "everything": [copy(1, "files"), copy(2, "share"), scatter(1, "video"), copy(2, "archive")]}

    def test_no_part_is_blamed(self):
        duration = int(os.environ.get("KEDGE_SICK_LOAD_S", "1800"))
        c = self.enterContext(Site("heavy-load"))
        c.add_hard_disks(*NODES)
        for disk in (*c.ssd.values(), *c.hdd.values()):
            disk.set_speed(disk.speed._replace(mb_per_s=max(1, disk.speed.mb_per_s * c.mbit // 1000)))
        for name, nodes, pool in (("files", (1, 2), "default"), ("share", (2, 1), "default"), ("video", (1, 2), "hdd"),
                                  ("scratch", (2,), "default"), ("archive", (2,), "hdd")):
            c.add_volumes([name], "256MiB", nodes, pool)
        databases = [self.enterContext(Database(c, 1, "db")), self.enterContext(Database(c, 1, "ledger", "hdd"))]
        log("idle: %.1f and %.1f commits/s" % tuple(db.rate_over(NORMAL_S / 2) for db in databases))
        phase_s = min(self.PHASE_S, max(1, duration // 7))  # each gets its turn
        phases = list(self.phases(c, phase_s).items())
        random.shuffle(phases)
        findings = []
        for name, jobs in itertools.islice(itertools.cycle(phases), duration // phase_s):
            marks, load, raised = [db.mark() for db in databases], workloads.in_background(workloads.fio, *jobs), {}
            while not load.done():  # disk-slow warns that elections would be slow, which a busy disk does cause
                time.sleep(STATUS_POLL_S)
                raised.update({(a["code"], a["object"]): f"{name}: {describe(a)}" for a in c.alerts(1) or []
                               if a["code"] in PART_ALERTS - {"disk-slow"}})
            mib_per_s = sum(job["write"]["bw"] for job in load.result()) / 1024
            rates = " and ".join(f"{db.rate_since(mark):.1f}" for db, mark in zip(databases, marks))
            log(f"{name}: {mib_per_s:.1f} MiB/s, {rates} commits/s; alerts: {list(raised.values())}")
            findings += raised.values()
        for db in databases:
            db.stop_and_verify()
        self.assertEqual(findings, [])


class GuestCase(unittest.TestCase):
    def setUp(self):
        self.c = c = self.enterContext(Site(type(self).__name__, guests=True))
        self.sick = c.create(VM, extra="disks: [{name: root, size: 8MiB, replicas: 2}]\n")
        self.healthy = other(self.sick)
        self.wait_protected()

    def wait_protected(self):
        c = self.c
        c.wait_for(lambda: c.is_formed(self.healthy) and disks.is_whole(c, self.healthy, ROOT_DISK), DEADLINE,
                   "the VM could fail over", 0.25)

    def wait_writing(self, i):
        c = self.c
        c.wait_for(lambda: c.runs_on(VM) == i, DEADLINE, f"the VM runs on n{i}", 0.25)
        written = len(disks.told(c, VM, i))
        c.wait_for(lambda: len(disks.told(c, VM, i)) > written + 1, DEADLINE, "the guest writes")

    def check_writes(self, i):
        self.assertGreater(disks.check_log(self.c, VM, disks.data(self.c, i, ROOT_DISK)), 0)
        self.c.witness.check()


class FlappingCable(GuestCase):
    slow = True
    FLAPS, FLAP_S = 10, 4

    def reboots(self):
        return len({line.boot for i in NODES for line in self.c.console(VM, i)}) - 1

    def test_one_reboot_at_most(self):
        """A guest that has left would be safe from further flaps, so it is migrated back before each."""
        c = self.c
        for flap in range(self.FLAPS):
            c.wait_for(lambda: c.runs_on(VM) == self.sick
                       or not c.command(self.healthy, "vm", "move", VM, "--to", f"n{self.sick}"),
                       DEADLINE, "the VM is back")
            with c.unplugged(self.sick):
                time.sleep(self.FLAP_S)
            self.wait_protected()
            owner = c.wait_for(lambda: c.runs_on(VM), DEADLINE, "the guest runs", 0.25)
            log(f"flap {flap + 1} of n{self.sick}: the guest is on n{owner}; reboots: {self.reboots()}")
            self.assertLessEqual(self.reboots(), 1)
        alerts = c.wait_for(lambda: [a for a in c.alerts(self.healthy) if a["code"] in PART_ALERTS], 30, "an alert")
        log("; ".join(map(describe, alerts)))
        self.assertEqual({a["object"] for a in alerts}, {f"n{self.sick}"})
        self.wait_writing(self.healthy)  # Kedge migrates it there
        self.assertLessEqual(self.reboots(), 1)
        self.check_writes(self.healthy)


class DyingCable(GuestCase):
    slow = True
    LOSSY_S = 25

    def test_the_vm_is_not_pinned(self):
        """The guest writes little, so a database makes the traffic of its neighbours."""
        c = self.c
        db = self.enterContext(Database(c, self.sick))
        for percent in 10, 20:
            with c.lossy(self.sick, percent):
                rate = db.rate_over(self.LOSSY_S)
            log(f"{percent}% loss on n{self.sick}: {rate:.1f} commits/s, QEMUs: {c.qemus(VM)}")
        with c.unplugged(self.sick):
            self.wait_writing(self.healthy)
            self.check_writes(self.healthy)
        db.stop_and_verify()


class LostCarrier(unittest.TestCase):
    slow = True
    AFTERMATH_S = 4  # a request from the outage arrives when TCP retransmits it

    def test_the_peer_stays_in_sync(self):
        c = self.enterContext(Site("lost-carrier"))
        databases = [self.enterContext(Database(c, i, f"db{i}")) for i in NODES]
        for i, seconds in itertools.product(NODES, (0.6, 0.8, 1.0)):  # a leader loses the lead in its first one
            c.wait_synced(["db1", "db2"])
            databases[i - 1].continues()
            watch, is_leader = workloads.Watch(c), c.leader() == i
            with c.unplugged(i):
                time.sleep(seconds)
            time.sleep(self.AFTERMATH_S)
            databases[i - 1].continues()
            drops = c.wait_for(lambda watch=watch: [watch.drops()], DEADLINE, "the events are listed")[0]
            log(f"{seconds} s on n{i}{', the leader' * is_leader}: {drops}")
            with self.subTest(f"{seconds} s on n{i}"):
                self.assertEqual([drop for drop in drops if f"on n{other(i)} " in drop], [])
        for db in databases:
            db.stop_and_verify()


class Receiver(http.server.ThreadingHTTPServer):
    """Of webhooks, on the site's LAN."""

    HOST = "10.77.0.254"

    def __init__(self, c):
        harness.ip("-n", c.hub, "addr", "add", self.HOST + "/24", "dev", "br0")
        with traffic.inside(c.hub):
            super().__init__((self.HOST, 0), stand_in.Handler)
        self.url, self.messages = f"http://{self.HOST}:{self.server_port}/", []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_bind(self):
        """Without HTTPServer's look-up of its own name."""
        self.socket.bind(self.server_address)
        self.server_port = self.socket.getsockname()[1]

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def respond(self, request):
        self.messages.append((request.client_address[0], json.loads(request.body)))
        return 200, b""

    def senders(self, code):
        """Of the messages that have such an alert."""
        return [host for host, message in self.messages if message["status"] == "firing"
                and any(alert["code"] == code for alert in message["alerts"])]


class IsolatedLeader(unittest.TestCase):
    slow = True
    STEADY_S = 45

    def setUp(self):
        self.c = c = self.enterContext(Site("isolated-leader"))
        self.receiver = self.enterContext(Receiver(c))
        c.apply(1, f"{{kind: notification, name: ops, url: '{self.receiver.url}', delay: 2s}}")
        c.wait_for(lambda: c.command(1, "notify", "test", "ops"), 30, "the receiver is reachable")

    def stays(self, leader):
        term = self.c.term(leader)
        time.sleep(self.STEADY_S)  # terms never decrease
        self.assertEqual((self.c.leader(), self.c.term(leader)), (leader, term), "the leadership flaps")

    def test_without_its_lan(self):
        c = self.c
        c.add_direct_cable()
        leader = c.node_that_leads()
        with c.unplugged(leader):
            began = time.monotonic()
            c.wait_for(lambda: c.leader() == other(leader), ALERT_S, "the connected node leads", 0.25)
            log(f"n{leader} has handed over after {time.monotonic() - began:.0f} s")
            c.wait_for(lambda: self.receiver.senders("path-lost"), ALERT_S, "an alert arrives")
            log(f"an alert has arrived after {time.monotonic() - began:.0f} s")
            self.stays(other(leader))
            self.assertEqual([describe(a) for a in c.status(other(leader))["alerts"] if a["object"] == "n3"], [])
        self.stays(other(leader))

    def test_only_a_follower_reaches_the_receiver(self):
        c = self.c
        leader = c.node_that_leads()
        harness.ip("-n", c.node(leader).namespace, "route", "add", "unreachable", Receiver.HOST)
        began, term = time.monotonic(), c.term(leader)
        c.command(leader, "node", "drain", f"n{other(leader)}")
        c.wait_for(lambda: self.receiver.senders("node-drained"), ALERT_S, "an alert arrives")
        log(f"an alert has arrived after {time.monotonic() - began:.0f} s")
        self.assertEqual(c.term(leader), term, "the leader has changed, so nothing was relayed")


class SetAside(unittest.TestCase):
    slow = True
    FLUSH_MS = 400

    def test_and_take_back(self):
        c = self.enterContext(Site("set-aside"))
        c.add_hard_disks(*NODES)
        db = self.enterContext(Database(c, 1, pool="hdd"))
        before = db.rate_over(5)
        with slow_flushes(c.hdd[2], self.FLUSH_MS):
            during = db.rate_over(5)
            c.command(1, "node", "set-aside", "n2")
            c.wait_synced(["db"], (1,))
            c.wait_for(lambda: db.rate_over(2) > 2 * 1000 / self.FLUSH_MS, DEADLINE, "commits outpace the slow disk")
            log(f"{before:.1f} commits/s before, {during:.1f} with the slow disk, {db.rate_over(5):.1f} without it")
        c.holds_for(lambda: db.rate_over(1) >= 0 and c.synced()["db"] == {1}, 15, "the replica stays aside")
        c.command(1, "node", "take-back", "n2")
        c.wait_synced(["db"])
        db.stop_and_verify()


if __name__ == "__main__":
    harness.main()
