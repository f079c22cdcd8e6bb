#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Container images as VMs, from a real registry."""
import glob
import json
import os
import re
import subprocess
import unittest.mock

import disks
import harness
import registry
import witnessed

# Counts on its data volume, and prints each number once it is durable.
PROGRAM = b"""#!/bin/sh
trap 'echo "stopping cleanly"; exit 0' QUIT
echo "version $(cat /version): $* as $(id -u):$(id -G) and PID $$ in $PWD on $(hostname);" \\
    "$GREETING; $PASSWORD; $(cat /run/secrets/pin)"
echo "seed $(cat seed), deleted $(ls /deleted 2>/dev/null | wc -l)," \\
    "$(df -m . | awk 'NR == 2 { print $2 }') MiB" >/dev/stdout
until grep -q nameserver /etc/resolv.conf; do sleep 0.5; done
echo "network $(ip -4 -o address show eth0 | awk '{ print $4 }') $(grep nameserver /etc/resolv.conf)"
until [ "$(hostname -i)" != 127.0.1.1 ]; do sleep 0.5; done
: </dev/net/tun </dev/fuse && echo "devices at $(hostname -i) for $(cut -f1 /proc/sys/net/ipv4/ping_group_range)"
n=$(ls numbers 2>/dev/null | wc -l)
echo "found $n"
mkdir -p numbers
while :; do
    n=$((n + 1))
    : >numbers/$n && sync && echo "wrote $n"
    sleep 0.5
done
"""
ACCOUNTS = {"etc/passwd": b"app:x:1200:1300::/home/app:/bin/sh\n", "etc/group": b"app:x:1300:\nstaff:x:50:app\n"}


class Containers(harness.ClusterCase):
    step_needs = ("container-kernel",)

    @classmethod
    def open_registry(cls):
        c = cls.cluster
        cls.registry = registry.Registry(c.root + "/registry")
        cls.addClassCleanup(cls.registry.close)
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, cls.registry.environment))
        c.wait_for(lambda: cls.registry.listens() and c.has_room(), 60, "all is ready")

    @classmethod
    def log_in(cls):
        cls.run_kedge("registry", "login", cls.registry.host, "--user", registry.USER, text=registry.PASSWORD)

    @classmethod
    def run_kedge(cls, *args, text=""):
        """Outside the nodes' namespaces, so only the command line can reach the registry."""
        c = cls.cluster
        environment = {**os.environ, "KEDGE_DIR": c.node(c.wait_for(c.leader, 30, "there is a leader")).dir}
        done = subprocess.run([harness.BUILD + "/kedge", *args], env=environment, input=text, capture_output=True,
                              text=True,
                              timeout=300, check=False)
        if done.returncode != 0:
            raise harness.KedgeError(["kedge", *args], done)
        return done.stdout

    def refused(self, *args, text=""):
        done = self.c.refusal(None, *args, timeout=300, text=text)
        lines = [line for line in done.stderr.splitlines() if not line.startswith("pulling ")]
        self.assertEqual(len(lines), 1, done.stderr)
        return lines[0]


