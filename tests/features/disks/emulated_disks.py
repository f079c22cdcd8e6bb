#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Real smartctl, NVMe, ATA and md on Debian's kernel in an emulated machine."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2] / name) for name in ("", "cluster")]
import harness  # noqa: E402
import kernel  # noqa: E402

INIT = kernel.INIT.split("for test in")[0] + """
until [ -b /dev/nvme0n1 ] && [ -b /dev/nvme1n1 ] && [ -b /dev/sda ]; do sleep 1; done
mkdir -p /data/volumes /smart
good=$(basename "$(dirname "$(grep -l GOOD /sys/class/nvme/*/serial)")")n1
mdadm --create /dev/md0 --run --assume-clean --level 1 --raid-devices 2 /dev/sda1 /dev/$good
mke2fs /dev/md0 && mount -t ext4 /dev/md0 /data/volumes
sh /kedge-smart.sh /smart
list-disks /sys /data /smart
mdadm /dev/md0 --fail /dev/sda1
list-disks /sys /data /smart
poweroff -f
"""
DEVICES = ("nvme,serial=GOOD", "nvme,serial=DYING,smart_critical_warning=4", "ide-hd,serial=SPINNING")


class Host(unittest.TestCase):
    def test_smart_and_md(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="kt-disks-"))
        root, options = folder + "/root", []
        for name in ("bin", "dev", "proc", "sys", "lib64", "lib/modules"):
            os.makedirs(root + "/" + name)
        kernel.download(folder)
        kernel.copy_modules(folder + "/kernel", root, ("nvme", "ata_piix", "sd_mod", "raid1", "crc32c", "ext4"))
        for package, program in (("mdadm", "mdadm"), ("smartmontools", "smartctl")):
            subprocess.run(f"apt-get download -qq {package} && dpkg-deb -x {package}_*.deb tools", shell=True,
                           cwd=folder, check=True)
            kernel.copy_program(str(next(pathlib.Path(folder, "tools").glob("**/sbin/" + program))), root)
        kernel.copy_program(kernel.BUILD + "/list-disks", root)
        shutil.copy(shutil.which("busybox"), root + "/bin/")
        shutil.copy(kernel.ROOT + "/features/disks/kedge-smart.sh", root)
        for i, device in enumerate(DEVICES):
            image = pathlib.Path(folder, "disk%d" % i)
            image.write_bytes(bytes(16 << 20))
            options += ["-drive", f"file={image},format=raw,if=none,id=d{i}", "-device", f"{device},drive=d{i}"]
        subprocess.run(["sfdisk", "-q", image], input=b",,\n", check=True)
        said = kernel.run(folder, INIT, *options)
        for line in (r"serial=GOOD volumes=1 state=1 temperature=\d", r"sda serial=SPINNING volumes=1 state=1",
                     r"serial=DYING volumes=0 state=4 .* critical warning 0x04", r"md0 .* state=1",
                     r"md0 .* it lacks 1 of its 2 disks", r"serial=SPINNING .* has failed in the array md0"):
            self.assertRegex(said, line)


if __name__ == "__main__":
    harness.main()
