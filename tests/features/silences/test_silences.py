#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A silenced alert stays visible, and is not sent. No guest runs."""
import http.server
import json
import os
import re
import shutil
import subprocess
import threading
from typing import Any

import harness
from stand_ins import text_of
from test_notifications import Hook

CODE = "secret-expires"
TERMS = ("--for", "1h", "--reason", "ordered")


def alert_of(c: Any, name: str) -> Any:
    return next((a for a in c.kedge(1, "alert", "ls")["alerts"] if (a["code"], a["object"]) == (CODE, name)), None)


def raise_alert(c: Any, name: str) -> None:
    """An expired secret, in use by a notification that never sends."""
    c.apply(1, text_of({"kind": "secret", "name": name, "value": "x", "expires": "2020-01-01"},
                       {"kind": "notification", "name": name, "url": "https://127.0.0.1:1/", "secret": name,
                        "delay": "24h"}))
    c.wait_for(lambda: alert_of(c, name), 30, "the alert is active")


class Case(harness.ClusterCase):
    def receiver(self) -> Any:
        hook: Any = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Hook)
        hook.posts, hook.status = [], 204
        threading.Thread(target=hook.serve_forever, daemon=True).start()
        self.addCleanup(hook.server_close)
        self.addCleanup(hook.shutdown)
        self.c.apply(1, json.dumps({"kind": "notification", "name": "hook", "delay": "0s",
                                    "url": "http://127.0.0.1:%d/" % hook.server_port}))
        self.addCleanup(self.c.command, 1, "notification", "rm", "hook")
        return hook.posts


class Silences(Case):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.NoGuests(1, name=cls.__name__)

    def silence(self, *args: str) -> Any:
        return self.c.command(1, "alert", "silence", CODE, *args, check=False)

    def context(self, name: str, *grant: str) -> tuple[str, str]:
        path = "%s/%s.kedge" % (self.c.root, name)
        self.c.command(1, "cert", "issue", name, *grant, "--output", path)
        return "--context", path

    def test_it_is_shown_but_not_sent_until_the_silence_expires(self) -> None:
        c, posts = self.c, self.receiver()

        def sent() -> set[str]:
            return {a["object"] for post in posts[-1:] for a in post["alerts"]}

        raise_alert(c, "known")
        c.wait_for(lambda: "known" in sent(), 60, "the alert is sent")
        c.command(1, "alert", "silence", CODE, "known", *TERMS)
        check = c.command(1, "status", "--check", check=False)
        self.assertIn(check.returncode, (1, 2))
        self.assertRegex(check.stdout, "silenced until .*: ordered")
        self.assertRegex(c.command(1, "events").stdout, "known +secret-expires silenced until .*: ordered")
        self.assertRegex(c.command(1, "alert", "ls").stdout, "secret-expires +known .* ordered")

        raise_alert(c, "other")
        c.wait_for(lambda: "other" in sent() and "known" not in sent(), 60, "only the other alert is sent")
        self.assertEqual(posts[-1]["silenced_count"], 1)
        self.assertRegex(c.command(1, "metrics").stdout, 'kedge_alert_silenced{.*object="known"')
        c.command(1, "alert", "silence", CODE, "known", "--for", "1s", "--reason", "arrived")
        c.wait_for(lambda: "known" in sent(), 60, "the alert has outlasted its silence")
        self.assertNotIn("known", [a["object"] for post in posts for a in post["resolved"]])
        self.assertEqual(c.kedge(1, "alert", "ls")["silences"], [])

    def test_refusals_and_rights(self) -> None:
        c = self.c
        raise_alert(c, "key")
        c.apply(1, "kind: project\nname: lab\n")
        stranger = self.context("stranger", "--role", "operator", "--project", "lab")
        for duration, reason in (("91d", "x"), ("0s", "x"), ("1h", " "), ("1h", "a\nb"), ("1h", "x" * 121)):
            self.assertEqual(self.silence("key", "--for", duration, "--reason", reason).returncode, 2)
        self.assertIn("not found", self.silence("nosuch", *TERMS).stderr)
        self.assertIn("not found", self.silence("key", *TERMS, *stranger).stderr)
        self.assertIn("denied", self.silence("key", *TERMS, *self.context("vera", "--role", "viewer")).stderr)
        self.assertIn("of key is silenced", self.silence("key", *TERMS, "--dry-run", "--json").stdout)
        self.assertNotIn("silence", alert_of(c, "key"))

        owner = self.context("otto", "--role", "operator", "--project", "default")
        c.command(1, "alert", "silence", CODE, "key", *TERMS, *owner)
        self.assertEqual(alert_of(c, "key")["silence"]["by"], "otto")
        self.assertEqual(c.kedge(1, "alert", "ls", *stranger)["silences"], [])
        self.assertIn("not found", c.command(1, "alert", "unsilence", CODE, *stranger, check=False).stderr)
        c.command(1, "alert", "unsilence", CODE, *owner)
        self.assertNotIn("silence", alert_of(c, "key"))
        c.wait_for(lambda: "object=key reason=ordered" in str(c.kedge(1, "audit", "ls")), 30, "it is audited")


