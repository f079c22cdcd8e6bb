#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Bulk connections use full-size TCP segments, and smaller ones on a path that silently drops large packets."""
import os
import re
import subprocess

import harness

FULL, TUNNEL, MINIMUM = 1460, 1220, 536
TIMESTAMP_BYTES = 12  # ss reports the MSS less the TCP options
IMAGE = b"not only zeros\n\n" * (1 << 16)


class PathMtu(harness.ClusterCase):
    slow = True
    namespaces = True

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c = cls.cluster
        for node in c.nodes:  # otherwise the filter would see many segments as one packet
            harness.ip("-n", node.namespace, "link", "set", "eth0", "gso_max_segs", "1")
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        cls.context = c.root + "/admin.kedge"
        c.command(1, "cert", "issue", "admin", "--role", "admin", "--output", cls.context)
        c.apply(1, "kind: volume\nname: data\nsize: 8MiB\nreplicas: 3\n")
        harness.ip("-n", c.hub, "addr", "add", c.node(1).host.rsplit(".", 1)[0] + ".254/24", "dev", "br0")
        harness.ip("-n", c.hub, "link", "set", "br0", "gso_max_segs", "1")

    def in_hub(self, *argv):
        return ["nsenter", "--net=/run/netns/" + self.c.hub, *argv]

    def drop(self, match):
        """Drop the matching packets between the nodes, and between them and a client on the hub."""
        chains = "".join("chain %s {\ntype filter hook %s priority 0\n%s drop\n}\n" % (hook, hook, match)
                         for hook in ("input", "forward", "output"))
        subprocess.run(self.in_hub("nft", "-f", "-"), input="table bridge path {\n%s}\n" % chains, text=True,
                       check=True)
        self.addCleanup(subprocess.run, self.in_hub("nft", "delete table bridge path"), check=True)

    @staticmethod
    def sizes(wrap, program):
        """The MSS of each established TCP connection of @program."""
        out = subprocess.run(wrap(["ss", "-tnipHO", "state", "established"]), capture_output=True, text=True,
                             check=True).stdout
        return [int(re.search(r" mss:(\d+)", line)[1]) + TIMESTAMP_BYTES
                for line in out.splitlines() if '"%s"' % program in line]

    def link_sizes(self):
        return self.sizes(self.c.node(1).inside, "kedge-vol")

    def in_sync(self):
        replicas = self.c.kedge(1, "volume", "show", "data")["volume"]["replicas"]
        return [r["state"] for r in replicas] == ["in-sync"] * 3

    def write(self):
        uri = "nbd+unix:///data?socket=%s/run/nbd.sock" % self.c.node(1).dir
        subprocess.run(["qemu-io", "-f", "raw", "-c", "write -f -P 7 0 1M", "-c", "read -P 7 0 1M", uri],
                       capture_output=True, check=True, timeout=120)

    def check_replication(self):
        self.write()
        self.c.wait_for(self.in_sync, 60, "all replicas are in sync")

    def reconnect(self):
        """Set up new links. Either end may dial, so both must forget the stalls of earlier cases."""
        c = self.c
        for node in c.nodes:
            c.kill_node(node.number)
        for node in c.nodes:
            c.start(node.number)
        c.wait_formed()
        c.wait_for(lambda: len(self.link_sizes()) == 2, 60, "node 1 has both replication links")

    def connect_with(self, expected):
        """An overloaded machine can time out a handshake, which selects a smaller MSS; so this retries."""
        for _ in range(3):
            self.reconnect()
            if self.link_sizes() == [expected] * 2:
                break
        self.assertEqual(self.link_sizes(), [expected] * 2)
        self.c.command(1, "volume", "export", "data", "--node", "n1", "--wait")
        self.check_replication()

    def check_upload(self, name, expected):
        def wrap(argv):
            return self.in_hub(*argv)

        argv = wrap([os.path.join(harness.BUILD, "kedge"), "--context", self.context, "image", "add", name, "-"])
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as upload:
            upload.stdin.write(IMAGE)  # more than the pipes hold, so the upload has begun when this returns
            sizes = self.sizes(wrap, "kedge")
            output = upload.communicate(timeout=120)[0]
        self.assertEqual(upload.returncode, 0, output)
        self.assertEqual(sizes, [expected])

    def test_normal_path(self):
        self.connect_with(FULL)
        self.check_upload("normal", FULL)
        self.assertEqual(set(self.sizes(self.c.node(1).inside, "kedged")), {MINIMUM})

    def test_tunnel(self):
        self.drop("meta length > 1400")
        self.connect_with(TUNNEL)
        self.check_upload("tunnel", TUNNEL)

    def test_narrow_path(self):
        self.drop("meta length > 700")
        self.connect_with(MINIMUM)
        self.check_upload("narrow", MINIMUM)

    def test_path_degrades_later(self):
        self.connect_with(FULL)
        self.drop("meta length > 700")
        self.write()
        self.check_replication()
        self.c.wait_for(lambda: self.link_sizes() == [MINIMUM] * 2, 60, "both links have the smallest MSS")

    def test_narrow_return_path(self):
        """The probe passes, because only the accepting node's large packets are lost."""
        self.drop("tcp sport %d meta length > 700" % self.c.port)
        self.check_upload("return", MINIMUM)


if __name__ == "__main__":
    harness.main()
