#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Volumes that an owner attaches to a VM, outside its document."""
import pathlib
import random
from typing import Any

import disks
import harness
import moves
import stand_ins
import test_hotplug
import test_projects
from stand_ins import disk, text_of

OWNER = "kubernetes"


def volume(name: str, **fields: Any) -> dict[str, Any]:
    return {"kind": "volume", "name": name, "size": "1MiB", "replicas": 1, **fields}


def worker(name: str, **fields: Any) -> dict[str, Any]:
    return stand_ins.vm(name, **{"run": False, "volume-slots": 2, "disks": [disk("root", replicas=1)], **fields})


def attach(c: harness.Cluster, name: str, vm: str, *args: str) -> None:
    c.command(None, "volume", "attach", name, vm, "--owner", OWNER, *args, timeout=180)


def row_of(c: harness.Cluster, name: str) -> Any:
    return c.kedge(None, "volume", "show", name)["volume"]


class Rules(test_projects.Case):
    """No guest runs."""

    nodes = 1

    def state(self, name: str) -> tuple[str | None, str | None]:
        row = row_of(self.c, name)
        return row["vm"], row.get("attachment", {}).get("owner")

    def refusal(self, who: str, method: str, **params: Any) -> tuple[str, str | None]:
        error, result = self.call(who, method, params)
        self.assertIsNotNone(error, result)
        return error["symbol"], error["field"]

    def test_requests_are_idempotent_and_respect_the_owner(self) -> None:
        longest = "v" * 63
        self.put(self.admin, worker("a"), worker("b"), worker("plain", **{"volume-slots": 0}),
                 worker("sata", devices="compatible"), *map(volume, ("one", "two", "root", longest)))
        for _ in range(2):
            self.ok(self.admin, "volume.attach", name="one", vm="a", owner=OWNER)
        self.ok(self.admin, "volume.attach", name=longest, vm="a")
        self.assertEqual(len(row_of(self.c, longest)["attachment"]["serial"]), 20)
        self.assertEqual(row_of(self.c, "one")["attachment"], {"owner": OWNER, "serial": "one", "plugged": False})
        for name, vm, owner, expected in (
                ("none", "a", OWNER, ("not-found", None)), ("two", "none", OWNER, ("not-found", "vm")),
                ("one", "b", OWNER, ("conflict", "name")), ("one", "a", "other", ("conflict", "name")),
                ("a.root", "a", OWNER, ("conflict", "name")), ("root", "b", OWNER, ("conflict", "vm")),
                ("two", "sata", OWNER, ("conflict", "vm")), ("two", "a", OWNER, ("too-many", "vm")),
                ("two", "plain", OWNER, ("too-many", "vm")), ("two", "b", "", ("invalid", "owner"))):
            with self.subTest(name=name, vm=vm, owner=owner):
                self.assertEqual(self.refusal(self.admin, "volume.attach", name=name, vm=vm, owner=owner), expected)
        self.fails("conflict", self.admin, "volume.detach", name="one", owner="other")
        self.fails("conflict", self.admin, "volume.detach", name="a.root")
        self.fails("conflict", self.admin, "delete", kind="volume", name="one")
        self.ok(self.admin, "volume.detach", name="one", vm="b", owner=OWNER)
        self.assertIn("is detached from vm a", self.c.command(1, "volume", "detach", "one", "--dry-run").stdout)
        self.assertEqual(self.state("one"), ("a", OWNER))
        for _ in range(2):
            self.ok(self.admin, "volume.detach", name="one", vm="a", owner=OWNER)
        self.assertEqual(self.state("one"), (None, None))

    def test_documents_leave_attachments_alone(self) -> None:
        c, document = self.c, worker("edited")
        self.put(self.admin, document, volume("claim"), volume("edited.extra"))
        before = self.ok(self.admin, "resource.get", kind="vm", name="edited")
        text = c.command(1, "get", "vm", "edited").stdout
        attach(c, "claim", "edited", "--wait")
        attach(c, "edited.extra", "edited")
        after = self.ok(self.admin, "resource.get", kind="vm", name="edited")
        self.assertEqual((after["spec"], after["revision"]), (before["spec"], before["revision"]))
        self.assertEqual([a["volume"] for a in after["status"]["attachments"]], ["claim", "edited.extra"])
        self.assertEqual(c.command(1, "get", "vm", "edited").stdout, text)
        self.assertIn("name: claim", c.command(1, "get", "volumes").stdout)
        self.assertEqual(self.put(self.admin, document, volume("claim")), ["none", "none"])
        self.assertRegex(c.command(1, "vm", "disk", "ls", "edited").stdout, r"claim +kubernetes +claim +no")
        self.assertIn("claim: 1", c.command(1, "vm", "show", "edited").stdout)
        self.assertIn("attached by kubernetes", c.command(1, "vm", "show", "edited").stdout)

        for added, reason in (({"name": "x", "volume": "claim"}, "outside its document"),
                              (disk("extra"), "outside its document"), (disk("claim"), "serial number")):
            done = c.apply(1, text_of({**document, "disks": [*document["disks"], added]}), False)
            self.assertIn(reason, done.stderr)
        self.put(self.admin, worker("edited", disks=[disk("other", replicas=1)], **{"volume-slots": 0}))
        self.put(self.admin, volume("claim", size="2MiB"))
        c.command(1, "vm", "rename", "edited", "renamed")
        self.assertEqual([self.state("claim"), self.state("edited.extra")], [("renamed", OWNER)] * 2)

        c.command(1, "vm", "rm", "renamed", "--wait")
        self.assertEqual(self.state("claim"), (None, None))
        self.ok(self.admin, "volume.detach", name="claim", vm="renamed", owner=OWNER)
        self.put(self.admin, worker("heir", disks=[{"name": "claim", "volume": "claim"}]))
        self.assertEqual(self.state("claim"), ("heir", None))

    def test_an_operator_stays_in_its_project(self) -> None:
        self.put(self.admin, test_projects.project("shop", quota={"disk": "3MiB"}), test_projects.project("lab"))
        self.put(self.admin, worker("lab-vm", project="lab"), volume("lab-data", project="lab"))
        operator, viewer = self.issue("driver", "operator", "shop"), self.issue("guest", "viewer", "shop")
        self.put(operator, worker("shop-vm"), volume("shop-data"))
        self.fails("denied", viewer, "volume.attach", name="shop-data", vm="shop-vm")
        self.fails("not-found", operator, "volume.attach", name="shop-data", vm="lab-vm")
        self.fails("not-found", operator, "volume.attach", name="lab-data", vm="shop-vm")
        self.fails("conflict", self.admin, "volume.attach", name="lab-data", vm="shop-vm")
        self.ok(self.admin, "volume.attach", name="lab-data", vm="lab-vm")
        self.fails("not-found", operator, "volume.detach", name="lab-data")
        self.ok(operator, "volume.attach", name="shop-data", vm="shop-vm")
        self.put(operator, volume("shop-data", size="2MiB"))
        self.assertIn("quota", self.call(operator, "resource.apply",
                                         {"documents": [volume("shop-data", size="3MiB")]})[0]["text"])
        self.fails("denied", viewer, "volume.detach", name="shop-data")
        self.ok(operator, "volume.detach", name="shop-data")
        self.assertEqual([self.state("shop-data"), self.state("lab-data")], [(None, None), ("lab-vm", "manual")])

    def test_backups_treat_it_as_a_volume(self) -> None:
        c, nas = self.c, pathlib.Path(self.c.root, "nas")
        nas.mkdir()
        policy = {"kind": "backup-policy", "name": "nightly", "target": "nas", "vms": ["saved"], "include": ["none"]}
        c.apply(1, text_of(worker("saved"), volume("saved-data"),
                           {"kind": "backup-target", "name": "nas", "type": "directory", "path": str(nas)}, policy))
        attach(c, "saved-data", "saved")

        def is_named() -> bool:
            return any("saved-data" in alert["text"] for alert in c.status(1)["alerts"])

        for command in ("backup run saved", "snapshot create saved first", "snapshot rollback saved first",
                        "vm clone saved twin"):
            with self.subTest(command):
                self.assertIn("attached volume saved-data", c.command(1, *command.split(), timeout=120).stderr)
        self.assertEqual(self.state("saved-data"), ("saved", OWNER))
        self.assertEqual([v["name"] for v in c.status(1)["volumes"] if v["vm"] == "twin"], ["twin.root"])
        self.until(is_named, "an alert names the volume")
        c.apply(1, text_of({**policy, "include": ["volumes"]}))
        self.until(lambda: not is_named(), "the alert ends")
        c.command(1, "backup", "run", "volume:saved-data", timeout=120)
        self.assertTrue(c.kedge(1, "backup", "ls", "volume:saved-data")["points"])


