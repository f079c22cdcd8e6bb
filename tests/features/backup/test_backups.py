#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Backups as users see them. Stock restic is the witness."""
import glob
import io
import os
import random
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import threading
import time

import disks
import harness

sys.path.insert(0, harness.ROOT + "/tests/repository")
import stores  # noqa: E402

MIB = 1 << 20


def target_yaml(name, path, extra=""):
    return "---\nkind: backup-target\nname: %s\ntype: directory\npath: %s\n%s" % (name, path, extra)


def wait_ready(c):
    c.wait_for(c.has_room, 30, "the new cluster has its disks")


def alerts(c, i=1):
    return c.alert_pairs(i)


def guest_init(*replacements):
    """The demo guest's program, with each (old, new) replaced."""
    with open(harness.ROOT + "/deploy/guest/init", encoding="utf-8") as f:
        init = f.read()
    for old, new in replacements:
        assert old in init, old
        init = init.replace(old, new)
    return init


def append_files(initrd, **scripts):
    with tempfile.TemporaryDirectory() as directory, open(initrd, "ab") as f:
        for name, text in scripts.items():
            with open(os.path.join(directory, name), "w", encoding="utf-8") as script:
                script.write(text)
            os.chmod(script.name, 0o755)
        subprocess.run(["cpio", "--quiet", "-o", "-H", "newc"], input="\n".join(scripts).encode(), stdout=f,
                       cwd=directory, check=True)


class Backups(harness.ClusterCase):
    """A cluster with the directory target `nas`."""

    @classmethod
    def add_target(cls):
        c = cls.cluster
        cls.nas = c.root + "/nas"
        os.mkdir(cls.nas)
        wait_ready(c)
        c.apply(1, target_yaml("nas", cls.nas))
        cls.key = c.command(1, "backup", "key", "export", "nas").stdout.strip()

    def run_kedge(self, *args):
        return self.c.command(None, *args, timeout=300).stdout

    def refused(self, *args, cluster=None):
        return harness.only_error((cluster or self.c).refusal(1, *args, timeout=300))

    def add_second_target(self, name, text):
        """restic() then uses its key."""
        self.c.apply(1, text)
        self.addCleanup(self.c.command, None, "backup-target", "rm", name)
        self.key = self.run_kedge("backup", "key", "export", name).strip()

    def add_scripted_target(self, name):
        """An S3 server with a hook, whose files restic() then reads."""
        self.nas = "%s/%s" % (self.c.root, name)
        os.mkdir(self.nas)
        server = stores.Scripted(self.nas)
        self.addCleanup(server.close)
        self.add_second_target(name, "kind: secret\nname: %s\nvalue: secret\n---\nkind: backup-target\nname: %s\n"
                                     "type: s3\nurl: %s\naccount: account\nsecret: %s\n"
                               % (name, name, server.location["url"], name))
        return server

    def hold_restores(self, server, volume):
        """While @volume is being restored, @server sets the first event and waits for the second."""
        is_holding, is_released = threading.Event(), threading.Event()
        self.addCleanup(is_released.set)

        def hook(_method, _name):
            if is_released.is_set():
                return
            if is_holding.is_set() or (disks.volume(self.c, None, volume) or {}).get("filling"):
                is_holding.set()
                is_released.wait()
        server.hook = hook
        return is_holding, is_released

    def points(self, vm):
        return self.c.kedge(None, "backup", "ls", vm)["points"]

    def summary(self, vm):
        return next(row for row in self.c.kedge(None, "backup", "ls")["backups"] if row["vm"] == vm)

    def restic(self, point, *args):
        argv = ["restic", "--no-cache", "--no-lock", "-r", "%s/%s" % (self.nas, point["repository"]), *args]
        environment = {**os.environ, "RESTIC_PASSWORD": self.key}
        return subprocess.run(argv, env=environment, stdout=subprocess.PIPE, check=True).stdout

    def dump(self, point):
        """{disk: content}, as restic reads it."""
        content = {}
        with tarfile.open(fileobj=io.BytesIO(self.restic(point, "dump", point["id"], "/disks"))) as archive:
            for member in sorted((m for m in archive if m.isfile()), key=lambda m: m.name):
                disk = member.name.strip("/").split("/")[1]
                content[disk] = content.get(disk, b"") + archive.extractfile(member).read()
        return content

    def check_repository(self, vm):
        self.restic(self.points(vm)[-1], "check", "--read-data")

    @staticmethod
    def content_of(c, volume):
        with open(disks.data(c, disks.volume(c, None, volume)["primary"], volume), "rb") as f:
            return f.read()


