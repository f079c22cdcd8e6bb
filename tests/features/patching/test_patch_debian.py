#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A Debian guest is patched from a local repository, and a package that breaks its health check stops the run."""
import pathlib
import shutil
import subprocess
import sys

import harness
import test_networks
import test_patching
import test_scans
from key_servers import document

sys.path.append(harness.ROOT + "/tests")
import cache  # noqa: E402

USER_DATA = """#cloud-config
runcmd:
  - rm -f /etc/apt/sources.list.d/*
  - echo 'deb [trusted=yes] http://%s/ ./' >/etc/apt/sources.list
  - apt-get update && apt-get install -y shop agent
""" % test_networks.ROUTER
VM = """{kind: vm, name: shop, memory: 512MiB, labels: {tier: web}, cloud-init: {user-data: ./user-data},
disks: [{name: root, size: 2GiB, image: debian, replicas: 1}],
ha: {check: {type: http, interval: 2s, failures: 1000, start-period: 1h}}}"""
COMMANDS = {"shop": "/opt/shop/busybox httpd -f -h /opt/shop -p %d",
            "agent": "/opt/agent/lib64/ld-linux-x86-64.so.2 --library-path /opt/agent/lib /opt/agent/bin/qemu-ga"}


class Debian(test_patching.Case, test_networks.Shop):
    slow = True
    nodes = 1
    step_needs = ("debian-image",)
    deadline_s, poll_s = 1200, 2

    def publish(self, name, version, port=80, script=""):
        """The image has no guest agent, so that of the test guest is packaged too."""
        tree = pathlib.Path(self.c.root, "%s-%d" % (name, version))
        files = {
            "DEBIAN/control": "Package: %s\nVersion: %d\nArchitecture: all\nMaintainer: a\nDescription: a"
                              % (name, version),
            "DEBIAN/conffiles": "/etc/%s.conf" % name,
            "DEBIAN/postinst": "#!/bin/sh\nsystemctl enable %s && systemctl restart %s\n%s"
                               % (name, name, script),
            "etc/%s.conf" % name: str(version),
            "opt/%s/index.html" % name: str(version),
            "usr/lib/systemd/system/%s.service" % name:
                "[Service]\nExecStart=%s\nRestart=%s\nRestartSec=2\n[Install]\nWantedBy=multi-user.target"
                % (COMMANDS[name].replace("%d", str(port)), "always" if name == "agent" else "no")}
        for path, text in files.items():
            (tree / path).parent.mkdir(parents=True, exist_ok=True)
            (tree / path).write_text(text + "\n")
        (tree / "DEBIAN/postinst").chmod(0o755)
        if name == "agent":
            subprocess.run(["cpio", "-id", "--quiet", "-F", harness.GUEST + "/agent.img"], cwd=tree / "opt/agent",
                           check=True)
        else:
            shutil.copy(shutil.which("busybox"), tree / "opt/shop")
        subprocess.run("dpkg-deb -Znone -b %s %s.deb && dpkg-scanpackages . >Packages" % (tree, name), shell=True,
                       cwd=self.c.root + "/repository", check=True, capture_output=True)

    def boot(self):
        c = self.c
        subprocess.run([harness.ROOT + "/deploy/debian-image.sh", "--release", "trixie", "--out", cache.DEBIAN_IMAGE],
                       check=True)
        pathlib.Path(c.root, "user-data").write_text(USER_DATA)
        self.until(c.has_room, "the node has reported")
        c.command(1, "image", "add", "debian", cache.DEBIAN_IMAGE, timeout=300)
        c.apply(1, VM)
        self.until(lambda: c.qemus("shop") and "finished at" in self.console(1, "shop"), "cloud-init has finished")

    def test_an_update_a_broken_package_and_a_lost_repository(self):
        c = self.c
        pathlib.Path(c.root, "repository").mkdir()
        server = self.enterContext(subprocess.Popen(["nsenter", "--net=/run/netns/" + c.hub, "busybox", "httpd", "-f",
                                                     "-h", c.root + "/repository"]))
        self.addCleanup(server.kill)
        self.publish("shop", 1)
        self.publish("agent", 1)
        self.boot()
        self.check_the_scan_of_its_kernel()

        self.sh("shop", "echo mine >/etc/shop.conf; touch /run/first-boot")
        self.publish("shop", 2, script="touch /run/reboot-required")
        self.publish("agent", 2)
        self.assertEqual(self.patch("shop"), "1 patched, 0 up to date, 0 skipped")
        state = "ls /run/first-boot; cat /opt/*/index.html /etc/shop.conf"
        self.assertEqual(self.sh("shop", state).split(), ["2", "2", "mine"])
        self.assertEqual(self.patch("shop"), "0 patched, 1 up to date, 0 skipped")
        self.publish("agent", 3)
        self.sh("shop", "apt-mark hold agent")
        self.assertIn("1 incomplete", self.patch("shop"))
        self.assertEqual(self.status()["remaining"], "vm shop: apt holds back agent")

        self.create("till", test_patching.DISKS + "labels: {tier: web}\n")
        self.sh("till", "guest put mode good")
        self.publish("shop", 3, port=81)
        self.assertIn("vm shop: checking health after the update: its health check fails; rolled back",
                      self.patch("--label", "tier=web", "--rollback", "--health-timeout", "30s"))
        self.assertEqual(self.sh("till", "guest get installed"), "")
        self.assertEqual(self.sh("shop", state).split(), ["2", "2", "mine"])

        self.check_a_lock_a_power_cut_and_a_failed_unit()
        server.kill()
        self.assertIn("apt-get update: E: Failed to fetch", self.patch("shop"))

    def check_the_scan_of_its_kernel(self):
        feed = test_scans.write_feed(self, "linux")
        shutil.copy(feed + "/sid", feed + "/trixie")
        self.sh("shop", "true")
        self.c.apply(1, document("vulnerability-scan", "default", feed=feed))
        self.assertRegex(self.c.command(1, "compliance", "scan", timeout=600).stdout,
                         "shop +vulnerable .* linux-image-")

    def check_a_lock_a_power_cut_and_a_failed_unit(self):
        self.c.apply(1, VM.split(",\nha:")[0] + "}")
        self.publish("shop", 4, port=99999, script="if mkdir /cut; then sync; touch /run/cut; sleep 1h; fi")
        self.sh("shop", "systemd-run -u locker apt-get update -o APT::Update::Pre-Invoke::='touch /locked; sleep 1h'")
        self.sh("shop", "ls /locked")
        self.patch("shop", "--no-wait", "--reboot", "never")
        self.sh("shop", "grep -r --include output 'get lock' /run/kedge-patch && systemctl stop locker")
        self.sh("shop", "ls /run/cut")
        self.c.command(1, "vm", "restart", "shop", "--hard")
        self.assertIn("systemd units have failed: shop.service", self.outcome()["error"])
        self.assertEqual(self.sh("shop", "dpkg --audit; cat /opt/shop/index.html"), "4")


if __name__ == "__main__":
    harness.main()
