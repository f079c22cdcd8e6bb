#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Load balancers and VPNs with real guests, as a computer on the LAN sees them."""
import contextlib
import json
import pathlib
import socket
import subprocess

import harness
import traffic
from test_networks import PC, ROUTER, Shop
from vm_sets import Sets, template, vm_set

ADDRESS = "10.77.0.80"
KIND = "load-balancer"
BACK = {"kind": "network", "name": "back", "managed": True, "subnet": "10.9.0.0/24", "encrypt": False}


def balancer(**fields):
    return {"kind": KIND, "name": "front", "address": ADDRESS, "ports": [80], "match-labels": {"vm-set": "web"},
            **{key.replace("_", "-"): value for key, value in fields.items()}}


class Case(Sets, Shop):
    def holder(self, name="front", kind=KIND, **expected):
        return self.c.node(self.reach(name, kind=kind, **expected)["node"]).number

    def start_vm(self, name, definition):
        self.apply({"kind": "vm", "name": name, **definition})
        self.addCleanup(self.c.delete, name)

    def publish(self, **fields):
        self.apply(balancer(**fields))
        self.addCleanup(self.kedge, KIND, "rm", "front")

    def shows(self, text, *command):
        return [n.number for n in self.c.nodes if text in self.run_in(n.namespace, *command).stdout]

    def mac_addresses(self):
        links = {n.number: json.loads(self.run_in(n.namespace, "ip", "-j", "link", "show", "eth0").stdout)
                 for n in self.c.nodes}
        return {bytes.fromhex(link[0]["address"].replace(":", "")): i for i, link in links.items()}

    def inside(self, vm, command, asked=None):
        return self.c.command(asked, "vm", "exec", vm, "--", "/bin/sh", "-c", command).stdout

    def with_agent(self, **fields):
        return json.loads(self.c.with_agent(json.dumps(template(memory="128MiB", **fields))))


class UnderLoad(Case):
    slow = True

    def test_scaling_and_an_update_lose_no_request(self):
        self.apply(vm_set("web", template(), count=1))
        self.addCleanup(self.remove, "web")
        self.publish(check={"type": "http", "timeout": "10s"}, drain="6s")
        holder = self.holder(up=1)
        with traffic.load(self.pc, ADDRESS) as (responses, errors):
            self.kedge("vm-set", "scale", "web", "3")
            self.until(lambda: len(set(responses)) == 3, "all three serve, also the one on the holder")
            self.assertEqual(self.run_in(self.c.node(holder).namespace, "nft", "flush", "ruleset").stderr, "")
            self.kedge("vm-set", "scale", "web", "2")
            self.reach("web", ready=2)
            self.apply(vm_set("web", template("version=2"), count=2))
            self.assertEqual(list(self.members("web")), ["web-4", "web-5"])
            self.until(lambda: len(set(responses)) == 5, "the new members serve")
        print("    %d requests" % len(responses))
        self.assertEqual(errors, [])
        for node in self.c.nodes:
            self.assertIn(traffic.get(node.namespace, ADDRESS), responses)
        self.assertIn('backends_up{load_balancer="front"} 2', self.c.command(None, "metrics").stdout)

    def test_members_that_fail_a_partial_check_are_ready(self):
        self.publish(check={"port": 81, "partial": True}, drain="0s")
        self.apply(vm_set("web", template(), count=1))
        self.addCleanup(self.remove, "web")
        self.reach("web", ready=1)
        self.until(lambda: self.status("front", KIND)["down"] == 1, "the check fails")
        self.assertEqual(list(self.members("web")), ["web-1"])

    def test_backends_that_all_fail_are_still_tried(self):
        self.apply(vm_set("web", template(memory="128MiB"), count=1))
        self.addCleanup(self.remove, "web")
        self.reach("web")
        self.publish(check={"port": 81}, drain="0s")
        self.until(lambda: traffic.attempt(self.pc, ADDRESS), "a client is served")
        self.until(lambda: self.status("front", KIND)["down"] == 1, "the check fails")
        self.kedge("vm-set", "scale", "web", "2")
        self.until(lambda: [b["reason"] for b in self.status("front", KIND)["backends"]] == ["connection refused"] * 2,
                   "a withheld member fails too")
        self.assertEqual(len({traffic.get(self.pc, ADDRESS) for _ in range(6)}), 1)
        self.apply(balancer(check={"port": 81, "partial": True}, drain="0s"))
        self.until(lambda: not traffic.attempt(self.pc, ADDRESS), "a partial check excludes them")


