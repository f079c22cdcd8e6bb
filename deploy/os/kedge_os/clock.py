# SPDX-License-Identifier: Apache-2.0
"""The installer shows and corrects the time, because certificates depend on it before NTP can."""
import datetime
import zoneinfo

from . import host
from .host import Failure

FORMAT = "%Y-%m-%d %H:%M"


def now(zone: str) -> str:
    return datetime.datetime.now(zoneinfo.ZoneInfo(zone)).strftime(FORMAT)


def correct(text: str, zone: str) -> None:
    try:
        moment = datetime.datetime.strptime(text, FORMAT).replace(tzinfo=zoneinfo.ZoneInfo(zone))
    except ValueError:
        raise Failure(f"the time is invalid: use the form {now(zone)}") from None
    host.run("date", f"--set=@{moment.timestamp():.0f}")
    host.run("hwclock", "--systohc", "--utc", "--noadjfile")
