#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An image that is made from a disk has the disk's content as of one instant."""
import glob
import os
import pathlib
import random
import shutil
import subprocess
import tempfile
from typing import Any
from unittest import mock

import disks
import encrypted
import harness
import reflinks
import stand_ins
import test_backups
import test_rebuild
from stand_ins import disk, text_of

MIB = 1 << 20
CONTENT = b"QFI\xfb" + random.Random(1).randbytes(MIB - 4) + bytes(3 * MIB)  # a guest may write any signature


class Capture(test_backups.Backups):
    @classmethod
    def setUpClass(cls) -> None:
        """qemu-img converts a disk only while the file `hold` is absent."""
        tools = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.hold = tools / "hold"
        (tools / "qemu-img").write_text(f'#!/bin/sh\ncase "$*" in *json:*) while [ -e {cls.hold} ]; do sleep 0.05; done'
                                        f';; esac\nexec {shutil.which("qemu-img")} "$@"\n')
        (tools / "qemu-img").chmod(0o755)
        cls.enterClassContext(mock.patch.dict(os.environ, PATH=f"{tools}:{os.environ['PATH']}"))
        cls.cluster = stand_ins.Cluster(2, name=cls.__name__)
        test_rebuild.wait_ready(cls.cluster)

    def write(self, volume: str, content: bytes) -> None:
        c = self.c
        pathlib.Path(c.root, "content").write_bytes(content)
        self.run_kedge("volume", "export", volume, "--node", "n2", "--wait")
        subprocess.run(["nbdcopy", "--flush", "--connections=1", c.root + "/content",
                        f"nbd+unix:///{volume}?socket={c.node(2).dir}/run/nbd.sock"], check=True)
        self.run_kedge("volume", "unexport", volume, "--timeout", "60s")
        self.assertFalse(disks.volume(c, 1, volume)["exported"])

    def define(self, vm: str, **fields: Any) -> None:
        """Its first disk has CONTENT, on the second node."""
        c, project = self.c, fields.get("project", "default")
        c.apply(1, text_of({"kind": "volume", "name": vm + ".root", "size": "4MiB", "replicas": 1, "nodes": ["n2"],
                            "project": project}))
        self.write(vm + ".root", CONTENT)
        both = [{"name": "root", "volume": vm + ".root"}, disk("data", replicas=1, nodes=["n2"])]
        c.apply(1, text_of(stand_ins.vm(vm, run=False, disks=both, **fields)))
        c.wait_for(lambda: all(disks.volume(c, 1, vm + name)["led"] for name in (".root", ".data")), 30,
                   "its disks are open")

    def instantiate(self, image: str) -> bytes:
        c, vm = self.c, "from-" + image
        c.apply(1, text_of(stand_ins.vm(vm, run=False, memory="128MiB",
                                        disks=[disk("root", size="4MiB", image=image, replicas=1)])))
        c.wait_for(lambda: not disks.volume(c, 1, vm + ".root")["filling"], 60, "the disk is initialized")
        return bytes(self.content_of(c, vm + ".root"))

    def job(self, job: str) -> Any:
        return self.c.kedge(1, "job", "show", job)["job"]

    def begin(self, image: str, vm: str) -> str:
        """Returns a job that has its view of the disk, and waits."""
        self.hold.touch()
        self.addCleanup(self.hold.unlink, missing_ok=True)
        job: str = self.c.kedge(1, "image", "capture", image, "--vm", vm, "--detach")["id"]
        self.c.wait_for(lambda: self.job(job).get("total_bytes") == len(CONTENT), 60, "it reports its progress")
        return job

    def test_a_vm_is_created_from_the_image(self) -> None:
        self.define("golden", firmware="uefi", memory="128MiB")
        self.run_kedge("image", "capture", "base", "--vm", "golden", "--dry-run")
        self.run_kedge("image", "capture", "base", "--vm", "golden")
        self.run_kedge("image", "capture", "blank", "--vm", "golden", "--disk", "data", "--copies", "1")
        self.assertEqual((self.instantiate("base"), self.instantiate("blank")), (CONTENT, bytes(4 * MIB)))
        self.assertIn("firmware: uefi", self.run_kedge("get", "vm", "from-base"))
        jobs = [job for job in self.c.kedge(1, "job", "ls")["jobs"] if job["object"] in ("base", "blank")]
        self.assertEqual({job["node"] for job in jobs}, {"n2"})
        elsewhere = pathlib.Path(self.c.node(1).log).read_text("latin-1")
        self.assertEqual([job for job in jobs if f"job {job['id']}: starting" in elsewhere], [])
        self.c.apply(1, text_of(stand_ins.vm("wanted", disks=[disk("root", replicas=1)])))
        for words, reason in (("base --vm golden", "already exists"), ("x --vm nobody", "not found"),
                              ("x --vm golden --disk firmware", "no disk"), ("x --vm wanted", "kedge vm stop"),
                              ("x --vm golden --copies 0", "from 1"), ("x", "--vm")):
            with self.subTest(words):
                self.assertIn(reason, self.refused("image", "capture", *words.split()))

    def test_a_start_fails_the_job(self) -> None:
        self.define("busy")
        job = self.begin("torn", "busy")
        self.assertIn("job uses the name", self.refused("vm", "rename", "busy", "other"))
        self.run_kedge("vm", "start", "busy", "--wait")
        self.hold.unlink()
        self.c.wait_for(lambda: self.job(job)["state"] in ("failed", "succeeded"), 60, "the job ends")
        self.assertIn("the VM was started", self.job(job)["error"])
        self.assertNotIn("torn", self.run_kedge("image", "ls"))

    def test_an_isolated_vm_is_refused(self) -> None:
        self.define("suspect")
        self.run_kedge("vm", "isolate", "suspect", "--no-snapshot")
        self.assertIn("is isolated", self.refused("image", "capture", "evidence", "--vm", "suspect"))

    def test_a_deletion_fails_the_job(self) -> None:
        self.define("doomed")
        job = self.begin("lost", "doomed")
        self.c.delete("doomed")
        self.run_kedge("volume", "rm", "doomed.root")
        self.c.wait_for(lambda: not disks.volume(self.c, 1, "doomed.root"), 60, "the volume is deleted")
        self.hold.unlink()
        self.c.wait_for(lambda: self.job(job)["state"] in ("failed", "succeeded"), 60, "the job ends")
        self.assertIn("the VM was deleted", self.job(job)["error"])

    def test_a_cancelled_job_leaves_no_file(self) -> None:
        def files() -> list[str]:
            return glob.glob(self.c.node(2).dir + "/images/*.download")

        self.define("dropped")
        job = self.begin("never", "dropped")
        self.assertEqual([os.stat(path).st_mode & 0o777 for path in files()], [0o600])
        self.run_kedge("job", "cancel", job)
        self.c.wait_for(lambda: not files(), 30, "the partial file is removed")

    def test_the_project_owns_it_within_its_quota(self) -> None:
        c = self.c
        c.apply(1, text_of({"kind": "project", "name": "shop", "quota": {"disk": "7MiB"}}))
        self.define("own", project="shop")
        self.define("foreign")
        c.command(1, "cert", "issue", "anna", "--role", "operator", "--project", "shop", "--output", c.root + "/anna")
        capture = ("--context", c.root + "/anna", "image", "capture")
        self.assertIn("not found", self.refused(*capture, "stolen", "--vm", "foreign"))
        self.run_kedge(*capture, "first", "--vm", "own", "--copies", "1")
        self.assertIn("quota", self.refused(*capture, "second", "--vm", "own", "--copies", "1"))
        self.assertEqual([i["name"] for i in c.kedge(1, "image", "ls")["images"] if i["project"] == "shop"], ["first"])


