#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A hub and its sites: failover, roles, rollouts, the isolation of sites, and seed files. No guest runs."""
import concurrent.futures
import json
import os
import random
import subprocess

import fleets
import harness
import previous_release
import rpc
import web

VM = "kind: vm\nname: %s\nmemory: 64MiB\nrun: false\ndescription: ${site.name} ${values.text}\n"
TRICKY = "a\", labels: {b: c} # ${site.name}"
UNREACHABLE = 13


def documents(*docs):
    return "\n---\n".join(json.dumps(doc) for doc in docs)


class HubCase(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(cls.nodes, name=cls.__name__)

    def wait_health(self, name, *wanted):
        self.c.wait_for(lambda: fleets.sites(self.c)[name]["health"] in wanted, 60, "%s is %s" % (name, wanted),
                        poll=0.2)

    def wait_online(self, *names):
        for name in names:
            self.wait_health(name, "ok", "warning", "critical")

    def roll_out(self, name, text, **fields):
        self.c.apply(None,
                     documents({"kind": "fleet-rollout", "name": name, "documents": text, "soak": "1s", **fields}))

    def wait_rollout(self, **wanted):
        def found():
            return next((r for r in self.c.kedge(None, "fleet", "status")["rollouts"] if wanted.items() <= r.items()),
                        None)
        return self.c.wait_for(found, 90, "a rollout has %s" % wanted, poll=0.2)

    def refused(self, text, *args):
        self.assertIn(text, self.c.refusal(None, *args).stderr)


class ThreeSites(HubCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.sites = {}
        for name, ring, role in (("a", 1, "admin"), ("b", 2, "operator"), ("c", 2, "operator")):
            site = cls.sites[name] = (harness.Cluster if ring == 1 else harness.NoGuests)(1, name="site-" + name)
            cls.addClassCleanup(site.close)
            site.command(1, "fleet", "enrol", "--role", role, "-", text=fleets.token(cls.cluster, name), timeout=90)
            cls.cluster.apply(None, documents({"kind": "fleet-site", "name": name, "ring": ring,
                                               "labels": {"role": role}, "values": {"text": TRICKY}}))

    def setUp(self):
        super().setUp()
        self.wait_online(*self.sites)

    def having(self, kind, name):
        return [key for key, site in self.sites.items() if site.command(1, "get", kind, name, check=False).returncode
                == 0]

    def test_rest_routes_reach_a_site(self):
        admin, path = web.client(self.c), "/v1/vms/relayed?site=b"
        vm = {"memory": "64MiB", "run": False}
        self.assertEqual(admin.request("PUT", path, vm).status, 201)
        self.assertEqual(self.having("vm", "relayed"), ["b"])
        found = admin.request("GET", path, headers={"Accept": "application/yaml"})
        self.assertIn(b"name: relayed", found.body)
        self.assertEqual(admin.request("PUT", path, vm, {"If-Match": '"1"'}).status, 412)
        self.assertEqual(web.client(self.c, role="viewer").request("DELETE", path).status, 403)
        admin.ok("DELETE", path, headers={"If-Match": found.headers["ETag"]})
        for target, status in (("users?site=a", 200), ("users?site=b", 403), ("events?site=b", 200),
                               ("status?site=nowhere", 404), ("status?site=", 400), ("status?site=a&site=b", 400),
                               ("session?site=a", 400), ("schema?site=a", 400)):
            self.assertEqual(admin.request("GET", "/v1/" + target).status, status, target)
        self.assertEqual(admin.request("GET", "/v1/events?site=a", headers={"Accept": "text/event-stream"}).status, 400)

    def fail_over(self):
        old = self.c.wait_for(self.c.leader, 30, "there is a leader")
        self.c.kill_node(old)
        self.c.wait_for(lambda: self.c.leader() not in (None, old), 30, "the hub has a new leader")
        self.wait_online(*self.sites)
        self.c.start(old)
        self.c.wait_formed()

    def test_a_fault_in_ring_one_stops_the_rollout_across_a_failover(self):
        def stored():
            return self.c.kedge(None, "fleet-rollout", "show", "till")["status"]

        first = self.sites["a"]
        first.wait_for(lambda: first.status()["nodes"][0]["cpus"], 60, "the hypervisor is ready")
        first.apply(1, "{kind: volume, name: old, size: 1MiB}")
        first.wait_for(lambda: "volume-degraded" in str(first.status()["alerts"]), 30, "an alert predates the rollout")
        vm = ("{kind: vm, name: till, memory: 64MiB, run: %s, placement: {node-labels: {no: such}},"
              " disks: [{name: root, size: 1MiB, replicas: 1}]}")
        self.roll_out("till", vm % "true", soak="1h")
        self.assertRegex(self.wait_rollout(name="till", state="stopped", ring=1)["reason"],
                         "site a: new alert: vm till should be")
        self.fail_over()
        self.assertIn("fleet-rollout-stopped", [alert["code"] for alert in self.c.status()["alerts"]])
        self.assertEqual(self.having("vm", "till"), ["a"])
        version = stored()["version"]
        self.roll_out("till", vm % "true", attempt=2)  # the alert is no longer new, but still counts
        self.c.wait_for(lambda: stored()["version"] != version, 30, "it restarts")
        self.c.wait_for(lambda: stored()["state"] == "stopped", 60, "it stops")
        self.assertEqual(self.having("vm", "till"), ["a"])
        self.roll_out("till", vm % "false", soak="8s")
        self.wait_rollout(name="till", state="running")
        self.fail_over()
        self.wait_rollout(name="till", state="complete", passed=3)
        for i, (name, site) in enumerate(self.sites.items(), 1):
            self.assertEqual(self.c.kedge(i, "--site", name, "status")["id"], site.status()["id"])
        self.assertEqual(self.having("vm", "till"), ["a", "b", "c"])

    def test_an_offline_site_catches_up(self):
        late = self.sites["c"]
        late.kill_node(1)
        self.wait_health("c", "offline")
        self.refused("site 'c' is offline", "--site", "c", "--timeout", "2s", "status")
        self.refused("cannot reach site c, retrying", "--site", "c", "--timeout", "6s", "status")
        self.c.apply(None, documents(*({"kind": "fleet-rollout", "name": name, "soak": "1s", "documents": VM % name}
                                       for name in ("one", "two"))))
        self.wait_rollout(name="one", state="complete", passed=2, sites=3)
        late.start(1)
        for name in ("one", "two"):
            self.wait_rollout(name=name, state="complete", passed=3)
            self.assertIn(json.dumps("c " + TRICKY), json.dumps(late.kedge(1, "vm", "show", name)))

    def try_rollout(self, name, text, **fields):
        rollout = {"kind": "fleet-rollout", "name": name, "documents": text, "soak": "1s", **fields}
        return self.c.command(None, "apply", "--wait", "-f", "-", text=documents(rollout), check=False, timeout=180)

    def test_apply_checks_the_documents_and_waits_for_their_version(self):
        for text, error in (("kind: [", "documents:"), ("kind: vn", "unknown kind 'vn'"),
                            ("kind: vm\ndisks: [{sise: '${values.a}'}]", "documents:2:10: unknown key 'sise'")):
            self.assertIn(error, self.try_rollout("awaited", text).stderr)
        self.refused("not found", "fleet-rollout", "show", "awaited")
        for vm in ("first", "second"):
            self.assertEqual(self.try_rollout("awaited", VM % vm).returncode, 0)
            self.assertEqual(self.having("vm", vm), ["a", "b", "c"])
        self.c.command(None, "fleet-rollout", "rm", "awaited")

    def test_refusals_are_reported(self):
        for name, text, reason in (("role", "kind: project\nname: p\n", "refused: .*requires the role admin"),
                                   ("value", "kind: vm\nname: ${values.none}\n",
                                    r"documents:2:7: \$.values.none. is not set")):
            done = self.try_rollout(name, text, **{"site-labels": {"role": "operator"}})
            self.assertRegex(done.stderr, "has stopped: .*" + reason)
            self.assertRegex(self.wait_rollout(name=name, state="stopped")["reason"], reason)
            self.c.command(None, "fleet-rollout", "rm", name)
        self.assertEqual(self.having("project", "p"), [])

    def test_a_site_without_a_value_blocks_no_other(self):
        def supply(name):
            text = self.c.command(None, "get", "fleet-site", name).stdout
            self.c.apply(None, text.replace("values: {", "values: {extra: x, "))

        def is_alerted():
            return "fleet-values-missing" in str(self.c.status()["alerts"])

        supply("a")
        supply("c")
        self.roll_out("partial", VM.replace("text", "extra") % "partial")
        self.assertRegex(self.wait_rollout(name="partial", state="complete", passed=2)["reason"], "site b: .*not set")
        self.c.wait_for(is_alerted, 30, "the alert is raised")
        supply("b")
        self.wait_rollout(name="partial", state="complete", passed=3)
        self.c.wait_for(lambda: not is_alerted(), 30, "the alert clears")
        self.c.command(None, "fleet-rollout", "rm", "partial")

    def test_the_lesser_role_applies_and_is_audited(self):
        def write(name, text):
            with open(os.path.join(self.c.root, name), "w", encoding="utf-8") as f:
                f.write(text)
                return f.name

        for name, *role in (("vera", "viewer"), ("anna", "admin"), ("mia", "admin", "--project", "default")):
            self.c.command(1, "cert", "issue", name, "--output", os.path.join(self.c.root, name), "--role", *role)
        vera, anna, mia = (("--context", os.path.join(self.c.root, name)) for name in ("vera", "anna", "mia"))
        project = ("apply", "-f", write("project", "kind: project\nname: shop\n"))
        self.c.command(1, *vera, "--site", "a", "vm", "ls")
        self.refused("denied", *mia, "--site", "a", "vm", "ls")
        self.refused("denied", *vera, "--site", "a", *project)
        self.refused("denied", *anna, "--site", "b", *project)
        self.c.command(1, *anna, "--site", "a", *project)
        self.assertEqual(self.having("project", "shop"), ["a"])
        self.assertRegex(self.sites["a"].command(1, "audit", "ls", "--user", "hub:anna").stdout,
                         "hub:anna.*project/shop")
        link = write("link", self.sites["a"].command(1, "get", "fleet-link", "hub").stdout)
        self.refused("permanent admin", "--site", "a", "apply", "-f", link)
        self.refused("permanent admin", "--site", "a", "token")
        self.refused("does not work through a hub", "--site", "a", "node", "reset")

    def test_without_the_hub(self):
        for i in (1, 2, 3):
            self.c.kill_node(i)
        self.sites["b"].apply(1, "{kind: backup-target, name: t, type: directory, path: /nonexistent}\n---\n"
                                 "{kind: backup-policy, name: p, target: t, vms: [none]}")
        for i in (1, 2, 3):
            self.c.start(i)
        self.wait_online(*self.sites)
        self.c.wait_for(lambda: fleets.sites(self.c)["b"]["report"]["backups"] == "failing", 90, "b reports its target")
        reports = [site["report"] for site in fleets.sites(self.c).values()]
        self.assertEqual([(r["backups"], r["compliance"], r["nodes_up"]) for r in reports],
                         [("none", None, 1), ("failing", None, 1), ("none", None, 1)])
        self.assertEqual(reports[0]["versions"], self.c.kedge(1, "version")["version"])
        self.sites["b"].command(1, "backup-policy", "rm", "p")
        self.sites["b"].command(1, "backup-target", "rm", "t")


class Isolation(HubCase):
    nodes = 1

    def connects(self, name, key):
        with fleets.Peer(self.c, "site:" + name, key) as peer:
            return peer.ping()

    def test_a_command_for_an_unenrolled_site_fails(self):
        fleets.token(self.c, "planned")
        self.assertIn("is not enrolled", self.c.command(1, "--site", "planned", "status", check=False).stderr)
        self.c.command(1, "fleet-site", "rm", "planned")

    def peer(self, name):
        peer = self.enterContext(fleets.Peer(self.c, "site:" + name, fleets.enrol(self.c, name)))
        peer.report()
        return peer

    def test_credentials(self):
        token, other = fleets.token(self.c, "a"), fleets.token(self.c, "b")
        self.assertFalse(self.connects("b", fleets.enrol(self.c, "b", token)))
        self.assertFalse(self.connects("a", token.split(":")[2]))
        key = fleets.enrol(self.c, "a", token)
        self.assertFalse(self.connects("a", fleets.enrol(self.c, "a", token)))
        self.assertTrue(self.connects("b", fleets.enrol(self.c, "b", other)))
        self.assertFalse(self.connects("b", key))
        self.assertNotIn(key, self.c.command(1, "get", "fleet-site").stdout
                         + self.c.command(1, "fleet-site", "show", "a", "--json").stdout)
        for alpn in ("kedge-ctl/1", f"kedge-peer/{previous_release.current_level()}", "kedge-join/1", "kedge-bulk/1"):
            with fleets.Peer(self.c, "site:a", key, alpn) as peer:
                peer.write(rpc.pack([0, 1, "status", [{}]]))
                self.assertIsNone(peer.read(1), alpn)
        with fleets.Peer(self.c, "site:a", key) as peer:
            self.assertTrue(peer.ping())
            self.c.command(1, "fleet-site", "rm", "a")
            self.c.wait_for(lambda: not peer.ping(), 10, "the connection is closed")
        expiring = fleets.token(self.c, "a", "--expires", "1s")
        self.c.holds_for(lambda: not self.connects("a", key), 1.5,
                         "the old key is not valid for a new site of that name")
        self.assertFalse(self.connects("a", fleets.enrol(self.c, "a", expiring)))

    def test_a_site_cannot_read_or_speak_for_another(self):
        own, other = self.peer("own"), self.peer("other")
        for site, method in (("other", "status"), ("", "fleet.status")):
            own.send(fleets.CALL, 1, site, "root", 2, method, rpc.pack({}))
        self.assertTrue(own.ping() and other.ping())
        with concurrent.futures.ThreadPoolExecutor() as pool:
            result = pool.submit(self.c.kedge, 1, "--site", "other", "timing", "show")
            number = other.receive()[1]
            own.send(fleets.REPLY, number, 0, "", rpc.pack({"from": "own"}))
            self.assertTrue(own.ping())
            other.send(fleets.REPLY, number, 0, "", rpc.pack({"from": "other\x1b", "n": 2**64 - 1}))
            self.assertEqual(result.result(), {"from": "other?", "n": 2**64 - 1})
        self.c.apply(1, "{kind: fleet-site, name: other, labels: {x: y}, values: {text: private}}")
        self.roll_out("r", VM % "s", **{"site-labels": {"x": "y"}})
        _, _, uid, digest, _, _, context = other.receive()
        self.assertIn(b"private", context)
        own.send(fleets.RESULT, uid, digest, 4, "failed")
        self.assertTrue(own.ping())
        self.assertEqual(fleets.sites(self.c)["other"]["rollouts"][0]["state"], "pending")
        other.send(fleets.RESULT, uid, digest, 2, "")
        self.wait_rollout(name="r", state="complete", passed=1)

    def test_a_site_cannot_obtain_the_callers_files(self):
        peer = self.peer("curious")
        text = "{kind: vm, name: v, memory: 64MiB, run: false, cloud-init: {user-data: %s/n1/kedge.conf}}" % self.c.root
        with concurrent.futures.ThreadPoolExecutor() as pool:
            result = pool.submit(self.refused, "names a file", "--site", "curious", "vm", "set", "v", "vcpus=2")
            peer.send(fleets.REPLY, peer.receive()[1], 0, "", rpc.pack({"documents": [{"text": text}]}))
            result.result()

    def test_reports_are_text_and_stay_out_of_the_log(self):
        peer, http = self.peer("noisy"), web.client(self.c)
        before = self.c.status()["applied"]
        for i in range(100):
            peer.report(rpc.Bytes(b"\x1b[2J\xff\n%d" % i), (3, 2, 1))
        self.assertLess(self.c.status()["applied"] - before, 10)
        self.assertRegex(self.c.command(1, "fleet", "status", "noisy").stdout,
                         r"warning +3/3 .* 2 violations .*\?\[2J\?\?99")
        report = http.request("GET", "/v1/fleet?name=noisy").json["sites"][0]["report"]
        self.assertEqual(report["compliance"], {"policies": 3, "violations": 2, "exempted": 1})
        self.c.wait_for(lambda: 'fleet_sites{state="online"} 1' in self.c.command(1, "metrics").stdout, 20,
                        "it is counted")
        peer.send(fleets.REPORT, "x" * 5000)
        self.assertFalse(peer.ping())


class Seed(HubCase):
    nodes = 1

    def test_a_new_cluster_accepts_its_first_command(self):
        hub = self.enterContext(harness.NoGuests(1, form=False, name="new"))
        hub.init(1)
        hub.start(1)

        def first_response():
            done = hub.command(1, "fleet", "token", "shop", check=False)
            return done.returncode != UNREACHABLE and done

        done = hub.wait_for(first_response, 30, "kedged responds", poll=0.001)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_three_machines_form_a_site(self):
        site = self.enterContext(harness.NoGuests(3, form=False, name="seeded"))
        seed = {"cluster": "shop", "secret": random.randbytes(32).hex(),
                "fleet": {"token": fleets.token(self.c, "shop"), "role": "operator", "delegate-secrets": True},
                "nodes": [{"name": node.name, "listen": node.listen} for node in site.nodes]}

        def write(name, **changes):
            with open(os.path.join(site.root, name), "w", encoding="utf-8") as f:
                json.dump({**seed, **changes}, f)
                return f.name

        def boot(node):
            process = subprocess.Popen([harness.BUILD + "/kedge", "seed", path, "--name", node.name, "--dir", node.dir],
                                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            self.addCleanup(process.kill)
            return process

        def finish(node, process):
            site.wait_for(lambda: os.path.exists(node.dir + "/kedge.conf"), 60, "the node is configured")
            site.configure(node.number)
            site.start(node.number)  # as kedged.path does
            self.assertEqual(process.wait(120), 0)

        path, spare = write("seed"), ("--dir", site.root + "/spare")
        self.refused("64 hexadecimal digits", "seed", write("weak", secret="password"), "--dry-run")
        self.refused("exactly one node", "seed", path, *spare)
        early = boot(site.node(2))
        finish(site.node(1), boot(site.node(1)))
        finish(site.node(2), early)
        self.refused("rejected the token", "seed", write("wrong", secret="a" * 64), "--name", "n3", "--timeout", "3s",
                     *spare)
        self.assertEqual(boot(site.node(1)).wait(120), 0)
        finish(site.node(3), boot(site.node(3)))
        site.wait_formed()
        self.refused("second cluster", "seed", path, "--name", "n1", *spare)
        self.wait_online("shop")
        self.assertIn("operator+secrets", self.c.command(1, "fleet", "status").stdout)

        self.roll_out("r", "{kind: vm, name: s, memory: 64MiB, run: false, cloud-init: {user-data: u.yaml}}\n---\n"
                           "{kind: file, name: u.yaml, text: '#cloud-config'}", soak="1h")
        self.c.wait_for(lambda: fleets.sites(self.c)["shop"]["rollouts"]
                        == [{"name": "r", "state": "soaking", "reason": None}], 60, "it soaks")
        self.c.command(1, "--site", "shop", "vm", "set", "s", "memory=96MiB")
        self.assertEqual(site.vm(1, "s")["memory_bytes"], 96 << 20)
        site.kill_node(site.leader())  # the next leader has the key, and the alerts from before the rollout
        self.c.wait_for(lambda: (fleets.sites(self.c)["shop"]["report"]["nodes_up"],
                                 fleets.sites(self.c)["shop"]["health"] == "offline") == (2,
                                                                                          False), 90, "it reconnects")
        self.c.holds_for(lambda: fleets.sites(self.c)["shop"]["rollouts"][0]["state"] == "soaking", 5,
                         "the lost node is not the rollout's fault")


if __name__ == "__main__":
    harness.main()
