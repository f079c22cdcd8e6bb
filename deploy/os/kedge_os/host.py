# SPDX-License-Identifier: Apache-2.0
"""Access to the machine: its files, its programs and its Kedge node."""
import contextlib
import json
import os
import subprocess
import time
from pathlib import Path
from typing import Any, Callable, Iterator

ROOT = Path("/")
NODE_CONF = "/var/lib/kedge/kedge.conf"
POLL_S = 5
Record = dict[str, Any]


class Failure(Exception):
    """An error for the user: object, cause and remedy."""


def path(name: str) -> Path:
    return ROOT / name.lstrip("/")


def read(name: str) -> str:
    """Empty if the file is missing, or if sysfs has no value."""
    try:
        return path(name).read_text().strip()
    except OSError:
        return ""


def sync(file: Path) -> None:
    fd = os.open(file, os.O_RDONLY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def write(name: str, content: str | bytes, mode: int = 0o644) -> None:
    """Atomic and durable."""
    file = path(name)
    file.parent.mkdir(parents=True, exist_ok=True)
    partial = file.with_name(file.name + ".partial")
    partial.touch(mode)
    partial.write_bytes(content.encode() if isinstance(content, str) else content)
    sync(partial)
    partial.replace(file)
    sync(file)  # FAT keeps a file's size and location in its directory entry
    sync(file.parent)


def attempt(*argv: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(argv, input=stdin, capture_output=True, text=True, errors="replace", check=False)


def succeeds(*argv: str) -> bool:
    return attempt(*argv).returncode == 0


def run(*argv: str, stdin: str = "") -> str:
    done = attempt(*argv, stdin=stdin)
    if done.returncode != 0:
        raise Failure(f"{os.path.basename(argv[0])} failed: " + "\n".join(done.stderr.strip().splitlines()[-8:]))
    return done.stdout


@contextlib.contextmanager
def mounted(device: str, name: str, options: str) -> Iterator[str]:
    directory = "/run/kedge-os/" + name
    path(directory).mkdir(parents=True, exist_ok=True)
    run("mount", "-o", options, device, directory)
    try:
        yield directory
    finally:
        run("umount", directory)


def setting(name: str, key: str) -> str:
    """From a file of KEY=VALUE lines."""
    pairs = (line.partition("=") for line in read(name).splitlines())
    return next((value.strip() for left, _, value in pairs if left.strip() == key), "")


def version() -> str:
    return setting("/usr/lib/os-release", "IMAGE_VERSION")


def interfaces() -> dict[str, str]:
    """The physical interfaces and their MAC addresses."""
    names = sorted(device.parent.name for device in path("/sys/class/net").glob("*/device"))
    return {name: read(f"/sys/class/net/{name}/address") for name in names}


def is_member() -> bool:
    return path(NODE_CONF).exists()


def status() -> Record:
    """The leader's view of the cluster. Empty without a quorum."""
    answer: Record = json.loads(attempt("kedge", "status", "--json").stdout or "{}")
    return answer if answer.get("quorum") and not answer.get("stale") else {}


def leased_node(view: Record) -> Record:
    """This node in @view. Empty if it has no lease."""
    name = setting(NODE_CONF, "name")
    return next((n for n in view.get("nodes", []) if n["name"] == name and n["state"] in ("up", "draining")), {})


def settle(find_problem: Callable[[], str], timeout_s: int, steady_s: int) -> str:
    """Waits until there has been no problem for @steady_s. Returns a problem that exists after @timeout_s."""
    began = last_problem = time.monotonic()
    while True:
        problem, now = find_problem(), time.monotonic()
        if problem:
            last_problem = now
            if now - began >= timeout_s:
                return problem
        elif now - last_problem >= steady_s:
            return ""
        time.sleep(POLL_S)
