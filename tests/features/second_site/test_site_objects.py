#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a recovery plan carries besides data, and how standbys and rebuilds follow disks and names."""
import contextlib
import pathlib

import harness
from replicated import run
from stand_ins import disk, effects, template, vm
from two_sites import WAIT_S, TwoSites, apply, back_up, erase, get, move, stamp, stamp_of, start, stop, vms, volumes

TAKE_OVER = ("site", "failover", "shop", "--unplanned", "--yes")
BACK = {"kind": "network", "name": "back", "managed": True, "encrypt": False}
FRONT = {"kind": "load-balancer", "name": "front", "address": "10.77.0.80", "ports": [80],
         "match-labels": {"app": "shop"}, "check": {"type": "none"}}


def objects(c):
    return {o["name"]: o for o in c.kedge(1, "site", "vms")["objects"]}


def running(c):
    return {name for name, row in vms(c).items() if row["state"] != "stopped"}


class Basics(TwoSites):
    def test_an_application_fails_over_after_a_test_of_an_earlier_point(self):
        a, b = self.a, self.b
        apply(a, BACK, FRONT, vm("db", networks=["back"], labels={"app": "shop"}, smbios={"sku": "A7"},
                                 disks=[disk("root", serial="D-1")]))
        run(a, "snapshot", "create", "db", "early", "--target", "nas")
        stop(a, "db")
        run(a, "vm", "disk", "add", "db", "data", "--size", "1MiB")
        run(a, "vm", "rename", "db", "erp")
        start(a, "erp")
        stamp(a, "erp.data", "sales")
        self.protect("erp")
        before = volumes(b)["erp.data"]["id"]
        run(b, "site", "failover", "shop", "--test", "--at", "early", "--no-start")
        self.assertEqual(get(b, "load-balancer", "front")["status"]["state"], "standby")
        run(b, *TAKE_OVER)
        self.assertEqual((volumes(b)["erp.data"]["id"], stamp_of(b, "erp.data")), (before, "sales"))
        self.assertEqual(get(b, "vm", "erp")["spec"]["networks"], get(a, "vm", "erp")["spec"]["networks"])
        self.assertEqual((get(b, "vm", "erp")["spec"]["smbios"], get(b, "vm", "erp")["status"]["disk_serials"]),
                         ({"sku": "A7"}, ["D-1", "data"]))
        b.wait_for(lambda: get(b, "load-balancer", "front")["status"]["node"], WAIT_S, "a node has the address")


