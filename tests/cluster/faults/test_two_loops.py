#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Leases, Raft and failover do not depend on the loop that serves requests and features (P2, P3, P6)."""
import contextlib
import json
import re
import signal
import time

import disks
import harness
import rpc
import stalls
import web

STALL_S = 60


def metric(c, i, name):
    return float(re.search(r'^kedge_%s{node="n%d"} (.*)$' % (name, i), c.command(i, "metrics").stdout, re.M).group(1))


def lease_left(c, i):
    with open(c.node(i).dir + "/run/guard.page", "rb") as page:
        now = time.clock_gettime(time.CLOCK_BOOTTIME)
        return int.from_bytes(page.read(24)[16:], "little") / 1e6 - now


class Failover(harness.ClusterCase):
    slow = True

    def test_with_all_services_stalled(self):
        c = self.c
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        owner = c.create("till", extra="disks: [{name: root, size: 8MiB, replicas: 3}]\n")
        c.wait_for(lambda: disks.is_whole(c, None, "till.root"), 60, "all replicas are in sync", poll=0.25)
        c.wait_for(lambda: c.status()["may_fail"] == "Any one node may fail.", 30, "failover is ready", poll=0.25)
        if owner == c.leader():  # on a busy machine, an election can outlast the leases
            c.command(owner, "vm", "move", "till", timeout=120)
            owner = c.wait_for(lambda: c.runs_on("till", but=(owner,)), 60, "the guest has moved")
        last = c.wait_for(lambda: disks.last_written(c, "till", owner), harness.BOOT_S, "the guest writes")
        survivors = [node.number for node in c.nodes if node.number != owner]
        expirations = c.wait_for(lambda: [metric(c, i, "node_lease_expirations_total") for i in survivors], 30,
                                 "the first samples", poll=0.5)

        with contextlib.ExitStack() as stack:
            for i in survivors:
                stack.enter_context(stalls.service(c.agent(i)))
            began = time.monotonic()
            self.assertNotEqual(c.command(owner, "vm", "ls", "--timeout", "1s", check=False).returncode, 0)
            c.kill_node(owner)
            killed = time.monotonic()
            c.wait_started("till", harness.FAILOVER_S, but=(owner,))
            print("    QEMU exists after %.1f s" % (time.monotonic() - killed))
            c.wait_for(lambda: any(disks.last_written(c, "till", i) > last for i in survivors), 40, "it writes again")
            c.holds_for(lambda: min(lease_left(c, i) for i in survivors) > 0, began + STALL_S - time.monotonic(),
                        "the survivors have their leases")

        to = c.wait_for(lambda: c.runs_on("till"), 30, "the guest runs")
        c.wait_for(lambda: c.vm(to, "till")["node"] == "n%d" % to, 30, "the services have caught up")
        self.assertGreater(disks.check_log(c, "till", disks.data(c, to, "till.root")), 0)
        self.assertEqual(c.wait_for(lambda: [metric(c, i, "node_lease_expirations_total") for i in survivors], 30,
                                    "new samples", poll=0.5), expirations)
        self.assertTrue(0 < metric(c, to, "node_longest_iteration_seconds") < STALL_S / 2)


class Stalls(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(3, name=cls.__name__)

    def setUp(self):
        super().setUp()
        self.c.wait_formed()
        self.leader = self.c.leader()
        self.follower = self.leader % 3 + 1

    def test_status_tells_a_stalled_leader_from_a_lost_quorum(self):
        def is_told():
            status = self.c.status(self.follower)
            return status["quorum"] and "leader-unresponsive" in [alert["code"] for alert in status["alerts"]]

        with stalls.service(self.c.agent(self.leader)):
            self.c.wait_for(is_told, 10, "the status names the cause")
        self.c.wait_for(lambda: not is_told(), 10, "the alert clears")

    def secrets(self):
        self.c.apply(self.follower, "kind: secret\nname: barrier\nvalue: v\n")
        return [secret["name"] for secret in self.c.kedge(self.follower, "secret", "ls")["resources"]]

    def test_a_stalled_leader_hands_over_and_is_reported(self):
        with stalls.service(self.c.agent(self.leader)):
            self.c.wait_for(lambda: ("requests-stalled", "n%d" % self.leader) in
                            [(a["code"], a["object"]) for a in self.c.status(self.follower)["alerts"]], 20, "the alert")
            self.assertIn("barrier", self.secrets())

    def test_a_certificate_revoked_during_a_stall_is_refused(self):
        c, path = self.c, self.c.root + "/eve.pem"
        c.command(self.leader, "cert", "issue", "eve", "--role", "admin", "--output", path)
        client = self.enterContext(contextlib.closing(rpc.Client(c.node(self.follower).listen, path)))
        client.call("status")
        params = {"session": 7, "num": 1, "documents": [{"kind": "secret", "name": "revoked", "value": "v"}]}
        with stalls.service(c.agent(self.follower)):
            c.command(self.leader, "cert", "revoke", "--name", "eve")
            index = c.status(self.leader)["applied"]
            c.wait_for(lambda: c.status(self.leader)["nodes"][self.follower - 1]["applied"] >= index, 10, "its core")
            client.socket.sendall(rpc.pack([0, 1, "resource.apply", [params]]))
        self.assertNotIn("revoked", self.secrets())

    def test_a_request_abandoned_during_a_stall_is_dropped(self):
        text = json.dumps({"kind": "secret", "name": "abandoned", "value": "v"})
        with stalls.service(self.c.agent(self.follower)):
            done = self.c.command(self.follower, "apply", "-f", "-", "--timeout", "2s", text=text, check=False)
        self.assertNotEqual(done.returncode, 0)
        self.assertNotIn("abandoned", self.secrets())

    def test_an_http_request_does_not_outlast_a_long_stall(self):
        client = web.client(self.c, self.follower)
        connection = client.connection()
        headers = {**client.headers, "Content-Type": "application/json"}
        connection.request("PUT", "/v1/secrets/timely", '{"value": "v"}', headers)
        connection.getresponse().read()
        with stalls.service(self.c.agent(self.follower)), contextlib.closing(connection):
            connection.request("PUT", "/v1/secrets/expired", '{"value": "v"}', headers)
            time.sleep(11)  # the fault itself
        self.c.wait_for(client.is_up, 30, "HTTP is served again")
        self.c.holds_for(lambda: "expired" not in self.secrets(), 1, "the change is not applied")

    def test_a_stalled_follower_catches_up(self):
        with stalls.service(self.c.agent(self.follower)):
            self.c.apply(self.leader, "kind: secret\nname: late\nvalue: v\n")
        self.c.wait_for(lambda: self.c.command(self.follower, "secret", "show", "late", "--stale"), 10,
                        "it has the change")

    def test_kedged_stops_although_its_service_is_stalled(self):
        with stalls.service(self.c.agent(self.follower)) as thread:
            self.c.signal(self.follower, "kedged", signal.SIGTERM)
            self.c.wait_for(lambda: stalls.has_ended(thread), 15, "kedged exits")
        self.assertEqual(self.c.node(self.follower).kedged.wait(), 0)
        self.c.start(self.follower)

    def test_kedged_restarts_after_two_minutes(self):
        with stalls.service(self.c.agent(self.follower)) as thread:
            self.c.wait_for(lambda: stalls.has_ended(thread), 130, "kedged restarts")
        self.c.wait_for(lambda: self.c.is_formed(self.follower), 30, "it serves requests again")


if __name__ == "__main__":
    harness.main()