class Escalation(Case):
    slow = True
    code = "disk-space-low"

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = c = harness.NoGuests(1, name=cls.__name__, form=False)
        os.makedirs(c.node(1).dir, exist_ok=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1G,mode=755", "none", c.node(1).dir], check=True)
        c.form()

    def leave_free(self, mib: int) -> None:
        path = self.c.node(1).dir
        size = shutil.disk_usage(path).used + (mib << 20)
        subprocess.run(["mount", "-o", "remount,size=%d" % size, path], check=True)

    def escalate(self, is_silenced: bool) -> None:
        c, posts = self.c, self.receiver()

        def sent() -> dict[str, str]:
            return {a["severity"]: a["since"] for post in posts[-1:] for a in post["alerts"] if a["code"] == self.code}

        self.leave_free(200)
        since = c.wait_for(lambda: sent().get("warning"), 90, "the warning is sent")
        if is_silenced:
            c.command(1, "alert", "silence", self.code, "n1", *TERMS)
            self.addCleanup(c.command, 1, "alert", "unsilence", self.code, check=False)
        self.leave_free(75)
        c.wait_for(lambda: "critical" in sent(), 90, "it is sent again")
        self.assertNotIn(self.code, [a["code"] for post in posts for a in post["resolved"]])
        self.assertEqual(sent(), {"critical": since})
        self.assertIn("now critical: node n1: disk is nearly full", c.command(1, "events", "node/n1").stdout)
        self.leave_free(1000)
        c.wait_for(lambda: not sent(), 90, "it ends")

    def test_a_warning(self) -> None:
        self.escalate(False)

    def test_it_follows_its_condition(self) -> None:
        c, posts = self.c, self.receiver()

        def sent() -> list[tuple[str, str]]:
            return [(a["severity"], a["text"]) for post in posts for a in post["alerts"] if a["code"] == self.code]

        def wait_sent(*severities: str) -> None:
            c.wait_for(lambda: tuple(severity for severity, _ in sent()) == severities, 90, str(severities), poll=0.3)

        self.leave_free(70)
        wait_sent("critical")
        c.wait_for(lambda: c.kedge(1, "notification", "show", "hook")["status"]["firing"], 30, "that is recorded")
        applied = c.status(1)["applied"]
        for mib in 200, 70, 220, 75:
            self.leave_free(mib)
            c.holds_for(lambda: len(sent()) == 1, 4, "a value that flaps causes no message")
        self.assertEqual(c.status(1)["applied"], applied, "nor an entry in the log")
        self.leave_free(200)
        wait_sent("critical", "warning")
        self.assertIn("now a warning: node n1", c.command(1, "events", "node/n1").stdout)

        self.leave_free(150)
        c.wait_for(lambda: re.search(r"\b1[45]\d\b", c.alerts_with(self.code)[0]["text"]), 30, "the text changes")
        raise_alert(c, "other")
        wait_sent("critical", "warning", "warning")
        self.assertRegex(sent()[-1][1], r"\b1[45]\d\b")
        self.leave_free(70)
        wait_sent("critical", "warning", "warning", "critical")
        self.leave_free(1000)
        c.command(1, "notification", "rm", "other")
        c.wait_for(lambda: posts[-1]["status"] == "resolved", 90, "both end")

    def test_a_silenced_warning(self) -> None:
        self.escalate(True)


class NewLeader(Case):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.NoGuests(3, name=cls.__name__)

    def test_it_keeps_the_silence(self) -> None:
        c, posts = self.c, self.receiver()

        def named(key: str) -> set[str]:
            return {a["object"] for post in posts for a in post[key]}

        raise_alert(c, "known")
        c.wait_for(lambda: "known" in named("alerts"), 60, "the alert is sent")
        c.command(1, "alert", "silence", CODE, "known", *TERMS)
        old = c.wait_for(c.leader, 30, "there is a leader")
        c.kill_node(old)
        posts.clear()
        c.wait_for(lambda: any(post.get("silenced_count") and post["alerts"] for post in posts), 90,
                   "the new leader reports the failure")
        self.assertNotIn("known", named("alerts") | named("resolved"))
        c.start(old)
        c.wait_formed()
        c.command(1, "alert", "unsilence", CODE)
        c.wait_for(lambda: "known" in named("alerts"), 60, "the alert is sent again")


if __name__ == "__main__":
    harness.main()