class Running(Containers):
    slow = True
    namespaces = True

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.open_registry()
        cls.log_in()

    def push(self, version):
        layers = [registry.busybox({"deleted": b"x", "app": PROGRAM, **ACCOUNTS}),
                  registry.layer({".wh.deleted": b"", "version": b"%d" % version}),
                  registry.layer({"srv": None, "srv/data": None, "srv/data/seed": b"from-%d" % version}, owner=1200)]
        return self.registry.push("shop/app:stable", layers, Entrypoint=["/app", "first"], Cmd=["default"], User="app",
                                  Env=["GREETING=image"], WorkingDir="/srv/data", StopSignal="SIGQUIT",
                                  compression="zstd" if version == 1 else "gzip")

    def last_run(self, pattern):
        """The match in the output of the newest start."""
        def find():
            log = self.run_kedge("vm", "logs", "app", "--node", self.c.vm(None, "app")["node"])
            return re.search(pattern, log.rsplit("version ", 1)[-1])

        return self.c.wait_for(find, 180, "the container prints " + pattern, poll=0.3)

    def written(self):
        log = self.run_kedge("vm", "logs", "app")
        return max(map(int, re.findall(r"wrote (\d+)\n", log)), default=0)

    def starts(self):
        count = 0
        for path in glob.glob(self.c.root + "/n*/console/app.log"):
            with open(path, "rb") as f:
                count += f.read().count(b"version ")
        return count

    def node(self):
        return self.c.node(self.c.vm(None, "app")["node"]).number

    def test_a_container_keeps_its_data(self):
        c = self.c
        c.apply(1, "kind: secret\nname: password\nvalue: s3cret=\n---\nkind: secret\nname: pin\nvalue: '4711'\n---\n"
                   "kind: network\nname: inner\nmanaged: true\nsubnet: 10.91.0.0/24\n")
        image = self.push(1)
        self.run_kedge("run", "app", image, "--memory", "128MiB", "--network", "inner", "--env", "GREETING=a \"b\" $c",
                       "--secret", "PASSWORD=password", "--secret", "pin", "--volume", "data:/srv/data:100MiB", "--",
                       "two words", "-x")
        text = self.last_run(r"(?s).*wrote 2\n").group()
        self.assertIn('1: first two words -x as 1200:1300 50 and PID 1 in /srv/data on app; a "b" $c; s3cret=; 4711\n',
                      text)
        self.assertRegex(text, r"seed from-1, deleted 0, [89]\d MiB\n"
                               r"network 10\.91\.0\.\d+/24 nameserver 10\.91\.0\.1\n"
                               r"devices at 10\.91\.0\.\d+ for 0\nfound 0")
        self.assertNotIn("s3cret", self.run_kedge("get", "vm", "app") + self.run_kedge("vm", "show", "app", "--json"))
        self.assertIn("in use by VM 'app'", self.refused("secret", "rm", "pin"))
        self.run_kedge("support-bundle", "--output", c.root + "/bundle.tar.gz")
        self.assertNotRegex(subprocess.check_output(["tar", "-xOf", c.root + "/bundle.tar.gz"]),
                            b"GREETING|two words|s3cret")

        self.fail_over()
        self.update(image)
        c.wait_formed()
        starts, last, source = self.starts(), self.written(), c.vm(None, "app")["node"]
        c.wait_for(lambda: self.run_kedge("vm", "move", "app"), 120, "the container has moved")
        c.wait_for(lambda: self.written() > last + 1, 60, "the container writes on its new node")
        self.assertEqual(self.starts(), starts)
        self.read_earlier_logs(source)
        self.assertIsNone(c.vm(None, "app")["next_start"])
        self.run_kedge("vm", "set", "app", "container.env=[GREETING=changed]")
        c.wait_for(lambda: c.vm(None, "app")["next_start"] == "container", 60, "the change waits for a restart")
        self.restore()

    def read_earlier_logs(self, source):
        self.assertIn("version 2", self.run_kedge("vm", "logs", "app", "--node", source))
        self.assertIn("no output", self.refused("vm", "logs", "app", "--node", "n9"))
        path = self.c.node(self.node()).dir + "/console/app.log"
        os.rename(path, path + ".hidden")  # as if it had not started there yet
        self.assertIn("version 2", self.run_kedge("vm", "logs", "app"))
        os.rename(path + ".hidden", path)

    def fail_over(self):
        c = self.c
        c.wait_for(lambda: all(disks.is_whole(c, None, v["name"]) for v in c.kedge(None, "volume", "ls")["volumes"]),
                   90,
                   "all replicas are in sync")
        c.wait_for(lambda: c.status(c.leader())["may_fail"] == "Any one node may fail.", 60, "it can fail over")
        old, last = self.node(), self.written()
        c.kill_node(old)
        c.wait_for(lambda: self.node() != old, 60, "it has another node")
        self.assertGreaterEqual(int(self.last_run(r"found (\d+)\n").group(1)), last)
        c.start(old)

    def update(self, image):
        c = self.c
        c.wait_formed()
        c.wait_for(c.has_room, 60, "the restarted node accepts replicas")
        first = c.vm(None, "app")["container"]["digest"]
        self.push(2)
        self.assertIn("unchanged",
                      c.apply(None, re.sub(r"  digest: .*\n", "", self.run_kedge("get", "vm", "app"))).stdout)
        last = self.written()
        self.run_kedge("vm", "pull", "app")
        found = self.last_run(r"(?s)^2: first two words.*seed from-1.*found (\d+)\n")
        self.assertGreaterEqual(int(found.group(1)), last)
        self.assertEqual(c.vm(None, "app")["container"]["image"], image)
        self.assertNotEqual(c.vm(None, "app")["container"]["digest"], first)
        c.wait_for(lambda: all(disks.is_whole(c, None, v["name"]) for v in c.kedge(None, "volume", "ls")["volumes"]),
                   90,
                   "all replicas are in sync")

    def restore(self):
        """Without the registry and the cluster's images."""
        c = self.c
        os.mkdir(c.root + "/nas")
        c.apply(None, "kind: backup-target\nname: nas\ntype: directory\npath: %s/nas\n" % c.root)
        self.run_kedge("vm", "stop", "app")
        c.wait_for(lambda: c.vm(None, "app")["state"] == "stopped", 90, "it has stopped")
        self.assertRegex(self.run_kedge("vm", "logs", "app"),
                         "stopping cleanly\nkedge-init: the program exited with status 0\n")
        last = self.written()
        self.run_kedge("backup", "run", "app")
        c.delete("app")
        for kind in ("volume", "image"):
            for row in c.kedge(None, kind, "ls")[kind + "s"]:
                self.run_kedge(kind, "rm", row["name"])
        c.wait_for(lambda: not c.kedge(None, "volume", "ls")["volumes"], 60, "the volumes are deleted")
        self.run_kedge("restore", "app", "--as", "copy")
        for node in c.nodes:
            subprocess.run(node.inside(["ip", "link", "add", "br-wire", "up", "type", "bridge"]), check=True)
        c.apply(None, "kind: network\nname: wire\nbridge: br-wire\n")
        self.run_kedge("vm", "set", "copy", "run=true", "on-shutdown=stop", "container.user=0:50",
                       "container.entrypoint=/bin/sh",
                       "container.command=[-c, 'id -G; cat /version /etc/resolv.conf; "
                       "ls numbers | wc -l; ip route; exit 3']",
                       "networks=[{network: wire, address: 192.168.5.9/24, gateway: 192.168.5.1, dns: [192.168.5.2]}]")
        c.wait_for(lambda: c.vm(None, "copy")["want"] == "stopped", 180, "the program has ended")
        self.assertEqual(c.vm(None, "copy")["reason"], "the program exited with status 3")
        found = re.search(r"(?s)^50\n2nameserver 192.168.5.2\n(\d+)\ndefault via 192.168.5.1 .*exited with status 3\n",
                          log := self.run_kedge("vm", "logs", "copy"), re.M)
        self.assertGreaterEqual(int(found.group(1)) if found else -1, last, log)


