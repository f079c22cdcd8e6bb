# SPDX-License-Identifier: Apache-2.0
"""The sites of test_promises.py, their claims, and what a client sees after the failure."""
import contextlib
import http.client
import http.server
import json
import os
import pathlib
import re
import subprocess
import threading
import time

import harness
import latent_faults
import stand_ins
import traffic
import witnessed

CLIENT, TILL, BALANCER, MANAGEMENT = "10.77.0.100", "10.77.1.50", "10.77.1.80", "10.77.0.81"
FILE_BYTES, TRANSFER_S = 1 << 20, 20
# For the guest's web server: returns the guest's time in a line, and the file that was sent.
# With a query, it does so only if it can read its whole disk.
ECHO = """#!/bin/sh
head -c "$CONTENT_LENGTH" >/upload.$$
[ -z "$QUERY_STRING" ] || dd if=/dev/vda of=/dev/null bs=65536 iflag=direct 2>/dev/null || exit
printf 'Content-Type: application/octet-stream\\r\\n\\r\\n'
date +%s
cat /upload.$$
rm /upload.$$
"""


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.posts.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.do_OPTIONS()

    def do_OPTIONS(self):
        self.send_response(204)
        self.end_headers()

    def log_message(self, *args):
        pass


class Members:
    """Each member has its own mounts, a disk of its own, and a second interface in the network of the tills."""

    def _make_network(self):
        super()._make_network()
        harness.ip("-n", self.hub, "link", "set", "lo", "up")
        harness.ip("-n", self.hub, "addr", "add", CLIENT + "/24", "dev", "br0")
        for bridge in "tills", "other":  # the client's packets are no larger than on a wire
            harness.ip("-n", self.hub, "link", "add", bridge, "up", "gso_max_segs", "1", "type", "bridge")
        harness.ip("-n", self.hub, "addr", "add", "10.77.1.100/24", "dev", "tills")
        for node in self.nodes:
            harness.ip("-n", self.hub, "link", "add", f"t{node.number}", "up", "master", "tills", "type", "veth",
                       "peer", "name", "eth1", "netns", node.namespace)
            harness.ip("-n", node.namespace, "addr", "add", f"10.77.1.{node.number}/24", "dev", "eth1")
            harness.ip("-n", node.namespace, "link", "set", "eth1", "up")
            latent_faults.own_mounts(node)
            os.mkdir(node.dir)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1g,nr_inodes=100k", "none", node.dir], check=True)


class Three(Members, harness.Cluster):
    pass


class Pair(Members, witnessed.Witnessed):
    pass


def initrd_with_echo(directory: str) -> str:
    script, initrd = pathlib.Path(directory, "echo/www/cgi-bin/echo"), pathlib.Path(directory, "echo.img")
    script.parent.mkdir(parents=True)
    script.write_text(ECHO, "utf-8")
    script.chmod(0o755)
    archive = subprocess.check_output(["cpio", "-o", "-H", "newc", "--quiet"], cwd=directory + "/echo",
                                      input=b"www\nwww/cgi-bin\nwww/cgi-bin/echo\n")
    initrd.write_bytes(pathlib.Path(harness.GUEST, "initrd.img").read_bytes() + archive)
    return str(initrd)


def echo(namespace: str, address: str, size: int = FILE_BYTES, query: str = "") -> int | None:
    """Sends a file to the guest and fetches it again. Returns the guest's time, or None if the transfer stalls."""
    sent, received, end = os.urandom(size), b"", time.monotonic() + TRANSFER_S
    client = http.client.HTTPConnection(address, timeout=2)
    with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(client):
        with traffic.inside(namespace):
            client.connect()
        client.sock.settimeout(TRANSFER_S / 2)
        client.request("POST", "/cgi-bin/echo" + query, sent)
        response = client.getresponse()
        while time.monotonic() < end and (part := response.read1()):
            received += part
    seconds, _, body = received.partition(b"\n")
    return int(seconds) if body == sent else None


def web_vm(name, network, address, cmdline="", initrd=harness.GUEST + "/initrd.img", **fields):
    """A Linux guest with a web server."""
    boot = {"kernel": harness.GUEST + "/vmlinuz", "initrd": initrd,
            "cmdline": f"{harness.CMDLINE} kedge.pause=1 kedge.ip={address}/24 {cmdline}"}
    return {"kind": "vm", "name": name, "memory": "128MiB", "networks": [network], "boot": boot, **fields}


