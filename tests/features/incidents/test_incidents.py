#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Each kind of interruption has one record with the right cause and times, and the reports derive from it."""
import concurrent.futures
import csv
import json
import pathlib
import signal
import sys
import time
import unittest

import harness
import monitoring
import observer
import previous_release
import processes
import stand_in
import stand_ins
from observer import BLOCKED, FROZEN, GONE, QUIET, TOLERANCE_S, UP, Record

sys.path.append(harness.ROOT + "/tests/reference")
import reference_site  # noqa: E402

KEYS = "kedge.pause=0.5 kedge.keys=1"
MESSAGE_S = 5  # longer than the delay of a message
WATERMARK_S = 30


class Case(harness.ClusterCase):
    via = 1  # a node that is up
    needs_linux = False

    def setUp(self):
        super().setUp()
        self.vms, self.is_receiver_down = [], False

    def tearDown(self):
        super().tearDown()
        for vm in [] if self.c.failed else self.vms:
            self.kedge("vm", "rm", vm, "--wait", "--yes")

    def kedge(self, *args):
        return self.c.kedge(self.via, *args)

    def until(self, condition, what, seconds=60):
        return self.c.wait_for(condition, seconds, what, poll=0.1)

    def create(self, vm, text=None, **fields):
        """Returns its node, once its first boot is recorded."""
        self.c.apply(self.via, text or json.dumps(stand_ins.vm(vm, **fields)))
        self.vms.append(vm)
        self.until(lambda: self.month(vm), f"{vm} has booted")
        return self.c.node(self.c.qemus(vm)[0].node).number

    def month(self, vm):
        return self.kedge("availability", vm)["rows"][0]

    def records(self, vm, *causes):
        """By default without the stalls that a busy machine adds."""
        return [row for row in observer.interruptions(self.c.node(self.via)) if row["vm"] == vm
                and (row["cause"] in causes if causes else row["cause"] not in ("frozen", "disk"))]

    def ended(self, vm, *causes, count=1):
        """The last of exactly @count records with one of these causes."""
        try:
            self.until(lambda: self.records(vm, *causes)[count - 1]["end"], f"{vm} has ended its {causes}",
                       harness.BOOT_S if self.needs_linux else 60)
        except (harness.Late, KeyboardInterrupt):
            print(*map(Record, observer.interruptions(self.c.node(self.via))), sep="\n")
            raise
        rows = self.records(vm, *causes)
        self.assertEqual(len(rows), count, rows)
        return rows[-1]

    def assert_began(self, row, earliest, latest):
        self.assertLessEqual(Record(row).start, latest + TOLERANCE_S, row)
        self.assertGreaterEqual(Record(row).latest_start, earliest - TOLERANCE_S, row)

    def kill_qemu(self, vm):
        processes.send(self.c.qemus(vm)[0].pid, signal.SIGKILL)

    def power_off(self, *nodes):
        """Returns the times between which it happened."""
        began = time.time()
        for i in nodes:
            self.c.kill_node(i)
            pathlib.Path(self.c.node(i).dir, "run/guard.page").resolve().unlink()
        return began, time.time()

    def power_on(self, *nodes):
        for i in nodes:
            self.c.start(i)
        self.c.wait_formed()

    def wait_armed(self):
        self.until(lambda: self.kedge("status")["may_fail"] == "Any one node may fail.", "the VMs can fail over")

    def receiver(self, name, **fields):
        """Returns a function that lists the messages about a record's incident."""
        posts = []

        def respond(request):
            if self.is_receiver_down:
                return 503, b""
            posts.append(json.loads(request.body))
            return 200, b""

        server = self.enterContext(stand_in.Server(respond))
        self.c.apply(self.via, json.dumps({"kind": "notification", "name": name, "url": server.url, **fields}))
        self.addCleanup(self.kedge, "notification", "rm", name)
        return lambda row: [p for p in posts if p["status"] == "incident" and p["incident"]["id"] == row["incident"]]


