#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The files and the data of a running stack. test_trees.py has the rules of the merge."""
import os
import re
import shutil
import subprocess

import stacks

import harness


class Mounts(stacks.Stacks):
    slow = True

    def tearDown(self):
        self.run_kedge("stack", "rm", self.directory.name, "--volumes")
        super().tearDown()

    def test_changes_wait_visibly_and_restart_in_order(self):
        def describe(password):
            self.describe(app={"image": image, "volumes": ["./app.conf:/etc/app.conf:ro"], "depends_on": ["db"]},
                          db={"image": image, "environment": ["PASSWORD=" + password]}, idle={"image": image})
            self.write({"app.conf": password})

        self.begin("order")
        image = self.push("1")
        describe("monday")
        self.load()
        self.assertIn("Read-only", self.shell("touch /etc/app.conf 2>&1 || true"))
        self.run_kedge("vm", "set", self.vm, "protect=true")
        describe("tuesday")
        self.assertIn("wait for a restart of order-db, order-app", self.load())
        self.c.wait_for(lambda: "files" in self.pending() and self.pending("order-db") == "secrets", 60, "both wait")
        self.c.wait_for(lambda: sum("-files-" in name for name in self.names("volume") + self.names("image")) == 1,
                        180, "only the new files are left", poll=1)
        self.assertEqual(self.shell("cat /etc/app.conf"), "monday")
        self.assertEqual(re.findall("vm (.*): restarting", self.load("--restart")), ["order-db", "order-app"])
        self.assertEqual(self.shell("cat /etc/app.conf") + self.shell("echo $PASSWORD", "order-db"),
                         "tuesday" * 2 + "\n")
        self.assertEqual(self.pending() + self.pending("order-db"), "")
        self.run_kedge("vm", "set", self.vm, "protect=false")

        describe("tuesday")
        self.write({"app.conf": "asked"})
        ours, theirs = os.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        os.write(ours, b"yes\n")
        subprocess.run([harness.BUILD + "/kedge", "import", str(self.directory), "--dir", self.c.node(1).dir],
                       stdin=theirs, stdout=subprocess.DEVNULL, stderr=theirs, timeout=600, check=True)
        self.assertIn(b"wait for a restart of order-app. Restart now?", os.read(ours, 65536))
        self.assertEqual(self.shell("cat /etc/app.conf"), "asked")

    def test_conflicts_updates_and_a_rollback(self):
        self.begin("life")
        volumes = ["./data:/data", "./acme.json:/data/acme.json"]
        self.describe(app={"image": self.push("1", {"db/seed": b"1"}, Volumes={"/db": {}}), "volumes": volumes})
        self.write({"data/flows": "first", "data/base": "b", "acme.json": "{}"})
        self.load()
        self.shell("printf own >/data/flows; printf key >/data/acme.json; printf row >/db/table; sync")
        self.run_kedge("snapshot", "create", self.vm, "before")
        self.write({"data/flows": "second"})
        self.assertIn("conflict: /data/flows has changed on both sides", self.load("--restart"))
        self.assertIn("/data/flows was overwritten", self.load("--restart", "--overwrite", "app:/data"))
        self.assertNotIn("restart", self.load())
        self.assertEqual(self.shell("cat /data/flows /data/acme.json; rm /db/table"), "secondkey")

        self.run_kedge("vm", "stop", self.vm, "--wait")
        self.run_kedge("snapshot", "rollback", self.vm, "before")
        shutil.rmtree(self.directory / "data")
        self.write({"data/README": "moved"})
        self.describe(app={"image": self.push("2", {"db/seed": b"2"}, Volumes={"/db": {}}), "volumes": volumes})
        self.assertIn("/data are gone at the source, but stay", self.load("--restart"))
        self.assertEqual(self.shell("cat /version /db/seed /db/table /data/flows /data/base"), "21rowownb")

    def test_an_update_renews_the_root_and_keeps_the_mounts(self):
        def describe(version, **more):
            self.describe(app={"image": self.push(version, {"db": None}, Volumes={"/db": {}}),
                               "environment": ["PASSWORD=monday"], "volumes": ["./data:/data", "one:/one"], **more})

        self.begin("root")
        self.write({"data/sub/settings": "s"})
        os.chown(self.directory / "data/sub", 1000, 1000)
        describe("1")
        self.load()
        self.shell("printf 1 >/data/own; printf 2 >/one/own; printf 3 >/db/own; echo 4 >/mine; sync")
        self.run_kedge("secret", "set", self.vm + ".PASSWORD", "value=-", text="tuesday")
        self.c.wait_for(lambda: self.pending() == "secrets", 60, "the new password waits")
        self.assertEqual(self.log().count("started"), 1)
        describe("skipped")
        self.load()  # the container never boots from this image
        describe("2")
        self.load("--restart")
        self.assertEqual(self.shell("cat /version /data/sub/settings /data/own /one/own /db/own"), "2s123")
        self.assertEqual(self.shell("test ! -e /mine; stat -c %u /data/sub"), "1000\n")
        self.assertRegex(self.load(), "vm root-app: unchanged")

        kept = {"x-kedge": {"root": "keep"}}
        describe("2", **kept)
        self.load("--restart")
        self.shell("echo 5 >/mine; sync")
        describe("2", working_dir="/data", **kept)
        self.load("--restart")
        self.assertEqual(self.shell("cat /mine"), "5\n")

    def test_a_full_disk_does_not_prevent_the_start(self):
        self.begin("full")
        self.describe(app={"image": self.push("1"), "volumes": ["./data:/data"], "x-kedge": {"disk-limit": "64MiB"}})
        self.write({"data/a": "old" * 1000000})  # for a larger file, the import would grow the disk
        self.load()
        self.shell("cat /dev/zero >/data/log || sync")
        self.write({"data/a": "new" * 1000000})
        self.assertIn("/data/a is not updated, because its disk is full", self.load("--restart"))
        self.assertEqual(self.shell("head -c3 /data/a"), "old")

    def test_existing_data_and_the_environment(self):
        self.begin("data")
        self.write({"old/.wh.table": "rows", "config/a": "a"})
        os.chown(self.directory / "old", 999, 998)
        (self.directory / "old").chmod(0o700)
        large = self.directory / "config/large"
        large.write_bytes(os.urandom(1 << 20) * (170 if harness.LONG else 50) + b"end")  # more than its disk can hold
        archive = shutil.make_archive(self.c.root + "/old", "gztar", self.directory / "old")
        app = {"image": self.push("1", {"config/modules/a": b"image"}),
               "volumes": ["one:/one", "two:/two", "./config:/config", "/config/modules"]}
        self.describe(app=app)
        for wrong, why in ((f"three={archive}", "no service has the volume"), (f"one={large}", "tar archive")):
            with self.assertRaisesRegex(harness.KedgeError, why):
                self.load("--data", wrong)
        options = ("--data", "one=" + archive, "--data", f"app:/two={self.directory}/old")
        self.load(*options)
        self.assertEqual(self.shell("stat -c %u:%g:%a /one /two; cat /one/.wh.table /two/.wh.table"),
                         "999:998:700\n" * 2 + "rows" * 2)
        self.assertEqual(self.shell("tail -c3 /config/large; stat -c %s /config/large"), f"end{large.stat().st_size}\n")
        self.assertEqual(self.shell("cat /config/modules/a"), "image")
        self.assertIn("keeps its data", self.load(*options))

        for line in self.shell("stat -f -c '%b %c' / /config").splitlines():
            blocks, inodes = map(int, line.split())
            self.assertGreaterEqual(inodes * 4, blocks)
        self.assertEqual(self.shell("cat /sys/class/net/eth0/mtu"), "1450\n")
        self.shell("ip link add wg0 type wireguard")
        self.describe(app=app | {"volumes": ["two:/two"]})
        with self.assertRaisesRegex(harness.KedgeError, "kedge vm stop"):
            self.load()
        self.run_kedge("vm", "stop", self.vm, "--wait")
        self.load()
        self.assertEqual(self.shell("test ! -e /one; cat /two/.wh.table"), "rows")


if __name__ == "__main__":
    harness.main()