class Site:
    """Everything begins on n1, the node that fails. The VMs have their second replica on n2."""
    standby, replicas = 2, ["n1", "n2"]

    def __init__(self, stack, hosts, c):
        self.c, self.stack, self.hosts, self.failed = stack.enter_context(c), stack, hosts, 1
        self.first, self.survivors = self.c, hosts[1:]
        self.probes = {"quorum": self.has_quorum, "guest": self.counts, "client": lambda: self.transfers(TILL)}
        self.boot = self.initrd = None

    def apply(self, *documents):
        self.first.apply(None, stand_ins.text_of(*documents))

    def disks(self):
        return [{"name": "root", "size": "4MiB", "replicas": len(self.replicas), "nodes": self.replicas}]

    def add_till(self):
        c = self.first
        c.wait_for(lambda: c.has_room() and all(n["accel"] for n in c.status()["nodes"] if n["role"] != "witness"),
                   60, "the hosts can run guests")
        self.initrd = initrd_with_echo(c.root)
        self.apply({"kind": "network", "name": "tills", "uplink": "eth1"},
                   web_vm("till", {"network": "tills", "address": TILL}, TILL, initrd=self.initrd,
                          disks=self.disks(), labels={"app": "till"}))
        self.boot = c.wait_for(lambda: traffic.attempt(c.hub, TILL), harness.BOOT_S, "a client reaches the guest")
        assert c.vm(None, "till")["node"] == "n1"

    def open(self):
        self.add_till()
        with traffic.inside(self.c.hub):
            self.receiver = http.server.ThreadingHTTPServer((CLIENT, 0), Receiver)
        self.receiver.posts = []
        threading.Thread(target=self.receiver.serve_forever, daemon=True).start()
        self.stack.callback(self.receiver.server_close)
        self.stack.callback(self.receiver.shutdown)
        self.apply({"kind": "notification", "name": "ops", "delay": "0s",
                    "url": f"http://{CLIENT}:{self.receiver.server_port}/"})
        self.publish("address", lambda: self.serves(BALANCER), {
            "kind": "load-balancer", "name": "front", "network": "tills", "address": BALANCER, "ports": [80],
            "match-labels": {"app": "till"}, "check": {"interval": "1s", "timeout": "1s", "failures": 1}})
        self.probes["alert"] = lambda: any(alert["code"] == "node-down" for post in self.receiver.posts
                                           for alert in post.get("alerts", []))

    def publish(self, probe, works, document):
        def status():
            return self.c.kedge(None, document["kind"], "show", document["name"])["status"]

        self.apply(document)
        self.c.wait_for(lambda: status()["state"] == "ready" and works(), 60, f"{document['kind']} serves")
        assert status()["node"] == "n1", status()
        self.probes[probe] = works

    # --- claims ---

    def rehearse(self):
        return self.c.command(1, "rehearsal", "run", check=False, timeout=200)

    def claim(self):
        return self.c.status(1)["failover"]

    def claims(self):
        """What each command says about the failure of n1."""
        c = self.c
        status, capacity = c.status(1), c.kedge(1, "capacity")
        simulation = c.kedge(1, "simulate", "fail", "n1")
        metrics = c.command(self.c.leader(), "metrics").stdout
        found = {"status": status["failover"], "capacity": capacity["failover"], "simulate": simulation["failover"],
                 "capacity of n1": next(n["failure"]["failover"] for n in capacity["nodes"] if n["name"] == "n1"),
                 "rehearsal ls": c.kedge(1, "rehearsal", "ls")["failover"],
                 "metrics": re.search(r'kedge_node_failover{node="n1",answer="(\w+)"} 1', metrics)[1],
                 "may_fail": "yes" if status["may_fail"] == "Any one node may fail." else "no"}
        for key, value in (("survives_node_failure", status), ("n_plus_1", capacity), ("tolerated", simulation)):
            found[key] = "yes" if value[key] else "no"
        for vm in simulation["vms"]:
            assert c.kedge(1, "vm", "explain", vm["name"])["failover"] == vm or vm["from"] != "n1", vm
        return found

    def explanation(self):
        return self.c.status(1)["may_fail"]

    def refuses_planned_move(self):
        done = self.c.command(1, "node", "drain", "n1", "--dry-run", "--json", check=False)
        return bool(done.returncode) or any(e["effect"] in ("stop", "blocked")
                                            for e in json.loads(done.stdout)["effects"])

    # --- the failure ---

    def fail(self):
        self.first.kill_node(1)
        for port in "p1", "t1":
            harness.ip("-n", self.first.hub, "link", "set", port, "down")

    def has_quorum(self):
        done = self.c.command(self.standby, "status", "--json", "--timeout", "1s", check=False)
        return done.returncode == 0 and json.loads(done.stdout)["quorum"] and json.loads(done.stdout)["leader"] != "n1"

    def counts(self):
        return bool(self.c.console("till", self.standby))

    def serves(self, address):
        return traffic.attempt(self.c.hub, address)

    def transfers(self, address: str) -> bool:
        return echo(self.c.hub, address) is not None

    def knows_the_time(self) -> bool:
        return abs((echo(self.c.hub, TILL, 1) or 0) - time.time()) < 600

    def vm_runs(self, name):
        vm = self.c.vm(self.standby, name)
        return vm["state"] == "running" and vm["node"] == f"n{self.standby}"