class StoppedVms(Backups):
    nodes = 1

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.NoGuests(cls.nodes, name=cls.__name__)
        cls.add_target()
        cls.image = random.Random(1).randbytes(3 * MIB) + bytes(MIB)
        with open(c.root + "/image", "wb") as f:
            f.write(cls.image)
        c.command(1, "image", "add", "noise", c.root + "/image")

    def define(self, vm, extra="", second="1MiB", replicas=1):
        text = ("kind: vm\nname: %s\nmemory: 64MiB\nrun: false\n%s"
                "disks: [{name: root, size: 4MiB, image: noise, replicas: %d}, {name: data, size: %s, replicas: %d}]\n"
                % (vm, extra, replicas, second, replicas))
        self.c.apply(1, text)
        self.c.wait_for(lambda: not disks.volume(self.c, 1, vm + ".root")["filling"], 60, "the disk is initialized")
        return text

    def largest_pack(self, vm):
        return max(glob.glob("%s/%s/data/*/*" % (self.nas, self.points(vm)[0]["repository"])), key=os.path.getsize)

    @staticmethod
    def flip(path):
        with open(path, "r+b") as f:
            f.seek(MIB)
            byte = f.read(1)[0]
            f.seek(MIB)
            f.write(bytes([byte ^ 1]))

    def overwrite(self, vm, content):
        """Writes @content to the root disk through an export."""
        c = self.c
        with open(c.root + "/content", "wb") as f:
            f.write(content)
        c.command(1, "vm", "set", vm, "disks=[]")
        c.command(1, "volume", "export", vm + ".root", "--node", "n1", "--wait")
        subprocess.run(["nbdcopy", "--flush", "--connections=1", c.root + "/content",
                        "nbd+unix:///%s.root?socket=%s/run/nbd.sock" % (vm, c.node(1).dir)], check=True)
        c.command(1, "volume", "unexport", vm + ".root")
        c.wait_for(lambda: self.define(vm), 30, "the disks are attached again")

    def erase(self, vm, c=None):
        c = c or self.c
        volumes = [v["name"] for v in c.kedge(1, "volume", "ls")["volumes"] if v["vm"] == vm]
        c.delete(vm)
        for volume in volumes:
            c.command(1, "volume", "rm", volume)
        c.wait_for(lambda: not any(disks.volume(c, 1, name) for name in volumes), 30, "the volumes are deleted")

    def assert_empty(self, c):
        c.wait_for(lambda: not c.kedge(1, "vm", "ls")["vms"] and not c.kedge(1, "volume", "ls")["volumes"], 30,
                   "the restore has left nothing behind")


