# SPDX-License-Identifier: Apache-2.0
"""A site without guests that backs up to directories, and the empty cluster that replaces it."""
import contextlib
import pathlib
import sys
import unittest
from typing import Any

import harness
import test_rebuild

sys.path.insert(0, harness.ROOT + "/tests/features/second_site")
import two_sites  # noqa: E402

KEY = "a-key-for-this-test-only-0123456789"
CONFIGURATION = "site:configuration"


def run(c: harness.Cluster, *args: str) -> str:
    return str(c.command(1, *args, timeout=300).stdout)


class Site:
    """Its VMs are stopped, and each disk is a volume that keeps its name in every VM but the one that created it."""

    def __init__(self, c: harness.Cluster) -> None:
        test_rebuild.wait_ready(c)
        self.c = c
        self.vms: dict[str, list[str]] = {}  # the volumes of each
        self.labels: dict[str, dict[str, str]] = {}

    def apply(self, *documents: dict[str, Any]) -> None:
        self.c.wait_for(lambda: two_sites.apply(self.c, *documents) or True, 30, "the documents are accepted")

    def target(self, name: str) -> dict[str, str]:
        path = pathlib.Path(self.c.root, name)
        path.mkdir(exist_ok=True)
        return {"kind": "backup-target", "name": name, "type": "directory", "path": str(path), "key": KEY}

    def define(self, vm: str, *volumes: str) -> None:
        """Creates those volumes that are named after the VM."""
        disks = [{"name": volume.split(".")[1], "size": "1MiB"} if volume.startswith(vm + ".")
                 else {"name": volume.replace(".", "-"), "volume": volume} for volume in volumes]
        self.apply({"kind": "vm", "name": vm, "memory": "64MiB", "run": False, "disks": disks,
                    "labels": self.labels.get(vm, {})})
        self.vms[vm] = list(volumes)

    def holder(self, volume: str) -> str | None:
        return next((vm for vm, volumes in self.vms.items() if volume in volumes), None)

    def move(self, volume: str, to: str | None) -> None:
        if vm := self.holder(volume):
            self.define(vm, *(other for other in self.vms[vm] if other != volume))
        if to:
            self.define(to, *self.vms[to], volume)

    def write(self, volume: str, text: str) -> None:
        """A disk leaves its VM meanwhile, because only a free volume can be exported."""
        vm = self.holder(volume)
        before = self.vms[vm] if vm else []
        self.move(volume, None)
        self.c.wait_for(lambda: run(self.c, "volume", "export", volume, "--node", "n1", "--wait"), 30, "it is exported")
        two_sites.stamp(self.c, volume, text)
        run(self.c, "volume", "unexport", volume)
        if vm:
            self.define(vm, *before)

    def back_up(self, target: str, *subjects: str) -> None:
        for subject in subjects:
            run(self.c, "backup", "run", subject, "--target", target)


def replace(case: unittest.TestCase, site: Site, target: dict[str, str],
            make: type[harness.Cluster] = harness.NoGuests) -> harness.Cluster:
    """Ends `site`, and returns a new cluster that has only `target`."""
    site.c.kill_node(1)
    new = Site(case.enterContext(make(1, name="rebuilt")))
    new.apply(target)
    return new.c


def contents(c: harness.Cluster) -> dict[str, str]:
    return {name: two_sites.stamp_of(c, name) for name in two_sites.volumes(c)}


def check_secret(c: harness.Cluster, name: str, value: str) -> None:
    """Waits, because a node's database file lags behind its state."""
    def is_stored() -> bool:
        with contextlib.suppress(TypeError):  # no row yet
            return bool(two_sites.has_secret(c, name, value))
        return False

    c.wait_for(is_stored, 30, f"the secret {name} is '{value}'")
