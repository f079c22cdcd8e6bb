#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An isolated guest and the drops of its firewall, as a computer on the LAN sees them."""
import contextlib
import json
import os
import signal
import socket

import harness
import git_server
import traffic
from test_networks import PC, Shop
from vm_sets import Sets, template

DISKS = [{"name": "data", "size": "4MiB", "replicas": 3}]


class Traffic(Sets, Shop):
    slow = True

    def inside(self, command):
        return self.c.command(None, "vm", "exec", "till", "--", "/bin/sh", "-c", command, check=False).stdout

    def drops(self):
        return {key: value for vm in self.kedge("top")["vms"] for key, value in vm.items() if key.startswith("dropped")}

    def check_drops(self, address):
        self.until(lambda: "sent" in self.inside(f"timeout 1 nc {PC} 25; echo sent"), "the guest agent runs")
        with traffic.open_socket(self.pc, socket.AF_INET, socket.SOCK_DGRAM) as s:
            for _ in range(200):
                s.sendto(b"", (address, 9))
        node = self.c.node(self.c.runs_on("till"))
        rules = self.run_in(node.namespace, "nft", "list", "ruleset").stdout
        self.assertNotIn(f"{PC} . 9 . ", rules, "a dropped datagram allows no reply")
        self.assertEqual(self.run_in(node.namespace, "nft", "add table ip unrelated").stderr, "")
        self.until(lambda: self.drops().get("dropped_inbound", 0) >= 200, "the drops are counted")
        self.assertLess(self.drops()["dropped_inbound"], 400, "each counts once")
        self.assertIn(self.drops()["dropped_outbound"], range(1, 50))
        self.assertRegex(self.c.command(None, "metrics").stdout, r'dropped_inbound_total{vm="till"} [23]\d\d\n')
        self.assertNotIn("nftables", str(self.events(f"n{node.number}")), "a count is no external change")

    def check_open_connection(self, address):
        """QEMU does not respond during the isolation."""
        c = self.c
        pid = c.qemu("till", c.runs_on("till")).pid
        with traffic.open_socket(self.pc) as connection:
            connection.connect((address, 80))
            os.kill(pid, signal.SIGSTOP)
            try:
                state = self.kedge("vm", "isolate", "till")
            finally:
                os.kill(pid, signal.SIGCONT)
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            connection.settimeout(4)
            self.assertRaises(TimeoutError, connection.recv, 1)
        self.assertIn(state["snapshot"], c.command(None, "snapshot", "ls", "till").stdout)
        self.assertEqual([qemu.pid for qemu in c.qemus("till")], [pid], "its health check has not restarted it")

    def is_cut(self, address):
        self.until(lambda: "failed" in self.inside(f"ping -c1 -W1 {PC} || echo failed"), "it cannot send")
        return not self.pings(self.pc, address)

    def test_nothing_passes_until_it_is_reconnected(self):
        c = self.c
        vm = json.loads(c.with_agent(json.dumps({"kind": "vm", "name": "till", "labels": {"a": "b"}, **template(
            memory="128MiB", disks=DISKS, firewall=[{"from": "any", "ports": [80]}, {"to": PC, "ports": [443]}],
            ha={"check": {"type": "http", "interval": "1s", "timeout": "20s", "failures": 2}})})))
        self.apply(vm)
        address = self.until(lambda: self.answers("till"), "it has an address")
        boot = self.until(lambda: traffic.attempt(self.pc, address), "it serves")
        self.check_drops(address)
        self.assertTrue(self.pings(self.pc, address))
        self.apply({**vm, "filter-ping": True, "firewall": [{"from": "any", "ports": [80]}, {"to": PC}]})
        self.until(lambda: not self.pings(self.pc, address), "ping is filtered")
        self.until(lambda: "passed" in self.inside(f"ping -c1 -W1 {PC} && echo passed"), "a rule allows its own ping")
        self.apply({"kind": "load-balancer", "name": "front", "address": "10.77.0.80", "ports": [80],
                    "match-labels": vm["labels"], "check": {"type": "none"}})
        self.reach("front", kind="load-balancer", up=1)
        self.check_open_connection(address)
        self.until(lambda: "withheld" in str(self.status("front", "load-balancer")), "it gets no connections")
        self.assertIn("is isolated", self.apply({**vm, "disks": []}, check=False).stderr)
        self.apply({**vm, "firewall": []})
        self.kedge("vm", "move", "till")
        self.assertTrue(self.is_cut(address))
        self.until(lambda: 'kedge_vm_isolated{vm="till"} 1' in c.command(None, "metrics").stdout, "it is confirmed")

        node = c.runs_on("till")
        c.kill(node)
        c.start(node)
        self.kedge("vm", "reconnect", "till")
        self.assertEqual(self.until(lambda: traffic.attempt(self.pc, address), "it serves again"), boot)

        self.kedge("vm", "isolate", "till", "--no-snapshot")
        mac = bytes.fromhex(c.vm(node, "till")["mac"].replace(":", ""))
        with traffic.open_socket(self.pc, socket.AF_PACKET, socket.SOCK_RAW, socket.htons(traffic.ALL)) as lan:
            c.kill_node(node)
            self.until(lambda: c.runs_on("till", but=(node,)), "it fails over")
            self.assertTrue(self.is_cut(address))
            with contextlib.suppress(BlockingIOError):
                while True:
                    self.assertNotEqual(lan.recv(12, socket.MSG_DONTWAIT)[6:], mac)
        self.assertTrue(self.kedge("vm", "isolate", "till", "--no-wait")["snapshot"], "a repetition makes up for it")


