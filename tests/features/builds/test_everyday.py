#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The everyday tasks on a node that no systemd unit has prepared."""
import os
import shutil
import socket

import everyday
import harness
import machines
import registry


class Cluster(harness.Cluster):
    def configure(self, i):
        """The worker has no privileges, and may not reach the build directory."""
        super().configure(i)
        os.chmod(self.root, 0o711)
        self.node(i).bin = self.root + "/bin"
        shutil.copytree(harness.BUILD + "/ui", self.root + "/bin/ui")
        machines.run("sh", "-c", 'cp "$0"/kedge* "$1"', harness.BUILD, self.root + "/bin")


class HandStarted(harness.ClusterCase):
    slow = True
    step_needs = ("container-kernel",)

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, name=cls.__name__)

    def test_everyday_tasks(self):
        node = self.c.node(1)
        self.c.wait_for(self.c.has_room, 60, "the node has reported its disk")
        registry.provide_kernel(node.dir)
        with socket.create_server(("127.0.0.1", 0)) as probe:
            server = "%s:%d" % probe.getsockname()
        env = {**os.environ, "KEDGE_DIR": node.dir, "PATH": node.bin + ":" + os.environ["PATH"]}
        everyday.perform(lambda script: machines.run("sh", "-c", script, env=env), node.listen, server)


if __name__ == "__main__":
    harness.main()
