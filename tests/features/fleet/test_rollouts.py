#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Rollouts to stand-in guests: restarts, windows, reverts and values; and a fleet of mixed releases."""
import json
import time

import fleets
import harness
import previous_release
import stand_ins
import test_fleet
from stand_ins import disk, effects, text_of


def till(name="till", **fields):
    return stand_ins.vm(name, disks=[disk("root", replicas=1)], **fields)


def rollout(*documents, name="r", **fields):
    return {"kind": "fleet-rollout", "name": name, "soak": "1s", "documents": text_of(*documents), **fields}


def site(name, **fields):
    return {"kind": "fleet-site", "name": name, "ring": 1 if name == "a" else 2, **fields}


def enrol(hub, name, cluster):
    cluster.command(1, "fleet", "enrol", "--role", "admin", "-", text=fleets.token(hub, name), timeout=90)
    hub.apply(1, text_of(site(name)))


class Case(test_fleet.HubCase):
    nodes = 1

    def apply(self, *documents, wait=False, check=True):
        return self.c.command(1, "apply", "-f", "-", *["--wait"] * wait, text=text_of(*documents), check=check,
                              timeout=240)

    def wait_reason(self, text):
        def found():
            (status,) = self.c.kedge(1, "fleet", "status")["rollouts"]
            if text not in status["reason"]:
                raise KeyError(status)
            return status
        return self.c.wait_for(found, 60, text, poll=0.2)


class Rings(Case):
    slow = True

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.a, cls.b = (cls.enterClassContext(stand_ins.Cluster(1, name="site-" + name)) for name in "ab")
        enrol(cls.cluster, "a", cls.a)
        enrol(cls.cluster, "b", cls.b)

    def tearDown(self):
        self.c.command(1, "fleet-rollout", "rm", "r", check=False)

    def test_a_bad_change_restarts_in_the_window_and_is_reverted(self):
        self.assertIn("cannot revert", self.apply(rollout(till(), revert=True), check=False).stderr)
        self.apply(rollout(till(), till("next")), wait=True)
        untouched = [self.a.qemus("next")[0].pid, self.b.qemus("till")[0].pid]
        closed = time.strftime("%a Europe/Berlin", time.gmtime(time.time() + 3 * 86400))
        check = {"check": {"type": "agent", "interval": "1s", "failures": 1000}}
        bad = rollout(till(cpu="baseline", ha=check), till("next", cpu="baseline"), restart=True, window=closed)
        plans = json.loads(self.c.command(1, "fleet", "plan", "-f", "-", "--json", text=text_of(bad)).stdout)["sites"]
        self.assertEqual([effects(p["plan"]) for p in plans], [{("restart", "till"), ("restart", "next")}] * 2)
        self.apply(bad)
        self.assertTrue(self.wait_reason("restart (cpu); the window opens at")["next_window"])
        self.apply({**bad, "paused": True}, site("a", window="00:00-24:00"))
        self.c.holds_for(lambda: self.a.argument("till", "-cpu") == "host", 4, "a paused rollout restarts nothing")
        self.apply(bad)
        self.assertEqual(self.wait_reason("vm till: waiting for ha.check")["ring"], 1)
        self.assertEqual(self.a.argument("till", "-cpu"), "baseline")
        self.c.command(1, "fleet", "revert", "r", "--wait", timeout=240)
        self.assertEqual(self.a.argument("till", "-cpu"), "host")
        self.assertEqual([self.a.qemus("next")[0].pid, self.b.qemus("till")[0].pid], untouched)

    def test_values_and_secrets_go_through_the_rings(self):
        def values(first, second):
            return site("a", values={"m": first, "cert": long}), site("b", values={"m": second, "cert": long})

        def has_secret(value):
            document = {"kind": "secret", "name": "s", "value": value + long}
            return "unchanged" in self.b.apply(1, text_of(document), True, "--dry-run").stdout

        long, secret = "abc\n" * 1024, {"kind": "secret", "name": "pin", "value": "hush1"}
        r = rollout(till("off", run=False, memory="${values.m}"),
                    {"kind": "secret", "name": "s", "value": "${values.pin}${values.cert}"}, secrets=["pin"])
        self.apply(*values("32m", "32m"), secret, r, wait=True)
        self.assertTrue(has_secret("hush1"))
        self.assertNotIn("hush", self.c.command(1, "get", "fleet-rollout").stdout)
        self.assertIn("has stopped: site a", self.apply(*values("1m", "64m"), r, wait=True, check=False).stderr)
        self.assertEqual(self.b.vm(1, "off")["memory_bytes"], 32 << 20)
        self.apply(*values("64m", "64m"), r, wait=True)
        self.assertEqual(self.b.vm(1, "off")["memory_bytes"], 64 << 20)
        self.apply({**secret, "value": "hush2"}, r, wait=True)
        self.assertTrue(has_secret("hush2"))

    def test_mistakes_are_reported(self):
        self.assertIn("unknown placeholder", self.apply(rollout(till(description="${value.x}")), check=False).stderr)
        warnings = self.apply(rollout(
            till(**{"cloud-init": {"user-data": "u"}}), {"kind": "file", "name": "u", "text": "packages: []"},
            {"kind": "web-server", "name": "default", "private-key": "x", "certificate": "${values.c}"},
            **{"site-labels": {"example.com/region": "none"}}),
            wait=True).stderr
        for text in ("#cloud-config", "use the field secrets", "no enrolled site"):
            self.assertIn(text, warnings)
        self.apply(rollout(till("both", run=False)))
        self.addCleanup(self.c.command, 1, "fleet-rollout", "rm", "rival")
        self.assertIn("rollout r defines vm both differently",
                      self.apply(rollout(till("both", run=False, vcpus=2), name="rival"), wait=True,
                                 check=False).stderr)
        self.c.command(1, "fleet-rollout", "rm", "r")
        self.wait_rollout(name="rival", state="complete")


class MixedReleases(Case):
    slow = True
    step_needs = (previous_release.STEP,)

    def test_an_old_site_an_old_hub_and_their_upgrade(self):
        old = self.enterContext(previous_release.Cluster(1, "old"))
        enrol(self.c, "a", old)
        enrol(old, "b", self.c)
        document = till(run=False, description="${values.text}")
        old.apply(1, text_of(site("b", values={"text": "down"}), rollout(document)), True, "--wait")
        self.assertEqual(self.c.vm(1, "till")["description"], "down")
        self.apply(site("a", values={"text": "up"}), rollout(document, restart=True), wait=True)
        self.assertEqual(old.vm(1, "till")["description"], "up")
        old.kill_node(1)
        old.node(1).bin = harness.BUILD
        old.start(1)
        self.apply(site("a", values={"text": "x" * 100}))
        old.wait_for(lambda: old.vm(1, "till")["description"] == "x" * 100, 90, "the upgraded site gets the value")
        self.wait_rollout(name="r", state="complete", passed=1)
        old.command(1, "wait", "fleet-rollout", "r")


if __name__ == "__main__":
    harness.main()
