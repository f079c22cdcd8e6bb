#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Real kubelets in guests, with the driver's chart or with deploy/kubernetes: a pod keeps its claim when nodes die."""
import contextlib
import glob
import json
import os
import pathlib
import re
import runpy
import shutil
import signal
import socket
import subprocess
import sys
import time
import unittest

import yaml

import disks
import harness
import kube_api
import kube_controller
import processes
from test_networks import ROUTER, Shop

sys.path.append(harness.ROOT + "/tests")
import cache  # noqa: E402

FIXTURES = harness.ROOT + "/build/kubernetes"
PROGRAMS = FIXTURES + "/programs/bin/"
ADDRESS = "10.77.0.60"
BALANCER = "10.77.0.80"
CONTROL, WORKER, REPLACEMENT = "k8s-control", "k8s-worker-1", "k8s-worker-2"
WAIT_S = 1800
PROJECT = {"kind": "project", "name": "shop", "networks": ["lan"], "images": ["debian-13"]}
DRIVER_OPTIONS = ("--project", "shop", "--driver", "driver.deb", "--kedge-ca", "ca.crt", "--kedge-token", "token",
                  "--kedge", ",".join("https://10.77.0.%d:%d" % (i, harness.PORT) for i in (1, 2, 3)))
SERVER = ("busybox cat /proc/sys/kernel/random/boot_id >>/data/index.html; busybox sync -f /data; "
          "trap exit TERM; busybox httpd -f -p 8080 -h /data & wait")