class Objects(TwoSites):
    slow = True

    def test_the_second_site_keeps_its_own_objects_and_addresses(self):
        a, b = self.a, self.b
        own = {**FRONT, "name": "side", "address": "10.77.0.81"}
        apply(b, {**BACK, "name": "office"}, {**own, "ports": [81]})
        apply(a, BACK, FRONT, own, {**FRONT, "name": "other", "address": "10.77.0.82", "match-labels": {"x": "y"}},
              vm("db", networks=["back"], labels={"app": "shop"}))
        revision = get(b, "load-balancer", "side")["revision"]
        self.protect("db", networks=[{"from": "lan", "keep-addresses": False}])
        self.assertEqual({name: o["state"] for name, o in objects(b).items()},
                         {"back": "carried", "front": "missing", "side": "own"})
        self.assertIn("differs", objects(b)["side"]["problem"])
        self.assertNotEqual(*(get(b, "network", name)["spec"]["subnet"] for name in ("back", "office")))
        self.assertRegex(run(b, "site", "vms"), "blocked.*front: needs an address")
        self.assertIn(("blocked", "front"), effects(b.kedge(1, *TAKE_OVER, "--dry-run")))

        for address, is_blocked in (("192.0.2.80", True), ("10.77.0.90", False)):
            self.plan(b, ["db"], load_balancers=[{"name": "front", "address": address}])
            self.sync()
            self.assertEqual(get(b, "load-balancer", "front")["spec"]["address"], address)
            b.wait_for(lambda: objects(b)["front"]["blocked"] == is_blocked, WAIT_S, "its address is checked")
        for c, description in ((b, "ours"), (a, "theirs")):
            run(c, "network", "set", "back", "description=" + description)
        run(a, "load-balancer", "rm", "front")
        self.sync()
        self.assertEqual((get(b, "network", "back")["spec"]["description"], objects(b)["back"]["state"]),
                         ("ours", "own"))
        self.assertIsNone(get(b, "load-balancer", "front"))
        self.assertEqual(get(b, "load-balancer", "side")["revision"], revision)

    def test_only_what_ran_is_started(self):
        a, b = self.a, self.b
        names = ("runs", "rests", "hacked", "gone")
        apply(a, *map(vm, names))
        self.protect(*names)
        stop(a, "rests")
        run(a, "vm", "isolate", "hacked", "--no-snapshot")
        a.delete("gone")
        self.sync()
        self.assertEqual({name for effect, name in effects(b.kedge(1, *TAKE_OVER, "--dry-run")) if effect == "start"},
                         {"runs"})
        run(b, "site", "failover", "shop", "--test")
        self.assertEqual(running(b), {"runs"})
        self.assertIn("'rests' was not started", b.command(1, *TAKE_OVER, timeout=300).stderr)
        self.assertEqual(running(b), {"runs"})
        self.assertIn("isolated", self.refused(b, "vm", "rm", "hacked"))

    def test_a_set_moves_with_its_member_and_its_image(self):
        a, b = self.a, self.b
        pathlib.Path(a.root, "image").write_bytes(b"system".ljust(1 << 20, b"\0"))
        run(a, "image", "add", "system", a.root + "/image")
        apply(a, {"kind": "vm-set", "name": "web", "count": 2, "min-ready": "1s",
                  "template": template(disks=[disk("root", image="system")])})
        run(a, "wait", "vm-set", "web")
        stamp(a, "web-1.root", "state")
        a.wait_for(lambda: any(row["vm"].startswith("image:") and row["points"]
                               for row in a.kedge(1, "backup", "ls")["backups"]), WAIT_S, "the image is backed up")
        self.protect("web-1")
        b.wait_for(lambda: get(b, "vm-set", "web")["status"]["state"] == "standby", WAIT_S, "the set rests")
        self.assertEqual(set(vms(b)), {"web-1"})
        for source, c in ((a, b), (b, a)):
            move(source, c)
            c.wait_for(lambda: get(c, "vm-set", "web")["status"]["ready"] == 2, WAIT_S, "the set is complete")
            self.assertEqual({name: stamp_of(c, name + ".root") for name in vms(c)},
                             {"web-1": "state", "web-2": "system"})
            source.wait_for(lambda: not running(source), WAIT_S, "its other members are stopped")

    def test_a_set_erases_no_member_that_was_taken_over(self):
        a, b = self.a, self.b
        apply(b, {**BACK, "name": "yard"})
        apply(a, BACK, vm("db"), {"kind": "vm-set", "name": "web", "count": 1, "min-ready": "1s",
                                  "template": template(networks=["back"])})
        run(a, "wait", "vm-set", "web")
        run(a, "snapshot", "create", "db", "early", "--target", "nas")
        self.plan(b, ["db", "web-1"], networks=[{"from": "back", "to": "yard"}])
        self.sync("db", "web-1")
        self.assertIn("left behind", self.refused(b, *TAKE_OVER, "--at", "early"))
        self.assertIn(("start", "web"), effects(b.kedge(1, *TAKE_OVER, "--dry-run")), "the set is awake")
        run(b, *TAKE_OVER)
        run(b, "vm-set", "scale", "web", "2")
        b.wait_for(lambda: get(b, "vm-set", "web")["status"]["updated"] == 2, WAIT_S, "both members are current")
        self.assertEqual(set(vms(b)), {"db", "web-1", "web-2"})

    def test_a_planned_failover_has_the_last_change_or_is_refused(self):
        a, b = self.a, self.b
        apply(a, FRONT, vm("db", labels={"app": "shop"}))
        apply(b, {**FRONT, "match-labels": {"app": "unrelated"}})
        self.protect("db")
        apply(a, {**FRONT, "description": "last"})
        run(a, "site", "handover", "shop", "--yes", "--force")
        back_up(a)
        self.assertIn("load-balancer 'front'", self.refused(b, "site", "failover", "shop"))
        run(b, "load-balancer", "rm", "front")
        run(b, "site", "failover", "shop")
        self.assertEqual((get(b, "load-balancer", "front")["spec"]["description"], running(b)), ("last", {"db"}))

    def test_two_peers_cannot_share_a_name(self):
        b, third = self.b, self.open("c")
        for c, name in ((self.a, "db"), (third, "till")):
            apply(c, FRONT, vm(name, labels={"app": "shop"}))
        self.protect("db")
        back_up(third, "till")
        apply(b, {"kind": "recovery-plan", "name": "other", "target": "nas", "peer": third.id, "vms": ["till"]})
        run(b, "site", "sync", "other")
        self.assertRegex(run(b, "site", "vms"), "till +blocked.*front")
        self.assertEqual((objects(b)["front"]["plan"], objects(b)["front"]["problem"]), ("shop", None))


