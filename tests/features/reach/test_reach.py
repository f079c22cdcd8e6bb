#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Deny rules, `vm reach` and `vm drops`: their refusals without guests, and their results for Linux guests on a LAN."""
import json
import os
import subprocess
import urllib.parse

import harness
import web
from test_networks import PC, ROUTER, Shop

INTERNET = "198.51.100.9"
FAILS, UNVERIFIED = 5, 15


class Rules(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)

    def define(self, *rules, check=True, options=()):
        text = json.dumps({"kind": "vm", "name": "till", "memory": "64MiB", "run": False, "networks": [],
                           "firewall": rules})
        return self.c.command(1, "apply", "-f", "-", *options, text=text, check=check)

    def firewall(self, *words):
        return self.c.command(1, "vm", "firewall", *words, check=False)

    def test_order(self):
        self.define({"to": "any"})
        self.assertIn("because rule 0 allows that traffic first; put it before that rule (--before 0)",
                      self.firewall("add", "till", "to=192.168.0.0/16", "deny=true").stderr)
        self.assertEqual(self.firewall("add", "till", "to=192.168.0.0/16", "deny=true", "--before", "0").stderr, "")
        self.assertIn("rule 0 denies", self.firewall("add", "till", "to=192.168.1.1", "ports=53/udp").stderr)
        self.assertEqual(self.firewall("add", "till", "to=192.168.1.1", "protocol=udp", "--before", "0").returncode, 0)
        self.assertEqual(self.firewall("add", "till", "from=10.0.0.7", "deny=true").stderr, "",
                         "nothing else is blocked")
        self.assertEqual([line.split() for line in self.firewall("ls", "till").stdout.splitlines()],
                         [["INDEX", "FROM", "TO", "PROTOCOL", "DENY"], ["0", "-", "192.168.1.1", "udp", "-"],
                          ["1", "-", "192.168.0.0/16", "-", "yes"], ["2", "-", "any", "-", "-"],
                          ["3", "10.0.0.7", "-", "-", "yes"]])
        self.assertIn("rule 3 denies", self.firewall("add", "till", "from=10.0.0.7").stderr)
        self.assertEqual(self.firewall("rm", "till", "from=10.0.0.7", "deny=false").returncode, 3)
        self.assertEqual(self.firewall("rm", "till", "from=10.0.0.7", "deny=true").returncode, 0)
        self.assertIn("invalid --before", self.firewall("add", "till", "to=10.0.0.1", "--before", "9").stderr)

    def test_a_dry_run_shows_a_new_order(self):
        rules = {"from": "10.0.0.0/8", "deny": True}, {"from": "any", "ports": [22]}
        self.define(*rules)
        self.assertRegex(self.define(*reversed(rules), options=["--dry-run"]).stdout,
                         r"firewall: .*deny.*22.* -> .*22.*deny")

    def test_invalid_rules(self):
        for fields, text in (({"protocol": "http"}, "invalid protocol"), ({"protocol": 256}, "invalid protocol"),
                             ({"protocol": "esp", "ports": [1]}, "only tcp and udp"),
                             ({"protocol": "tcp", "ports": ["53/udp"]}, "contradicts"),
                             ({"protocol": "igmp", "deny": True}, "IGMP always passes")):
            self.assertIn(text, self.define({"from": "any", **fields}, check=False).stderr)
        self.define({"from": "any", "protocol": 47}, {"from": "any", "protocol": "UDP", "ports": [53, "54/udp"]})

    def test_a_deny_rule_opens_nothing_for_policies(self):
        for name, condition in (("filtered", {"field": "status.inbound_filtered", "equals": True}),
                                ("no-ssh", {"field": "spec.firewall.ports.port", "none-of": [22]})):
            self.c.apply(1, json.dumps({"kind": "policy", "name": name, "conditions": [condition]}))
            self.addCleanup(self.c.command, 1, "policy", "rm", name)

        def violated(*rules):
            self.define(*rules)
            return {policy["name"] for policy in self.c.kedge(1, "compliance", "report")["policies"]
                    if any(row["result"] == "violated" for row in policy["results"])}
        self.assertEqual(violated({"from": "10.0.0.7", "ports": [22], "deny": True}), {"filtered"})
        self.assertEqual(violated({"from": "any", "deny": True}), set())
        self.assertEqual(violated({"from": "any", "protocol": "icmp"}), set())
        self.assertEqual(violated({"from": "any", "protocol": "tcp"}), {"filtered", "no-ssh"})

    def test_a_stopped_vm_and_invalid_targets(self):
        self.define()
        for words, text in (("reach till 10.0.0.1:80", "is stopped"), ("drops till", "is stopped"),
                            ("reach nobody 10.0.0.1", "not found"), ("reach till", "give either"),
                            ("reach till a --from b", "give either"), ("reach till a:http", "invalid target"),
                            ("reach till a:0", "invalid target"), ("reach till a --nic x", "invalid --nic")):
            self.assertIn(text, self.c.refusal(1, "vm", *words.split()).stderr)