class Images(Containers):
    """No guest runs."""
    slow = True
    nodes = 1

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)
        cls.open_registry()
        cls.plain = cls.registry.push("plain:1", [registry.layer({"a": b"1"})], Cmd=["/a"])
        cls.without_login = cls.cluster.command(1, "run", "x", cls.plain, check=False)
        cls.log_in()

    @staticmethod
    def document(name, image, extra=""):
        return ("kind: vm\nname: %s\nmemory: 64MiB\nrun: false\nnetworks: []\ncontainer:\n  image: %s\n%s"
                % (name, image, extra))

    def names(self, kind):
        return {row["name"] for row in self.c.kedge(1, kind, "ls")[kind + "s"]}

    def test_each_project_has_its_own_images(self):
        text = self.document("%s-app", self.plain, "  secrets: [KEY=%s-key]\n  mounts: ['data:/srv']\n"
                                                   "disks: [{name: data, size: 64MiB, replicas: 1}]\n"
                                                   "boot: {kernel: /bin/true}\n")
        for name in ("east", "west"):
            context = "%s/%s.kedge" % (self.c.root, name)
            self.c.apply(1, "kind: project\nname: %s\n" % name)
            self.run_kedge("cert", "issue", name, "--role", "admin", "--project", name, "--output", context)
            self.run_kedge("apply", "-f", "-", "--context", context,
                           text="{kind: secret, name: %s-key, value: x}\n---\n" % name + text % (name, name))
            images = self.c.kedge(1, "image", "ls", "--context", context)["images"]
            self.assertEqual([image["project"] for image in images], [name, name])
        self.assertIn("may not use secret 'east-key'",
                      self.refused("apply", "-f", "-", "--context", context, text=text % ("west", "east")))

    def test_failures_leave_nothing_behind(self):
        r = self.registry
        self.assertIn("kedge registry login", self.without_login.stderr)
        before = [self.names(kind) for kind in ("vm", "volume", "image")]
        for image, expected in ((self.plain + "0", "image or tag not found"), ("nginx", "expected docker://"),
                                (r.push("arm:1", [registry.layer({"a": b"2"})], "arm64"), "not for linux/amd64"),
                                (r.push("cut:1", [registry.layer({"a": bytes(9000)})[:5000]]), "cannot unpack")):
            self.assertIn(expected, self.refused("apply", "-f", "-", text=self.document("bad", image)))
        for extra, expected in (("  env: [A]\n", "NAME=VALUE"), ("  mounts: [data]\n", "DISK:/PATH"),
                                ("  digest: sha256:12\n", "64 hexadecimal")):
            self.assertIn(expected, self.refused("apply", "-f", "-", text=self.document("bad", self.plain, extra)))
        self.assertEqual([self.names(kind) for kind in ("vm", "volume", "image")], before)
        cached = os.listdir(r.directory + "/cache/kedge/container")
        self.assertEqual([n for n in cached if not n.startswith("linux-") and n != "layers"], [])

    def test_layers_cannot_write_outside(self):
        outside = self.c.root + "/outside"
        os.mkdir(outside)
        layers = [registry.layer({"link/through": b"x", "../../../../../../.." + outside + "/up": b"x"},
                                 {"link": outside})]
        self.c.apply(1, self.document("escape", self.registry.push("escape:1", layers)), False)
        self.assertEqual(os.listdir(outside), [])

    def test_an_unmounted_volume_of_the_image_is_reported(self):
        image = self.registry.push("db:1", [registry.layer({"a": b"db"})], Volumes={"/data/db": {}, "/logs": {}})
        text = self.document("db", image, "  mounts: [data:/data]\ndisks: [{name: data, size: 32MiB}]\n")
        self.assertEqual(re.findall(r"keeps data in (\S+),", self.c.apply(1, text).stderr), ["/logs"])

    def test_updates_keep_one_previous_root(self):
        c, roots, data = self.c, [], set()
        extra = "  mounts: [data:/data]\ndisks: [{name: data, size: 40MiB}]\n"
        for version in range(3):
            image = self.registry.push("kept:%d" % version, [registry.layer({"a": b"%d" % version})])
            if version == 1:
                self.assertEqual(c.command(1, "diff", "-f", "-", text=self.document("kept", image, extra),
                                           check=False).returncode, 2)
            if version == 2:
                self.run_kedge("vm", "pull", "kept", image)
            else:
                c.apply(1, self.document("kept", image, extra))
            roots.append("kept.image-" + c.vm(1, "kept")["container"]["digest"][7:19])
            c.wait_for(lambda: not any(v["filling"] for v in c.kedge(1, "volume", "ls")["volumes"]), 60,
                       "all is filled")
            data.add(disks.volume(c, 1, "kept.data")["id"])
        c.wait_for(lambda: {n for n in self.names("volume") if n.startswith("kept.")} == {"kept.data", *roots[1:]}, 30,
                   "the oldest root is deleted")
        self.assertEqual(len(data), 1)
        self.assertIn("unchanged", c.apply(1, self.document("kept", image, extra)).stdout)

    def test_secrets_need_the_right_to_use_them(self):
        c = self.c
        context = c.root + "/operator.kedge"
        self.run_kedge("cert", "issue", "otto", "--role", "operator", "--output", context)
        text = self.document("guarded", self.plain, "  secrets: [token]\n")
        self.assertIn("secret 'token' not found", self.refused("apply", "-f", "-", text=text))
        c.apply(1, text + "---\nkind: secret\nname: token\nvalue: t\n")
        self.assertIn("requires the role admin", self.refused("vm", "set", "guarded", "container.entrypoint=/bin/cat",
                                                              "--context", context))
        self.assertIn("requires the role admin",
                      self.refused("vm", "set", "guarded", "container.secrets=[]", "--context", context))
        disguised = {"kind": "vm", "name": "spy", "memory": 64 << 20, "run": False,
                     "container": {"image": "", "digest": "sha256:" + "0" * 64, "secrets": ["token"]}}
        self.assertIn("container.image",
                      self.refused("apply", "-f", "-", "--context", context, text=json.dumps(disguised)))
        c.command(1, "apply", "-f", "-", "--context", context, text=self.document("open", self.plain))