class Limits(test_backups.Backups):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = c = reflinks.cluster(cls.__name__, ["ext4"])
        cls.enterClassContext(encrypted.enable(c))
        pathlib.Path(c.root, "noise").write_bytes(CONTENT[4:] + bytes(4))
        c.command(1, "image", "add", "noise", c.root + "/noise")

    def define(self, vm: str, image: str, is_encrypted: bool) -> None:
        root = disk("root", size="4MiB", image=image, replicas=1, encrypted=is_encrypted)
        self.c.wait_for(lambda: self.c.apply(1, text_of(stand_ins.vm(vm, run=False, disks=[root]))), 60, "a new VM")
        self.c.wait_for(lambda: not disks.volume(self.c, 1, vm + ".root")["filling"], 60, "the disk is initialized")

    def test_an_encrypted_disk_needs_no_consent(self) -> None:
        self.define("former", "noise", True)
        self.run_kedge("vm", "rename", "former", "secret")  # the key does not depend on the name
        self.run_kedge("image", "capture", "image", "--vm", "secret")
        self.define("copy", "image", False)
        self.assertEqual(self.content_of(self.c, "copy.root"), CONTENT[4:] + bytes(4))

    def test_the_disk_is_not_filled(self) -> None:
        self.define("large", "noise", False)
        images = pathlib.Path(self.c.node(1).dir, "images")
        before = {path: path.read_bytes() for path in images.iterdir() if path.is_file()}
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200m,mode=711", "none", images], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", images], check=True)
        for path, content in before.items():
            path.write_bytes(content)
        self.assertIn("too little disk space", self.refused("image", "capture", "late", "--vm", "large"))
        self.assertEqual(set(images.iterdir()), set(before))


if __name__ == "__main__":
    harness.main()
