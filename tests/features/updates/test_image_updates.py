#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Updates of the host image at a site with two nodes and a witness. image_hosts.py names the stand-ins."""
import os
import pathlib
import subprocess
import tempfile
import time
import unittest

import disks
import fleets
import harness
import image_hosts
import update_hosts
from image_hosts import DAY_S
from monitoring import exported

FIRST, VM, ROOT_BYTES = "0.12.0-1", "till", 12 << 20
CLOSED = time.strftime("%a UTC", time.gmtime(time.time() + 3 * DAY_S))


class Host(update_hosts.Host):
    def __init__(self, directory):
        super().__init__(directory)
        self.machine = image_hosts.Machine(self.dir / "root")
        self.variables = {"KEDGE_UPDATE": image_hosts.__file__, "KEDGE_DIR": directory.replace("/host-", "/n"),
                          "PATH": f"{self.dir}:{harness.BUILD}:/usr/bin:/bin", "STATE_DIRECTORY": directory}
        self.machine.install(FIRST, "http://updates.invalid/", Site.keyring)
        (self.machine.root / "var/lib/kedge").symlink_to(self.variables["KEDGE_DIR"])

    def cut(self):
        super().cut()
        self.machine.boot()


class Site(update_hosts.Cluster):
    """Only the proxy knows the update server."""
    host_class = Host
    keyring, proxy = b"", ""

    def configure(self, i):
        harness.Cluster.configure(self, i)
        harness.set_option(self.node(i).dir + "/kedge.conf", "jobs", "proxy", self.proxy)

    def variables(self, node):
        return super().variables(node) if node.number < 3 else []


