#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A Linux guest of a managed network, two nodes in namespaces, and stand-in servers on a computer in their LAN."""
import json
import pathlib
import shutil
import subprocess
import sys
import unittest
from typing import Any

import yaml

import harness
import kube_api
import kube_controller
import kubernetes_cluster
from test_networks import PC, Shop

NFS, SMB, TANG, SYSLOG, EXPORTER = 2049, 445, 7500, 6514, 9100
SERVER = """
import select, socket, sys
servers = [socket.create_server((sys.argv[1], int(port))) for port in sys.argv[2:]]
while True:
    for server in select.select(servers, [], [])[0]:
        server.accept()[0].close()
"""


class Table(unittest.TestCase):
    def test_the_kernel_knows_a_target_while_it_is_defined(self) -> None:
        with harness.NoGuests(1, namespaces=True, name="trusted") as c:
            nas = c.node(1).host.rpartition(".")[0] + ".222"  # in the cluster's own network

            def is_blocked() -> bool:
                return nas in subprocess.check_output(c.node(1).inside(["nft", "list", "ruleset"]), text=True)

            c.apply(1, "{kind: network, name: back, managed: true, encrypt: false}")
            self.assertFalse(is_blocked())
            c.apply(1, "{kind: backup-target, name: nas, type: nfs, url: 'nfs://%s/backups'}" % nas)
            c.wait_for(is_blocked, 60, "the target is blocked")
            c.command(1, "delete", "backup-target", "nas")
            c.wait_for(lambda: not is_blocked(), 60, "the target is free")


class Filter(Shop):
    slow = True
    nodes = 2

    def serve(self, namespace: str, address: str, *ports: int) -> None:
        server = subprocess.Popen(["nsenter", "--net=/run/netns/" + namespace, sys.executable, "-c", SERVER, address,
                                   *map(str, ports)])
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)

    def define(self, extra: str = "") -> None:
        self.c.apply(1, self.c.with_agent(self.c.vm_yaml(
            "app", extra="project: shop\nplacement: {nodes: [n1]}\nnetworks: [back]\n" + extra)))

    def connects(self) -> set[str]:
        script = "".join("(timeout 3 nc %s %d </dev/null >/dev/null 2>&1 && echo %s) & " % (*target, name)
                         for name, target in self.targets.items())
        return set(self.c.command(1, "vm", "exec", "app", "--", "/bin/sh", "-c", script + "wait",
                                  check=False).stdout.split())

    def reach(self, name: str) -> dict:
        return json.loads(self.c.command(1, "vm", "reach", "app", "%s:%d" % self.targets[name], "--json",
                                         check=False).stdout)

    def expect(self, names: str) -> None:
        """A change takes a moment to reach the kernel. Then the diagnosis must agree with the guest."""
        wanted = set(names.split())
        self.until(lambda: self.connects() == wanted, "the guest reaches exactly " + names)
        self.assertEqual({name for name in self.targets if self.reach(name)["reachable"] == "yes"}, wanted)

    def test_what_a_guest_reaches(self) -> None:
        c, (own, other) = self.c, self.c.nodes
        self.targets = {"nfs": (PC, NFS), "smb": (PC, SMB), "keys": (PC, TANG), "audit": (PC, SYSLOG),
                        "own": (own.host, own.port), "other": (other.host, other.port), "tool": (other.host, EXPORTER)}
        self.serve(self.pc, PC, NFS, SMB, TANG, SYSLOG)
        self.serve(other.namespace, other.host, EXPORTER)
        c.apply(1, "{kind: project, name: shop, networks: [lan]}\n---\n"
                   "{kind: network, name: back, project: shop, managed: true, encrypt: false}")
        self.define("volume-slots: 1\n")
        self.expect("nfs smb keys audit own other")

        c.apply(1, "{kind: backup-target, name: nas, type: nfs, url: 'nfs://%s/backups'}\n---\n"
                   "{kind: key-provider, name: tang, type: tang, url: 'http://%s:%d', thumbprint: %s}\n---\n"
                   "{kind: audit-target, name: siem, url: 'tls://%s'}" % (PC, PC, TANG, "A" * 43, PC))
        self.define("firewall: [{to: %s/24}, {to: any, ports: [%d]}]\n" % (PC, NFS))
        self.expect("smb")
        self.assertIn("kedge vm firewall add app to=%s ports=%d" % (PC, NFS), self.reach("nfs")["steps"][-1]["text"])
        drops = {(drop["destination"], drop["port"]): drop for drop in c.kedge(1, "vm", "drops", "app")["drops"]
                 if drop["reason"] == "trusts-node"}
        self.assertEqual(drops.keys(), set(self.targets.values()) - {(PC, SMB)})
        self.assertIn("an NFS server", drops[PC, NFS]["text"])

        self.define("firewall: [{to: any}, {to: %s/24, ports: [%d, %d, %d]}]\n" % (PC, NFS, own.port, EXPORTER))
        self.expect("smb nfs own other tool")
        self.assertIn("no rule opens UDP", c.refusal(1, "vm", "reach", "app", other.listen + "/udp").stdout)
        c.apply(1, "{kind: project, name: shop}")
        self.expect("smb own other")


