#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Events belong to the ID of their object, and are selected by object and time. No guest runs."""
import datetime
import itertools
import json
import os
import pathlib
import subprocess
import time
from typing import Any
from unittest import mock

import harness
import test_project_names
import web
from test_project_names import DEADLINE, NEW, OLD, disks, vm

Json = dict[str, Any]
NOT_FOUND = 3


def events(c: harness.Cluster, *args: str) -> list[Json]:
    return c.kedge(1, "events", *args)["events"]


def texts(c: harness.Cluster, *args: str) -> list[str]:
    """Without their authors."""
    return [event["text"].split(" by ")[0] for event in events(c, *args)]


class Selection(test_project_names.Case):
    def uid(self, kind: str, name: str) -> int:
        return self.ok("admin", "resource.get", kind=kind, name=name)["uid"]

    def await_alert(self, subject: str) -> Json:
        return self.until(lambda: [e for e in events(self.c, subject) if e["kind"] == "alert"], "it has an alert")[0]

    def follow(self, *args: str) -> tuple[subprocess.Popen[bytes], pathlib.Path]:
        output = pathlib.Path(self.c.root, "followed")
        with output.open("wb") as file:
            process = self.enterContext(subprocess.Popen(
                [harness.BUILD + "/kedge", "--dir", self.c.node(1).dir, "--json", "events", "--follow", *args],
                stdout=file))
        self.addCleanup(process.kill)
        return process, output

    def test_a_reused_name_shows_only_the_present_object(self) -> None:
        c = self.c
        self.add_target()
        self.put(vm("web", OLD, disks=disks(OLD)), {"kind": "secret", "name": "web", "value": "x"})
        first = self.uid("vm", "web")
        self.assertEqual(first, self.uid("secret", "web"))
        self.await_disk("web.only-shop")
        self.finish(self.ok("admin", "backup.run", name="web", target="nas"))
        c.command(1, "vm", "isolate", "web", "--no-snapshot", check=False)
        self.assertEqual(self.await_alert("vm/web")["uid"], first)
        self.assertEqual(texts(c, "secret/web"), ["defined"])
        c.command(1, "vm", "reconnect", "web")
        self.delete("vm", "web")
        earlier = events(c, "vm/web")  # the alert may end between the two calls
        self.assertEqual(earlier, events(c, "vm", "web")[:len(earlier)])
        self.assertLessEqual({"defined", "isolated", "deleted"}, set(texts(c, "vm/web")))
        self.assertEqual({e["uid"] for e in events(c, "vm/web")}, {first})

        self.put(vm("web", NEW))
        (point,) = self.ok("admin", "backup.points", name="web")["points"]
        self.finish(self.ok("admin", "backup.destroy", target="nas", repository=point["repository"]))
        self.until(lambda: [e["kind"] for e in events(c) if e["uid"] == first].count("alert") == 2, "the alert ends")
        self.assertIn("backups on nas deleted", texts(c, "vm"))
        self.assertEqual([(e["uid"], e["project"]) for e in events(c, "vm/web")], [(self.uid("vm", "web"), NEW)])

        for who in OLD, NEW:
            self.assertEqual({e["project"] for e in self.ok(who, "events", kind="vm", name="web")["events"]}, {who})
        hidden, absent = (self.call(OLD, "events", kind="vm", name=name)[0] for name in ("only-lab", "only-bal"))
        self.assertEqual(str(hidden), str(absent).replace("bal", "lab"))
        self.assertEqual(hidden and hidden["symbol"], "not-found")

    def test_objects_without_a_definition_and_wrong_words(self) -> None:
        c, image = self.c, pathlib.Path(self.c.root, "image")
        image.write_bytes(b"x" * 4096)
        for _ in range(2):
            c.command(1, "image", "add", "base", str(image))
            self.assertEqual(texts(c, "image/base"), ["added"])
            c.command(1, "image", "rm", "base")
        self.assertEqual(texts(c, "image/base"), ["added", "removed"] * 2)
        self.assertIn("node joined", texts(c, "node", c.node(1).name)[0])
        self.assertEqual(events(c, "network/lan") + events(c, "vm-set") + events(c, "job"), [])
        for words, code in ((["vm/never"], NOT_FOUND), (["vm", "n" * 63], NOT_FOUND), (["only-lab"], NOT_FOUND),
                            (["vm/"], 2), (["/web"], 2), (["vm/a", "b"], 2), (["vm", "n" * 64], 2),
                            (["--since", "soon"], 2), (["--until", "2026-02-30"], 2), (["--since", ""], 2)):
            self.assertEqual(c.command(1, "events", *words, check=False).returncode, code, words)

    def test_paging_backwards(self) -> None:
        everything = self.ok("admin", "events", limit=1000)["events"]
        paged = everything[-1:]
        while page := self.ok("admin", "events", before=paged[0]["id"], limit=3)["events"]:
            self.assertLess(page[-1]["id"], paged[0]["id"])
            paged = page + paged
        self.assertEqual(paged, everything)

    def test_last_night_is_local(self) -> None:
        for first, last, hours in (("18:00", "08:00", 14), ("08:01", "08:00", 24 - 1 / 60), ("07:00", "08:00", 1)):
            started = time.time()
            with mock.patch.dict(os.environ, TZ="EAST-2"):
                selection = self.c.kedge(1, "events", "--since", first, "--until", last)["selection"]
            since, until = (datetime.datetime.fromisoformat(selection[key]).timestamp() for key in ("since", "until"))
            self.assertEqual((until % 86400, until - since), (6 * 3600, round(hours * 3600)))
            self.assertTrue(started - 86400 <= since <= time.time())
        self.assertEqual(self.c.command(1, "events", "--since", "25:00", check=False).returncode, 2)

    def test_a_stream_selects_too(self) -> None:
        stream = web.EventStream(web.client(self.c), "?kind=vm&name=only-lab")
        self.addCleanup(stream.close)
        for name in ("only-shop", "only-lab"):
            self.ok("admin", "vm.stop", name=name)
        self.assertEqual([event["object"] for event in itertools.islice(stream, 2)], ["only-lab"] * 2)

    def test_times_and_following(self) -> None:
        def followed() -> list[str]:
            return [json.loads(line)["text"].split(" by ")[0] for line in output.read_text("utf-8").splitlines()]

        c = self.c
        _, output = self.follow("vm/only-lab")
        self.until(lambda: followed() == ["defined"], "it shows the past")
        for name in ("only-shop", "only-lab"):
            self.ok("admin", "vm.stop", name=name)
        self.until(lambda: followed() == ["defined", "stopped"], "it shows a new event")
        stopped = events(c, "vm/only-lab")[-1]["time"]
        self.assertEqual(texts(c, "vm/only-lab", "--since", stopped), ["stopped"])
        self.assertEqual(texts(c, "vm/only-lab", "--until", stopped), ["defined"])
        self.assertEqual(texts(c, "vm/only-lab", "--before", stopped), ["defined"])
        self.assertEqual(texts(c, "vm/only-lab", "--limit", "1"), ["stopped"])
        for since in ("1h", stopped[:10], stopped[:16] + "Z", stopped[:19] + "+01:00"):
            self.assertEqual(texts(c, "vm/only-lab", "--since", since)[-1], "stopped")
        self.assertEqual(events(c, "--until", "1h"), [])
        self.assertIn("--limit", c.command(1, "events", "--since", "1h", "--limit", "2").stderr)

        self.delete("vm", "only-lab")
        self.put(vm("only-lab", NEW))
        self.until(lambda: followed()[-1] == "deleted", "it shows the end of its object")
        c.holds_for(lambda: followed()[-1] == "deleted", 1, "it ignores the successor")
        soon = datetime.datetime.fromtimestamp(time.time() + 1, datetime.UTC).isoformat()
        self.assertEqual(self.follow("vm/only-lab", "--until", soon)[0].wait(DEADLINE), 0)


if __name__ == "__main__":
    harness.main()