def pair(stack):
    return Site(stack, [1, 2], Pair("promises", guests=True))


def three(stack):
    return Site(stack, [1, 2, 3], Three(3, namespaces=True, name="promises"))


class SecondSite(Site):
    """Two clusters of one node. Faults are planted on the second, and the first fails."""
    standby, replicas = 1, ["n1"]

    def __init__(self, stack):
        super().__init__(stack, [1], Three(1, namespaces=True, name="promises-second"))
        self.first, self.survivors = stack.enter_context(Three(1, namespaces=True, name="promises-first")), [1]
        self.context, self.vms = self.first.root + "/admin.kedge", ["till"]
        del self.probes["quorum"]

    def open(self):
        self.add_till()
        os.mkdir(self.c.root + "/nas")
        target = {"kind": "backup-target", "name": "nas", "type": "directory", "path": self.c.root + "/nas"}
        self.apply(target)
        key = self.first.command(1, "backup", "key", "export", "nas").stdout.strip()
        network = {"kind": "network", "name": "tills", "uplink": "eth1"}
        self.c.apply(1, stand_ins.text_of({**target, "key": key}, network))
        self.first.command(1, "cert", "issue", "ada", "--role", "admin", "--output", self.context)

    def protect(self):
        """Once the first site has all its VMs."""
        vms = [vm["name"] for vm in self.first.kedge(1, "vm", "ls")["vms"]]
        for c, peer in (self.first, self.c), (self.c, self.first):
            c.apply(1, stand_ins.text_of(
                {"kind": "backup-policy", "name": "shop", "target": "nas", "vms": vms, "interval": "1d"},
                {"kind": "recovery-plan", "name": "shop", "target": "nas", "vms": vms, "interval": "1h",
                 "timeout": "10s", "peer": peer.kedge(1, "site", "vms")["cluster"]}))
        for vm in vms:
            self.first.command(1, "backup", "run", vm, timeout=300)
        self.c.command(1, "site", "sync", "shop", timeout=300)

    def rows(self):
        return self.c.kedge(1, "site", "vms")["vms"]

    def claim(self):
        rows = self.rows()
        if any(row["blocked"] for row in rows):
            return "no"
        return "yes" if all(row["state"] == "ready" and not row["unverified"] for row in rows) else "unverified"

    def claims(self):
        return {"site vms": self.claim(), "its table": "no" if " blocked " in self.c.command(1, "site", "vms").stdout
                else "yes", "the alert": "no" if self.c.alerts_with("site-not-ready") else "yes"}

    def explanation(self):
        return "; ".join(row["problem"] for row in self.rows() if row["problem"])

    def planned_failover(self, *options):
        """It runs in the first site's network, from which it reaches both."""
        return self.first.command(1, "site", "failover", "shop", "--from", self.context, "--yes", "--dir",
                                  self.c.node(1).dir, *options, check=False, timeout=300)

    def refuses_planned_move(self):
        return "would not start here" in self.planned_failover("--dry-run").stderr

    def fail(self):
        super().fail()
        self.c.command(1, "site", "failover", "shop", "--unplanned", "--skip-sync", "--yes", "--detach")