class Identity(TwoSites):
    slow = True

    def test_names_are_exchanged_and_reused(self):
        a, b = self.a, self.b
        apply(a, BACK, vm("left", networks=["back"]), vm("right"))
        for name in vms(a):
            stamp(a, name + ".root", name)
            stop(a, name)
        self.protect("left", "right", interval="1s", rpo="2s")
        for old, new in (("left", "spare"), ("right", "left"), ("spare", "right")):
            run(a, "vm", "rename", old, new)
        b.wait_for(lambda: {n: v["uuid"] for n, v in vms(b).items()} == {n: v["uuid"] for n, v in vms(a).items()},
                   WAIT_S, "the standbys have the new names")
        aside = "right-" + vms(a)["right"]["uuid"][:8]
        a.delete("right")
        erase(a, "right.root")
        apply(a, vm("right", networks=["back"]))
        stamp(a, "right.root", "successor")
        back_up(a, "right")
        run(b, *TAKE_OVER)
        self.assertEqual({name: stamp_of(b, name + ".root") for name in vms(b)},
                         {"left": "right", "right": "successor", aside: "left"})
        self.assertEqual(get(b, "vm", "right")["spec"]["networks"], get(a, "vm", "right")["spec"]["networks"])

    def test_another_cluster_restores_a_vm_by_its_present_name(self):
        a, b = self.a, self.b
        apply(a, vm("erp-new", run=False))
        back_up(a, "erp-new")
        run(a, "vm", "rename", "erp-new", "erp")
        back_up(a, "erp")
        run(b, "restore", "erp")
        self.assertEqual(vms(b)["erp"]["uuid"], vms(a)["erp"]["uuid"])

    def test_a_detached_disk_continues_as_a_volume_and_returns(self):
        a, b = self.a, self.b
        whole = vm("db", disks=[disk("root"), disk("data")])
        apply(a, whole)
        self.protect("db")
        stamp(a, "db.data", "sales")
        stop(a, "db")
        apply(a, vm("db"))
        self.sync("db", "volume:db.data")
        self.protect("db", volumes=["db.data"])
        self.assertEqual(stamp_of(b, "db.data"), "sales")
        self.protect("db")
        apply(a, whole)
        self.sync("db")
        self.assertEqual((volumes(b)["db.data"]["vm"], stamp_of(b, "db.data")), ("db", "sales"))

    def test_a_leftover_that_this_site_has_used_is_kept(self):
        a, b = self.a, self.b
        whole = vm("db", run=False, disks=[disk("root"), disk("data")])
        apply(a, whole)
        self.protect("db")
        apply(a, vm("db"))
        self.sync("db")
        run(b, "volume", "export", "db.data", "--node", "n1", "--wait")
        stamp(b, "db.data", "ours")
        apply(a, whole)
        back_up(a, "db")
        self.assertIn("already exists", self.refused(b, "site", "sync", "shop"))
        aside = "db.data-" + volumes(b)["db.data"]["id"][:8]
        run(b, "volume", "unexport", "db.data")
        self.sync()
        self.assertEqual([stamp_of(b, name) for name in (aside, "db.data")], ["ours", ""])

    def test_a_member_without_a_standby_holds_up_no_other(self):
        a, b = self.a, self.b
        apply(a, vm("db"), vm("odd"))
        apply(b, {"kind": "volume", "name": "odd.root", "size": "1MiB"})
        back_up(a, "db", "odd")
        for c in (a, b):
            self.plan(c, ["db", "odd"])
        self.assertIn("'odd'", self.refused(b, "site", "failover", "shop", "--test"))
        self.assertNotIn("testing", run(b, "site", "vms"))
        self.assertIn("left behind", self.refused(b, *TAKE_OVER))
        for c in (a, b):
            run(c, "site", "handover", "shop", "--yes")
        self.assertIn("--keep-local", self.refused(a, "site", "failover", "shop"))
        self.assertEqual(running(a), {"db"})
        run(a, "site", "failover", "shop", "--keep-local", "--yes")
        self.assertEqual(running(a), {"db", "odd"})

    def test_a_sites_own_disk_is_kept_when_the_other_backs_up_its_own(self):
        a, b = self.a, self.b
        apply(a, vm("nvr", disks=[disk("root"), disk("video", backup=False)]))
        stamp(a, "nvr.video", "home")
        aside = "nvr.video-" + volumes(a)["nvr.video"]["id"][:8]
        self.protect("nvr")
        move(a, b)
        stamp(b, "nvr.video", "away")
        run(b, "vm", "set", "nvr", "disks.video.backup=true")
        move(b, a)
        self.assertEqual([stamp_of(a, name) for name in ("nvr.video", aside)], ["away", "home"])


