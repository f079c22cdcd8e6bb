# SPDX-License-Identifier: Apache-2.0
"""Keeps the names of interfaces, which udev derives from PCI bus numbers that any new card can shift.

The LAN settings, second links and uplinks all use these names. A .link file for each MAC address would race with a
new interface for the name.
"""
import re

from . import host

KNOWN = "/etc/kedge-os/interfaces"  # NAME MAC, and the name that udev gave it last, if that differs
LINKS = "/run/systemd/network"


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
    """Runs at boot, before a bond changes MAC addresses. A new interface in an absent one's place gets its name."""
    host.attempt("udevadm", "settle", "--timeout=30")
    present, known, places = named_by_position(), {}, {}
    for name, mac, place in re.findall(r"(?m)^(\S+) (\S+) ?(\S*)$", host.read(KNOWN)):
        known[name], places[name] = mac, place or name
    for name, place in places.items():
        if known[name] not in present.values() and place in present and present[place] not in known.values():
            known[name] = present[place]
    moved = {name: mac for name, mac in known.items() if mac in present.values() and present.get(name) != mac}
    for name, mac in present.items():
        if name in moved or mac in moved.values():
            rename(name, spare_name(mac))
    for name, mac in moved.items():
        rename(spare_name(mac), name)
        # For a driver that is loaded again.
        host.write(f"{LINKS}/10-kedge-{name}.link", f"[Match]\nPermanentMACAddress={mac}\n[Link]\nName={name}\n")
    known |= {name: mac for name, mac in present.items() if name not in moved and mac not in known.values()}
    places |= {name: place for place, mac in present.items() for name in known if known[name] == mac}
    text = "\n".join(f"{name} {mac} {places[name]}".removesuffix(" " + name) for name, mac in known.items())
    if text != host.read(KNOWN):
        host.write(KNOWN, text + "\n")