class StandIns(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = stand_ins.Cluster(cls.nodes, name=cls.__name__)


class OneNode(StandIns):
    nodes = 1

    def crash(self, vm):
        began = time.time()
        self.kill_qemu(vm)
        row = self.ended(vm, "exit")
        self.assertTrue(began - 0.1 <= Record(row).start < Record(row).end <= time.time(), row)
        return row

    def test_a_crash_is_in_every_report(self):
        c, sent, unwanted = self.c, self.receiver("hook"), self.receiver("alerts-only", incidents=False)
        self.create("till")
        row = self.crash("till")
        self.assertEqual((row["planned"], row["ended_by"], row["from"], row["to"]), (False, "running", "n1", "n1"))
        self.assertIn("vm till ended unexpectedly", c.command(1, "incidents", "till").stdout)
        self.assertRegex(c.command(1, "incident", "show", str(row["incident"])).stdout, r"(?s)down on n1.*starts on n1")
        self.assertIn(f"(incident {row['incident']})", c.command(1, "events", "vm/till").stdout)
        self.assertEqual(self.kedge("vm", "show", "till")["vm"]["last_restart"]["cause"], "exit")
        (message,) = self.until(lambda: sent(row), "the message arrives")
        self.assertEqual((message["scope"], message["incident"]["vms"]), ("incident", ["till"]))

        self.kedge("vm", "stop", "till", "--wait")  # so that the figures stand still
        month, rows = self.month("till"), self.records("till", "exit", "frozen", "disk")
        self.assertEqual((month["interruptions"], month["meets_target"]), (len(rows), False))
        self.assertAlmostEqual(month["downtime_sec"], sum(r["duration_ms"] for r in rows) / 1000, delta=0.01)
        self.assertAlmostEqual(month["availability"], 100 - 100 * month["downtime_sec"] / month["expected_sec"],
                               delta=0.1)
        (line,) = csv.DictReader(c.command(1, "availability", "till", "--csv").stdout.splitlines())
        self.assertEqual((line["uuid"], float(line["downtime_sec"]), line["target"]),
                         (row["uuid"], month["downtime_sec"], "missed"))
        for name, value in (("downtime_seconds", month["downtime_sec"]), ("interruptions", len(rows)),
                            ("availability_ratio", month["availability"] / 100)):
            series = f'kedge_vm_month_{name}{{vm="till"}}'
            self.until(lambda s=series, v=value: abs(monitoring.exported(c, 1)[s] - v) < 0.002, series)
        self.assertEqual((sent(row), unwanted(row)), ([message], []))

    def test_requests_are_planned_and_follow_a_rename(self):
        sent = self.receiver("hook")
        self.create("old")
        self.kedge("vm", "restart", "old")
        self.ended("old", "restart")
        self.kedge("vm", "stop", "old", "--wait")
        self.kedge("vm", "rename", "old", "new")
        self.vms = ["new"]
        self.kedge("vm", "start", "new")
        self.ended("new", "stop")
        rows, month = self.records("new"), self.month("new")
        self.assertEqual([(r["cause"], r["planned"]) for r in rows], [("restart", True), ("stop", True)])
        for row, key in zip(rows, ("planned_sec", "stopped_sec")):
            self.assertAlmostEqual(month[key], row["duration_ms"] / 1000, delta=0.01)
        for options, count in ((), 0), (("--all",), 2):
            self.assertEqual(sum(x["planned"] for x in self.kedge("incidents", "new", *options)["incidents"]), count)
        later = self.crash("new")
        self.until(lambda: sent(later), "a later incident is sent")
        self.assertEqual(list(map(sent, rows)), [[], []])

    def test_with_a_check_only_its_success_is_the_end(self):
        """A stand-in fails an agent check."""
        self.create("ill", ha={"check": {"type": "agent", "start-period": "1h"}})
        self.kill_qemu("ill")
        self.until(lambda: self.records("ill")[0]["booted"], "it has booted again")
        before = self.month("ill")["downtime_sec"]
        self.until(lambda: self.month("ill")["downtime_sec"] > before + 1.5, "the downtime grows")
        self.assertIn("so far", self.c.command(1, "incidents", "ill").stdout)
        self.kedge("vm", "stop", "ill")
        self.assertEqual(self.ended("ill", "exit")["ended_by"], "superseded")

    def test_bad_input(self):
        for args, text in ((("incidents", "nosuch"), "not found"), (("incidents", "--limit", "0"), "limit"),
                           (("incidents", "--since", "1h", "--until", "2h"), "later than"),
                           (("incident", "show", "x"), "number"), (("incident", "show", str(2 ** 64 - 1)), "not found"),
                           (("availability", "--month", "2026-13"), "YYYY-MM"),
                           (("availability", "--month", "9999-01"), "YYYY-MM"),
                           (("availability", "--availability-target", "101"), "percentage"),
                           (("availability", "--availability-target", "nan"), "percentage")):
            with self.subTest(args):
                self.assertIn(text, self.c.command(1, *args, check=False).stderr)

    def test_a_project_sees_only_its_part(self):
        c, member = self.c, ("--context", self.c.root + "/member.kedge")
        c.apply(1, "kind: project\nname: lab\n")
        c.command(1, "cert", "issue", "member", "--role", "viewer", "--project", "lab", "--output", member[1])
        self.create("ours", project="lab")
        self.create("theirs")
        hidden = self.crash("theirs")
        self.power_off(1)
        self.power_on(1)
        (shared,) = {str(self.ended(vm, "site-power")["incident"]) for vm in self.vms}
        self.kedge("vm", "rm", self.vms.pop(), "--wait", "--yes")
        for args in ("incidents", "--all"), ("incident", "show", shared), ("availability",):
            self.assertIn("theirs", json.dumps(self.kedge(*args)))
            self.assertIn('"ours"', json.dumps(self.kedge(*args, *member)))
            self.assertNotIn("theirs", json.dumps(self.kedge(*args, *member)))
        for args in (("incident", "show", str(hidden["incident"])), ("incidents", "theirs"),
                     ("availability", hidden["uuid"])):
            self.assertIn("not found", c.command(1, *args, *member, check=False).stderr)


class Failover(StandIns):
    def test_one_incident_and_one_message_under_two_leaders(self):
        c, sent = self.c, self.receiver("hook")
        for vm in "abcd":
            self.create(vm)
        self.wait_armed()
        owners = {vm: c.node(c.qemus(vm)[0].node).number for vm in self.vms}
        dead = max((1, 2, 3), key=list(owners.values()).count)
        self.via = dead % 3 + 1
        times = self.power_off(dead)
        rows = [self.ended(vm, "node-lost") for vm in self.vms if owners[vm] == dead]
        self.assertEqual(len({row["incident"] for row in rows}), 1)
        for row in rows:
            self.assert_began(row, *times)
            self.assertEqual((row["from"], row["to"]), (f"n{dead}", c.qemus(row["vm"])[0].node))
            self.assertIn(row["to"], c.command(self.via, "failovers", row["vm"]).stdout)
        downtime = sum(row["duration_ms"] for row in rows) / 1000
        self.until(lambda: self.kedge("usage")["total"]["downtime_sec"] >= downtime - 1, "the usage counts it")
        (message,) = self.until(lambda: sent(rows[0]), "the message arrives")
        self.assertLessEqual({row["vm"] for row in rows}, set(message["incident"]["vms"]))
        self.power_on(dead)
        self.wait_armed()
        self.until(lambda: len({str(observer.interruptions(node)) for node in c.nodes}) == 1, "all nodes agree")

        self.until(lambda: self.kedge("notification", "show", "hook")["status"]["incidents_through"]
                   >= rows[0]["incident"], "the delivery is stored")
        leader = self.until(c.leader, "a leader")
        self.via, vm = leader % 3 + 1, next(vm for vm in self.vms if not c.qemu(vm, leader))
        self.kill_qemu(vm)
        self.until(lambda: self.records(vm, "exit"), "the crash is recorded, but not yet sent")
        self.power_off(leader)
        crash = self.ended(vm, "exit")
        self.until(lambda: sent(crash), "the next leader sends it")
        c.holds_for(lambda: len(sent(rows[0])) == 1, MESSAGE_S, "a stored delivery is not repeated")
        self.vms = []


class Messages(StandIns):
    slow = True

    def test_a_backlog_is_one_message(self):
        sent = self.receiver("hook")
        for vm in "abcde":
            self.create(vm)
        self.is_receiver_down = True
        for vm in self.vms:
            self.kill_qemu(vm)
        first, *further = sorted((self.ended(vm, "exit") for vm in self.vms), key=lambda row: row["incident"])
        time.sleep(MESSAGE_S)  # until all are due
        self.is_receiver_down = False
        (message,) = self.until(lambda: sent(first), "the delivery is retried", 120)
        self.assertGreaterEqual(message["further_count"], len(further))
        for vm in self.vms:
            self.assertIn(f"vm {vm} ", message["text"])
        self.c.holds_for(lambda: not any(map(sent, further)), MESSAGE_S, "the others are not sent again")

    def test_a_silence_ends_with_its_outage(self):
        flapping = self.create("hit", disks=[stand_ins.disk("root", replicas=1, nodes=["n3"])])
        self.power_off(flapping)
        self.until(lambda: self.c.command(1, "alert", "silence", "node-down", "n3", "--for", "1h", "--reason", "fuse"),
                   "its alert is silenced")
        self.power_on(flapping)
        self.ended("hit", "node-power")
        self.until(lambda: not self.kedge("alert", "ls")["silences"], "the silence has ended")
        sent = self.receiver("hook")
        self.power_off(flapping)
        alert = self.until(lambda: next(a for a in self.kedge("alert", "ls")["alerts"] if a["code"] == "node-down"),
                           "the node is down again")
        self.assertNotIn("silence", alert)
        self.power_on(flapping)
        again = self.ended("hit", "node-power", count=2)
        self.until(lambda: sent(again), "the new outage is sent")


class Site(StandIns):
    slow = True

    def test_lost_quorum(self):
        c = self.c
        self.via = self.create("cold")
        self.wait_armed()
        others, began, pid = {1, 2, 3} - {self.via}, time.time(), c.qemus("cold")[0].pid
        for i in others:
            c.stop(i)
        self.until(lambda: processes.state(pid) in processes.STOPPED, "the guest is frozen")
        frozen = time.time()
        c.holds_for(lambda: processes.state(pid) in processes.STOPPED, 2 * TOLERANCE_S, "it stays frozen")
        healed = time.time()
        for i in others:
            c.cont(i)
        row = self.until(lambda: next(r for r in self.records("cold", "frozen", "node-lost")
                                      if r["end"] and Record(r).end > healed), "the freeze is recorded")
        self.assert_began(row, began, frozen)
        self.assertEqual(row["cause"], "node-lost" if row["placed"] else "frozen")

    def test_a_restart_overtakes_the_report_of_a_freeze(self):
        """The quorum is lost just after a boot, so the report of the freeze waits behind that of the boot."""
        c = self.c
        self.create("young")
        self.wait_armed()
        self.kedge("vm", "stop", "young", "--wait")
        self.kedge("vm", "start", "young")
        self.via = c.node(c.wait_for(lambda: c.qemus("young")[0].node, 60, "it has a QEMU", poll=0.01)).number
        c.wait_for(lambda: stand_ins.call(c.node(self.via), "vm.list", stale=True)["vms"][0]["state"] == "running", 60,
                   "it runs", poll=0.01)
        others, began = {1, 2, 3} - {self.via}, time.time()
        for i in others:
            c.stop(i)
        pid = self.until(lambda: next(q.pid for q in c.qemus("young") if q.stopped), "the guest is frozen")
        frozen = time.time()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            restart = pool.submit(self.kedge, "vm", "restart", "young", "--hard", "--timeout", "60s")
            c.holds_for(lambda: processes.state(pid) in processes.STOPPED, 2 * TOLERANCE_S, "it stays frozen")
            healed = time.time()
            for i in others:
                c.cont(i)
            restart.result()
        row = self.until(lambda: next(r for r in self.records("young", "frozen", "node-lost")
                                      if r["end"] and Record(r).end > healed), "the freeze is recorded")
        self.assert_began(row, began, frozen)

    def test_power_loss(self):
        for vm in "left", "right":
            self.create(vm)
        self.wait_armed()
        times = self.power_off(1, 2, 3)
        time.sleep(2 * TOLERANCE_S)
        self.power_on(1, 2, 3)
        rows = [self.ended(vm, "site-power") for vm in self.vms]
        self.assertEqual(rows[0]["incident"], rows[1]["incident"])
        for row in rows:
            self.assert_began(row, *times)
            self.assertLess(row["uncertainty_ms"], 2000 * WATERMARK_S)
            self.assertGreater(Record(row).end, times[1] + 2 * TOLERANCE_S)

    def test_a_node_stays_off_after_a_power_loss(self):
        late = self.create("late")
        self.wait_armed()
        self.via, times = late % 3 + 1, self.power_off(1, 2, 3)
        time.sleep(2 * TOLERANCE_S)
        for i in {1, 2, 3} - {late}:
            self.c.start(i)
        self.until(lambda: self.c.command(self.via, "vm", "stop", "late"), "a stop overtakes the failover")
        self.assert_began(self.ended("late", "site-power"), *times)
        self.power_on(late)

    def test_drain_and_site_shutdown_are_planned(self):
        """A stand-in cannot migrate."""
        node = f"n{self.create('moved')}"
        self.wait_armed()
        self.kedge("node", "drain", node, "--deadline", "1s")
        self.assertEqual(self.ended("moved", "drain")["from"], node)
        self.kedge("node", "undrain", node)
        self.kedge("site", "shutdown", "--keep-on", "--yes")
        self.kedge("site", "resume")
        self.ended("moved", "site-shutdown")
        self.assertEqual([row["planned"] for row in self.records("moved")], [True, True])

    def test_a_shutdown_on_battery_is_a_power_loss(self):
        for vm in "first", "second":
            self.create(vm)
        began = time.time()
        self.kedge("site", "shutdown", "--power-failure", "--keep-on", "--yes")
        down = time.time()
        self.kedge("site", "resume")
        rows = [self.ended(vm, "site-power") for vm in self.vms]
        self.assertEqual(rows[0]["incident"], rows[1]["incident"])
        for row in rows:
            self.assert_began(row, began, down)
            self.assertEqual((self.records(row["vm"]), row["planned"]), ([row], False))


class Observed(Case):
    def setUp(self):
        super().setUp()
        self.observer = self.enterContext(observer.Observer(self.c, range(1, self.nodes + 1)))

    def create_guest(self, vm, extra=""):
        owner = self.create(vm, self.c.vm_yaml(vm, cmdline=KEYS, memory="32MiB", extra=extra))
        self.until(lambda: list(self.observer.comparisons([], time.time())), "the observer follows it")
        return owner


class Guest(Observed):
    slow = True
    nodes = 1

    def press(self, vm, key):
        self.until(lambda: self.c.console(vm, 1)[-1].uptime > 4, "it is past its boot")
        boot = self.c.console(vm, 1)[-1].boot
        self.c.command(1, "vm", "console", vm, text=key, check=False)
        self.until(lambda: self.c.console(vm, 1)[-1].boot != boot, "it boots again")

    def is_looping(self):
        return "vm-boot-loop" in [alert["code"] for alert in self.kedge("status")["alerts"]]

    def test_resets_become_a_boot_loop(self):
        sent = self.receiver("hook")
        self.create_guest("loop")
        for count in 1, 2, 3:
            self.press("loop", "r")
            first = self.ended("loop", "reset", count=count)
        self.assertEqual(self.observer.check()["reset"], 3)
        self.assertFalse(self.is_looping())
        self.press("loop", "r")
        last = self.ended("loop", "reset", count=4)
        self.assertEqual((last["incident"], last["start"]), (first["incident"], first["end"]))
        self.until(self.is_looping, "the alert is raised")
        self.assertEqual(len(self.until(lambda: sent(last), "the message arrives")), 1)
        self.kedge("vm", "stop", "loop")
        self.until(lambda: not self.is_looping(), "the alert ends")

    def test_a_new_kedged_dates_the_freeze(self):
        c = self.c
        self.create_guest("cold")
        c.kill(1)
        self.until(lambda: c.qemu("cold", 1).stopped, "the guest is frozen")
        frozen = time.time()
        c.holds_for(lambda: c.qemu("cold", 1).stopped, 2 * TOLERANCE_S, "it stays frozen")
        self.power_on(1)
        self.until(lambda: any(r.start < frozen < r.end - TOLERANCE_S < time.time()
                               for r in map(Record, self.records("cold", "frozen"))), "the freeze is recorded")
        self.observer.check()

    def test_panic(self):
        self.create_guest("panic")
        self.press("panic", "p")
        self.assertIn("kernel panic", self.ended("panic", "unhealthy")["detail"])
        self.assertEqual(self.observer.check()["unhealthy"], 1)


class Migrated(Case):
    slow = True
    needs_linux = True
    namespaces = True

    def test_the_target_ends_what_the_source_left_open(self):
        """A guest that no longer uses its network keeps the record open, as does a report that a move overtakes."""
        c, nic = self.c, "networks: [back]\n"
        harness.build_guest(harness.BIOS_GUEST)
        c.apply(1, "kind: network\nname: back\nmanaged: true\nencrypt: false\n")
        self.create("moved", c.vm_yaml("moved", extra=nic))
        self.until(lambda: c.vm(1, "moved")["answers_at"], "it has an address", harness.BOOT_S)
        c.apply(1, c.vm_yaml("moved", extra=nic, guest=harness.BIOS_GUEST))
        self.kill_qemu("moved")
        self.until(lambda: self.records("moved")[0]["booted"], "it has booted again")
        c.holds_for(lambda: not self.records("moved")[0]["end"], 1, "the source waits for its network")
        self.kedge("vm", "move", "moved")
        moved = time.time()
        row = self.ended("moved", "exit")
        self.assertEqual(row["ended_by"], "running")
        self.assertLess(Record(row).end, moved + 0.1, "the end is the arrival, and not the target's report")


class RemovedCheck(Case):
    slow = True
    nodes = 2

    def test_the_downtime_stays(self):
        c = self.c
        for vm in "stays", "moved":
            text = c.vm_yaml(vm, memory="32MiB")
            self.create(vm, text + "ha: {check: {type: agent, start-period: 1h}}\n")
            self.kill_qemu(vm)
            self.until(lambda vm=vm: self.records(vm)[0]["booted"], "it has booted again")
            if vm == "moved":
                self.kedge("vm", "move", vm)
            c.holds_for(lambda vm=vm: not self.records(vm)[0]["end"], 2 * TOLERANCE_S, "its check still fails")
            removed = time.time()
            c.apply(1, text)
            row = self.ended(vm, "exit")
            self.assertEqual(row["ended_by"], "running")
            self.assertGreater(Record(row).end, removed - TOLERANCE_S, row)


class BlockedDisk(Observed):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = reference_site.Site(name=cls.__name__, hdd=(1,))

    def test_it_is_down_while_its_writes_wait(self):
        self.create_guest("db", "disks: [{name: root, size: 4MiB, replicas: 1, pool: hdd}]\n")
        began = time.time()
        with self.c.hdd[1].hung():
            blocked = time.time()
            self.until(lambda: not self.records("db", "disk")[-1]["end"], "the stall is recorded", 30)
            released = time.time()
        row = self.ended("db", "disk", count=len(self.records("db", "disk")))
        self.assert_began(row, began, blocked + TOLERANCE_S)  # with the guest's next write
        self.assertGreater(Record(row).end, released - 0.1)
        self.assertIn("disk", self.observer.check())
        self.assertIn(BLOCKED, {s.state for s in self.observer.guests[row["uuid"]].samples})


class WithoutFailover(Observed):
    slow = True

    def create_pinned(self, vm):
        self.via = 1
        self.create_guest(vm, "disks: [{name: root, size: 4MiB, replicas: 1, nodes: [n3]}]\n")
        self.until(lambda: "cannot fail over" in self.c.command(1, "events", "vm/" + vm).stdout, "it is disarmed")

    def test_it_outlives_kedged(self):
        sent = self.receiver("hook")
        self.create_pinned("alive")
        for end, resume in (self.c.kill, self.c.start), (self.c.stop, self.c.cont):
            end(3)
            (row,) = self.until(lambda: self.records("alive", "node-lost"), "it is presumed to be down")
            if end == self.c.stop:
                self.until(lambda r=row: sent(r), "the open incident is sent", 120)
            resume(3)
            self.until(lambda: not self.records("alive"), "the record is withdrawn")
        self.assertIn("kept running", self.until(lambda: sent(row)[1], "the message is corrected")["title"])
        self.assertEqual(self.month("alive")["interruptions"], len(self.records("alive", "frozen", "disk")))
        self.observer.check()

    def test_it_is_down_until_its_node_returns(self):
        sent = self.receiver("hook")
        self.create_pinned("dead")
        times = self.power_off(3)
        (presumed,) = self.until(lambda: self.records("dead", "node-lost"), "it is down")
        (message,) = self.until(lambda: sent(presumed), "the open incident is sent", 120)
        self.assertIsNone(message["incident"]["end"])
        self.power_on(3)
        row = self.ended("dead", "node-power")
        self.assert_began(row, *times)
        self.assertEqual((self.records("dead"), row["incident"]), ([row], presumed["incident"]))
        self.assertEqual(self.observer.check()["node-power"], 1)
        closing = self.until(lambda: sent(row)[1], "its end is sent")
        self.assertEqual((closing["incident"]["cause"], closing["incident"]["end"]), ("node-power", row["end"]))
        self.assertIn("incident over", closing["title"])
        self.c.holds_for(lambda: sent(row) == [message, closing], MESSAGE_S, "there is no third message")


class Responses(Case):
    slow = True
    needs_linux = True
    nodes = 1
    namespaces = True

    def test_network_and_check(self):
        c = self.c
        c.apply(1, "kind: network\nname: back\nmanaged: true\nencrypt: false\n")
        text = c.vm_yaml("web", extra="networks: [back]\n")
        self.create("web", text)
        self.until(lambda: c.vm(1, "web")["answers_at"], "it has an address", harness.BOOT_S)
        for count, (end, check) in enumerate((("network", ""), ("check", "ha: {check: {type: http}}\n")), 1):
            c.apply(1, text + check)
            self.kill_qemu("web")
            row = self.ended("web", "exit", count=count)
            self.assertEqual(row["ended_by"], end)
            self.assertTrue(row["start"] < row["placed"] < row["booted"] < row["end"], row)


class Upgrade(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    @classmethod
    def setUpClass(cls):
        cls.cluster = previous_release.Cluster(3, cls.__name__)

    def downtime(self):
        return self.kedge("usage")["total"]["downtime_sec"]

    def test_past_figures_stay(self):
        c = self.c
        self.until(c.has_room, "all nodes have reported their disks")
        c.create("till", cmdline=KEYS, extra="disks: [{name: root, size: 4MiB, replicas: 1, nodes: [n3]}]\n")
        self.until(lambda: self.kedge("usage")["total"]["vcpu_hours"] > 10 / 3600, "it was sampled")
        self.power_off(3)
        self.until(lambda: self.downtime() >= 10, "the release counts downtime")
        self.power_on(3)
        self.until(lambda: c.runs_on("till"), "it runs again")
        past = self.downtime()
        for node in c.nodes:
            previous_release.install(node, harness.BUILD)
            harness.set_option(node.dir + "/kedge.conf", "upgrade", "way-back", "1s")
            c.signal(node.number, "kedged", signal.SIGTERM)
            node.kedged.wait()
            self.power_on(node.number)
            if node.number == 1:
                self.until(lambda: self.downtime() >= past, "the figures stay during the upgrade")
        self.ended("till", "node-power")
        self.assertGreaterEqual(self.downtime(), past)
        recorded = self.month("till")["downtime_sec"]
        self.power_off(3)
        self.until(lambda: self.month("till")["downtime_sec"] > recorded + 15, "the record counts downtime")
        self.power_on(3)
        self.ended("till", "node-power", count=2)
        self.until(lambda: abs(self.downtime() - self.month("till")["downtime_sec"]) < 6, "it is added once")


class Controls(unittest.TestCase):
    """The observer's checks can fail."""

    @staticmethod
    def faults(state, *records, weight=1, boots=1):
        """The guest is in @state from second 20 to 30. A record is its start, its end and its uncertainty."""
        samples = [observer.Sample(t, weight, state if 20 <= t < 30 else UP, t >= 30 and boots > 1, "n1")
                   for t in range(60)]
        rows = [{"start": f"1970-01-01T00:00:{start}Z", "end": f"1970-01-01T00:00:{end}Z", "cause": "exit",
                 "uncertainty_ms": 1000 * uncertainty, **dict.fromkeys(("planned", "placed", "from", "to", "ended_by"))}
                for start, end, uncertainty in records]
        return "\n".join(observer.Comparison(samples, list(map(Record, rows)), {}).faults())

    def test_wrong_records(self):
        for text, *case in (("without a record", FROZEN), ("without a record", GONE, (23, 30, 0)),
                            ("without a record", GONE, (20, 26, 0)), ("was up", GONE, (10, 30, 7)),
                            ("was up", GONE, (20, 33, 0)), ("never silent", UP, (20, 21, 0)),
                            ("overlaps", GONE, (20, 26, 0), (25, 30, 0)), ("is both", GONE, (20, 25, 0), (25, 30, 0))):
            self.assertIn(text, self.faults(*case))
        self.assertIn("without a record", self.faults(BLOCKED))
        self.assertIn("reboot", self.faults(UP, boots=2))

    def test_a_false_all_clear(self):
        for state, at, count in (FROZEN, 25, 0), (FROZEN, 35, 1), (FROZEN, 95, 0), (GONE, 85, 1), (QUIET, 85, 0):
            samples = [observer.Sample(t, 1, state if 20 <= t < 90 else UP, 1, "n1") for t in range(100)]
            self.assertEqual(len(list(observer.false_all_clears(samples, [at]))), count, (state, at))

    def test_right_records_and_starvation(self):
        self.assertEqual(self.faults(GONE, (21, 31, 0), boots=2) + self.faults(GONE, (10, 30, 10)), "")
        self.assertEqual(self.faults(QUIET) + self.faults(GONE, (25, 30, 0), weight=0.3), "")


if __name__ == "__main__":
    harness.main()