class Directory(StoppedVms):
    slow = True

    def test_a_copy_has_a_new_identity_and_a_restored_vm_its_own(self):
        c = self.c
        c.apply(1, "kind: network\nname: shop\nbridge: br7\n")
        text = self.define("web", "labels: {shop: 12}\nnetworks: [{network: shop, mac: '52:54:00:00:00:07', "
                                  "address: 192.168.7.7}]\n")
        original = c.vm(1, "web")
        self.run_kedge("vm", "clone", "web", "twin", "--target", "nas")
        twin = c.kedge(1, "vm", "show", "twin")["vm"]
        self.assertEqual(self.content_of(c, "twin.root"), self.image)
        self.assertEqual(twin["labels"], {"shop": "12"})
        self.assertNotEqual(twin["uuid"], original["uuid"])
        self.assertNotRegex(self.run_kedge("get", "vm", "twin"), "52:54:00:00:00:07|192.168.7.7")
        self.assertIn("unplugged: true", self.run_kedge("get", "vm", "twin"))
        self.run_kedge("restore", "web", "--as", "joined", "--network", "shop")
        self.assertNotIn("unplugged", self.run_kedge("get", "vm", "joined"))

        self.assertIn("--as", self.refused("restore", "web"))
        c.delete("web")
        self.assertIn("kedge vm undelete web", self.refused("restore", "web"))
        for volume in ("web.root", "web.data"):
            c.command(1, "volume", "rm", volume)
            c.wait_for(lambda name=volume: disks.volume(c, 1, name) is None, 30, "the volume is deleted")
        self.run_kedge("restore", "web")
        self.assertEqual(c.vm(1, "web")["uuid"], original["uuid"])
        self.assertEqual(self.content_of(c, "web.root"), self.image)
        c.command(1, "diff", "-f", "-", text=text)
        self.run_kedge("backup", "run", "web")
        self.assertEqual(self.dump(self.points("web")[-1]), {"vda": self.image, "vdb": bytes(MIB)})
        self.check_repository("web")

    def test_points_snapshots_and_retention(self):
        c = self.c
        self.define("db")
        self.run_kedge("backup", "run", "db")
        self.run_kedge("snapshot", "create", "db", "golden", "--target", "nas")
        self.assertIn("already exists", self.refused("snapshot", "create", "db", "golden", "--target", "nas"))
        for _ in range(2):
            self.run_kedge("backup", "run", "db")
        first, golden, _, last = self.points("db")
        self.assertGreater(first["added_bytes"], 3 * MIB)
        self.assertLess(last["added_bytes"], 64 << 10)
        self.assertEqual(c.kedge(1, "snapshot", "ls", "db")["snapshots"], [golden])
        for i, (at, point) in enumerate((("golden", golden), (first["id"][:8], first), (first["time"], first))):
            self.assertIn(point["time"], self.run_kedge("restore", "db@" + at, "--as", "db-%d" % i))
        self.assertIn("has no point", self.refused("restore", "db@2001-01-01", "--as", "never"))

        c.apply(1, "kind: backup-policy\nname: short\ntarget: nas\nvms: [db]\ninclude: [none]\n"
                   "interval: 1d\nkeep: {last: 1}\n")
        c.wait_for(lambda: self.summary("db")["scheduled"], 30, "the policy applies")
        self.run_kedge("backup", "prune", "db", "--shorten")
        self.assertEqual(self.points("db"), [golden, last])
        self.run_kedge("snapshot", "rm", "db", "golden")
        self.assertEqual(self.points("db"), [last])
        self.run_kedge("backup", "verify", "db")
        self.check_repository("db")

    def test_export(self):
        c = self.c
        self.define("files")
        self.run_kedge("backup", "run", "files")
        export = c.kedge(1, "backup", "export", "files", "--node", "n1")
        path = "%s/%s" % (c.node(1).dir, export["socket"])
        uri = "nbd+unix:///vda?socket=" + path
        self.assertEqual(subprocess.run(["nbdcopy", uri, "-"], stdout=subprocess.PIPE, check=True).stdout, self.image)
        subprocess.run(["nbdinfo", "--is", "read-only", uri], check=True)
        c.command(1, "job", "cancel", export["id"])
        c.wait_for(lambda: not os.path.exists(path), 30, "the export has stopped")

    def test_an_empty_cluster(self):
        self.define("shop")
        self.define("large", second="2GiB")
        for vm in ("shop", "large"):
            self.run_kedge("backup", "run", vm)
        with harness.NoGuests(1, name="empty", own_disks=True) as new:
            wait_ready(new)
            new.apply(1, target_yaml("old", self.nas, "key: %s\n" % ("wrong" * 8)))
            self.assertIn("wrong key", self.refused("restore", "shop", cluster=new))
            new.apply(1, target_yaml("old", self.nas, "key: '%s'\n" % self.key))
            self.assertLessEqual({"shop", "large"},
                                 {r["vm"] for r in new.kedge(1, "backup", "ls", "--target", "old")["repositories"]})
            self.assertIn("enough space", self.refused("restore", "large", cluster=new))
            self.assert_empty(new)

            pack = self.largest_pack("shop")
            self.flip(pack)
            self.assertIn("damaged", self.refused("restore", "shop", cluster=new))
            self.assert_empty(new)
            self.flip(pack)

            new.command(1, "restore", "shop", timeout=300)
            self.assertEqual(self.content_of(new, "shop.root"), self.image)
            self.assertEqual(new.vm(1, "shop")["uuid"], self.c.vm(1, "shop")["uuid"])
            self.assertNotIn(("backup-key-not-exported", "old"), alerts(new))
        self.check_repository("shop")

    def test_damage_is_reported_and_repaired(self):
        self.define("frail")
        self.run_kedge("backup", "run", "frail")
        self.flip(self.largest_pack("frail"))
        self.assertIn("damaged", self.refused("backup", "verify", "frail"))
        self.c.wait_for(lambda: ("backup-damaged", "frail") in alerts(self.c), 30, "the alert is raised")
        self.run_kedge("backup", "run", "frail")
        self.run_kedge("backup", "verify", "frail")
        self.c.wait_for(lambda: ("backup-damaged", "frail") not in alerts(self.c), 30, "the alert has cleared")
        self.assertEqual(self.dump(self.points("frail")[0])["vda"], self.image)
        self.check_repository("frail")

    def test_a_rollback_to_a_damaged_point_changes_nothing(self):
        c = self.c
        self.define("safe")
        self.run_kedge("snapshot", "create", "safe", "old", "--target", "nas")
        pack = self.largest_pack("safe")
        self.overwrite("safe", b"\7" * (4 * MIB))
        self.flip(pack)
        self.assertIn("the disks are unchanged", self.refused("snapshot", "rollback", "safe", "old"))
        self.assertFalse(disks.volume(c, 1, "safe.root")["filling"])
        self.assertEqual(self.content_of(c, "safe.root"), b"\7" * (4 * MIB))

    def test_an_unmounted_target_makes_backups_overdue(self):
        c = self.c
        self.define("gold", "labels: {tier: gold}\n")
        self.define("tin", "labels: {tier: tin}\n")
        hour = time.gmtime().tm_hour
        c.apply(1, "kind: backup-policy\nname: later\ntarget: nas\ninclude: [none]\nvms: [tin]\ninterval: 1s\n"
                   "window: '%02d:00-%02d:00'\n" % ((hour + 3) % 24, (hour + 22) % 24))
        policy = ("kind: backup-policy\nname: gold\ntarget: nas\nmatch-labels: {tier: gold}\ninclude: [none]\n"
                  "interval: 1s\nmax-age: %s\n")
        c.apply(1, policy % "4s")
        c.wait_for(lambda: self.summary("gold")["points"] >= 2, 60, "the policy takes points")
        self.assertIn('kedge_backup_last_point_timestamp_seconds{vm="gold",target="nas"}', self.run_kedge("metrics"))
        os.rename(self.nas, self.nas + ".away")
        os.mkdir(self.nas)
        try:
            c.wait_for(lambda: self.summary("gold")["error"] and ("backup-overdue", "gold") in alerts(c), 60,
                       "the alert is raised")
            self.assertEqual(glob.glob(self.nas + "/*"), [])
            count = self.summary("gold")["points"]
        finally:
            shutil.rmtree(self.nas)
            os.rename(self.nas + ".away", self.nas)
        c.apply(1, policy % "1h")  # on a slow machine, a backup takes longer than 4 s
        c.wait_for(lambda: self.summary("gold")["points"] > count and ("backup-overdue", "gold") not in alerts(c), 60,
                   "backups continue")
        c.command(1, "backup-policy", "rm", "gold")
        self.run_kedge("backup", "run", "gold")  # waits for the last scheduled one
        self.assertEqual(self.points("tin"), [])
        self.assertRegex(self.run_kedge("backup", "ls"), "tin .* scheduled")
        self.check_repository("gold")

    def test_keys_and_roles(self):
        c = self.c
        self.define("vault")
        text = target_yaml("second", self.nas, "prefix: second\n")
        c.apply(1, text)
        self.addCleanup(c.command, 1, "backup-target", "rm", "second")
        self.assertIn(("backup-key-not-exported", "second"), alerts(c))
        self.assertIn("--target", self.refused("backup", "run", "vault"))
        self.run_kedge("backup", "run", "vault", "--target", "second")
        self.assertIn("key export", self.refused("backup-target", "rm", "second"))
        key = self.run_kedge("backup", "key", "export", "second").strip()
        self.assertNotIn(("backup-key-not-exported", "second"), alerts(c))
        c.apply(1, text + "description: changed\n")
        self.assertEqual(self.run_kedge("backup", "key", "export", "second").strip(), key)
        self.assertIn("cannot change", c.apply(1, text + "key: %s\n" % ("other" * 8), False).stderr)

        context = c.root + "/operator.kedge"
        c.command(1, "cert", "issue", "otto", "--role", "operator", "--output", context)
        self.assertIn("admin", self.refused("backup", "key", "export", "second", "--context", context))
        point = self.points("vault")[0]["id"]
        self.assertIn("administrator", self.refused("snapshot", "rm", "vault", point, "--context", context))
        with open(c.node(1).log, encoding="utf-8") as f:
            shown = f.read()
        for words in ("get backup-target", "backup-target show second", "events --limit 1000", "backup ls vault",
                      "job ls", "status"):
            shown += self.run_kedge(*words.split(), "--json")
        self.assertNotIn(key, shown)

    def test_invalid_documents(self):
        for text, expected in (("kind: backup-target\nname: x\ntype: directory\npath: here\n", "absolute"),
                               ("kind: backup-target\nname: x\ntype: s3\nurl: http://127.0.0.1:9/b\n", "secret"),
                               (target_yaml("x", self.nas, "key: short\n"), "32"),
                               ("kind: backup-policy\nname: x\ntarget: nas\nwindow: 25:00-26:00\n", "window"),
                               ("kind: backup-policy\nname: x\ntarget: nas\nmax-age: 1m\n", "longer than"),
                               ("kind: backup-policy\nname: x\ntarget: nas\nvms: [[a]]\n", "names"),
                               ("kind: backup-policy\nname: x\ntarget: missing\n", "not found")):
            self.assertIn(expected, self.c.apply(1, text, False).stderr)


