#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An encrypted site of the previous release has plain images and audit files. They stay as they are during the rollback
window. Then they are converted, while the power fails before each step on disk, and one node is away."""
import ctypes
import fcntl
import mmap
import os
import pathlib
import struct
import subprocess
import tempfile
from typing import ClassVar
from unittest import mock

import harness
import encrypted
import previous_release
import test_data_files
import test_previous_release
import volume_content
from faulty_disks import SHUTDOWN, WITHOUT_LOG_FLUSH
from stand_ins import text_of
from test_crash_points import LIBRARY, Page
from test_data_files import disk_of
from volume_content import on_devices

OVERWRITING = ("sync *.plain", "allocate *.plain", "unlink *.plain")
STEPS = {1: ("images", ("resize *.part", "link *.plain", "rename *", *OVERWRITING)),
         2: ("audit", ("resize *.new", "link *.plain", "rename *", *OVERWRITING))}
AUDITED = b"project/audited"


class Site(volume_content.OwnDevices, previous_release.Cluster, harness.NoGuests):
    pages: ClassVar[dict[int, str]] = {}  # of crash_at.c, by node

    def mount_device(self, i: int) -> None:
        """Unlike that of OwnDevices, it has a journal and a cache."""
        path = self.node(i).dir
        os.mkdir(path)
        subprocess.run(["truncate", "-s", "2G", path + ".device"], check=True)
        subprocess.run(["mkfs.ext4", "-q", "-J", "size=4", "-i", "131072", path + ".device"], check=True)
        self.mount(i)
        os.rmdir(path + "/lost+found")

    def mount(self, i: int) -> None:
        path = self.node(i).dir
        subprocess.run(["mount", "-o", "loop,nodiscard,noinit_itable", path + ".device", path], check=True)

    def start(self, i: int) -> None:
        preload = {"LD_PRELOAD": LIBRARY, "KEDGE_TEST_CRASH": self.pages[i]} if i in self.pages else {}
        with mock.patch.dict(os.environ, preload):
            super().start(i)

    def power_cut(self, i: int) -> None:
        """What the node has not synced is lost."""
        path = self.node(i).dir
        encrypted.power_off(self, i)
        fd = os.open(path, os.O_RDONLY)
        fcntl.ioctl(fd, SHUTDOWN, struct.pack("I", WITHOUT_LOG_FLUSH))
        os.close(fd)
        self.wait_for(lambda: subprocess.run(["umount", "-R", path], capture_output=True, check=False).returncode == 0,
                      30, "the disk is free")
        self.mount(i)


class Conversion(test_data_files.Case, test_previous_release.Upgrade):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Site(3, cls.__name__)
        cls.enterClassContext(encrypted.enable(cls.cluster, new_volumes=None))
        cls.cluster.wait_for(cls.cluster.has_room, 60, "the engines are connected")

    def arm(self, i: int) -> Page:
        """From its next start, node @i halts before the first of its steps."""
        shared = self.enterContext(tempfile.NamedTemporaryFile(dir="/dev/shm"))
        shared.truncate(ctypes.sizeof(Page))
        page = Page.from_buffer(mmap.mmap(shared.fileno(), 0))
        page.paths = f"{self.c.node(i).dir}/{STEPS[i][0]}/*".encode()
        page.begin("kedged " + STEPS[i][1][0], 1)
        self.c.pages[i] = shared.name
        return page

    def has_encrypted_files(self) -> bool:
        return any(path.is_file() and path.read_bytes().startswith(b"KDGDATA") for node in self.c.nodes
                   for directory in ("images", "audit") for path in pathlib.Path(node.dir, directory).iterdir())

    def test_through_the_window_and_power_cuts(self) -> None:
        c, large = self.c, volume_content.content_of("old") * 320  # it is overwritten in two steps
        c.command(1, "image", "add", "old", self.file("old", large), "--copies", "3")
        c.apply(1, text_of({"kind": "project", "name": "audited"}))
        c.wait_for(lambda: on_devices(c, "old") == ["n1", "n2", "n3"], 60, "all nodes have the image", poll=1)

        self.install(1, harness.BUILD)
        self.add_image("mixed", disk_of("mixed"))
        self.await_copies("mixed")
        self.assertFalse(self.has_encrypted_files())
        self.install(1, previous_release.folder())
        self.assert_image("mixed", disk_of("mixed"), "n1")
        self.assertTrue(c.kedge(1, "audit", "verify")["intact"])

        pages = {i: self.arm(i) for i in STEPS}
        for i in (3, 1, 2):
            self.upgrade(i, "6s")
        c.power_cut(3)
        for i, (_, steps) in STEPS.items():
            for step, following in zip(steps, [*steps[1:], "none"], strict=True):
                c.wait_for(lambda page=pages[i]: page.halted, 90, f"n{i} reaches the step {step}")
                c.power_cut(i)
                pages[i].begin("kedged " + following, 1)
                c.start(i)
        c.start(3)
        c.wait_formed()
        self.await_settled()

        self.assertEqual(on_devices(c, "old") + volume_content.devices_with(c, [AUDITED]), [])
        self.assertTrue(c.kedge(1, "audit", "verify")["intact"])
        self.assertTrue(c.kedge(1, "audit", "ls", "--object", AUDITED.decode())["entries"])
        c.wait_for(c.has_room, 60, "the engines are connected")
        c.command(1, "volume", "create", "again", "size=20MiB", "image=old", "nodes=[n1]", "replicas=1")
        self.assert_volume("again", large)
        self.assertNotRegex(pathlib.Path(c.node(1).log).read_text("utf-8"), "damaged|cannot encrypt")


if __name__ == "__main__":
    harness.main()
