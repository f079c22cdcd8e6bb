# SPDX-License-Identifier: Apache-2.0
"""Makes the firmware start the installed disk, even if it prefers the installer's stick."""
import re

from . import disks, host
from .host import Failure

LABEL = "Kedge"


def find_entry(esp_uuid: str) -> str:
    found = re.search(rf"(?mi)^Boot([\da-f]{{4}})\*.*HD\(\d+,GPT,{esp_uuid},", host.run("efibootmgr", "--verbose"))
    return found[1] if found else ""


def boot_next(disk: disks.Disk) -> None:
    """Once. Some firmware drops the entries of the operating system, so a missing one is created again."""
    esp_uuid = host.run("lsblk", "-no", "PARTUUID", disk.partitions[disks.ESP]).strip()
    if not find_entry(esp_uuid):
        host.run("efibootmgr", "--create", "--disk", disk.path, "--part", "1", "--label", LABEL, "--loader",
                 disks.LOADER.replace("/", "\\"))
    entry = find_entry(esp_uuid)
    if not entry:
        raise Failure(f"the firmware keeps no boot entry for {disk}")
    host.run("efibootmgr", "--bootnext", entry)
