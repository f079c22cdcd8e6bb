# SPDX-License-Identifier: Apache-2.0
"""Keeps the names of interfaces, which udev derives from PCI bus numbers that any new card can shift.

The LAN settings, second links and uplinks all use these names. A .link file for each MAC address would race with a
new interface for the name.
"""
import re

from . import host

KNOWN = "/etc/kedge-os/interfaces"


def named_by_position() -> dict[str, str]:
    """Without those that an administrator has named, that udev has not named yet, or that share a MAC address."""
    present = host.interfaces()
    return {name: mac for name, mac in present.items()
            if re.match(r"en[opsP]\d", name) and list(present.values()).count(mac) == 1}


def spare_name(mac: str) -> str:
    return "nic" + mac.replace(":", "")


def rename(old: str, new: str) -> None:
    host.attempt("ip", "link", "property", "del", "dev", new, "altname", new)
    print(f"Renaming {old} to {new}.", host.attempt("ip", "link", "set", "dev", old, "name", new).stderr.strip())


def restore() -> None:
    """Runs at boot, before a bond changes MAC addresses. A new interface takes over the name of an absent one."""
    host.attempt("udevadm", "settle", "--timeout=30")
    known = dict(re.findall(r"(?m)^(\S+) (\S+)$", host.read(KNOWN)))
    present = named_by_position()
    moved = {name: mac for name, mac in known.items() if mac in present.values() and present.get(name) != mac}
    for name, mac in present.items():
        if name in moved or mac in moved.values():
            rename(name, spare_name(mac))
    for name, mac in moved.items():
        rename(spare_name(mac), name)
    new = {name: mac for name, mac in present.items() if name not in moved and mac not in known.values()}
    if new:
        host.write(KNOWN, "".join(f"{name} {mac}\n" for name, mac in (known | new).items()))
