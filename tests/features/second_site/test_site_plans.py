#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Failovers to an earlier point, and volumes in recovery plans."""
import fcntl
import glob
import os
import random
import signal
import subprocess
from typing import Any

import disks
import encrypted
import harness
import previous_release
import test_sites
from test_sites import MIB, alerts, content

TAKE_OVER = ("--unplanned", "--no-start", "--yes")
VOLUME = "kind: volume\nname: %s\nsize: %dMiB\n"
VM = "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\nnetworks: []\ndisks: [{name: root, size: 4MiB}%s]\n"


def run(c: harness.Cluster, *args: str) -> str:
    out: str = c.command(None, *args, timeout=60).stdout
    return out


def site(c: harness.Cluster, *args: str) -> str:
    return run(c, "site", *args)


def members(c: harness.Cluster) -> dict[str, Any]:
    answer = c.kedge(None, "site", "vms")
    return {row["name"]: row for row in answer["vms"] + answer.get("volumes", [])}


def write(c: harness.Cluster, volume: str, offset: int = 0, stays_exported: bool = False) -> bytes:
    """A MiB of random data. Returns the volume's content."""
    with open(c.root + "/data", "wb") as f:
        f.write(random.randbytes(MIB))
    qemu_io(c, volume, "write -s %s/data %d %d" % (c.root, offset, MIB), stays_exported)
    return content(c, volume)


def qemu_io(c: harness.Cluster, volume: str, command: str, stays_exported: bool = False) -> None:
    node = c.node(disks.volume(c, None, volume)["primary"])
    run(c, "volume", "export", volume, "--node", node.name, "--wait")
    argv = ["qemu-io", "-f", "raw", "-c", command, "-c", "flush",
            "nbd+unix:///%s?socket=%s/run/nbd.sock" % (volume, node.dir)]
    c.wait_for(lambda: subprocess.run(argv, stdout=subprocess.DEVNULL, check=False).returncode == 0, 30, command)
    if not stays_exported:
        unexport(c, volume)


def unexport(c: harness.Cluster, volume: str) -> None:
    run(c, "volume", "unexport", volume)
    c.wait_for(lambda: not disks.volume(c, None, volume)["exported"], 30, "the export has ended")


class Plans(test_sites.Sites):
    def tearDown(self) -> None:
        for c in (self.a, self.b):
            for plan in {row["plan"] for row in members(c).values()}:
                run(c, "recovery-plan", "rm", plan)

    def both(self, name: str, vms: str, volumes: str, extra: str = "interval: 1h\n") -> None:
        for c in (self.a, self.b):
            self.plan(c, name, vms, "volumes: [%s]\n%s" % (volumes, extra))

    @staticmethod
    def point(c: harness.Cluster, subject: str) -> Any:
        run(c, "backup", "run", subject, "--target", "nas")
        return [p for p in c.kedge(None, "backup", "ls", subject)["points"] if p["cluster"] == c.id][-1]

    def standby(self, volume: str, extra: str = "interval: 1h\n") -> bytes:
        self.a.apply(1, VOLUME % (volume, 4), True, "--wait")
        data = write(self.a, volume)
        self.both(volume, "", volume, extra)
        self.point(self.a, "volume:" + volume)
        site(self.b, "sync", volume)
        self.assertEqual(content(self.b, volume), data)
        return data

    def effects(self, c: harness.Cluster, *words: str) -> list[str]:
        answer = c.kedge(None, "site", *words, "--dry-run")
        return ["%(effect)s %(kind)s %(name)s %(text)s" % e for e in answer["effects"]]


