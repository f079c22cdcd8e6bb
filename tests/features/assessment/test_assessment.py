#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The report for an auditor: what fails on a new site, whether the remedies work, and its guide."""
import csv
import io
import json
import os
import pathlib
import re
import shlex
import socket
import shutil
import subprocess
import textwrap

import disks
import fleets
import harness
import key_servers
import manual
import stand_in
import test_audit
import test_fleet
import volume_content
import web

RULES = harness.ROOT + "/deploy/policies/pci-dss.yaml"
NEEDS_AN_OBJECT = {"inactive-accounts", "idle-timeout", "protected-factors", "lockout", "first-password",
                   "password-length", "password-history", "second-factor", "forwarding", "retention", "alerting",
                   "encryption-at-rest", "new-volumes", "volumes", "key-providers", "backup-targets", "recent-backups",
                   "restore-drills"}
WEAKER = {"require-totp=false": "second-factor", "idle-timeout=16m": "idle-timeout",
          "password-length=11": "password-length", "letters-and-digits=false": "password-length",
          "password-history=3": "password-history", "change-first-password=false": "first-password",
          "lockout-attempts=11": "lockout", "lockout-duration=29m": "lockout",
          "inactivity-limit=91d": "inactive-accounts"}


def assess(c, *options, node=None):
    done = c.command(node, "compliance", "assess", "--json", *options, check=False, timeout=120)
    if not done.stdout:
        raise KeyError(done.stderr)  # wait_for() tries again
    sites = json.loads(done.stdout)["sites"]
    assert done.returncode == int(any(site["failed"] for site in sites)), done
    return sites


def failures_of(site):
    """Without the clocks, which are those of the machine that runs the test."""
    return {check["id"]: check for check in site["checks"] if check["result"] == "failed" and check["id"] != "clocks"}


def failures(c, node=None):
    return failures_of(assess(c, node=node)[0])


def result_of(c, name):
    found, = (check for check in assess(c)[0]["checks"] if check["id"] == name)
    return found["result"]


def wait_failures(c, wanted, node=None):
    def matches():
        found = failures(c, node)
        if set(found) != set(wanted):
            raise KeyError({name: found.get(name, "passed") for name in set(found) ^ set(wanted)})
        return [found]
    return c.wait_for(matches, 150, "exactly %s fail" % sorted(wanted), poll=1)[0]


