#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`kedge recover`: survivors of a lost majority continue, and the old members cannot disturb them (M18 to M22)."""
import contextlib
import os
import sqlite3
import unittest

import disks
import harness
import membership
from membership import CONFLICT, DEADLINE, INVALID

OLD, LATE, FORKED = 0x4f, 0x4c, 0x46


def wait_plan(c, i, survivors):
    def plan():
        found = c.kedge(i, "recover", "--dry-run")
        return found["survivors"] == survivors and found

    return c.wait_for(plan, DEADLINE, "the survivors are %s" % survivors, poll=0.3)


def in_sync_locally(c, i):
    replicas = c.kedge(i, "volume", "ls", "--stale")["volumes"][0]["replicas"]
    return [r["node"] for r in replicas if r["state"] == "in-sync"]


class WithGuests(membership.Cluster):
    hosts = (1, 2)


class OneSurvivor(unittest.TestCase):
    slow = True

    def test_old_majority_returns(self):
        with WithGuests(3, namespaces=True, name="recover-one") as c:
            self.prepare(c)
            self.recover(c)
            self.check_volumes(c)
            self.bring_back(c)
            c.witness.check()

    def wait_guest(self, c, nodes):
        c.wait_for(lambda: [q.node for q in c.qemus("till")] == nodes, DEADLINE,
                   "till has a QEMU on %s" % nodes, poll=0.2)

    def prepare(self, c):
        for name, nodes in (("shared", (2, 1)), ("gone", (2, 3))):
            c.add_volume(1, name, nodes)
            c.command(1, "volume", "export", name, "--node", "n2")
            c.io(2, name, "write", OLD)
        c.apply(1, "{kind: vm, name: db, memory: 64MiB, run: false, disks: [{name: a, size: 1MiB, nodes: [n2, n3]}]}")
        c.command(1, "snapshot", "create", "db", "old", timeout=DEADLINE)
        self.holders = {h["node"] for h in c.kedge(1, "snapshot", "ls", "db")["snapshots"][0]["holders"]}
        c.delete("db")
        c.command(1, "volume", "rm", "db.a")
        c.command(1, "node", "drain", "n1")
        c.create("till", memory="96MiB")
        c.command(1, "node", "undrain", "n1")
        disk = "disks: [{name: root, size: 8MiB, replicas: 1, nodes: [n1]}]\n"
        c.apply(1, c.vm_yaml("local", memory="96MiB", extra=disk))
        c.wait_for(lambda: c.vm(1, "local")["state"] == "running", DEADLINE, "local runs")
        c.wait_refusal(1, CONFLICT, "has a quorum", "recover", "--yes")
        c.wait_replicas(1, "shared", (1, 2))

    def recover(self, c):
        for i in (3, 2):
            c.kill_node(i)
        plan = wait_plan(c, 1, ["n1"])
        self.assertEqual(plan["lost"], ["n2", "n3"])
        self.assertEqual(plan["vms_on_lost_nodes"], [{"name": "till", "node": "n2"}])
        self.assertEqual(plan["lost_volumes"], [{"name": "gone", "outdated_replicas": [], "newest_backup": None,
                                                 "backup_may_be_newer": False}])
        self.assertEqual((self.holders, plan["lost_snapshots"]), ({"n2", "n3"}, ["db"]))
        self.assertEqual(plan["restarted_vms"], [{"name": "local", "node": "n1"}])
        before = c.qemu("local", 1).pid
        asked = c.command(1, "recover", check=False)
        self.assertEqual(asked.returncode, INVALID)
        self.assertIn("will run TWICE: till (n2)", asked.stdout)
        self.assertIn("Volume gone has no replica on a survivor", asked.stdout)
        self.assertFalse(c.status(1, stale=True)["quorum"])
        c.command(1, "recover", "--yes", timeout=180)
        c.wait_members(1, [1])
        c.wait_event(1, "n2: declared lost and removed by root")
        self.wait_guest(c, ["n1"])
        c.wait_for(lambda: c.qemu("local", 1).pid != before, DEADLINE, "local was restarted")
        for vm in ("till", "local"):
            c.command(1, "vm", "kill", vm)
        self.wait_guest(c, [])

    def check_volumes(self, c):
        c.command(1, "volume", "export", "shared", "--node", "n1")
        c.io(1, "shared", "read", OLD)
        c.io(1, "shared", "write", LATE)
        self.assertIn("every replica was lost", disks.volume(c, 1, "gone")["problem"])
        c.command(1, "delete", "volume", "gone")
        self.assertIsNone(disks.volume(c, 1, "gone"))

    def bring_back(self, c):
        """Cut off from n1, n2 and n3 are a working cluster with a guest and a later Raft term."""
        c.partition(1)
        for i in (2, 3):
            c.start(i)
        self.wait_guest(c, ["n2"])
        c.io(2, "shared", "write", FORKED)
        term = c.status(1)["term"]
        c.heal(1)
        for i in (2, 3):
            c.wait_removed(i)
        self.wait_guest(c, [])
        c.io(1, "shared", "read", LATE)
        self.assertEqual((c.status(1)["term"], c.roles(1)), (term, {"n1": "voter"}))

        c.kill_node(1)
        for i in (2, 3):
            c.kill_node(i)
            c.start(i)
        for i in (2, 3):
            c.wait_removed(i)
        c.holds_for(lambda: not any(c.status(i, stale=True)["leader"] for i in (2, 3)), 3, "they elect no leader")
        c.wait_refusal(2, CONFLICT, "was removed", "recover", "--yes")


