#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""deploy/kubernetes: kubeadm forms a cluster in guests, and its pod serves again after Kedge nodes die."""
import contextlib
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import disks
import harness
from test_networks import ROUTER, Shop

sys.path.append(harness.ROOT + "/tests")
import cache  # noqa: E402

FIXTURES = harness.ROOT + "/build/kubernetes"
ADDRESS = "10.77.0.60"
CONTROL, WORKER = "k8s-control", "k8s-worker-1"
WAIT_S = 1800
SERVER = "busybox cat /proc/sys/kernel/random/boot_id >/tmp/index.html; exec busybox httpd -f -h /tmp"


def generate(root, name, *options):
    if not pathlib.Path(root, "key").exists():
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", root + "/key"], check=True)
    return subprocess.run([harness.ROOT + "/deploy/kubernetes/generate.py", name, "--address", ADDRESS + "/24",
                           "--gateway", ROUTER, "--ssh-key", "key.pub", *options],
                          cwd=root, capture_output=True, text=True, check=False)


class Generator(unittest.TestCase):
    def setUp(self):
        self.root = self.enterContext(tempfile.TemporaryDirectory())

    def test_secrets_are_new_and_private(self):
        found = set()
        for name in "ab":
            self.assertEqual(generate(self.root, name).stderr, "")
            files = {path: path.read_text() for path in pathlib.Path(self.root, name).iterdir()}
            self.assertEqual({path.stat().st_mode & 0o777 for path in files}, {0o600})
            self.assertEqual([path.name for path in files if "PRIVATE KEY" in files[path]], ["control.user-data"])
            found.update(re.findall(r'token: "[\w.]+|sha256:\w+', "".join(files.values())))
            self.assertIn("exists", generate(self.root, name).stderr)
            self.assertEqual({path: path.read_text() for path in files}, files)
        self.assertEqual(len(found), 4)

    def test_bad_input_writes_nothing(self):
        for option, value, error in (("--ssh-key", "key", "one public key"), ("--address", ADDRESS, "prefix length"),
                                     ("--pods", "10.77.0.0/16", "must not overlap"), ("--name", "a: b", "lowercase"),
                                     ("--version", "latest", "must look like")):
            self.assertIn(error, generate(self.root, "a", option, value).stderr)
            self.assertFalse(pathlib.Path(self.root, "a").exists())


@unittest.skipUnless(shutil.which("micromamba"), "micromamba is needed to install Kubernetes")
class Kubernetes(Shop):
    step_lane = "alone"
    step_needs = ("kubernetes-image",)

    def on_pc(self, *argv):
        done = subprocess.run(["nsenter", "--net=/run/netns/" + self.pc, *argv], capture_output=True, text=True,
                              check=False, timeout=180)
        if done.returncode:
            raise harness.KedgeError(argv, done)
        return done.stdout

    def ssh(self, script):
        return self.on_pc("ssh", "-n", "-i", self.c.root + "/key", "-oBatchMode=yes", "-l", "admin",
                          "-oStrictHostKeyChecking=accept-new", "-oUserKnownHostsFile=%s/known" % self.c.root,
                          ADDRESS, script)

    def kubectl(self, *args):
        return self.on_pc(FIXTURES + "/programs/bin/kubectl", "--kubeconfig", self.c.root + "/admin.conf",
                          "--cache-dir", self.c.root + "/kubectl", *args)

    def wait(self, condition, what):
        print("    waiting until", what, flush=True)
        return self.c.wait_for(condition, WAIT_S, what, poll=3)

    def prioritize_guests(self):
        """With a small CPU share, their services time out."""
        for vm in (CONTROL, WORKER):
            pid = self.wait(lambda vm=vm: self.c.qemus(vm), vm + " runs")[0].pid
            with contextlib.suppress(FileNotFoundError):
                pathlib.Path("/proc/%d/autogroup" % pid).write_text("-12")

    def served_boot(self):
        """The boot ID that the pod serves through its Service, if Kubernetes reports the same one for the worker."""
        page = self.on_pc("timeout", "10", "busybox", "wget", "-qO-", "http://%s:30080/" % self.answers(WORKER)).strip()
        return page == self.kubectl("get", "node", WORKER, "-ojsonpath={.status.nodeInfo.bootID}") and page

    def running_pods(self):
        pods = json.loads(self.kubectl("get", "pods", "-ojson"))["items"]
        return [pod["spec"]["nodeName"] for pod in pods if pod["status"]["phase"] == "Running"]

    def kill_node_of(self, vm):
        c = self.c
        self.wait(lambda: all(disks.is_whole(c, None, name + ".root") for name in (CONTROL, WORKER)),
                  "disks are in sync")
        node = c.node(c.vm(None, vm)["node"]).number
        c.kill_node(node)
        self.prioritize_guests()
        return node

    def create_cluster(self):
        c = self.c
        subprocess.run([harness.ROOT + "/tests/kubernetes/image.sh", cache.DEBIAN_IMAGE, FIXTURES], check=True)
        self.assertEqual(generate(c.root, "k8s", "--workers", "1", "--disk", "4GiB").stderr, "")
        self.wait(lambda: c.has_room() and c.status()["level"] >= 9, "Kedge is ready")
        c.command(1, "image", "add", "debian-13", FIXTURES + "/node.qcow2", timeout=WAIT_S)
        c.command(1, "apply", "-f", c.root + "/k8s/cluster.yaml")
        self.prioritize_guests()
        config = self.wait(
            lambda: self.ssh("test -e /etc/kubernetes-setup/done && sudo cat /etc/kubernetes/admin.conf"),
            "kubeadm init has finished")
        pathlib.Path(c.root, "admin.conf").write_text(config)
        self.kubectl("-n", "kube-system", "delete", "deployment", "coredns")  # the image has no CoreDNS

    def check_discovery(self):
        """The workers' configuration accepts this control plane, and refuses it with the hash of another CA."""
        path = pathlib.Path(self.c.root, "k8s/worker.user-data")
        token, ca_hash = re.search(r'token: "(.+)"\s+caCertHashes: \["(.+)"', path.read_text()).groups()
        join = "sudo kubeadm join phase preflight %s:6443 --ignore-preflight-errors all --token %s " % (ADDRESS, token)
        self.ssh(join + "--discovery-token-ca-cert-hash " + ca_hash)
        with self.assertRaisesRegex(harness.KedgeError, "are pinned"):
            self.ssh(join + "--discovery-token-ca-cert-hash sha256:" + "0" * 64)

    def test_pod_survives_node_failures(self):
        self.create_cluster()
        self.kubectl("create", "deployment", "web", "--image", "localhost/test:1", "--", "sh", "-c", SERVER)
        self.kubectl("create", "service", "nodeport", "web", "--tcp", "80", "--node-port", "30080")
        first = self.wait(self.served_boot, "the pod serves")
        self.wait(lambda: self.running_pods() == [WORKER], "Kubernetes reports the pod")
        self.check_discovery()
        self.wait(lambda: self.c.kedge(None, "vm-set", "show", "k8s-worker")["status"]["state"] == "ready",
                  "the set is ready")

        node = self.kill_node_of(WORKER)
        self.wait(lambda: self.served_boot() not in (False, "", first), "the pod serves after the worker's failover")

        self.c.start(node)
        self.c.wait_formed()
        self.kill_node_of(CONTROL)
        self.wait(lambda: self.kubectl("scale", "deployment", "web", "--replicas", "2"), "the API is back")
        self.wait(lambda: self.running_pods() == [WORKER] * 2 and self.served_boot(), "a new pod runs")


if __name__ == "__main__":
    harness.main()