class Running(harness.ClusterCase):
    """With stand-ins for QEMU."""

    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(cls.nodes, name=cls.__name__)

    def create_elsewhere(self, name: str, vm: str, is_pinned: bool) -> str:
        """Returns the VM's node, which has no replica of the new volume."""
        node: str = self.c.wait_for(lambda: self.c.vm(1, vm)["node"], 60, "the VM is placed")
        others = [n["name"] for n in self.c.status(1)["nodes"] if n["name"] != node]
        self.c.apply(1, text_of(volume(name, replicas=2, nodes=others)))
        if not is_pinned:
            self.c.apply(1, text_of(volume(name, replicas=2, nodes=[])))
        return node

    def test_a_volume_comes_to_the_node_of_its_vm(self) -> None:
        c = self.c
        c.apply(1, text_of(worker("host", run=True)), True, "--wait")
        for name, is_pinned in ("free", False), ("pinned", True):
            node = self.create_elsewhere(name, "host", is_pinned)
            attach(c, name, "host", "--wait")
            row = row_of(c, name)
            self.assertEqual((row["primary"], row["attachment"]["plugged"]), (node, True))
        self.create_elsewhere("listed", "host", False)
        c.command(1, "vm", "disk", "add", "host", "data", "volume=listed", "--wait", timeout=180)
        self.assertEqual((row_of(c, "listed")["primary"], c.vm(1, "host")["next_start"]), (node, None))
        c.command(1, "volume", "detach", "free", "--wait")
        self.assertIsNone(row_of(c, "free")["vm"])
        c.command(1, "vm", "set", "host", "volume-slots=3")
        c.wait_for(lambda: c.vm(1, "host")["next_start"] == "volume-slots", 30, "more slots need a restart")

    def test_a_set_replaces_its_member_and_keeps_the_volume(self) -> None:
        c = self.c

        def members() -> dict[str, str]:
            return {vm["name"]: vm["uuid"] for vm in c.status(1)["vms"] if vm["name"].startswith("pool-")}

        def define(memory: str) -> None:
            template = stand_ins.template(memory=memory, **{"volume-slots": 1})
            c.apply(1, text_of({"kind": "vm-set", "name": "pool", "count": 1, "template": template}), True, "--wait")

        define("32MiB")
        c.apply(1, text_of(volume("kept")))
        ((name, uuid),) = members().items()
        attach(c, "kept", name, "--wait")
        define("32MiB")
        self.assertEqual((members(), row_of(c, "kept")["vm"]), ({name: uuid}, name))
        define("48MiB")
        c.wait_for(lambda: uuid not in members().values() and not row_of(c, "kept")["vm"], 120, "it is replaced")
        c.wait_for(lambda: not disks.volume(c, 1, name + ".root"), 60, "the member's own disk is erased")
        self.assertIsNotNone(disks.volume(c, 1, "kept"))