class Checks(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)

    def setUp(self):
        super().setUp()
        wait_failures(self.c, NEEDS_AN_OBJECT)

    def apply_rules(self, *also_failing):
        self.c.command(1, "apply", "-f", RULES)
        for kind in ("login-policy", "audit-policy"):
            self.addCleanup(self.c.command, 1, kind, "rm", "default")
        rest = NEEDS_AN_OBJECT - {"retention", *WEAKER.values()} | set(also_failing)
        wait_failures(self.c, rest)
        return rest

    def test_each_weaker_rule_fails_until_its_remedy_is_run(self):
        c, rest = self.c, self.apply_rules()
        for kind, field, name in (*(("login-policy", *each) for each in WEAKER.items()),
                                  ("audit-policy", "retention=364d", "retention")):
            c.command(1, kind, "set", "default", field)
            found = failures(c)
            self.assertEqual(set(found) - rest, {name}, field)
            c.command(1, *shlex.split(found[name]["remedy"])[1:])
        self.assertEqual(set(failures(c)), rest)

    def test_a_receiver_of_critical_alerts_alone_does_not_count(self):
        c, server = self.c, self.enterContext(stand_in.Server(lambda request: (200, b"")))
        c.command(1, "notification", "create", "ops", "url=http://127.0.0.1:%d/" % server.server_port)
        self.addCleanup(c.command, 1, "notification", "rm", "ops")
        self.assertNotIn("alerting", failures(c))
        c.command(1, "notification", "set", "ops", "severity=critical")
        self.assertIn("alerting", failures(c))

    def test_a_receiver_that_has_never_worked_does_not_count(self):
        c = self.c
        c.command(1, "notification", "create", "dead", "url=http://127.0.0.1:%d/" % harness.free_port(1), "delay=24h")
        self.addCleanup(c.command, 1, "notification", "rm", "dead")
        self.assertNotEqual(result_of(c, "alerting"), "passed")

    def test_a_server_that_has_not_answered_yet_does_not_count(self):
        c, silent = self.c, self.enterContext(socket.create_server(("127.0.0.1", 0)))
        address = "127.0.0.1:%d" % silent.getsockname()[1]
        for kind, *fields in (("secret", "value=a"), ("audit-target", "url=tls://" + address),
                              ("backup-target", "type=s3", "url=http://%s/shop" % address, "region=a", "account=a",
                               "secret=silent", "key=" + "k" * 40),
                              ("backup-policy", "target=silent")):
            c.command(1, kind, "create", "silent", *fields, "--no-wait")
            self.addCleanup(c.command, 1, kind, "rm", "silent")
        self.assertNotIn("passed", [result_of(c, "forwarding"), result_of(c, "backup-targets")])

    def test_a_second_factor_in_every_rule_is_not_enough(self):
        """A role grant needs no rule."""
        c, rest = self.c, self.apply_rules()
        c.apply(1, json.dumps({"kind": "identity-provider", "name": "corp",
                               "oidc": {"issuer": "https://127.0.0.1:%d" % harness.free_port(1), "client-id": "kedge"},
                               "rules": [{"group": "admins", "role": "admin", "conditions": {"mfa": True}}]}))
        self.addCleanup(c.command, 1, "identity-provider", "rm", "corp", "--remove-last-admin")
        self.assertEqual(set(failures(c)) - rest, {"second-factor"})
        c.command(1, "identity-provider", "set", "corp", "conditions.mfa=true")
        self.assertEqual(result_of(c, "second-factor"), "passed")

    def test_roles(self):
        for role, status in (("viewer", 403), ("operator", 403), ("auditor", 200), ("admin", 200)):
            response = web.client(self.c, role=role).request("GET", "/v1/compliance/assessment")
            self.assertEqual(response.status, status, role)
            self.c.command(1, "user", "rm", "the-" + role, "--remove-last-admin")

    def test_a_lasting_token_is_left_to_the_assessor(self):
        for options, result in ((("--expires", "90d"), "passed"), (("--expires", "400d"), "manual"),
                                (("--expires", "90d", "--renew"), "manual")):
            self.c.command(1, "user", "token", "robot", "--role", "viewer", *options)
            found = result_of(self.c, "token-expiry")
            self.c.command(1, "user", "rm", "robot")
            self.assertEqual(found, result, options)

    def test_a_password_from_before_the_rules_fails(self):
        c = self.c
        c.command(1, "user", "password", "anna", "--role", "admin", text="password\n")
        self.addCleanup(c.command, 1, "user", "rm", "anna", "--remove-last-admin")
        self.apply_rules("password-length")
        self.assertIn("anna", failures(c)["password-length"]["evidence"])
        c.command(1, "user", "password", "anna", text="correct horse 42\n")
        c.wait_for(lambda: "password-length" not in failures(c), 20, "the new password counts")

    def test_the_forms_agree(self):
        site, = assess(self.c)
        text, table, page = (self.c.command(1, "compliance", "assess", *form, check=False).stdout
                             for form in ((), ("--csv",), ("--html",)))
        self.assertEqual(*([(row["id"], row["result"], re.sub(r"\d+", "N", row["evidence"])) for row in rows]
                           for rows in (csv.DictReader(io.StringIO(table)), site["checks"])))  # the trail grows
        self.assertEqual((text.count("remedy: "), page.count("<td>failed")), (site["failed"],) * 2)
        for form in (text, page):
            self.assertIn("no certification", form)
        self.assertIn("only one of", self.c.refusal(1, "compliance", "assess", "--csv", "--html").stderr)
        self.assertIn("hub of no site", self.c.refusal(1, "compliance", "assess", "--fleet").stderr)


