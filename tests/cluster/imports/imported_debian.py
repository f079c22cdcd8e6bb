#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Debian with the EFI partition that its installer writes, without EFI/BOOT, boots after an export and an import."""
import os
import pathlib
import sys

import harness
from uefi_guest import run

sys.path.append(os.path.join(harness.ROOT, "tests"))
import cache  # noqa: E402

ESP_MIB = 32
GRUB_CFG = "search.fs_label root root\nset prefix=($root)/boot/grub\nconfigfile $prefix/grub.cfg\n"


def make_disk(work):
    disk, loaders = work / "disk.raw", work / "EFI/debian"
    run("apt-get", "download", "-qq", "shim-signed", "grub-efi-amd64-signed", cwd=work)
    for package in work.glob("*.deb"):
        run("dpkg-deb", "-x", package, work)
    loaders.mkdir(parents=True)
    for name in ("shimx64.efi", "grubx64.efi"):
        next(work.glob("usr/**/%s.signed" % name)).rename(loaders / name)
    (loaders / "grub.cfg").write_text(GRUB_CFG)
    run("qemu-img", "convert", "-O", "raw", cache.DEBIAN_IMAGE, disk)
    root, end = run("partx", "-go", "START,SECTORS", disk).split(), disk.stat().st_size
    os.truncate(disk, end + (ESP_MIB + 1 << 20))
    run("sfdisk", "-q", "--label", "gpt", "--wipe", "never", "--wipe-partitions", "never", disk,
        input=b"%s,%s,L\n%d,%dM,U\n" % (*root, end // 512, ESP_MIB))
    run("mformat", "-T", ESP_MIB << 11, "-h", 2, "-s", 32, "-i", "%s@@%d" % (disk, end), "::")
    run("mcopy", "-s", "-i", "%s@@%d" % (disk, end), work / "EFI", "::")
    return disk


class ImportedDebian(harness.ClusterCase):
    nodes = 1

    def test_it_reaches_its_login_prompt(self):
        c, work = self.c, pathlib.Path(self.c.root, "work")
        work.mkdir()
        c.wait_for(c.has_room, 60, "the node has reported its disk")
        c.command(1, "image", "add", "debian", str(make_disk(work)), timeout=600)
        c.apply(1, "{kind: vm, name: old, run: false, memory: 768MiB, firmware: uefi, secure-boot: true, networks: [],"
                   " disks: [{name: root, size: 4GiB, image: debian}]}")
        c.wait_for(lambda: c.command(1, "export", "old", "--output", str(work / "old.ova"), timeout=900,
                                     check=False).returncode == 0, 300, "the filled disk is exported", poll=2)
        c.command(1, "import", str(work / "old.ova"), "--name", "new", "--yes", timeout=900)
        c.command(1, "vm", "set", "new", "devices=virtio", "run=true")  # the cloud kernel has no SATA driver
        c.wait_for(lambda: " login:" in c.command(1, "vm", "logs", "new", check=False).stdout, 900, "it has booted",
                   poll=2)


if __name__ == "__main__":
    harness.main()
