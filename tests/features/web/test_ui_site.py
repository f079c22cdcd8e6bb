#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The web UI's pages about the site: charts, tasks, nodes, networks, the manual and support bundles. No guest runs."""
import io
import json
import os
import pathlib
import re
import tarfile
import tempfile

from selenium.webdriver.common.keys import Keys

import browser
import harness
import history_files
import test_ui
import web
import wizard_case


class Site(wizard_case.Wizards, test_ui.UiCase):
    """Each node has its own interfaces."""

    slow = True
    nodes = 2
    step_needs = ()

    @classmethod
    def create_cluster(cls):
        c = harness.Cluster(cls.nodes, namespaces=True, name=cls.__name__)
        harness.ip("link", "add", "browser", "type", "veth", "peer", "name", "browser", "netns", c.hub)
        harness.ip("-n", c.hub, "link", "set", "browser", "master", "br0", "up")
        harness.ip("addr", "add", "10.77.0.254/24", "dev", "browser")
        harness.ip("link", "set", "browser", "up")
        for node, name in zip(c.nodes, ("eno2", "port0")):
            harness.ip("-n", node.namespace, "link", "add", name, "type", "veth", "peer", "name", "switch")
            harness.ip("-n", node.namespace, "link", "set", name, "up")
            harness.ip("-n", node.namespace, "link", "set", "switch", "alias", "kedge test", "up")
        harness.ip("-n", c.node(2).namespace, "link", "add", "br1", "up", "type", "bridge")
        harness.ip("-n", c.node(2).namespace, "link", "set", "port0", "master", "br1")
        return c

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.api = web.client(cls.cluster)
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(os.urandom(1 << 20))
            cls.cluster.command(1, "image", "add", "noise", file.name)
        cls.cluster.apply(1, "{kind: vm, name: till, memory: 64MiB, run: false, networks: [], "
                             "disks: [{name: root, size: 4MiB, image: noise}]}")

    @classmethod
    def tearDownClass(cls):
        harness.ip("link", "del", "browser")
        super().tearDownClass()

    def setUp(self):
        super().setUp()
        self.b.resize(browser.DESKTOP)
        self.log_in()

    def fields(self):
        return set(self.b.script("return [...document.querySelectorAll('main [name]')].map(e => e.name)"))

    def test_a_week_has_dates_and_peaks(self):
        b = self.b
        rows = {history_files.key_of("node/n1"): (0.25, 1 << 30), history_files.key_of("node/n1/peak"): (0.5, 1 << 30)}
        spike = {**rows, history_files.key_of("node/n1/peak"): (1, 1 << 40)}
        history_files.write_hours(self.c.node(1), 160, lambda hour: spike if hour == -100 else rows)
        b.go("nodes/n1")
        b.click("7 d")
        b.shows("peak 1 TiB", "[data-chart=memory]")
        self.assertEqual(b.texts("[data-chart=cpu] .levels span"), ["0", "25%", "50%", "75%", "100%"])
        self.assertRegex(b.text("[data-chart=cpu] .ticks span"), r"^(\w{3} \d+ ?){6,7}$")
        b.click("1 h")
        b.wait(lambda: re.match(r"(\d\d:\d0 ?){5,6}$", b.text("[data-chart=cpu] .ticks span")), "the ticks are times")

    def test_memory_in_the_guest(self):
        b, key = self.b, "vm/" + self.c.vm(1, "till")["uuid"]
        rows = {history_files.key_of(key): (0.25, 60 << 20)}
        history_files.write_hours(self.c.node(1), 3, lambda _: rows)
        b.go("vms/till")
        b.click("7 d")
        b.shows("Memory with overhead", "[data-chart=memory]")
        b.click("Measure in the guest")
        b.submit("Add balloon device")
        self.assertTrue(self.stored("vm")["till"]["qos"]["free-page-reporting"])
        history_files.write_hours(self.c.node(1), 3, lambda _: {**rows, history_files.key_of(key + "/guest"): (2e7,)})
        b.click("30 d")
        b.shows("In the guest average 19 MiB peak 19 MiB On the node average 60 MiB", "[data-chart=memory]")

    def test_capacity(self):
        b, nodes = self.b, self.c.status()["nodes"]
        b.wait(lambda: re.search(r"Used [\d.]+ CPUs? Reserved 0 vCPUs Total %d CPUs" % sum(n["cpus"] for n in nodes),
                                 b.text("[data-measure=CPU]")), "the CPUs are counted")
        self.assertRegex(b.text("[data-measure=Memory]"), r"Used [\d.]+ .iB Reserved [\d.]+ .iB Total [\d.]+ GiB")
        b.wait(lambda: re.search(r"Used 2(\.\d)? MiB Reserved 8 MiB", b.text("[data-measure=Storage]")),
               "both replicas of the image are counted")
        b.go("volumes/till.root")
        b.wait(lambda: re.search(r"Size 4 MiB Written 1(\.\d)? MiB", b.text(".facts")), "only the image is written")

    def test_node(self):
        b = self.b
        model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8"))[1]
        b.go("nodes/n2")
        b.shows(" ".join(model.split()), ".facts")
        b.shows("Uptime", ".facts")
        b.click("Network", "main a")
        for text in ("eth0 up veth 10.77.0.2/24 lan", "bridge of port0", "↳ port0"):
            b.shows(text, "main table")
        self.assertNotIn("switch", b.text("main table"))
        b.resize(browser.PHONE)
        for tab in ("", "vms", "storage", "network", "journal", "events"):
            b.go("nodes/n2/" + tab)
            b.wait(lambda: "Loading" not in b.text("main"), "the tab loads")
            self.assertEqual(b.overflow(), 0, tab)

    def test_network_wizard(self):
        b = self.b
        self.remove_later("network tills")
        self.begin_task("networks", "Create network")
        self.proceed(name="tills")
        b.shows("eno2: veth, not on n2", "[name=interface]")
        self.assertNotIn("port0:", b.text("[name=interface]"))
        self.answer(interface="eno2")
        b.shows("eno2 is missing on n2", ".wizard .note")
        self.answer(on_n2="br1")
        b.wait(lambda: not b.find(".wizard .note"), "the warning disappears")
        self.proceed()
        self.finish_task("Create network")
        spec = self.stored("network")["tills"]
        self.assertEqual(spec["uplink"], "eno2")
        self.assertIn('"br1"', json.dumps(spec["nodes"]))
        b.shows("n2 br1", "main table")

    def test_tasks(self):
        b = self.b
        self.remove_later("backup-policy slow")
        directory = tempfile.mkdtemp(dir=self.c.root)
        os.chmod(directory, 0o777)
        self.c.apply(1, "{kind: backup-target, name: nas, type: directory, path: %s}\n---\n"
                        "{kind: backup-policy, name: slow, target: nas, include: [none], bandwidth: 64KiB}" % directory)
        b.shows("Scheduled backup till", "button.tasks")
        b.click(selector="button.tasks")
        b.shows("Scheduled backup till running", ".tray")
        b.shows("Scheduled backup till succeeded to nas", ".tray")
        self.c.command(1, "snapshot", "create", "till", "golden")
        b.shows("Snapshot till succeeded", ".tray li:first-child")
        b.click("All tasks")
        b.wait(lambda: not b.find(".tray"), "the tray closes")
        b.wait(lambda: b.find("[type=search]"), "the filter").send_keys("scheduled")
        b.wait(lambda: b.texts("tbody td:first-child") == ["Scheduled backup till"], "the job is filtered out")

    def test_fields_that_do_not_apply(self):
        b = self.b
        self.remove_later("notification chat")
        self.c.apply(1, "{kind: notification, name: chat, url: 'https://127.0.0.1:9/hook', delay: 1h}")
        b.go("notifications/chat")
        b.shows("Severity", ".facts")
        self.assertNotRegex(b.text(".facts"), "STARTTLS|Heartbeat")
        b.go("notifications/chat/edit")
        b.fill("url", "smtp://127.0.0.1:9")
        self.assertEqual(self.fields() & {"format", "from", "starttls"}, {"from", "starttls"})
        b.fill("from", "kedge@example.com")
        b.fill("url", "https://127.0.0.1:9/hook")
        self.assertEqual(self.fields() & {"format", "from", "starttls"}, {"format", "from"}, "an entered value stays")
        self.assertEqual(b.script("return document.activeElement.name"), "url")
        b.go("key-providers/_new")
        for choice, own in (("tang", {"url", "thumbprint"}), ("pkcs11", {"key", "module"})):
            b.fill("type", choice)
            self.assertEqual(self.fields() & {"url", "thumbprint", "key", "module", "pcrs"}, own)
        b.go("vms/till/edit")
        b.shows("Memory", "main")
        self.assertNotRegex(b.script("return document.querySelector('main').textContent"), r"omitted|\[\] means")

    def test_manual(self):
        b, home = self.b, self.b.driver.current_window_handle
        b.go("nodes/n1/storage")
        self.assertRegex(b.find("a", "Help for this page").get_property("href"), "/manual-guides-disks.html$")
        b.click(selector="button.find")
        b.press("failover timelines")
        b.shows("Failover timelines manual: Monitoring", "[role=option][aria-selected=true]")
        b.press(Keys.ENTER)
        b.driver.switch_to.window(b.wait(lambda: (set(b.driver.window_handles) - {home}).pop(), "a new tab"))
        b.shows("Failover timelines", "h2:target")
        b.fill("search", "web ui")
        b.shows("Web UI", "[role=search] li:first-child")
        b.press(Keys.ENTER)
        b.wait(lambda: b.script("return document.querySelector('main img')?.naturalWidth"), "the picture is shown")
        self.assertEqual(b.errors(), [])
        b.driver.close()
        b.driver.switch_to.window(home)

    def test_links_of_the_manual(self):
        directory = pathlib.Path(harness.BUILD, "ui")
        pages = {path.name: path.read_text(encoding="utf-8") for path in directory.glob("manual*.html")}
        links = {(name or page, anchor) for page, text in pages.items()
                 for name, anchor in re.findall(r'<\w+ (?:href|src)="([^"#:/]*)(?:#([^"]*))?"', text)}
        source = pathlib.Path(harness.ROOT, "features/web/ui/src/help.ts").read_text(encoding="utf-8")
        guides = re.findall(r"([\w-]+)'?: '", source[source.index("const GUIDES"):source.index("};")])
        links |= {("manual-guides-%s.html" % guide, "") for guide in guides}
        self.assertGreater(len(links), 500)
        self.assertEqual([(name, anchor) for name, anchor in links if not (directory / name).exists()
                          or (anchor and ' id="%s"' % anchor not in pages[name])], [])
        for name in {os.path.splitext(name)[1]: name for name in sorted(dict(links), key=len)}.values():
            self.assertEqual(web.Client(self.c.node(1)).request("GET", "/" + name).status, 200, name)

    def test_support_bundle(self):
        def members(data):
            with tarfile.open(fileobj=io.BytesIO(data)) as archive:
                return {m.name.split("/", 1)[1]: archive.extractfile(m).read() for m in archive}

        b, c, directory = self.b, self.c, pathlib.Path(tempfile.mkdtemp(dir=self.c.root))
        c.command(1, "vm", "set", "till", "description=hunter2")
        b.download_to(str(directory))
        b.click("Support bundle")
        b.submit("Download")
        bundle = members(b.wait(lambda: next(directory.glob("kedge-support-*.tar.gz"), None), "the file").read_bytes())
        self.assertIn(b'"till"', bundle["cluster/resources/vm.json"])
        self.assertNotIn(b"hunter2", b"".join(bundle.values()))
        c.command(1, "support-bundle", "--output", str(directory / "cli"))
        self.assertEqual(*({name for name in names if name.startswith("cluster/")}
                           for names in (bundle, members((directory / "cli").read_bytes()))))
        self.assertEqual(web.Client(c.node(1)).request("GET", "/v1/support-bundle").status, 401)
        limited = members(web.client(c, role="viewer").request("GET", "/v1/support-bundle").body)
        self.assertNotIn("cluster/resources/user.json", limited)
        errors = {row["name"]: row["error"] for row in json.loads(limited["manifest.json"])["errors"]}
        self.assertIn("admin", errors["nodes/n2/kedge.txt"])


if __name__ == "__main__":
    harness.main()