class EarlierPoints(Plans):
    slow = True

    def history(self, vm: str) -> list[tuple[Any, bytes]]:
        """Three points with their content. The standby has the last."""
        self.a.apply(1, VM % (vm, ""), True, "--wait")
        for c in (self.a, self.b):
            self.plan(c, vm, vm)
        versions = []
        for i in range(3):
            data = test_sites.StoppedVms.write(self.a, vm, i * MIB)
            versions.append((self.point(self.a, vm), data))
        site(self.b, "sync", vm)
        return versions

    def test_tests_a_failover_and_the_failback(self) -> None:
        a, b = self.a, self.b
        (first, oldest), (second, clean), (third, infected) = self.history("web")
        for words, text in (("--at x", "--unplanned or --test"), ("--unplanned --skip-sync --at x", "--skip-sync"),
                            ("--unplanned --yes --at 2001-01-01", "no point that matches"),
                            ("--test --at nothing", "no point that matches")):
            error = self.refused(b, "site", "failover", "web", *words.split())
            self.assertIn(text, error)
            self.assertNotIn("starts it as it is", error)
        self.assertEqual((members(b)["web"]["state"], content(b, "web.root")), ("ready", infected))

        for point, data in ((first, oldest), (second, clean)):
            site(b, "failover", "web", "--test", "--no-start", "--at", point["id"][:12])
            self.assertEqual((members(b)["web"]["state"], content(b, "web.root")), ("testing", data))
        site(b, "failover", "web", "--end-test")
        self.assertEqual(content(b, "web.root"), infected)

        effects = "\n".join(self.effects(b, "failover", "web", "--unplanned", "--at", second["time"]))
        self.assertRegex(effects, "erase vm web .*standby is now at " + third["time"])
        self.assertIn("returns to point %.12s of %s" % (second["id"], second["time"]), effects)
        self.assertIn("cannot use", str(self.effects(b, "failover", "web", "--test", "--at", "2001-01-01")))
        self.assertEqual(content(b, "web.root"), infected)
        site(b, "failover", "web", *TAKE_OVER, "--at", second["time"])
        self.assertEqual((members(b)["web"]["state"], content(b, "web.root")), ("active", clean))
        self.assertIn("already active", self.refused(b, "site", "failover", "web", *TAKE_OVER, "--at", first["time"]))

        self.point(b, "web")
        site(a, "failback", "web", "--from", b.context, "--no-start", "--yes")
        self.assertEqual((members(a)["web"]["state"], content(a, "web.root")), ("active", clean))
        self.assertEqual(self.snapshot_content(a, "web"), infected)

    def test_a_point_of_an_earlier_term_keeps_the_terms_rising(self) -> None:
        a, b = self.a, self.b
        clean = self.standby("terms")
        first = a.kedge(1, "backup", "ls", "volume:terms")["points"][0]
        for here, there in ((b, a), (a, b), (b, a), (a, b)):
            site(here, "failover", "terms", "--from", there.context, "--yes")
        write(a, "terms")
        self.point(a, "volume:terms")
        site(b, "failover", "terms", *TAKE_OVER, "--at", first["time"])
        self.assertEqual(content(b, "terms"), clean)
        self.point(b, "volume:terms")
        for c in (a, b):
            site(c, "sync", "terms")
        self.assertEqual([members(c)["terms"]["state"] for c in (a, b)], ["conflict", "active"])

    def test_this_sites_own_version_is_no_earlier_point(self) -> None:
        self.standby("own")
        site(self.a, "handover", "own", "--yes")
        self.assertIn("has no point", self.refused(self.a, "site", "failover", "own", *TAKE_OVER, "--at", "latest"))


