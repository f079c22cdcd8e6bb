#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A dialog of the web UI shows what the server will do, offers only what can work, and keeps what was typed."""
from selenium.webdriver.common.keys import Keys

import harness
import stand_ins
import ui_site
import web

LAN = [{"network": "lan"}]


class Dialogs(ui_site.SiteCase):
    slow = True

    def setUp(self):
        super().setUp()
        self.log_in()

    def spec(self, path):
        return self.api.ok("GET", "/v1/" + path)["spec"]

    def run_vm(self, name, **fields):
        self.define(stand_ins.vm(name, **fields))
        self.addCleanup(self.c.command, 1, "vm", "kill", name)
        self.until(lambda: self.c.vm(1, name)["state"] == "running", name + " runs")
        return self.c.vm(1, name)["node"]

    def begin(self, address, label):
        self.b.go(address)
        self.b.click(label, "main :is(button, a)")

    def is_refused_at(self, field, text):
        self.b.shows(text, "[name='%s'][aria-invalid] + .fault" % field)

    def test_a_set_with_a_load_balancer(self):
        b = self.b
        self.add_image("system")
        self.define({"kind": "network", "name": "back", "managed": True})  # a stand-in gets no address by DHCP
        b.go("vm-sets/_new")
        b.click("Add to networks")
        for name, text in {"name": "shop", "count": "2", "template.memory": "32MiB", "template.disks.0.size": "1MiB",
                           "template.disks.0.image": "system", "template.networks.0.network": "back"}.items():
            b.fill(name, text)
        self.apply("Create VM set shop")
        b.click("Create load balancer", "main a")
        b.wait(lambda: (b.value("set"), b.value("backend-network")) == ("shop", "back"), "the set is chosen")
        self.assertEqual(b.texts(":is(label, legend):has(.required)"),
                         ["Name *", "Address *", "Match labels *", "Ports *", "Port *"])
        for name, text in {"name": "front", "address": "10.78.0.80", "ports.0.port": "80"}.items():
            b.fill(name, text)
        b.click("Preview changes")
        b.shows("outside the nodes' subnets, such as 10.77.0.0/24", "[name=address] + .fault")
        b.fill("address", "10.77.0.80")
        b.click(selector="details:has([name='check.type']) > summary")
        b.fill("check.type", "none")  # a stand-in serves nothing
        self.apply("Create load balancer front")
        b.go("load-balancers")
        b.wait(lambda: b.find(".state.good", "ready") and b.texts("[data-label=Up]") == ["2"], "both are served")

    def test_a_set_boots_a_kernel_of_the_nodes(self):
        template = stand_ins.template(boot={"kernel": "/bin/true"})
        document = {"kind": "vm-set", "name": "direct", "count": 1, "template": template}
        refusal = web.client(self.c, role="operator").request("POST", "/v1/vm-sets", document)
        self.assertEqual((refusal.status, refusal.error["field"]), (403, "template.boot.kernel"))
        self.api.ok("POST", "/v1/vm-sets", document)

        def outcome():
            status = self.api.ok("GET", "/v1/vm-sets/direct")["status"]
            return (status["members"] or status["error"]) and status
        status = self.until(outcome, "the set has acted")
        self.assertIsNone(status["error"])
        member = status["members"][0]
        self.assertEqual(self.c.vm(1, member["name"])["kernel"], "/bin/true")
        self.assertEqual(self.spec("vm-sets/direct")["template"]["boot"]["kernel"], "/bin/true")

    def test_a_pinned_vm(self):
        b = self.b
        node = self.run_vm("pinned", placement={"nodes": ["n2"]})
        self.begin("nodes/" + node, "Drain")
        b.shows("This would be refused", "dialog")
        b.shows("VM pinned is shut down", "dialog")
        b.click("Drain", "dialog button")
        b.shows("Proceed anyway", "dialog [role=alert]")
        b.submit("Cancel")
        self.assertEqual(self.c.vm(1, "pinned")["state"], "running")
        b.go("nodes")
        b.shows("1 VM stops pinned: ", "main")
        self.assertFalse(b.find(".topbar .state.good"))
        b.click("Change placement")
        b.click("Remove item 1 of nodes")
        b.submit("Save")
        self.assertFalse(self.spec("vms/pinned").get("placement", {}).get("nodes"))

    def test_every_action_can_be_previewed(self):
        b = self.b
        self.run_vm("plain")
        self.define({"kind": "volume", "name": "loose", "size": "1MiB"}, stand_ins.vm("left", run=False))
        self.c.command(1, "vm", "rm", "left")
        for address in ("nodes/n3", "vms/plain", "volumes/loose", "volumes/plain.root"):
            b.go(address)
            b.shows(address.split("/")[1], "h1")
            labels = self.check("actions")
            self.assertNotIn("Set aside", labels)
            for label in labels:
                b.script("[...document.querySelectorAll('.heading button')]"
                         ".find(b => b.textContent === arguments[0]).click()", label)
                b.shows("Cancel", "dialog[open]")
                if label in ("Drain", "Reboot", "Shut down", "Restart", "Force off", "Evacuate and remove",
                             "Set replicas aside"):
                    b.wait(lambda: b.texts("dialog .preview"), label + " has its dry run")
                self.assertNotRegex(b.text("dialog[open]"), "parameter|not found|could not be loaded|If fenced", label)
                b.submit("Cancel")
        self.begin("volumes/left.root", "Set aside")
        b.submit("Set aside")
        b.shows("left.root-old1", "h1")

    def test_several_vms_are_previewed(self):
        b = self.b
        self.run_vm("bulk-bound", placement={"nodes": ["n2"]})
        self.run_vm("bulk-free")
        b.go("vms")
        for name in ("bulk-bound", "bulk-free"):
            b.click("Select " + name, "input")
        b.choose("More", "Move")
        b.shows("This would be refused for bulk-bound", "dialog .preview")
        self.assertNotIn("refused for bulk-free", b.text("dialog"))
        b.submit("Cancel")
        b.click("Label", "main button")
        b.fill("name", "not a label")
        b.shows("This would be refused for bulk-free", "dialog .preview")

    def test_a_new_policy_warns_of_a_restored_copy(self):
        c = self.c
        self.add_target("shelf")
        self.define(stand_ins.vm("model", run=False))
        self.until(lambda: c.command(1, "snapshot", "create", "model", "first"), "the snapshot is taken")
        c.command(1, "restore", "model@first", "--as", "replica")
        for vms, expected in ((["model", "replica"], ["replica"]), (["model"], [])):
            plan = self.api.ok("POST", "/v1/backup-policies?dry_run=true",
                               {"kind": "backup-policy", "name": "nightly", "target": "shelf", "vms": vms})
            self.assertEqual([effect["name"] for effect in plan.get("effects", [])
                              if "restored copy" in effect["text"]], expected)

    def test_firewall_rules_in_either_order(self):
        b = self.b
        host, lan = {"from": "10.77.0.9"}, {"from": "10.77.0.0/24", "deny": True}
        for name, first, second in (("one", host, lan), ("other", lan, host)):
            self.define(stand_ins.vm(name, run=False, networks=LAN, firewall=[{"to": "any"}, first]))
            self.begin("vms/%s/firewall" % name, "Add inbound rule")
            b.fill("from", second["from"])
            if second is lan:
                b.click(selector="[name=deny]")
                b.submit("Add")
            else:
                b.click("Add", "dialog button")
                b.shows("blocks all other inbound", "dialog")
                self.assertNotIn("{", b.text("dialog"))
                b.submit("Apply")
            b.shows("1: allow 10.77.0.9 all Edit Remove 2: deny 10.77.0.0/24", "main")
        b.click("Up inbound rule 2")
        b.click("Move", "dialog button")
        b.shows("The rule that denies all traffic from 10.77.0.0/24 would come first", "dialog [role=alert]")
        b.submit("Cancel")
        b.click("Edit inbound rule 1")
        b.click(selector="[name=deny]")
        b.click("Save")
        b.shows("allows all inbound connections that no rule denies", "dialog")

    def test_the_address_of_a_nic(self):
        b = self.b
        self.run_vm("wired", networks=LAN)
        self.begin("vms/wired/hardware", "Add NIC")
        b.fill("address", "10.77.0.60")
        b.fill("network", "lan")
        self.assertEqual(b.value("address"), "10.77.0.60")
        b.submit("Cancel")
        b.click("Edit NIC 1")
        b.fill("address", "10.77.0.61/24")
        b.fill("gateway", "10.77.0.254")
        b.click("Save")
        b.shows("is cut off from lan at once", "dialog")
        b.submit("Apply")
        b.click("Edit NIC 1")
        b.fill("address", "")
        b.click("Save")
        b.wait(lambda: b.find("dialog button", "Apply") or not b.texts("dialog[open]"), "the address may be cleared")

    def test_names_that_are_taken(self):
        b, c = self.b, self.c
        self.define(stand_ins.vm("origin", run=False), stand_ins.vm("gone", run=False))
        c.command(1, "vm", "rm", "gone")
        self.until(lambda: c.command(1, "snapshot", "create", "origin", "first"), "the snapshot is taken")
        self.begin("vms/origin/backups", "Create snapshot")
        b.fill("name", "first")
        b.shows("already exists", "dialog .preview")
        b.click("Create snapshot", "dialog button")
        b.shows("already exists", "dialog [role=alert]")
        b.submit("Cancel")
        b.choose("More", "Clone")
        b.fill("name", "gone")
        b.click("Clone", "dialog button")
        self.is_refused_at("name", "gone.root")
        self.until(lambda: not c.alerts_with("job-failed"), "no failed job remains")

    def test_remedies_lead_to_the_hardware(self):
        b = self.b
        self.add_image("tools.iso")
        self.define(stand_ins.vm("drive", run=False, cdrom=["tools.iso"]),
                    {"kind": "volume", "name": "extra", "size": "1MiB"})
        for address, label, fields, row in (("images", "Delete tools.iso", {}, "Eject"),
                                            ("volumes/extra", "Attach", {"vm": "drive"}, "Volume slots")):
            self.begin(address, label)
            for name, text in fields.items():
                b.fill(name, text)
            b.click(label.split()[0], "dialog button")
            b.shows("drive", "dialog [role=alert]")
            self.assertNotIn("kedge ", b.text("dialog"))
            b.click("Change the hardware of drive")
            b.shows(row, "main")

    def test_a_rollback_after_a_disk_was_removed(self):
        b, c = self.b, self.c
        self.define(stand_ins.vm("shrunk", run=False, disks=[stand_ins.disk("root"), stand_ins.disk("data")]))
        self.until(lambda: c.command(1, "snapshot", "create", "shrunk", "large"), "the snapshot is taken")
        self.define(stand_ins.vm("shrunk", run=False))
        self.begin("vms/shrunk/backups", "Roll back large")
        b.click("Restore a copy")
        b.shows("shrunk is not changed", "dialog")

    def test_passwords_and_the_last_admin(self):
        b = self.b
        self.add_user("otto", "viewer")
        self.begin("users/otto", "Set password")
        self.assertEqual(b.texts("dialog label"), ["Password *", "Confirmation *"])
        b.fill("password", "tea for two")
        b.fill("repeated", "tea for one")
        b.click("Set password", "dialog button")
        b.shows("The passwords differ", "dialog")
        b.submit("Set password", repeated="tea for two")
        self.assertEqual(self.spec("users/otto")["role"], "viewer")
        self.begin("users/anna", "Delete")
        b.click("Delete", "dialog button")
        b.shows("last admin", "dialog [role=alert]")

    def test_a_login_link(self):
        b, link = self.b, web.link(self.c)
        b.open(link.replace(self.c.node(1).listen, self.c.node(3).listen))
        b.shows("another node has issued it")
        b.open(link)
        b.click(selector=".account > button")
        b.shows("Log out", ".account")
        self.assertNotIn("Change password", b.text(".account"))

    def test_only_an_admin_is_offered_a_nodes_silence(self):
        b, c = self.b, self.c
        self.add_user("olga", "operator")
        c.command(1, "node", "drain", "n3")
        self.addCleanup(c.command, 1, "node", "undrain", "n3")
        self.until(lambda: self.api.request("POST", "/v1/rpc/alert.silence", {
            "alert": "node-drained", "object": "n3", "duration_sec": 600, "reason": "a new fan"}).status == 200,
               "it is silenced")
        for user in ("anna", "olga"):
            self.log_in(user)
            b.go("silences")
            b.shows("a new fan", "main")
            self.assertEqual(bool(b.find("button", "Unsilence")), user == "anna")

    def test_a_receiver_is_deleted_with_its_secret(self):
        self.define({"kind": "secret", "name": "hook-login", "value": "x"},
                    {"kind": "notification", "name": "hook", "url": "https://" + ui_site.CLOSED_PORT,
                     "secret": "hook-login"})
        self.begin("notifications/hook", "Delete")
        self.b.shows("Also delete the secret hook-login", "dialog")
        self.b.submit("Delete")
        self.assertEqual(self.api.request("GET", "/v1/secrets/hook-login").status, 404)

    def test_encryption_needs_wireguard(self):
        network = {"kind": "network", "name": "secure", "managed": True}
        self.define({**network, "name": "usual"})
        response = self.api.request("POST", "/v1/networks?dry_run=true", {**network, "encrypt": True})
        if self.spec("networks/usual").get("encrypt"):
            self.assertEqual(response.status, 200)
        else:
            self.assertEqual(response.error["field"], "encrypt")

    def test_the_audit_trail_is_searched_on_the_server(self):
        b = self.b
        self.define(stand_ins.vm("audited", run=False))
        self.start_afresh(i=self.c.leader() % 3 + 1)  # its requests are forwarded
        self.begin("vms/audited/hardware", "Edit memory")
        b.submit("Save", memory="77MiB")
        for i in range(210):
            self.api.request("DELETE", "/v1/secrets/noise%d" % i)
        b.go("audit")
        b.shows("noise209", "main")
        self.assertNotIn("77MiB", b.text("main"))
        b.fill("search", "ANNA audited")
        b.shows("77MiB", "main")
        self.assertEqual(len(b.texts("main tbody tr")), 1, b.text("main tbody"))
        self.assertGreater(b.find("td[data-label=Object]").size["width"], 300)

    def test_the_search_opens_actions(self):
        b = self.b
        for phrase, selector, text in (
                ("drain n2", "dialog h2", "Drain: n2"), ("remove node", "dialog h2", "Remove n1"),
                ("create load balancer", "h1", "Create load balancer"), ("balance", "h1", "Planning"),
                ("create vm set", "h1", "Create VM set"), ("checklist", "main h2", "First steps")):
            b.go("events")
            b.click(selector="button.find")
            b.press(phrase, Keys.ENTER)
            b.shows(text, selector)

    def test_a_second_disk(self):
        b = self.b
        self.add_image("base")
        self.begin("images", "Create VM from base")
        b.click("Next")
        b.click(selector="[name=second]")
        for name, text in {"name": "double", "memory-unit": "MiB", "memory": "32", "disk-unit": "MiB", "disk": "1",
                           "data-unit": "MiB", "data": "2"}.items():
            b.fill(name, text)
        b.click("Next")
        b.click("Next")
        b.submit("Create VM")
        self.assertEqual([(disk["name"], disk["size"]) for disk in self.spec("vms/double")["disks"]],
                         [("root", 1 << 20), ("data", 2 << 20)])
        b.go("")


if __name__ == "__main__":
    harness.main()
