# SPDX-License-Identifier: Apache-2.0
"""A user's computer for tests of `kedge login`: the CLI with its own configuration directory, and no node."""
import json
import os
import subprocess
import tempfile

import harness

DENIED, UNREACHABLE = 6, 13


class Workstation:
    def __init__(self, cluster):
        self.c = cluster
        self.home = tempfile.mkdtemp(prefix="home-", dir=cluster.root)
        self.context = self.home + "/.config/kedge/contexts/shop.kedge"

    def start(self, *args, **options):
        options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **options}
        return subprocess.Popen([os.path.join(harness.BUILD, "kedge"), *args], env={"HOME": self.home}, text=True,
                                cwd="/", **options)

    @staticmethod
    def finish(process, text=""):
        try:
            stdout, stderr = process.communicate(text, timeout=3 * harness.COMMAND_S)
        finally:
            process.kill()
        return subprocess.CompletedProcess(process.args, process.returncode, stdout, stderr)

    def run(self, *args, text=""):
        """In the context of the login. It is named, because it is not the default on a machine that is a node."""
        return self.finish(self.start(*args, "--context", "shop"), text)

    def ok(self, *args, text=""):
        done = self.run(*args, "--json", text=text)
        if done.returncode != 0:
            raise harness.KedgeError(done.args, done)
        return json.loads(done.stdout)

    def login_arguments(self, i):
        return ["login", self.c.node(i).listen, "--ca", self.c.node(i).dir + "/pki/ca.crt", "--name", "shop", "--json"]

    def through(self, i, *args, text=""):
        """Runs a command with a copy of the context that has only node @i."""
        with open(self.context, encoding="ascii") as f:
            pem = "-----BEGIN" + f.read().split("-----BEGIN", 1)[1]
        with open(self.home + "/copy.kedge", "w", encoding="ascii") as f:
            f.write("address=%s\n%s" % (self.c.node(i).listen, pem))
        return self.finish(self.start(*args, "--context", self.home + "/copy.kedge"), text)


def wait_applied(cluster):
    """Nodes authenticate by their own state, which may lag."""
    numbers = [node.number for node in cluster.nodes if cluster.agent(node.number)]
    index = cluster.status(cluster.wait_for(cluster.leader, 60, "there is a leader"), stale=True)["applied"]
    cluster.wait_for(lambda: all(cluster.status(i, stale=True)["applied"] >= index for i in numbers), 60,
                     "all nodes have applied the change")


def apply(cluster, text):
    cluster.apply(cluster.leader(), text, True, "--remove-last-admin")
    wait_applied(cluster)


def audit_entries(cluster, i, *filters):
    return cluster.kedge(i, "audit", "ls", *filters)["entries"]
