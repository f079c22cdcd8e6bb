#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a successor reads: all definitions, notes, and the old values of changes. One node; no guest runs."""
import pathlib

import harness
from stand_ins import text_of

TILL = {"kind": "vm", "name": "till", "memory": "128MiB", "run": False, "networks": [],
        "disks": [{"name": "root", "size": "4MiB", "replicas": 1}]}
HOOK = {"kind": "notification", "name": "hook", "url": "https://127.0.0.1:1/", "delay": "24h"}
KEY = {"kind": "secret", "name": "key", "value": "MARKER"}


class Successor(harness.ClusterCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = c = harness.NoGuests(1, name=cls.__name__)
        c.wait_for(c.has_room, 60, "the node has reported its disk")
        c.apply(1, text_of(TILL, HOOK, KEY))

    def test_all_definitions(self) -> None:
        c, path = self.c, pathlib.Path(self.c.root, "site.yaml")
        text = c.command(1, "get", "all").stdout
        for kind in ("vm", "secret", "notification"):
            self.assertIn(c.command(1, "get", kind).stdout, text)
        self.assertNotIn("MARKER", text)
        path.write_text(text, "utf-8")
        self.assertEqual(c.command(1, "diff", "-f", str(path)).returncode, 0)

        c.command(1, "cert", "issue", "vera", "--role", "viewer", "--output", c.root + "/vera.kedge")
        done = c.command(1, "get", "all", "--context", c.root + "/vera.kedge")
        self.assertIn("name: till", done.stdout)
        self.assertNotIn("name: hook", done.stdout)
        self.assertRegex(done.stderr, "cannot read .*notification")

    def test_notes(self) -> None:
        c = self.c
        c.command(1, "vm", "set", "till", "notes=-", text="Call Anna.\nThen Bob.\n")
        self.assertRegex(c.command(1, "get", "vm", "till").stdout, r"Call Anna\.(\n  |\\n)Then Bob")
        self.assertNotIn("Anna", str(c.status()) + c.command(1, "events").stdout)
        self.assertIn("4096", c.command(1, "vm", "set", "till", "notes=" + "x" * 4097, check=False).stderr)

    def test_old_values(self) -> None:
        c = self.c
        c.apply(1, text_of({**TILL, "memory": "256MiB", "description": "MARKER", "labels": {"a": "MARKER"},
                            "disks": [{"name": "root", "size": "8MiB", "replicas": 1}]},
                           {**HOOK, "delay": "23h"}, {**KEY, "value": "MARKER2"}))
        events = c.command(1, "events").stdout
        for text in ("; memory: 128MiB -> 256MiB", "size: 4MiB -> 8MiB", "changed fields: delay\n"):
            self.assertIn(text, events)
        self.assertNotIn("MARKER", events)


if __name__ == "__main__":
    harness.main()