class Interruptions(Plans):
    slow = True
    nodes_of_b = 3

    def interrupt(self, volume: str, disturb: Any) -> tuple[str, bytes, bytes]:
        """A lease on its pack stops the return to an earlier point. Returns the job's state, and both contents."""
        b = self.b
        self.standby(volume, "interval: 1s\n")
        site(self.a, "sync", volume)  # so that later points have the same definition, and new packs only disk data
        packs = "%s/%s/data/*/*" % (self.nas, self.point(self.a, "volume:" + volume)["repository"])
        before = set(glob.glob(packs))
        clean = write(self.a, volume)
        chosen = self.point(self.a, "volume:" + volume)
        pack = max(set(glob.glob(packs)) - before, key=os.path.getsize)
        infected = write(self.a, volume)
        self.point(self.a, "volume:" + volume)
        site(b, "sync", volume)
        b.wait_for(lambda: disks.is_whole(b, None, volume), 60, "the standby has its replicas")
        signal.signal(signal.SIGIO, signal.SIG_IGN)
        with open(pack, "r+b") as f:
            fcntl.fcntl(f, fcntl.F_SETLEASE, fcntl.F_WRLCK)
            job = b.kedge(None, "site", "failover", volume, *TAKE_OVER, "--at", chosen["id"], "--detach")["id"]
            b.wait_for(lambda: fcntl.fcntl(f, fcntl.F_GETLEASE) != fcntl.F_WRLCK, 60, "the update reads the pack")
            b.wait_for(lambda: members(b)[volume]["state"] == "syncing", 30, "the volume is locked")
            disturb(job)

        def outcome() -> str:
            state: str = b.kedge(None, "job", "show", job)["job"]["state"]
            return state if state not in ("pending", "running") else ""

        return b.wait_for(outcome, 120, "the job has ended"), clean, infected

    def test_the_loss_of_the_leader_and_of_the_primary(self) -> None:
        b = self.b

        def disturb(_job: str) -> None:
            for number in {b.leader(), b.node(disks.volume(b, None, "tough")["primary"]).number}:
                b.kill_node(number)
                b.start(number)
            b.wait_formed()

        state, clean, _ = self.interrupt("tough", disturb)
        self.assertEqual((state, members(b)["tough"]["state"], content(b, "tough")), ("succeeded", "active", clean))

    def test_a_cancelled_failover_resumes_the_replication(self) -> None:
        b = self.b
        state, _, newest = self.interrupt("undone", lambda job: run(b, "job", "cancel", job))
        self.assertEqual(state, "cancelled")
        b.wait_for(lambda: members(b)["undone"]["state"] == "ready" and content(b, "undone") == newest, 60,
                   "the standby has the newest point again")


