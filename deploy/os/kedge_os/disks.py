# SPDX-License-Identifier: Apache-2.0
"""Decides which disk may be erased, and partitions it."""
import dataclasses
import json
import os
import uuid

from . import host
from .host import Failure, Record

DATA = "kedge-data"
SIZE_MIN = 16 << 30
BOOT_DRIVERS = "/usr/share/kedge-os/boot-drivers"


@dataclasses.dataclass(frozen=True)
class Disk:
    path: str
    size: int
    model: str
    serial: str
    partitions: dict[str, str]  # devices by label
    holds_root: bool

    def is_blank(self) -> bool:
        return not host.run("wipefs", "--no-act", "--noheadings", self.path).strip()

    def missing_drivers(self) -> list[str]:
        """The modules between the system bus and the disk that are neither built in nor in the initrd."""
        device = host.path("/sys/block/" + os.path.basename(self.path)).resolve()
        modules = [(parent / "driver/module").resolve() for parent in device.parents]
        return sorted({m.name for m in modules if (m / "initstate").exists()} - set(host.read(BOOT_DRIVERS).split()))

    def __str__(self) -> str:
        return f"{self.path} ({self.size / 2**30:.0f} GiB, {self.model or 'no model'}, serial {self.serial or 'none'})"


def holds_root(device: Record) -> bool:
    return device["path"] == "/dev/mapper/root" or any(map(holds_root, device.get("children", [])))


def scan() -> list[Disk]:
    host.run("udevadm", "settle")
    found = json.loads(host.run("lsblk", "--json", "--bytes", "-o", "NAME,PATH,TYPE,SIZE,MODEL,SERIAL,PARTLABEL"))
    return [Disk(d["path"], d["size"], (d["model"] or "").strip(), (d["serial"] or "").strip(),
                 {part["partlabel"]: part["path"] for part in d.get("children", [])}, holds_root(d))
            for d in found["blockdevices"] if d["type"] == "disk" and d["size"]]


def select(disks: list[Disk], name: str) -> Disk:
    """@name is a serial number or a device. There is no default and no pattern."""
    device = os.path.realpath(host.path(name))
    found = [d for d in disks if name and (name == d.serial or device == str(host.path(d.path)))]
    if len(found) != 1:
        raise Failure(f"disk '{name}' matches {len(found)} disks: name one of "
                      + ", ".join(str(d) for d in disks if not d.holds_root))
    disk = found[0]
    if disk.holds_root:
        raise Failure(f"disk {disk} holds the installer: name another disk")
    if disk.size < SIZE_MIN:
        raise Failure(f"disk {disk} is too small: use one with at least {SIZE_MIN >> 30} GiB")
    if missing := disk.missing_drivers():
        raise Failure(f"this image cannot boot from disk {disk}: name another disk, or build the image with "
                      "--drivers " + ",".join(missing))
    for other in disks:
        if other != disk and DATA in other.partitions:  # its root could have the same UUID
            raise Failure(f"disk {other} has another Kedge installation: install on it, or remove it")
    return disk


def select_unattended(disks: list[Disk], name: str, erase: bool) -> Disk:
    disk = select(disks, name)
    if DATA in disk.partitions:  # a stick that was left in must not wipe the node at its next boot
        raise Failure(f"Kedge is already installed on {disk}: remove the stick and reboot. "
                      "If that installation was interrupted, answer the questions")
    if not disk.is_blank():
        if not erase:
            raise Failure(f"disk {disk} is not blank: set erase: true to destroy its data")
        if name != disk.serial and not name.startswith(("/dev/disk/by-id/", "/dev/disk/by-path/")):
            raise Failure(f"disk {name} is not blank, and this name can denote another disk at each boot: "
                          "use its serial number, /dev/disk/by-id or /dev/disk/by-path")
    return disk


def partition(disk: Disk, stick: Disk, root_hash: str) -> dict[str, str]:
    """Erases @disk, and copies the running version to its first slot. Returns its partitions."""
    root, verity = "kedge_" + host.version(), "verity_" + host.version()

    def fixed(kind: str, label: str, size: str, *more: str) -> list[str]:
        return ["Type=" + kind, "Label=" + label, "SizeMinBytes=" + size, "SizeMaxBytes=" + size, *more]

    def copy(source: str, half: str) -> list[str]:
        return ["CopyBlocks=" + stick.partitions[source], f"UUID={uuid.UUID(half)}", "ReadOnly=yes"]

    layout = [fixed("esp", "kedge-esp", "1G", "Format=vfat"),
              fixed("root", root, "2G", *copy("installer-root", root_hash[:32])),
              fixed("root-verity", verity, "32M", *copy("installer-verity", root_hash[32:])),
              fixed("root", "_empty", "2G"),
              fixed("root-verity", "_empty", "32M"),
              ["Type=linux-generic", "Label=" + DATA, "Format=xfs"]]
    for number, settings in enumerate(layout):
        host.write(f"/run/kedge-os/repart/{number}.conf", "\n".join(["[Partition]", *settings, ""]))
    host.run("systemd-repart", "--empty=force", "--dry-run=no", "--seed=random", "--definitions=/run/kedge-os/repart",
             disk.path)
    host.run("udevadm", "wait", "--timeout=120", "--settle", "/dev/disk/by-partlabel/" + DATA)
    partitions = next(d.partitions for d in scan() if d.path == disk.path)
    if not host.succeeds("veritysetup", "verify", partitions[root], partitions[verity], root_hash):
        raise Failure(f"the copy on {disk} is damaged: write the stick again, or replace the disk")
    return partitions
