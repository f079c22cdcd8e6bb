#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Disks with `backup: false`. Stock restic and the replicas' files are the witnesses."""
import json
import random
import subprocess

import disks
import harness
import previous_release
import stand_ins
import test_backups
import test_sites
from test_sites import MIB, content, run, site, states

NAMES = ("root", "video", "s" * 40)
BYTES = 2 * MIB


def at_level(c):
    c.wait_for(lambda: c.status(1)["level"] == previous_release.current_level(), 60, "the cluster has its level")


def define(c, vm, skipped, names=NAMES, size=BYTES):
    listed = [{"name": name, "size": "%dMiB" % (size // MIB), "backup": name not in skipped} for name in names]
    c.apply(None, stand_ins.text_of(stand_ins.vm(vm, run=False, disks=listed)))


def write(c, vm, names, size=BYTES):
    """Fills the disks with new random data, and returns it by name."""
    definition, written = run(c, "get", "vm", vm), {}
    run(c, "vm", "set", vm, "disks=[]")
    for name in names:
        volume, written[name] = "%s.%s" % (vm, name), random.randbytes(size)
        with open(c.root + "/data", "wb") as f:
            f.write(written[name])
        node = c.node(disks.volume(c, None, volume)["primary"])
        run(c, "volume", "export", volume, "--node", node.name, "--wait")
        subprocess.run(["nbdcopy", "--flush", "--connections=1", c.root + "/data",
                        "nbd+unix:///%s?socket=%s/run/nbd.sock" % (volume, node.dir)], check=True)
        run(c, "volume", "unexport", volume)
    c.wait_for(lambda: c.apply(None, definition), 30, "the disks are attached again")
    return written


def contents(c, vm, names=NAMES):
    return {name: content(c, "%s.%s" % (vm, name)) for name in names}


def blanked(data, skipped):
    return {name: bytes(len(value)) if name in skipped else value for name, value in data.items()}


def differing(found, expected):
    return [name for name in expected if found[name] != expected[name]]


class Skipped(test_backups.StoppedVms):
    slow = True

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        at_level(cls.cluster)

    def assert_stored(self, point, data, skipped):
        self.assertEqual(point.get("skipped_disks", []), [name for name in NAMES if name in skipped])
        stored = dict(zip(NAMES, (value for _, value in sorted(self.dump(point).items()))))
        self.assertEqual(differing(stored, blanked(data, skipped)), [])

    def test_points_and_rollbacks_follow_a_model_whatever_the_flags_were(self):
        """The flags of consecutive rounds go through all four transitions for each disk."""
        c, taken = self.c, []
        define(c, "cam", ())
        now = write(c, "cam", NAMES)
        for skipped in ((), NAMES[1:], NAMES[:2], NAMES[:1], NAMES[2:]):
            define(c, "cam", skipped)
            now = {**now, **write(c, "cam", skipped)}
            run(c, "backup", "run", "cam")
            taken.append((self.points("cam")[-1], now, skipped))
            self.assert_stored(*taken[-1])
        for point, data, skipped in taken[:3]:
            before, now = now, {name: now[name] if name in skipped else data[name] for name in NAMES}
            done = c.command(1, "snapshot", "rollback", "cam", point["id"], "--target", "nas")
            self.assertEqual("not rolled back" in done.stderr, bool(skipped), done.stderr)
            self.assertEqual(differing(contents(c, "cam"), now), [])
            safety = [p for p in self.points("cam") if (p["snapshot"] or "").startswith("before-rollback")][-1]
            self.assert_stored(safety, before, set(skipped) & set(NAMES[2:]))
        self.check_repository("cam")

    def test_every_report_names_the_gap_and_copies_inside_the_cluster_have_none(self):
        c, skipped = self.c, NAMES[1:]
        define(c, "dvr", skipped)
        data = write(c, "dvr", NAMES)
        c.apply(1, "{kind: backup-policy, name: all, target: nas, vms: [dvr], include: [volumes], interval: 1d}\n---\n"
                   "{kind: policy, name: fresh, conditions: [{field: status.backup_age_sec, at-most: 1h}]}")
        self.addCleanup(run, c, "backup-policy", "rm", "all")
        point = c.wait_for(lambda: self.summary("dvr")["points"] and self.points("dvr"), 60, "it is backed up")[-1]
        gap = "disks video, " + NAMES[2]
        for args in (("backup", "ls"), ("backup", "ls", "dvr"), ("compliance", "report"),
                     ("restore", "dvr", "--as", "copy"), ("snapshot", "rollback", "dvr", point["id"], "--dry-run")):
            done = c.command(1, *args, check=False)
            self.assertIn(gap, done.stdout + done.stderr, args)
        export = c.command(1, "backup", "export", "dvr", "--node", "n1", "--json")
        self.assertIn(gap, export.stderr)
        run(c, "job", "cancel", json.loads(export.stdout)["id"])
        self.assertEqual(differing(contents(c, "copy"), blanked(data, skipped)), [])
        self.assertIn("backup: false", run(c, "get", "vm", "copy"))
        run(c, "vm", "clone", "dvr", "twin")
        self.assertEqual(differing(contents(c, "twin"), data), [])

        c.delete("dvr")
        run(c, "volume", "rm", "dvr.root")
        c.wait_for(lambda: not disks.volume(c, 1, "dvr.root"), 30, "the volume is deleted")
        self.assertIn("to keep its content", self.refused("restore", "dvr", "--target", "nas"))
        self.assertNotIn("volume:dvr.video", run(c, "backup", "ls"))

    def test_a_disk_that_is_included_again_is_not_unusual(self):
        c, names, size = self.c, NAMES[1:2], 20 * MIB
        define(c, "nvr", names, names, size)
        write(c, "nvr", names, size)
        c.apply(1, "{kind: backup-policy, name: held, target: nas, vms: [nvr], interval: 1d, hold-unusual: true}")
        self.addCleanup(run, c, "backup-policy", "rm", "held")
        run(c, "backup", "run", "nvr")
        self.assertLess(self.summary("nvr")["stored_bytes"], MIB)
        define(c, "nvr", (), names, size)
        run(c, "backup", "run", "nvr")
        self.assertIsNone(self.summary("nvr")["hold"])
        write(c, "nvr", names, size)
        run(c, "backup", "run", "nvr")
        self.assertIsNotNone(self.summary("nvr")["hold"])


class FailedRollback(test_backups.StoppedVms):
    def test_a_skipped_disk_stays_untouched_and_unlocked(self):
        c, names = self.c, NAMES[:2]

        def assert_disks(locked, expected):
            self.assertEqual([name for name in names if disks.volume(c, None, "cam." + name)["filling"]], locked)
            self.assertEqual(differing(contents(c, "cam", expected), expected), [])

        def refuse_data(method, name):
            if method == "GET" and "data/" in name and disks.volume(c, None, "cam.root")["filling"]:
                raise test_backups.stores.Response(403, code="AccessDenied")

        def fail():
            server.hook = refuse_data
            self.assertIn("AccessDenied", c.command(1, "snapshot", "rollback", "cam", "old", check=False).stderr)

        at_level(c)
        server = self.add_scripted_target("bucket")
        define(c, "cam", ("video",), names)
        old = write(c, "cam", names)
        run(c, "snapshot", "create", "cam", "old", "--target", "bucket")
        new = write(c, "cam", names)
        kept = {"video": new["video"]}
        fail()
        assert_disks([], new)

        is_holding, is_released = self.hold_restores(server, "cam.root")
        job = c.kedge(1, "snapshot", "rollback", "cam", "old", "--detach")["id"]
        self.assertTrue(is_holding.wait(60))
        assert_disks(["root"], kept)
        server.hook = refuse_data
        c.kill_node(1)
        is_released.set()
        c.start(1)
        c.wait_for(lambda: "cannot start until" in c.command(1, "job", "show", job, "--wait", check=False).stderr, 120,
                   "the second attempt of the job fails")
        assert_disks(["root"], kept)
        fail()
        assert_disks(["root"], kept)

        server.reset()
        run(c, "snapshot", "rollback", "cam", "old")
        assert_disks([], {"root": old["root"], **kept})


class Drill(test_backups.Backups):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.Cluster(1, name=cls.__name__)
        cls.add_target()
        at_level(cls.cluster)

    def test_a_running_guest_is_backed_up_and_its_drill_names_the_gap(self):
        c = self.c
        listed = [stand_ins.disk("root", replicas=1), stand_ins.disk("video", replicas=1, backup=False)]
        c.apply(1, c.vm_yaml("cam", memory="64MiB", extra="networks: []\ndisks: %s\n" % stand_ins.text_of(listed)))
        run(c, "vm", "start", "cam", "--wait")
        for _ in range(2):
            run(c, "backup", "run", "cam")
        done = c.command(1, "backup", "drill", "cam", "--console", "kedge-guest")
        self.assertIn("drill passed", done.stdout)
        self.assertIn("restored blank, because of `backup: false`: disk video", done.stderr)


class SecondSite(test_sites.Sites):
    def test_a_standby_is_blank_and_each_site_keeps_its_own(self):
        a, b, skipped = self.a, self.b, ("video",)
        for c in (a, b):
            at_level(c)
        define(a, "cam", skipped)
        data = write(a, "cam", NAMES)
        for c in (a, b):
            self.plan(c, "cam", "cam")
        run(a, "backup", "run", "cam")
        site(b, "sync", "cam")
        self.assertEqual(differing(contents(b, "cam"), blanked(data, skipped)), [])
        self.assertEqual(states(b)["cam"]["skipped_disks"], ["video"])
        self.assertIn("blank disk video", b.command(1, "site", "vms").stderr)

        failover = ("failover", "cam", "--from", a.context, "--no-start", "--yes")
        self.assertIn("disk video", str(b.kedge(1, "site", *failover, "--dry-run")["effects"]))
        site(b, *failover)
        self.assertEqual(differing(contents(b, "cam"), blanked(data, skipped)), [])
        away = {**data, **write(b, "cam", NAMES[:2])}
        run(b, "backup", "run", "cam")
        site(a, "failback", "cam", "--from", b.context, "--no-start", "--yes")
        self.assertEqual(differing(contents(a, "cam"), {**away, "video": data["video"]}), [])
        run(a, "backup", "run", "cam")
        site(b, "sync", "cam")
        self.assertEqual(differing(contents(b, "cam"), away), [])
        self.assertEqual({tuple(p["skipped_disks"]) for p in a.kedge(1, "backup", "ls", "cam")["points"]}, {skipped})


if __name__ == "__main__":
    harness.main()
