# SPDX-License-Identifier: Apache-2.0
"""Clusters whose nodes can be powered off and rebooted, without systemd and without touching this machine.

A stand-in for kedge-power.socket stops a node's processes in the order of the package's units. Each boot has its own
boot ID, mounted over the kernel's in a mount namespace, as systemd-nspawn does.
"""
import os
import signal
import socketserver
import threading
import time
import uuid

import harness
import processes

BOOT = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec env "$@"'


class Request(socketserver.StreamRequestHandler):
    def handle(self):
        self.server.cluster.obey(self.server.number, self.rfile.readline().decode().strip())


class Hosts(harness.Cluster):
    def __init__(self, *args, **kwargs):
        self.requests = []                   # (node number, "poweroff" or "reboot")
        self.off = set()
        self.before = lambda i, action: None  # runs while the node is still up
        self.stays_off = set()               # at a reboot
        self.ignores = set()                 # hosts that only record the request
        self.servers = {}
        super().__init__(*args, **kwargs)

    def start(self, i):
        """Starts kedged in the node's current boot."""
        node = self.node(i)
        if node.number not in self.servers:
            self._plug_in(node)
        super().start(i)

    def _plug_in(self, node):
        path = "%s/power-%d.sock" % (self.root, node.number)
        server = self.servers[node.number] = socketserver.UnixStreamServer(path, Request)
        server.cluster, server.number = self, node.number
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self._new_boot_id(node)
        prefix = ["unshare", "--mount", "--propagation=slave", "sh", "-c", BOOT, node.dir + ".boot",
                  "KEDGE_POWER_SOCKET=" + path]
        prefix += self.variables(node)
        inside = node.inside
        node.inside = lambda argv: inside(prefix + argv if argv[0].endswith("/kedged") else argv)

    def variables(self, _):
        """Further NAME=VALUE for the kedged of a node."""
        return []

    @staticmethod
    def _new_boot_id(node):
        with open(node.dir + ".boot.new", "w", encoding="ascii") as f:
            f.write("%s\n" % uuid.uuid4())
        os.replace(node.dir + ".boot.new", node.dir + ".boot")

    def power_on(self, *numbers):
        for i in numbers:
            self._new_boot_id(self.node(i))
            self.start(i)
            self.off.discard(i)

    def cut(self, *numbers):
        for i in numbers:
            self.kill_node(i)
            self.off.add(i)

    def obey(self, i, action):
        try:
            self.before(i, action)
        finally:
            self.requests.append((i, action))
        if i in self.ignores:
            return
        for program in ("kedged", "kedge-vol"):
            self._terminate(i, program)
        returns = action == "reboot" and i not in self.stays_off  # a test may change that once it sees the node off
        self.cut(i)
        if returns:
            self.power_on(i)

    def _terminate(self, i, program):
        deadline = time.monotonic() + harness.COMMAND_S
        for p in processes.below(self.node(i).dir, program):
            processes.send(p.pid, signal.SIGTERM)
            while not processes.has_ended(p.pid) and time.monotonic() < deadline:
                time.sleep(harness.POLL_S)

    def power(self, i=None, *args):
        """The current or last operation."""
        return self.kedge(i, "site", "power-status", *args)["power"]

    def events(self):
        return self.kedge(None, "events", "--limit", "1000")["events"]

    def alerts(self):
        return [a["code"] for a in self.status(self.leader())["alerts"]]

    def close(self):
        while self.servers:
            server = self.servers.popitem()[1]
            server.shutdown()
            server.server_close()
        super().close()


class HostsWithoutGuests(Hosts, harness.NoGuests):
    pass
