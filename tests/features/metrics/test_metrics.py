#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Metrics, their history, failover timelines and remote write, with a real Prometheus."""
import base64
import glob
import json
import math
import pathlib
import re
import shutil
import signal
import string
import subprocess
import time

import disks
import harness
import monitoring
from monitoring import exported

GUEST = "10.77.0.57"
WAITS = {"cpu_wait", "cpu_throttled", "disk_wait", "disk_throttled"}  # stored only if they are notable


def point(history, second):
    """{series: value} at a time."""
    return {s["name"]: s["values"][(second - history["start"]) // history["step_sec"]] for s in history["series"]}


class Failover(harness.ClusterCase):
    slow = True
    needs_linux = True
    namespaces = True

    def in_hub(self, *argv):
        return ["nsenter", "--net=/run/netns/" + self.c.hub, *argv]

    def ping(self, address=GUEST, count=1, size=8):
        argv = self.in_hub("busybox", "ping", "-q", "-c", str(count), "-i", "0.02", "-s", str(size), "-W", "1", address)
        return subprocess.run(argv, capture_output=True, check=False).returncode == 0

    def history(self, i, *args):
        return self.c.kedge(i, "history", "vm", "web", *args)

    def failovers(self, i):
        return self.c.kedge(i, "failovers", "web")["failovers"]

    def scrape(self):
        """With the shipped configuration, and its commands."""
        c = self.c
        config = monitoring.shipped("prometheus.yml").replace("10.0.0.", "10.77.0.").replace("15s", "5s")
        return monitoring.Prometheus(self, inside=self.in_hub(), files={
            "prometheus.yml": config.replace('"localhost:9093"', ""), "rules.yml": monitoring.shipped("rules.yml"),
            "kedge.token": c.command(1, "user", "token", "prometheus", "--role", "viewer").stdout,
            "kedge-ca.crt": pathlib.Path(c.node(1).dir, "pki/ca.crt").read_text(encoding="utf-8")})

    def check_scraped(self, prometheus, old, new):
        c = self.c
        for expression, values in (("sum(up)", [2]), ('kedge_node_up{node="n%d"}' % old, [0, 0]),
                                   ('kedge_vm_info{node="n%d"} * on (instance) kedge_vm_up' % new, [1, 1]),
                                   ("kedge_failovers_total", [1, 1]), ("kedge_volume_replicas_in_sync", [2, 2]),
                                   ('ALERTS{alertname="KedgeVMFailedOver", vm="web", alertstate="firing"}', [1]),
                                   ('ALERTS{alertname="KedgeAlert", code="node-down", object="n%d"}' % old, [1])):
            c.wait_for(lambda e=expression, v=values: prometheus.values(e) == v, 60, "%s is %s" % (expression, values))

        def has_data(query):
            query = string.Template(query).substitute(cluster="shop-12", __rate_interval="1m", __range="5m",
                                                      __interval="5s")
            result = prometheus.get("query_range", query=query, start=time.time() - 1800, end=time.time(), step=5)
            return any(not math.isnan(float(value)) for series in result["result"] for _, value in series["values"])

        panels = json.loads(monitoring.shipped("dashboard.json"))["panels"]
        queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]
        self.assertGreater(len(queries), 20)
        self.assertFalse(has_data(queries[0].replace("quorum", "quota")))
        # test_panels.py has the others.
        for query in (query for query in queries if "kedge_backup_" not in query and "kedge_fleet_" not in query):
            c.wait_for(lambda query=query: has_data(query), 60, "data for " + query)

    def check_measurements(self, owner, other):
        """Another node exports what the kernel and the guest itself report."""
        c = self.c
        c.wait_for(self.ping, 60, "the guest responds")
        # The guest drops these: they reach its MAC address, but are for another IP address.
        harness.ip("-n", c.hub, "neigh", "add", "10.77.0.58", "lladdr", c.vm(other, "web")["mac"], "dev", "br0")
        self.ping("10.77.0.58", count=50, size=1400)

        def counted():
            m = {series.split("{")[0][len("kedge_"):]: value for series, value in exported(c, other).items()}
            return m["vm_network_receive_bytes_total"] > 35000 and m["vm_disk_written_bytes_total"] and m

        m = c.wait_for(counted, 30, "received data and writes are counted")
        stat = pathlib.Path("/proc/%d/stat" % c.qemu("web", owner).pid).read_text().rsplit(")", 1)[1].split()
        self.assertTrue(0 < m["vm_network_transmit_bytes_total"] < 35000, m)
        self.assertTrue(0.1 < m["vm_cpu_seconds_total"] < (int(stat[11]) + int(stat[12])) / 100 + 0.1, m)
        self.assertAlmostEqual(m["vm_memory_resident_bytes"] / (int(stat[21]) * 4096), 1, delta=0.5)
        self.assertGreaterEqual(m["volume_read_bytes_total"], 4 << 20)
        self.assertEqual(m["volume_written_bytes_total"], 4096 * m["volume_writes_total"])
        self.assertLessEqual(m["vm_disk_written_bytes_total"], m["volume_written_bytes_total"])
        row = r"(?m)^web +n%d +[\d.]+%% +[\d.]+ MiB +\S+ \w+/s +[\d.]+ KiB/s " % owner
        c.wait_for(lambda: re.search(row, c.command(other, "top").stdout), 30, "top shows the writes")

    def record_a_minute(self, nodes):
        """Returns a time whose minute is complete in the history of @nodes."""
        c = self.c
        c.wait_for(lambda: all(c.kedge(i, "top")["vms"][0]["cpu"] is not None for i in nodes), 30, "all have rates")
        second = int(time.time()) + 15
        c.wait_for(lambda: time.time() > second - second % 60 + 65, 90, "the minute is over")
        return second

    def check_timeline(self, old, new, killed):
        def complete():
            timeline = self.failovers(new)[0]
            return self.ping() and None not in [p["duration_ms"] for p in timeline["phases"]] and timeline

        timeline = self.c.wait_for(complete, 60, "the timeline is complete")
        self.assertEqual((timeline["from"], timeline["to"]), ("n%d" % old, "n%d" % new))
        self.assertEqual([p["name"] for p in timeline["phases"]], ["lease-expiry", "takeover", "start", "boot"])
        lease, takeover, start, boot = (p["duration_ms"] for p in timeline["phases"])
        self.assertEqual([p["start_ms"] for p in timeline["phases"]],
                         [0, lease, lease + takeover, lease + takeover + start])
        self.assertTrue(lease >= 2410 and start > 0 and boot > 0, timeline)
        self.assertLess(start + boot, (time.time() - killed) * 1000)
        print("    " + self.c.command(new, "failovers").stdout.rstrip().replace("\n", "\n    "))
        return timeline

    def test_a_node_dies(self):
        c = self.c
        harness.ip("-n", c.hub, "addr", "add", "10.77.0.254/24", "dev", "br0")
        harness.ip("-n", c.hub, "link", "set", "lo", "up")
        prometheus = self.scrape()
        c.wait_for(c.has_room, 30, "all nodes can take disks")
        old = c.create("web", cmdline=harness.CMDLINE + " no_timer_check kedge.pause=1 kedge.ip=%s/24" % GUEST,
                       extra="disks: [{name: root, size: 4MiB, replicas: 3}]\n")
        survivors = [i for i in (1, 2, 3) if i != old]
        self.check_measurements(old, survivors[0])

        minute = self.record_a_minute(survivors)
        before = {i: point(self.history(i), minute) for i in survivors}
        unknown = {name for values in before.values() for name, value in values.items() if value is None}
        self.assertEqual(unknown - WAITS, {"guest_memory"}, "only that needs a balloon device")
        c.wait_for(lambda: prometheus.values("kedge_vm_up") == [1, 1, 1], 60, "every node exports the VM")
        c.wait_for(lambda: exported(c, survivors[0])['kedge_vm_failover_ready{vm="web"}'], 30, "it can fail over")
        killed = time.time()
        c.kill_node(old)
        new = c.wait_for(lambda: c.runs_on("web", but=(old,)), 30, "the VM runs elsewhere")
        timeline = self.check_timeline(old, new, killed)
        for i in survivors:
            c.wait_for(lambda i=i: timeline in self.failovers(i), 20, "n%d has the timeline" % i)
            self.assertEqual(point(self.history(i), minute), before[i], "the time on the dead node is still there")
        self.check_scraped(prometheus, old, new)
        monitoring.promtool("check", "metrics", text=c.command(new, "metrics").stdout)

        shutil.rmtree(c.node(old).dir + "/metrics", ignore_errors=True)
        harness.set_option(c.node(old).dir + "/kedge.conf", "metrics", "history", "no")
        c.start(old)
        c.wait_for(lambda: timeline in self.failovers(old), 30, "the returning node receives the timeline")
        c.wait_for(lambda: point(self.history(old), minute) in before.values(), 30, "and fills its gap")

        for i in (old, new):  # this saves the current minute
            c.node(i).kedged.send_signal(signal.SIGTERM)
            self.assertEqual(c.node(i).kedged.wait(60), 0)
        self.assertEqual([bool(glob.glob(c.node(i).dir + "/metrics/minutes-*")) for i in (old, new)], [False, True])
        for i in (1, 2, 3):
            c.kill_node(i)
        c.start(new)
        c.wait_for(lambda: timeline in self.failovers(new), 30, "a node without a quorum has its timelines")
        self.assertEqual(point(self.history(new), minute), before[new])
        self.assertIsNotNone(point(self.history(new, "400d"), minute)["memory"])
        m = exported(c, new)
        self.assertEqual((m["kedge_quorum"], m['kedge_alert{code="no-quorum",severity="critical"}']), (0, 1))


class WithoutGuests(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(cls.nodes, name=cls.__name__)

    def put(self, *documents):
        self.c.apply(1, "".join("---\n%s\n" % json.dumps(document) for document in documents))

    def start(self):
        self.prometheus = monitoring.Prometheus(self)
        self.gateway = monitoring.Gateway(self, self.prometheus)
        self.oauth2 = {"token-url": self.gateway.url + "/token", "client-id": "kedge", "scope": self.gateway.SCOPE}
        self.addCleanup(self.c.command, 1, "delete", "metrics-target", "hq")

    def target(self, value, labels=(), **fields):
        self.put({"kind": "secret", "name": "key", "value": value},
                 {"kind": "metrics-target", "name": "hq", "url": self.gateway.url + "/api/v1/write", "interval": "1s",
                  "secret": "key", "external-labels": dict(labels), **fields})

    def wait_pushes(self, count=1):
        written = self.gateway.written
        self.c.wait_for(lambda: self.gateway.written >= written + count, 40, "Prometheus accepts %d pushes" % count)

    def wait_values(self, expression, values):
        self.c.wait_for(lambda: self.prometheus.values(expression) == values, 40, "%s is %s" % (expression, values))

    def alerts(self):
        return self.c.alerts_with("metrics-push-failing")

    def test_oauth2_through_a_leader_change(self):
        c = self.c
        self.start()
        self.target(self.gateway.SECRET + "\n", {"cluster": "shop", "Zone": "a"}, oauth2=self.oauth2)
        self.wait_values('kedge_node_up{cluster="shop", job="kedge", Zone="a"}', [1, 1, 1])
        c.wait_for(lambda: self.gateway.written >= self.gateway.issued + 3, 40, "the token is reused")
        self.gateway.accepted.clear()
        self.wait_pushes(2)

        leader = c.wait_for(c.leader, 30, "there is a leader")
        c.kill_node(leader)
        try:
            self.wait_values('kedge_node_up{node="n%d"}' % leader, [0])
            self.wait_values('kedge_alert{code="node-down", object="n%d"}' % leader, [1])
            self.wait_values("count(kedge_cluster_info)", [1])  # the new leader continues the same series
        finally:
            c.start(leader)
        self.wait_values('kedge_alert{code="node-down"}', [])  # by a stale marker
        c.wait_formed()

    def test_a_wrong_secret_raises_an_alert(self):
        c = self.c
        self.start()
        self.gateway.wants_basic, self.gateway.lifetime = True, "1"
        self.target("wrong", oauth2=self.oauth2)
        expected = "metrics target hq: get an access token: the server returned HTTP status 401: Invalid client secret."
        c.wait_for(lambda: [a["text"] for a in self.alerts()] == [expected], 40, "the alert gives the reason")
        c.wait_for(lambda: "HTTP status 401" in c.command(2, "metrics-target", "show", "hq").stdout, 40, "so does show")
        self.put({"kind": "secret", "name": "key", "value": self.gateway.SECRET})
        c.wait_for(lambda: self.gateway.issued >= 3, 40, "tokens are replaced before they expire")
        c.wait_for(lambda: not self.alerts(), 40, "the alert clears")

    def test_basic_and_bearer_authentication(self):
        self.start()
        self.gateway.accepted = {"Basic " + base64.b64encode(b"shop:pass word").decode(), "Bearer abc.def"}
        self.target("pass word", {"by": "basic"}, user="shop")
        self.wait_values('kedge_quorum{by="basic"}', [1])
        self.target("abc.def", {"by": "bearer"})
        self.wait_values('kedge_quorum{by="bearer"}', [1])
        self.target("abc.def\nX-Injected: 1")
        self.c.wait_for(lambda: "not a bearer token" in str(self.alerts()), 40, "a line break is refused")

    def test_a_hung_receiver_delays_nothing(self):
        c = self.c
        self.start()
        self.gateway.proceed.clear()
        self.target("abc")
        c.wait_for(lambda: self.gateway.arrived, 40, "a push hangs")
        leader = c.wait_for(c.leader, 30, "there is a leader")
        self.assertIn("kedge_quorum", exported(c, leader))
        c.node(leader).kedged.send_signal(signal.SIGTERM)
        self.assertEqual(c.node(leader).kedged.wait(60), 0)
        c.start(leader)
        c.wait_formed()

    def test_many_series_are_split(self):
        self.start()
        self.gateway.accepted = {"Bearer abc"}
        self.put(*({"kind": "vm", "name": "vm%d" % i, "memory": "64MiB", "run": False} for i in range(100)))
        self.target("abc", {"l%d" % i: "x" * 63 for i in range(16)}, interval="4m")
        series = sum('vm="' in key for key in exported(self.c, self.c.leader()))
        self.assertGreaterEqual(series, 700)
        self.wait_values('count({vm!=""})', [series])
        self.c.wait_for(lambda: self.gateway.written > 1, 10, "they came in several requests")

    def test_replica_lag(self):
        c = self.c
        c.wait_for(c.has_room, 30, "all nodes can take disks")
        self.put({"kind": "volume", "name": "data", "size": "8MiB", "replicas": 2, "nodes": ["n1", "n2"]})
        c.command(1, "volume", "export", "data", "--node", "n1")
        lag = 'kedge_volume_replica_lag_bytes{volume="data",node="n2"}'
        degraded = 'kedge_volume_degraded_seconds{volume="data"}'
        c.wait_for(lambda: disks.volume(c, 1, "data")["served"] and disks.is_whole(c, 1, "data")
                   and exported(c, 3)[lag] == 0, 40, "the volume is in sync")
        c.kill_node(2)
        try:
            uri = "nbd+unix:///data?socket=%s/run/nbd.sock" % c.node(1).dir
            write = ["qemu-io", "-f", "raw", "-c", "write -P 5 0 2M", uri]
            c.wait_for(lambda: subprocess.run(write, capture_output=True, check=False).returncode == 0, 40, "a write")
            c.wait_for(lambda: exported(c, 3)[degraded] and lag not in exported(c, 3), 40, "the lag is unknown")
        finally:
            c.start(2)
        c.wait_for(lambda: exported(c, 3)[lag] == exported(c, 3)[degraded] == 0, 60, "the replica has caught up")
        row = re.compile(r"REPLICA LAG.*ALLOCATED +DISK LATENCY.*\n.*  [\d.]+  +(-|[\d.]+ ?[A-Za-z]+)  ", re.M)
        c.wait_for(lambda: row.search(c.command(3, "history", "volume", "data").stdout), 40, "the volume has a history")

    def test_invalid_input(self):
        target = {"kind": "metrics-target", "name": "bad", "url": "http://127.0.0.1:9"}
        oauth2 = {"token-url": "http://127.0.0.1:9", "client-id": "a"}
        for fields, text in (({"user": "a"}, "user requires the field secret"),
                             ({"oauth2": oauth2}, "oauth2 requires the field secret"),
                             ({"oauth2": oauth2, "user": "a", "secret": "key"}, "exclude each other"),
                             ({"secret": "missing"}, "missing"),
                             ({"external-labels": {"a-b": "c"}}, "invalid label name 'a-b'"),
                             ({"url": "file:///dev/null"}, "url")):
            done = self.c.apply(1, json.dumps({**target, **fields}), False)
            self.assertTrue(done.returncode and text in done.stderr, (fields, done.stderr))
        for args, code in ((("history", "network", "lan"), 2), (("history", "vm", "none"), 3),
                           (("history", "node", "n1", "401d"), 2), (("history", "node", "n1", "0s"), 2),
                           (("history", "node", "n1", "soon"), 2), (("failovers", "none"), 3)):
            self.assertEqual(self.c.command(1, *args, check=False).returncode, code, args)


if __name__ == "__main__":
    harness.main()
