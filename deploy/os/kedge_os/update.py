# SPDX-License-Identifier: Apache-2.0
"""The back end of host updates, on systemd-sysupdate and systemd-boot's boot counting.

A download fills the spare slot, and stages its kernel outside the EFI partition. Only install() changes what boots.
An entry named kedge_VERSION+LEFT-DONE.efi is on trial; systemd removes the counter once check_boot() has passed.
The loader starts the newest entry that has tries left, or else the newest of all. A return therefore retires the newer
entry as kedge_VERSION+0.efi, which still starts if the older one fails its trial.
"""
import contextlib
import functools
import json
import re
import shutil
from pathlib import Path
from typing import NamedTuple

from . import host, update_list, update_site
from .host import Failure
from .update_list import PARTS, Files

URL = "/etc/kedge-os/update-url"
STAGED = "/var/lib/kedge-os/kernels"
AVAILABLE = "/var/lib/kedge-os/available"
OFFERED = "/var/lib/kedge-os/offered.json"  # the result of the last check
INCOMING = "/var/lib/kedge-os/incoming"  # files for sysupdate; a partial download stays for the next try
EXPECTED = "/var/lib/kedge-os/accel"  # of the hypervisor, before the update
LEFT_AT = "/var/lib/kedge-os/level"  # VERSION=LEVEL: the feature level at which it was last updated
DPKG_STATUS = "/var/lib/dpkg/status"
ENTRIES = "/efi/EFI/Linux"
TRIES = 3  # a power cut uses one
CONFIRMED, UNTRIED, RETIRED = "", f"+{TRIES}", "+0"
LEASE_S = 60
BOOT_S = 600
STEADY_S = 20
PARTITION = "Type=partition\nPath=auto\nReadOnly=yes\n"
TRANSFERS = {"kedge_@v_@u.verity": PARTITION + "MatchPartitionType=root-verity\nMatchPattern=verity_@v",
             "kedge_@v_@u.root": PARTITION + "MatchPartitionType=root\nMatchPattern=kedge_@v",
             "kedge_@v.efi": f"Type=regular-file\nPath={STAGED}\nMatchPattern=kedge_@v.efi"}


class Source(NamedTuple):
    files: Files
    read: update_list.Reader
    is_at_hub: bool


def sysupdate(*words: str) -> None:
    for number, (source, target) in enumerate(TRANSFERS.items()):
        host.write(f"/run/sysupdate.d/{number}.transfer",
                   f"[Transfer]\nProtectVersion=%A\n[Source]\nType=regular-file\nPath={INCOMING}\n"
                   f"MatchPattern={source}\n[Target]\nInstancesMax=2\n{target}\n")
    host.run("/usr/lib/systemd/systemd-sysupdate", *words)


def is_newer(version: str, than: str) -> bool:
    return version != than and host.succeeds("systemd-analyze", "compare-versions", version, "gt", than)


def release_of(version: str) -> str:
    return version.partition("-")[0]


def newest(versions: list[str]) -> str:
    return functools.reduce(lambda best, version: version if is_newer(version, best) else best, versions)


# ---- boot entries ----

def entry(version: str, counter: str) -> str:
    return f"{ENTRIES}/kedge_{version}{counter}.efi"


def counters() -> dict[str, str]:
    """Of the entries, by version."""
    return {found[1]: found[2] or CONFIRMED for file in host.path(ENTRIES).iterdir()
            if (found := re.fullmatch(r"kedge_([^+]+)(\+\d+(?:-\d+)?)?\.efi", file.name))}


def set_counter(version: str, counter: str) -> None:
    file = host.path(entry(version, counters()[version])).replace(host.path(entry(version, counter)))
    host.sync(file)
    host.sync(file.parent)


def has_failed(counter: str) -> bool:
    return counter.startswith(RETIRED + "-")


def is_on_trial() -> bool:
    return counters().get(host.version(), CONFIRMED) not in (CONFIRMED, UNTRIED, RETIRED)


def awaits_reboot() -> bool:
    """Not if the running version was chosen in the boot menu."""
    usable = {version: counter for version, counter in counters().items() if not counter.startswith(RETIRED)}
    upcoming = newest(list(usable) or [host.version()])
    return upcoming != host.version() and usable[upcoming] == UNTRIED


def retire_newer(version: str) -> None:
    for other, counter in counters().items():
        if not counter.startswith(RETIRED) and is_newer(other, version):
            set_counter(other, RETIRED)