class Identity(StoppedVms):
    def test_a_rebuilt_cluster_does_not_guess(self):
        self.define("web")
        self.run_kedge("backup", "run", "web")
        point, = self.points("web")
        with harness.NoGuests(1, name="rebuilt") as new:
            wait_ready(new)
            new.apply(1, "kind: vm\nname: web\nmemory: 64MiB\nrun: false\ndisks: [{name: root, size: 4MiB}]\n" +
                      target_yaml("nas", self.nas))
            new.command(1, "snapshot", "create", "web", "blank", timeout=300)
            self.erase("web", new)
            self.assertIn("wrong key", self.refused("restore", "web", cluster=new))
            new.apply(1, target_yaml("nas", self.nas, "key: '%s'\n" % self.key))
            self.assertIn(point["id"][:12], self.refused("restore", "web", cluster=new))
            new.command(1, "restore", "web@" + point["id"][:12], timeout=300)
            self.assertEqual(self.content_of(new, "web.root"), self.image)
            self.assertEqual([p["vm_exists"] for p in new.kedge(1, "backup", "ls", "web")["points"]], [True, False])

    def test_a_deleted_repository_blocks_no_restore(self):
        self.add_scripted_target("bucket")
        self.define("again")
        self.run_kedge("backup", "run", "again", "--target", "bucket")
        point, = self.points("again")
        self.erase("again")
        leftover = "%s/%s/again.%s/snapshots" % (self.nas, point["cluster"], "0" * 36)
        shutil.copytree("%s/%s/snapshots" % (self.nas, point["repository"]), leftover)
        self.assertIn("lost its file", self.refused("restore", "again"))
        shutil.rmtree(leftover)
        self.run_kedge("restore", "again", "--cluster", point["cluster"])

    def test_an_attached_volume_keeps_its_name(self):
        c = self.c
        volume = "kind: volume\nname: orders\nsize: 4MiB\nimage: noise\nreplicas: 1\n"
        vm = ("kind: vm\nname: db\nmemory: 64MiB\nrun: false\n"
              "disks: [{name: attached-1, size: 1MiB}, {name: orders, volume: orders}]\n")
        for text in (volume, vm):
            c.apply(1, text)
        c.wait_for(lambda: not disks.volume(c, 1, "orders")["filling"], 60, "the volume is initialized")
        self.run_kedge("backup", "run", "db")
        self.run_kedge("restore", "db", "--as", "copy")
        self.erase("db")
        self.run_kedge("restore", "db")
        self.assertEqual([self.content_of(c, name) for name in ("orders", "copy.orders")], [self.image] * 2)
        for text in (volume, vm):
            c.command(1, "diff", "-f", "-", text=text)

    def test_a_copy_joins_no_load_balancer(self):
        self.c.apply(1, "{kind: network, name: front, bridge: br7}\n---\n{kind: load-balancer, name: shop, "
                        "network: front, address: 192.0.2.80, ports: [80], match-labels: {app: shop}}")
        self.define("shop", "labels: {app: shop, owner: ada}\n")
        self.assertIn("labels app ", self.c.kedge(1, "vm", "clone", "shop", "trial", timeout=300)["warning"])
        self.assertEqual(self.c.kedge(1, "vm", "show", "trial")["vm"]["labels"], {"owner": "ada"})

    def test_only_an_admin_restores_what_needs_one(self):
        c = self.c
        operator = ("--context", c.root + "/otto.kedge")
        self.run_kedge("cert", "issue", "otto", "--role", "operator", "--output", operator[1])
        c.apply(1, "{kind: network, name: wan, bridge: br7}\n---\n{kind: vm, name: wall, memory: 64MiB, run: false, "
                   "labels: {old: 1}, networks: [{network: wan, trunk: [10], any-mac: true, forwards: true, "
                   "extra-addresses: [10.9.9.9]}], "
                   "disks: [{name: root, size: 1MiB}]}")
        self.run_kedge("backup", "run", "wall")
        self.erase("wall")
        done = c.command(1, "restore", "wall", *operator)
        self.assertNotRegex(self.run_kedge("get", "vm", "wall"), "trunk|any-mac|forwards|extra-addresses")
        self.assertIn("trunk and any-mac", done.stderr)
        self.assertIn("forwards and extra-addresses", done.stderr)
        self.erase("wall")
        c.apply(1, "{kind: policy, name: big, applies-to: vm, selector: {old: 1}, effect: deny, "
                   "conditions: [{field: spec.vcpus, at-least: 2}]}")
        self.assertIn("--ignore-policies", self.refused("restore", "wall"))
        self.assertIn("admin", self.refused("restore", "wall", "--ignore-policies", *operator))
        self.run_kedge("restore", "wall", "--ignore-policies")
        self.assertRegex(self.run_kedge("get", "vm", "wall"), "any-mac.*forwards.*extra-addresses")

    def test_a_network_with_another_subnet(self):
        network = "{kind: network, name: moved, managed: true, subnet: 10.%d.0.0/24}"
        self.c.apply(1, network % 81 + "\n---\n{kind: vm, name: mover, memory: 64MiB, run: false, "
                     "networks: [{network: moved}], disks: [{name: root, size: 1MiB}]}")
        self.run_kedge("backup", "run", "mover")
        self.erase("mover")
        self.run_kedge("network", "rm", "moved")
        self.c.apply(1, network % 82)
        self.assertIn("new address", self.c.command(1, "restore", "mover").stderr)

    def test_a_network_that_has_changed(self):
        network = "{kind: network, name: back, managed: true, encrypt: false, subnet: 10.213.0.0/24}"
        self.c.apply(1, network)
        self.define("first", "networks: [back]\n")
        self.run_kedge("backup", "run", "first")
        self.erase("first")
        self.run_kedge("network", "rm", "back")
        self.assertIn("'back'", self.refused("restore", "first"))
        self.c.apply(1, network)
        self.define("second", "networks: [back]\n")
        self.assertIn("new address", self.c.kedge(1, "restore", "first", timeout=300)["warning"])