class Address(Case):
    slow = True

    def test_it_moves_and_never_answers_from_two_nodes(self):
        c = self.c
        self.start_vm("web", self.with_agent(labels={"app": "web"}))
        self.publish(match_labels={"app": "web"})
        hosts = self.mac_addresses()
        faults = {"stopped kedged": (c.stop, c.cont), "partition": (lambda i: traffic.isolate(c, i), c.heal),
                  "killed kedged": (c.kill, c.start), "dead node": (c.kill_node, c.start),
                  "drain": (lambda i: self.kedge("node", "drain", "n%d" % i),
                            lambda i: self.kedge("node", "undrain", "n%d" % i))}
        for name, (fail, repair) in faults.items():
            old = self.holder()
            with traffic.witness(self.pc, PC, ADDRESS, hosts) as senders:
                self.until(senders, "the holder answers")
                fail(old)
                self.until(lambda: len(senders()) > 1 and traffic.attempt(self.pc, ADDRESS), "it moves: " + name)
                repair(old)
                c.wait_formed()
                self.until(lambda i=old: i not in self.shows(ADDRESS, "nft", "list", "ruleset"),
                           "the old rules are gone")
                self.assertEqual(senders(), [old, self.holder()], name)
            self.until(lambda: "boot=" in self.inside("web", "timeout 5 wget -qO- " + ADDRESS), "a guest reaches it")

    def lose_next_arp_request(self, node):
        """As a switch does that has not yet learned the guest's new port. The frame has 28 bytes of payload."""
        rules = ("add table bridge lossy; add chain bridge lossy path { type filter hook prerouting priority 0; }; "
                 "add rule bridge lossy path arp operation request arp saddr ip %s ether daddr != ff:ff:ff:ff:ff:ff "
                 "quota until 50 bytes drop" % self.c.node(node).host)
        self.assertEqual(self.run_in(self.c.hub, "nft", rules).stderr, "")
        self.addCleanup(self.run_in, self.c.hub, "nft", "flush table bridge lossy")

    def test_a_backend_migrates_to_and_from_the_holder(self):
        """Neither side's ARP entries expire here, so only Kedge can correct them."""
        self.start_vm("web", self.with_agent(labels={"app": "web"}))
        self.publish(match_labels={"app": "web"})
        holder = self.holder(up=1)
        setting = "cd /proc/sys/net/ipv4/neigh/eth0 && echo %d >delay_first_probe_time && echo ok"
        self.until(lambda: self.inside("web", setting % 1000), "the guest agent runs")
        self.run_in(self.c.node(holder).namespace, "sh", "-c", setting % 1000)
        self.addCleanup(self.run_in, self.c.node(holder).namespace, "sh", "-c", setting % 5)
        for node in holder % 3 + 1, holder, holder % 3 + 1:
            if self.c.runs_on("web") != node:
                if self.c.runs_on("web") == holder:
                    self.lose_next_arp_request(holder)
                self.kedge("vm", "move", "web", "--to", "n%d" % node)
            self.until(lambda: traffic.attempt(self.pc, ADDRESS), "it serves from n%d" % node)

    def apply_and_wait(self, document):
        return self.c.command(None, "apply", "--wait", "-f", "-", text=json.dumps(document), check=False, timeout=150)

    def test_those_with_one_address_move_together(self):
        def holders():
            return {self.c.kedge(None, KIND, "show", name)["status"]["node"] for name in names}

        names = ["front", "second"]
        second = balancer(name="second", ports=[81], shares_address=True)
        self.apply(balancer())
        first = self.holder(state="empty")
        self.assertIn("already publishes port 80", self.apply({**second, "ports": [80]}, check=False).stderr)
        self.apply(second)
        self.addCleanup(self.kedge, KIND, "rm", "second")
        self.assertEqual(self.holder("second", state="empty"), first)
        self.kedge("node", "drain", f"n{first}")
        self.until(lambda: len(self.shows(ADDRESS, "nft", "list", "ruleset")) == 1 and len(holders()) == 1 and
                   not holders() & {None, f"n{first}"}, "both have left the drained node")
        self.kedge("node", "undrain", f"n{first}")
        moved = self.holder("second", state="empty")
        self.kedge(KIND, "rm", "front")
        self.assertEqual(self.holder("second", state="empty"), moved)

    def test_invalid_ones_are_refused(self):
        self.publish(address=ADDRESS)
        self.apply({"kind": "project", "name": "shop"})
        self.assertIn("immutable", self.apply(balancer(address=ROUTER), check=False).stderr)
        for fields, error in (({"address": ADDRESS}, "another load balancer"), ({"address": "10.77.0.2"}, "a node has"),
                              ({"address": "10.77.0.81/24"}, "IPv4 host address"), ({"ports": [80, "80/tcp"]}, "twice"),
                              ({"ports": ["80 accept"]}, "invalid port"), ({"ports": ["53/udp"]}, "check.port"),
                              ({"check": {"type": "http", "path": "/a b"}}, "percent-encoded"),
                              ({"match-labels": {}}, "empty"), ({"project": "shop"}, "has no network 'lan'")):
            document = {**balancer(name="bad", address="10.77.0.81"), **fields}
            self.assertIn(error, self.apply(document, check=False).stderr)
        vm = {"kind": "vm", "name": "x", **template(networks=[{"network": "lan", "address": ADDRESS}])}
        self.assertIn("a load balancer already has", self.apply(vm, check=False).stderr)
        self.assertEqual(self.apply_and_wait(balancer()).returncode, 0)
        done = self.apply_and_wait(balancer(name="far", address="10.78.0.1"))
        self.addCleanup(self.kedge, KIND, "rm", "far")
        self.assertIn("outside the subnet", done.stderr)
        self.until(lambda: "outside the subnet" in self.alerts("far")["load-balancer-down"], "an alert")


