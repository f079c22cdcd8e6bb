# SPDX-License-Identifier: Apache-2.0
"""The tasks of test_tasks.py that change and operate existing objects, without a running guest."""
import os
import signal
import subprocess

import fleets
import harness
import test_ui

SHARED_HOST = "127.0.0.100"


class OperationTasks:
    def open_vm(self, name, tab, **fields):
        self.provide_vm(name, **fields)
        self.b.navigate("VMs")
        self.b.click(name)
        self.b.click(tab)

    def rules_of(self, vm):
        return [(rule.get("from") or "to " + rule["to"], *(item["port"] for item in rule.get("ports", [])))
                for rule in self.spec_of("vms/" + vm).get("firewall", [])]

    def test_add_a_network_and_a_nic(self):
        b = self.b
        b.click("Create")
        b.click("Create network")
        self.proceed(type="managed", name="back", subnet="10.9.0.0/24")
        self.finish_task("Create network")
        self.addCleanup(self.c.command, 1, "network", "rm", "back")
        self.open_vm("wired", "Hardware")
        b.click("Add NIC")
        b.submit("Add", network="back")
        b.shows("NIC 1 back · 10.9.0.", "main")
        b.shows(self.api.ok("GET", "/v1/vms/wired")["status"]["macs"][0], "main")
        b.click("Edit NIC 1")
        b.fill("network", "lan")  # unusable with loopback addresses
        b.shows("cannot start on or fail over to n1, n2, n3", "dialog")
        b.submit("Save")
        self.assertEqual([(nic["network"], nic.get("address")) for nic in self.spec_of("vms/wired")["networks"]],
                         [("lan", None)])
        b.shows("NIC 1 lan", "main")

        def edit(**fields):
            b.submit("Save", **fields)
            nic, = self.spec_of("vms/wired")["networks"]
            return nic.get("prefix"), nic.get("gateway"), nic.get("dns")
        b.click("Edit NIC 1")
        b.fill("address", "192.168.1.50/24")
        b.click("Add to DNS")
        edit(gateway="192.168.1.1", **{"dns.0.server": "192.168.1.2"})
        b.click("Edit NIC 1")
        self.assertEqual(edit(address="192.168.1.51/25"), (25, "192.168.1.1", [{"server": "192.168.1.2"}]))
        b.click("Edit NIC 1")
        self.assertFalse(any(edit(network="back")))
        b.click("Remove NIC 1")
        b.submit("Remove")
        b.shows("The VM has no NIC", "main")

    def test_edit_a_firewall(self):
        b = self.b
        self.open_vm("walled", "Firewall", networks=["lan"])
        b.click("Add inbound rule")
        b.fill("ports", "ssh")
        b.click("Add")
        b.shows("invalid port", "[name=ports][aria-invalid] + .fault")
        b.fill("ports", "22, 443")
        b.click("Add", "dialog button")
        b.shows("blocks all other inbound connections", "dialog")
        b.submit("Apply")
        b.click("Add outbound rule")
        b.fill("to", "10.0.0.53")
        b.fill("ports", "53/udp")
        b.click("Add", "dialog button")
        b.shows("blocks all other outbound connections", "dialog")
        b.submit("Apply")
        b.click("Edit inbound rule 1")
        b.submit("Save", **{"from": "10.0.0.0/24"})
        b.shows("10.0.0.0/24 22, 443", "main")
        self.assertCountEqual(self.rules_of("walled"), [("10.0.0.0/24", "22", "443"), ("to 10.0.0.53", "53/udp")])
        for direction in ("inbound", "outbound"):
            b.click("Remove %s rule 1" % direction)
            b.shows("allows all %s connections" % direction, "dialog")
            b.submit("Remove")
            b.shows("All %s connections are allowed" % direction, "main")
        self.assertEqual(self.rules_of("walled"), [])

    def test_two_people_edit_one_vm(self):
        b = self.b
        ssh, https = {"from": "any", "ports": ["22"]}, {"from": "any", "ports": ["443"]}

        def colleague(**fields):
            self.api.ok("PUT", "/v1/vms/shared", {**self.spec_of("vms/shared"), **fields})
        self.open_vm("shared", "Definition", networks=["lan"], firewall=[ssh, https], labels={"a": "1", "b": "2"})
        b.click("Remove a")
        b.click("Advanced settings")
        b.click("Remove item 1 of firewall")
        for name, text in {"disks.0.size": "8MiB", "vcpus": "2"}.items():
            b.fill(name, text)
        b.click("Preview changes")
        b.shows("vcpus 1 2", ".diff")
        colleague(vcpus=3, firewall=[ssh, {"to": "any"}], labels={"a": "1"},
                  disks=self.spec_of("vms/shared")["disks"] + [{"name": "data", "size": "4MiB"}])
        b.click("Apply")
        b.click("Keep my edits and preview")
        for field in ("vcpus", "firewall", "labels"):
            b.shows(field, ".editor > .note")
        b.click("Apply")
        b.shows("vCPUs 3", ".facts")
        self.assertEqual([(disk["name"], disk["size"] >> 20) for disk in self.spec_of("vms/shared")["disks"]],
                         [("root", 8), ("data", 4)])
        self.assertEqual(self.rules_of("shared"), [("any", "22"), ("to any",)])

        b.click("Firewall")
        b.shows("any all", "main")
        b.click("Edit inbound rule 1")
        colleague(firewall=[ssh])
        b.fill("ports", "80")
        b.click("Save")
        b.shows("Someone else has changed firewall of shared", "dialog [role=alert]")
        b.click("Cancel")
        b.click("Add inbound rule")
        colleague(vcpus=1)
        b.submit("Add", ports="80")
        self.assertEqual(self.rules_of("shared"), [("any", "22"), ("any", "80")])
        self.assertEqual(self.spec_of("vms/shared")["vcpus"], 1)

    def test_a_namesake_is_left_alone(self):
        b = self.b

        def is_refused(path, *buttons):
            spec = self.spec_of(path)
            self.remove_object(spec["kind"], spec["name"])
            self.api.ok("PUT", "/v1/" + path, spec)
            for button in buttons:
                b.click(button)
            b.shows("was deleted and created again", "[role=alert]")
            self.assertEqual(self.spec_of(path), spec)
        self.open_vm("reborn", "Hardware", disks=[])
        b.click("Edit memory")
        b.fill("memory", "96MiB")
        is_refused("vms/reborn", "Save")
        b.click("Cancel")
        b.click("Definition")
        b.fill("description", "for the old one")
        is_refused("vms/reborn", "Preview changes", "Keep my edits and preview")
        b.fill("description", "")
        b.click("Summary")
        b.choose("More", "Delete")
        is_refused("vms/reborn", "Delete")

        self.api.ok("POST", "/v1/volumes", {"name": "reborn", "size": "4MiB"})
        self.remove_later("volume reborn")
        b.go("volumes/reborn")
        b.click("Delete")
        b.fill("confirmation", "reborn")
        b.shows("reborn", "dialog .note")
        is_refused("volumes/reborn", "Delete")
        b.click("Cancel")

    def test_snapshot_roll_back_and_clone(self):
        b, c = self.b, self.c
        self.addCleanup(c.command, 1, "backup", "rm", "saved", "--target", "builtin", "--yes")
        self.open_vm("saved", "Snapshots and backups")
        b.click("Create snapshot")
        b.submit("Create snapshot", name="golden")
        b.click("Roll back golden")
        b.submit("Roll back")
        b.shows("Rollback saved succeeded", "[data-jobs]")
        b.shows("before-rollback-", "[data-points]")
        b.record_toasts()
        b.choose("More", "Clone")
        b.submit("Clone", name="twin")
        b.wait(lambda: "Cloning saved as twin succeeded" in "".join(b.toasts()), "the clone is complete")
        self.addCleanup(self.discard_vm, "twin")
        self.assertNotEqual(c.vm(1, "twin")["uuid"], c.vm(1, "saved")["uuid"])

    def test_drain_a_node(self):
        b = self.b
        b.click("n3")
        b.click("Drain")
        b.submit("Drain")
        b.shows("draining", ".heading")
        b.navigate("Overview")
        b.click("Undrain", "[data-code=node-drained] button")
        self.c.wait_formed()

    def test_bulk_actions(self):
        b, names = self.b, ("bulk-1", "bulk-2", "bystander")
        for name in names:
            self.provide_vm(name, memory="4TiB")  # no guest starts
        b.navigate("VMs")
        b.click(selector="[aria-label='Select bulk-1']")
        b.click(selector="[aria-label='Select bulk-2']")
        b.click("Start")
        b.shows("bulk-2 waiting", "table")
        self.assertEqual([self.c.vm(1, name)["want"] for name in names], ["running", "running", "stopped"])
        b.choose("Power", "Force off")
        b.shows("bulk-1 bulk-2", "dialog")
        b.submit("Force off")
        self.assertEqual({self.c.vm(1, name)["want"] for name in names}, {"stopped"})

    def test_find_why_a_vm_is_down(self):
        b = self.b
        self.provide_vm("giant", memory="4TiB")
        self.c.command(1, "vm", "start", "giant")
        b.shows("memory", "[data-code=vm-not-running]")
        self.assertNotIn("kedge ", b.text("[data-code=vm-not-running]"))
        b.click("Change hardware")
        b.click("Edit memory")
        b.submit("Save", memory="64MiB")
        b.shows("running on", ".heading")

    def test_new_image_for_a_vm_set(self):
        b = self.b
        for image in ("release-1", "release-2"):
            self.provide_image(image)
        self.api.ok("POST", "/v1/vm-sets", {"name": "pool", "count": 0, "template": {
            "memory": "64MiB", "networks": [], "disks": [{"name": "root", "size": "4MiB", "image": "release-1"}]}})
        self.addCleanup(self.c.command, 1, "vm-set", "rm", "pool")
        b.navigate("VMs", "VM sets", "pool")
        b.click("Change image")
        b.submit("Save", image="release-2")
        b.shows("Image release-2", ".facts")
        b.click("Edit")
        b.fill("template.disks.0.image", "release-1")
        b.click("Advanced settings")
        b.click(selector="summary:has([id='help-template.cloud-init'])")
        b.fill("template.cloud-init.user-data", "#cloud-config\n")
        self.apply("release-1")
        template = self.spec_of("vm-sets/pool")["template"]
        self.assertEqual((template["disks"][0]["image"], template["cloud-init"]["user-data"]), ("release-1", "(kept)"))

    def test_look_into_a_site_from_the_hub(self):
        b, c = self.b, self.c
        site = self.enterContext(harness.NoGuests(1, name="Tasks-site"))
        site.apply(1, "{kind: vm, name: remote, memory: 64MiB, run: false, networks: []}")
        self.assertNotIn("Fleet", b.text(".sidebar"))
        b.click("Create")
        b.click("Add site")
        b.fill("name", "shop")
        b.click("Create token")
        token = b.wait(lambda: b.text(".secret code"), "the token")
        self.addCleanup(c.command, 1, "fleet-site", "rm", "shop")
        b.click("Done")
        c.wait_for(lambda: "shop" in fleets.sites(c), 30, "the hub expects the site")
        site.command(1, "fleet", "enrol", "--role", "operator", "-", text=token, timeout=90)

        b.navigate("Fleet", "Open site shop")
        b.shows("You are at the site shop as operator", ".banner")
        b.navigate("VMs", "remote", "Hardware")
        b.click("Edit memory")
        b.submit("Save", memory="96MiB")
        b.shows("Memory 96 MiB", "main")
        self.assertEqual((site.vm(1, "remote")["memory_bytes"], c.vm(1, "remote")), (96 << 20, None))
        b.navigate("Nodes", "n1")
        b.shows(site.node(1).listen, "main")
        self.assertIsNone(b.find("button", "Drain"))
        site.kill_node(1)
        b.shows("Connection to shop lost", "[data-problem=connection]")
        b.driver.refresh()
        b.shows("Not connected", "h1")
        b.click("Back to the hub")
        b.shows("offline", "main table")

    def lend_address(self, i):
        """Forwards a shared address to node @i, as a proxy would. Returns a function that withdraws it."""
        relay = subprocess.Popen(["socat", "TCP-LISTEN:%d,bind=%s,reuseaddr,fork" % (self.c.port, SHARED_HOST),
                                  "TCP:" + self.c.node(i).listen], stderr=subprocess.DEVNULL, start_new_session=True)

        def withdraw():
            if relay.returncode is None:
                os.killpg(relay.pid, signal.SIGKILL)
                relay.wait()
        self.addCleanup(withdraw)
        return withdraw

    def test_the_node_of_the_page_dies(self):
        b = self.b
        self.provide_vm("drafted")
        withdraw = self.lend_address(2)
        b.open("https://%s:%d/#/vms/drafted/edit" % (SHARED_HOST, self.c.port))
        b.log_in("anna", test_ui.PASSWORD)
        b.fill("description", "my draft")
        self.power_off(2)
        b.shows("Connection to n2 lost", "[data-problem=connection]")
        self.assertEqual(b.find(".banner a", "n3").get_property("href"), self.url(3) + "#/vms/drafted/edit")
        withdraw()
        self.lend_address(1)
        b.log_in("anna", test_ui.PASSWORD)
        b.shows("Node n2 is down", ".brand")
        self.apply("my draft")
        self.assertEqual(self.spec_of("vms/drafted")["description"], "my draft")

        self.power_off(3)
        b.shows("n1 has no quorum", "[data-problem=quorum]")
        self.assertFalse(b.find("button", "Start").is_enabled())
        self.power_on()
        b.wait(lambda: not b.find("[data-problem]"), "the quorum returns")
