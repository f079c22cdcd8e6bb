# SPDX-License-Identifier: Apache-2.0
"""Brings the files of an update to a site once. They are images of the cluster until every node runs the version.

Each node defines the same image sources, so one job downloads a file, and the other nodes copy it. The cluster is not
trusted with the content: a node compares its copy with the signed list.
"""
import base64
import json
import os
import time
from pathlib import Path

from . import host, update_list
from .host import Failure, Record
from .update_list import PARTS, Files

PREFIX = "host-image-"
OFFER = PREFIX + "list"  # the signed list that came with files from a directory
OFFER_MAGIC = b"kedge-os offer\n"
HUB, HUB_PREFIX = "hub://", "fleet-update-"  # the URL and the names of what `kedge fleet offer` has stored
STORE = "/var/lib/kedge/images"
POLL_S = 2


class Cancelled(Exception):
    """The host update no longer waits for this download."""


def ask(*words: str) -> Record:
    """Empty if the cluster does not respond."""
    done = host.attempt("kedge", *words, "--json")
    answer: Record = json.loads(done.stdout) if done.returncode == 0 and done.stdout else {}
    return answer


def level() -> int:
    """0 if it is unknown."""
    return int(json.loads(host.attempt("kedge", "status", "--stale", "--json").stdout or "{}").get("level", 0))


def count_hosts() -> int:
    return max(1, len(ask("node", "versions").get("nodes", [])))


def name_of(digest: str) -> str:
    return PREFIX + digest[:16]


def stored(digest: str) -> Path:
    return host.path(f"{STORE}/{digest}")


def own_images() -> dict[str, str]:
    """Their digests by name."""
    return {i["name"]: i["digest"] for i in ask("image", "ls").get("images", []) if i["name"].startswith(PREFIX)}


def own_sources() -> dict[str, Record]:
    """Their status by name."""
    return {s["name"]: s["status"] for s in ask("image-source", "ls").get("resources", [])
            if s["name"].startswith(PREFIX)}


def can_download(url: str) -> bool:
    """An image source takes no password, a job no proxy from the environment, and kedged must respond."""
    if url == HUB:
        return True
    if os.environ.keys() & {"http_proxy", "https_proxy"} and not update_list.job_setting("proxy"):
        return False
    return url == update_list.without_login(url) and level() > 0


def report(progress: str) -> None:
    """kedged shows it in the update's status."""
    if file := os.environ.get("KEDGE_PROGRESS"):
        Path(file).write_text(f"progress={progress}\n")


def end_if_cancelled() -> None:
    updates = ask("host-update", "ls").get("resources") if "KEDGE_PROGRESS" in os.environ else None
    states = {update["status"]["state"] for update in updates or []}
    if updates is None or "downloading" in states:
        return
    if states <= {"done", "failed"}:
        remove([name for name, status in own_sources().items() if status["state"] != "ready"], [])
    raise Cancelled


def is_left_out(digest: str) -> bool:
    """An image has enough copies without a node that has joined later."""
    image = ask("image", "show", name_of(digest))
    return bool(image) and host.setting(host.NODE_CONF, "name") not in image["nodes"] and \
        len(image["nodes"]) >= image["copies_wanted"] and not stored(digest).exists()


def request(url: str, missing: list[tuple[str, str]]) -> str:
    """Returns what this node waits for."""
    sources, images = own_sources(), own_images()
    awaited = [(name, digest) for name, digest in missing if digest not in images.values()]
    for digest in (digest for _, digest in missing if digest in images.values() and is_left_out(digest)):
        if name_of(digest) not in sources:
            raise Failure(f"image {name_of(digest)} has no copy for this node: remove it, and offer the update again")
        remove([name_of(digest)], [])
    for name, digest in awaited:
        status = sources.get(name_of(digest))
        if status is None:
            address = HUB + HUB_PREFIX + digest[:16] if url == HUB else f"{url.rstrip('/')}/{name}"
            source = {"kind": "image-source", "name": name_of(digest), "url": address,
                      "sha256": digest, "copies": count_hosts(), "description": "for a host update"}
            host.run("kedge", "apply", "-f", "-", stdin=json.dumps(source))
        elif status["state"] == "failed":
            raise Failure(f"cannot download the update's .{name.rpartition('.')[2]} file: {status['error']}")
    statuses = [sources[name_of(digest)] for _, digest in awaited if name_of(digest) in sources]
    active = [status for status in statuses if status["state"] == "downloading"] or statuses or [{}]
    return str(active[0].get("reason") or ("" if awaited else "copying it from another node"))


def download(url: str, files: Files) -> None:
    """Returns when this node stores the files."""
    while missing := [files[part] for part in PARTS if not stored(files[part][1]).exists()]:
        end_if_cancelled()
        report(request(url, missing))
        time.sleep(POLL_S)
    report("writing the spare slot")


def remove(sources: list[str], images: list[str]) -> None:
    """Another node may be doing the same, and the next check tries again."""
    for name in sources:
        host.attempt("kedge", "image-source", "rm", name)
    for name in images:
        host.attempt("kedge", "image", "rm", name)


def tidy(wanted: list[Files]) -> None:
    """Removes all other files, and failed downloads so that they can begin again."""
    keep = {name_of(digest) for files in wanted for _, digest in files.values()}
    sources, images = own_sources(), own_images()
    if OFFER in images and not stored(images[OFFER]).exists():
        return  # this node was away, and cannot know yet what the offer needs
    if keep & (images.keys() - sources.keys()):
        keep.add(OFFER)
    remove([name for name, status in sources.items() if name not in keep or status["state"] == "failed"],
           [name for name in images if name not in keep and name not in sources])


def add_offer(directory: Path, version: str, files: Files) -> None:
    small = [update_list.SUMS, update_list.SIGNATURE, *(files[part][0] for part in files.keys() - PARTS)]
    offer = {name: base64.b64encode((directory / name).read_bytes()).decode() for name in small}
    present, copies = own_images(), str(count_hosts())
    for name, digest in (files[part] for part in PARTS):
        if name_of(digest) not in present or name_of(digest) in own_sources():
            remove([name_of(digest)], [])
            host.run("kedge", "image", "add", name_of(digest), str(directory / name), "--sha256", digest,
                     "--copies", copies)
    remove([], [OFFER])
    host.run("kedge", "image", "add", OFFER, "-", "--copies", copies,
             stdin=OFFER_MAGIC.decode() + json.dumps({"version": version, "files": offer}))


def open_offer(content: bytes) -> tuple[str, update_list.Reader] | None:
    """Its version and its directory."""
    try:
        offer = json.loads(content)
        files = {name: base64.b64decode(text) for name, text in offer["files"].items()}
        return str(offer["version"]), lambda name: files.get(name, b"")
    except (ValueError, LookupError, TypeError, AttributeError):
        return None


def find_offer() -> tuple[str, update_list.Reader] | None:
    """What add_offer() has stored."""
    digest = own_images().get(OFFER)
    if not digest or not stored(digest).exists():
        return None
    with stored(digest).open("rb") as file:
        return open_offer(file.read(4 * update_list.SMALL_BYTES_MAX).removeprefix(OFFER_MAGIC))


def has_hub() -> bool:
    return bool(ask("fleet-link", "ls").get("resources"))


def ask_hub() -> tuple[str, update_list.Reader]:
    done = host.attempt("kedge", "fleet", "offered", "--json")
    if done.returncode != 0 or not (offer := open_offer(done.stdout.encode())):
        raise Failure(done.stderr.strip().rpartition("\n")[2].removeprefix("kedge: ") or "the hub's offer is invalid")
    return offer
