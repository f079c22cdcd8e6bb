# SPDX-License-Identifier: Apache-2.0
"""A cluster of two nodes and the witness n3, which cannot connect to them."""
import collections
import json
import os
import pathlib
import shutil
import subprocess
import time

import harness

WITNESS = 3
PUBLIC_PORT = 17443  # forwarded to the port on which the witness listens

# The order in which members join after n1, and are then replaced. The node table lists them by their latest join.
History = collections.namedtuple("History", "joined replaced", defaults=((2, WITNESS), ()))
AS_IN_THE_GUIDE = History()

# As behind NAT: a node accepts no connection from the witness. The counter shows whether it tried.
NODE_FIREWALL = """table ip nat_router {
 chain input { type filter hook input priority 0; ip saddr %s tcp flags & (syn | ack) == syn counter drop; }
}
"""
PORT_FORWARD = """table ip cloud {
 chain prerouting { type nat hook prerouting priority -100; tcp dport %d redirect to :%d; }
}
""" % (PUBLIC_PORT, harness.PORT)


def nft(node, *args, text=""):
    return subprocess.run(node.inside(["nft", *args]), input=text, text=True, check=True, capture_output=True).stdout


class Witnessed(harness.Cluster):
    def __init__(self, name, guests=False, spare=0, history=AS_IN_THE_GUIDE):
        self.guests, self.history = guests, history
        super().__init__(3, namespaces=True, name=name, spare=spare)

    def configure(self, i):
        (harness.Cluster if self.guests else harness.NoGuests).configure(self, i)

    def form(self):
        witness = self.node(WITNESS)
        self.public = "%s:%d" % (witness.host, PUBLIC_PORT)
        nft(witness, "-f", "-", text=PORT_FORWARD)
        for i in (1, 2):
            nft(self.node(i), "-f", "-", text=NODE_FIREWALL % witness.host)
        self.init(1)
        self.start(1)
        self.wait_for(lambda: self.status(1)["quorum"] and not os.path.exists(self.node(1).dir + "/bootstrap"), 30,
                      "the cluster is created")
        for i in self.history.joined:
            if i == WITNESS:
                self.invite()
            else:
                self.join(i, self.token(1))
            self.start(i)
        self.wait_formed()
        for i in self.history.replaced:
            self.replace(i)

    def replace(self, i):
        """Member @i dies, and a blank machine with its address takes its place."""
        node, other = self.node(i), 2 if i == 1 else 1
        options = ["--replace", node.name]
        self.kill_node(i)
        pathlib.Path(node.dir, "run/guard.page").resolve().unlink(missing_ok=True)
        shutil.rmtree(node.dir)
        node.kedged = None
        self.wait_for(lambda: self.row(other, i)["state"] == "down", 30, "%s is down" % node.name)
        if i == WITNESS:
            self.wait_for(lambda: self.token(1, "--role", "witness", *options), 30, "the witness can be replaced")
            self.invite(*options)
        else:
            self.wait_for(lambda: self.join(i, self.token(other, *options)), 30, "a new %s joins" % node.name)
        self.start(i)
        self.wait_formed(120)

    def row(self, i, member):
        """Of @member, in the status of node @i."""
        return next(row for row in self.status(i)["nodes"] if row["name"] == self.node(member).name)

    def has_room(self):
        rows = [self.row(1, i) for i in (1, 2)]
        return all(row["state"] == "up" and row["engine"] and row["disk_free_bytes"] for row in rows)

    def invite(self, *options):
        argv = [os.path.join(harness.BUILD, "kedge"), "token", "--role", "witness", "--address", self.public,
                "--dir", self.node(1).dir, *options]
        with subprocess.Popen(self.node(1).inside(argv), stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              text=True) as inviter:
            try:
                self.tokens.append(inviter.stdout.readline().strip())
                self.join(WITNESS, self.tokens[-1])
                errors = inviter.communicate(timeout=harness.COMMAND_S)[1]
            finally:
                inviter.kill()
        assert inviter.returncode == 0, errors

    def is_formed(self, i=1):
        status = self.status(i)
        if i == WITNESS:
            return status["quorum"] and status["links"] == 2
        return (status["quorum"] and [n["state"] for n in status["nodes"]] == ["up"] * 3
                and status["may_fail"] is not None and not status["may_fail"].startswith(("No node", "Only node")))

    def wait_formed(self, timeout=60):
        self.wait_for(lambda: all(self.is_formed(i) for i in (1, 2, WITNESS)), timeout, "all three members vote")
        self.put_secret(1, "formed", "at-%d" % time.monotonic_ns())  # follows the last change of members in the log
        applied = self.status(1)["applied"]
        self.wait_for(lambda: all(self.status(i, stale=True)["applied"] >= applied for i in (2, WITNESS)), timeout,
                      "all members have the log")

    def leader(self):
        return self.leader_of((1, 2))

    def traffic(self, seconds):
        """Bytes per second on the witness's interface, in both directions and with Ethernet headers."""
        def total():
            shown = subprocess.check_output(self.node(WITNESS).inside(["ip", "-j", "-s", "link", "show", "eth0"]))
            return sum(json.loads(shown)[0]["stats64"][way]["bytes"] for way in ("rx", "tx"))

        began, before = time.monotonic(), total()
        time.sleep(seconds)  # the duration is the measurement
        return (total() - before) / (time.monotonic() - began)

    def put_secret(self, i, name, value):
        """Retried, because it may meet an election."""
        text = "kind: secret\nname: %s\nvalue: %s\n" % (name, value)
        self.wait_for(lambda: self.apply(i, text), 60, "n%d stores the secret %s" % (i, name))

    def files(self, i):
        """The content of all regular files in the member's data directory, and of its log."""
        paths = [os.path.join(top, name) for top, _, names in os.walk(self.node(i).dir) for name in names]
        content = []
        for path in filter(os.path.isfile, [self.node(i).log, *paths]):
            try:
                with open(path, "rb") as f:
                    content.append(f.read())
            except FileNotFoundError:
                pass  # a segment was renamed
        return b"\n".join(content)