class NodeLoss(StoppedVms):
    nodes = 3

    def test_a_restore_continues_on_another_node(self):
        c = self.c
        server = self.add_scripted_target("bucket")
        self.define("web", replicas=3)
        c.wait_for(lambda: all(disks.is_whole(c, 1, v) for v in ("web.root", "web.data")), 60, "they are in sync")
        self.run_kedge("backup", "run", "web", "--target", "bucket")
        is_holding, is_released = self.hold_restores(server, "copy.root")
        job = c.kedge(1, "restore", "web", "--as", "copy", "--detach")["id"]
        c.wait_for(lambda: is_holding.is_set() and all(len(disks.in_sync(c, 1, "copy." + d)) == 3
                                                       for d in ("root", "data")), 60, "the restore waits for its data")
        row = disks.volume(c, 1, "copy.root")
        self.assertTrue(row["filling"])
        lost = c.node(row["primary"]).number
        c.kill_node(lost)
        is_released.set()
        c.wait_for(lambda: c.command(lost % 3 + 1, "job", "show", job, "--wait", timeout=300), 120, "the job succeeds")
        c.wait_for(lambda: disks.volume(c, None, "copy.root")["primary"] != row["primary"], 60, "the disk has moved")
        self.assertEqual(self.content_of(c, "copy.root"), self.image)
        self.run_kedge("backup", "run", "web", "--target", "bucket")
        self.check_repository("web")


