#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Host updates of a site and of a fleet. install_updates.py has real packages and a guest."""
import base64
import http.server
import os
import select
import socket
import tarfile
import threading
import time

import fleets
import harness
import update_hosts
from monitoring import exported
from stand_ins import call, text_of

CLOSED = time.strftime("%a Europe/Berlin", time.gmtime(time.time() + 3 * 86400))


class Site(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = update_hosts.Cluster(3, name=cls.__name__)

    def setUp(self):
        super().setUp()
        c = self.c
        c.command(None, "host-update", "rm", "manual", check=False)
        c.remove_files("fail-*", "hold-*", "reboots", "falls-back", "*kvm")
        for name, text in (("calls", ""), ("version", "0.8.0"), ("available", "0.8.1")):
            c.put(name, text)
        c.requests.clear()
        c.wait_for(lambda: all(node["version"] for node in c.versions()), 60, "all nodes report", poll=0.5)

    def update(self, *args, check=True):
        return self.c.command(1, "node", "update", "--yes", *args, check=check, timeout=600)

    def wait_health(self, text):
        self.c.wait_for(lambda: text in str(self.c.kedge(None, "host-update", "show", "manual")["health"].values()),
                        120, text, poll=0.5)

    def test_power_loss_at_each_step(self):
        c, steps = self.c, ("refresh", "download", "install", "confirm")
        for name in ("reboots", *("hold-" + step for step in steps)):
            c.put(name)
        self.update("--all", "--no-wait")
        for step in steps:
            i = c.wait_for(lambda step=step: c.called(step), 60, step)[0]
            if step == "install":
                self.assertIn("node-drained", c.alerts())
            if step == "confirm":
                self.assertEqual(c.called("install"), [i])
            victims = [i] if step == "install" else [1, 2, 3]
            c.cut(*victims)
            c.remove_files("hold-" + step)
            c.power_on(*victims)
        self.wait_health("'ready'")
        self.assertEqual([host.words("version") for host in c.hosts.values()], [["0.8.1"]] * 3)
        self.assertEqual(sorted(c.requests), [(i, "reboot") for i in (1, 2, 3)])
        c.wait_formed()

    def test_power_loss_while_draining_and_syncing(self):
        """These states are brief without guests, so on a busy machine the cut may hit the next one."""
        c = self.c
        c.put("hold-install")
        c.put("hold-confirm")
        self.update("n3", "--no-wait")
        for state, verb in (("draining", "install"), ("syncing", "confirm")):
            c.wait_for(lambda states=(state, verb + "ing"): call(c.node(1), "site.show")["power"]["state"] in states,
                       60, state)
            c.cut(3)
            c.remove_files("hold-" + verb)
            c.power_on(3)
        self.wait_health("'ready'")

    def test_an_outage_postpones_even_a_forced_reboot(self):
        c = self.c
        c.put("reboots")
        c.put("hold-install")
        self.update("n3", "--allow-restart", "--no-wait")
        c.wait_for(lambda: c.called("install"), 60, "the installation begins")
        c.cut(2)
        c.wait_for(lambda: "node-down" in c.alerts(), 60, "n2 is missed", poll=0.5)
        c.remove_files("hold-*")
        self.wait_health("node n2 is not up")
        plan = c.command(1, "host-update", "create", "other", "node=n1", "allow-restart=true", "--dry-run")
        self.assertIn("may interrupt guests: the cluster has no quorum while n1", plan.stdout + plan.stderr)
        self.assertEqual(c.requests, [])
        c.ignores.add(3)
        self.addCleanup(c.ignores.clear)
        c.power_on(2)
        c.wait_for(lambda: c.requests, 60, "n3 asks for its reboot")
        c.cut(1, 2, 3)
        c.power_on(1, 2, 3)
        self.wait_health("'ready'")

    def test_a_bad_node_stops_every_attempt(self):
        c = self.c
        c.put("fail-confirm", "noise\nthe host is unhealthy")
        for _ in range(2):
            self.assertRegex(self.update("--all", check=False).stderr, r"stopped at n\d: the host is unhealthy")
            self.assertEqual(len(c.called("install")), 1)
        other = "n%d" % (c.called("install")[0] % 3 + 1)
        self.assertIn("update that node first", self.update(other, check=False).stderr)
        self.assertIn("node-drained", c.alerts())
        self.assertEqual([code for code in c.alerts() if "failed" in code], ["host-update-failed"])
        c.remove_files("fail-*")
        self.assertIn("complete at version 0.8.1", self.update("--all").stdout)
        self.assertEqual([host.words("calls").count("install") for host in c.hosts.values()], [1, 1, 1])
        self.assertEqual(c.requests, [])
        self.assertNotIn("host-update-failed", c.alerts())
        c.wait_formed()
        c.apply(1, "{kind: host-update, name: manual, attempt: 1}")  # a lower one
        self.assertEqual(c.kedge(1, "host-update", "show", "manual")["status"]["state"], "done")

    def test_losing_kvm_is_a_failure(self):
        c = self.c
        c.put("kvm")
        c.put("hold-install")
        self.update("n2", "--no-wait")
        c.wait_for(lambda: c.called("install"), 60, "the installation begins")
        c.remove_files("kvm", "hold-*")
        self.wait_health("has lost KVM")

    def test_a_fallback_is_a_failure(self):
        self.c.put("reboots")
        self.c.put("falls-back")
        self.assertIn("stopped at n2: it runs 0.8.0 instead of 0.8.1", self.update("n2", check=False).stderr)
        self.assertEqual(self.c.called("download"), [2])

    def test_deleting_it_ends_the_drain(self):
        c = self.c
        c.put("hold-install")
        self.update("n3", "--no-wait")
        c.wait_for(lambda: c.called("install"), 60, "the installation begins")
        c.command(1, "host-update", "rm", "manual")
        c.wait_formed()
        self.assertEqual(c.power()["state"], "cancelled")
        c.hosts[3].cut()

    def test_what_prevents_an_installation(self):
        c = self.c
        c.hosts[3].put("fail-download", "the disk is full")
        for args, text in ((["--all", "--to-version", "0.8 -o x"], "invalid version"), (["n9"], "not found"),
                           (["--all", "--to-version", "0.7.0"], "cannot go from"), (["--all"], "n3: the disk is full"),
                           (["n3", "--to-version", "2.3.0"], "n3: the disk is full")):  # a distant one is downloaded
            self.assertIn(text, self.update(*args, check=False).stderr)
        c.remove_files("fail-*")
        c.command(1, "node", "drain", "n3")
        self.addCleanup(c.command, 1, "node", "undrain", "n3")
        self.update("--all", "--no-wait")
        self.wait_health("the drained node n3")
        self.assertIn("host-update-blocked", c.alerts())
        self.update("--all", "--window", CLOSED)
        self.wait_health("waiting for its window")
        c.holds_for(lambda: not c.called("install"), 3, "nothing is installed")

    def test_reports(self):
        c, host = self.c, self.c.hosts[2]
        self.assertEqual([(n["available"], n["security"]) for n in c.versions("--refresh")], [("0.8.1", 2)] * 3)
        self.assertEqual(exported(c, c.leader())['kedge_node_pending_security_updates{node="n2"}'], 2)
        self.addCleanup(host.remove, "staged", "exposed")
        for name in ("staged", "exposed", "checked", "fail-refresh"):
            os.utime(host.put(name, "no route"), (1, time.time() - 15 * 86400))
        self.assertEqual([n["security"] for n in c.versions("--refresh")], [2, None, 2])
        self.assertLessEqual({"reboot-required", "security-updates-overdue", "update-check-failing"}, set(c.alerts()))
        self.assertRegex(c.command(1, "node", "logs", "n2", "kernel", "--limit", "7").stdout,
                         r"^host-2 .*--lines=7 _TRANSPORT=kernel \?\[2J\? ")
        self.assertIn("unknown log", c.command(1, "node", "logs", "n2", "other", check=False).stderr)


class Proxy(http.server.BaseHTTPRequestHandler):
    """Only it knows where hub.invalid is."""

    def do_CONNECT(self):
        login = "Basic " + base64.b64encode(b"shop:p@ss").decode()
        if (self.path, self.headers["Proxy-Authorization"]) != ("hub.invalid:443", login):
            self.send_error(407)
            return
        with socket.create_connection(self.server.hub) as hub:
            self.send_response(200)
            self.end_headers()
            other = {hub: self.connection, self.connection: hub}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                other[source].sendall(data)

    def log_message(self, *_):
        pass


class Fleet(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = hub = harness.NoGuests(1, name=cls.__name__)
        cls.a, cls.b = (cls.enterClassContext(update_hosts.Cluster(1, name="site-" + name)) for name in "ab")
        proxy = cls.enterClassContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy))
        proxy.hub = hub.node(1).listen.split(":")
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        cls.addClassCleanup(proxy.shutdown)
        for ring, name, site in ((1, "a", cls.a), (2, "b", cls.b)):
            site.put("available", "0.8.1")
            site.put("reboots")
            site.command(1, "fleet", "enrol", "--role", "admin",
                         "--proxy", "shop:p@ss@127.0.0.1:%d" % proxy.server_port,
                         fleets.token(hub, name, "--address", "hub.invalid:443"), timeout=90)
            hub.apply(1, text_of({"kind": "fleet-site", "name": name, "ring": ring}))

    def roll_out(self, attempt, text, window="00:00-24:00", more=()):
        update = {"kind": "host-update", "name": "hosts", "allow-restart": True, "attempt": attempt}
        self.c.apply(1, text_of({"kind": "fleet-rollout", "name": "r", "soak": "1s", "prune": True,
                                 "documents": text_of(update, *more), "restart": True, "window": window}))
        self.c.wait_for(lambda: text in str(self.c.kedge(1, "fleet", "status")["rollouts"]), 120, text, poll=0.5)

    def wait_security(self, count):
        self.c.wait_for(lambda: fleets.sites(self.c)["a"]["report"]["updates"]["security"] == count, 60,
                        "the hub shows %d fixes" % count, poll=0.5)

    def test_a_broken_update_stops_in_the_first_ring(self):
        self.roll_out(1, "the window opens at", CLOSED)
        self.assertEqual(self.a.called("refresh"), [])
        self.a.put("fail-install", "the package is broken")
        self.roll_out(1, "update stopped at n1: the package is broken")
        self.wait_security(2)
        (rollout,) = self.c.kedge(1, "fleet", "status")["rollouts"]
        self.assertEqual((rollout["state"], rollout["ring"], self.b.called("refresh")), ("stopped", 1, []))
        self.c.wait_for(lambda: exported(self.c, 1)['kedge_fleet_outdated_sites{reason="security"}'] == 1, 30, "metric")
        self.assertEqual(exported(self.c, 1)['kedge_fleet_outdated_sites{reason="unknown"}'],
                         sum(s["report"]["updates"]["security"] is None for s in fleets.sites(self.c).values()))
        self.a.remove_files("fail-*")
        self.roll_out(2, "'complete'")
        self.assertEqual((self.b.hosts[1].words("version"), self.b.requests), (["0.8.1"], [(1, "reboot")]))
        self.wait_security(0)
        self.a.put("fail-refresh", "no route")
        self.roll_out(3, "no route", more=[{"kind": "vm", "name": "added", "memory": "64MiB", "run": False}])
        self.assertIn("added", self.a.command(1, "vm", "ls").stdout)
        self.a.command(1, "host-update", "rm", "hosts")
        self.c.command(1, "fleet", "revert", "r", "--wait", timeout=240)
        self.assertNotIn("hosts", self.a.command(1, "host-update", "ls").stdout)
        self.a.wait_for(lambda: not self.a.kedge(1, "vm", "ls")["vms"], 30, "the revert has pruned the VM")

    def test_logs_pass_through_the_hub_for_an_admin(self):
        path = self.c.root + "/bundle.tar.gz"
        self.c.command(1, "--site", "b", "support-bundle", "--output", path)
        with tarfile.open(path) as bundle:
            files = {m.name.split("/", 1)[1]: bundle.extractfile(m).read().decode() for m in bundle}
        self.assertIn("--unit=kedge", files["nodes/n1/kedge.txt"])
        self.assertNotRegex("".join(files.values()), "hunter2|p@ss")
        link = self.b.command(1, "get", "fleet-link", "hub").stdout
        self.b.apply(1, link.replace("admin", "operator"))
        self.assertIn("admin", self.c.command(1, "--site", "b", "node", "logs", "n1", check=False).stderr)
        self.b.apply(1, link.replace(":443", ":444"))
        self.b.wait_for(lambda: "status 407" in self.b.command(1, "fleet-link", "show", "hub").stdout, 60,
                        "the link names the proxy's refusal", poll=0.5)
        self.b.apply(1, link)


if __name__ == "__main__":
    harness.main()
