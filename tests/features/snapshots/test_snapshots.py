#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Snapshots and clones on the storage inside the cluster. Stock restic checks each copy by itself."""
import concurrent.futures
import contextlib
import glob
import os
import random
import shutil
import socket
import ssl
import subprocess
import time

import disks
import harness
import membership
import moves
import witnessed
from membership import DEADLINE

MIB = 1 << 20


def noise(seed, size=4 * MIB):
    return random.Random(seed).randbytes(size)


class Snapshots(harness.ClusterCase):
    deadline_s, poll_s = DEADLINE, 0.25

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = membership.Cluster(cls.nodes, name=cls.__name__, own_disks=cls.own_disks)
        c.wait_for(c.has_room, DEADLINE, "the cluster is ready")

    def run_kedge(self, *args):
        return self.c.command(None, *args, timeout=300).stdout

    def refused(self, *args):
        return harness.only_error(self.c.refusal(None, *args, timeout=300))

    def define(self, vm, content, nodes=(1,)):
        """Create the stopped @vm if necessary, and write @content to its disk."""
        c = self.c
        text = ("kind: vm\nname: %s\nmemory: 64MiB\nrun: false\ndisks: [{name: root, size: %dMiB, replicas: %d, "
                "nodes: [%s]}]\n" % (vm, len(content) // MIB, len(nodes), ", ".join("n%d" % i for i in nodes)))
        volume = vm + ".root"
        with open(c.root + "/content", "wb") as f:
            f.write(content)
        self.until(lambda: c.apply(None, text), "the VM is defined")
        self.until(lambda: disks.is_whole(c, None, volume), "its replicas are in sync")
        self.run_kedge("vm", "set", vm, "disks=[]")
        self.run_kedge("volume", "export", volume, "--node", "n%d" % nodes[0], "--wait")
        argv = ["nbdcopy", "--flush", c.root + "/content",
                "nbd+unix:///%s?socket=%s/run/nbd.sock" % (volume, c.node(nodes[0]).dir)]
        self.until(lambda: subprocess.run(argv, check=False).returncode == 0, "the disk is written")
        self.run_kedge("volume", "unexport", volume)
        self.until(lambda: c.apply(None, text), "the disk is attached again")

    def assert_content(self, vm, expected):
        row = disks.volume(self.c, None, vm + ".root")
        with open("%s/volumes/%s/data" % (self.c.node(row["primary"]).dir, row["id"]), "rb") as f:
            self.assertTrue(f.read() == expected, "%s has other content" % vm)

    def snapshots(self, vm):
        return self.until(lambda: self.c.kedge(None, "snapshot", "ls", vm), "a listing")["snapshots"]

    def names(self, vm):
        return [row["snapshot"] for row in self.snapshots(vm)]

    def holders(self, vm):
        return {self.c.node(h["node"]).number: h["available"] for h in self.snapshots(vm)[0]["holders"]}

    def uuid(self, vm):
        return self.c.vm(None, vm)["uuid"]

    def copies(self, uuid, i):
        return glob.glob("%s/volumes/snapshots/%s.*" % (self.c.node(i).dir, uuid))

    def packs(self, uuid, i):
        return sorted(p for copy in self.copies(uuid, i) for p in glob.glob(copy + "/data/*/*"))

    def stored_mib(self, uuid, i):
        try:
            return sum(os.path.getsize(p) for p in self.packs(uuid, i)) // MIB
        except FileNotFoundError:
            return None

    def check_copy(self, uuid, i):
        self.until(lambda: len(self.copies(uuid, i)) == 1, "n%d has one copy" % i)
        argv = ["restic", "--no-cache", "--no-lock", "-r", self.copies(uuid, i)[0], "check", "--read-data"]
        env = {**os.environ, "RESTIC_PASSWORD": uuid}
        self.until(lambda: subprocess.run(argv, env=env, capture_output=True, check=False).returncode == 0,
                   "restic accepts the copy on n%d" % i)  # a collection may be running

    def alerts(self):
        return self.c.alert_pairs(None)

    def fill(self, i, leave):
        """Leave so many bytes free on the node's disk."""
        path = self.c.node(i).dir + "/volumes/filler"
        with open(path, "wb") as f:
            os.posix_fallocate(f.fileno(), 0, shutil.disk_usage(path).free - leave)
        self.addCleanup(lambda: os.path.exists(path) and os.remove(path))
        return path


class OneNode(Snapshots):
    slow = True
    nodes = 1
    own_disks = True

    def test_a_fresh_cluster(self):
        c = self.c
        self.define("web", noise(1))
        uuid = self.uuid("web")
        self.assertEqual(self.names("web"), [])
        self.assertIn("no backup target", self.refused("backup", "run", "web"))
        self.assertIn("only snapshots", self.refused("backup", "run", "web", "--target", "builtin"))
        self.run_kedge("vm", "clone", "web", "twin")
        self.assert_content("twin", noise(1))
        self.assertEqual(c.kedge(1, "backup", "ls", "web")["points"], [])
        self.until(lambda: not self.copies(uuid, 1), "the clone has left nothing")

        self.run_kedge("snapshot", "create", "web", "first")
        self.assertIn("already exists", self.refused("snapshot", "create", "web", "first"))
        self.assertRegex(self.run_kedge("snapshot", "ls", "web"), r"first .* builtin +n1\n")
        self.assertEqual([code for code, _ in self.alerts() if code.startswith(("backup", "snapshots"))], [])
        self.define("web", noise(2))
        self.run_kedge("vm", "clone", "web", "second")
        self.assert_content("second", noise(2))
        self.until(lambda: self.stored_mib(uuid, 1) == 4, "only the snapshot takes space")

        self.run_kedge("snapshot", "rollback", "web", "first")
        self.assert_content("web", noise(1))
        safety = self.names("web")[1]
        self.run_kedge("restore", "web@" + safety, "--as", "undone")
        self.assert_content("undone", noise(2))
        self.run_kedge("snapshot", "rm", "web", safety)
        self.until(lambda: self.stored_mib(uuid, 1) == 4, "the space is free")
        self.check_copy(uuid, 1)

        c.delete("web")
        self.run_kedge("volume", "rm", "web.root")
        self.until(lambda: ("snapshots-orphaned", "web") in self.alerts() and not disks.volume(c, 1, "web.root"),
                   "only the snapshot is left")
        self.run_kedge("restore", "web@first")
        self.assert_content("web", noise(1))
        self.run_kedge("snapshot", "create", "web", "last")
        c.delete("web")
        self.run_kedge("snapshot", "rm", "web", "first")
        self.run_kedge("backup", "rm", "web", "--target", "builtin", "--yes")
        self.until(lambda: not self.copies(uuid, 1) and ("snapshots-orphaned", "web") not in self.alerts(),
                   "nothing is left")

    def test_outside_targets_are_not_needed(self):
        c = self.c
        nas = c.root + "/nas"
        os.mkdir(nas)
        target = "kind: backup-target\nname: %s\ntype: directory\npath: " + nas
        self.assertIn("choose another", c.apply(1, target % "builtin", check=False).stderr)
        c.apply(1, target % "nas")
        self.run_kedge("backup", "key", "export", "nas")
        self.addCleanup(self.run_kedge, "delete", "backup-target", "nas")
        self.define("db", noise(3))
        self.run_kedge("snapshot", "create", "db", "outside", "--target", "nas")
        self.run_kedge("snapshot", "create", "db", "inside")
        self.assertEqual([row["target"] for row in self.snapshots("db")], ["nas", "builtin"])
        os.rename(nas, nas + ".gone")
        self.run_kedge("vm", "clone", "db@inside", "db-copy")
        self.assert_content("db-copy", noise(3))

    def test_listing_while_the_snapshot_of_a_clone_is_removed(self):
        def clone(vm):
            self.run_kedge("vm", "clone", vm, vm + "x")
            self.until(lambda: not self.copies(self.uuid(vm), 1), "its snapshot is gone")

        def watch(vm, work):
            while not work.done():
                self.assertEqual(self.c.kedge(1, "backup", "ls", vm)["points"], [])
            work.result()

        self.define("x", noise(1, MIB))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for vm in "x", "xx", "xxx", "xxxx":
                list(pool.map(watch, [vm] * 3, [pool.submit(clone, vm)] * 3))

    def test_full_storage(self):
        c = self.c
        self.define("big", noise(4, 40 * MIB))
        uuid = self.uuid("big")
        self.run_kedge("snapshot", "create", "big", "fits")
        before = self.packs(uuid, 1)
        self.define("big", noise(5, 40 * MIB))

        # The disk has space for all of the next snapshot, but part of it is promised to an empty volume.
        filler = self.fill(1, 128 * MIB)
        self.until(lambda: c.status(1)["nodes"][0]["disk_free_bytes"] <= 129 * MIB, "the node has seen that")
        self.until(lambda: c.apply(1, "kind: volume\nname: thin\nsize: 24MiB\nreplicas: 1\n"), "a volume is added")
        self.assertIn("node n1: not enough space", self.refused("snapshot", "create", "big", "too-much"))
        self.assertEqual(self.names("big"), ["fits"])
        self.until(lambda: self.packs(uuid, 1) == before, "its uploads are deleted")
        self.assertIn("not enough space", self.refused("snapshot", "rollback", "big", "fits"))
        self.assert_content("big", noise(5, 40 * MIB))
        self.run_kedge("snapshot", "rollback", "big", "fits", "--accept-data-loss")
        self.assertEqual(self.names("big"), ["fits"])

        os.remove(filler)
        filler = self.fill(1, 30 * MIB)
        self.run_kedge("snapshot", "rm", "big", "fits")
        self.until(lambda: not self.copies(uuid, 1), "the space is free")
        os.remove(filler)
        self.run_kedge("volume", "rm", "thin")
        self.run_kedge("snapshot", "create", "big", "again")
        self.run_kedge("snapshot", "rm", "big", "again")

    def test_the_quota_of_a_project(self):
        project = "kind: project\nname: team\nquota: {snapshots: 6MiB}\n"
        self.until(lambda: self.c.apply(1, project), "the project is defined")
        for seed, vm in enumerate(("outside", "first", "second")):
            self.define(vm, noise(seed))
            if vm != "outside":
                self.run_kedge("vm", "set", vm, "networks=[]")
                self.run_kedge("vm", "set", vm, "project=team")
            self.run_kedge("snapshot", "create", vm, "one")
        self.assertIn("quota for snapshots (8 of 6 MiB)", self.refused("snapshot", "create", "first", "two"))
        self.assertEqual(self.names("first"), ["one"])
        self.run_kedge("snapshot", "create", "outside", "two")
        self.run_kedge("snapshot", "rollback", "first", "one")
        self.run_kedge("snapshot", "rm", "second", "one")
        self.run_kedge("snapshot", "create", "first", "two")

    def test_the_only_copy_is_lost(self):
        self.define("lost", noise(6))
        self.run_kedge("snapshot", "create", "lost", "one")
        os.rename(self.copies(self.uuid("lost"), 1)[0], self.c.node(1).dir + "/volumes/elsewhere")
        self.assertIn("missing", self.refused("snapshot", "ls", "lost"))
        self.assertIn("--accept-data-loss", self.refused("snapshot", "create", "lost", "two"))
        self.run_kedge("backup", "prune", "lost", "--target", "builtin", "--accept-data-loss")
        self.run_kedge("snapshot", "create", "lost", "two")
        self.assertEqual(self.names("lost"), ["two"])


class NodeLoss(Snapshots):
    slow = True
    own_disks = True

    def tearDown(self):
        for node in self.c.nodes:
            if self.c.agent(node.number) is None:
                self.c.start(node.number)
        self.until(self.c.has_room, "all nodes are up")
        self.c.wait_formed()
        super().tearDown()

    def test_a_node_dies_and_returns_with_stale_files(self):
        c = self.c
        self.define("web", noise(1), (1, 2))
        uuid = self.uuid("web")
        self.run_kedge("snapshot", "create", "web", "kept")
        self.define("web", noise(2), (1, 2))
        self.run_kedge("snapshot", "create", "web", "deleted")
        c.kill_node(1)
        self.assertEqual(set(self.holders("web")), {1, 2})
        self.until(lambda: ("snapshots-degraded", "web") in self.alerts(), "the alert")
        self.until(lambda: self.holders("web") == {1: False, 2: True}, "the listing shows it")

        export = c.kedge(None, "backup", "export", "web@deleted", "--node", "n3", timeout=300)
        uri = "nbd+unix:///vda?socket=%s/%s" % (c.node(3).dir, export["socket"])
        self.assertTrue(subprocess.run(["nbdcopy", uri, "-"], stdout=subprocess.PIPE, check=True).stdout == noise(2))
        self.run_kedge("job", "cancel", export["id"])
        self.until(lambda: disks.volume(c, None, "web.root")["primary"] == "n2", "n2 has taken over")
        self.run_kedge("snapshot", "rollback", "web", "kept")
        self.assert_content("web", noise(1))
        self.run_kedge("snapshot", "rm", "web", "deleted")
        self.run_kedge("snapshot", "rm", "web", self.names("web")[1])
        self.until(lambda: self.holders("web") == {2: True, 3: True}, "there are two copies again")

        self.assertEqual(self.stored_mib(uuid, 1), 8)
        c.start(1)
        self.until(lambda: not self.copies(uuid, 1), "the stale copy is erased")
        self.assertEqual(self.names("web"), ["kept"])
        self.until(lambda: ("snapshots-degraded", "web") not in self.alerts(), "the alert clears")
        self.check_copy(uuid, 2)
        self.check_copy(uuid, 3)

    def test_a_damaged_or_erased_copy_is_restored(self):
        c = self.c
        self.define("db", noise(3))
        uuid = self.uuid("db")
        self.run_kedge("snapshot", "create", "db", "one")
        other = max(self.holders("db"))
        with open(max(self.packs(uuid, other), key=os.path.getsize), "r+b") as f:
            f.write(b"damage")
        self.assertIn("damaged", self.refused("backup", "verify", "db"))
        self.check_copy(uuid, other)
        self.until(lambda: c.kedge(None, "backup", "verify", "db", timeout=300), "the damage is repaired")

        os.remove(max(self.packs(uuid, other), key=os.path.getsize))
        self.until(lambda: c.command(None, "backup", "verify", "db", check=False, timeout=300)
                   and self.stored_mib(uuid, other) == 4,
                   "a verification has found the missing pack")
        self.until(lambda: c.kedge(None, "backup", "verify", "db", timeout=300), "the damage is repaired")

        c.kill(1)
        path = c.node(1).dir + "/volumes/snapshots"  # kedge-backup may still be removing its lock
        self.until(lambda: shutil.rmtree(path, ignore_errors=True) or not os.path.exists(path), "the copy is erased")
        c.start(1)
        self.until(lambda: all(self.stored_mib(uuid, i) == 4 for i in self.holders("db")), "both copies exist")
        self.until(c.has_room, "all nodes are up")
        self.run_kedge("vm", "clone", "db@one", "db-copy")
        self.assert_content("db-copy", noise(3))

    def stall_handshake(self, i, source):
        """Sends a ClientHello, and then nothing."""
        context, hello = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.MemoryBIO()
        context.check_hostname = False
        context.set_alpn_protocols(["kedge-snapshot/1"])
        with contextlib.suppress(ssl.SSLWantReadError):
            context.wrap_bio(ssl.MemoryBIO(), hello).do_handshake()
        host, port = self.c.node(i).listen.rsplit(":", 1)
        connection = self.enterContext(socket.create_connection((host, int(port)), DEADLINE, (source, 0)))
        connection.sendall(hello.read())
        return connection

    def test_unfinished_handshakes_keep_no_link_out(self):
        def is_open(connection):
            connection.setblocking(False)
            try:
                while connection.recv(65536):
                    pass
            except OSError as error:
                return isinstance(error, BlockingIOError)
            return False

        self.define("busy", noise(7, MIB), (1, 2))
        began, stalled = time.monotonic(), []
        for source in ["127.0.0.9"] + ["127.0.0.8"] * 70:
            stalled.append(self.stall_handshake(2, source))
            self.assertEqual(stalled[-1].recv(1), b"\x16", "handshake %d got no response" % len(stalled))
        self.until(lambda: not is_open(stalled[1]), "the busiest address has lost its oldest handshake")
        self.assertTrue(is_open(stalled[0]) or time.monotonic() - began >= 8, "another address was displaced")
        self.run_kedge("snapshot", "create", "busy", "one")
        self.assertEqual(len(self.holders("busy")), 2)

    def test_snapshots_move_off_a_full_node(self):
        self.define("crowded", noise(8), (1, 2))
        uuid = self.uuid("crowded")
        self.run_kedge("snapshot", "create", "crowded", "one")
        self.assertEqual(set(self.holders("crowded")), {1, 2})
        self.define("crowded", noise(9), (1, 2))
        filler = self.fill(2, 40 * MIB)
        self.run_kedge("snapshot", "create", "crowded", "two")
        self.assertEqual((sorted(self.names("crowded")), set(self.holders("crowded"))), (["one", "two"], {1, 3}))
        self.check_copy(uuid, 3)
        self.until(lambda: not self.copies(uuid, 2), "n2 has erased its copy")
        os.remove(filler)
        self.run_kedge("snapshot", "rollback", "crowded", "one")
        self.assert_content("crowded", noise(8))

    def test_one_copy_is_not_enough(self):
        self.define("shop", noise(4))
        uuid = self.uuid("shop")
        self.fill(2, 40 * MIB)
        filler = self.fill(3, 40 * MIB)
        self.assertRegex(self.refused("snapshot", "create", "shop", "one"), "node n[23]: not enough space")
        self.until(lambda: not any(self.copies(uuid, i) for i in (1, 2, 3)), "nothing is left")
        os.remove(filler)
        self.run_kedge("snapshot", "create", "shop", "one")
        self.assertEqual(set(self.holders("shop")), {1, 3})

        self.define("shop", noise(5))
        self.fill(3, 40 * MIB)
        self.assertIn("node n3: not enough space", self.refused("snapshot", "create", "shop", "two"))
        self.assertEqual((self.names("shop"), set(self.holders("shop"))), (["one"], {1, 3}))
        self.until(lambda: self.stored_mib(uuid, 1) == self.stored_mib(uuid, 3) == 4, "its uploads are deleted")


class Schedule(Snapshots):
    slow = True

    def test_it_continues_before_the_node_is_replaced(self):
        c = self.c
        c.restart_with("volumes", "replace-after", "240s")
        c.wait_formed()
        self.define("web", noise(1))
        self.run_kedge("snapshot", "create", "web", "one")
        self.assertEqual(set(self.holders("web")), {1, 2})
        c.kill_node(2)
        self.until(lambda: self.holders("web") == {1: True, 2: False}, "n2 is down")
        policy = "kind: backup-policy\nname: often\ntarget: builtin\nvms: [web]\ninterval: 5s\n"
        self.until(lambda: c.apply(1, policy), "the policy is accepted")
        self.until(lambda: "holds the snapshots is down" in self.run_kedge("backup", "ls"), "it allows for a reboot")
        c.wait_for(lambda: None in self.names("web"), 170, "a scheduled snapshot is taken", poll=1)
        self.assertEqual(self.holders("web"), {1: True, 3: True})
        self.assertIn("one", self.names("web"))


class Removal(Snapshots):
    slow = True
    nodes = 4

    def test_copies_follow_the_members(self):
        c = self.c
        c.restart_with("volumes", "replace-after", "10s")
        c.wait_formed()
        self.define("web", noise(1))
        uuid = self.uuid("web")
        self.run_kedge("snapshot", "create", "web", "one")
        self.assertEqual(set(self.holders("web")), {1, 2})

        c.wait_for(lambda: c.command(1, "node", "remove", "n2", "--yes", timeout=300), 300, "n2 is removed")
        self.assertEqual(self.stored_mib(uuid, 3), 4)
        c.kill_node(2)
        c.wait_members(1, (1, 3, 4))

        c.kill_node(3)
        self.until(lambda: c.kedge(1, "snapshot", "ls", "web")["snapshots"][0]["holders"] ==
                   [{"node": name, "available": True} for name in ("n1", "n4")], "n4 has a copy")
        self.check_copy(uuid, 4)


class WithAWitness(Snapshots):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = witnessed.Witnessed(cls.__name__)

    def test_one_node_can_roll_back(self):
        c = self.c
        self.define("web", noise(1), (1, 2))
        uuid = self.uuid("web")
        self.run_kedge("snapshot", "create", "web", "one")
        self.define("web", noise(2), (1, 2))
        c.kill_node(2)
        self.until(lambda: self.holders("web") == {1: True, 2: False}, "n2 is down")
        pack = max(self.packs(uuid, 1), key=os.path.getsize)
        os.rename(pack, c.root + "/pack")
        self.assertIn("incomplete", self.refused("snapshot", "rm", "web", "one"))
        self.assertEqual(self.holders("web"), {1: True, 2: False}, "the complete copy was given up")
        os.rename(c.root + "/pack", pack)
        self.run_kedge("snapshot", "rollback", "web", "one")
        self.assert_content("web", noise(1))
        self.assertEqual(self.holders("web"), {1: True})
        self.until(lambda: ("snapshots-degraded", "web") in self.alerts(), "the alert")

        c.start(2)
        self.until(lambda: self.holders("web") == {1: True, 2: True}, "n2 has a new copy")
        self.check_copy(uuid, 2)
        self.assertEqual(self.copies(uuid, witnessed.WITNESS), [])

    def test_one_node_can_restore_and_clone(self):
        c = self.c
        os.mkdir(c.root + "/nas")
        c.apply(1, "{kind: backup-target, name: nas, type: directory, path: %s/nas}" % c.root)
        self.run_kedge("backup", "key", "export", "nas")
        self.define("db", noise(3), (1, 2))
        self.run_kedge("backup", "run", "db")
        self.run_kedge("snapshot", "create", "db", "one")
        c.kill_node(2)
        self.until(lambda: ("node-down", "n2") in self.alerts(), "n2 is down")
        self.run_kedge("restore", "db", "--target", "nas", "--as", "restored")
        self.run_kedge("vm", "clone", "db@one", "cloned")
        for vm in "restored", "cloned":
            self.assert_content(vm, noise(3))
            self.until(lambda vm=vm: ("volume-degraded", vm + ".root") in self.alerts(), "the alert")

        c.start(2)
        for name in "restored.root", "cloned.root":
            self.until(lambda name=name: [r["state"] for r in disks.volume(c, 1, name)["replicas"]] == ["in-sync"] * 2,
                       "it has both replicas")
            with open("%s/volumes/%s/data" % (c.node(2).dir, disks.volume(c, 1, name)["id"]), "rb") as f:
                self.assertTrue(f.read() == noise(3))

    def test_the_alert_of_a_failed_snapshot_ends_with_its_vm(self):
        def is_alerted():
            return any("snapshot of gone failed" in alert["text"] for alert in self.c.status(1)["alerts"])

        self.define("gone", noise(4), (1, 2))
        directory = self.c.node(2).dir + "/volumes/snapshots"
        shutil.rmtree(directory, ignore_errors=True)
        os.mknod(directory)
        self.addCleanup(os.remove, directory)
        self.assertIn("need two nodes", self.refused("snapshot", "create", "gone", "one"))
        self.until(is_alerted, "the alert is raised")
        self.c.delete("gone")
        self.until(lambda: not is_alerted(), "the alert ends")


class RunningGuest(Snapshots):
    slow = True
    needs_linux = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.Cluster(3, name=cls.__name__)
        c.wait_for(c.has_room, DEADLINE, "the cluster is ready")

    def test_after_a_move_to_a_node_without_a_copy(self):
        c = self.c
        source = c.create("till", extra="networks: []\ndisks: [{name: root, size: 8MiB, replicas: 3}]\n")
        self.until(lambda: disks.is_whole(c, None, "till.root") and disks.last_written(c, "till", source),
                   "the guest writes")
        early = disks.told(c, "till", source)
        self.run_kedge("snapshot", "create", "till", "early")
        (target,) = {1, 2, 3} - set(self.holders("till"))
        moved = moves.request(c, None, "till", "--to", "n%d" % target)
        self.assertEqual(moved.returncode, 0, moved.stderr)
        self.until(lambda: disks.last_written(c, "till", target), "the guest writes there")
        late = disks.told(c, "till", source) + disks.told(c, "till", target)
        self.run_kedge("vm", "clone", "till", "twin")
        self.run_kedge("vm", "clone", "till@early", "old")
        c.delete("till")
        for vm, told in (("twin", late), ("old", early)):
            primary = disks.volume(c, None, vm + ".root")["primary"]
            disks.guest_log.check(disks.guest_log.log_on(disks.data(c, primary, vm + ".root")), told)
        self.assertEqual(self.names("till"), ["early"])


if __name__ == "__main__":
    harness.main()