class SeveralSurvivors(unittest.TestCase):
    def test_two_of_five_with_a_crash(self):
        with membership.Cluster(5, spare=1, name="recover-two") as c:
            voters = [c.node(name).number for name, role in c.roles(1).items() if role == "voter"]
            voter, standby = voters[0], max(set(range(1, 6)) - set(voters))
            survivors = sorted([voter, standby])
            c.add_volume(voter, "both", survivors)
            c.use_volume(voter, "both", "write", OLD)
            c.wait_replicas(voter, "both", survivors)

            # Only the voter has the last change, and the command is run on the standby.
            c.kill(standby)
            c.apply(voter, "kind: vm\nname: last\nmemory: 64MiB\nrun: false\n")
            c.wait_for(lambda: c.status(voter, stale=True)["vms"], DEADLINE, "the voter has the change")
            for i in set(range(1, 6)) - set(survivors):
                c.kill_node(i)
            c.start(standby)
            names = ["n%d" % i for i in survivors]
            ids = wait_plan(c, standby, names)["survivor_ids"]

            # The first request retires only the node that receives it.
            def is_recovering():
                return "recovering from a lost majority" in c.status(standby, stale=True)["problems"][0]

            def begin():
                if is_recovering():  # a second request would complete the recovery
                    return True
                with contextlib.suppress(OSError):
                    c.call(standby, "recovery.run", survivor_ids=ids)
                return is_recovering()

            c.wait_for(begin, DEADLINE, "the standby has begun", poll=1)
            for i in survivors:
                c.kill_node(i)
            for i in survivors:
                c.start(i)
            wait_plan(c, standby, names)
            c.command(standby, "recover", "--yes", timeout=180)

            c.wait_members(standby, survivors)
            self.assertEqual([vm["name"] for vm in c.status(standby)["vms"]], ["last"])
            c.wait_replicas(voter, "both", survivors)
            c.use_volume(standby, "both", "read", OLD)
            c.join(6, c.token(voter))
            c.start(6)
            c.wait_members(6, [*survivors, 6])

            # A lone old voter learns of its removal.
            c.start(voters[1])
            c.wait_removed(voters[1])


class OutdatedReplica(unittest.TestCase):
    def back_up(self, c):
        os.mkdir(c.root + "/nas")
        c.apply(2, "{kind: backup-target, name: nas, type: directory, path: %s/nas}" % c.root)
        c.command(2, "backup", "run", "volume:data", timeout=DEADLINE)
        with contextlib.closing(sqlite3.connect("file:%s/state.db?mode=ro" % c.node(1).dir, uri=True)) as db:
            c.wait_for(lambda: db.execute("SELECT 1 FROM repositories WHERE newest > 0").fetchall(), DEADLINE,
                       "n1 has stored that the backup exists")

    def test_waits_for_force(self):
        with membership.Cluster(2, name="recover-outdated") as c:
            c.add_volume(1, "data", (2, 1))
            c.command(1, "volume", "export", "data", "--node", "n2")
            c.io(2, "data", "write", OLD)
            c.wait_replicas(1, "data", (1, 2))
            # Without its directory, n1 cannot open its replica again.
            volumes = c.node(1).dir + "/volumes"
            c.kill_node(1)
            os.rename(volumes, volumes + ".aside")
            open(volumes, "w", encoding="ascii").close()
            c.start(1)
            c.io(2, "data", "write", LATE)
            c.wait_for(lambda: in_sync_locally(c, 1) == ["n2"], DEADLINE, "n1 knows that it is out of sync")
            self.back_up(c)
            for i in (1, 2):
                c.kill_node(i)
            os.unlink(volumes)
            os.rename(volumes + ".aside", volumes)
            c.start(1)

            plan = wait_plan(c, 1, ["n1"])
            self.assertEqual([(v["name"], v["outdated_replicas"]) for v in plan["lost_volumes"]], [("data", ["n1"])])
            self.assertIn("may be NEWER than that replica", c.command(1, "recover", "--dry-run").stdout)
            c.command(1, "recover", "--yes", timeout=180)
            self.assertIn("every in-sync replica was lost", disks.volume(c, 1, "data")["problem"])
            c.wait_for(lambda: c.command(1, "volume", "force", "data", "--node", "n1", "--accept-data-loss", "--yes"),
                       DEADLINE, "the outdated replica is forced")
            c.use_volume(1, "data", "read", OLD)


if __name__ == "__main__":
    harness.main()
