#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Standbys check that they could take over an address. The guests are stand-ins, and the test serves for them."""
import http.server
import json
import threading

import harness
import latent_faults
import stand_ins
import traffic
from latent_faults import wait_claim

ADDRESS, BACKEND, PC = "10.77.0.80", "10.77.0.60", "10.77.0.100"
BACKEND_MAC = "52:54:00:77:00:60"
KIND = "load-balancer"


class Backend(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"boot=1")

    def log_message(self, *args):
        pass


class Standbys(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = c = stand_ins.Cluster(3, namespaces=True, name=cls.__name__)
        harness.ip("-n", c.hub, "link", "set", "br0", "address", BACKEND_MAC)
        for address in PC, BACKEND:
            harness.ip("-n", c.hub, "addr", "add", address + "/24", "dev", "br0")
        harness.ip("-n", c.hub, "link", "set", "lo", "up")
        with traffic.inside(c.hub):
            server = http.server.ThreadingHTTPServer((BACKEND, 80), Backend)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        cls.addClassCleanup(server.server_close)
        cls.addClassCleanup(server.shutdown)
        c.apply(1, json.dumps(stand_ins.vm("web", disks=[stand_ins.disk("root", replicas=3)], labels={"app": "web"},
                                           networks=[{"network": "lan", "address": BACKEND, "mac": BACKEND_MAC}])))

    def setUp(self):
        super().setUp()
        self.c.wait_formed()

    def publish(self, kind, name, **fields):
        """Returns the holder and the standbys."""
        self.document = {"kind": kind, "name": name, "address": ADDRESS, **fields}
        self.c.apply(None, json.dumps(self.document))
        self.addCleanup(self.c.command, None, kind, "rm", name)
        holder = self.holder()
        wait_claim(self.c, "yes")
        return holder, [i for i in (1, 2, 3) if i != holder]

    def balance(self):
        return self.publish(KIND, "front", ports=[80], check={"interval": "1s", "timeout": "1s", "failures": 1},
                            **{"match-labels": {"app": "web"}})

    def holder(self, but=0):
        def find():
            status = self.c.kedge(None, self.document["kind"], "show", self.document["name"])["status"]
            return status["state"] == "ready" and status["node"] != f"n{but}" and status["node"]
        return self.c.node(self.c.wait_for(find, 60, "a node holds it", poll=0.2)).number

    def check_now(self):
        self.c.apply(None, json.dumps({**self.document, "description": "changed"}))

    def test_a_backend_admits_only_the_holder(self):
        c = self.c
        holder, (first, second) = self.balance()
        with latent_faults.blocked(c, [first], BACKEND, 80):
            with latent_faults.blocked(c, [second], BACKEND, 80):
                self.check_now()
                wait_claim(c, "no", f"node n{holder} fails", "load-balancer front",
                           f"cannot reach its backend web at {BACKEND}:80")
            wait_claim(c, "yes")
            c.kill_node(holder)
            self.addCleanup(c.start, holder)
            self.assertEqual(self.holder(but=holder), second, "the failover prefers the node that has passed")
            c.wait_for(lambda: traffic.attempt(c.hub, ADDRESS), 30, "a client is served")

    def test_a_backend_that_is_down_for_all_is_no_fault_of_a_standby(self):
        self.balance()
        with latent_faults.blocked(self.c, [1, 2, 3], BACKEND, 80):
            self.check_now()
            self.c.wait_for(lambda: self.c.kedge(None, KIND, "show", "front")["status"]["down"], 30, "it is down")
            wait_claim(self.c, "yes")

    def test_http_is_off_on_the_standbys(self):
        holder, (first, second) = self.publish("management-address", "default")
        with latent_faults.http_off(self.c, [first]):
            with latent_faults.http_off(self.c, [second]):
                wait_claim(self.c, "no", f"node n{holder} fails", "management-address default", "has HTTP off")
            wait_claim(self.c, "yes")

    def test_the_standbys_have_no_address_in_its_network(self):
        c = self.c
        network = {"kind": "network", "name": "side", "uplink": "side0"}
        for node in c.nodes:
            harness.ip("-n", c.hub, "link", "add", f"s{node.number}", "type", "veth", "peer", "name", "side0", "netns",
                       node.namespace)
            harness.ip("-n", c.hub, "link", "set", f"s{node.number}", "up")
            harness.ip("-n", node.namespace, "link", "set", "side0", "up")
        harness.ip("-n", c.node(1).namespace, "addr", "add", "10.78.0.1/24", "dev", "side0")
        c.apply(None, json.dumps(network))
        c.apply(None, json.dumps({"kind": KIND, "name": "side", "network": "side", "address": "10.78.0.80",
                                  "ports": [80], "match-labels": {"app": "none"}}))
        self.addCleanup(c.command, None, "network", "rm", "side")
        self.addCleanup(c.command, None, KIND, "rm", "side")
        wait_claim(c, "no", "node n1 fails", "load-balancer side", "needs an IPv4 address in network side")
        harness.ip("-n", c.node(3).namespace, "addr", "add", "10.78.0.3/24", "dev", "side0")
        wait_claim(c, "yes")


if __name__ == "__main__":
    harness.main()
