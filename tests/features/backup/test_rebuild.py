#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What comes back after a loss: hardware, volumes, whole sites, deleted buckets and the previous release's backups."""
import datetime
import json
import os
import pathlib
import re
import shutil
import subprocess
import zoneinfo

import disks
import harness
import previous_release
import test_backups
from test_backups import alerts, stores, target_yaml

SITE = """
---
{kind: project, name: shop, images: [noise]}
---
{kind: network, name: back, project: shop, managed: true}
---
{kind: secret, name: pin, project: shop, value: '4711'}
---
{kind: user, name: anna, role: admin}
---
{kind: volume, name: web, project: shop, size: 4MiB, image: noise, nodes: [n1], labels: {a: b}}
---
{kind: vm, name: web, project: shop, memory: 64MiB, run: false, networks: [back], cdrom: [noise],
 disks: [{name: root, size: 4MiB, image: noise}]}
---
{kind: vm, name: router, memory: 64MiB, run: false, networks: [], boot: {kernel: %s}}
---
{kind: backup-policy, name: site, target: nas, vms: [web], include: [configuration, volumes, images]}
"""


def guide_blocks(page, language):
    text = pathlib.Path(harness.ROOT, "docs/guides", page).read_text("utf-8")
    return re.findall(r"```%s\n(.*?)```" % language, text, re.S)


def write(c, name, text):
    pathlib.Path(c.root, name).write_text(text, "utf-8")
    return os.path.join(c.root, name)


def wait_ready(c):
    c.wait_for(lambda: c.has_room() and c.status(1)["level"] == previous_release.current_level(), 60, "it is ready")


def wait_backed_up(c, *names):
    def is_done():
        rows = c.kedge(1, "backup", "ls")["backups"]
        return set(names) <= {row["vm"] for row in rows} and all(row["points"] for row in rows)

    c.wait_for(is_done, 120, "everything has a point", poll=0.3)


class Site(test_backups.StoppedVms):
    def test_an_empty_cluster_is_rebuilt(self):
        c = self.c
        text = target_yaml("nas", self.nas) + SITE % write(c, "kernel", "no multiple of a sector")
        c.apply(1, text)
        self.define("scratch")
        wait_backed_up(c, "web", "volume:web", "site:configuration")
        self.run_kedge("backup", "run", "site:configuration")
        self.assertEqual(self.dump(self.points("volume:web")[0]), {"vda": self.image})
        self.check_repository("site:configuration")
        self.assertIn("site rebuild", self.refused("restore", "site:configuration"))
        self.assertIn("already exists", self.refused("restore", "volume:web"))
        self.assertEqual(self.summary("volume:web")["project"], "shop")
        pack, uuids = self.largest_pack("volume:web"), [c.vm(1, vm)["uuid"] for vm in ("web", "router")]
        c.kill_node(1)

        new = self.enterContext(harness.NoGuests(1, name="rebuilt"))
        wait_ready(new)
        file = write(new, "site.yaml", text)
        rebuild = ("site", "rebuild", "nas", "-f", file, "--yes", "--key", write(new, "key", "x" * 64))
        self.assertIn("wrong key", self.refused(*rebuild, cluster=new))
        write(new, "key", self.key + "\n")
        self.assertIn("no such point", self.refused(*rebuild, "--at", "2020-01-01", cluster=new))
        objects = new.kedge(1, *rebuild, "--dry-run")["plan"]["objects"]
        self.assertEqual({o["name"]: o["action"] for o in objects if o["action"] != "restore"},
                         {"nas": "keep", "anna": "withhold", "scratch": "lost"})
        self.assert_empty(new)

        new.apply(1, "{kind: vm, name: web, memory: 64MiB, run: false}\n---\n{kind: network, name: n, managed: true}")
        self.assertIn("2 not restored", self.refused(*rebuild, cluster=new))
        new.delete("web")
        new.command(1, "network", "rm", "n")

        self.flip(pack)
        self.assertRegex(self.refused(*rebuild, cluster=new), "1 not restored.*volume 'web'")
        self.assertEqual(self.content_of(new, "web.root"), self.image)
        self.flip(pack)
        new.wait_for(lambda: not disks.volume(new, 1, "web"), 30, "the incomplete volume is removed")
        new.command(1, *rebuild, timeout=300)
        self.assertEqual(self.content_of(new, "web"), self.image)
        self.assertEqual([new.vm(1, vm)["uuid"] for vm in ("web", "router")], uuids)
        self.assertIn("not found", self.refused("user", "show", "anna", cluster=new))

        wait_backed_up(new, "site:configuration")
        new.command(1, *rebuild, "--restore-access", timeout=300)
        changes = new.kedge(1, "apply", "-f", file, "--dry-run")["changes"]
        self.assertEqual([change for change in changes if change["action"] != "none"], [])
        new.command(1, "restore", "volume:web", "--as", "copy")
        self.assertEqual(self.content_of(new, "copy"), self.image)