class Volumes(Plans):
    slow = True

    def test_a_standby_follows_and_is_guarded(self) -> None:
        a, b = self.a, self.b
        self.standby("data", "interval: 1s\n")
        a.wait_for(lambda: ("site-not-ready", "volume:data") in alerts(a), 30, "the missing policy is reported")
        a.apply(1, "kind: backup-policy\nname: all\ntarget: nas\nvms: [none]\ninclude: [volumes]\ninterval: 1s\n")
        self.addCleanup(run, a, "backup-policy", "rm", "all")
        a.apply(1, VOLUME % ("data", 6) + "labels: {tier: gold}\nprotect: true\n", True, "--wait")
        a.wait_for(lambda: disks.volume(a, 1, "data")["size"] == 6 * MIB, 30, "the volume has grown")
        data = write(a, "data", 5 * MIB, stays_exported=True)
        self.assertIn("is exported", self.refused(a, "site", "handover", "data", "--yes"))
        unexport(a, "data")
        a.apply(1, VM % ("user", ", {name: more, volume: data}"))
        self.assertIn("is attached to VM 'user'", self.refused(a, "site", "handover", "data", "--yes"))
        attached = members(b)["data"]["point_time"]
        for _ in range(2):
            attached = b.wait_for(lambda last=attached: (now := members(b)["data"]["point_time"]) > last and now, 60,
                                  "the attached volume has another point")
        b.wait_for(lambda: content(b, "data") == data, 60, "the standby has grown and followed")
        self.assertIn("gold", run(b, "get", "volume", "data"))
        self.assertIn('kedge_site_standby_point_timestamp_seconds{vm="volume:data"}', run(b, "metrics"))
        self.assertIn("volume:data", site(b, "vms"))

        self.plan(b, "data", "", "volumes: [data]\ninterval: 1h\n")
        site(b, "sync", "data")
        for text in (VOLUME % ("data", 8), VOLUME % ("data", 6) + "labels: {tier: tin}\n",
                     VM % ("user", ", {name: more, volume: data}")):
            self.assertIn("standby", b.apply(1, text, False).stderr)
        for words in ("volume export data --node n1", "backup run volume:data --target nas"):
            self.assertIn("standby", self.refused(b, *words.split()))
        run(b, "volume", "rm", "data", "--yes")
        b.wait_for(lambda: not disks.volume(b, 1, "data"), 30, "the standby is deleted")
        site(b, "sync", "data")
        self.assertEqual(content(b, "data"), data)

    def test_a_volume_is_replicated_only_once(self) -> None:
        a = self.a
        a.apply(1, VOLUME % ("once", 4) + "---\n" + VM % ("host", ""), True, "--wait")
        self.plan(a, "once", "host", "volumes: [once]\n")
        self.assertIn("remove it from recovery plan",
                      a.apply(1, VM % ("host", ", {name: d, volume: once}"), False).stderr)
        for vms, volumes, text in (("", "once", "already in recovery plan"), ("", "host.root", "with its VM"),
                                   ("", "x, x", "twice"), ("", "", "at least one")):
            with self.assertRaisesRegex(harness.KedgeError, text):
                self.plan(a, "other", vms, "volumes: [%s]\n" % volumes)

    def test_an_owner_attaches_only_the_active_volume(self) -> None:
        a, b = self.a, self.b
        self.standby("claim")
        for c, vm in ((a, "worker"), (b, "spare")):
            c.apply(1, VM % (vm, "") + "volume-slots: 1\n", True, "--wait")
        self.assertIn("standby", self.refused(b, "volume", "attach", "claim", "spare"))
        run(a, "volume", "attach", "claim", "worker")
        self.plan(a, "claim", "worker", "volumes: [claim]\n")
        self.assertIn("is attached", self.refused(a, "site", "handover", "claim", "--yes"))
        site(b, "failover", "claim", *TAKE_OVER)
        run(b, "volume", "attach", "claim", "spare")

    def test_a_test_and_its_snapshot(self) -> None:
        b = self.b
        data = self.standby("trial", "interval: 1h\ntest-snapshot: true\n")
        site(b, "failover", "trial", "--test")
        self.assertIsNotNone(members(b)["trial"]["last_test"])
        self.assertNotEqual(write(b, "trial", stays_exported=True), data)
        self.assertIn("loses what the test has written", str(self.effects(b, "failover", "trial", "--end-test")))
        site(b, "failover", "trial", "--end-test")
        self.assertEqual((content(b, "trial"), disks.volume(b, 1, "trial")["exported"]), (data, False))
        site(b, "failover", "trial", "--test")
        write(b, "trial")
        os.rename(self.nas, self.nas + ".lost")
        self.addCleanup(os.rename, self.nas + ".lost", self.nas)
        site(b, "failover", "trial", *TAKE_OVER, "--skip-sync")
        self.assertEqual((members(b)["trial"]["state"], content(b, "trial")), ("active", data))

    def test_a_failback_keeps_both_versions(self) -> None:
        a, b = self.a, self.b
        self.standby("both")
        site(b, "failover", "both", *TAKE_OVER)
        of_a, of_b = write(a, "both"), write(b, "both", MIB)
        self.point(b, "volume:both")
        site(a, "sync", "both")
        self.assertIn(("site-conflict", "volume:both"), alerts(a))
        site(a, "failback", "both", "--from", b.context, "--yes")
        self.assertEqual(content(a, "both"), of_b)
        self.assertEqual([members(c)["both"]["state"] for c in (a, b)], ["active", "ready"])
        run(a, "restore", "volume:both@" + members(a)["both"]["snapshot"], "--as", "kept")
        self.assertEqual(content(a, "kept"), of_a)

    def test_a_namesake_does_not_overwrite_the_standby(self) -> None:
        a, b = self.a, self.b
        data = self.standby("twin")
        run(a, "volume", "rm", "twin", "--yes")
        a.wait_for(lambda: not disks.volume(a, 1, "twin"), 30, "the volume is deleted")
        self.assertEqual(members(a)["twin"]["state"], "missing")
        a.apply(1, VOLUME % ("twin", 4), True, "--wait")
        self.point(a, "volume:twin")
        self.assertIn("a different volume", self.refused(b, "site", "sync", "twin"))
        self.assertEqual(content(b, "twin"), data)

    def test_the_longest_names_move_with_a_vm(self) -> None:
        a, b = self.a, self.b
        names = ["v" * 62 + last for last in "12"]
        for size, name in enumerate(names, 1):
            a.apply(1, VOLUME % (name, size), True, "--wait")
        a.apply(1, VM % ("app", ""), True, "--wait")
        self.both("p" * 63, "app", ", ".join(names))
        for row in members(a).values():
            self.point(a, row["subject"])
        for here, there in ((b, a), (a, b)):
            site(here, "failover", "p" * 63, "--from", there.context, "--no-start", "--yes")
            self.assertEqual({name: row["state"] for name, row in members(here).items()},
                             dict.fromkeys([*names, "app"], "active"))
            self.assertEqual([len(content(here, name)) for name in names], [MIB, 2 * MIB])
        self.assertIn("standby", b.apply(1, VOLUME % (names[0], 8), False).stderr)


