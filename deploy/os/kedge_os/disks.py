# SPDX-License-Identifier: Apache-2.0
"""Decides which disk may be erased, and partitions it."""
import contextlib
import dataclasses
import enum
import json
import os
import uuid

from . import host
from .host import Failure, Record

ESP, DATA = "kedge-esp", "kedge-data"
LOADER = "/EFI/systemd/systemd-bootx64.efi"
ROOT = "/dev/mapper/root"
LAYOUT = "/run/kedge-os/repart"
SIZE_MIN = 16 << 30
BOOT_DRIVERS = "/usr/share/kedge-os/boot-drivers"


class Installation(enum.Enum):
    NONE = "no Kedge"
    INTERRUPTED = "an interrupted installation of Kedge"
    BOOTABLE = "Kedge"
    DAMAGED = "a Kedge node that cannot boot"


@dataclasses.dataclass(frozen=True)
class Disk:
    path: str
    size: int
    model: str
    serial: str
    partitions: dict[str, str]  # devices by label
    holds_root: bool
    is_read_only: bool
    content: list[str] = dataclasses.field(compare=False)  # the types of its file systems and the like
    mappings: list[str] = dataclasses.field(compare=False)  # of the device mapper; each precedes those below it

    def is_blank(self) -> bool:
        return not host.run("wipefs", "--no-act", "--noheadings", self.path).strip()

    def has_files(self, label: str, options: str, *patterns: str) -> bool:
        with host.mounted(self.partitions[label], label, options) as directory:
            return all(list(host.path(directory).glob(pattern)) for pattern in patterns)

    def installation(self) -> Installation:
        """Only the installer has written to an interrupted one: the first boot creates /var/log."""
        if DATA not in self.partitions:
            return Installation.NONE
        with contextlib.suppress(Failure, KeyError, OSError):
            if self.has_files(ESP, "ro", "EFI/Linux/kedge_*.efi", LOADER.lstrip("/")):
                return Installation.BOOTABLE
        with contextlib.suppress(Failure, OSError):
            if not any(self.has_files(DATA, "ro,norecovery", name) for name in ("log", "lib/kedge")):
                return Installation.INTERRUPTED
        return Installation.DAMAGED

    def missing_drivers(self) -> list[str]:
        """The modules between the system bus and the disk that are neither built in nor in the initrd."""
        device = host.path("/sys/block/" + os.path.basename(self.path)).resolve()
        modules = [(parent / "driver/module").resolve() for parent in device.parents]
        return sorted({m.name for m in modules if (m / "initstate").exists()} - set(host.read(BOOT_DRIVERS).split()))

    def __str__(self) -> str:
        return f"{self.path} ({self.size / 2**30:.0f} GiB, {self.model or 'no model'}, serial {self.serial or 'none'})"


def stack(device: Record) -> list[Record]:
    """@device and all that is built on it, from the top down."""
    return [*(above for child in device.get("children", []) for above in stack(child)), device]


def describe(disk: Record) -> Disk:
    paths = [device["path"] for device in stack(disk)]
    return Disk(disk["path"], disk["size"], (disk["model"] or "").strip(), (disk["serial"] or "").strip(),
                {part["partlabel"]: part["path"] for part in disk.get("children", [])}, ROOT in paths,
                bool(disk.get("ro")), sorted({device["fstype"] for device in stack(disk) if device.get("fstype")}),
                [os.path.basename(path) for path in dict.fromkeys(paths) if path.startswith("/dev/mapper/")])


