#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Single files of a point, from ext4, XFS on LVM and NTFS, by the command line and in the web UI."""
import glob
import os
import pathlib
import random
import shutil
import subprocess
import tempfile
from unittest import mock

import harness
import test_ui
from test_backups import target_yaml, wait_ready

CONTENT = random.Random(1).randbytes(1200001)
DISK = r"""
sparse disk 400M
run
part-init /dev/sda gpt
part-add /dev/sda p 2048 34815
part-add /dev/sda p 34816 67583
part-add /dev/sda p 67584 -2048
pvcreate /dev/sda3
vgcreate vg /dev/sda3
lvcreate home vg 320
mkfs ext4 /dev/sda1
mkfs ntfs /dev/sda2
mkfs xfs /dev/vg/home
mount /dev/sda1 /
mkdir /x
mkdir /n
mkdir /many
mount /dev/vg/home /x
mount /dev/sda2 /n
upload content /report
upload content /x/report
upload content /n/report
fill-dir /many 450
write "/caf\xe9\n" latin
touch /empty
ln-s /etc/passwd /link
umount-all
"""


class Files(test_ui.UiCase):
    slow = True
    under_asan = False  # libguestfs boots a guest
    step_needs = ("guestfs",)

    @classmethod
    def create_cluster(cls):
        cls.work = work = cls.enterClassContext(tempfile.TemporaryDirectory(prefix=harness.PREFIX + harness.RUN))
        os.chmod(work, 0o1777)
        shutil.copytree(harness.ROOT + "/build/guestfs-kernel", work + "/kernel", symlinks=True)
        modules, = glob.glob(work + "/kernel/lib/modules/*")
        cls.enterClassContext(mock.patch.dict(os.environ, SUPERMIN_KERNEL=work + "/kernel/vmlinuz",
                                              SUPERMIN_MODULES=modules, LIBGUESTFS_CACHEDIR=work,
                                              LIBGUESTFS_BACKEND_SETTINGS="force_tcg"))
        pathlib.Path(work, "content").write_bytes(CONTENT)
        subprocess.run(["env", "HOME=" + work, "guestfish"], input=DISK, text=True, cwd=work, user="nobody", check=True)
        return harness.NoGuests(1, name=cls.__name__)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c = cls.cluster
        wait_ready(c)
        os.mkdir(c.root + "/nas")
        subprocess.run(["qemu-img", "convert", "-O", "qcow2", "disk", "disk.qcow2"], cwd=cls.work, check=True)
        c.command(1, "image", "add", "disk", cls.work + "/disk.qcow2", timeout=300)
        c.apply(1, target_yaml("nas", c.root + "/nas") + "---\n{kind: vm, name: web, memory: 64MiB, run: false, "
                "disks: [{name: blank, size: 1MiB}, {name: root, size: 400MiB, image: disk}]}")
        c.command(1, "backup", "run", "web", timeout=300)

    def entries(self, path):
        return {e["name"]: e for e in self.c.kedge(1, "backup", "files", "web", path, timeout=900)["entries"]}

    def fetch(self, path, *args):
        """The content, or the error."""
        file = pathlib.Path(self.work, "fetched")
        file.unlink(missing_ok=True)
        done = self.c.command(1, "backup", "fetch", "web", path, "--output", str(file), *args, check=False, timeout=900)
        self.assertEqual(file.exists(), done.returncode == 0)
        return file.read_bytes() if file.exists() else done.stderr

    def test_each_file_system(self):
        found = self.entries("/")
        for name, kind in (("sdb1", "ext4"), ("sdb2", "ntfs"), ("vg-home", "xfs")):
            self.assertEqual(found[name]["filesystem"], kind)
            self.assertEqual(self.entries("/" + name)["report"]["bytes"], len(CONTENT))
            self.assertTrue(self.fetch("/%s/report" % name) == CONTENT, name)

    def test_a_fetch_is_one_audit_entry(self):
        self.entries("/sdb1")  # a pause of 15 s begins another entry
        self.c.command(1, "cert", "issue", "otto", "--role", "operator", "--output", self.work + "/otto.kedge")
        self.assertTrue(self.fetch("/sdb1/report", "--context", self.work + "/otto.kedge") == CONTENT)
        entries = self.c.wait_for(lambda: self.c.kedge(1, "audit", "ls", "--user", "otto")["entries"], 30, "an entry")
        self.assertEqual([e["action"] for e in entries if not e["repeats"]], ["backup.fetch"], entries)

    def test_odd_files_and_requests(self):
        self.assertEqual(len(self.entries("/sdb1/many")), 450)
        self.assertEqual(self.entries("/sdb1/x"), {})
        self.assertIn(r"caf\xe9\x0a", self.entries("/sdb1"))
        self.assertEqual([self.fetch(r"/sdb1/caf\xe9\x0a"), self.fetch("/sdb1/empty")], [b"latin", b""])
        for path, error in (("/sdb1/link", "No such file"), ("/sdb1/many", "not a regular"), ("etc", "slash"),
                            ("/etc/passwd", "no file system")):
            self.assertIn(error, self.fetch(path))
        self.c.command(1, "cert", "issue", "vera", "--role", "viewer", "--output", self.work + "/vera.kedge")
        self.assertIn("operator", self.fetch("/sdb1/report", "--context", self.work + "/vera.kedge"))

    def test_the_web_ui(self):
        self.entries("/")
        self.log_in("anna")
        self.b.download_to(self.work)
        self.b.go("vms/web/backups")
        for label in ("Files", "vg-home", "report"):
            self.b.click(label)
        file = pathlib.Path(self.work, "report")
        self.b.wait(lambda: file.exists() and file.read_bytes() == CONTENT, "the file is downloaded")

    def test_vanishes_with_kedged(self):
        self.entries("/")
        directory, = glob.glob("/dev/shm/kedge-files-*")
        self.assertNotEqual(os.stat(directory).st_uid, 0)
        self.c.kill(1)
        self.c.wait_for(lambda: subprocess.run(["pgrep", "-f", directory], stdout=subprocess.DEVNULL).returncode
                        and not os.path.exists(directory), 60, "the appliance and its files are gone")
        self.c.start(1)


if __name__ == "__main__":
    harness.main()
