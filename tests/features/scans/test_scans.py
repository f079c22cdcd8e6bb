#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Scheduled vulnerability scans with the real debsecan and a generated feed."""
import functools
import http.server
import os
import pathlib
import platform
import tempfile
import threading
import time
import zlib

import fleets
import harness
from key_servers import document

PACKAGES = ("mkdir -p /etc /var/lib/dpkg; printf 'ID=debian\\nVERSION_CODENAME=sid\\n' >/etc/os-release; printf "
            "'Package: libshop\\nStatus: install ok installed\\nVersion: %s\\n\\n' >/var/lib/dpkg/status")
KERNEL = ("; printf 'Package: linux-image-%d\\nStatus: install ok %s\\nSource: linux-signed-amd64 (1+1)\\n"
          "Version: %d-1\\n\\n' >>/var/lib/dpkg/status")


def write_feed(case, package="libshop", year=None):
    """30 findings of low urgency, one of high urgency, and one without a fix."""
    names = "".join("CVE-%d-%04d,,a\n" % (year or 2030, i) for i in range(32))
    names += "CVE-%d-9999,,a\n" % (year or 9999)
    rows = "".join("%s,%d,SL F,99,\n" % (package, i) for i in range(30)) + package + ",30,SHRF,98,\nbash,31,SL  ,,\n"
    feed = pathlib.Path(case.enterContext(tempfile.TemporaryDirectory()))
    feed.chmod(0o755)
    for suite in ("sid", platform.freedesktop_os_release()["VERSION_CODENAME"]):
        (feed / suite).write_bytes(zlib.compress(("VERSION 1\n%s\n%s\n\n" % (names, rows)).encode()))
    return str(feed)


class Quiet(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def log_request(self, *_):
        self.server.requests += 1


class Case(harness.ClusterCase):
    deadline_s, poll_s = 180, 0.5

    def define(self, feed, **fields):
        self.c.apply(1, document("vulnerability-scan", "default", feed=feed, **fields))

    def results(self, verb="vulnerabilities", *args):
        return {row["name"]: row for row in self.c.kedge(2, "compliance", verb, *args, timeout=180)["systems"]}

    def alerts(self):
        return {alert["code"].split("-")[1]: alert["text"] for alert in self.c.status()["alerts"]
                if alert["code"].startswith("vulnerabilities-")}

    def serve(self, feed):
        handler = functools.partial(Quiet, directory=feed)
        self.server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), handler))
        self.server.requests = 0
        threading.Thread(target=self.server.serve_forever).start()
        self.addCleanup(self.server.shutdown)
        return "http://127.0.0.1:%d" % self.server.server_port