def planned(c, name):
    return next(o for o in c.kedge(1, "site", "rebuild", "nas", "--dry-run")["plan"]["objects"] if o["name"] == name)


@contextlib.contextmanager
def unreadable(files):
    modes = {file: file.stat().st_mode for file in files}
    assert modes, "no file matches"
    for file in modes:
        file.chmod(0)
    yield
    for file, mode in modes.items():
        file.chmod(mode)


class Rebuild(TwoSites):
    slow = True

    def test_definitions_are_the_newest_and_data_is_found_by_id(self):
        a, b = self.a, self.b
        run(b, "backup-policy", "rm", "all")
        pathlib.Path(a.root, "image").write_bytes(b"unused".ljust(1 << 20, b"\0"))
        run(a, "image", "add", "unused", a.root + "/image")
        apply(a, {**self.policy, "include": ["configuration", "images"]}, BACK,
              {"kind": "volume", "name": "scratch", "size": "1MiB", "backup": False},
              vm("app", networks=["back"], disks=[disk("root"), disk("loose"), disk("moved"), disk("stays")]),
              vm("db", ha={"priority": 900}))
        for name in set(volumes(a)) - {"scratch"}:
            stamp(a, name, name)
        back_up(a, "app", "db")
        for name in ("app", "db"):
            stop(a, name)
        apply(a, vm("app", disks=[disk("root"), disk("added"), disk("stays")], placement={"after": ["db"]}))
        apply(a, vm("db", ha={"priority": 900}, disks=[disk("root"), {"name": "moved", "volume": "app.moved"}]))
        run(a, "vm", "rename", "db", "erp")
        run(a, "network", "rm", "back")
        back_up(a)
        plan = b.kedge(1, "site", "rebuild", "nas", "--dry-run")["plan"]["objects"]
        self.assertEqual({o["name"]: o["action"] for o in plan if o["action"] != "restore"},
                         {"nas": "keep", "app.added": "lost"})
        run(b, "site", "rebuild", "nas", "--yes")
        self.assertEqual({name: stamp_of(b, name) for name in volumes(b)},
                         {name: stamp_of(a, name) for name in volumes(a)})
        for kind, name in (("vm", "app"), ("vm", "erp"), ("volume", "scratch")):
            self.assertEqual(run(b, "get", kind, name), run(a, "get", kind, name))
        events = b.kedge(1, "events", "--limit", "1000")["events"]
        self.assertEqual(list(dict.fromkeys(e["object"] for e in events if e["kind"] in ("vm", "image"))),
                         ["erp", "app", "unused"])

        b.delete("erp")
        erase(b, "erp.root", "app.moved")
        run(b, "site", "rebuild", "nas", "--yes")
        self.assertEqual(stamp_of(b, "app.moved"), "app.moved", "a second attempt has not found the moved disk")

    def test_a_disk_has_its_data_from_an_earlier_point(self):
        """One disk has moved, and one has returned to its VM. Neither is in the newest point of any VM."""
        a, b = self.a, self.b
        run(b, "backup-policy", "rm", "all")
        apply(a, {**self.policy, "include": ["configuration"]},
              vm("app", disks=[disk("root"), disk("moved")]), vm("db", disks=[disk("root"), disk("returned")]))
        packs = {}
        for text in ("old", "new"):
            for name in volumes(a):
                stamp(a, name, f"{text} {name}")
            back_up(a, "app", "db")
            packs[text] = set(pathlib.Path(self.target["path"]).glob("**/app*/data/*/*"))
        for name in ("app", "db"):
            stop(a, name)
            apply(a, vm(name, run=False))
        back_up(a, "db", "app", "app")
        apply(a, vm("db", run=False, disks=[disk("root"), {"name": "moved", "volume": "app.moved"},
                                            {"name": "returned", "volume": "db.returned"}]))
        back_up(a)

        # While the point with the moved disk is unreadable, that disk must return neither blank nor with older data.
        with unreadable(packs["new"] - packs["old"]):
            plan = b.kedge(1, "site", "rebuild", "nas", "--dry-run")["plan"]["objects"]
            self.assertEqual({o["name"]: o["action"] for o in plan if o["action"] != "restore"},
                             {"nas": "keep", "app.moved": "blocked"})
            self.assertIn("not restored", self.refused(b, "site", "rebuild", "nas", "--yes"))
            self.assertNotIn("db", vms(b))
            run(b, "site", "rebuild", "nas", "--yes", "--accept-data-loss")
            self.assertEqual([stamp_of(b, name) for name in ("db.root", "app.moved")], ["new db.root", "old app.moved"])
        b.delete("db")
        erase(b, "db.root", "app.moved")

        plan = b.kedge(1, "site", "rebuild", "nas", "--yes", timeout=300)["plan"]["objects"]
        self.assertLessEqual({o["action"] for o in plan}, {"restore", "keep"})
        self.assertEqual({name: stamp_of(b, name) for name in volumes(b)}, {name: "new " + name for name in volumes(a)})

    def test_a_disk_that_has_moved_twice_never_returns_older_data_unasked(self):
        """The newest point of `app` has the disk, but an earlier point of `mid` has newer data."""
        a, b = self.a, self.b
        run(b, "backup-policy", "rm", "all")
        attached = [disk("root"), {"name": "moved", "volume": "app.moved"}]
        apply(a, {**self.policy, "include": ["configuration"]}, vm("app", disks=[disk("root"), disk("moved")]),
              vm("mid"), vm("db"))
        stamp(a, "app.moved", "old")
        back_up(a, "db", "mid", "app")
        for name in ("app", "mid", "db"):
            stop(a, name)
            apply(a, vm(name, run=False))
        repository = next(pathlib.Path(self.target["path"]).glob("**/mid*/data")).parent
        older = set(repository.glob("data/*/*"))
        apply(a, vm("mid", disks=attached))
        start(a, "mid")
        stamp(a, "app.moved", "new")
        back_up(a, "mid")
        packs = set(repository.glob("data/*/*")) - older
        stop(a, "mid")
        apply(a, vm("mid", run=False))
        back_up(a, *["mid"] * 17, "db")  # one more than EARLIER_POINTS_MAX
        apply(a, vm("db", run=False, disks=attached))
        back_up(a)

        self.assertEqual(planned(b, "app.moved")["reason"], "from the point of VM 'mid'")
        with unreadable([repository / "snapshots"]):
            self.assertEqual(planned(b, "app.moved")["action"], "blocked", "the points of `mid` cannot be listed")
        with unreadable(packs):
            self.assertIn("unreadable point of VM 'mid'", planned(b, "app.moved")["reason"])
            self.assertIn("not restored", self.refused(b, "site", "rebuild", "nas", "--yes"))
            self.assertNotIn("db", vms(b))
            run(b, "site", "rebuild", "nas", "--yes", "--accept-data-loss")
            self.assertEqual(stamp_of(b, "app.moved"), "old")
        b.delete("db")
        erase(b, "db.root", "app.moved")
        run(b, "site", "rebuild", "nas", "--yes")
        self.assertEqual(stamp_of(b, "app.moved"), "new")

    def test_an_unreadable_repository_blocks_a_moved_disk(self):
        """One disk was last backed up as a volume, and one by a VM on another target."""
        a, b = self.a, self.b
        for c in (a, b):
            run(c, "backup-policy", "rm", "all")
        other = {**self.target, "name": "other", "path": a.root + "/other"}
        pathlib.Path(other["path"]).mkdir()
        apply(a, vm("app", disks=[disk("root"), disk("moved")]), vm("db"))
        back_up(a, "db", "app")
        for c in (a, b):
            apply(c, other)
        apply(a, vm("far", disks=[disk("root"), disk("moved")]))
        run(a, "backup", "run", "far", "--target", "other")
        for name in ("app", "db", "far"):
            stop(a, name)
            apply(a, vm(name, run=False))
        run(a, "backup", "run", "volume:app.moved", "--target", "nas")
        apply(a, vm("db", run=False, disks=[disk("root"), {"name": "one", "volume": "app.moved"},
                                            {"name": "two", "volume": "far.moved"}]))
        run(a, "backup", "run", "site:configuration", "--target", "nas")
        for name, target, pattern in (("app.moved", self.target, "app.moved*"), ("far.moved", other, "far*")):
            self.assertEqual(planned(b, name)["action"], "restore")
            with unreadable(pathlib.Path(target["path"]).glob(f"**/{pattern}/snapshots")):
                self.assertEqual(planned(b, name)["action"], "blocked", name)


if __name__ == "__main__":
    harness.main()
