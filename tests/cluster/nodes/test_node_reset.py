#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Resetting a node and joining again, and the life of a node whose data directory contains a space."""
import json
import os
import select
import shutil
import subprocess
import unittest
from pathlib import Path

import harness
import processes

INVALID, CONFLICT, TIMED_OUT = 2, 5, 11


def start_without_guests(c, i):
    harness.set_option(c.node(i).dir + "/kedge.conf", "hypervisor", "uri", "none")
    c.start(i)


def running(node):
    return [p for p in processes.below(node.dir) if processes.state(p.pid) not in processes.GONE]


class Rejoin(unittest.TestCase):
    under_asan = True

    def test_reset_and_join(self):
        with harness.Cluster(3, form=False, name="rejoin") as c:
            for i in (1, 2, 3):
                c.init(i)
                start_without_guests(c, i)
            c.wait_for(lambda: all(c.status(i)["nodes"][0]["engine"] for i in (1, 2, 3)), 60, "three clusters run")

            directory, outside = Path(c.node(2).dir), Path(c.root, "outside")
            outside.mkdir()
            (outside / "file").touch()
            (directory / "images/link").symlink_to(outside)
            (directory / "notes.txt").touch()
            self.assertEqual(c.command(2, "node", "reset", check=False).returncode, INVALID)
            (directory / "volumes.closed").symlink_to(outside)
            self.assertIn("symbolic link", c.command(2, "node", "reset", "--yes", check=False).stderr)
            (directory / "volumes.closed").unlink()
            self.assertTrue(c.status(2)["quorum"])
            for _ in range(2):
                c.command(2, "node", "reset", "--yes")
            self.assertEqual(running(c.node(2)), [])
            self.assertEqual(sorted(os.listdir(directory)), ["kedge.conf.old", "notes.txt"])
            self.assertTrue((outside / "file").exists())
            c.join(2, c.token(1))
            start_without_guests(c, 2)

            # Deleting the directory by hand leaves the guard and the volume engine running.
            c.kill(3)
            shutil.rmtree(c.node(3).dir)
            self.assertTrue(c.guard(3))
            c.join(3, c.token(1))
            self.assertEqual(running(c.node(3)), [])
            start_without_guests(c, 3)
            c.wait_formed()

            c.wait_for(lambda: c.is_formed(3), 60, "n3 has caught up")
            self.assertEqual(c.command(3, "node", "reset", "--yes", check=False).returncode, CONFLICT)
            c.command(3, "node", "reset", "--yes", "--force")
            c.wait_for(lambda: c.command(1, "node", "remove", "n3", "--yes"), 60, "n3 is removed")
            c.join(3, c.token(1))
            start_without_guests(c, 3)
            c.wait_formed()

    def test_reset_spares_other_directories(self):
        with harness.Cluster(1, form=False, name="no-node") as c:
            os.makedirs(c.node(1).dir + "/images/holiday")
            self.assertFalse(c.kedge(1, "node", "reset", "--yes")["erased"])
            self.assertTrue(os.path.exists(c.node(1).dir + "/images/holiday"))

    def test_address_detection_ignores_kedge_devices(self):
        with harness.Cluster(1, namespaces=True, form=False, name="devices") as c:
            node = c.node(1)
            harness.ip("-n", node.namespace, "link", "add", "kn1", "type", "veth", "peer", "name", "k0123456789n0")
            for i, device in enumerate(("kn1", "k0123456789n0")):
                harness.ip("-n", node.namespace, "addr", "add", "10.107.%d.1/24" % i, "dev", device)
                harness.ip("-n", node.namespace, "link", "set", device, "up")
            c.wait_for(lambda: subprocess.check_output(node.inside(["ip", "link"])).count(b"state UP") == 3, 30,
                       "all links are up")
            self.assertEqual(c.kedge(1, "init", "--name", "n1")["listen"], node.listen)


class WithGuest(unittest.TestCase):
    slow = True
    needs_linux = True

    def test_directory_with_a_space(self):
        with harness.Cluster(1, form=False, name="space") as c:
            node = c.node(1)
            node.dir = c.root + "/my node"
            c.form()
            c.wait_for(c.has_room, 60, "the node is ready")
            free = c.wait_for(lambda: c.status()["nodes"][0]["memory_free_bytes"], 60, "the hypervisor is ready")
            c.command(1, "image", "add", "blank", "-", text="\0" * (1 << 20))
            Path(c.root, "user-data").write_text("#cloud-config\n")
            c.apply(1, c.with_agent(c.vm_yaml("web", extra="cloud-init: {user-data: user-data}\n"
                                              "disks: [{name: root, size: 16MiB, replicas: 1, image: blank}]\n")))
            c.wait_for(lambda: c.command(1, "vm", "exec", "web", "true"), 180, "the guest agent responds", poll=1)

            self.assertLessEqual(c.status()["nodes"][0]["memory_free_bytes"], free - (128 << 20))
            self.assertRegex(c.command(1, "status").stdout, r"FREE MEM.*FREE DISK.*\n(.* [MGT]iB){3}")
            done = c.command(1, "vm", "exec", "web", "sleep", "999", "--timeout", "2s", check=False)
            self.assertEqual(done.returncode, TIMED_OUT)
            self.check_guest_output_on_a_terminal(c)

            self.assertEqual(c.command(1, "node", "drain", check=False).returncode, CONFLICT)
            self.assertEqual(json.loads(c.command(1, "node", "reset", "--yes", "--json").stdout), {"erased": True})
            self.assertEqual((c.qemus("web"), os.listdir(node.dir)), ([], ["kedge.conf.old"]))

    def check_guest_output_on_a_terminal(self, c):
        script = r"printf '<\302\233\233\342\202\254>\n' | tee /dev/ttyS0"
        for args in (["exec", "web", "--", "sh", "-c", script], ["console", "web"]):
            master, slave = os.openpty()
            self.addCleanup(os.close, master)
            self.addCleanup(os.close, slave)
            with subprocess.Popen([harness.BUILD + "/kedge", "--dir", c.node(1).dir, "vm", *args], stdout=slave,
                                  stdin=subprocess.DEVNULL) as process:
                seen = b""
                while b"\xac>" not in seen and select.select([master], [], [], 60)[0]:
                    seen += os.read(master, 65536)
                process.kill()
            self.assertIn("<???\u20ac>".encode(), seen)


if __name__ == "__main__":
    harness.main()
