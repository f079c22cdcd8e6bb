#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kedge-disks on disks with real LVM and md devices, on Debian's kernel in an emulated machine."""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2] / name) for name in ("", "cluster", "features/os")]
import harness  # noqa: E402
import kernel  # noqa: E402
import lvm_disk  # noqa: E402
import rpc  # noqa: E402

ANY_ID = "X" * 16
INIT = kernel.INIT.split("for test in")[0] + r"""
until [ -b /dev/vdf ]; do sleep 1; done
mkdir -p /var/lib/kedge /run/kedge-host /mnt /etc/lvm
echo 'activation { udev_sync = 0 udev_rules = 0 monitoring = 0 }' >/etc/lvm/lvm.conf
echo 'global { thin_check_executable = "" }' >>/etc/lvm/lvm.conf
ln -s lvm /bin/pvs
export DM_DISABLE_UDEV=1
ask() { kedge-disks | tr -c ' -~' '|' | sed 's/||*/|/g'; }
try() { # CASE REQUEST DISK
    id=$(ask </list | sed -n "s/.*|id|\([0-9a-f]*\)|name|$3|.*/\1/p")
    echo "$1: $(cat /$2.0 >/request; printf %s "$id" >>/request; cat /$2.1 >>/request; ask </request)"
}
erase() { # CASE DISK
    try "$1 begins" erase "$2"
    echo "$1 ends: $(grep pools/p /proc/mounts) $(tr -c ' -~' '|' </run/kedge-host/disks)"
    umount /var/lib/kedge/pools/p && rmdir /var/lib/kedge/pools/p && : >/etc/fstab
}

lvm vgchange -ay pve
lvm lvcreate -qy -T -L 16M --poolmetadatasize 4M pve/data -V 16M -n vm-100-disk-0
mkfs.ext4 -q -L guest /dev/pve/vm-100-disk-0
try consent create vda
try thin preview vda
mount /dev/pve/vm-100-disk-0 /mnt; try mounted erase vda
touch /mnt/kedge.conf; umount /mnt; try kedge erase vda
wipefs -qa /dev/pve/vm-100-disk-0
exec 7</dev/pve/root; try open erase vda; exec 7<&-
erase proxmox vda

lvm vgcreate -q my-host /dev/vdb /dev/vdc; lvm lvcreate -qy -L 16M -n root my-host /dev/vdb
mkfs.ext4 -q /dev/my-host/root; mount /dev/my-host/root /mnt; try spare erase vdc; umount /mnt
lvm vgchange -an my-host
echo /dev/mapper/my--host-root /srv ext4 noauto >/etc/fstab; try fstab erase vdc; : >/etc/fstab
erase inactive vdb
echo 0 2048 linear /dev/vdc 0 | dmsetup create own; try foreign erase vdc; dmsetup remove own
erase partial vdc

mdadm --create /dev/md0 --run --assume-clean --metadata 1.0 --level 1 --raid-devices 2 /dev/vdd /dev/vde
lvm vgcreate -q ceph /dev/md0; lvm lvcreate -qy -L 16M -n osd ceph
mkswap /dev/ceph/osd; swapon /dev/ceph/osd; try swap erase vdd; swapoff /dev/ceph/osd
erase mirror vdd
mdadm --incremental /dev/vde; echo "holders: $(ls /sys/block/vde/holders)"
erase member vde
erase signatures vdf
poweroff -f
"""
EXPECTED = (r"consent: .*vda is not blank",
            r"thin: .*pve-vm--100--disk--0\) is deactivated.*ext4 'guest'.*is formatted",
            r"mounted: .*vda has vda3, which is part of dm-.*which is mounted at /mnt",
            r"kedge: .*has Kedge's data", r"open: .*which is open in",
            r"spare: .*vdc belongs to the volume group my-host, whose dm-\d is mounted at /mnt",
            r"fstab: .*vdc belongs to the volume group my-host, which is in /etc/fstab",
            r"foreign: .*vdc is part of dm-\d; choose", r"swap: .*vdd is part of md0, .*is swap space", r"holders: md",
            *(f"{case} ends: /dev/vd{disk} .*done" for case, disk in (
                ("proxmox", "a"), ("inactive", "b"), ("partial", "c"), ("mirror", "d"), ("member", "e"),
                ("signatures", "f"))))


def write_requests(root):
    pathlib.Path(root, "list").write_bytes(rpc.pack({"verb": "list"}))
    for name in ("create", "preview", "erase"):
        request = rpc.pack({"verb": "create", "dry_run": name == "preview", "params": {
            "disk": ANY_ID, "pool": "p", "filesystem": "ext4", "erase": name != "create"}})
        for i, part in enumerate(request.split(ANY_ID.encode())):
            pathlib.Path(root, f"{name}.{i}").write_bytes(part)


def write_signatures(image):
    """Partitions with the first bytes of BitLocker, LUKS and Ceph. The last two are in an extended one."""
    subprocess.run(["sfdisk", "-q", image], input=b",8M,7\n,,E\n,8M\n,8M\n", check=True)
    with open(image, "r+b") as disk:
        for mib, magic in ((1, b"\xeb\x52\x90-FVE-FS-"), (10, b"LUKS\xba\xbe\0\1"), (19, b"bluestore block device")):
            disk.seek(mib << 20)
            disk.write(magic)


class Host(unittest.TestCase):
    def test_idle_disks_become_pools_and_used_ones_are_refused(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="kt-disks-"))
        root, options = folder + "/root", []
        for name in ("bin", "dev", "proc", "sys", "lib64", "lib/modules"):
            os.makedirs(root + "/" + name)
        kernel.download(folder)
        kernel.copy_modules(folder + "/kernel", root, ("virtio_pci", "virtio_blk", "raid1", "crc32c", "ext4",
                                                       "dm-thin-pool"))
        subprocess.run("apt-get download -qq mdadm lvm2 dmsetup libdevmapper1.02.1 libdevmapper-event1.02.1 "
                       "$(apt-cache depends lvm2 | grep -o 'libaio.*\\|libedit.*'); "
                       "for file in *.deb; do dpkg-deb -x $file tools; done", shell=True, cwd=folder, check=True)
        tools = pathlib.Path(folder, "tools")
        os.environ["LD_LIBRARY_PATH"] = ":".join(map(str, tools.glob("**/lib/*-linux-gnu")))
        for program in (*(next(tools.glob("**/sbin/" + name)) for name in ("mdadm", "lvm", "dmsetup")),
                        *map(shutil.which, ("wipefs", "mkfs.ext4")), kernel.BUILD + "/kedge-disks"):
            kernel.copy_program(str(program), root)
        shutil.copy(shutil.which("busybox"), root + "/bin/")
        write_requests(root)
        for i in range(6):
            image = f"{folder}/disk{i}"
            subprocess.run(["truncate", "-s", "64M", image], check=True)
            options += ["-drive", f"file={image},format=raw,if=virtio,cache=unsafe"]
        lvm_disk.write(folder + "/disk0", 128 << 20)
        write_signatures(image)
        said = kernel.run(folder, INIT, *options)
        self.assertEqual([line for line in EXPECTED if not re.search(line, said)], [], said)


if __name__ == "__main__":
    harness.main()