class OnOneNode(Containers):
    """Two nodes and a witness. No guest runs."""
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = witnessed.Witnessed(cls.__name__)
        cls.open_registry()
        cls.log_in()

    def test_a_container_is_updated_while_a_node_is_down(self):
        def root_is_on(*nodes):
            root = disks.volume(c, 1, "app.image-" + c.vm(1, "app")["container"]["digest"][7:19])
            return not root["filling"] and {r["node"] for r in root["replicas"] if r["state"] == "in-sync"} == {*nodes}

        c = self.c
        first, second = (self.registry.push("app:%d" % n, [registry.layer({"a": b"%d" % n})]) for n in (1, 2))
        self.run_kedge("apply", "-f", "-", text=Images.document("app", first))
        c.wait_for(lambda: root_is_on("n1", "n2"), 60, "the first root is filled")
        digest = c.vm(1, "app")["container"]["digest"]
        c.kill_node(2)
        c.wait_for(lambda: any(a["code"] == "node-down" for a in c.status(1)["alerts"]), 30, "n2 is down")
        self.run_kedge("vm", "pull", "app", second)
        self.assertNotEqual(c.vm(1, "app")["container"]["digest"], digest)
        c.wait_for(lambda: root_is_on("n1"), 60, "the second root is filled")
        c.start(2)
        c.wait_for(lambda: root_is_on("n1", "n2"), 60, "the second root has both replicas")


if __name__ == "__main__":
    harness.main()
