#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The web UI in headless Chromium, against real clusters."""
import functools
import hashlib
import http.server
import os
import random
import re
import threading
import urllib.parse

from selenium.webdriver.common.keys import Keys

import browser
import disks
import harness
import web

PASSWORD = "correct horse"
MARKUP = """<img src=x onerror="document.title='run'"><b id=mark>"""


class UiCase(harness.ClusterCase):
    @classmethod
    def create_cluster(cls):
        return harness.Cluster(cls.nodes, name=cls.__name__, spare=cls.spare)

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = cls.create_cluster()
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        cls.add_user("anna", "admin")
        c.wait_for(lambda: all(web.Client(node).is_up() for node in c.nodes[:cls.nodes]), 30, "HTTP is on")
        cls.b = browser.Browser(c)

    @classmethod
    def tearDownClass(cls):
        cls.b.close()
        super().tearDownClass()

    @classmethod
    def add_user(cls, name, role):
        cls.cluster.wait_for(lambda: cls.cluster.command(1, "user", "password", name, "--role", role, text=PASSWORD),
                             30, "the password is set")

    def tearDown(self):
        super().tearDown()
        self.assertEqual((self.b.errors(), self.b.foreign_requests()), ([], []))

    def url(self, i=1):
        return "https://%s/" % self.c.node(i).listen

    def log_in(self, user="anna", i=1):
        """Reuses the previous case's page if possible, which saves CPU time."""
        b = self.b
        if b.driver.current_url.startswith(self.url(i)) and b.find(".account b", user):
            b.go("")
            return
        b.open(self.url(i))
        b.log_in(user, PASSWORD)
        b.shows(user, ".account")

    def apply(self, result):
        self.b.click("Preview changes")
        self.b.shows(result, ".review")
        self.b.click("Apply")
        self.b.wait(lambda: not self.b.find(".editor"), "the editor closes")


