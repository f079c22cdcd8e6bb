#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kedge vm encrypt keeps a VM's identity and data, and erases a plain volume only after a verified copy."""
import os
import pathlib
import shutil
import subprocess
import tempfile
from typing import Any
from unittest import mock

import disks
import encrypted
import harness
import stand_ins
import volume_content
from stand_ins import disk, text_of
from volume_content import content_of, exported, readable_on

# It pauses in the pass that has a file `hold-PASS`, and with the file `skip` only pretends to copy.
TOOL = """#!/bin/sh
case "$*" in *json:*)
    while [ -e {0}/hold-$1 ]; do : >{0}/held; sleep 0.05; done
    [ $1 != convert ] || [ ! -e {0}/skip ] || exit 0
esac
exec {1} "$@"
"""
PLAIN = {"encrypted": False, "nodes": ["n2", "n3"]}


class Conversion(harness.ClusterCase):
    slow = True
    tools: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.tools = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        (cls.tools / "qemu-img").write_text(TOOL.format(cls.tools, shutil.which("qemu-img")))
        (cls.tools / "qemu-img").chmod(0o755)
        cls.enterClassContext(mock.patch.dict(os.environ, PATH=f"{cls.tools}:{os.environ['PATH']}"))
        c = cls.cluster = stand_ins.Cluster(3, name=cls.__name__)
        c.command(1, "volume", "create", "early", "size=1MiB")
        cls.too_early = c.refusal(1, "volume", "encrypt", "early").stderr
        c.command(1, "volume", "rm", "early", "--yes")
        cls.enterClassContext(encrypted.enable(c, new_volumes="encrypted"))

    def setUp(self) -> None:
        super().setUp()
        self.c.wait_for(self.c.has_room, 60, "the engines are connected")

    def flag(self, name: str) -> pathlib.Path:
        (self.tools / name).touch()
        self.addCleanup((self.tools / name).unlink, missing_ok=True)
        return self.tools / name

    def create(self, volume: str) -> Any:
        self.c.apply(1, text_of({"kind": "volume", "name": volume, "size": "1MiB", **PLAIN}))
        with exported(self.c, volume) as uri:
            volume_content.write(self.c, uri, content_of(volume))
        self.c.wait_for(lambda: disks.is_whole(self.c, 1, volume), 60, "it is in sync")
        return self.row(volume)

    def row(self, volume: str) -> Any:
        return disks.volume(self.c, 1, volume)

    def begin(self, kind: str, name: str, held_in: str) -> tuple[str, pathlib.Path]:
        (self.tools / "held").unlink(missing_ok=True)
        hold = self.flag("hold-" + held_in)
        (job,) = self.c.kedge(1, kind, "encrypt", name, "--detach")["jobs"]
        self.c.wait_for((self.tools / "held").exists, 60, "the job has reached qemu-img " + held_in)
        return job["id"], hold

    def job(self, job: str) -> Any:
        return self.c.kedge(1, "job", "show", job)["job"]

    def outcome(self, job: str) -> Any:
        self.c.wait_for(lambda: self.job(job)["state"] not in ("pending", "running"), 180, "the job ends", poll=0.3)
        return self.job(job)

    def assert_content(self, volume: str, is_encrypted: bool) -> None:
        """Also that no other volume is left of the conversion."""
        c = self.c
        c.wait_for(lambda: [v["name"] for v in c.status(1)["volumes"] if v["name"].startswith(volume)] == [volume], 60,
                   "the other copy is erased")
        self.assertEqual(self.row(volume)["encrypted"], is_encrypted)
        with exported(c, volume) as uri:
            self.assertEqual(volume_content.read(uri), content_of(volume).ljust(1 << 20, b"\0"))
        self.assertEqual(readable_on(c, volume), [] if is_encrypted else ["n2", "n3"])

    def test_a_vm_keeps_its_identity(self) -> None:
        c, volumes = self.c, ["db.root", "db.data", "db.firmware"]
        for volume in volumes[:2]:
            self.create(volume)
        c.command(1, "encryption-policy", "set", "default", "new-volumes=plain")
        document = text_of(stand_ins.vm("db", memory="128MiB", firmware="uefi", networks=["lan"], run=False,
                                        disks=[disk("root", labels={"a": "b"}), disk("data")]))
        c.apply(1, document)
        c.command(1, "encryption-policy", "set", "default", "new-volumes=encrypted")
        c.wait_for(lambda: all(disks.is_whole(c, 1, volume) for volume in volumes), 60, "its disks are in sync")
        c.wait_for(lambda: c.alerts_with("volumes-unencrypted"), 60, "the plain volumes are reported")
        before, definition = c.vm(1, "db"), c.kedge(1, "get", "vm", "db", json=False)
        self.assertEqual(stand_ins.effects(c.kedge(1, "vm", "encrypt", "db", "--dry-run")),
                         {("replace", volume) for volume in volumes})
        self.assertEqual(readable_on(c, *volumes), ["n2", "n3"])

        self.assertEqual(c.command(1, "vm", "encrypt", "db").stdout.count(": encrypted"), 3)
        self.assertEqual([(self.row(v)["encrypted"], self.row(v)["vm"]) for v in volumes], [(True, "db")] * 3)
        self.assertEqual(*([vm[key] for key in ("uuid", "mac", "networks")] for vm in (before, c.vm(1, "db"))))
        self.assertEqual(c.kedge(1, "get", "vm", "db", json=False).replace(", encrypted: true", ""), definition)
        self.assertEqual(c.apply(1, document, True, "--json").stdout.count('"action": "none"'), 1)
        self.assertIn("nothing is left", c.command(1, "vm", "encrypt", "db").stdout)

        c.command(1, "vm", "set", "db", "networks=[]")  # these nodes have no LAN
        c.command(1, "vm", "start", "db", "--wait")
        c.delete("db")
        for volume in volumes[:2]:
            self.assert_content(volume, True)

    def test_a_start_meanwhile_keeps_the_plain_disk(self) -> None:
        c = self.c
        self.create("busy.root")
        c.apply(1, text_of(stand_ins.vm("busy", run=False, disks=[disk("root")])))
        job, hold = self.begin("vm", "busy", "compare")
        self.assertIn("already being encrypted", c.refusal(1, "vm", "encrypt", "busy").stderr)
        c.command(1, "vm", "start", "busy", "--wait")
        hold.unlink()
        self.assertIn("used or changed meanwhile", self.outcome(job)["error"])
        self.assertIn("kedge vm stop busy", c.refusal(1, "vm", "encrypt", "busy").stderr)
        c.delete("busy")
        self.assert_content("busy.root", False)

    def test_a_wrong_copy_replaces_nothing(self) -> None:
        self.create("wrong")
        self.flag("skip")
        (job,) = self.c.kedge(1, "volume", "encrypt", "wrong", "--detach")["jobs"]
        self.c.wait_for(lambda: "Content mismatch" in str(self.job(job["id"])["error"]), 60, "the comparison fails")
        self.c.command(1, "job", "cancel", job["id"])
        self.assert_content("wrong", False)

    def test_a_crash_of_kedged_is_survived(self) -> None:
        primary = self.create("crashed")["primary"]
        job, hold = self.begin("volume", "crashed", "compare")
        self.c.kill(primary)
        hold.unlink()
        self.c.start(primary)
        self.conclude(job, "crashed")

    def test_the_original_stays_while_a_node_is_off(self) -> None:
        c, original = self.c, self.create("cut")
        job, hold = self.begin("volume", "cut", "convert")
        encrypted.power_off(c, original["primary"])
        hold.unlink()
        c.wait_for(lambda: self.job(job)["attempt"] > 1, 90, "another node has the job")
        c.holds_for(lambda: self.row("cut")["id"] == original["id"], 5, "one replica of the copy is not enough")
        c.start(original["primary"])
        self.conclude(job, "cut")

    def test_the_original_stays_until_the_second_replica_has_the_copy(self) -> None:
        c, original = self.c, self.create("short")
        job, hold = self.begin("volume", "short", "convert")
        other = "n2" if original["primary"] == "n3" else "n3"
        encrypted.power_off(c, other)
        hold.unlink()
        c.wait_for(lambda: disks.in_sync(c, 1, "short-encrypting") == [original["primary"]], 90, "the copy is alone")
        c.holds_for(lambda: self.row("short")["id"] == original["id"], 5, "one replica of the copy is not enough")
        c.start(other)
        self.conclude(job, "short")

    def conclude(self, job: str, volume: str) -> None:
        """The two volumes can have different primaries after a failover, which needs a second command."""
        ended = self.outcome(job)
        if ended["state"] != "succeeded":
            self.assertIn("another primary", ended["error"])
            self.assert_content(volume, False)
            self.c.command(1, "volume", "encrypt", volume)
        self.assert_content(volume, True)

    def test_replicas_that_differ_stay_until_someone_decides(self) -> None:
        c, primary = self.c, self.create("rotten")["primary"]
        data, status = pathlib.Path(disks.data(c, primary, "rotten")), [harness.BUILD + "/kedge-vol", "--status"]

        def engine_says(text: str) -> bool:
            found = subprocess.run([*status, c.node(primary).dir], capture_output=True, text=True, check=False).stdout
            return found.count(text + ": 0") == found.count(text + ":") > 0

        c.wait_for(lambda: engine_says('"intents"'), 30, "a restart compares nothing", poll=0.5)
        with data.open("r+b") as f:
            f.write(b"rotten")
        data.with_name("sums").unlink()
        c.kill(primary, "kedge-vol")
        c.wait_for(lambda: data.with_name("sums").exists() and engine_says('"unchecked_bytes"'), 30, "new checksums")
        c.wait_for(lambda: disks.verify(c, 1, "rotten")["unrepaired_blocks"], 60, "the replicas are compared")
        c.wait_for(lambda: c.alerts_with("replicas-differ") and len(disks.in_sync(c, 1, "rotten")) == 2, 30,
                   "that is reported")
        self.assertIn("damaged blocks", c.refusal(1, "volume", "encrypt", "rotten").stderr)
        disks.verify(c, 1, "rotten", "--primary-wins")
        c.wait_for(lambda: c.command(1, "volume", "encrypt", "rotten"), 60, "the decision permits it")

    def test_refusals(self) -> None:
        self.assertIn("kedge encryption enable", self.too_early)
        self.create("lent")
        with exported(self.c, "lent"):
            self.assertIn("unexport it first", self.c.refusal(1, "volume", "encrypt", "lent").stderr)
        for kind in ("vm", "volume"):
            self.assertIn("not found", self.c.refusal(1, kind, "encrypt", "nobody").stderr)


if __name__ == "__main__":
    harness.main()