class Parts(test_backups.StoppedVms):
    step_needs = ("servers",)

    def add_policy(self, fields):
        self.c.apply(1, "{kind: backup-policy, name: p, target: nas, include: [none], %s}" % fields)
        self.addCleanup(self.c.command, 1, "backup-policy", "rm", "p")

    def test_a_restored_vm_has_its_hardware(self):
        c = self.c
        c.command(1, "image", "add", "iso", c.root + "/image")
        c.apply(1, "{kind: device, name: dongle, type: usb, nodes: {n1: {id: '1234:5678'}}}\n---\n"
                   "{kind: network, name: wan, bridge: br7}\n---\n"
                   "{kind: vm, name: till, memory: 64MiB, run: false, cdrom: [iso, none], passthrough: [dongle],"
                   " bios-uuid: 01004d56-0302-0504-0607-08090a0b0c0d, networks: [{network: wan, trunk: [7]}],"
                   " placement: {nodes: [n1]}, disks: [{name: root, size: 1MiB, replicas: 1, nodes: [n1]}]}")
        before = self.run_kedge("get", "vm", "till")
        self.run_kedge("backup", "run", "till")
        self.erase("till")
        self.assertNotIn("warning", c.kedge(1, "restore", "till"))
        self.assertEqual(self.run_kedge("get", "vm", "till"), before)
        self.run_kedge("restore", "till", "--as", "spare")
        self.assertNotRegex(self.run_kedge("get", "vm", "spare"), "bios-uuid|trunk|dongle|n1")
        self.erase("spare")
        self.erase("till")
        self.run_kedge("image", "rm", "iso")
        self.run_kedge("device", "rm", "dongle")
        self.assertRegex(c.kedge(1, "restore", "till")["warning"], "image 'iso'.*device 'dongle'")
        self.assertIn("cdrom: [none, none]", self.run_kedge("get", "vm", "till"))

    def test_a_schedule_shows_its_next_runs(self):
        self.define("late")
        self.add_policy("vms: [late], schedule: 'daily at 05:00, Europe/Berlin', drill: {schedule: monthly 04:00}")
        self.c.wait_for(lambda: self.summary("late")["points"], 60, "a first point")

        def next_run():
            run = datetime.datetime.fromisoformat(self.summary("late")["next_run"])
            return run.astimezone(zoneinfo.ZoneInfo("Europe/Berlin")).strftime("%H:%M")

        self.c.wait_for(lambda: next_run() == "05:00", 60, "the first run is over")
        self.c.wait_for(lambda: "-01T04:00" in str(self.summary("late")["next_drill"]), 60, "the drill is scheduled")

    def test_a_policy_that_matches_nothing_is_reported(self):
        self.add_policy("vms: [typo]")

        def is_reported():
            return "backup-policy-unmatched" in dict(alerts(self.c))
        self.c.wait_for(is_reported, 10, "the alert is raised")
        self.define("typo")
        self.c.wait_for(lambda: not is_reported(), 30, "the alert has cleared")

    def test_an_unused_target_is_tested(self):
        self.add_second_target("typo", target_yaml("typo", self.nas + "-typo"))
        self.c.wait_for(lambda: ("backup-target-failing", "typo") in alerts(self.c), 30, "the alert is raised")

    def test_a_listing_reports_an_unreachable_target(self):
        self.define("near")
        self.run_kedge("backup", "run", "near")
        self.add_scripted_target("far").close()
        listing = self.c.kedge(1, "backup", "ls", "near")
        self.assertEqual(len(listing["points"]), 1)
        self.assertRegex(listing["warnings"][0], "'far'.*connect")

    def test_a_drill_beyond_the_quota_is_not_ok(self):
        self.c.apply(1, "{kind: project, name: full, quota: {vms: 1}, images: [noise]}")
        self.define("only", "project: full\n")
        self.add_policy("vms: [only], drill: {interval: 1d}")
        self.c.wait_for(lambda: "quota" in (self.summary("only")["problem"] or ""), 60, "it is at risk", poll=0.2)

    def test_a_vanished_repository_is_forgotten(self):
        self.define("gone")
        self.run_kedge("backup", "run", "gone")
        self.erase("gone")
        shutil.rmtree(self.nas + "/" + self.summary("gone")["repository"])
        self.assertIn("--accept-data-loss", self.refused("backup", "rm", "gone", "--yes"))
        self.run_kedge("backup", "rm", "gone", "--yes", "--accept-data-loss")
        self.assertIn("no backup has that name", self.refused("backup", "ls", "gone"))

    def test_only_erased_members_expire(self):
        c = self.c
        # Without keep-erased; under a longer one; no member; with a snapshot; with its disks; disposable.
        for number, keep in (6, None), (7, "1d"), (1, "1s"), (2, None), (3, None), (4, None):
            if keep:
                c.apply(1, "{kind: backup-policy, name: p, target: nas, vms: [pool-5], include: [none],"
                           " keep-erased: %s}" % keep)
            self.define("pool-%d" % number, "labels: {vm-set: pool}\n" * (number > 1))
            self.run_kedge("backup", "run", "pool-%d" % number)
        self.run_kedge("snapshot", "create", "pool-2", "kept", "--target", "nas")
        c.delete("pool-3")
        for vm in ("pool-1", "pool-2", "pool-6", "pool-7", "pool-4"):
            self.erase(vm)
        c.apply(1, "{kind: vm-set, name: pool, count: 0, template: {memory: 64MiB, "
                   "disks: [{name: root, size: 4MiB, image: noise}]}}")
        self.add_policy("vms: [pool-5], keep-erased: 1s")

        def others_are_left():
            names = {row["vm"] for row in c.kedge(1, "backup", "ls")["backups"]}
            return {name for name in names if "pool" in name} == {"pool-1", "pool-2", "pool-3", "pool-6", "pool-7"}

        c.wait_for(others_are_left, 60, "the member's backups expire", poll=0.3)
        c.holds_for(others_are_left, 1, "the others stay")

    def restrict(self, server):
        """Gives `server` the credentials of a user with the guide's policy."""
        policy = write(self.c, "policy.json",
                       guide_blocks("backup-storage.md", "json")[0].replace("backups", "backups-worm"))
        for args in (("alias", "set", "test", "http://127.0.0.1:%d" % server.port, server.ACCOUNT, server.SECRET),
                     ("mb", "--with-lock", "test/backups-worm"),
                     ("retention", "set", "--default", "governance", "1d", "test/backups-worm"),
                     ("admin", "user", "add", "test", "cluster", "cluster-secret"),
                     ("admin", "policy", "create", "test", "minimal", policy),
                     ("admin", "policy", "attach", "test", "minimal", "--user", "cluster")):
            self.mc(server, *args)
        server.url, server.ACCOUNT, server.SECRET = server.url + "-worm", "cluster", "cluster-secret"

    @staticmethod
    def mc(server, *args):
        subprocess.run([stores.SERVERS + "/mc/bin/mc", "--config-dir", server.path + "/mc", *args], check=True,
                       env={"HOME": server.path}, stdout=subprocess.DEVNULL)

    def test_a_bucket_as_it_was_before_its_deletion(self):
        if not stores.is_installed("minio") or not stores.is_installed("mc"):
            self.skipTest("MinIO is not installed: run tests/install-servers.sh")
        c, server = self.c, stores.Minio()
        self.addCleanup(server.close)
        self.restrict(server)
        target = {"kind": "backup-target", "type": "s3", "url": server.url, "account": "cluster", "secret": "s3"}
        c.apply(1, "{kind: secret, name: s3, value: cluster-secret}")
        self.add_second_target("cloud", json.dumps({**target, "name": "cloud"}))
        self.assertEqual(c.kedge(1, "backup-target", "test", "cloud")["bucket"]["summary"],
                         "no files expire; versions are kept, and the cluster cannot erase them; files are locked for "
                         "1 day (GOVERNANCE), which Kedge extends")
        self.define("erp")
        self.run_kedge("snapshot", "create", "erp", "forgotten", "--target", "cloud")
        self.mc(server, "retention", "set", "--default", "governance", "30d", "test/backups-worm")
        self.assertNotIn("warning", c.kedge(1, "backup", "run", "erp", "--target", "cloud"))
        self.run_kedge("snapshot", "rm", "erp", "forgotten")
        self.run_kedge("backup", "run", "site:configuration", "--target", "cloud")
        point, = self.points("erp")
        config = "/%s/config" % point["repository"]
        now = datetime.datetime.now(datetime.timezone.utc)
        self.assertGreater(re.search("Date>(.*?)<", server.curl("GET", config + "?retention="))[1],
                           (now + datetime.timedelta(days=28)).isoformat())

        self.overwrite("erp", b"x" * len(self.image))
        self.run_kedge("backup", "run", "erp", "--target", "cloud")
        self.erase("erp")
        version = re.search(config[1:] + "</Key>.*?<VersionId>(.*?)<", server.curl("GET", "?versions="))[1]
        with self.assertRaises(subprocess.CalledProcessError):
            server.curl("DELETE", config + "?versionId=" + version, "-H", "x-amz-bypass-governance-retention: true")
        server.curl("DELETE", config + "-[1-1000]")  # the versions no longer fit on one page
        server.curl("PUT", config, "-H", "Content-MD5: 1B2M2Y8AsgTpgAmY7PhCfg==")
        for name in re.findall("<Key>(.*?)<", server.curl("GET", "?list-type=2")):
            server.curl("DELETE", "/" + name)
        self.assertIn("no repository", self.refused("restore", "erp"))

        self.add_second_target("past", json.dumps({**target, "name": "past", "key": self.key,
                                                   "as-of": now.isoformat()}))
        self.run_kedge("backup-target", "test", "past")
        self.assertEqual([p["id"] for p in self.points("erp")], [point["id"]])
        self.run_kedge("restore", "erp", "--target", "past")
        self.assertEqual(self.content_of(c, "erp.root"), self.image)
        self.assertIn("read-only", self.refused("backup", "run", "erp", "--target", "past"))
        self.add_second_target("resumed", json.dumps({**target, "name": "resumed", "prefix": "new", "key": self.key}))
        self.run_kedge("backup-target", "copy", "past", "resumed")
        self.run_kedge("backup", "run", "erp", "--target", "resumed")
        self.assertEqual(c.kedge(1, "backup", "ls", "erp", "--target", "resumed")["points"][0]["id"], point["id"])
        with harness.NoGuests(1, name="rebuilt") as new:
            wait_ready(new)
            text = "{kind: secret, name: s3, value: cluster-secret}\n---\n"
            file = write(new, "past.yaml", text + self.run_kedge("get", "backup-target", "past"))
            new.command(1, "site", "rebuild", "past", "-f", file, "--key", write(new, "key", self.key), "--yes",
                        timeout=300)
            self.assertEqual(self.content_of(new, "erp.root"), self.image)


class PreviousRelease(test_backups.StoppedVms):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_its_repository_restores_and_continues(self):
        old = self.enterContext(previous_release.Cluster(1, "old"))
        test_backups.wait_ready(old)
        old.command(1, "image", "add", "noise", self.c.root + "/image")
        old.apply(1, target_yaml("nas", self.nas, "key: '%s'\n" % self.key) + "---\n{kind: vm, name: aged, "
                  "memory: 64MiB, run: false, disks: [{name: root, size: 4MiB, image: noise}]}")
        old.command(1, "backup", "run", "aged", timeout=300)
        self.run_kedge("restore", "aged")
        self.assertEqual(self.content_of(self.c, "aged.root"), self.image)
        old.kill_node(1)
        previous_release.install(old.node(1), harness.BUILD)
        old.start(1)
        test_backups.wait_ready(old)
        old.command(1, "backup", "run", "aged", timeout=300)
        first, second = self.points("aged")
        self.assertLess(second["added_bytes"], first["added_bytes"] / 100)
        self.assertEqual(self.dump(second), {"vda": self.image})


if __name__ == "__main__":
    harness.main()