class Pages(UiCase):
    """One node, without guests."""

    slow = True
    nodes = 1
    spare = 1

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.add_user("vera", "viewer")

    def setUp(self):
        super().setUp()
        self.b.resize(browser.DESKTOP)

    def define(self, name, extra=""):
        self.c.apply(1, "kind: vm\nname: %s\nmemory: 128MiB\nrun: false\nnetworks: []\n"
                        "disks: [{name: root, size: 4MiB, replicas: 1}]\n%s" % (name, extra))

    def test_checks_of_errors_and_origins_can_fail(self):
        b = self.b
        b.open(self.url())
        b.script("document.body.append(Object.assign(document.createElement('script'), {text: '1'}))")
        b.wait(lambda: any("Content Security Policy" in error for error in b.errors()), "the error is reported")
        b.origins.clear()
        b.driver.refresh()
        b.wait(b.foreign_requests, "requests to an origin that the test does not expect are reported")
        b.open(self.url())

    def test_power(self):
        b = self.b
        self.log_in()
        b.go("nodes/n1")
        b.click("Reboot")
        b.click("Reboot", "dialog button")
        b.shows("n1 cannot reboot itself", "dialog [role=alert]")  # it does not run the package
        b.click("Cancel")
        b.navigate("Nodes", "Power")
        b.click("Reboot all nodes")
        b.fill("confirmation", self.c.status()["cluster"])
        b.click("Reboot all nodes")
        b.shows("n1 cannot reboot itself", "dialog [role=alert]")
        b.click("Cancel")
        self.c.command(1, "site", "shutdown", "--yes", "--keep-on")
        self.addCleanup(self.c.command, 1, "site", "resume")
        b.shows(self.c.status()["power"]["text"].replace("`", ""), "[data-power=shutdown]")
        b.click("Cancel the shutdown")
        b.wait(lambda: not b.find("[data-power]"), "the banner disappears")

    def test_removal_of_a_running_node(self):
        b, c = self.b, self.c
        c.join(2, c.token(1))
        c.start(2)
        self.addCleanup(c.kill_node, 2)
        c.wait_for(lambda: len(c.status()["nodes"]) == 2 and c.has_room(), 60, "n2 is up")
        c.wait_for(lambda: c.apply(1, "kind: volume\nname: pair\nsize: 4MiB\nreplicas: 2\n"), 30, "pair exists")
        self.addCleanup(c.command, 1, "volume", "rm", "pair")
        self.log_in()
        b.go("nodes/n2/storage")

        def start():
            b.click("Evacuate and remove")
            b.shows("Volume pair will have only 1 of 2 replicas", "dialog")
            b.click("Start removal")
        web.client(c).ok("POST", "/v1/rpc/node.evacuate", {"name": "n2"})
        b.click("Cancel removal")
        b.wait(lambda: not b.find("[data-removal]"), "the removal is cancelled")
        b.shows("pair 2 of 2 in sync", "main")
        start()
        c.wait_for(lambda: len(c.status()["nodes"]) == 1, 90, "the cluster has removed n2")
        self.assertEqual([node["name"] for node in c.status()["nodes"]], ["n1"])

    def test_disk_errors(self):
        b, c = self.b, self.c
        c.apply(1, "{kind: volume, name: rotten, size: 1MiB, replicas: 1}")
        self.addCleanup(c.command, 1, "volume", "rm", "rotten")
        c.wait_for(lambda: c.command(1, "volume", "verify", "rotten"), 30, "the volume is ready")
        self.log_in()
        with open(disks.data(c, 1, "rotten"), "r+b") as data:
            data.write(b"rotten")
        c.command(1, "volume", "verify", "rotten", check=False)
        b.click("Open n1", "[data-code=disk-errors] a")
        b.wait(lambda: re.search(r"Errors in replicas \d", b.text("main")), "the errors are counted")
        b.click("Clear errors", "[data-code=disk-errors] button")
        b.submit("Clear errors")
        b.shows("Errors in replicas none", "main")

    def test_audit_trail(self):
        b = self.b
        self.log_in()
        self.c.wait_for(lambda: self.c.kedge(1, "audit", "ls", "--action", "login")["entries"], 30, "it is recorded")
        b.navigate("Activity", "Audit trail")
        b.shows("login", "table")
        b.click("Verify")
        b.shows("The audit trail is intact")

    def test_login(self):
        b = self.b
        b.open(self.url())
        b.log_in("nobody", "wrong password")
        b.shows("password", "[role=alert]")
        link = web.link(self.c)
        b.open(link)
        b.shows("n1", "[data-node]")
        self.assertNotIn("code", b.driver.current_url)
        self.assertEqual([url for url in b.requests() if re.search("xterm|novnc", url)], [])
        b.click(selector=".account > button")
        b.find("button", "Log out").click()  # reloads the page
        b.shows("Log in")
        b.open(link)
        b.shows("This link has expired or was already used")

    def test_edits_survive_an_expired_session(self):
        b = self.b
        self.add_user("otto", "operator")
        self.log_in("otto")
        b.go("volumes/_new")
        b.fill("name", "unsaved")
        self.add_user("otto", "admin")  # ends the user's sessions, and changes the role
        b.shows("Your session has expired")
        b.log_in("otto", PASSWORD)
        self.assertEqual(b.value("name"), "unsaved")
        b.fill("name", "")

        self.define("interrupted")
        b.go("vms/interrupted/hardware")
        b.click("Edit memory")
        b.fill("memory", "96MiB")
        self.add_user("otto", "operator")
        b.log_in("otto", PASSWORD)
        b.submit("Save")
        b.shows("Memory 96 MiB", "main")

    def test_the_next_user_of_a_tab_inherits_nothing(self):
        b = self.b
        self.log_in()
        b.go("users/vera")
        b.click("Create token")
        b.click("Create token")
        token = b.wait(lambda: b.text(".secret code"), "the token")
        b.script("window.leftover = true")
        self.add_user("anna", "admin")
        b.log_in("vera", PASSWORD)
        b.shows("vera", ".account")
        self.assertNotIn(token, b.driver.page_source)
        self.assertIsNone(b.script("return window.leftover"))

    def test_yaml_preview(self):
        b = self.b
        self.define("by-yaml")
        self.log_in()
        b.go("vms/by-yaml/edit")
        b.click("Preview changes")
        b.shows("No changes", ".review")
        b.click("YAML")
        text = b.value("yaml")
        b.fill("yaml", text.replace("memory:", "memroy:"))
        b.click("Preview changes")
        b.shows("memroy", "[role=alert]")
        self.assertEqual(b.script("return String(getSelection())"), "memroy: 128MiB")
        b.fill("yaml", text.replace("128MiB", "256MiB"))
        b.click("Preview changes")
        b.shows("memory 128MiB 256MiB at the next start", ".diff")
        self.assertEqual(self.c.vm(1, "by-yaml")["memory_bytes"], 128 << 20)
        b.click("Apply")
        b.shows("256 MiB", ".facts")
        self.assertEqual(self.c.vm(1, "by-yaml")["memory_bytes"], 256 << 20)
        b.shows("Health not checked", ".facts")
        b.shows("Last backup never", ".facts")
        b.choose("More", "Delete")
        b.shows("by-yaml.root is detached, and keeps its data")
        b.click("Cancel")

    def test_errors_mark_their_field(self):
        b = self.b
        self.define("faulty")
        self.log_in()
        b.go("vms/faulty/edit")
        b.click("Add to disks")
        b.fill("disks.1.name", "data")
        b.fill("disks.1.replicas", "1")
        for size, text in (("", "A disk needs the key 'size'"), ("4", "did you mean 4MiB?")):
            b.fill("disks.1.size", size)
            b.click("Preview changes")
            b.shows(text, "[name='disks.1.size'][aria-invalid]:focus + .fault")
        b.fill("disks.1.size", "4MiB")
        b.click("Advanced settings")
        b.fill("size", "nano")
        self.apply("memory 128MiB 512MiB")

    def test_navigation_reaches_every_kind(self):
        b = self.b
        self.log_in()

        def links():
            return set(b.script("return [...document.querySelectorAll('nav a')].map(a => a.hash.slice(2))"))
        self.assertEqual(len(links()), 9)
        seen, found = set(), links() | {"fleet"}
        b.resize(browser.PHONE)
        while found - seen:
            address = min(found - seen)
            b.go(address)
            b.wait(lambda: "Loading" not in b.text("main"), "%s loads" % address)
            self.assertNotRegex(b.text("main"), "Not found|NaN|undefined|object Object", address)
            self.assertEqual(b.overflow(), 0, address)
            seen.add(address)
            found |= links()
        self.assertEqual({kind["path"] for kind in web.client(self.c).ok("GET", "/v1/schema")["kinds"]} - seen, set())

    def test_search(self):
        b = self.b
        self.define("sought")
        self.log_in()
        b.click(selector="button.find")
        for text, result in (("email", "Set up alerts"), ("iso", "Images"), ("vera", "vera user"),
                             ("lan", "lan network"), ("snapshot sought", "Snapshots and backups of sought"),
                             ("sought firewall", "Firewall of sought")):
            b.press(Keys.CONTROL, "a", Keys.NULL, text)
            b.shows(result, "[role=option]")
        b.press(Keys.ENTER)
        b.shows("All inbound connections are allowed", "main")

    def test_checklist(self):
        b = self.b
        self.log_in()
        b.shows("Done", ".checklist li:first-child")
        b.shows("Set up alerts", ".checklist li:last-child")
        self.c.apply(1, "{kind: notification, name: hook, url: 'http://%s/', delay: 1h}" % self.c.node(1).listen)
        self.addCleanup(self.c.command, 1, "notification", "rm", "hook")
        b.shows("Done", ".checklist li:last-child")
        b.click("Hide")
        self.assertIsNone(b.find(".checklist"))

    def test_cluster_wide_settings(self):
        b = self.b
        self.log_in()
        for currency, result in (("EUR", "Create price list default"), ("CHF", "currency EUR CHF")):
            b.navigate("Settings", "Costs")
            b.fill("currency", currency)
            self.apply(result)
        b.navigate("Nodes")
        b.click("Change profile")
        b.submit("Change", profile="wan")
        self.addCleanup(self.c.command, 1, "timing", "set", "lan")
        b.shows("Lease 20 s", ".facts")

    def test_form_carries_over_to_yaml_and_takes_user_data(self):
        b = self.b
        self.define("seeded", "login: {user: bob}\n")
        self.log_in()
        b.go("vms/seeded/edit")
        b.fill("description", "a: 'b' # \"c\"")
        b.click("Clear login")
        b.click("YAML")
        self.apply("login.user bob")
        self.assertEqual(self.c.vm(1, "seeded")["description"], "a: 'b' # \"c\"")
        b.click("Definition")
        b.click("Advanced settings")
        b.click(selector="summary:has(#help-cloud-init)")
        b.fill("cloud-init.user-data", "#cloud-config\nhostname: seeded\n")
        b.click("YAML")
        text = b.value("yaml")
        b.fill("yaml", text.replace("seeded", "other"))
        b.click("Preview changes")
        b.shows("must define only the VM seeded", "[role=alert]")
        b.fill("yaml", text.replace("128MiB", "96MiB"))
        self.apply("memory 128MiB 96MiB")
        self.assertIn("user-data: (kept)", self.c.command(1, "get", "vm", "seeded").stdout)

        b.go("vms/_new")
        b.fill("name", "fresh")
        b.click("Advanced settings")
        b.click(selector="summary:has(#help-cloud-init)")
        b.fill("cloud-init.user-data", "#cloud-config\n")
        b.click("YAML")
        b.fill("yaml", text)
        b.click("Preview changes")
        b.shows("already exists", "[role=alert]")
        b.fill("yaml", text.replace("seeded", "renamed"))
        self.apply("Create VM renamed")

    def test_kinds_without_pages_of_their_own(self):
        b = self.b
        self.log_in()
        b.navigate("Settings", "Security")
        b.click("Create secret")
        b.fill("name", "key")
        b.fill("value", "first line\nsecond line")
        self.apply("Create secret key")
        b.click("Edit")
        b.fill("description", "rotated")
        self.apply("rotated")
        b.click("Secrets")
        b.shows("key rotated", "table")
        b.click("key")
        b.click("Delete")
        b.click("Delete")
        b.shows("There are no secrets")

        b.go("container-registries/_new")
        b.fill("name", "unsaved")
        b.click("New…")
        b.shows("Value", ".wizard")
        b.submit("Create secret", name="in-place", value="text")
        self.addCleanup(self.c.command, 1, "secret", "rm", "in-place")
        self.assertEqual((b.value("name"), b.value("secret")), ("unsaved", "in-place"))
        b.fill("name", "")
        b.find("[name=secret]").send_keys(Keys.HOME)

        b.go("users/vera")
        b.click("Create token")
        b.click("Create token")
        token = b.wait(lambda: b.text(".secret code"), "the token")
        self.assertEqual(web.Client(self.c.node(1), token).ok("GET", "/v1/session")["user"], "vera")
        b.click("Done")
        b.wait(lambda: token not in b.driver.page_source, "the token is gone")

    def test_images(self):
        b, data = self.b, random.randbytes(3 << 20)
        digest = hashlib.sha256(data).hexdigest()
        os.makedirs(self.c.root + "/www")
        path = self.c.root + "/www/my disk.raw"
        with open(path, "wb") as f:
            f.write(data)
        self.log_in()
        b.navigate("Storage", "Images")
        b.click("Upload image")
        b.wait(lambda: b.find("[name=file]"), "the dialog").send_keys(path)
        b.script("new MutationObserver(() => window.sawProgress ||= !!document.querySelector('.uploads .meter'))"
                 ".observe(document.body, {subtree: true, childList: true})")
        b.click("Upload")
        b.shows("my-disk raw 3 MiB", "table")
        self.assertTrue(b.script("return window.sawProgress"))

        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=self.c.root + "/www")
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        b.click("Add from catalog")
        b.wait(lambda: "debian-13" in b.texts("option"), "the catalog is listed")
        b.click("Cancel")
        b.click("Download from URL")
        b.fill("url", "http://127.0.0.1:%d/my%%20disk.raw" % server.server_port)
        b.fill("name", "fetched")
        b.fill("sha256", digest)
        b.click("Download")
        b.shows("fetched raw 3 MiB", "table")
        self.assertEqual({image["name"]: image["digest"] for image in self.c.kedge(1, "image", "ls")["images"]},
                         dict.fromkeys(("my-disk", "fetched"), digest))
        b.navigate("Activity", "Tasks")
        b.shows("fetched succeeded", "table")

        b.go("volumes/_new")
        for name, text in {"name": "copy", "size": "4MiB", "replicas": "1", "image": "my-disk"}.items():
            b.fill(name, text)
        self.apply("Create volume copy")
        b.shows("Image my-disk", ".facts")

    def test_hardware_and_cdrom(self):
        b, c = self.b, self.c
        with open(c.root + "/iso", "wb") as f:
            f.write(b"iso" * 4096)
        for image in ("setup", "drivers"):
            c.command(1, "image", "add", image, c.root + "/iso")
            self.addCleanup(c.command, 1, "image", "rm", image)
        c.apply(1, "kind: device\nname: dongle\ntype: usb\nnodes: {n1: {id: '0529:0001'}}\n")
        self.addCleanup(c.command, 1, "device", "rm", "dongle")
        self.define("office", "firmware: uefi\nsecure-boot: true\ntpm: true\ndevices: compatible\n"
                              "passthrough: [dongle]\nlogin: {user: bob}\n")
        self.addCleanup(c.delete, "office")
        before = c.command(1, "get", "vm", "office").stdout
        self.log_in()
        b.go("vms/office")
        for description in ("front desk", ""):
            b.click("Edit notes")
            b.submit("Save", description=description)
            b.wait(lambda: b.text(".heading .lead") == description, "the description changes")
        b.click("Hardware")
        for text in ("Firmware UEFI, secure boot, TPM 2.0", "Devices SATA and e1000e", "Passthrough dongle"):
            b.shows(text, "main")
        for part in ("processors", "memory", "firmware", "devices", "boot order", "passthrough", "disk root"):
            b.click("Edit " + part)
            b.submit("Save")  # changes nothing
        for button, image in (("Insert CD-ROM", "setup"), ("Change", "drivers")):
            b.click(button)
            b.click(selector='[name="others"]')
            b.fill("image", image)
            b.click("Insert", "dialog button")
            b.shows("CD-ROM " + image, "main")
            self.assertEqual(c.vm(1, "office")["cdrom"], [image])
        b.click("Eject")
        b.shows("CD-ROM empty", "main")
        self.assertEqual(c.vm(1, "office")["cdrom"], ["none"])
        c.command(1, "vm", "set", "office", "cdrom=")
        self.assertEqual(c.command(1, "get", "vm", "office").stdout, before)

    def test_a_detached_disk_is_attached_again(self):
        b = self.b
        self.define("swapped")
        self.log_in()
        b.go("vms/swapped/hardware")
        b.click("Detach disk root")
        b.shows("keeps its data", "dialog")
        b.submit("Detach")
        b.click("Add disk")
        b.fill("volume", "swapped.root")
        b.click("Add")
        b.shows("reuses the existing volume swapped.root", "dialog")
        b.submit("Apply")
        b.shows("root 4 MiB", "main")

    def test_container_and_log(self):
        b, c = self.b, self.c
        web.client(c).ok("POST", "/v1/vms", {
            "kind": "vm", "name": "app", "memory": "64MiB", "run": False, "networks": [],
            "container": {"image": "docker://example.org/app:1", "digest": "sha256:" + "ab" * 32},
            "disks": [{"name": "image-" + "ab" * 6, "size": "4MiB", "replicas": 1}]})
        self.log_in()
        b.go("vms/app")
        b.shows("Image docker://example.org/app:1 Digest sha256:abababababab", "main")
        b.click("Console")
        b.shows("No node that is up has output of app", "main")
        os.makedirs(c.node(1).dir + "/console", exist_ok=True)
        with open(c.node(1).dir + "/console/app.log", "w", encoding="utf-8", buffering=1) as log:
            log.write("grüße\r\n" * 9000 + "\x1b[31m%s\x1b[0m\r\n" % MARKUP)
            b.shows("grüße " + MARKUP, "pre.log")
            log.write("the end\n")
            b.shows(MARKUP + " the end", "pre.log")
        self.assertEqual(b.script("return document.querySelector('pre.log').textContent").count("grüße\n"), 9000)

    def test_markup_stays_text(self):
        b = self.b
        quoted = "'%s'" % MARKUP.replace("'", "''")
        fields = "description: %s\nlabels: {note: %s}\n" % (quoted, quoted)
        self.define("marked", fields)
        self.c.apply(1, "kind: volume\nname: marked\nsize: 4MiB\nreplicas: 1\n" + fields +
                     "---\nkind: user\nname: marked\n" + fields)
        self.log_in()

        def check(selector="main"):
            b.shows(MARKUP, selector)
            self.assertEqual(b.texts("#mark, img[src=x]"), [])
        for address in ("vms", "vms/marked", "volumes", "volumes/marked", "users", "users/marked", "vms/marked/edit"):
            b.go(address)
            check()
        self.assertEqual((b.value("description"), b.value("labels.0.value")), (MARKUP, MARKUP))
        b.fill("description", "plain")
        b.click("Preview changes")
        check(".diff")
        b.fill("description", MARKUP)
        b.go("vms/" + urllib.parse.quote(MARKUP))
        check()

    def test_viewer_sees_no_controls(self):
        b = self.b
        self.define("watched")
        pages = [("vms", "watched", {"Create VM", "Create"}),
                 ("vms/watched", "Disks", {"Start", "More", "Console", "Edit"}),
                 ("vms/watched/hardware", "Processors", {"Edit", "Insert", "Add disk", "Detach", "Add NIC"}),
                 ("vms/watched/firewall", "Inbound", {"Add inbound rule"}),
                 ("projects", "Projects", {"Users"}),
                 ("volumes", "watched.root", {"Create volume"}),
                 ("volumes/watched.root", "Used by", {"Verify", "Edit"}),
                 ("nodes", "Profile lan", {"Add node", "Change profile"}),
                 ("nodes/n1", "Details", {"Drain", "Evacuate and remove"}),
                 ("networks", "lan", {"Create network"}),
                 ("images", "Disk images", {"Upload image", "Download from URL"}),
                 ("secrets", "Secrets", {"Create secret"})]
        for user in ("anna", "vera"):
            self.log_in(user)
            for address, text, controls in pages:
                b.go(address)
                b.shows(text, "main")
                if user == "anna":
                    b.wait(lambda: controls <= set(b.texts("button, a")), "an admin sees %s" % controls)
                else:
                    self.assertEqual(controls & set(b.texts("button, a")), set())
        b.go("vms/watched/edit")
        b.shows("memory: 128MiB", "pre")

    def test_an_auditor_reads_the_trail_and_sees_no_controls(self):
        b = self.b
        self.add_user("ida", "auditor")
        self.c.command(1, "cert", "issue", "laptop", "--output", self.c.root + "/laptop")
        self.log_in("ida")
        for address, text in (("audit", "role: auditor"), ("audit", "web-session/"), ("access", "laptop"),
                              ("certificates", "laptop"), ("users", "vera"), ("audit-policies", "Audit polic")):
            b.go(address)
            b.shows(text, "main")
            self.assertEqual([label for label in b.texts("button, a")
                              if label.startswith(("Create", "Add", "Revoke", "Rotate", "Grant"))], [], address)

    def test_phone_keyboard_and_dark_mode(self):
        b, name = self.b, "a-vm-with-a-rather-long-name-for-a-phone"
        self.define(name, "description: %s\n" % ("unbroken" * 20))
        self.log_in()
        b.press("/")
        b.wait(lambda: b.find("[role=combobox]"), "the search").send_keys("rather")
        b.shows(name, "[role=option][aria-selected=true]")
        b.press(Keys.ENTER)
        b.shows(name, "h1")
        b.resize(browser.PHONE)
        for address, text in {"": "Recent events", "vms": name, "vms/" + name: "Disks", "vms/%s/edit" % name: "Memory",
                              "vms/_new": "Memory", "nodes": "n1", "nodes/n1": "Details", "volumes": name,
                              "vms/%s/hardware" % name: "Processors", "events": name}.items():
            b.go(address)
            b.shows(text, "main")
            self.assertEqual(b.overflow(), 0, address)
            self.assertEqual(b.script("""return [...document.querySelectorAll('input, select, textarea, button, a')]
                .filter(e => !e.labels?.length && !e.ariaLabel && !e.textContent.trim()).map(e => e.outerHTML)"""), [])
        b.click("Menu")
        b.navigate("Storage")
        b.shows("Volumes", "h1")
        b.click(selector=".account > button")
        for theme, is_dark in (("Dark", True), ("Light", False)):
            b.click(theme)
            colour = b.script("return getComputedStyle(document.body).backgroundColor")
            self.assertEqual(int(re.search(r"\d+", colour).group()) < 128, is_dark)
        b.press(Keys.ESCAPE)
        self.assertIsNone(b.find(".items"))


if __name__ == "__main__":
    harness.main()
