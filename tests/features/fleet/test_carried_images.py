#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A rollout brings its images: the download, its rate and window, the new system disk, and the way back."""
import functools
import hashlib
import http.server
import os
import random
import threading
import time

import harness
import stand_ins
import test_rollouts
from stand_ins import disk
from test_rollouts import rollout

MIB = 1 << 20


class Handler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class Case(test_rollouts.Case):
    """Each case has a hub of its own, whose only site is its shop."""

    slow = True

    def setUp(self):
        super().setUp()
        os.mkdir(self.c.root + "/www")
        self.server = self.enterContext(http.server.ThreadingHTTPServer(
            ("127.0.0.1", 0), functools.partial(Handler, directory=self.c.root + "/www")))
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.addCleanup(self.server.shutdown)
        self.shop = self.enterContext(stand_ins.Cluster(1, name="shop"))
        test_rollouts.enrol(self.c, "a", self.shop)

    def version(self, number, **fields):
        name, content = "till-%d" % number, random.Random(number).randbytes(MIB)
        with open(self.c.root + "/www/" + name, "wb") as f:
            f.write(content)
        source = {"kind": "image-source", "name": name, "sha256": hashlib.sha256(content).hexdigest(), "copies": 1,
                  "url": "http://127.0.0.1:%d/%s" % (self.server.server_port, name)}
        disks = [disk("root", replicas=1, image=name), disk("data", replicas=1)]
        return rollout(source, stand_ins.vm("till", disks=disks), **fields)

    def volumes(self):
        return {v["name"]: v["id"] for v in self.shop.kedge(1, "volume", "ls")["volumes"]
                if ".deleted-" not in v["name"]}

    def policy(self, **fields):
        self.apply(rollout({"kind": "download-policy", "name": "default", **fields}, name="line"), wait=True)

    def wait_reason(self, text):
        self.c.wait_for(lambda: text in str(self.c.kedge(1, "fleet", "status")["rollouts"]), 60, text, poll=0.2)


class Images(Case):
    def test_a_new_image_replaces_the_system_disk_and_a_revert_restores_it(self):
        self.policy(window="{0:02}:00-{0:02}:30".format((time.gmtime().tm_hour + 12) % 24))
        self.apply(self.version(1))
        self.wait_reason("window")
        self.assertEqual(self.shop.kedge(1, "image", "ls")["images"], [])
        self.policy(rate="128KiB")
        began = time.monotonic()
        self.wait_rollout(name="r", state="complete")
        self.assertGreater(time.monotonic() - began, 6)
        self.policy()
        first = self.volumes()

        self.apply(self.version(2))
        self.wait_reason("its new image needs a restart; set restart: true")
        self.assertEqual(self.volumes(), first)
        self.apply(self.version(2, restart=True), wait=True)
        second = self.volumes()
        self.assertEqual((second["till.root-till-1"], second["till.data"]), (first["till.root"], first["till.data"]))
        self.assertEqual(self.shop.vm(1, "till")["state"], "running")

        self.c.command(1, "fleet", "revert", "r", "--wait", timeout=120)
        self.assertEqual(self.volumes(), {**first, "till.root-till-2": second["till.root"]})
        self.assertEqual(self.shop.vm(1, "till")["state"], "running")

        self.apply(self.version(3, restart=True), wait=True)
        self.apply(self.version(4, restart=True), wait=True)
        self.assertEqual(set(self.volumes()), {"till.root", "till.root-till-3", "till.data"})

        wrong = self.version(5, restart=True)
        with open(self.c.root + "/www/till-5", "wb") as f:
            f.write(bytes(MIB))
        self.assertRegex(self.apply(wrong, wait=True, check=False).stderr, "(?i)checksum|sha-?256")
        self.assertEqual(self.shop.vm(1, "till")["state"], "running")


class LeftoverDisks(Case):
    def test_a_vm_that_the_site_has_deleted_does_not_get_its_old_disks(self):
        self.apply(self.version(1), wait=True)
        first = self.volumes()
        self.shop.command(1, "vm", "rm", "till", "--wait")
        refused = self.apply(self.version(2, restart=True), wait=True, check=False)
        self.assertRegex(refused.stderr, "data of a deleted VM.*kedge volume set-aside")
        self.assertEqual((self.shop.vm(1, "till"), self.volumes()), (None, first))
        for name in first:
            self.shop.command(1, "volume", "set-aside", name)
        self.c.command(1, "fleet", "retry", "r", "a")
        self.wait_rollout(name="r", state="complete")
        self.assertEqual({name: self.volumes()[name + "-old1"] for name in first}, first)
        self.assertEqual(self.shop.vm(1, "till")["state"], "running")


if __name__ == "__main__":
    harness.main()