class KubeServer(kube_controller.Proxy):
    def server_bind(self) -> None:
        self.server_address = kube_controller.OWN_ADDRESS, 0
        super().server_bind()


class KubernetesDriver(harness.ClusterCase):
    """The VMs of deploy/kubernetes in a managed network. The control plane boots the test guest, and runs the driver's
    controller against a stand-in for Kubernetes."""

    slow = needs_linux = namespaces = True
    nodes = 2
    step_needs = ("kubernetes-driver",)

    def generate(self, endpoint: str) -> list[dict[str, Any]]:
        c, root = self.c, pathlib.Path(self.c.root)
        (root / "driver.deb").write_bytes(b"!<arch>\ndebian-binary")
        token = c.kedge(1, "user", "token", "k8s", "--role", "operator", "--project", "shop", "--renew")["token"]
        (root / "token").write_text(token)
        shutil.copy(c.node(1).dir + "/pki/ca.crt", root)
        done = kubernetes_cluster.generate(c.root, "k8s", *kubernetes_cluster.DRIVER_OPTIONS, "--kedge", endpoint,
                                           "--network", "back", "--address", "10.9.0.50/24", "--gateway", "10.9.0.1")
        self.assertEqual(done.stderr, "")
        return list(yaml.safe_load_all((root / "k8s/cluster.yaml").read_text()))

    def pack_guest(self, files: dict[str, str]) -> dict[str, Any]:
        """Its boot settings, with @files in /driver."""
        c, directory = self.c, pathlib.Path(self.c.root, "driver")
        directory.mkdir()
        for name, source in files.items():
            shutil.copy(source, directory / name)
        boot = yaml.safe_load(c.with_agent(c.vm_yaml("any")))["boot"]
        with open(boot["initrd"], "ab") as initrd:
            initrd.write(bytes(-initrd.tell() % 4))
            initrd.write(subprocess.check_output("find driver | cpio --quiet -o -H newc", shell=True, cwd=c.root))
        return dict(boot)

    def test_its_controller_reaches_the_api_and_nothing_else(self) -> None:
        kube_api.require(kube_api.PROGRAM)
        c, kube = self.c, kube_api.StandIn()
        kube_controller.join_lan(type(self))
        certificate, key = kube_api.make_certificate(c.root, kube_controller.OWN_ADDRESS)
        server = self.enterContext(KubeServer(
            lambda r: kube.request(r.command, r.path, json.loads(r.body or "null"), kube.token), certificate, key))
        c.apply(1, "{kind: project, name: shop}\n---\n"
                   "{kind: network, name: back, project: shop, managed: true, encrypt: false, subnet: 10.9.0.0/24}")
        control, workers = self.generate("https://" + c.node(2).listen)
        boot = self.pack_guest({"run": kube_api.PROGRAM, "kedge-token": c.root + "/token",
                                "kedge-ca.crt": c.root + "/ca.crt", "kubernetes-token": c.root + "/token",
                                "kubernetes-ca.crt": certificate})
        for fields in (control, workers["template"]):
            for name in ("disks", "login", "cloud-init", "ha"):
                del fields[name]
            fields.update(memory="256MiB", vcpus=1, boot=boot)
        c.apply(1, json.dumps({**control, "networks": ["back"], "placement": {"nodes": ["n1"]}}))

        def run(script: str) -> str:
            done = c.command(1, "vm", "exec", control["name"], "--", "/bin/sh", "-c", script, check=False, timeout=90)
            return str(done.stdout + done.stderr)

        def has_volume(endpoint: str) -> bool:
            print(run(f"KEDGE_ENDPOINTS=https://{endpoint} KEDGE_TLS_SERVER_NAME=kedge.invalid KEDGE_PROJECT=shop "
                      f"KUBERNETES_ENDPOINT=https://{kube_controller.OWN_ADDRESS}:{server.server_port} "
                      "timeout 20 /driver/run controller --once --directory /driver"), end="")
            return len(c.kedge(1, "volume", "ls")["volumes"]) == len(kube.list(kube_controller.CLAIMS))

        def reaches(target: str) -> bool:
            done = c.command(1, "vm", "reach", control["name"], target, "--json", check=False)
            return bool(json.loads(done.stdout)["reachable"] == "yes")

        c.wait_for(lambda: "default" in run("ip route"), 120, "the guest has its address", poll=1)
        kube.create("nodes", "control", status={"nodeInfo": {"systemUUID": c.vm(1, control["name"])["uuid"]},
                                                "conditions": [{"type": "Ready", "status": "True"}]})
        self.assertNotIn("connects", run(f"timeout 3 nc {c.node(2).host} {c.port} </dev/null && echo connects"))
        self.assertFalse(reaches(c.node(2).listen))
        c.apply(1, json.dumps({**workers, "count": 0}))
        for node in c.nodes:
            kube.create(kube_controller.CLAIMS, node.name, spec={
                "accessModes": ["ReadWriteOnce"], "storageClassName": "kedge",
                "resources": {"requests": {"storage": "16Mi"}}})
            c.wait_for(lambda node=node: has_volume(node.listen), 40, "the claim has its volume", poll=1)
        self.assertEqual([reaches(c.node(2).listen), reaches(c.node(2).host + ":22")], [True, False])


if __name__ == "__main__":
    harness.main()