def scan() -> list[Disk]:
    host.run("udevadm", "settle")
    found = host.run("lsblk", "--json", "--bytes", "-o", "NAME,PATH,TYPE,SIZE,MODEL,SERIAL,PARTLABEL,FSTYPE,RO")
    return [describe(d) for d in json.loads(found)["blockdevices"] if d["type"] == "disk" and d["size"]]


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
    if disk.is_read_only:
        raise Failure(f"disk {disk} is read-only: name another disk")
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
    found = disk.installation()
    if found in (Installation.BOOTABLE, Installation.DAMAGED):  # a stick that was left in must never wipe a node
        raise Failure(f"disk {disk} has {found.value}, which a seed file never overwrites: to erase it, answer the "
                      "questions")
    if found == Installation.NONE and not disk.is_blank():
        if not erase:
            raise Failure(f"disk {disk} is not blank: set erase: true to destroy its data")
        if name != disk.serial and not name.startswith(("/dev/disk/by-id/", "/dev/disk/by-path/")):
            raise Failure(f"disk {name} is not blank, and this name can denote another disk at each boot: "
                          "use its serial number, /dev/disk/by-id or /dev/disk/by-path")
    return disk


def repart(disk: Disk, dry_run: str) -> None:
    host.run("systemd-repart", "--empty=force", "--dry-run=" + dry_run, "--seed=random", "--definitions=" + LAYOUT,
             disk.path)


def check_stick() -> None:
    """The kernel compares each block with the root hash."""
    if not host.succeeds("dd", "if=" + ROOT, "of=/dev/null", "bs=4M"):
        raise Failure("the stick is damaged: write it again, or use another one")


def release(disk: Disk) -> None:
    """The kernel accepts a new partition table only for a disk that nothing uses."""
    for name in disk.mappings:
        if not host.succeeds("dmsetup", "remove", "--retry", name):
            raise Failure(f"disk {disk} is in use by {name}: unmount that, or reboot")
    host.run("udevadm", "settle")
    try:
        os.close(os.open(host.path(disk.path), os.O_RDONLY | os.O_EXCL))
    except OSError as error:
        raise Failure(f"disk {disk} cannot be opened ({error.strerror}): unmount it, or reboot") from None


def prepare(disk: Disk, stick: Disk, root_hash: str, esp_uuid: str) -> None:
    """Tries all that partition() needs, and writes to no disk."""
    root, verity = "kedge_" + host.version(), "verity_" + host.version()

    def fixed(kind: str, label: str, size: str, *more: str) -> list[str]:
        return ["Type=" + kind, "Label=" + label, "SizeMinBytes=" + size, "SizeMaxBytes=" + size, *more]

    def copy(source: str, half: str) -> list[str]:
        return ["CopyBlocks=" + stick.partitions[source], f"UUID={uuid.UUID(half)}", "ReadOnly=yes"]

    layout = [fixed("esp", ESP, "1G", "Format=vfat", "UUID=" + esp_uuid),
              fixed("root", root, "2G", *copy("installer-root", root_hash[:32])),
              fixed("root-verity", verity, "32M", *copy("installer-verity", root_hash[32:])),
              fixed("root", "_empty", "2G"),
              fixed("root-verity", "_empty", "32M"),
              ["Type=linux-generic", "Label=" + DATA, "Format=xfs"]]
    for number, settings in enumerate(layout):
        host.write(f"{LAYOUT}/{number}.conf", "\n".join(["[Partition]", *settings, ""]))
    check_stick()
    current = next((d for d in scan() if d == disk), None)
    if not current:
        raise Failure(f"disk {disk} was removed or replaced: start again")
    release(current)
    repart(disk, "yes")


def partition(disk: Disk, root_hash: str) -> dict[str, str]:
    """Erases the prepared @disk, and copies the running version to its first slot. Returns its partitions."""
    root, verity = "kedge_" + host.version(), "verity_" + host.version()
    repart(disk, "no")
    host.run("udevadm", "wait", "--timeout=120", "--settle", "/dev/disk/by-partlabel/" + DATA)
    partitions = next(d.partitions for d in scan() if d.path == disk.path)
    if not host.succeeds("veritysetup", "verify", partitions[root], partitions[verity], root_hash):
        raise Failure(f"the copy on {disk} is damaged: replace the disk")
    return partitions
