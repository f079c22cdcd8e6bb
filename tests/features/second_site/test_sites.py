#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Two clusters that share a backup target: standbys, tests, failovers and failbacks."""
import contextlib
import fcntl
import glob
import io
import json
import os
import random
import signal
import subprocess
import tarfile
import unittest

import disks
import harness
import git_server

MIB = 1 << 20


def alerts(c):
    return c.alert_pairs(None)


def states(c):
    return {row["name"]: row for row in c.kedge(None, "site", "vms")["vms"]}


def content(c, volume):
    with open(disks.data(c, disks.volume(c, None, volume)["primary"], volume), "rb") as f:
        return f.read()


def run(c, *args):
    return c.command(None, *args, timeout=300).stdout


def site(c, *args):
    return run(c, "site", *args)


class Sites(unittest.TestCase):
    """The VMs begin at self.a. Each case has its own plan and VMs."""

    make = harness.NoGuests
    nodes_of_b = 1

    @classmethod
    def setUpClass(cls):
        cls.a = cls.open(1, "a")
        cls.b = cls.open(cls.nodes_of_b, "b")
        cls.nas = cls.b.root + "/nas"
        os.mkdir(cls.nas)
        target = "kind: backup-target\nname: nas\ntype: directory\npath: %s\n" % cls.nas
        cls.a.apply(1, target)
        cls.key = run(cls.a, "backup", "key", "export", "nas").strip()
        cls.b.apply(1, target + "key: '%s'\n" % cls.key)
        for c in (cls.a, cls.b):
            c.id = c.kedge(1, "site", "vms")["cluster"]
            c.context = c.root + "/admin.kedge"
            run(c, "cert", "issue", "ada", "--role", "admin", "--output", c.context)

    @classmethod
    def open(cls, nodes, name):
        c = cls.make(nodes, name=cls.__name__ + "-" + name)
        cls.addClassCleanup(c.close)
        c.wait_for(c.has_room, 30, "the cluster has its disks")
        return c

    def plan(self, c, name, vms, extra="interval: 1h\n"):
        """By default, standbys are updated only on request."""
        peer = self.b if c is self.a else self.a
        c.apply(None, "kind: recovery-plan\nname: %s\ntarget: nas\npeer: %s\nvms: [%s]\n%s"
                % (name, peer.id, vms, extra))

    def tearDown(self):
        for c in (self.a, self.b):
            for plan in {row["plan"] for row in states(c).values()}:
                run(c, "recovery-plan", "rm", plan)

    def refused(self, c, *args, text=""):
        return harness.only_error(c.refusal(None, *args, timeout=300, text=text))

    def restic(self, point, *args):
        argv = ["restic", "--no-cache", "--no-lock", "-r", "%s/%s" % (self.nas, point["repository"]), *args]
        return subprocess.run(argv, env={**os.environ, "RESTIC_PASSWORD": self.key}, stdout=subprocess.PIPE,
                              check=True).stdout

    def snapshot_content(self, c, vm):
        """The first disk in the snapshot of the last handover, as stock restic reads it."""
        name = states(c)[vm]["snapshot"]
        point = next(p for p in c.kedge(None, "snapshot", "ls", vm)["snapshots"] if p["snapshot"] == name)
        self.restic(point, "check", "--read-data")
        with tarfile.open(fileobj=io.BytesIO(self.restic(point, "dump", point["id"], "/disks/vda"))) as archive:
            files = sorted((m for m in archive if m.isfile()), key=lambda m: m.name)
            return b"".join(archive.extractfile(m).read() for m in files)