class EncryptedVolumes(Plans):
    slow = True

    def test_a_standby_is_encrypted_or_refused(self) -> None:
        a, b = self.a, self.b
        self.addCleanup(encrypted.enable(a).close)
        a.wait_for(a.has_room, 120, "the engine is connected")
        a.apply(1, VOLUME % ("secret", 4) + "encrypted: true\n", True, "--wait")
        qemu_io(a, "secret", "write -P 0x5a 0 64k")
        self.both("secret", "", "secret")
        self.point(a, "volume:secret")
        self.assertIn("allow-unencrypted", self.refused(b, "site", "sync", "secret"))
        self.addCleanup(encrypted.enable(b).close)
        b.wait_for(b.has_room, 120, "the engine is connected")
        site(b, "failover", "secret", "--from", a.context, "--yes")
        self.assertTrue(disks.volume(b, 1, "secret")["encrypted"])
        self.assertNotIn(b"\x5a" * 64, content(b, "secret"))
        qemu_io(b, "secret", "read -P 0x5a 0 64k")

        vm = "{kind: vm, name: late, memory: 64MiB, run: false, networks: [], disks: [{name: root, size: 1MiB}]}"
        a.apply(1, vm)
        self.both("late", "late", "")
        self.point(a, "late")
        site(b, "sync", "late")
        a.delete("late")
        a.command(1, "volume", "rm", "late.root")
        a.wait_for(lambda: not disks.volume(a, 1, "late.root"), 60, "the plain volume is deleted")
        a.command(1, "restore", "late", "--encrypt", timeout=300)
        self.point(a, "late")
        site(b, "sync", "late")
        self.assertTrue(disks.volume(b, 1, "late.root")["encrypted"], "the standby of a VM that became encrypted")


class Previous(previous_release.Cluster, harness.NoGuests):
    pass


class PreviousRelease(Plans):
    slow = True
    step_needs = (previous_release.STEP,)

    @classmethod
    def open(cls, nodes: int, name: str) -> Any:
        if name == "b":
            return super().open(nodes, name)
        c = Previous(nodes, "previous-site")
        cls.addClassCleanup(c.close)
        c.wait_for(c.has_room, 30, "the cluster has its disks")
        return c

    def test_its_volumes_fail_over_to_an_earlier_point(self) -> None:
        a, b = self.a, self.b
        a.apply(1, VOLUME % ("old", 4) + "---\n" + VM % ("web", ""), True, "--wait")
        clean = write(a, "old")
        self.plan(a, "shop", "web")
        self.plan(b, "shop", "web", "volumes: [old]\ninterval: 1h\n")
        self.point(a, "web")
        first = self.point(a, "volume:old")
        write(a, "old")
        self.point(a, "volume:old")
        site(b, "failover", "shop", *TAKE_OVER, "--at", first["time"])
        self.assertEqual(content(b, "old"), clean)
        self.point(b, "web")
        site(a, "sync", "shop")
        self.assertEqual(members(a)["web"]["state"], "conflict")


if __name__ == "__main__":
    harness.main()