class Shop(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.publisher = image_hosts.Publisher(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kt-gpg-")))
        cls.addClassCleanup(cls.publisher.close)
        cls.server = cls.enterClassContext(image_hosts.Server(cls.publisher.dir))
        Site.keyring, Site.proxy, cls.revision = cls.publisher.create_key("owner"), cls.server.url, [1]
        cls.cluster = c = Site(2, name=cls.__name__, spare=1)
        c.join(3, c.token(1, "--role", "witness"))
        c.start(3)
        c.wait_for(lambda: [n["state"] for n in c.status()["nodes"]] == ["up"] * 3, 60, "the witness is up")
        c.wait_ready()
        c.create(VM, extra="disks: [{name: root, size: 8MiB}]\n")

    def setUp(self):
        super().setUp()
        self.server.is_down, self.server.sent = False, 0
        self.c.wait_for(lambda: disks.is_whole(self.c, 1, VM + ".root") and all(self.column("version")), 60,
                        "the site is ready", poll=0.5)

    def publish(self, root_bytes=4096):
        self.revision[0] += 1
        version = "0.12.0-%d" % self.revision[0]
        return version, self.publisher.publish(version, root_bytes)

    def column(self, key, *args):
        return [node[key] for node in self.c.versions(*args)]

    def update(self, *args, check=True):
        return self.c.command(1, "node", "update", "--all", "--yes", *args, check=check, timeout=300)

    def arrive(self, version, *args):
        self.assertIn("complete at version " + version, self.update(*args).stdout)
        self.assertEqual(self.column("version"), [version] * 2)

    def wait_for_no_files(self):
        self.c.wait_for(lambda: not self.c.kedge(1, "image", "ls")["images"] and
                        not self.c.kedge(1, "image-source", "ls")["resources"], 30, "the files are removed", poll=0.5)

    def guest_boot(self):
        return self.c.console(VM, self.c.wait_for(lambda: self.c.runs_on(VM), 30, "the guest runs"))[-1].boot

    def test_update_through_a_bad_link_and_return(self):
        c, before, boot = self.c, self.column("version")[0], self.guest_boot()
        version, root = self.publish(ROOT_BYTES)
        self.assertEqual(self.column("pending", "--refresh"), [1, 1])
        self.server.cuts = [ROOT_BYTES // 3, ROOT_BYTES // 3 * 2]
        c.requests.clear()
        self.arrive(version)
        print("    the server has sent %.3f times the root file system" % (self.server.sent / ROOT_BYTES))
        self.assertEqual(self.server.cuts, [])
        self.assertLess(self.server.sent, ROOT_BYTES * 1.01)
        for i in (1, 2):
            self.assertEqual((c.hosts[i].machine.root / "slots" / version).read_bytes(), root)
        self.wait_for_no_files()
        self.server.is_down = True
        self.arrive(before, "--to-version", "previous")
        self.assertEqual(sorted(c.requests), [(1, "reboot")] * 2 + [(2, "reboot")] * 2)
        self.assertEqual(self.guest_boot(), boot, "the guest has migrated live")
        self.assertEqual(self.column("needs_reboot"), [False] * 2)
        self.assertEqual([c.hosts[i].machine.entries() for i in (1, 2)], [[before, version + "+0"]] * 2)
        self.assertIn("no previous host image",
                      self.update("--to-version", "previous", "--dry-run", check=False).stderr)
        self.arrive(before, "--to-version", before)
        self.assertEqual(len(c.requests), 4)

    def test_download_waits_for_its_window_and_can_be_cancelled(self):
        c = self.c
        self.publish(1 << 20)
        c.apply(1, "{kind: download-policy, name: default, window: %s}" % CLOSED)
        self.addCleanup(c.command, 1, "download-policy", "rm", "default")
        self.update("--no-wait")
        c.wait_for(lambda: "window of the download-policy" in c.command(1, "host-update", "show", "manual").stdout, 60,
                   "the update names the window", poll=0.5)
        c.command(1, "host-update", "rm", "manual")
        self.wait_for_no_files()
        self.assertLess(self.server.sent, 1 << 20)

    def test_a_damaged_file_fails_once_and_a_directory_replaces_the_server(self):
        c, (version, root) = self.c, self.publish(1 << 20)
        (file,) = self.publisher.dir.glob(f"kedge_{version}_*.root")
        file.write_bytes(root[:-1])
        self.assertRegex(self.update(check=False).stderr, "nothing was installed.*root file: SHA-256 mismatch")
        self.assertLess(self.server.sent, 1.1 * len(root))
        file.write_bytes(root)
        self.server.is_down = True
        done = subprocess.run([image_hosts.__file__, "offer", self.publisher.dir], env=c.hosts[2].variables,
                              capture_output=True, text=True, check=False)
        self.assertIn("offered " + version, done.stdout, done.stderr)
        self.arrive(version)
        self.wait_for_no_files()

    def test_a_node_knows_that_it_is_behind(self):
        c, host = self.c, self.c.hosts[2]
        codes = {"update-check-failing", "update-overdue", "vulnerabilities-old-image"}

        def raised(*aged):
            for name in aged:
                os.utime(host.dir / name, (1, time.time() - 31 * DAY_S))
            c.versions("--refresh")
            return codes & set(c.alerts())

        self.server.is_down = True
        pathlib.Path(host.dir, "checked").unlink(missing_ok=True)
        self.assertEqual(raised(), set())
        self.assertEqual(raised("failing"), {"update-check-failing"})
        self.assertEqual([c.versions()[1][key] for key in ("available", "pending", "security")], [None] * 3)
        self.assertNotIn('kedge_node_update_available{node="n2"}', exported(c, c.leader()))
        self.server.is_down = False
        self.publish()
        self.assertEqual(raised(), set())
        host.machine.boot(age_days=61)
        self.addCleanup(host.remove, "offered")
        self.addCleanup(host.machine.boot)
        self.assertEqual(raised("offered"), codes - {"update-check-failing"})
        metrics = exported(c, c.leader())
        self.assertEqual((metrics['kedge_node_update_available{node="n2"}'],
                          metrics['kedge_node_image_age_seconds{node="n2"}'] // DAY_S), (1, 61))


class ThroughTheHub(unittest.TestCase):
    """The site's update server is down throughout."""
    slow = True

    def setUp(self):
        self.publisher = image_hosts.Publisher(self.enterContext(tempfile.TemporaryDirectory(prefix="kt-gpg-")))
        self.addCleanup(self.publisher.close)
        server = self.enterContext(image_hosts.Server(self.publisher.dir))
        Site.keyring, Site.proxy, server.is_down = self.publisher.create_key("owner"), server.url, True
        self.hub = self.enterContext(harness.NoGuests(1, name="hub"))
        self.c = c = self.enterContext(Site(2, name="shop"))
        self.line = self.enterContext(image_hosts.Line(self.hub.node(1).listen))
        token = fleets.token(self.hub, "shop", "--address", "127.0.0.1:%d" % self.line.server_address[1])
        c.command(1, "fleet", "enrol", "-", text=token, timeout=90)
        c.wait_for(lambda: all(node["version"] for node in c.versions()), 60, "the nodes report", poll=0.5)

    def offer(self, *args, check=True):
        return self.hub.command(1, "fleet", "offer", str(self.publisher.dir), *args, check=check)

    def problems(self):
        return " ".join(str(node["problem"]) for node in self.c.versions("--refresh"))

    def hub_images(self):
        return {image["name"] for image in self.hub.kedge(1, "image", "ls")["images"]}

    def test_the_site_verifies_downloads_once_and_resumes(self):
        c, hub, rate, version = self.c, self.hub, 1 << 20, "0.12.0-3"
        self.assertRegex(self.problems(), "the hub offers no such update.*also cannot download")
        self.publisher.publish("0.12.0-2")
        self.publisher.create_key("stranger")
        self.publisher.sign("stranger")
        self.offer()
        self.assertEqual(self.problems().count("does not trust the key"), 2)
        earlier, root = self.hub_images(), self.publisher.publish(version, 6 << 20)
        self.assertIn("lists no such host image", self.offer("0.12.0-9", check=False).stderr)
        self.assertIn("offers version " + version, self.offer().stdout)
        self.assertEqual(self.hub_images() & earlier, {"fleet-update-list"})
        self.assertEqual([(n["available"], n["pending"]) for n in c.versions("--refresh")], [(version, 1)] * 2)

        (file,) = self.publisher.dir.glob("*-2.efi")
        hub.command(1, "image", "add", "private", str(file))
        c.apply(1, "{kind: image-source, name: other, url: 'hub://private', sha256: %s}" % ("a" * 64))
        c.wait_for(lambda: "offers no such" in str(c.kedge(1, "image-source", "show", "other")["status"].get("error")),
                   30, "other images of the hub are refused", poll=0.5)
        c.command(1, "image-source", "rm", "other")

        c.apply(1, "{kind: download-policy, name: default, rate: %d, window: %s}" % (rate, CLOSED))
        self.line.sent, self.line.cuts = 0, [2 << 20]
        c.command(1, "node", "update", "--all", "--yes", "--allow-restart", "--to-version", "0.12.0", "--no-wait")
        c.wait_for(lambda: "window" in c.command(1, "host-update", "show", "manual").stdout, 60, "it waits", poll=0.5)
        c.apply(1, "{kind: download-policy, name: default, rate: %d}" % rate)
        c.wait_for(lambda: not self.line.cuts, 60, "the line is cut", poll=0.1)
        c.wait_for(lambda: self.line.sent > 3 << 20, 90, "the download resumes", poll=0.1)
        began, before = time.monotonic(), self.line.sent
        c.wait_for(lambda: self.line.sent > len(root), 60, "the rest arrives", poll=0.1)
        self.assertLess(len(root) - before, (time.monotonic() - began + 0.5) * rate)
        c.wait_for(lambda: c.kedge(None, "host-update", "show", "manual")["status"]["state"] == "done", 240,
                   "the update is complete", poll=1)
        print("    the hub has sent %.3f times the root file system" % (self.line.sent / len(root)))
        self.assertLess(self.line.sent, 1.1 * len(root))
        for host in (c.hosts[1], c.hosts[2]):
            self.assertEqual((host.machine.boot(), (host.machine.root / "slots" / version).read_bytes()),
                             (version, root))


if __name__ == "__main__":
    harness.main()