class StoppedVms(Sites):
    slow = True
    nodes_of_b = 3

    def define(self, vm, disk_list="{name: root, size: 4MiB}", extra="networks: []\n"):
        self.a.apply(1, "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\ndisks: [%s]\n%s" % (vm, disk_list, extra))

    @staticmethod
    def write(c, vm, offset, length=MIB):
        """Random data, through an export of the root disk. Returns the disk's content."""
        definition, volume = run(c, "get", "vm", vm), vm + ".root"
        with open(c.root + "/data", "wb") as f:
            f.write(random.randbytes(length))
        run(c, "vm", "set", vm, "disks=[]")
        node = c.node(disks.volume(c, None, volume)["primary"])
        run(c, "volume", "export", volume, "--node", node.name, "--wait")
        argv = ["qemu-io", "-f", "raw", "-c", "write -s %s/data %d %d" % (c.root, offset, length), "-c", "flush",
                "nbd+unix:///%s?socket=%s/run/nbd.sock" % (volume, node.dir)]
        c.wait_for(lambda: subprocess.run(argv, stdout=subprocess.DEVNULL, check=False).returncode == 0, 30,
                   "the disk is written")
        run(c, "volume", "unexport", volume)
        c.wait_for(lambda: c.apply(None, definition), 30, "the disks are attached again")
        return content(c, volume)

    def protect(self, vm):
        """Returns the content of the standby."""
        self.define(vm)
        data = self.write(self.a, vm, 0, 2 * MIB)
        for c in (self.a, self.b):
            self.plan(c, vm, vm)
        site(self.a, "sync", vm)  # so that later points have the same definition, and new packs only disk data
        run(self.a, "backup", "run", vm)
        site(self.b, "sync", vm)
        self.assertEqual(content(self.b, vm + ".root"), data)
        return data

    def packs(self, c, vm):
        return set(glob.glob("%s/%s/%s.*/data/*/*" % (self.nas, c.id, vm)))

    def new_point(self, vm):
        """Returns its content, and the pack with its new data."""
        before = self.packs(self.a, vm)
        data = self.write(self.a, vm, MIB)
        run(self.a, "backup", "run", vm)
        return data, max(self.packs(self.a, vm) - before, key=os.path.getsize)

    def test_an_update_does_not_list_the_packs(self):
        self.protect("till")
        data, pack = self.new_point("till")
        os.mkdir(os.path.dirname(pack) + "-unlistable", 0)
        site(self.b, "sync", "till")
        self.assertEqual(content(self.b, "till.root"), data)

    def test_a_standby_follows_by_itself(self):
        a, b = self.a, self.b
        a.apply(1, "kind: network\nname: shop\nbridge: br7\n---\nkind: network\nname: back\nbridge: br8\n")
        b.apply(1, "kind: network\nname: hall\nbridge: br7\n---\nkind: network\nname: yard\nbridge: br8\n")
        nics = "networks: [{network: shop, address: 192.168.7.7}, {network: back, address: 192.168.8.8}]\n"
        self.define("web", extra=nics + "labels: {old: 1}\nfirewall: [{from: any, ports: [22]}]\n")
        self.plan(b, "follow", "web", "interval: 1s\nnetworks: [{from: shop, to: hall}, "
                                      "{from: back, to: yard, keep-addresses: false}]\n")
        b.wait_for(lambda: "has no point" in (states(b)["web"]["problem"] or ""), 30, "the missing point is reported")
        b.wait_for(lambda: ("site-not-ready", "web") in alerts(b), 30, "the alert is raised")
        first = self.write(a, "web", MIB)
        self.follows("web")
        self.assertEqual(content(b, "web.root"), first)
        self.assertEqual([b.vm(None, "web")[key] for key in ("uuid", "mac")],
                         [a.vm(1, "web")[key] for key in ("uuid", "mac")])
        definition = run(b, "get", "vm", "web")
        self.assertRegex(definition, "(?s)hall.*192.168.7.7.*yard")
        self.assertNotIn("192.168.8.8", definition)
        b.wait_for(lambda: states(b)["web"]["problem"].startswith("it would not start"), 30,
                   "only a hypervisor is missing")
        self.assertIn('kedge_site_standby_point_timestamp_seconds{vm="web"}', run(b, "metrics"))

        for words in ("vm start web", "vm set web vcpus=2", "vm set web disks=[]", "backup run web --target nas",
                      "volume set web.root size=1GiB", "vm clone web twin"):
            self.assertIn("standby", self.refused(b, *words.split()))

        self.define("web", "{name: root, size: 6MiB}, {name: data, size: 1MiB}", nics + "vcpus: 2\n")
        a.wait_for(lambda: disks.volume(a, 1, "web.root")["size"] == 6 * MIB, 30, "the disk has grown")
        second = self.write(a, "web", 5 * MIB)
        self.follows("web")
        self.assertEqual((content(b, "web.root"), content(b, "web.data")), (second, bytes(MIB)))
        self.assertEqual(b.vm(None, "web")["vcpus"], 2)
        self.assertRegex(definition, "(?s)firewall.*labels")
        self.assertNotRegex(run(b, "get", "vm", "web"), "firewall|labels")
        changes = self.definition_changes("web")
        self.follows("web")
        self.assertEqual(self.definition_changes("web"), changes, "each update is an event")
        b.wait_for(lambda: disks.is_whole(b, None, "web.root"), 60, "the standby has its replicas")

    def definition_changes(self, vm):
        return [e for e in self.b.kedge(None, "events", "--limit", "1000")["events"]
                if (e["kind"], e["object"]) == ("vm", vm)]

    def follows(self, vm):
        run(self.a, "backup", "run", vm)
        newest = self.a.kedge(1, "backup", "ls", vm)["points"][-1]["time"]
        self.b.wait_for(lambda: [states(self.b)[vm][key] for key in ("state", "point_time")] == ["ready", newest], 60,
                        "the standby has the newest point")

    def test_a_damaged_point_leaves_the_previous_one(self):
        b = self.b
        old = self.protect("frail")
        _, pack = self.new_point("frail")
        with open(pack, "r+b") as f:
            f.seek(MIB // 2)
            f.write(b"damage")
        self.assertIn("damaged", self.refused(b, "site", "sync", "frail"))
        self.assertEqual(states(b)["frail"]["state"], "ready")
        self.assertIn("--skip-sync", self.refused(b, "site", "failover", "frail", "--unplanned", "--yes"))
        site(b, "failover", "frail", "--unplanned", "--skip-sync", "--no-start", "--yes")
        self.assertEqual((states(b)["frail"]["state"], content(b, "frail.root")), ("active", old))

    def interrupt_update(self, vm, pack, interrupt):
        """A lease on the pack makes the update wait in open(), with the disks locked."""
        b = self.b
        signal.signal(signal.SIGIO, signal.SIG_IGN)
        with open(pack, "r+b") as f:
            fcntl.fcntl(f, fcntl.F_SETLEASE, fcntl.F_WRLCK)
            job = b.kedge(None, "site", "sync", vm, "--detach")["id"]
            b.wait_for(lambda: fcntl.fcntl(f, fcntl.F_GETLEASE) != fcntl.F_WRLCK, 60, "the update reads the pack")
            b.wait_for(lambda: states(b)[vm]["state"] == "syncing", 30, "the disks are locked")
            interrupt()
        b.wait_for(lambda: b.kedge(None, "job", "show", job)["job"]["state"] in ("succeeded", "failed"), 120,
                   "the job has ended")

    def test_an_update_survives_the_loss_of_its_node(self):
        b = self.b
        self.protect("tough")
        data, pack = self.new_point("tough")
        b.wait_for(lambda: disks.is_whole(b, None, "tough.root"), 60, "the standby has its replicas")
        primary = b.node(disks.volume(b, None, "tough.root")["primary"]).number
        self.addCleanup(b.wait_formed)
        self.addCleanup(b.start, primary)
        self.interrupt_update("tough", pack, lambda: b.kill_node(primary))
        b.wait_for(lambda: site(b, "sync", "tough"), 60, "the standby is updated")
        site(b, "failover", "tough", "--unplanned", "--no-start", "--yes")
        self.assertEqual(content(b, "tough.root"), data)

    def test_half_updated_disks_are_unlocked_only_on_request(self):
        b = self.b
        self.protect("torn")
        _, pack = self.new_point("torn")

        def lose_the_plan():
            run(b, "recovery-plan", "rm", "torn")
            self.assertIn("standby", self.refused(b, "volume", "abandon-restore", "torn.root", "--accept-data-loss"))
            b.delete("torn")

        self.interrupt_update("torn", pack, lose_the_plan)
        self.assertTrue(disks.volume(b, None, "torn.root")["filling"])
        self.assertIn("--accept-data-loss", self.refused(b, "volume", "abandon-restore", "torn.root"))
        run(b, "volume", "abandon-restore", "torn.root", "--accept-data-loss")
        self.assertFalse(disks.volume(b, None, "torn.root")["filling"])

    def test_a_planned_failover_and_back(self):
        a, b = self.a, self.b
        self.protect("plan")
        self.assertIn("has not handed over", self.refused(b, "site", "failover", "plan"))
        self.assertIn("not the plan's peer", self.refused(b, "site", "failover", "plan", "--from", b.context, "--yes"))
        last = self.write(a, "plan", 2 * MIB)
        run(a, "vm", "isolate", "plan", "--no-snapshot")
        self.assertIn("is isolated", self.refused(a, "site", "handover", "plan", "--yes"))
        run(a, "vm", "reconnect", "plan")
        site(a, "handover", "plan", "--yes")
        self.assertIn("standby", self.refused(a, "vm", "start", "plan"))
        self.assertIn("has not handed over", self.refused(a, "site", "failover", "plan"))
        site(b, "failover", "plan", "--no-start")
        self.assertEqual(content(b, "plan.root"), last)

        last = self.write(b, "plan", 3 * MIB, 4096)
        run(b, "backup", "run", "plan")
        site(a, "failback", "plan", "--from", b.context, "--no-start", "--yes")
        self.assertEqual(content(a, "plan.root"), last)
        self.assertEqual([(states(c)["plan"]["state"], states(c)["plan"]["diverged"]) for c in (a, b)],
                         [("active", False), ("ready", False)])
        self.assertIn("has not handed over", self.refused(b, "site", "failover", "plan"))
        self.assertEqual(content(b, "plan.root"), last, "the first handover's point was applied again")

    def diverge(self, vm):
        """Both sites write after an unplanned failover. Returns their versions."""
        a, b = self.a, self.b
        self.protect(vm)
        site(b, "failover", vm, "--unplanned", "--no-start", "--yes")
        self.assertIn("active at both", self.refused(a, "site", "failback", vm, "--from", b.context, "--yes"))
        versions = self.write(a, vm, 0), self.write(b, vm, 3 * MIB, 4096)
        for c in (a, b):
            run(c, "backup", "run", vm)
        for c in (a, b):
            site(c, "sync", vm)
        self.assertEqual([states(c)[vm]["state"] for c in (a, b)], ["conflict", "active"])
        self.assertIn(("site-conflict", vm), alerts(a))
        self.assertIn("--keep-local", self.refused(a, "site", "failover", vm, "--unplanned", "--yes"))
        return versions

    def test_a_failback_keeps_both_versions_and_copies_only_changes(self):
        a, b = self.a, self.b
        of_a, of_b = self.diverge("both")
        path = disks.data(a, 1, "both.root")
        self.assertIn("has not handed over", self.refused(a, "site", "failback", "both", "--yes"))
        self.assertEqual(content(a, "both.root"), of_b)
        self.assertTrue(states(a)["both"]["diverged"])
        self.assertEqual(self.snapshot_content(a, "both"), of_a)

        for pack in self.packs(b, "both"):  # the data that this site has must not be needed again
            if os.path.getsize(pack) > MIB:
                with open(pack, "r+b") as f:
                    f.write(bytes(MIB))
        of_b = self.write(b, "both", 2 * MIB, 4096)
        site(a, "failback", "both", "--from", b.context, "--no-start", "--yes")
        self.assertEqual((disks.data(a, 1, "both.root"), content(a, "both.root")), (path, of_b))
        self.assertNotIn(("site-conflict", "both"), alerts(a))

    def test_the_first_site_may_keep_its_version(self):
        a, b = self.a, self.b
        of_a, of_b = self.diverge("keep")
        site(a, "failover", "keep", "--keep-local", "--no-start", "--yes")
        run(a, "backup", "run", "keep")
        site(b, "sync", "keep")
        self.assertEqual([states(c)["keep"]["state"] for c in (a, b)], ["active", "conflict"])
        site(b, "handover", "keep", "--yes")
        site(b, "sync", "keep")
        self.assertEqual((content(b, "keep.root"), self.snapshot_content(b, "keep")), (of_a, of_b))
        self.assertTrue(states(b)["keep"]["diverged"])

    def test_firmware_state_moves_with_its_vm(self):
        a, b = self.a, self.b
        self.define("uefi", extra="networks: []\nfirmware: uefi\ntpm: true\n")
        run(a, "backup", "run", "uefi")
        for c in (a, b):
            self.plan(c, "uefi", "uefi")
        site(b, "failover", "uefi", "--from", a.context, "--no-start", "--yes")
        site(a, "failback", "uefi", "--from", b.context, "--no-start", "--yes")
        for c in (a, b):
            self.assertRegex(run(c, "get", "vm", "uefi"), "firmware: uefi\ntpm: true")
            self.assertEqual(disks.volume(c, None, "uefi.firmware")["vm"], "uefi")

    def test_a_failback_keeps_the_settings_of_its_site(self):
        a, b = self.a, self.b
        a.apply(1, "{kind: device, name: dongle, type: usb, nodes: {n1: {id: '0529:0001'}}}\n---\n"
                   "{kind: volume, name: orders, size: 1MiB}")
        for c in (a, b):
            c.apply(None, "{kind: network, name: office, bridge: br9}")
        self.define("erp", "{name: attached-1, size: 1MiB}, {name: orders, volume: orders}",
                    "networks: [{network: office, address: 192.168.9.9}]\nplacement: {nodes: [n1]}\n"
                    "cdrom: [none]\npassthrough: [dongle]\n")
        definition = run(a, "get", "vm", "erp")
        run(a, "backup", "run", "erp")
        for c in (a, b):
            self.plan(c, "erp", "erp", "interval: 1h\nnetworks: [{from: office, keep-addresses: false}]\n")
        site(b, "failover", "erp", "--from", a.context, "--no-start", "--yes")
        self.assertEqual(disks.volume(b, None, "orders")["vm"], "erp")
        site(a, "failback", "erp", "--from", b.context, "--no-start", "--yes")
        self.assertEqual(run(a, "get", "vm", "erp"), definition)

    def test_a_standby_follows_a_rollback(self):
        a, b = self.a, self.b
        good = self.protect("undo")
        first = a.kedge(1, "backup", "ls", "undo")["points"][0]["id"]
        later, _ = self.new_point("undo")
        self.write(a, "undo", 0)
        run(a, "snapshot", "rollback", "undo", first)
        site(b, "sync", "undo")
        self.assertEqual(content(b, "undo.root"), later)
        a.apply(1, "{kind: backup-policy, name: undo, target: nas, vms: [undo], interval: 1d}")
        b.wait_for(lambda: site(b, "sync", "undo") and content(b, "undo.root") == good, 60, "the policy takes a point")

    def test_an_unplanned_failover_takes_what_it_can(self):
        self.protect("most")
        self.plan(self.b, "most", "absent, most")
        self.assertRegex(self.refused(self.b, "site", "failover", "most", "--unplanned", "--no-start", "--yes"),
                         "1 of 2 VMs.*'absent'")
        self.assertEqual(states(self.b)["most"]["state"], "active")

    def test_nothing_that_exists_is_overwritten(self):
        a, b = self.a, self.b
        b.apply(None, "kind: volume\nname: mine.root\nsize: 4MiB\n")
        self.define("mine")
        run(a, "backup", "run", "mine")
        self.plan(b, "mine", "mine")
        self.assertIn("volume 'mine.root' already exists", self.refused(b, "site", "sync", "mine"))
        b.apply(None,
                "kind: vm\nname: mine\nmemory: 64MiB\nrun: false\nnetworks: []\ndisks: [{name: root, size: 4MiB}]\n")
        data = self.write(b, "mine", 0)
        site(b, "handover", "mine", "--yes")
        b.wait_for(lambda: run(a, "backup", "run", "mine") and
                   "different VM" in b.command(None, "site", "sync", "mine", check=False).stderr, 30,
                   "the other site's VM is refused")
        self.assertEqual(content(b, "mine.root"), data)
        site(b, "failover", "mine", "--keep-local", "--no-start", "--yes")
        self.assertEqual(states(b)["mine"]["state"], "active")

    def test_a_standby_in_a_project(self):
        a, b = self.a, self.b
        a.apply(1, "kind: project\nname: shop\n")
        self.define("owned", extra="networks: []\nproject: shop\n")
        run(a, "backup", "run", "owned")
        for c in (a, b):
            self.plan(c, "owned", "owned")
        self.assertIn("project 'shop' not found", self.refused(b, "site", "sync", "owned"))
        b.apply(None, "kind: project\nname: shop\nquota: {disk: 1MiB}\n")
        self.plan(b, "owned", "owned", "interval: 1s\n")
        b.wait_for(lambda: "quota for disk" in (states(b)["owned"]["problem"] or ""), 120, "the quota refuses it")
        self.plan(b, "owned", "owned")
        site(b, "sync", "owned")
        self.define("owned", "{name: root, size: 4MiB}, {name: data, size: 1MiB}")
        site(a, "handover", "owned", "--yes")
        site(b, "failover", "owned", "--no-start")
        self.assertEqual((states(b)["owned"]["state"], b.vm(None, "owned")["project"]), ("active", "shop"))
        self.assertEqual({disks.volume(b, None, "owned." + disk)["project"] for disk in ("root", "data")}, {"shop"})
        run(b, "backup", "run", "owned")
        self.assertEqual({row["vm"] for row in b.kedge(None, "backup", "ls", "--project", "shop")["backups"]},
                         {"owned"})

    def test_a_source_does_not_prune_a_replicated_vm(self):
        self.protect("paired")
        repo = self.enterContext(contextlib.closing(git_server.Repository()))
        repo.commit({"a.yaml": run(self.a, "get", "vm", "paired")})
        self.a.apply(1, json.dumps({"kind": "source", "name": "git", "url": repo.url, "ca": repo.ca,
                                    "signers": repo.signers, "prune": True}), True, "--wait")
        self.addCleanup(run, self.a, "source", "rm", "git")
        repo.commit({"a.yaml": "{kind: vm, name: unpaired, memory: 64MiB, run: false}"})
        self.assertIn("would not restore its replication", self.a.kedge(1, "source", "sync", "git")["drift"][0])
        self.assertTrue(self.a.vm(1, "paired"))

    def test_invalid_requests(self):
        b = self.b
        plan = "kind: recovery-plan\nname: %s\ntarget: nas\npeer: %s\nvms: [%s]\n"
        b.apply(None, plan % ("first", self.a.id, "x"))
        for text, expected in ((plan % ("second", self.a.id, "x"), "already in recovery plan 'first'"),
                               (plan % ("second", self.a.id[:8], "y"), "whole cluster ID"),
                               (plan % ("second", b.id, "y"), "this cluster"),
                               (plan % ("second", self.a.id, "y, y"), "twice"),
                               (plan % ("second", self.a.id, "y") + "networks: [{from: a, to: nowhere}]\n", "nowhere")):
            self.assertIn(expected, self.refused(b, "apply", "-f", "-", text=text))
        for words, expected in (("failover none --unplanned --yes", "not found"),
                                ("failover first --skip-sync", "requires"),
                                ("failover first --test --unplanned", "choose one"),
                                ("failover first --unplanned --yes", "has no point")):
            self.assertIn(expected, self.refused(b, "site", *words.split()))
        self.assertIn("not confirmed", b.command(None, "site", "handover", "first", check=False).stderr)


class WithGuests(Sites):
    slow = True
    make = harness.Cluster

    def first_found(self, c, vm):
        """The last line that the current boot of the guest has found on its disk."""
        c.wait_for(lambda: c.runs_on(vm), 120, "the guest runs")
        boot = c.snapshot(vm, 1)[0][1]
        return c.wait_for(lambda: next(t for t in disks.told(c, vm, 1) if (t.boot, t.what) == (boot, "found")), 120,
                          "the guest has read its disk").n

    def writes(self, c, vm, beyond=0):
        c.wait_for(lambda: disks.last_written(c, vm, 1) > beyond + 3, 120, "the guest writes")

    def test_a_standby_that_would_not_start_stops_nothing(self):
        a, b = self.a, self.b
        profile = "{kind: node-profile, name: n1, labels: {disk: nvme}}"
        a.apply(1, profile + "\n---\n{kind: vm, name: picky, memory: 64MiB, run: false, networks: [], "
                             "disks: [{name: root, size: 1MiB}], placement: {node-labels: {disk: nvme}}}")
        run(a, "backup", "run", "picky")
        for c in (a, b):
            self.plan(c, "picky", "picky")
        self.assertIn("would not start", self.refused(b, "site", "failover", "picky", "--from", a.context, "--yes"))
        self.assertEqual(states(a)["picky"]["state"], "active")
        b.wait_for(lambda: ("site-not-ready", "picky") in alerts(b), 30, "the alert is raised")
        b.apply(1, profile)
        b.wait_for(lambda: ("site-not-ready", "picky") not in alerts(b), 60, "the alert has cleared")

    def test_from_a_test_to_a_failback(self):
        a, b = self.a, self.b
        extra = "networks: []\ndisks: [{name: root, size: 5MiB}]\n"
        a.apply(1, a.vm_yaml("db", extra=extra) + a.vm_yaml("web", extra=extra))
        for c in (a, b):
            c.apply(1, "kind: backup-policy\nname: shop\ntarget: nas\nvms: [db, web]\ninterval: 1h\n")
            self.plan(c, "shop", "web, db", "interval: 1h\ndelay: 1s\n")
        self.writes(a, "db")
        for vm in ("db", "web"):
            run(a, "backup", "run", vm)
        site(b, "sync", "shop")
        standby = content(b, "db.root")

        site(b, "failover", "shop", "--test")
        self.writes(b, "db", self.first_found(b, "db"))
        self.assertEqual([row["state"] for row in states(b).values()], ["testing", "testing"])
        self.assertGreater(states(b)["db"]["last_test"]["duration_ms"], 1000)
        self.assertIn("a test copy", b.command(1, "vm", "patch", "db", "--dry-run", check=False).stderr)
        site(b, "failover", "shop", "--end-test")
        self.assertEqual((content(b, "db.root"), b.qemus("db")), (standby, []))
        self.assertEqual([path for path in glob.glob("%s/%s/*" % (self.nas, b.id)) if "/configuration." not in path],
                         [], "the test was backed up")

        site(b, "failover", "shop", "--from", a.context, "--yes")
        self.assertEqual(a.qemus("db") + a.qemus("web"), [])
        last = disks.last_written(a, "db", 1)
        self.assertIn(self.first_found(b, "db") - last, (0, 1), "a planned failover has lost a write")
        history = sorted(b.witness.history, key=lambda e: (e[0], e[3]))  # within one sample, by PID
        starts = [vm for _, vm, _, _, state in history if state == "running"]
        self.assertEqual(list(dict.fromkeys(starts)), ["web", "db"])
        events = [e["object"] for e in a.kedge(1, "events", "--limit", "1000")["events"]
                  if e["text"].startswith("stopped by")]
        self.assertEqual(events, ["db", "web"])

        self.writes(b, "db", last)
        run(b, "backup", "run", "db")
        acknowledged = disks.last_written(b, "db", 1)
        for vm in ("db", "web"):
            run(b, "backup", "run", vm)
        b.kill_node(1)
        self.addCleanup(b.wait_formed)
        site(a, "failback", "shop", "--unplanned", "--yes")
        self.assertGreaterEqual(self.first_found(a, "db"), acknowledged)
        run(a, "backup", "run", "db")
        b.start(1)
        b.wait_for(lambda: site(b, "sync", "shop") and ("site-conflict", "db") in alerts(b), 120,
                   "the site that has returned reports the conflict")
        for c in (a, b):
            c.witness.check()


if __name__ == "__main__":
    harness.main()