class State(Sets):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)

    def setUp(self):
        harness.ClusterCase.setUp(self)

    @staticmethod
    def stopped(name, **fields):
        return {"kind": "vm", "name": name, "memory": "64MiB", "run": False, **fields}

    def is_isolated(self, name):
        return self.c.vm(1, name).get("isolated", False)

    def test_git_neither_ends_an_isolation_nor_prunes_the_vm(self):
        repo = self.enterContext(contextlib.closing(git_server.Repository()))
        repo.commit({f"{name}.yaml": json.dumps(self.stopped(name)) for name in ("a", "b", "c")})
        self.apply({"kind": "source", "name": "site", "url": repo.url, "ca": repo.ca, "signers": repo.signers,
                    "correct-drift": True, "interval": "1s", "prune": True})
        self.kedge("source", "sync", "site")
        self.kedge("vm", "isolate", "a")
        self.apply(self.stopped("a", vcpus=2))
        self.until(lambda: self.c.vm(1, "a")["vcpus"] == 1, "the drift is corrected")
        repo.commit({"a.yaml": None})
        self.c.command(1, "source", "sync", "site", check=False)
        self.assertTrue(self.is_isolated("a"))
        self.assertIn("kedge vm reconnect", self.c.command(1, "vm", "rm", "a", check=False).stderr)
        self.assertEqual(list(self.alerts("a")), ["vm-isolated"])
        self.kedge("vm", "reconnect", "a")
        self.until(lambda: self.c.command(1, "vm", "show", "a", check=False).returncode, "it is pruned")

    def operator(self, name):
        context = os.path.join(self.c.root, name + ".kedge")
        self.c.command(1, "cert", "issue", name, "--role", "operator", "--output", context)
        return context

    def test_only_an_admin_deletes_the_snapshot(self):
        self.until(self.c.has_room, "the node has reported its disk")
        self.apply(self.stopped("f", disks=[{"name": "data", "size": "1MiB", "replicas": 1}]))
        snapshot = self.kedge("vm", "isolate", "f")["snapshot"]
        self.assertEqual(self.kedge("vm", "isolate", "f")["snapshot"], snapshot)
        done = self.c.command(1, "snapshot", "rm", "f", snapshot, "--context", self.operator("olga"), check=False)
        self.assertIn("only an admin", done.stderr)
        self.kedge("snapshot", "rm", "f", snapshot)
        done = self.c.command(1, "vm", "isolate", "f", check=False)
        self.assertEqual(done.stdout, "vm f: isolated\n")
        self.assertIn(snapshot + " was deleted", done.stderr)
        self.kedge("vm", "isolate", "f", "--no-snapshot")

    def test_an_operator_cannot_end_the_isolation_of_an_admin(self):
        context = self.operator("otto")
        self.apply(*(self.stopped(name, labels={"shop": "1"}) for name in ("d", "e")))
        self.kedge("vm", "isolate", "--label", "shop=1", "--context", context)
        self.kedge("vm", "isolate", "e")
        self.kedge("vm", "isolate", "e", "--context", context)
        done = self.c.command(1, "vm", "reconnect", "d", "e", "--context", context, check=False)
        self.assertIn("only an admin", done.stderr)
        self.assertEqual([self.is_isolated(name) for name in ("d", "e")], [False, True])
        self.assertIn("reconnected by otto", "\n".join(self.events("d")))


if __name__ == "__main__":
    harness.main()