def keep_running() -> None:
    """Makes the running version the one that boots."""
    if counters().get(host.version()) == RETIRED:
        set_counter(host.version(), CONFIRMED)
    retire_newer(host.version())


def previous() -> str:
    """The older version in the other slot; empty if there is none."""
    return next((version for version, counter in counters().items()
                 if not has_failed(counter) and is_newer(host.version(), version)), "")


def left() -> str:
    """The newer version from which the node has returned or fallen back; empty if there is none."""
    return next((version for version, counter in counters().items()
                 if counter.startswith(RETIRED) and is_newer(version, host.version())), "")


def level_of(version: str) -> int:
    """A feature level that this older version is known to support."""
    if release_of(version) == release_of(host.version()):
        return 9999
    return int(host.setting(LEFT_AT, version) or 0)


# ---- offers ----

def offered() -> host.Record:
    record: host.Record = json.loads(host.read(OFFERED) or '{"versions": {}, "packages": {}}')
    return record


def tidy() -> None:
    """The site keeps a version's files while any node may need them."""
    name = host.setting(host.NODE_CONF, "name")
    running = {host.version() if node["name"] == name else node["version"]
               for node in update_site.ask("node", "versions").get("nodes", [])}
    if running:
        update_site.tidy([files for version, files in offered()["versions"].items()
                          if not all(running) or any(is_newer(version, other) for other in running)])


def load_offer(version: str, read: update_list.Reader, is_at_hub: bool) -> dict[str, Source]:
    return {version: Source(files, read, is_at_hub)} if (files := update_list.load(read).get(version)) else {}


def load_sources() -> dict[str, Source]:
    """The hub stands in for a server that fails. A site that was given a version from a directory needs neither."""
    found = {}
    if offer := update_site.find_offer():
        with contextlib.suppress(Failure):  # this node may trust other keys than the one that took the offer
            found = load_offer(*offer, False)
    read = update_list.reader_of(host.read(URL))
    try:
        return {version: Source(files, read, False) for version, files in update_list.load(read).items()} | found
    except Failure as failure:
        problem = str(failure)
    if update_site.has_hub():
        try:
            return load_offer(*update_site.ask_hub(), True) | found
        except Failure as failure:
            problem = f"{failure}; also {problem}"
    if not found:
        raise Failure(problem)
    return found


def refresh() -> None:
    found = load_sources()
    best, packages = newest([host.version(), *found]), {}
    if best != host.version():
        packages[best] = update_list.read_packages(found[best].read, found[best].files)
    host.write(OFFERED, json.dumps({"versions": {version: source.files for version, source in found.items()},
                                    "packages": packages,
                                    "at_hub": [version for version, source in found.items() if source.is_at_hub]}))
    host.write(AVAILABLE, best)
    tidy()


def list_builds() -> list[str]:
    """Of each release, the newest version that can be installed."""
    usable = [host.version(), *(version for version in offered()["versions"] if is_newer(version, host.version())),
              *filter(None, [previous()])]
    releases = dict.fromkeys(map(release_of, usable))
    return [newest([version for version in usable if release_of(version) == release]) for release in releases]


def count_changes(packages: str) -> int:
    """Of the packages other than Kedge in that list, those that the running image lacks in that version."""
    installed = set(re.findall(r"(?m)^Package: (\S+)\n(?:.+\n)*?Version: (\S+)", host.read(DPKG_STATUS)))
    return sum(name != "kedge" and (name, version) not in installed
               for name, version in re.findall(r"(?m)^([^\s:]+)\S*\t(\S+)", packages))


def status() -> dict[str, str]:
    running, before = host.version(), previous()
    available = newest([running, host.read(AVAILABLE) or running])
    packages = offered()["packages"].get(available)
    return {"version": running, "available": available,
            "pending": "0" if available == running else str(count_changes(packages)) if packages else "unknown",
            "reboot": "yes" if awaits_reboot() else "no", "image": "yes",
            "built": host.setting("/usr/lib/os-release", "IMAGE_BUILT").strip('"'),
            "builds": " ".join(list_builds()), "left": left(),
            "previous": before, "previous_level": str(level_of(before)) if before else ""}


