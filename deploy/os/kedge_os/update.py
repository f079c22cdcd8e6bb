# SPDX-License-Identifier: Apache-2.0
"""The back end of host updates, on systemd-sysupdate and systemd-boot's boot counting.

A download fills the spare slot, and stages its kernel outside the EFI partition. Only install() changes what boots.
An entry named kedge_VERSION+LEFT-DONE.efi is on trial; systemd removes the counter once check_boot() has passed.
"""
import json
import re
import sys
from pathlib import Path

from . import host
from .host import Failure

URL = "/etc/kedge-os/update-url"
STAGED = "/var/lib/kedge-os/kernels"
AVAILABLE = "/var/lib/kedge-os/available"
EXPECTED = "/var/lib/kedge-os/accel"  # of the hypervisor, before the update
ENTRIES = "/efi/EFI/Linux"
TRIES = 3  # a power cut uses one
LEASE_S = 60
BOOT_S = 600
STEADY_S = 20
PARTITION = "Type=partition\nPath=auto\nReadOnly=yes\n"
TRANSFERS = {"kedge_@v_@u.verity": PARTITION + "MatchPartitionType=root-verity\nMatchPattern=verity_@v",
             "kedge_@v_@u.root": PARTITION + "MatchPartitionType=root\nMatchPattern=kedge_@v",
             "kedge_@v.efi": f"Type=regular-file\nPath={STAGED}\nMatchPattern=kedge_@v.efi"}


def sysupdate(*words: str) -> str:
    url = host.read(URL).replace("%", "%%")
    for number, (source, target) in enumerate(TRANSFERS.items()):
        host.write(f"/run/sysupdate.d/{number}.transfer",
                   f"[Transfer]\nProtectVersion=%A\nVerify=yes\n[Source]\nType=url-file\nPath={url}\n"
                   f"MatchPattern={source}\n[Target]\nInstancesMax=2\n{target}\n")
    done = host.attempt("/usr/lib/systemd/systemd-sysupdate", *words)
    if done.returncode == 0:
        return done.stdout
    sys.stderr.write(done.stderr)
    if re.search("DOWNLOAD INVALID|Failed to retrieve signature", done.stderr):
        raise Failure("the update has no valid signature or checksum: publish it again, signed with the image's key")
    raise Failure(f"cannot download the update: check {host.read(URL)} and the journal")


def is_newer(version: str, than: str) -> bool:
    return version != than and host.succeeds("systemd-analyze", "compare-versions", version, "gt", than)


def entries() -> dict[str, tuple[Path, str]]:
    """By version: the file and its remaining tries, which are empty once it is confirmed."""
    return {found[1]: (file, found[2] or "") for file in host.path(ENTRIES).iterdir()
            if (found := re.fullmatch(r"kedge_([^+]+)(?:\+(\d+)(?:-\d+)?)?\.efi", file.name))}


def is_on_trial() -> bool:
    return any(left for version, (_, left) in entries().items() if version == host.version())


def awaiting_reboot() -> list[str]:
    return [version for version, (_, left) in entries().items() if left != "0" and is_newer(version, host.version())]


def is_offered(version: str) -> bool:
    return bool(json.loads(sysupdate("--json=short", "list", version))["available"])


def refresh() -> list[str]:
    """Returns all known versions. One that was downloaded stays known after its withdrawal."""
    versions: list[str] = json.loads(sysupdate("--json=short", "list"))["all"]
    host.write(AVAILABLE, next((v for v in versions if is_newer(v, host.version()) and is_offered(v)), ""))
    return versions


def status() -> dict[str, str]:
    running, available = host.version(), host.read(AVAILABLE)
    return {"version": running, "available": available if is_newer(available, running) else running, "pending": "0",
            "reboot": "yes" if awaiting_reboot() else "no"}


def is_staged(version: str) -> bool:
    """sysupdate completes the kernel last. A version that has failed may be damaged, so it is fetched again."""
    entry = entries().get(version)
    return host.path(f"{STAGED}/kedge_{version}.efi").exists() and not (entry and entry[1] == "0")


def is_needed(version: str) -> bool:
    running = host.version()
    if version == running:
        return False
    if not is_newer(version, running):
        raise Failure(f"version {version} is older than the running {running}: name a newer one, with its revision")
    if is_on_trial():
        raise Failure(f"version {running} is still on trial and needs the other slot: wait for kedge-os-boot-check")
    return True


def download(version: str) -> None:
    if not is_needed(version):
        return
    if version not in refresh() or not is_offered(version):
        raise Failure(f"version {version} is not offered: publish it at {host.read(URL)}")
    if is_staged(version):
        return
    for directory in map(host.path, (ENTRIES, STAGED)):  # no kernel may outlive its root
        for file in directory.glob("kedge_*"):
            if file.name != f"kedge_{host.version()}.efi":
                file.unlink()
        host.sync(directory)
    sysupdate("--instances-max=1", "vacuum")
    sysupdate("update", version)


def record_accel() -> str:
    node = host.leased_node(host.status())
    if not node:
        return "the node has no lease"
    host.write(EXPECTED, node["accel"] or "")
    return ""


def install(version: str) -> None:
    if not is_needed(version) or version in awaiting_reboot():
        return
    if not is_staged(version):
        download(version)
    if host.is_member() and (problem := host.settle(record_accel, LEASE_S, 0)):
        raise Failure(f"version {version} could not pass its trial, because {problem}: see kedge status")
    host.write(f"{ENTRIES}/kedge_{version}+{TRIES}.efi", host.path(f"{STAGED}/kedge_{version}.efi").read_bytes())


def find_problem() -> str:
    """Only what a new version can break. Other alerts of the cluster must not cause a fallback."""
    unit = "kedged.service" if host.is_member() else "multi-user.target"
    state = host.attempt("systemctl", "is-active", unit).stdout.strip()
    if state == "failed":  # systemd has stopped restarting it
        raise Failure(f"{unit} has failed: see journalctl -u {unit}")
    if state != "active":
        return f"{unit} has not started"
    if not host.is_member():
        return ""
    node, expected = host.leased_node(host.status()), host.read(EXPECTED)
    if not node:
        return "the node has no lease"
    if not node["engine"]:
        return "the volume engine is unresponsive"
    if expected and node["accel"] not in (expected, "kvm"):
        return f"the hypervisor no longer offers {expected}"
    return ""


def check_boot() -> None:
    if problem := host.settle(find_problem, BOOT_S, STEADY_S):
        raise Failure(f"version {host.version()} failed its trial, because {problem}: see journalctl -u kedged")


def confirm(version: str) -> None:
    if version != host.version():
        raise Failure(f"the node runs {host.version()} instead of {version}: see journalctl -u kedge-os-boot-check")
    if is_on_trial():
        host.run("systemctl", "start", "systemd-bless-boot.service")  # waits for check_boot()
