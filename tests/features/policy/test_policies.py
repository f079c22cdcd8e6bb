#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Policies on every way in, their reports, and debsecan with a generated feed."""
import contextlib
import csv
import html
import pathlib
import platform
import time
import zlib

import fleets
import harness
import git_server
import web
from key_servers import document

DENIED = 6
REPLICAS = {"field": "spec.disks.replicas", "at-least": 2}
SINGLE = [{"name": "root", "size": "1MiB", "replicas": 1}]


def vm(name, **fields):
    return document("vm", name, **{"memory": "64MiB", "run": False, **fields})


class Case(harness.ClusterCase):
    deadline_s, poll_s = 90, 0.3

    def setUp(self):
        super().setUp()
        self.until(self.c.has_room, "all nodes have reported")

    def define(self, *conditions, effect="deny", **fields):
        self.c.apply(1, document("policy", "rule", effect=effect, conditions=conditions, **fields))

    def results(self, *args):
        return {(policy["name"], row["name"]): row
                for policy in self.c.kedge(None, "compliance", "report", *args)["policies"]
                for row in policy["results"]}


class Documents(Case):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(3, name=cls.__name__)

    def tearDown(self):
        self.c.command(1, "policy", "rm", "rule", check=False)

    def is_denied(self, text, *args):
        done = self.c.apply(1, text, False, *args)
        self.assertIn(done.returncode, (0, DENIED), done.stderr)
        return done.returncode == DENIED

    def test_a_denied_document_is_refused_alike_on_every_way_in(self):
        c, bad = self.c, vm("bad-1", disks=SINGLE)
        refusal = "policy 'rule' denies vm 'bad-1': spec.disks[root].replicas is 1 (at-least: 2)"
        c.apply(1, vm("earlier", disks=SINGLE) + document("web-server", "default"))
        template = {"memory": "64MiB", "disks": SINGLE}
        c.apply(1, document("vm-set", "older", count=0, template=template))
        self.define(REPLICAS)
        self.assertIn(refusal, c.apply(2, vm("good") + bad, check=False).stderr)
        response = web.client(c, role="admin").request("PUT", "/v1/vms/bad-1", {"memory": "64MiB", "disks": SINGLE})
        self.assertEqual(response.status, 403)
        self.assertIn(refusal.encode(), response.body)

        repo = self.enterContext(contextlib.closing(git_server.Repository()))
        repo.commit({"a.yaml": bad})
        c.apply(1, document("source", "git", url=repo.url, ca=repo.ca, signers=repo.signers))
        self.until(lambda: refusal in c.command(1, "source", "sync", "git", check=False).stderr, "git is refused")
        c.command(1, "source", "rm", "git")

        hub = self.enterContext(harness.NoGuests(1, name="policy-hub"))
        c.command(1, "fleet", "enrol", "--role", "admin", "-", text=fleets.token(hub, "shop"), timeout=90)
        self.until(lambda: refusal in hub.command(1, "--site", "shop", "apply", "-f", "-", text=bad,
                                                  check=False).stderr,
                   "the hub is refused")
        hub.apply(1, document("fleet-rollout", "bad", documents=bad))
        self.until(lambda: refusal in str(hub.kedge(1, "fleet", "status")["rollouts"]), "its rollout is refused")
        self.until(lambda: (fleets.sites(hub)["shop"]["report"]["compliance"] or {}).get("violations"),
                   "the hub sees violations")
        hub.command(1, "fleet-rollout", "rm", "bad")
        hub.apply(1, document("fleet-rollout", "audit", soak="8s",
                              documents=document("policy", "audit", conditions=[REPLICAS])))
        self.until(lambda: [r["state"] for r in hub.kedge(1, "fleet", "status")["rollouts"]] == ["complete"],
                   "old violations do not stop the rollout of a policy")
        self.assertEqual(hub.kedge(1, "--site", "shop", "compliance", "report")["cluster"], "shop")
        c.command(1, "policy", "rm", "audit")

        self.assertIn(refusal, c.apply(1, document("vm-set", "bad", template=template), check=False).stderr)
        self.assertTrue(self.is_denied(document("vm-set", "bad", template=template)))
        c.command(1, "vm-set", "scale", "older", "1")
        self.until(lambda: refusal.replace("bad", "older") in str(c.kedge(1, "vm-set", "show", "older")),
                   "the member of an existing set is refused")
        self.assertEqual((c.vm(1, "bad-1"), c.vm(1, "good")), (None, None))

    def test_conditions(self):
        rules = [{"to": "any"}, {"from": "10.0.0.0/8"}]
        for field, test, allowed, denied in (
                ("memory", {"at-most": "1GiB"}, {"memory": "1024MiB"}, {"memory": "1025MiB"}),
                ("ha.priority", {"equals": 100}, {}, {"ha": {"priority": 5}}),
                ("rng", {"equals": "yes"}, {"rng": True}, {}),
                ("labels.example.com", {"one-of": ["a", "b"]}, {"labels": {"example.com": "b"}}, {}),
                ("placement.after-delay", {"at-least": "1m"}, {"placement": {"after-delay": "60s"}}, {}),
                ("placement.zones", {"none-of": ["lab"]}, {}, {"placement": {"zones": ["a", "lab"]}}),
                ("firewall.from", {"is": "set"}, {"firewall": rules}, {"firewall": rules[:1]}),
                ("qos.disk-iops", {"is": "set"}, {"qos": {"disk-iops": 9}}, {}),
                ("disks", {"is": "unset"}, {}, {"disks": SINGLE})):
            self.define({"field": "spec." + field, **test})
            self.assertEqual([self.is_denied(vm("probe", **fields), "--dry-run") for fields in (allowed, denied)],
                             [False, True], field)
        self.define({"field": "spec.role", "none-of": ["admin"]}, **{"applies-to": "user"})
        self.assertEqual(self.c.command(1, "user", "token", "eve", "--role", "admin", check=False).returncode, DENIED)

    def test_addresses_and_ports_are_ranges(self):
        for key, test, allowed, denied in (
                ("from", {"none-of": ["any"]}, ["10.0.0.0/8"], ["0.0.0.0/0", "::/0"]),
                ("from", {"none-of": ["10.1.0.0/16"]}, ["10.2.0.1"], ["10.1.2.3", "10.0.0.0/8", "any"]),
                ("from", {"one-of": ["fd00::/16"]}, ["FD00:0::1"], ["fd00::/8", "253.0.0.0/16", "any"]),
                ("from", {"equals": "10.0.0.1"}, ["10.0.0.1/32"], ["10.0.0.1/31"]),
                ("ports", {"none-of": [22]}, [["22/udp", "23-300"]], [["22/tcp"], ["20-25"], []]),
                ("ports", {"one-of": ["80-90"]}, [["85/tcp"]], [["85-91"], []])):
            self.define({"field": "spec.firewall." + key.replace("ports", "ports.port"), **test})
            self.assertEqual([value for value in allowed + denied if self.is_denied(
                vm("probe", firewall=[{"from": "any", key: value}]), "--dry-run")], denied, test)

    def test_mistakes_are_refused(self):
        for text, effect, condition in (
                ("unknown field", "audit", {"field": "spec.disks.copies", "equals": 2}),
                ("needs equals", "audit", {"field": "spec.memory"}),
                ("no value of", "deny", {"field": "spec.memory", "at-least": "2GiB", "at-most": "512MiB"}),
                ("not a number", "audit", {"field": "spec.firmware", "at-least": 2}),
                ("uefi", "audit", {"field": "spec.firmware", "equals": "efi"}),
                ("only the effect audit", "deny", {"field": "status.state", "equals": "running"}),
                ("cannot set a default", "default", {"field": "spec.vcpus", "equals": 2}),
                ("cannot set a default", "default", {"field": "spec.cdrom", "equals": "a"})):
            with self.assertRaisesRegex(harness.KedgeError, text):
                self.define(condition, effect=effect)
        with self.assertRaisesRegex(harness.KedgeError, "expires must be"):
            self.define(REPLICAS, exemptions=[{"name": "a", "expires": "2030-02-30", "reason": "a"}])

    def test_old_violations_stay_editable_but_none_is_added(self):
        labels, double = {"tier": "a"}, [{**SINGLE[0], "replicas": 2}]
        self.c.apply(1, vm("old", disks=SINGLE, labels=labels) + vm("safe", disks=double, labels=labels))
        self.define(REPLICAS, selector=labels)
        self.assertFalse(self.is_denied(vm("old", disks=SINGLE, labels=labels, vcpus=2) + vm("other", disks=SINGLE)))
        self.assertTrue(self.is_denied(vm("old", disks=[*SINGLE, {**SINGLE[0], "name": "more"}], labels=labels)))
        self.assertTrue(self.is_denied(vm("other", disks=SINGLE, labels=labels)))
        self.assertTrue(self.is_denied(document("volume", "safe.root", size="1MiB", replicas=1)))

    def test_the_counts_follow_a_change(self):
        def await_violations(count):
            line = f'kedge_policy_violations{{policy="rule"}} {count}'
            self.until(lambda: line in self.c.kedge(self.c.leader(), "metrics", json=False), line)

        self.define(REPLICAS, effect="audit", selector={"counted": "a"})
        await_violations(0)
        self.c.apply(1, vm("counted", disks=SINGLE, labels={"counted": "a"}))
        await_violations(1)

    def test_an_exemption_expires(self):
        def exempt(seconds):
            expires = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds))
            self.define(REPLICAS, selector={"lab": "a"},
                        exemptions=[{"name": "lab", "expires": expires, "reason": text}])

        c, text = self.c, '=<script>"a",b'
        exempt(3600)
        self.assertFalse(self.is_denied(vm("lab", disks=SINGLE, labels={"lab": "a"})))
        row, = csv.DictReader(c.kedge(1, "compliance", "report", "--csv", json=False).splitlines())
        self.assertEqual((row["result"], row["exemption_reason"]), ("exempted", "'" + text))
        page = c.kedge(1, "compliance", "report", "--html", json=False)
        self.assertNotIn("<script", page)
        self.assertIn(text, html.unescape(page))
        exempt(3)
        self.until(lambda: 'kedge_policy_violations{policy="rule"} 1' in c.kedge(c.leader(), "metrics", json=False),
                   "it counts as a violation")
        self.assertIn("policy-violated", {alert["code"] for alert in c.status()["alerts"]})

    def test_defaults_fill_only_what_a_new_object_omits(self):
        c, disks = self.c, [{"name": "root", "size": "1MiB"}]
        c.apply(1, vm("before", disks=disks))
        self.define(*({"field": "spec." + field, "equals": value} for field, value in (
            ("disks.replicas", 3), ("labels.team", "ops"), ("qos.disk-iops", 500), ("rng", True))), effect="default")
        text = vm("before", disks=disks) + vm("plain", disks=disks, labels={"a": "b"}) + \
            vm("own", disks=SINGLE, labels={"team": "web"}, qos={"disk-iops": 7}, rng=False)
        for _ in range(2):
            c.apply(1, text)
            for name in ("before", "own"):
                self.assertNotRegex(c.kedge(1, "get", "vm", name, json=False), r"replicas: 3|: \W?ops|500|rng")
            for part in ("replicas: 3", r"team: \W?ops", r"a: \W?b", "disk-iops: 500", "rng: true"):
                self.assertRegex(c.kedge(1, "get", "vm", "plain", json=False), part)


