#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A failover and its dry run say why a standby cannot be updated. No guest runs."""
import contextlib
import os
import pathlib
import subprocess
import unittest
from typing import Any

import harness
import stand_ins
from replicated import Writer, content, run, state

MIB = 1 << 20
DEADLINE = 60
FAIL_OVER = ("site", "failover", "shop", "--unplanned", "--no-start", "--yes")


class Sites(unittest.TestCase):
    a: Any
    b: Any
    vms = ["db", "web"]

    def connect(self, second: Any) -> None:
        self.a, self.b = a, b = self.enterContext(stand_ins.Cluster(1, name=type(self).__name__ + "-a")), second
        os.mkdir(a.root + "/nas")
        target = {"kind": "backup-target", "name": "nas", "type": "directory", "path": a.root + "/nas"}
        disks = [stand_ins.disk("root", size=MIB, replicas=1)]
        a.apply(1, stand_ins.text_of(target, *(stand_ins.vm(vm, disks=disks) for vm in self.vms)), True, "--wait")
        b.wait_for(b.has_room, DEADLINE, "the nodes have reported their disks")
        b.apply(None, stand_ins.text_of({**target, "key": run(a, "backup", "key", "export", "nas").strip()}))
        for c, peer in (a, b), (b, a):
            c.apply(None, stand_ins.text_of({"kind": "recovery-plan", "name": "shop", "target": "nas", "vms": self.vms,
                                             "peer": peer.kedge(None, "site", "vms")["cluster"], "interval": "1h",
                                             "timeout": "4s"}))
        for vm in self.vms:
            run(a, "backup", "run", vm, "--target", "nas")
        run(b, "site", "sync", "shop")

    def foreseen(self, *words: str) -> str:
        """The obstacles and warnings of a dry run about the members."""
        effects = self.b.kedge(None, *words, "--dry-run").get("effects", [])
        return "\n".join("{effect} {name} {text}".format(**e) for e in effects
                         if e["effect"] in ("blocked", "warning") and e["kind"] != "recovery-plan")

    def refused(self, *words: str) -> str:
        return str(self.b.refusal(None, *words, timeout=DEADLINE).stderr)


class FullDisk(Sites):
    def setUp(self) -> None:
        b = harness.NoGuests(1, name="FullDisk-b", form=False)
        self.addCleanup(b.close)
        self.filler = pathlib.Path(b.node(1).dir, "volumes", "filler")
        self.filler.parent.mkdir(parents=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=128m,mode=700", "none", self.filler.parent], check=True)
        b.form()
        self.connect(b)

    def test_the_others_take_over_and_the_cause_is_named(self) -> None:
        a, b, cause = self.a, self.b, "for disk space on node n1; free some"
        self.assertEqual(self.foreseen(*FAIL_OVER), "")
        with self.filler.open("wb", buffering=0) as f, contextlib.suppress(OSError):
            while True:
                f.write(bytes(MIB))
        b.wait_for(lambda: self.foreseen(*FAIL_OVER), 15, "the dry run warns", poll=0.5)
        self.assertRegex(self.foreseen(*FAIL_OVER), "warning db .*may wait " + cause)
        self.assertEqual(self.foreseen(*FAIL_OVER, "--skip-sync"), "")
        run(a, "cert", "issue", "ada", "--role", "admin", "--output", a.root + "/ada")
        for more in ("--dry-run", "--yes"):
            self.assertRegex(self.refused("site", "failover", "shop", "--no-start", "--from", a.root + "/ada", more),
                             "(nothing|no VM) was stopped.*" + cause)
        self.assertEqual([state(a, vm)["state"] for vm in self.vms], ["active"] * 2)

        writer = Writer(a, "db", MIB, 0)
        writer.client("root").write(0, os.urandom(MIB))
        writer.disconnect()
        run(a, "backup", "run", "db", "--target", "nas")
        self.assertRegex(self.refused(*FAIL_OVER),
                         f"(?s)warning: vm db: .*waits {cause}.*1 of 2 VMs were left behind.*'db'.*waits {cause}")
        self.assertEqual([state(b, vm)["state"] for vm in self.vms], ["syncing", "active"])
        self.assertRegex(self.foreseen(*FAIL_OVER, "--skip-sync"), f"^blocked db .*waits {cause}$")
        self.assertNotIn("would be accepted", run(b, *FAIL_OVER, "--dry-run"))

        self.filler.unlink()
        b.wait_for(lambda: state(b, "db")["state"] == "ready", DEADLINE, "the update continues", poll=0.3)
        run(b, *FAIL_OVER)
        self.assertTrue(content(b, "db.root") == content(a, "db.root"), "the disks differ")


class OtherCauses(Sites):
    vms = ["db"]

    def test_a_lost_target_and_a_node_that_is_down(self) -> None:
        b = self.enterContext(harness.NoGuests(3, name="OtherCauses-b"))
        self.connect(b)
        nas = pathlib.Path(self.a.root, "nas")
        away = nas.rename(nas.with_name("away"))
        self.refused("site", "sync", "shop")
        self.assertRegex(self.foreseen(*FAIL_OVER), "^warning db .*--skip-sync.*nas")
        self.assertEqual(self.foreseen(*FAIL_OVER, "--skip-sync"), "")
        away.rename(nas)

        holder = b.node(b.kedge(None, "volume", "show", "db.root")["volume"]["primary"])
        b.kill_node(holder.number)
        cause = f"node {holder.name}, which has its data, is down; start it"
        b.wait_for(lambda: "blocked db" in self.foreseen(*FAIL_OVER), DEADLINE, "the dry run is blocked", poll=0.5)
        self.assertIn(cause, self.foreseen(*FAIL_OVER))
        self.assertIn(cause, state(b, "db")["problem"])
        self.assertRegex(self.refused(*FAIL_OVER), f"(?s)warning: vm db: {cause}.*failed: .*{cause}")


if __name__ == "__main__":
    harness.main()