class Sixteen(harness.ClusterCase):
    """A Linux guest, which reports what it sees."""

    slow = True
    needs_linux = True

    def test_they_follow_the_guest(self) -> None:
        c, guest, names = self.c, test_hotplug.Hotplug(), [f"claim{i}" for i in range(16)]
        guest.cluster = c
        guest.setUp()
        guest.define(test_hotplug.ROOT, extra="volume-slots: 16\n")
        guest.uuid = guest.row()["uuid"]
        c.apply(1, text_of(*(volume(name, replicas=3) for name in names)))
        guest.wait_seen(root=8)
        boot = guest.run_in_guest("cat /proc/sys/kernel/random/boot_id")
        sizes = dict.fromkeys(names, 1)

        def settle() -> Any:
            def plugged() -> set[str]:
                rows = c.kedge(None, "vm", "show", "till")["vm"].get("attachments", [])
                return {a["volume"] for a in rows if a["plugged"]}

            c.wait_for(lambda: plugged() == set(sizes), 180, "all are reported as plugged in")
            return guest.wait_seen(root=8, **sizes)

        def on_each(command: str) -> str:
            return guest.run_in_guest("for d in /sys/block/vd*; do s=$(cat $d/serial); d=/dev/${d##*/}; "
                                      f"{command}; done")

        def check(text: str) -> None:
            # QEMU repeats bytes in the log when a long output fills the console's socket.
            found = on_each('[ "$(dd if=$d bs=4096 count=1 iflag=direct 2>/dev/null | head -n 1)" = '
                            f'"${{s}}{text}" ] && echo -n + || echo -n " $s "')
            self.assertEqual(found, "+" * (1 + len(sizes)))

        def write(text: str) -> None:
            self.assertEqual(on_each(f"echo ${{s}}{text} | dd of=$d conv=fsync 2>/dev/null || echo $s"), "")

        for name in names:
            attach(c, name, "till")
        before = c.wait_for(lambda: (seen := settle()) == guest.seen() and seen, 60, "two lists agree")
        write("-first")
        c.wait_for(guest.can_fail_over, 120, "all replicas are in sync")
        moved = moves.request(c, 1, "till")
        self.assertEqual(moved.returncode, 0, moved.stderr)
        c.wait_for(lambda: settle() == before, 30, "the disks have kept their addresses")
        check("-first")

        for name in random.Random(1).sample(names[:-1], 4):
            c.command(None, "volume", "detach", name)
            del sizes[name]
        c.apply(1, text_of(volume(names[-1], replicas=3, size="3MiB")))
        sizes[names[-1]] = 3
        settle()
        for name in set(names) - set(sizes):
            guest.wait_released(name)
            attach(c, name, "till")
            sizes[name] = 1
        settle()
        check("-first")
        self.assertEqual(guest.run_in_guest("cat /proc/sys/kernel/random/boot_id"), boot)
        self.assertIsNone(guest.row()["next_start"])

        write("-second")
        c.wait_for(guest.can_fail_over, 120, "the VM can fail over")
        c.kill_node(c.node(guest.row()["node"]).number)
        c.wait_for(lambda: c.qemus("till"), 120, "it has failed over")
        settle()
        check("-second")
        c.command(None, "vm", "kill", "till")


if __name__ == "__main__":
    harness.main()