class ObjectStores(StoppedVms):
    slow = True
    step_needs = ("servers",)

    def round_trip(self, name, kind, server_class):
        """Also into an empty cluster, after an attempt with a wrong credential."""
        if not stores.is_installed(name):
            self.skipTest("%s is not installed: run tests/install-servers.sh" % name)
        server = server_class()
        self.addCleanup(server.close)
        secret = "kind: secret\nname: %s\nvalue: |\n  %%s\n" % name
        target = ("---\nkind: backup-target\nname: %s\ntype: %s\nurl: %s\naccount: %s\nsecret: %s\nprefix: shops\n"
                  % (name, kind, server.location["url"], server.location["account"], name))
        self.define(name)
        self.c.apply(1, secret % "d3Jvbmc=" + target)
        self.assertNotIn("d3Jvbmc", self.refused("backup", "run", name, "--target", name))
        self.c.apply(1, secret % server.location["secret"])
        self.run_kedge("backup", "run", name, "--target", name)
        self.run_kedge("backup", "verify", name)
        self.run_kedge("backup-target", "test", name)
        key = self.run_kedge("backup", "key", "export", name).strip()
        with harness.NoGuests(1, name="empty") as new:
            wait_ready(new)
            new.apply(1, secret % server.location["secret"] + target + "key: '%s'\n" % key)
            new.command(1, "restore", name, timeout=300)
            self.assertEqual(self.content_of(new, name + ".root"), self.image)
        return server, "shops/" + self.points(name)[0]["repository"], key

    def test_s3(self):
        server, path, key = self.round_trip("minio", "s3", stores.Minio)
        subprocess.run(server.restic_argv(path, key, "check", "--read-data"), stdout=subprocess.DEVNULL, check=True)

    def test_object_lock_is_extended(self):
        if not stores.is_installed("minio"):
            self.skipTest("minio is not installed: run tests/install-servers.sh")
        server = stores.Minio()
        self.addCleanup(server.close)
        server.url += "-locked"
        server.curl("PUT", "", "--header", "x-amz-bucket-object-lock-enabled: true")
        self.add_second_target("locked", "{kind: secret, name: locked, value: '%s'}\n---\n{kind: backup-target, name: "
                               "locked, type: s3, url: '%s', account: kedge, secret: locked}"
                               % (server.SECRET, server.url))
        self.define("kept")
        for days in (1, 30):
            server.curl("PUT", "?object-lock=", body="<ObjectLockConfiguration><ObjectLockEnabled>Enabled"
                        "</ObjectLockEnabled><Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>%d</Days>"
                        "</DefaultRetention></Rule></ObjectLockConfiguration>" % days)
            self.assertNotIn("warning", self.c.kedge(1, "backup", "run", "kept", "--target", "locked", timeout=300))
        dates = [re.search("<RetainUntilDate>(.*?)<", server.curl("GET", "/%s?retention=" % name))[1]
                 for name in re.findall("<Key>(.*?)<", server.curl("GET", "?list-type=2"))]
        self.assertGreater(min(dates), time.strftime("%F", time.gmtime(time.time() + 28 * 86400)))

    def test_azure(self):
        server, path, key = self.round_trip("azurite", "azure", stores.Azurite)
        server.download(path, self.c.root + "/copy")
        subprocess.run(["restic", "--no-cache", "--no-lock", "-r", self.c.root + "/copy", "check", "--read-data"],
                       env={**os.environ, "RESTIC_PASSWORD": key}, stdout=subprocess.DEVNULL, check=True)


if __name__ == "__main__":
    harness.main()
