# SPDX-License-Identifier: Apache-2.0
"""What the tests of node replacement, removal and recovery share."""
import os
import socket
import subprocess

import disks
import harness
import rpc

INVALID, NOT_FOUND, CONFLICT = 2, 3, 5
DEADLINE = 90


class Cluster(harness.Cluster):
    """Any number of nodes, of which the first three vote. Only those in `hosts` run guests."""

    hosts = ()

    def configure(self, i):
        super().configure(i)
        if i not in self.hosts:
            harness.set_option(os.path.join(self.node(i).dir, "kedge.conf"), "hypervisor", "uri", "none")

    def wait_formed(self, timeout=DEADLINE):
        self.wait_members(1, range(1, self.size + 1))

    def roles(self, i):
        """The role of each node that is up."""
        return {n["name"]: n["role"] for n in self.kedge(i, "node", "ls")["nodes"] if n["state"] == "up"}

    def wait_members(self, i, numbers):
        """Exactly these nodes are members, have their roles and accept volumes."""
        names = sorted(self.node(k).name for k in numbers)
        roles = sorted((["voter"] * 3 + ["standby"] * len(names))[:len(names)])

        def are_ready():
            nodes = self.kedge(i, "node", "ls")["nodes"]
            return (sorted(n["name"] for n in nodes) == names and sorted(n["role"] for n in nodes) == roles
                    and all(n["state"] == "up" and n["engine"] and n["disk_free_bytes"] for n in nodes))

        self.wait_for(are_ready, DEADLINE, "the members are %s" % names, poll=0.2)

    def add_volume(self, i, name, nodes):
        names = [self.node(k).name for k in nodes]
        self.apply(i, "kind: volume\nname: %s\nsize: 8MiB\nreplicas: %d\nnodes: [%s]\n"
                   % (name, len(names), ", ".join(names)))
        self.wait_replicas(i, name, nodes)

    def wait_replicas(self, i, name, nodes):
        names = sorted(self.node(k).name for k in nodes)
        self.wait_for(lambda: sorted(disks.in_sync(self, i, name)) == names, DEADLINE,
                      "%s is in sync on %s" % (name, names), poll=0.2)

    def io(self, i, name, verb, byte):
        """Write or verify a pattern through the export on node @i."""
        uri = "nbd+unix:///%s?socket=%s/run/nbd.sock" % (name, self.node(i).dir)
        argv = ["timeout", "20", "qemu-io", "-f", "raw", "-c", "%s -P %d 0 1M" % (verb, byte), "-c", "flush", uri]
        self.wait_for(lambda: subprocess.run(argv, capture_output=True, check=False).returncode == 0, DEADLINE,
                      "%s %#x on %s" % (verb, byte, name), poll=0.3)

    def use_volume(self, i, name, verb, byte):
        self.command(i, "volume", "export", name, "--node", self.node(i).name)
        self.io(i, name, verb, byte)
        self.command(i, "volume", "unexport", name)
        self.wait_for(lambda: not disks.volume(self, i, name)["exported"], DEADLINE, "%s is unexported" % name)

    def first_byte(self, i, name, asked):
        with open(disks.data(self, i, name, asked), "rb") as f:
            return f.read(1)[0]

    def events(self, i):
        return ["%s: %s" % (e["object"], e["text"]) for e in self.kedge(i, "events", "--limit", "1000")["events"]]

    def wait_event(self, i, text):
        self.wait_for(lambda: any(text in e for e in self.events(i)), DEADLINE, "an event says '%s'" % text, poll=0.2)

    def wait_refusal(self, i, code, text, *args):
        """For a command that is harmless, or always refused."""
        def is_refused():
            done = self.command(i, *args, check=False)
            return done.returncode == code and text in done.stderr

        self.wait_for(is_refused, DEADLINE, "kedge %s is refused with '%s'" % (" ".join(args), text), poll=0.2)

    def wait_removed(self, i):
        self.wait_for(lambda: self.status(i, stale=True)["removed"], DEADLINE,
                      "n%d knows that it was removed" % i, poll=0.2)

    def call(self, i, method, **params):
        """[error, result] of one request on the local socket."""
        with socket.socket(socket.AF_UNIX) as s, s.makefile("rb") as f:
            s.connect(self.node(i).dir + "/run/ctl.sock")
            s.sendall(rpc.pack([0, 1, method, [params]]))
            return rpc.unpack(f.read)[2:]