class Guests(Shop):
    """`till` and `server` are in the LAN, and `app` and `db` in a managed network; each pair is on two nodes."""

    slow = True
    nodes = 2

    def define(self, name, node, nic, extra=""):
        self.c.apply(1, self.c.with_agent(self.c.vm_yaml(
            name, extra="placement: {nodes: [n%d]}\nnetworks: [%s]\n%s" % (node, nic, extra))))

    def start(self, name, node, nic, extra=""):
        self.define(name, node, nic, extra)
        self.addCleanup(self.c.delete, name)

    def inside(self, vm, command):
        return self.c.command(1, "vm", "exec", vm, "--", "/bin/sh", "-c", command, check=False).stdout

    def await_guest(self, vm):
        self.until(lambda: "up" in self.inside(vm, "echo up"), "%s has booted" % vm)
        return self.until(lambda: self.answers(vm), "%s has an address" % vm).split(",")[0]

    def expect(self, words, code, step, text, *options):
        """A change takes a moment to reach the kernel."""
        last = []

        def matches():
            done = self.c.command(1, "vm", "reach", *words.split(), "--json", *options, check=False)
            last[:] = done.stdout, done.stderr
            result = json.loads(done.stdout or "{}")
            return done.returncode == code and result.get("step") == step and text in done.stdout
        try:
            self.c.wait_for(matches, 30, "vm reach " + words)
        except AssertionError as error:
            raise AssertionError("%s: %s" % (words, last)) from error
        print("$ kedge vm reach", words, flush=True)
        done = self.c.command(1, "vm", "reach", *words.split(), *options, check=False)
        print(done.stdout + done.stderr, flush=True)

    def serve(self, namespace):
        os.makedirs(self.c.root + "/empty", exist_ok=True)
        server = subprocess.Popen(["nsenter", "--net=/run/netns/" + namespace, "busybox", "httpd", "-f", "-p", "443",
                                   "-h", self.c.root + "/empty"])
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)

    def connects(self, vm, host):
        return "yes" in self.inside(vm, "echo | timeout 3 nc %s 443 && echo yes" % host)

    def test_the_internet_but_not_the_lan(self):
        c = self.c
        harness.ip("-n", c.hub, "addr", "replace", INTERNET + "/32", "dev", "lo")
        harness.ip("-n", c.hub, "link", "set", "lo", "up")
        self.run_in(c.hub, "sysctl", "-w", "net.ipv4.conf.all.arp_ignore=1")
        for namespace in (c.hub, self.pc):
            self.serve(namespace)
        self.start("till", 2, "lan")
        self.start("server", 1, "lan", "firewall: [{from: %s, ports: [80]}]\n" % PC)
        till, server = self.await_guest("till"), self.await_guest("server")
        self.expect("till %s:443" % PC, 0, None, "accepts the connection")
        self.expect("till %s:444" % PC, FAILS, "host", "refuses")
        self.expect("till 10.77.0.2", 0, None, "responds")
        self.expect("till 10.77.0.99:443", FAILS, "route", "nothing responds at that address")
        self.expect("till server:80", FAILS, "rule", "kedge vm firewall add server from=%s ports=80" % till)
        self.expect("till %s:80" % server, FAILS, "rule", "no inbound rule of server")
        self.expect("server --from %s:80" % PC, 0, None, "the guest accepts")
        self.expect("server --from %s:22" % PC, FAILS, "rule", "no inbound rule")
        self.expect("till --from %s:80" % INTERNET, UNVERIFIED, "host", "routers on its way")

        c.command(1, "vm", "firewall", "add", "till", "to=10.77.0.0/24", "deny=true")
        c.command(1, "vm", "firewall", "add", "till", "to=0.0.0.0/0", "--wait")
        self.until(lambda: not self.connects("till", PC), "the LAN is denied")
        self.assertTrue(self.connects("till", INTERNET))
        self.assertTrue(self.boot_of(till), "replies pass")
        self.expect("till %s:443" % PC, FAILS, "rule", "rule 0 of till (to=10.77.0.0/24) denies it")
        self.expect("till %s:443" % INTERNET, 0, None, "rule 1 of till")
        self.inside("till", "timeout 1 nslookup shop.example " + ROUTER)
        self.expect("till shop.example:443", FAILS, "dns", "rule 0 of till")
        print(c.command(1, "vm", "drops", "till").stdout, flush=True)
        self.check_ui()

        c.kill(2)
        c.start(2)
        c.wait_formed()

        def drops():
            self.assertFalse(self.connects("till", PC))
            keys = "direction", "protocol", "source", "destination", "port", "reason", "rule"
            return [tuple(drop[key] for key in keys) for drop in c.kedge(1, "vm", "drops", "till")["drops"]]
        self.await_guest("till")
        self.until(lambda: ("outbound", "tcp", till, PC, 443, "rule", 0) in drops(), "the next kedged lists drops")

        self.inside("till", "ip route del default")
        self.expect("till %s:443" % INTERNET, FAILS, "route", "no route")
        self.define("till", 2, "{network: lan, address: 10.77.0.60}")
        self.expect("till %s:443" % PC, FAILS, "anti-spoofing", "uses %s, but the NIC has 10.77.0.60" % till)
        c.command(1, "vm", "isolate", "till", "--no-snapshot")
        self.expect("till " + PC, FAILS, "link", "isolated")
        c.command(1, "vm", "reconnect", "till")

    def check_ui(self):
        import browser  # only this class needs Selenium
        c, node, port = self.c, self.c.node(1), harness.free_port(1)
        c.apply(1, "{kind: web-server, name: default}")
        relay = subprocess.Popen(["socat", "TCP-LISTEN:%d,bind=127.0.0.1,reuseaddr,fork" % port, "EXEC:nsenter "
                                  "--net=/run/netns/%s socat - TCP\\:%s"
                                  % (node.namespace, node.listen.replace(":", "\\:"))])
        self.addCleanup(relay.wait)
        self.addCleanup(relay.kill)
        b = browser.Browser(c)
        self.addCleanup(b.close)
        b.open(urllib.parse.urlsplit(web.link(c))._replace(netloc="127.0.0.1:%d" % port).geturl())
        b.navigate("VMs", "till", "Firewall")
        b.shows("to %s port 443 denied by outbound rule 1" % PC, "main")
        b.shows("1: deny 10.77.0.0/24", "main")
        b.click("Test a connection")
        for host, text in ((PC, "fails at the step “rule”"), (INTERNET, "The traffic passes")):
            b.fill("host", host)
            b.fill("port", "443")
            b.click("Test", "dialog button")
            b.shows(text, "dialog")
        self.assertEqual(b.errors(), [])

    def test_a_managed_network_and_another_project(self):
        c = self.c
        c.apply(1, "{kind: network, name: back, managed: true, encrypt: false, subnet: 10.9.0.0/24}\n---\n"
                   "{kind: project, name: shop, networks: [back]}")
        self.start("app", 1, "back", "project: shop\n")
        self.start("db", 2, "{network: back, address: 10.9.0.9}", "firewall: [{from: any, ports: [80]}]\n")
        self.await_guest("app")
        self.await_guest("db")
        self.expect("app db.back.internal:80", 0, None, "10.9.0.1 resolves the name to 10.9.0.9")
        self.expect("app typo.back.internal:80", FAILS, "dns", "has no address")
        self.expect("app db:22", FAILS, "rule", "no inbound rule of db")
        self.expect("db --from app:80", 0, None, "same network")
        self.expect("db --from %s:80" % PC, FAILS, "route", "load balancer")
        self.expect("db " + PC, 0, None, "responds")

        def member(role):
            path = os.path.join(c.root, role + ".kedge")
            c.command(1, "cert", "issue", role, "--output", path, "--role", role, "--project", "shop")
            return "--context", path
        operator, viewer = member("operator"), member("viewer")
        self.expect("app 10.9.0.9:22", FAILS, "host", "10.9.0.9 does not respond", *operator)
        self.assertNotIn("of db", c.refusal(1, "vm", "reach", "app", "db:22", *operator).stdout)
        self.assertIn("not found", c.refusal(1, "vm", "drops", "db", *operator).stderr)
        self.assertIn("not found", c.refusal(1, "vm", "reach", "db", "10.9.0.2", *operator).stderr)
        self.assertEqual(c.kedge(1, "vm", "drops", "app", *viewer)["drops"], [])
        self.assertEqual(c.refusal(1, "vm", "reach", "app", "10.9.0.9", *viewer).returncode, 6)
        self.assertIn(22, [drop["port"] for drop in c.kedge(1, "vm", "drops", "db")["drops"]])
        for words in ("127.0.0.1", "10.9.0", "a;b", "10.9.0.9:99999", "10.9.0.9:1/esp"):
            self.assertIn("invalid", c.refusal(1, "vm", "reach", "app", words).stderr)


if __name__ == "__main__":
    harness.main()
