# SPDX-License-Identifier: Apache-2.0
"""The host's time zone, which guests with `clock: local` follow."""
import difflib
import re

from . import host
from .host import Failure

ZONES = "/usr/share/zoneinfo"
DEFAULT = "UTC"


def checked(name: str) -> str:
    """Not by the zone's file: the machine that checks a seed file may have aliases that the image lacks."""
    if name in (DEFAULT, "Etc/UTC"):
        return name
    known = re.findall(r"(?m)^\w\w\t\S+\t(\S+)", host.read(ZONES + "/zone.tab"))
    if not known:
        raise Failure("time-zone cannot be checked on this machine: install the package tzdata")
    if name not in known:
        example = next(iter(difflib.get_close_matches(name.title(), known)), "Europe/Berlin")
        raise Failure(f"time-zone {name!r} is unknown: use UTC or a name from {ZONES}/zone.tab, such as {example}")
    return name


def install(name: str, root: str) -> None:
    """A link, so that the zone's rules come from the running image."""
    host.path(root + "/etc/localtime").symlink_to(f"{ZONES}/{name}")