POD = {"securityContext": {"runAsUser": 1000, "fsGroup": 1000},
       "containers": [{"name": "web", "image": "localhost/test:1", "command": ["sh", "-c", SERVER],
                       "volumeMounts": [{"name": "data", "mountPath": "/data"}]}],
       "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "web"}}]}
APPLICATION = (
    ("v1", "PersistentVolumeClaim",
     {"storageClassName": "kedge", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}}}),
    ("apps/v1", "Deployment",
     {"selector": {"matchLabels": {"app": "web"}}, "template": {"metadata": {"labels": {"app": "web"}}, "spec": POD}}),
    ("v1", "Service",
     {"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]}))


def generate(root, name, *options):
    if not pathlib.Path(root, "key").exists():
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", root + "/key"], check=True)
    return subprocess.run([harness.ROOT + "/deploy/kubernetes/generate.py", name, "--address", ADDRESS + "/24",
                           "--gateway", ROUTER, "--ssh-key", "key.pub", *options],
                          cwd=root, capture_output=True, text=True, check=False)


def prioritize(qemu):
    """With a small CPU share, the guest's services time out."""
    with contextlib.suppress(FileNotFoundError):
        pathlib.Path("/proc/%d/autogroup" % qemu.pid).write_text("-12")


@unittest.skipUnless(shutil.which("micromamba"), "micromamba is needed to install Kubernetes")
class Example(Shop):
    step_lane = "alone"
    step_needs = ("kubernetes-image", "kubernetes-driver")
    worker, other_vms, addresses = WORKER, (), (BALANCER,)

    @classmethod
    def setUpClass(cls):
        kube_api.require(kube_api.PROGRAM)
        super().setUpClass()

    def on_pc(self, *argv):
        done = subprocess.run(["nsenter", "--net=/run/netns/" + self.pc, *argv], capture_output=True, text=True,
                              check=False, timeout=180)
        if done.returncode:
            raise harness.KedgeError(argv, done)
        return done.stdout

    def ssh(self, script, address=ADDRESS):
        return self.on_pc("ssh", "-n", "-i", self.c.root + "/key", "-oBatchMode=yes", "-l", "admin",
                          "-oStrictHostKeyChecking=accept-new", "-oUserKnownHostsFile=%s/known" % self.c.root,
                          address, script)

    def kubectl(self, *args):
        return self.on_pc(PROGRAMS + "kubectl", "--kubeconfig", self.c.root + "/admin.conf",
                          "--cache-dir", self.c.root + "/kubectl", *args)

    def wait(self, condition, what):
        print("    waiting until", what, flush=True)
        return self.c.wait_for(lambda: self.reset_stalled_guests() or condition(), WAIT_S, what, poll=3)

    def reset_stalled_guests(self):
        """On a busy host, an emulated guest with two vCPUs can lose its timer while it boots. Kedge starts it again."""
        for vm in (*self.other_vms, self.worker):
            for qemu in self.c.qemus(vm):
                log = pathlib.Path(self.c.node(qemu.node).console_log(vm))
                if log.exists() and b"Possible timer handling issue" in log.read_bytes():
                    print("    resetting %s, whose timer has stopped" % vm, flush=True)
                    processes.send(qemu.pid, signal.SIGKILL)
                    self.c.wait_for(lambda pid=qemu.pid: processes.has_ended(pid), 60, "its QEMU ends")
                    log.write_bytes(b"")

    def prioritize_guests(self):
        for vm in (*self.other_vms, self.worker):
            prioritize(self.wait(lambda vm=vm: self.c.qemus(vm), vm + " runs")[0])

    def served_boots(self):
        """The boot IDs that pods have written to the claim, once the last is the one that Kubernetes reports."""
        boots = self.on_pc("timeout", "10", "busybox", "wget", "-qO-", "http://%s/" % BALANCER).split()
        return boots[-1] == self.field("node/" + self.worker, "status.nodeInfo.bootID") and list(dict.fromkeys(boots))

    def field(self, name, path):
        return self.kubectl("get", name, "-ojsonpath={.%s}" % path)

    def volume(self):
        return next((v for v in self.c.kedge(None, "volume", "ls")["volumes"] if v["name"].startswith("pvc-")), None)

    def kill_plugin(self):
        self.ssh("sudo systemctl kill -s KILL kedge-kubernetes-node", self.answers(self.worker))

    def kill_node_of(self, vm):
        c = self.c
        self.wait(lambda: all(disks.is_whole(c, None, name + ".root") for name in (*self.other_vms, self.worker))
                  and disks.is_whole(c, None, self.volume()["name"]), "disks are in sync")
        node = c.node(c.vm(None, vm)["node"]).number
        c.kill_node(node)
        self.prioritize_guests()
        return node

    def generate_files(self):
        """Adds the images, and returns the arguments of the command that creates the VMs."""
        c = self.c
        subprocess.run([harness.ROOT + "/tests/kubernetes/image.sh", cache.DEBIAN_IMAGE, FIXTURES], check=True)
        self.wait(c.has_room, "Kedge is ready")
        c.command(1, "image", "add", "debian-13", FIXTURES + "/node.qcow2", timeout=WAIT_S)
        c.apply(1, json.dumps({**PROJECT, "addresses": self.addresses}))
        token = c.command(1, "user", "token", "k8s", "--role", "operator", "--project", "shop").stdout
        pathlib.Path(c.root, "token").write_text(token)
        shutil.copy(c.node(1).dir + "/pki/ca.crt", c.root)
        shutil.copy(max(glob.glob(harness.ROOT + "/build/kubernetes-driver/*.deb"), key=os.path.getmtime),
                    c.root + "/driver.deb")
        done = generate(c.root, c.root + "/k8s", "--workers", "1", "--disk", "4GiB", *DRIVER_OPTIONS)
        self.assertEqual(done.stderr, "")
        add_image, create = (line.split()[1:] for line in done.stdout.splitlines()[1:])
        c.command(1, *add_image, timeout=WAIT_S)
        return create

    def deploy(self):
        path = pathlib.Path(self.c.root, "web.json")
        path.write_text("".join(json.dumps({"apiVersion": version, "kind": kind, "metadata": {"name": "web"},
                                            "spec": spec}) for version, kind, spec in APPLICATION))
        self.kubectl("apply", "--validate=false", "-f", str(path))
        self.boots = self.wait(self.served_boots, "the pod serves")
        self.assertEqual(self.field("service/web", "status.loadBalancer.ingress[0].ip"), BALANCER)

    def check_data_after_a_boot(self):
        boots = self.wait(lambda: (found := self.served_boots()) and found[-1] not in self.boots and found,
                          "the pod serves from " + self.worker)
        self.assertEqual(boots[:len(self.boots)], self.boots)
        self.boots = boots

    def grow_claim(self):
        self.kubectl("patch", "pvc", "web", "-p", '{"spec": {"resources": {"requests": {"storage": "256Mi"}}}}')
        self.kill_controller()
        self.kill_plugin()
        self.wait(lambda: self.field("pvc/web", "status.capacity.storage") == "256Mi", "the claim has grown")
        self.assertEqual(self.field("pvc/web", "status.conditions"), "")
        device = "/dev/disk/by-id/virtio-" + self.volume()["name"]
        size = self.ssh("sudo findmnt -bfno SIZE " + device, self.answers(self.worker))
        self.assertGreater(int(size), 200 << 20)

    def replace_worker(self):
        self.c.command(None, "vm", "rm", WORKER)
        self.worker = REPLACEMENT
        self.prioritize_guests()
        self.check_data_after_a_boot()
        self.assertEqual(self.kubectl("get", "nodes", "-oname").split(),
                         ["node/" + name for name in (*self.other_vms, REPLACEMENT)])

    def delete_application(self):
        self.wait(lambda: self.kubectl("delete", "--wait=false", "--ignore-not-found", "deployment,pvc,service", "web")
                  is not None, "the API accepts the deletion")
        self.wait(lambda: not (self.volume() or self.kubectl("get", "pv,volumeattachments", "-oname")
                               or self.c.kedge(None, "load-balancer", "ls")["resources"]), "nothing is left")
        self.assertNotIn("pvc-", self.ssh("cat /proc/mounts /sys/block/vd*/serial", self.answers(self.worker)))


class Package(Example):
    """Only the workers are guests. The control plane and the controller run natively, on the LAN's computer."""

    slow = True
    step_needs = (*Example.step_needs, "etcd")

    def start(self, program, *args, env=None):
        with open("%s/%s.log" % (harness.LOGS, os.path.basename(program)), "ab") as log:
            process = subprocess.Popen(["nsenter", "--net=/run/netns/" + self.pc, program, *args], env=env,
                                       stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def start_control_plane(self):
        """With the files of the example's control plane, so that its workers join unchanged."""
        root = self.files = pathlib.Path(self.c.root, "control")
        root.mkdir()
        os.makedirs(harness.LOGS, exist_ok=True)
        for entry in yaml.safe_load(pathlib.Path(self.c.root, "k8s/control.user-data").read_text())["write_files"]:
            (root / os.path.basename(entry["path"])).write_text(entry["content"])
        (root / "local.yaml").write_text((root / "kubeadm.yaml").read_text() + "certificatesDir: %s\n" % root)
        harness.ip("-n", self.pc, "addr", "add", ADDRESS + "/24", "dev", "eth0")
        harness.ip("-n", self.pc, "link", "set", "lo", "up")
        harness.ip("-n", self.pc, "route", "add", "default", "via", ROUTER)
        phase = (PROGRAMS + "kubeadm", "init", "phase")
        self.on_pc(*phase, "certs", "all", "--config", f"{root}/local.yaml")
        self.on_pc(*phase, "kubeconfig", "super-admin", "--config", f"{root}/local.yaml", "--kubeconfig-dir", str(root))
        config = shutil.copy(root / "super-admin.conf", self.c.root + "/admin.conf")
        self.start(harness.ROOT + "/build/etcd/usr/bin/etcd", "--data-dir", root / "etcd")
        self.start(PROGRAMS + "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--watch-cache=false",
                   "--advertise-address", ADDRESS, "--service-cluster-ip-range=10.96.0.0/16", "--allow-privileged",
                   "--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction",
                   "--enable-bootstrap-token-auth", f"--client-ca-file={root}/ca.crt",
                   f"--tls-cert-file={root}/apiserver.crt", f"--tls-private-key-file={root}/apiserver.key",
                   f"--service-account-key-file={root}/sa.pub", f"--service-account-signing-key-file={root}/sa.key",
                   "--service-account-issuer=test")
        self.wait(lambda: self.kubectl("get", "--raw", "/readyz"), "the API server is ready")
        common = ("--kubeconfig", config, "--leader-elect=false", "--secure-port=0")
        self.start(PROGRAMS + "kube-scheduler", *common)
        self.start(PROGRAMS + "kube-controller-manager", *common, "--controllers=*,bootstrapsigner",
                   f"--cluster-signing-cert-file={root}/ca.crt", f"--cluster-signing-key-file={root}/ca.key",
                   f"--root-ca-file={root}/ca.crt", f"--service-account-private-key-file={root}/sa.key")
        for words in ("upload-config all", "addon kube-proxy", "bootstrap-token"):
            self.on_pc(*phase, *words.split(), "--config", f"{root}/kubeadm.yaml", "--kubeconfig", config)

    def connect_controller(self):
        self.kubectl("apply", "--server-side", "-f", harness.ROOT + "/features/kubernetes/package/manifest.yaml")
        token = self.wait(lambda: self.kubectl("-n", "kube-system", "get", "secret", "kedge-kubernetes", "-o",
                                               "go-template={{.data.token | base64decode}}"), "the token exists")
        (self.files / "kubernetes-token").write_text(token)
        shutil.copy(self.files / "ca.crt", self.files / "kubernetes-ca.crt")
        self.start_controller()

    def start_controller(self):
        settings = dict(line.split("=", 1) for line in (self.files / "controller.conf").read_text().split())
        self.controller = self.start(harness.ROOT + "/build/kubernetes-driver/kedge-kubernetes", "controller",
                                     "--directory", self.files, env={**settings, "PATH": os.environ["PATH"]})

    def kill_controller(self):
        self.controller.kill()
        self.start_controller()

    def test_claim_survives_its_worker(self):
        create = self.generate_files()
        documents = pathlib.Path(create[-1])
        documents.write_text(documents.read_text().split("---\n")[1])
        self.c.command(1, *create)
        self.start_control_plane()
        self.connect_controller()
        self.prioritize_guests()
        self.deploy()
        self.grow_claim()
        node = self.kill_node_of(WORKER)
        self.check_data_after_a_boot()
        self.replace_worker()
        self.c.start(node)  # a volume is listed until its last replica is erased
        self.delete_application()


@unittest.skipIf(len(os.sched_getaffinity(0)) < 4, "it needs a core for each of its four emulated vCPUs")
class Kubernetes(Example):
    """The control plane is a guest too. On two cores, its API server fails its probes and does not recover."""

    slow = True
    other_vms, addresses = (CONTROL,), (ADDRESS, BALANCER)

    def create_cluster(self):
        c = self.c
        c.command(1, *self.generate_files())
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
        self.deploy()
        self.check_discovery()
        self.wait(lambda: self.c.kedge(None, "vm-set", "show", "k8s-worker")["status"]["state"] == "ready",
                  "the set is ready")

        node = self.kill_node_of(WORKER)
        self.check_data_after_a_boot()

        self.c.start(node)
        self.c.wait_formed()
        self.c.start(self.kill_node_of(CONTROL))
        self.delete_application()


class Kubelet(harness.ClusterCase):
    """Two lean workers run the driver from its image and chart. The control plane runs natively."""

    slow = True
    namespaces = True
    step_lane = "alone"
    step_needs = ("kubernetes-worker", "kubernetes-driver", "etcd")
    deadline_s, poll_s = 900, 1
    WORKERS = {"w1": ["n1", "n2"], "w2": ["n2", "n1"]}  # the nodes of their disks, so neither can fail over
    # It sends what the claim has, and then each line that it has flushed.
    WRITER = ("{ busybox cat /data/log; echo started; n=0; while n=$((n + 1)); echo $NODE-$n >>/data/log && "
              "busybox sync /data/log; do echo $NODE-$n; busybox sleep 1; done; } | busybox nc %s 9000")

    @classmethod
    def setUpClass(cls):
        kube_api.require(kube_api.PROGRAM, kube_api.HELM, kube_api.ETCD, FIXTURES + "/worker/stamp")
        super().setUpClass()
        kube_controller.join_lan(cls)

    def wait(self, condition, what):
        print("    %3d s: waiting until %s" % (time.monotonic() - self.c.began, what), flush=True)
        return self.until(condition, what)

    def report(self):
        os.makedirs(harness.LOGS, exist_ok=True)
        pathlib.Path(harness.LOGS, "kubernetes-objects.log").write_text(
            self.kube.kubectl("get", "-A", "-owide", "nodes,pods,pvc,volumeattachments,leases,events"))

    def add_worker_image(self, driver_image):
        disk, busybox = self.c.root + "/worker.raw", pathlib.Path(self.c.root, "busybox.tar")
        archive = runpy.run_path(harness.ROOT + "/features/kubernetes/image.py")["archive"]
        files = {"usr/bin/busybox": pathlib.Path("/bin/busybox").read_bytes()}
        busybox.write_bytes(archive("localhost/busybox:1", files, ["/usr/bin/busybox", "sleep", "inf"]))
        subprocess.run(["mkfs.ext4", "-q", "-m0", "-d", FIXTURES + "/worker/root", disk, "320M"], check=True,
                       stdout=subprocess.DEVNULL)
        files = {"driver.tar": driver_image, "busybox.tar": busybox, "ca.crt": self.kube.certificate}
        subprocess.run(["debugfs", "-w", disk], check=True, text=True, capture_output=True,
                       input="cd images\n" + "".join(f"write {path} {name}\n" for name, path in files.items()))
        self.c.command(1, "image", "add", "worker", disk, "--project", "shop", timeout=WAIT_S)

    def start_workers(self):
        for i, (name, nodes) in enumerate(self.WORKERS.items()):
            self.c.apply(1, json.dumps({
                "kind": "vm", "name": name, "project": "shop", "memory": "1GiB", "volume-slots": 2, "networks": ["lan"],
                "placement": {"anti-affinity": {"group": "workers"}},
                "disks": [{"name": "root", "size": "320MiB", "image": "worker", "replicas": 2, "nodes": nodes}],
                "boot": {"kernel": FIXTURES + "/worker/vmlinuz", "initrd": FIXTURES + "/worker/initrd.img",
                         "cmdline": "console=ttyS0 quiet no_timer_check cryptomgr.notests mitigations=off norandmaps "
                                    "init_on_alloc=0 clearcpuid=erms,fsrm NAME=%s ADDRESS=10.77.0.%d SERVER=%s"
                                    % (name, 61 + i, kube_controller.OWN_ADDRESS)}}))
        for name in self.WORKERS:
            prioritize(self.wait(lambda name=name: self.c.qemus(name), name + " runs")[0])

    def install(self, chart):
        c = self.c
        token = c.kedge(1, "user", "token", "k8s", "--role", "operator", "--project", "shop")["token"]
        self.kube.kubectl("-n", "kube-system", "create", "secret", "generic", "kedge", "--from-literal",
                          "kedge-token=" + token, "--from-file", "kedge-ca.crt=%s/pki/ca.crt" % c.node(1).dir)
        settings = {"KEDGE_ENDPOINTS": ",".join("https://" + node.listen for node in c.nodes), "KEDGE_PROJECT": "shop"}
        subprocess.run([kube_api.HELM, "install", "kedge", chart, "--kubeconfig", self.kube.root + "/config", "-n",
                        "kube-system", "--set-json", "settings=" + json.dumps(settings)], check=True,
                       capture_output=True, env={"HOME": self.kube.root})

    def deploy(self, worker):
        """The pod prefers @worker, and has Kubernetes' default tolerations of five minutes."""
        preference = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [worker]}]}
        pod = {"securityContext": POD["securityContext"], "automountServiceAccountToken": False,
               "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [
                   {"weight": 100, "preference": preference}]}},
               "containers": [{"name": "a", "image": "localhost/busybox:1",
                               "command": ["busybox", "sh", "-c", self.WRITER % kube_controller.OWN_ADDRESS],
                               "env": [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
                               "volumeMounts": [{"name": "data", "mountPath": "/data"}]}]}
        self.kube.ok("POST", "/apis/apps/v1/namespaces/default/statefulsets", {"metadata": {"name": "db"}, "spec": {
            "selector": {"matchLabels": {"app": "db"}},
            "template": {"metadata": {"labels": {"app": "db"}}, "spec": pod},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": APPLICATION[0][2]}]}})

    def follow_pod(self, listener, what):
        """Returns a function that returns all that the next pod has sent."""
        def lines():
            with contextlib.suppress(BlockingIOError):
                received.extend(connection.recv(1 << 20, socket.MSG_DONTWAIT))
            return received.decode().split("\n")[:-1]

        def accept():
            with contextlib.suppress(BlockingIOError):
                return listener.accept()[0]

        connection, received = self.enterContext(self.wait(accept, what)), bytearray()
        return lines

    def leading_worker(self):
        """Once both controllers run."""
        pods = json.loads(self.kube.kubectl("-n", "kube-system", "get", "pods", "-ojson"))["items"]
        running = {pod["metadata"]["name"]: pod["spec"]["nodeName"] for pod in pods
                   if pod["status"]["phase"] == "Running"}
        return len(running) == 4 and running[self.kube.get("leases", "kedge")["spec"]["holderIdentity"].split("_")[0]]

    def is_ready(self, worker):
        conditions = self.kube.get("nodes", worker)["status"]["conditions"]
        return any((each["type"], each["status"]) == ("Ready", "True") for each in conditions)

    def test_pod_leaves_a_failed_node_with_its_writes(self):
        """The worker also has the leading controller."""
        c, release = self.c, kube_api.release(self.c.root + "/release", "1.0.0")
        self.kube = kube_api.Real(type(self), kube_controller.OWN_ADDRESS, self.WORKERS)
        self.addCleanup(self.report)
        listener = self.enterContext(socket.create_server((kube_controller.OWN_ADDRESS, 9000)))
        listener.setblocking(False)
        self.wait(c.has_room, "Kedge is ready")
        c.apply(1, json.dumps({"kind": "project", "name": "shop", "networks": ["lan"]}))
        self.add_worker_image(release + "-image.tar")
        self.start_workers()
        self.wait(lambda: all(map(self.is_ready, self.WORKERS)), "the workers have joined")
        self.install(release + ".tgz")
        lost = self.wait(self.leading_worker, "the driver runs")
        survivor, = set(self.WORKERS) - {lost}

        self.deploy(lost)
        first = self.follow_pod(listener, "the pod runs")
        self.wait(lambda: lost + "-5" in first(), "it writes")
        self.wait(lambda: all(disks.is_whole(c, None, v["name"]) for v in c.kedge(None, "volume", "ls")["volumes"]),
                  "the volumes are in sync")
        host = c.vm(None, lost)["node"]
        self.assertEqual(self.kube.get("nodes", lost)["metadata"]["labels"]["kedge.invalid/host"], host)
        c.kill_node(c.node(host).number)
        self.wait(lambda: not self.is_ready(lost), "Kubernetes notices")
        noticed_at = time.monotonic()
        second = self.follow_pod(listener, "the pod runs again")
        self.wait(lambda: survivor + "-1" in second(), "it writes on " + survivor)
        delay, flushed = time.monotonic() - noticed_at, first()[1:]
        print("    the pod wrote again %d s after Kubernetes noticed; %d writes were flushed" % (delay, len(flushed)))
        self.assertEqual(second()[:len(flushed)], flushed)
        self.assertLess(delay, 90)
        self.assertEqual(c.vm(None, lost)["state"], "waiting")
        self.assertIn("Kedge cannot start it", str(self.kube.list("events")))


if __name__ == "__main__":
    harness.main()
