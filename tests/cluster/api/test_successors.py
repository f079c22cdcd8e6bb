#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A dry run with `replaces` says whether an object could be created again after its deletion."""
import unittest
from typing import Any

import harness
import web
from stand_ins import disk, vm

NIC = {"network": "plant", "address": "192.0.2.9", "mac": "52:54:00:00:00:09"}
APP = vm("app", run=False, networks=[NIC], disks=[disk("root"), disk("data")])
NETWORK = {"kind": "network", "name": "back", "managed": True, "subnet": "10.98.0.0/24"}
SECRET = {"kind": "secret", "name": "key", "value": "a"}
VOLUME = {"kind": "volume", "name": "app.stray", "size": "1MiB"}
ERASED = {"erased_volumes": ["app.root", "app.data"]}

# The predecessor, what its successor changes, the rest of `replaces`, and a part of the refusal.
VERDICTS: list[tuple[dict[str, Any], dict[str, Any], dict[str, Any], str | None]] = [
    (APP, {}, {}, None),
    (APP, {}, ERASED, None),
    (APP, {}, {"reuse_disks": True}, None),
    (APP, {"firmware": "uefi", "disks": [disk("data"), disk("other")]}, {}, None),
    (APP, {"name": "next", "disks": [{"name": "a", "volume": "app.root"}]}, {}, None),
    (APP, {"disks": [disk("root"), disk("stray")]}, {"reuse_disks": True}, None),
    (APP, {"disks": [disk("root"), disk("stray")]}, {}, "'app.stray' already exists"),
    (APP, {"disks": [{"name": "a", "volume": "app.root"}]}, ERASED, "'app.root' would not exist"),
    (APP, {"disks": [{"name": "a", "volume": "other.root"}]}, {}, "attached to VM 'other'"),
    (APP, {"disks": [disk("root", image="typo")]}, {}, "image 'typo' not found"),
    (APP, {"disks": [7]}, {}, "disk"),
    (APP, {"networks": [{"network": "typo"}]}, {}, "network not found"),
    (APP, {"name": "other"}, {}, "is in use"),
    (APP, {"name": "a b"}, {}, "invalid name"),
    (APP, {}, {"name": "absent"}, "not found"),
    (APP, {}, {"name": 1}, "needs a name"),
    (NETWORK, {}, {}, None),
    (NETWORK, {"subnet": "10.97.0.0/24"}, {}, "overlaps"),
    (SECRET, {"value": "b"}, {}, None),
    (SECRET, {"value": "(kept)"}, {}, "nothing is stored"),
    (VOLUME, {}, {}, None),
    (VOLUME, {"image": "typo"}, {}, "image 'typo' not found"),
]


class Verdicts(unittest.TestCase):
    def test_each_successor_is_judged_and_nothing_changes(self) -> None:
        def state() -> list[Any]:
            return [(each["name"], each["revision"]) for kind in ("vms", "volumes", "networks", "secrets")
                    for each in api.ok("GET", "/v1/" + kind)["resources"]]

        c = self.enterContext(harness.NoGuests(1, name="successors"))
        api = web.client(c)
        c.wait_for(c.has_room, 60, "the node has reported its disks")
        api.ok("POST", "/v1/apply", {"documents": [
            {"kind": "network", "name": "plant", "bridge": "absent0"}, APP, vm("other", run=False), SECRET, VOLUME,
            NETWORK, {**NETWORK, "name": "near", "subnet": "10.97.0.0/24"}]})
        before = state()
        for old, change, more, refusal in VERDICTS:
            with self.subTest(kind=old["kind"], change=change, more=more):
                response = api.request("POST", "/v1/apply", {
                    "documents": [old | change], "dry_run": True, "replaces": {"name": old["name"], **more}})
                if refusal:
                    self.assertIn(refusal, response.error["text"])
                else:
                    self.assertEqual((response.status, response.json.get("changes")), (200, []), response.json)
        real = api.request("POST", "/v1/apply", {"documents": [SECRET | {"value": "b"}], "replaces": {"name": "key"}})
        self.assertIn("dry_run", real.error["text"])
        self.assertEqual(state(), before)


if __name__ == "__main__":
    harness.main()