class Managed(Case):
    slow = True

    def test_tcp_and_udp_ports_are_published(self):
        root = self.c.root
        subprocess.run(["cc", "-static", "-s", "-o", root + "/echo", harness.ROOT + "/tests/guest/udp_echo.c"],
                       check=True)
        archive = subprocess.check_output(["cpio", "-o", "-H", "newc", "--quiet"], input=b"echo", cwd=root)
        pathlib.Path(root, "echo.img").write_bytes(pathlib.Path(harness.GUEST, "initrd.img").read_bytes() + archive)
        self.apply(BACK)
        for name in "ab":
            vm = template("rdinit=/echo reply=" + name, networks=["back"], labels={"app": "echo"})
            vm["boot"]["initrd"] = root + "/echo.img"
            self.start_vm(name, vm)
        document = balancer(backend_network="back", match_labels={"app": "echo"},
                            ports=[{"port": 8080, "target": 80}, {"port": "53/udp", "target": 7}])
        self.apply(document)
        self.holder(up=2)
        self.assertEqual(len({traffic.get(self.pc, ADDRESS, 8080) for _ in range(4)}), 2)
        self.assertIsNone(traffic.attempt(self.pc, ADDRESS, 80))
        self.apply({**document, "algorithm": "source-hash"})
        self.until(lambda: len({traffic.get(self.pc, ADDRESS, 8080) for _ in range(4)}) == 1, "one client has one VM")

        flow = self.enterContext(traffic.open_socket(self.pc, socket.AF_INET, socket.SOCK_DGRAM))
        flow.settimeout(1)
        flow.connect((ADDRESS, 53))

        def ask():
            with contextlib.suppress(OSError):
                flow.send(b"?")
                return flow.recv(9).decode()
            return None

        first = self.until(ask, "UDP is forwarded")
        self.kedge("vm", "set", first, "firewall=[{from: any, ports: [7/udp]}]")
        self.until(lambda: ask() not in (None, first), "the flow leaves the backend that fails its check")
        self.until(lambda: "1 of 2 backends" in self.alerts("front")["load-balancer-degraded"], "an alert")
        self.apply({**document, "check": {"partial": True}})
        self.holder(up=1, down=0, state="ready")
        self.kedge(KIND, "rm", "front")
        for table in "kedge_services", "kedge_balanced":
            self.until(lambda t=table: not ask() and not self.shows(t, "nft", "list", "tables"), "nothing is left")

    def test_open_connections_end_with_the_gate(self):
        """The managed network's NAT rules keep translating tracked connections, such as the witness's pings."""
        c = self.c
        self.apply(BACK)
        self.until(lambda: len(self.shows("masquerade", "nft", "list", "ruleset")) == 3, "all nodes have NAT rules")
        self.publish()
        for programs in ["kedged"], ["kedged", "kedge-firewall"]:
            old = c.node(self.until(lambda: self.kedge(KIND, "show", "front")["status"]["node"], "it is held")).number
            with traffic.witness(self.pc, PC, ADDRESS, self.mac_addresses()) as senders:
                self.until(lambda i=old: i in self.shows(ADDRESS, "conntrack", "-L", "-p", "icmp"), "pings are tracked")
                self.until(senders, "the holder answers")
                for program in programs:
                    c.kill(old, program)
                self.until(lambda: len(senders()) > 1, "it moves")
                c.start(old)
                c.wait_formed()
                self.until(lambda i=old: i not in self.shows(ADDRESS, "nft", "list", "ruleset"), "the rules are gone")
                c.holds_for(lambda: len(senders()) == 2, 1, "only the new holder answers after killing %s" % programs)

    def add_device(self, namespace, name, is_kedges):
        """On a kernel without WireGuard, wireguard-go provides the device."""
        if self.run_in(namespace, "ip", "link", "add", name, "type", "wireguard").returncode == 0:
            if is_kedges:
                harness.ip("-n", namespace, "link", "del", name)
            return
        process = subprocess.Popen(["nsenter", "--net=/run/netns/" + namespace, "wireguard-go", "-f", name],
                                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(process.wait)
        self.addCleanup(process.terminate)
        self.until(lambda: self.run_in(namespace, "wg", "show", name).returncode == 0, "wireguard-go runs")

    def test_a_wireguard_peer(self):
        c = self.c
        keys = [subprocess.check_output(["wg", "genkey"], text=True) for _ in range(2)]
        ours, theirs = (subprocess.check_output(["wg", "pubkey"], input=key, text=True).strip() for key in keys)
        number = 100 + c.agent(1) % 9000  # wireguard-go's sockets are shared by all namespaces
        device = "hq%d" % number
        self.apply({**BACK, "name": "site", "subnet": "10.8.0.0/24", "number": number},
                   {"kind": "secret", "name": "key", "value": keys[0]})
        self.start_vm("till", self.with_agent(networks=[{"network": "site", "address": "10.8.0.50"}]))
        for node in c.nodes:
            self.add_device(node.namespace, "kp%dn%d" % (number, node.number), True)
        self.add_device(self.pc, device, False)
        pathlib.Path(c.root, "key").write_text(keys[1], encoding="ascii")
        done = self.run_in(self.pc, "sh", "-ec",
                           f"wg set {device} listen-port 5000 private-key {c.root}/key peer {ours} "
                           f"allowed-ips 10.8.0.0/24; ip addr add 172.20.0.1/16 dev {device}; ip link set {device} up; "
                           f"ip route add 10.8.0.0/24 dev {device}")
        self.assertEqual(done.returncode, 0, done.stderr)
        peer = {"name": "hq", "public-key": theirs, "endpoint": PC + ":5000", "subnets": ["172.20.0.0/16"]}
        vpn = {"kind": "vpn", "name": "company", "network": "site", "secret": "key", "peers": [peer]}
        for field, value in (("public-key", "x"), ("endpoint", PC + ":1 x"), ("subnets", ["172.20.0.1/16"]),
                             ("subnets", ["10.8.0.0/24"])):
            self.assertIn(field + " must", self.apply({**vpn, "peers": [{**peer, field: value}]}, check=False).stderr)
        self.apply(vpn)
        server = self.enterContext(traffic.open_socket(self.pc))
        server.bind(("172.20.0.1", 9000))
        server.listen()
        server.settimeout(30)

        def check_both_directions(asked=None):
            self.until(lambda: traffic.attempt(self.pc, "10.8.0.50"), "the peer reaches the guest")
            self.until(lambda: self.inside("till", "nc -w 5 172.20.0.1 9000 -e /bin/true && echo ok", asked),
                       "and back")
            connection, source = server.accept()
            connection.close()
            self.assertEqual(source[0], "10.8.0.50")

        holder = self.holder("company", "vpn", public_key=ours)
        self.assertFalse(self.pings(self.pc, "10.8.0.1"), "the node itself stays closed")
        for node in (holder, holder % 3 + 1):
            if self.until(lambda: c.runs_on("till"), "it runs") != node:
                self.kedge("vm", "move", "till", "--to", "n%d" % node)
            check_both_directions()
        c.stop(holder)
        try:
            self.until(lambda: c.node(holder).host + ":" not in self.run_in(self.pc, "wg", "show", device).stdout,
                       "another node has the tunnel")
            check_both_directions(holder % 3 + 1)  # the search for the leader would wait for the stopped node
        finally:
            c.cont(holder)
        self.kedge("vpn", "rm", "company")
        self.until(lambda: not self.shows("7443", "ip", "rule") and not self.shows(": kp", "ip", "link"),
                   "nothing is left")


if __name__ == "__main__":
    harness.main()