class Feeds(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(3, name=cls.__name__)

    def report(self, feed):
        return str(self.c.kedge(1, "compliance", "report", "--vulnerabilities", "--source", feed))

    def test_an_old_feed_proves_only_findings(self):
        for package, locate, result in (("libshop", str, "unknown"), ("bash", str, "vulnerable"),
                                        ("libshop", self.serve, "unknown")):
            feed = write_feed(self, package)
            for file in pathlib.Path(feed).iterdir():
                os.utime(file, (0, time.time() - 40.5 * 86400))
            self.define(locate(feed))
            self.assertEqual(self.results("scan")["n1"]["result"], result)
        self.assertIn("40 days old", self.results()["n1"]["reason"])
        self.assertEqual(list(self.alerts()), ["unknown"])
        self.assertIn("40 days old", self.report(feed))
        self.define(write_feed(self))
        self.assertIn("40 days old", self.results("scan")["n1"].get("reason") or "a new copy of it is accepted")
        self.assertIn("days old", self.report(write_feed(self, year=2020)))

    def test_an_urgent_finding_without_a_fix(self):
        feed = write_feed(self)
        for file in pathlib.Path(feed).iterdir():
            file.write_bytes(zlib.compress(zlib.decompress(file.read_bytes()).replace(b"SL  ", b"SHR ")))
        self.define(feed)
        node = self.results("scan")["n1"]
        self.assertEqual((node["result"], node["findings"], list(self.alerts())),
                         ("vulnerable", ["high CVE-2030-0031 bash (no fix yet)"], ["unfixed"]))
        self.assertIn("'result': 'violated'", self.report(feed))

    def test_an_empty_or_damaged_feed(self):
        feed = pathlib.Path(write_feed(self))
        for content in (zlib.compress(b"VERSION 1\n\n\n\n"), zlib.compress(b"VERSION 1\nCVE-2030-1,,a\n\n\na,b\n"),
                        b"", b"<html>", (feed / "sid").read_bytes()[:-9]):
            for file in feed.iterdir():
                file.write_bytes(content)
            self.assertIn("empty or damaged", self.report(str(feed)))

    def test_a_failed_download_is_not_repeated_for_each_system(self):
        self.assertEqual(self.report(self.serve(write_feed(self)) + "/absent").count("no feed for"), 3)
        self.assertEqual(self.server.requests, 1)

    def test_the_directory_of_a_killed_scan_is_removed(self):
        old, new = (self.enterContext(tempfile.TemporaryDirectory(prefix="kedge-debsecan-", dir="/tmp")) for _ in "ab")
        os.utime(old, (0, 0))
        self.report(write_feed(self))
        self.assertEqual((os.path.exists(old), os.path.exists(new)), (False, True))


class Scans(Case):
    slow = True
    needs_linux = True

    def in_guest(self, script):
        self.until(lambda: self.c.command(1, "vm", "exec", "till", "--", "sh", "-c", script), "the agent responds")

    def check_missed_scans(self):
        """Neither an error nor a stop resolves a finding. A VM that was off is reported once it should run."""
        c = self.c
        self.in_guest("rm /etc/os-release")
        self.assertEqual((self.results("scan")["till"]["result"], sorted(self.alerts())),
                         ("unknown", ["high", "unknown"]))
        self.in_guest(PACKAGES % 1)
        self.results("scan")
        c.command(1, "vm", "stop", "till", "--wait", timeout=180)
        self.assertEqual((self.results("scan")["till"].get("high"), list(self.alerts())), (1, ["high"]))
        c.command(1, "vm", "start", "till")
        c.command(1, "vm", "start", "off")
        self.assertRegex(self.alerts().get("unknown", ""), "on vm off$")
        c.delete("off")

    def check_the_kernel(self):
        """Debian's tracker does not know the source package of signed kernels, and replaced ones stay installed."""
        self.in_guest(PACKAGES % 98 + KERNEL % (101, "installed", 101))
        self.in_guest("echo 'Linux version 6.1 #1 Debian 6.1-1' >/own; mount -o bind /own /proc/version")
        self.define(write_feed(self, "linux"))
        self.assertRegex(self.results("scan")["till"]["findings"][0], r"linux-image-\d+\.\d+")
        self.in_guest("echo Linux version 9-own >/own")
        self.in_guest(PACKAGES % 98 + KERNEL % (9, "half-configured", 9) + KERNEL % (100, "config-files", 100))
        self.assertEqual(self.results("scan")["till"]["findings"][:1], ["high CVE-2030-0030 linux-image-9"])
        self.in_guest(":" + KERNEL % (101, "installed", 101) + KERNEL % (8, "installed", 8))
        self.assertEqual(self.results("scan")["till"]["result"], "clean")
        self.in_guest("sed -i s/sid/buster/ /etc/os-release")
        self.assertIn("support for Debian buster ended", self.results("scan")["till"]["reason"])

    def test_results_alerts_and_the_hub(self):
        c, feed = self.c, write_feed(self)
        self.until(c.has_room, "the nodes have reported")
        c.apply(1, document("project", "shop") +
                c.vm_yaml("off", run=False, extra="networks: []\nplacement: {node-labels: {absent: label}}\n") +
                c.with_agent(c.vm_yaml("till", extra="networks: []\nproject: shop\n")))
        self.in_guest("true")
        self.define(feed)
        self.assertRegex(self.until(self.alerts, "it scans without a request")["unknown"], "on vm till$")
        self.assertEqual({name: row["result"] for name, row in self.results().items()},
                         {"n1": "clean", "n2": "clean", "n3": "clean", "off": "unknown", "till": "unknown"})

        self.in_guest(PACKAGES % 1)
        till = self.results("scan")["till"]
        self.assertEqual((till["high"], till["low"], len(till["findings"]), till["findings"][0]),
                         (1, 30, 20, "high CVE-2030-0030 libshop"))
        self.assertRegex(c.command(1, "compliance", "vulnerabilities").stdout, r"till +vulnerable +1 +0 +0 +30")
        self.assertEqual(list(self.alerts()), ["high"])
        self.until(lambda: 'vulnerabilities{severity="low"} 30' in c.command(c.leader(), "metrics").stdout, "a metric")
        c.command(1, "cert", "issue", "otto", "--output", c.root + "/otto", "--role", "viewer", "--project", "shop")
        self.assertEqual(list(self.results("vulnerabilities", "--context", c.root + "/otto")), ["till"])
        hub = self.enterContext(harness.NoGuests(1, name="scan-hub"))
        c.command(1, "fleet", "enrol", "-", text=fleets.token(hub, "shop"), timeout=90)
        self.until(lambda: "1 vulnerable" in hub.command(1, "fleet", "status").stdout, "the hub shows it")
        self.check_missed_scans()
        self.check_the_kernel()

        self.in_guest(PACKAGES % 98)
        self.define(self.serve(feed))
        self.assertEqual((self.results("scan")["till"]["low"], self.alerts()), (30, {}))
        self.check_old_results(feed)

    def check_old_results(self, feed):
        c = self.c
        self.define(feed + "/absent", **{"alert-from": "low"})
        self.assertEqual(list(self.alerts()), ["found"])
        c.delete("till")
        c.apply(1, document("vm", "till", memory="64MiB", run=False))
        self.assertEqual((self.results()["till"]["result"], self.alerts()), ("unknown", {}))
        self.assertIn("no feed for", c.command(1, "compliance", "scan", check=False, timeout=180).stderr)
        self.assertEqual(self.results()["n1"]["result"], "clean")
        self.define(feed + "/absent", **{"max-age": "1s"})
        self.assertEqual((self.results()["n1"]["result"], list(self.alerts())), ("unknown", ["unknown"]))
        c.command(1, "vulnerability-scan", "rm", "default")
        self.assertEqual((self.results(), self.alerts()), ({}, {}))
        self.until(lambda: "scan-results" in c.command(1, "events").stdout, "the results are deleted")

    def test_schedule(self):
        def scanned():
            return self.c.kedge(1, "compliance", "vulnerabilities")["scanned"]

        self.define(write_feed(self),
                    schedule=",".join(time.strftime("%H:%M", time.gmtime(time.time() + 60 * i)) for i in range(9)))
        first = self.until(scanned, "the first scan")
        self.until(lambda: scanned() > first, "the next scan")


if __name__ == "__main__":
    harness.main()