class Guide(harness.ClusterCase):
    """The file and the commands of docs/guides/assessment.md, with the addresses of real servers."""

    slow = True
    nodes = 3

    def start_syslog(self):
        root, port = self.c.root, harness.free_port(1)
        test_audit.self_signed(root + "/server")
        pathlib.Path(root, "rsyslog.conf").write_text(
            test_audit.RSYSLOG.format(root=root, port=port, options=test_audit.TLS))
        self.syslog = subprocess.Popen(["/usr/sbin/rsyslogd", "-n", "-f", root + "/rsyslog.conf", "-iNONE"],
                                       env={"RSYSLOG_DFLT_LOG_INTERNAL": "1"}, stdout=subprocess.DEVNULL)
        self.addCleanup(self.syslog.wait)
        self.addCleanup(self.syslog.kill)
        return "127.0.0.1:%d\nca: %s" % (port, json.dumps(pathlib.Path(root, "server.crt").read_text()))

    def read_guide(self):
        tang = self.enterContext(key_servers.Tang())
        receiver = self.enterContext(stand_in.Server(lambda request: (200, b"")))
        os.mkdir(self.c.root + "/nas")
        text = pathlib.Path(harness.ROOT, "docs/guides/assessment.md").read_text()
        for example, real in {"http://192.0.2.10": tang.url, re.search(r"thumbprint: (\S+)", text)[1]: tang.thumbprint,
                              "logs.example.com:6514": self.start_syslog(),
                              "https://hooks.example.com": "http://127.0.0.1:%d" % receiver.server_port,
                              "/var/backups/kedge": self.c.root + "/nas", "login:": "kedge-guest",
                              "/usr/share/kedge": harness.ROOT + "/deploy"}.items():
            self.assertIn(example, text)
            text = text.replace(example, real)
        return manual.Page("", text)

    def run_block(self, block):
        for line in textwrap.dedent(block).splitlines():
            command, _, output = line.partition(" >")
            words = [self.c.root + "/" + word if word == "site.yaml" else word for word in shlex.split(command)[1:]]
            confirmation = ["--yes"] * (words[:2] == ["encryption", "enable"])  # a person types it
            done = self.c.command(1, *words, *confirmation, timeout=400)
            pathlib.Path(self.c.root, output or "output").write_text(done.stdout)

    def test_a_new_site_reaches_a_report_without_failures(self):
        c, guide = self.c, self.read_guide()
        apply, encrypt, back_up, report, _ = guide.blocks("sh")
        pathlib.Path(c.root, "site.yaml").write_text(guide.blocks("yaml")[0])
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        self.run_block(apply + encrypt)
        c.apply(1, c.vm_yaml("web", memory="64MiB", extra="networks: []\ndisks: [{name: root, size: 8MiB}]\n"))
        c.wait_for(lambda: c.runs_on("web"), 120, "the VM runs")
        wait_failures(c, ())  # the policy takes a new VM at once
        self.run_block(back_up + report)
        self.assertNotIn("<td>failed", pathlib.Path(c.root, "assessment.html").read_text())
        self.assertEqual([result_of(c, name) for name in ("alerting", "recent-backups")], ["passed"] * 2)

        drill = c.kedge(1, "backup", "drill", "web", "--console", "never printed", "--detach")
        c.wait_for(lambda: any(vm["name"].startswith("drill-") for vm in c.status(1)["vms"]), 60, "the drill has a VM")
        self.assertEqual(failures(c), {})
        c.command(1, "job", "cancel", drill["id"])
        c.wait_for(lambda: [vm["name"] for vm in c.status(1)["vms"]] == ["web"], 60, "the drill has ended")
        self.run_block(back_up)

        c.apply(1, "{kind: volume, name: scratch, size: 8MiB, encrypted: false}")
        self.assertIn("scratch", wait_failures(c, {"volumes"})["volumes"]["evidence"])
        self.assertEqual(result_of(c, "recent-backups"), "manual")
        volume_content.await_ready(c, "scratch")
        replica = pathlib.Path(disks.data(c, disks.volume(c, 1, "scratch")["primary"], "scratch")).parent
        stray = shutil.copytree(replica, replica.with_name("0" * 32))
        c.command(1, "volume", "rm", "scratch")
        c.wait_for(lambda: result_of(c, "volumes") == "manual", 90, "the files without a volume count", poll=1)
        shutil.rmtree(stray)
        c.command(1, "backup-policy", "rm", "nightly")
        c.apply(1, c.vm_yaml("db", memory="64MiB", extra="networks: []\ndisks: [{name: root, size: 8MiB}]\n"))
        wait_failures(c, {"backup-targets", "recent-backups", "restore-drills"})
        c.command(1, "vm", "rm", "db", "--yes")
        self.run_block(apply)
        for name in ("forwarding", "backup-targets"):
            c.wait_for(lambda: result_of(c, name) == "passed", 60, name + " passes", poll=1)
        self.syslog.kill()
        c.command(1, "vm", "set", "web", "description=till")
        wait_failures(c, {"forwarding"})

        away = c.leader()
        c.kill_node(away)
        wanted = {"forwarding", "recording", "integrity", "retention", "key-providers"}
        for name, check in wait_failures(c, wanted, away % 3 + 1).items():
            self.assertTrue(name == "forwarding" or c.node(away).name in check["evidence"], check)


class Fleet(test_fleet.HubCase):
    slow = True
    nodes = 1

    def test_a_site_that_refuses_or_is_offline_fails(self):
        sites = {}
        for name, role in (("a", "auditor"), ("b", "operator"), ("c", "admin")):
            sites[name] = self.enterContext(harness.NoGuests(1, name="site-" + name))
            sites[name].command(1, "fleet", "enrol", "--role", role, "-", text=fleets.token(self.c, name), timeout=90)
            self.wait_online(name)
        self.c.command(1, "fleet-site", "set", "a", "labels.region=north")
        sites["a"].command(1, "apply", "-f", RULES)
        sites["c"].kill_node(1)
        self.wait_health("c", "offline")

        hub, a, b, c = assess(self.c, "--fleet")
        self.assertEqual([site["site"] for site in (a, b, c)], ["a", "b", "c"])
        self.assertEqual(["lockout" in failures_of(site) for site in (hub, a)], [True, False])
        self.assertIn("auditor", failures_of(b)["assessed"]["evidence"])
        self.assertIn("offline", failures_of(c)["assessed"]["evidence"])
        self.assertRegex(self.c.command(1, "compliance", "assess", "--fleet", check=False).stdout, r"\nc +0 +1 +0\n")
        self.assertEqual([site["site"] for site in assess(self.c, "--fleet", "--label", "region=north")][1:], ["a"])
        self.assertEqual(assess(self.c, "--site", "a")[0]["site"], "a")
        self.assertIn("no site has", self.c.refusal(1, "compliance", "assess", "--fleet", "--label", "none").stderr)


if __name__ == "__main__":
    harness.main()