class Guests(Case):
    slow = True
    needs_linux = True

    def test_the_baseline_vulnerabilities_and_a_failover_against_a_policy(self):
        c, feed = self.c, pathlib.Path(self.c.root)
        c.apply(1, c.with_agent(c.vm_yaml("till", extra="networks: []\ndisks: [{name: root, size: 4MiB}]\n")) +
                vm("off"))
        c.command(1, "apply", "-f", harness.ROOT + "/deploy/policies/baseline.yaml")
        self.assertEqual([policy for (policy, name), row in self.results().items()
                          if name == "till" and row["result"] == "passed"], ["baseline-replicas"])
        self.check_apparent_protection()

        files = ("mkdir -p /etc /var/lib/dpkg; printf 'ID=debian\\nVERSION_CODENAME=sid\\n' >/etc/os-release; "
                 "{ printf 'Package: libssl3\\nDescription: a\\n'; yes ' a long text' | head -n 9000; printf "
                 "'Status: install ok installed\\nSource: openssl\\nVersion: 3.0.1-1\\n\\n'; } >/var/lib/dpkg/status")
        self.until(lambda: c.command(1, "vm", "exec", "till", "--", "sh", "-c", files), "the guest has packages")
        scan = ("--vulnerabilities", "--source", str(feed))
        self.assertIn("no feed for", self.results(*scan)["(vulnerabilities)", "n2"]["evidence"])
        for suite in ("sid", platform.freedesktop_os_release()["VERSION_CODENAME"]):
            (feed / suite).write_bytes(zlib.compress(
                b"VERSION 1\nCVE-2030-0001,,a\nCVE-2030-0002,,b\nCVE-9999-0001,,never too old\n\n"
                b"openssl,0,SHRF,3.0.2-1,\nbash,1,SL  ,,\n\n\n"))
        found = {name: (row["result"], row.get("vulnerabilities"))
                 for (policy, name), row in self.results(*scan).items() if policy == "(vulnerabilities)"}
        self.assertEqual(found["till"],
                         ("violated", ["CVE-2030-0001 libssl3 (fix available, remotely exploitable, high urgency)"]))
        self.assertEqual(found["n2"], ("passed", ["CVE-2030-0002 bash (low urgency)"]))
        self.assertEqual(found["off"], ("unchecked", None))

        self.check_a_rollout_awaits_the_restart()
        self.define({"field": "spec.secure-boot", "equals": True})
        node = self.until(lambda: c.runs_on("till"), "it runs")
        c.kill_node(node)
        self.until(lambda: c.runs_on("till", (node,)), "it fails over")
        self.assertEqual(self.results()["rule", "till"]["result"], "violated")

    def check_apparent_protection(self):
        for rule, result in (({"from": "any", "ports": [443]}, "passed"), ({"from": "any"}, "violated"),
                             ({"from": "::/0", "ports": ["1-65535"]}, "violated")):
            self.c.apply(1, vm("off", disks=SINGLE, firewall=[rule]))
            self.assertEqual(self.results()["baseline-firewall", "off"]["result"], result, rule)
        self.until(lambda: self.c.command(1, "snapshot", "create", "off", "first"), "it has a snapshot")
        self.assertEqual(self.results()["baseline-backup", "off"]["result"], "violated")

    def check_a_rollout_awaits_the_restart(self):
        """Here, because the tests of fleets have no guest."""
        def rollout():
            return str(hub.kedge(1, "fleet", "status")["rollouts"])

        c, hub = self.c, self.enterContext(harness.NoGuests(1, name="restart-hub"))
        for policy in c.kedge(1, "policy", "ls")["resources"]:  # a late alert would stop the rollout
            c.command(1, "policy", "rm", policy["name"])
        c.command(None, "fleet", "enrol", "--role", "admin", "-", text=fleets.token(hub, "shop"), timeout=90)
        before = c.command(1, "get", "vm", "till").stdout
        boot = {"kernel": "(kept)", "initrd": "(kept)", "cmdline": harness.CMDLINE + " changed"}
        hub.apply(1, document("fleet-rollout", "till", soak="1s", documents=vm(
            "till", run=True, boot=boot, disks=[{"name": "root", "size": "4MiB"}])))
        self.until(lambda: "vm till: waiting for a restart" in rollout(), "the rollout waits")
        hub.holds_for(lambda: "'running'" in rollout(), 7, "the soak does not start")
        c.apply(1, before)
        self.until(lambda: "'complete'" in rollout(), "it passes once the guest runs as defined")


if __name__ == "__main__":
    harness.main()
