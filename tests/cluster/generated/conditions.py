# SPDX-License-Identifier: Apache-2.0
"""The columns of test_conditions.py. A condition begins once its cells' VMs have their snapshots and a backup."""
import pathlib
import random
import uuid

import stand_ins
from conditions_site import CONTENT, DEADLINE_S, POOL, PROJECT, TARGET, for_each
from witnessed import WITNESS

CONDITIONS = {}


class Condition:
    runs = None  # if set, this decides instead of the row whether the VM runs
    second_disk = False  # also where the row needs none
    filesystem = None  # of the default pool, instead of tmpfs

    def __init_subclass__(cls, name):
        cls.name = name
        CONDITIONS[name] = cls

    def __init__(self, site):
        self.site = site

    def define(self, v):
        """Returns the document that creates the VM."""
        return v.document()

    def enter(self, v):
        """For each cell."""

    def begin(self, cells):
        """Then once for the site."""

    def end(self):
        """Undoes that."""


class Stopped(Condition, name="stopped"):
    runs = False


class Running(Condition, name="running"):
    runs = True


class Deleted(Condition, name="deleted"):
    def enter(self, v):
        v.kedge("vm rm {vm} --wait")


class AwaitingErasure(Condition, name="erasing"):
    def enter(self, v):
        v.kedge("vm erase {vm}")
        v.expect("it is deleted", lambda: not v.show())


class Standby(Condition, name="standby"):
    """It was handed over to a second site, which has not answered yet."""

    def begin(self, cells):
        c, plan = self.site.c, {"target": TARGET, "peer": str(uuid.uuid4()), "vms": [v.vm for v in cells]}
        c.apply(1, stand_ins.text_of({"kind": "recovery-plan", "name": "all", **plan}))
        c.command(1, "site", "handover", "all", "--yes", timeout=4 * DEADLINE_S)


class InPool(Condition, name="pool"):
    def define(self, v):
        for disk in v.fields["disks"]:
            disk["pool"] = POOL
        return v.document()


class Reflinks(Condition, name="reflinks"):
    filesystem = "xfs"


class Renamed(Condition, name="renamed"):
    def define(self, v):
        return {**v.document(), "run": False}

    def enter(self, v):
        v.kedge("vm rename {vm} {vm}-renamed")
        v.vm += "-renamed"
        if v.runs:
            v.kedge("vm start {vm} --wait")


class Isolated(Condition, name="isolated"):
    def enter(self, v):
        v.kedge("vm isolate {vm} --no-snapshot")


class Protected(Condition, name="protected"):
    def define(self, v):
        for each in v.fields, *v.fields["disks"]:
            each["protect"] = True
        return v.document()


class SetMember(Condition, name="member"):
    def define(self, v):
        name, v.vm = v.vm, v.vm + "-1"
        return {"kind": "vm-set", "name": name, "count": 1, "min-ready": "0s", "template": v.fields}

    def enter(self, v):
        if not v.runs:
            v.kedge("vm stop {vm} --wait")


class Encrypted(Condition, name="encrypted"):
    def define(self, v):
        for disk in v.fields["disks"]:
            disk["encrypted"] = True
        return v.document()


class ProjectAdmin(Condition, name="tenant"):
    """The VM is in another project, and the commands are those of its administrator."""

    def define(self, v):
        v.project = PROJECT
        return v.document()

    def begin(self, cells):
        path = self.site.c.root + "/tenant.kedge"
        self.site.c.command(1, "cert", "issue", "tenant", "--role", "admin", "--project", PROJECT, "--output", path)
        for v in cells:
            v.options = ["--context", path]


class ExportedDisk(Condition, name="exported"):
    """The VM has lent out its second disk."""
    second_disk = True

    def enter(self, v):
        v.kedge("vm disk rm {vm} data --wait")
        v.kedge("volume export {vm}.data --node n1 --wait")


class Restoring(Condition, name="restoring"):
    """It was erased and restored with --instant. The last block of each disk is damaged on the target until the end."""
    BLOCK = 64 << 10

    def __init__(self, site):
        super().__init__(site)
        self.target, self.packs = pathlib.Path(site.c.root, "far"), {}
        self.target.mkdir()
        image = pathlib.Path(site.c.root, "longer")
        image.write_bytes(CONTENT.ljust(15 * self.BLOCK, b"\0") + random.Random(1).randbytes(self.BLOCK))
        site.c.command(1, "image", "add", image.name, str(image))
        site.c.apply(1, stand_ins.text_of({**site.target, "name": "far", "path": str(self.target)}))

    def define(self, v):
        for disk in v.fields["disks"]:
            disk["image"] = "longer"
        return v.document()

    def enter(self, v):
        v.kedge("backup run {vm} --target far")
        v.kedge("vm erase {vm} --after 0")
        v.expect("it is gone", lambda: not v.show() and not v.volume("{vm}.root") and not v.volume("{vm}.data"))

    def begin(self, cells):
        def restore(v):
            v.kedge("restore {vm} --target far --instant --detach")
            v.c.wait_for(lambda: (v.show() or {}).get("state") == "running", DEADLINE_S, v.vm + " runs", poll=0.3)
            v.expect("only the damage is left",
                     lambda: v.volume("{vm}.root")["restoring"]["absent_bytes"] == self.BLOCK)
            if not v.runs:
                v.kedge("vm stop {vm} --wait")

        self.packs = {path: path.read_bytes() for path in self.target.glob("**/data/*/*")
                      if path.stat().st_size > self.BLOCK}
        for path, content in self.packs.items():
            path.write_bytes(content[:self.BLOCK // 2] + bytes(16) + content[self.BLOCK // 2 + 16:])
        for_each(restore, cells)
        self.site.await_none(self.site.degraded, "all replicas are in sync")

    def end(self):
        for path, content in self.packs.items():
            path.write_bytes(content)
        self.site.await_none(self.site.busy, "the restores end", 3 * DEADLINE_S)
        self.site.c.command(1, "backup-target", "rm", "far", "--yes")


class NodeDown(Condition, name="node-down"):
    number = 2

    def begin(self, cells):
        self.site.power_off(self.number)
        self.site.await_none(self.site.busy, "the VMs have failed over")

    def end(self):
        self.site.power_on(self.number)


class WitnessDown(NodeDown, name="witness-down"):
    number = WITNESS


class NodeReplaced(Condition, name="replaced"):
    def begin(self, cells):
        self.site.replace(2)
        self.site.settle()
