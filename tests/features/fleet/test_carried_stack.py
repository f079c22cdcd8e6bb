#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The guide's way from a Compose directory to two sites that run real containers: deployed, updated and reverted."""
import contextlib
import os
import re

import fleets
import harness
import git_server
import registry
import test_rollouts
import tofu
from stand_ins import text_of

PROGRAM = b"""#!/bin/sh
trap 'exit 0' TERM
n=$(ls /data | wc -l)
: >/data/$n && sync && echo "version $(cat /version), $(cat /etc/till/till.conf), $DB_PASSWORD, found $n"
while :; do sleep 1; done
"""
COMPOSE = """name: shop
services:
  till:
    image: %s
    x-kedge: {memory: 192MiB, disk-size: 64MiB, replicas: 1}
    network_mode: none
    environment: {DB_PASSWORD: s3cret}
    volumes: ["data:/data", "./conf:/etc/till:ro"]
volumes: {data: {}}
"""
HCL = """locals { shop = yamldecode(file("rollout.yaml")) }
resource "kedge_fleet_rollout" "shop" {
  name      = local.shop.name
  documents = local.shop.documents
  secrets   = try(local.shop.secrets, [])
  restart   = true
}
"""


class Terraform(tofu.Case):
    nodes = 1
    slow = True

    def test_the_imported_rollout_is_applied_unchanged(self):
        (self.tf.dir / "conf").mkdir()
        self.tf.write("compose.yaml", COMPOSE % "example.com/till:1")
        self.tf.write("conf/till.conf", "of ${site.name}")
        self.c.command(1, "import", str(self.tf.dir), "--rollout", "shop", "--output", str(self.tf.dir))
        self.c.command(1, "apply", "-f", str(self.tf.dir / "secrets.yaml"))
        self.tf.write("main.tf", HCL)
        self.tf.apply()
        self.tf.assert_no_changes()
        self.assertIn('text: "of ${site.name}"', self.spec("fleet-rollout", "shop")["documents"])


class Stack(test_rollouts.Case):
    slow = True
    long_needs = ()
    step_needs = ("container-kernel",)

    def add_site(self, name, ca=None):
        class Shop(registry.Builder, harness.Cluster):
            def configure(self, i):
                super().configure(i)
                harness.set_option(self.node(i).dir + "/kedge.conf", "jobs", "ca-file", ca or self.ca)

        shop = self.enterContext(Shop(1, name="shop-" + name))
        self.addCleanup(shop.registry.close)
        shop.wait_for(lambda: shop.has_room() and shop.registry.listens(), 60, "the site is ready")
        return shop

    def write(self, shop, version):
        layers = [registry.busybox({"app": PROGRAM}), registry.layer({"version": b"%d" % version})]
        image = shop.registry.push("till:%d" % version, layers, Cmd=["/app"])
        for name, text in (("compose.yaml", COMPOSE % image.removeprefix("docker://")),
                           ("conf/till.conf", "conf %d of ${site.name}" % version)):
            os.makedirs(os.path.dirname(self.c.root + "/shop/" + name), exist_ok=True)
            with open(self.c.root + "/shop/" + name, "w", encoding="utf-8") as f:
                f.write(text)

    def wait_output(self, shop, text):
        def found():
            status = self.c.kedge(1, "fleet", "status")["rollouts"]
            assert all(r["state"] != "stopped" for r in status), status
            return text in shop.command(1, "vm", "logs", "shop-till", check=False).stdout
        shop.wait_for(found, 240, text, poll=1)

    def test_a_stack_reaches_two_sites_and_keeps_its_data(self):
        a = self.add_site("a")
        b = self.add_site("b", a.ca)
        repo = self.enterContext(contextlib.closing(git_server.Repository()))
        self.apply(test_rollouts.rollout(
            {"kind": "secret", "name": "corp", "value": registry.PASSWORD},
            {"kind": "container-registry", "name": "corp", "host": a.registry.host, "user": registry.USER,
             "secret": "corp"},
            name="login"))
        test_rollouts.enrol(self.c, "a", a)
        self.wait_rollout(name="login", state="complete")

        self.write(a, 1)
        self.c.command(1, "import", self.c.root + "/shop", "--rollout", "shop")
        self.c.apply(1, self.c.command(1, "get", "fleet-rollout", "shop").stdout + "soak: 1s\n")
        self.wait_output(a, "version 1, conf 1 of a, s3cret, found 0")
        test_rollouts.enrol(self.c, "b", b)
        self.wait_output(b, "version 1, conf 1 of b, s3cret, found 0")
        self.wait_rollout(name="shop", state="complete", passed=2)

        self.c.command(1, "fleet-rollout", "rm", "login")
        b.command(1, "fleet-link", "set", "hub", "role=operator", "delegate-secrets=true")
        self.write(a, 2)
        self.c.command(1, "import", self.c.root + "/shop", "--rollout", "shop")
        for shop, name in ((a, "a"), (b, "b")):
            self.wait_output(shop, "version 2, conf 2 of %s, s3cret, found 1" % name)
        self.wait_rollout(name="shop", state="complete", passed=2)
        with open(a.registry.directory + "/registry.log", encoding="utf-8") as f:
            sizes = re.findall(r'"GET /v2/till/blobs/\S+ HTTP/\S+" 200 (\d+)', f.read())
        self.assertEqual(sum(int(size) > 100000 for size in sizes), 2, "each site fetches the common layer once")
        template = {"memory": "128MiB", "networks": [],
                    "container": {"image": "docker://%s/till:2" % a.registry.host, "secrets": ["DB_PASSWORD=pool"]}}
        self.apply(test_rollouts.rollout({"kind": "secret", "name": "pool", "value": "s3cret"},
                                         {"kind": "vm-set", "name": "pool", "count": 1, "template": template},
                                         name="pool"))
        b.wait_for(lambda: "pool-" in b.command(1, "vm", "ls").stdout, 120, "a set has the hub's right to secrets")
        self.c.command(1, "fleet", "revert", "shop")
        for shop, name in ((a, "a"), (b, "b")):
            self.wait_output(shop, "version 1, conf 1 of %s, s3cret, found 2" % name)

        self.c.command(1, "import", self.c.root + "/shop", "--rollout", "shop", "--output", self.c.root + "/git")
        with open(self.c.root + "/git/rollout.yaml", encoding="utf-8") as f:
            text = f.read()
        self.assertNotIn("s3cret", text)
        repo.commit({"rollout.yaml": text + "soak: 1s\n"})
        self.c.apply(1, text_of({"kind": "source", "name": "git", "url": repo.url, "ca": repo.ca,
                                 "signers": repo.signers, "role": "admin"}))
        self.wait_output(a, "version 2, conf 2 of a, s3cret, found 3")
        self.assertEqual(fleets.sites(self.c)["a"]["rollouts"][0].get("drift"), None)


if __name__ == "__main__":
    harness.main()