def offer(directory: Path, version: str | None) -> str:
    """Gives all nodes a version from an update directory, by default the newest, and returns it."""
    versions = update_list.load(lambda name: (directory / name).read_bytes())
    version = version or newest([host.version(), *versions])
    if version not in versions or not is_newer(version, host.version()):
        raise Failure(f"{directory} has no such version that is newer than the running {host.version()}")
    update_site.add_offer(directory, version, versions[version])
    return version


# ---- the steps of an update ----

def is_staged(version: str) -> bool:
    """sysupdate completes the kernel last. A version that has failed may be damaged, so it is fetched again."""
    return host.path(f"{STAGED}/kedge_{version}.efi").exists() and not has_failed(counters().get(version, ""))


def check_target(version: str) -> None:
    running = host.version()
    if is_on_trial():
        raise Failure(f"version {running} is still on trial and needs the other slot: wait for kedge-os-boot-check")
    if is_newer(version, running):
        return
    if version != previous():
        raise Failure(f"version {version} is older than the running {running}, and not in the other slot")
    level = update_site.level() if host.is_member() else -1
    if level == 0:
        raise Failure("the cluster's feature level is unknown: see kedge status")
    if level > level_of(version):
        raise Failure(f"version {version} does not support the cluster's feature level {level}: "
                      "the rollback window has ended")


def receive_file(url: str, name: str, digest: str, file: Path) -> None:
    """From the site's copy if that is intact, and otherwise from the server."""
    if update_site.stored(digest).exists():
        shutil.copyfile(update_site.stored(digest), file)
        if update_list.has_digest(file, digest):
            return
        file.unlink()
        if url == update_site.HUB:
            raise Failure(f"this node's copy of the update is damaged: delete {update_site.stored(digest)}, "
                          "and restart kedged")
    file.touch()
    if not update_list.has_digest(file, digest):
        update_list.complete(url, name, file)
        if not update_list.has_digest(file, digest):
            file.unlink()
            raise Failure(f"{name} has the wrong checksum: publish it again")


def receive(version: str, files: Files, directory: Path) -> None:
    """The copies are verified where only root can change them."""
    url = update_site.HUB if version in offered().get("at_hub", []) else host.read(URL)
    if host.is_member() and (update_site.can_download(url) or update_site.stored(files["root"][1]).exists()):
        update_site.download(url, files)
    directory.mkdir(0o700, exist_ok=True)
    for file in directory.iterdir():
        if file.name not in dict(files.values()):
            file.unlink()
    for name, digest in (files[part] for part in PARTS):
        receive_file(url, name, digest, directory / name)


def fill_slot(version: str) -> None:
    keep_running()
    own = {f"kedge_{host.version()}{counter}.efi" for counter in (CONFIRMED, UNTRIED)}
    for directory in map(host.path, (ENTRIES, STAGED)):  # no kernel may outlive its root
        for file in directory.glob("kedge_*"):
            if file.name not in own:
                file.unlink()
        host.sync(directory)
    sysupdate("--instances-max=1", "vacuum")
    sysupdate("update", version)


def download(version: str) -> None:
    if version == host.version():
        return
    check_target(version)
    if version == previous():
        return
    if version not in offered()["versions"]:
        refresh()
    if not (files := offered()["versions"].get(version)):
        raise Failure(f"version {version} is not offered: publish it at {update_list.without_login(host.read(URL))}")
    if is_staged(version):
        return
    with contextlib.suppress(update_site.Cancelled):
        receive(version, files, host.path(INCOMING))
        try:
            fill_slot(version)
        finally:
            shutil.rmtree(host.path(INCOMING))


def record_accel() -> str:
    node = host.leased_node(host.status())
    if not node:
        return "the node has no lease"
    host.write(EXPECTED, node["accel"] or "")
    return ""


def install(version: str) -> None:
    if version == host.version():
        keep_running()
        return
    check_target(version)
    is_return = version == previous()
    if not is_return and not is_staged(version):
        download(version)
    if host.is_member() and (problem := host.settle(record_accel, LEASE_S, 0)):
        raise Failure(f"version {version} could not pass its trial, because {problem}: see kedge status")
    if not is_return:
        host.write(LEFT_AT, f"{host.version()}={update_site.level()}\n")
    if version in counters():
        set_counter(version, UNTRIED)
    else:
        host.write(entry(version, UNTRIED), host.path(f"{STAGED}/kedge_{version}.efi").read_bytes())
    retire_newer(version)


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
    keep_running()
    tidy()
