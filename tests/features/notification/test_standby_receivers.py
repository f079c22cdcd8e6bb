#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every host checks that it could deliver alerts, and the promise of `kedge status` depends on that."""
import http.server
import itertools
import json
import threading

from aiosmtpd.controller import Controller

import harness
import latent_faults
import test_notifications
import traffic
from latent_faults import wait_claim

SERVER = "10.77.0.100"


class Hook(test_notifications.Hook):
    def admits(self):
        return self.client_address[0] not in self.server.refused

    def do_POST(self):
        if self.admits():
            super().do_POST()
        else:
            self.send_error(403)

    def do_OPTIONS(self):
        self.server.probes.append((self.client_address[0], self.headers["Authorization"]))
        self.send_error(self.server.probe_status if self.admits() else 403)


class Mailbox(test_notifications.Mailbox):
    refused = ()

    async def handle_RCPT(self, server, session, envelope, address, options):
        if session.peer[0] in self.refused:
            return "554 relay access denied"
        return await super().handle_RCPT(server, session, envelope, address, options)


class Standbys(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.NoGuests(3, namespaces=True, name=cls.__name__)
        harness.ip("-n", c.hub, "addr", "add", SERVER + "/24", "dev", "br0")
        harness.ip("-n", c.hub, "link", "set", "lo", "up")
        c.apply(1, "kind: secret\nname: key\nvalue: s3cret\n")

    def setUp(self):
        super().setUp()
        self.c.wait_formed()
        self.revisions = itertools.count()
        self.others = [self.c.node(2).host, self.c.node(3).host]
        with traffic.inside(self.c.hub):
            self.hook = http.server.ThreadingHTTPServer((SERVER, 0), Hook)
        self.hook.posts, self.hook.probes, self.hook.refused = [], [], []
        self.hook.status, self.hook.probe_status = 204, 405
        self.fields = {"url": f"http://{SERVER}:{self.hook.server_port}/hidden-path", "secret": "key"}
        threading.Thread(target=self.hook.serve_forever, daemon=True).start()
        self.addCleanup(self.hook.server_close)
        self.addCleanup(self.hook.shutdown)
        self.addCleanup(self.c.command, None, "notification", "rm", "ops")

    def define(self, delay="1h"):
        """Each call is another revision, which makes the checks due."""
        self.c.apply(None, json.dumps({"kind": "notification", "name": "ops", "delay": delay,
                                       "description": str(next(self.revisions)), **self.fields}))

    def failing_nodes(self):
        others = self.c.kedge(1, "notify", "test", "ops")["other_nodes"]
        self.assertEqual([(other["node"], other["tested"]) for other in others], [("n2", True), ("n3", True)])
        return [other["node"] for other in others if other["error"]]

    def test_a_firewall_admits_one_node(self):
        c = self.c
        with latent_faults.blocked(c, [2, 3], SERVER, self.hook.server_port):
            self.define()
            wait_claim(c, "no", "node n1 fails", "notification ops", "cannot reach its webhook")
            self.assertNotIn("hidden-path", json.dumps(c.status(c.leader())))
            self.assertEqual(self.hook.posts, [])
            self.assertIn("node n3 cannot deliver", c.command(1, "notify", "test", "ops").stderr)
        wait_claim(c, "yes")
        self.assertEqual([post["status"] for post in self.hook.posts], ["test"])
        self.assertEqual({secret for _, secret in self.hook.probes}, {None})

    def test_one_survivor_is_enough(self):
        c = self.c
        with latent_faults.blocked(c, [2], SERVER, self.hook.server_port):
            self.define("0s")
            wait_claim(c, "yes")
            self.assertEqual(self.failing_nodes(), ["n2"])
            c.kill_node(1)
            self.addCleanup(c.start, 1)
            c.wait_for(lambda: any(alert["code"] == "node-down" for post in self.hook.posts
                                   for alert in post.get("alerts", [])), 90, "the alert arrives")

    def test_a_receiver_that_no_node_reaches_is_not_lost_by_a_failure(self):
        with latent_faults.blocked(self.c, [1, 2, 3], SERVER, self.hook.server_port):
            self.define()
            wait_claim(self.c, "yes")
        self.c.wait_for(lambda: len({host for host, _ in self.hook.probes}) == 3, 60, "all nodes try again")

    def test_a_refusal_counts_only_if_another_node_is_admitted(self):
        self.hook.refused = self.others
        self.define()
        wait_claim(self.c, "no", "node n1 fails", "is refused by its webhook")
        self.assertEqual(self.failing_nodes(), ["n2", "n3"])
        self.hook.refused = []
        wait_claim(self.c, "yes")
        self.hook.probe_status = 403
        self.define()
        wait_claim(self.c, "yes")
        self.assertEqual(self.failing_nodes(), [])

    def test_a_mail_server_relays_for_one_node(self):
        box = Mailbox()
        box.refused = self.others
        with traffic.inside(self.c.hub):
            server = Controller(box, hostname=SERVER, port=2525, ready_timeout=60, server_hostname="mail")
            server.start()
        self.addCleanup(server.stop)
        self.fields = {"url": f"smtp://{SERVER}:2525", "starttls": False, "from": "shop@example.com",
                       "to": "gone@example.com, ops@example.com"}
        self.define()
        wait_claim(self.c, "no", "node n1 fails", "cannot use its mail server")
        box.refused = ()
        wait_claim(self.c, "yes")
        self.assertEqual(box.mails, [])


if __name__ == "__main__":
    harness.main()
