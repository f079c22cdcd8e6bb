#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Follows every link of the web UI while the site is in trouble, at the width of a desktop and of a phone.

No page may show a green state without evidence, an empty list that was not empty while all was well, content that is
cut off, a raw time or ID, or a remedy that is only a command."""
import json
import os
import pathlib
import re
import uuid

import browser
import harness
import stand_ins
import ui_site

# These repeat other pages, or need a guest.
SKIPPED = re.compile(r"^(console|granted)/|/(screen|console|log|edit)$"
                     r"|^(events|availability)/|^(?!vm-sets|load-b).*/_new")
SOME_PAGES = ["", "nodes/n3", "networks", "backup-targets"]
UNLINKED = ["fleet", "users", "notifications", "audit", "access", "certificates", "power"]
BROKEN = ["nas", "hook", "graphs"]
# They only change what a page shows.
NO_ACTIONS = {"Latest", "Last night", "Refresh"}
# They are repaired on a node's console, where the web UI may be unusable.
NEED_A_SHELL = {"no-quorum"}

FAIL_REQUESTS = """const real = window.fetch, error = {symbol: 'internal', text: 'the disk is on fire'};
window.fetch = (url, options) => /^.v1.(?!session|schema)/.test(url)
    ? Promise.resolve(new Response(JSON.stringify({error}), {status: 500})) : real(url, options);"""
# Replaces the alerts in the status, and adds a node, a VM and a volume to which they can refer.
INJECT_ALERTS = """const parse = JSON.parse, alerts = %s;
JSON.parse = text => {
    const value = parse(text), status = value?.status;
    if (!status?.alerts) return value;
    status.alerts = alerts;
    status.nodes.push(...['up', 'down', 'draining'].map(state => ({...status.nodes[0], name: 'any', state})));
    status.vms.push({...status.vms[0], name: 'any'});
    status.volumes.push({...status.volumes[0], name: 'any',
                         replicas: [{node: 'n1', state: 'in-sync', primary: true},
                                    {node: 'n2', state: 'stale', kept: true}]});
    return value;
};"""


class Site(ui_site.SiteCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        c, nic = cls.cluster, [{"network": "lan"}]
        cls.add_user("vera", "viewer")
        cls.add_image("setup.iso")
        cls.directory = cls.add_target("nas")
        cls.define(
            stand_ins.vm("web", networks=nic, cdrom=["setup.iso"], description="the shop's web site and its database"),
            {"kind": "vm-set", "name": "pool", "count": 1, "min-ready": "1s",
             "template": stand_ins.template(networks=[{"network": "back"}])},
            {"kind": "load-balancer", "name": "front", "address": "10.77.0.80", "ports": [80],
             "match-labels": {"vm-set": "pool"}, "backend-network": "back", "check": {"type": "none"}},
            {"kind": "network", "name": "back", "managed": True},
            {"kind": "backup-policy", "name": "nightly", "target": "nas"},
            {"kind": "recovery-plan", "name": "plan", "target": "nas", "peer": str(uuid.uuid4()), "vms": ["web"]},
            {"kind": "policy", "name": "small", "conditions": [{"field": "spec.vcpus", "at-most": "1"}]},
            {"kind": "secret", "name": "password", "value": "x"})
        c.wait_for(lambda: any(row["vm"] == "web" and row["points"] for row in c.kedge(1, "backup", "ls")["backups"]),
                   90, "web is backed up")

    def settle(self, address):
        self.b.go(address)
        self.b.wait(lambda: "Loading…" not in self.b.text("main"), address + " loads")

    def pages(self):
        """Opens each page that a link leads to, and yields its address. One object stands for its kind."""
        waiting, kinds = ["", "vms/web", "nodes/n3", *UNLINKED], set()
        while waiting:
            address = waiting.pop(0)
            section, name, *rest = (address + "/").split("/")
            kind = (section, name if name in ("", "_new", "lan") else "*", *rest)
            if kind not in kinds and not SKIPPED.search(address):
                kinds.add(kind)
                self.settle(address)
                waiting += self.check("links")
                yield address

    def faults_of_page(self, dead):
        faults = self.check("greenStates", dead) if dead != [] else []
        faults += self.check("rawValues") + self.check("cutOff")
        self.b.resize(ui_site.PHONE)
        self.b.script("dispatchEvent(new Event('resize'))")
        faults += ["on a phone, " + text for text in self.check("cutOff")]
        self.b.resize(browser.DESKTOP)
        return faults

    def inspect(self, condition, usual, dead, has_remedies=True):
        """@usual has the pages, each with its empty lists. @dead is as for greenStates() in page_checks.js."""
        faults = []
        for address, empty in usual.items():
            self.settle(address)
            found = self.faults_of_page([] if dead and address == "certificates" else dead)  # they stay valid
            found += ["empty: " + text for text in self.check("emptyLists") if text not in empty]
            found += ["only a command: " + code for code in self.check("bareCommands", "")
                      if has_remedies and address == "" and code not in NEED_A_SHELL]
            faults += ["%s, #/%s: %s" % (condition, address, text) for text in found]
        return faults

    def break_targets_and_receivers(self):
        c = self.c
        os.rename(self.directory, self.directory + ".moved")
        self.define({"kind": "notification", "name": "hook", "url": "http://" + ui_site.CLOSED_PORT},
                    {"kind": "metrics-target", "name": "graphs", "url": "http://" + ui_site.CLOSED_PORT})
        c.command(1, "backup-target", "test", "nas", check=False)
        for kind, name in zip(("backup-targets", "notifications", "metrics-targets"), BROKEN, strict=True):
            self.until(lambda kind=kind, name=name: self.api.ok("GET", "/v1/%s/%s" % (kind, name))["health"]["state"]
                       == "failed", name + " fails")

    def inspect_failures(self, addresses):
        b, usual, faults = self.b, {}, []
        self.start_afresh()
        for address in addresses:
            self.settle(address)
            usual[address] = self.check("emptyLists") + ["No VMs."] * address.startswith("nodes/")
            faults += ["all is well, #/%s: %s" % (address, text) for text in self.faults_of_page([])]

        b.driver.refresh()
        b.script(FAIL_REQUESTS)
        b.shows("anna", ".account")
        faults += self.inspect("requests fail", usual, [], has_remedies=False)

        self.start_afresh("vera")
        faults += self.inspect("as a viewer", usual, [], has_remedies=False)

        self.break_targets_and_receivers()
        usual.update({"notifications/hook": [], "metrics-targets/graphs": []})
        self.c.kill_node(3)
        self.start_afresh()
        b.shows("Node n3 is down", ".topbar")
        faults += self.inspect("n3 and the targets are down", usual, ["n3", *BROKEN])
        for address, text in (("networks", "2 of 3 nodes"), ("nodes/n3", "what it reported until"),
                              ("backup-targets", "failing"), ("notifications", "failing"),
                              ("vms/web/backups", "could not be loaded")):
            b.go(address)
            b.shows(text, "main")

        self.c.kill_node(2)
        b.shows("no quorum", ".banner")
        faults += self.inspect("no quorum", usual, None)
        b.go("load-balancers")
        b.shows("front unknown unknown unknown unknown", "main")

        self.c.kill_node(1)
        b.shows("Connection to n1 lost", ".banner")
        for address in SOME_PAGES:
            b.go(address)
            faults += ["no connection, #/%s: %s" % (address, text) for text in self.check("greenStates", None)]
        self.assertFalse(faults, "\n" + "\n".join(faults))


class SomePages(Site):
    def test_pages_in_trouble(self):
        self.inspect_failures(SOME_PAGES)


class AllPages(Site):
    slow = True

    def test_the_checks_can_fail(self):
        self.start_afresh()
        self.b.script("""document.querySelector('main').insertAdjacentHTML('beforeend', `<p class=empty>No luck.</p>
            <table><tr><td>n9<td>2026-01-01T00:00:00Z<td><span class="state good">up</span></table>
            <div class=scroll><table><tr><td><nobr>${'wide'.repeat(200)}</nobr></table></div>
            <p class=remedy>run kedge repair</p>`)""")
        for name, args, text in (("emptyLists", [], "No luck."), ("greenStates", [["n9"]], "green: n9"),
                                 ("rawValues", [], "raw: 01T"), ("cutOff", [], "cut off: DIV wide"),
                                 ("bareCommands", [""], "run kedge repair")):
            self.assertIn(text, " ".join(self.check(name, *args)))

    def test_every_alert_has_a_control(self):
        """The link to its object suffices only if the remedy is about that object."""
        rows = re.findall(r"(?m)^\| `([a-z-]+)` \| \w+ \| .* \| (.*) \|$",
                          pathlib.Path(harness.ROOT, "docs/reference/alerts.md").read_text(encoding="utf-8"))
        alerts = [{"code": code, "severity": "warning", "object": "any", "text": code, "since": None,
                   "remedy": remedy.replace("NAME", "any")} for code, remedy in rows]
        self.assertGreater(len(alerts), 100)
        script = self.b.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument",
                                               {"source": INJECT_ALERTS % json.dumps(alerts)})
        self.addCleanup(self.b.driver.execute_cdp_cmd, "Page.removeScriptToEvaluateOnNewDocument", script)
        self.start_afresh()
        self.b.shows("vm-not-running", ".alerts")
        of_objects = {code for code, remedy in rows if "NAME" in remedy}
        bare = set(self.check("bareCommands", "")) | set(self.check("bareCommands", "Open any")) - of_objects
        self.assertEqual(bare, NEED_A_SHELL)

    def test_every_failed_requirement_has_a_control(self):
        self.start_afresh()
        self.b.go("compliance")
        self.b.click("Assess this site")
        self.b.shows("the site has no audit target", "main")
        self.assertEqual(self.check("bareCommands", "") + self.faults_of_page([]), [])

    def test_with_every_page(self):
        """It is the last case, and leaves the site without a quorum."""
        self.start_afresh()
        actions = {address: set(self.check("actions")) - NO_ACTIONS for address in self.pages()}
        self.assertGreater(len(actions), 80)
        self.check("search", "loads the objects")
        missing = []
        for address, labels in actions.items():
            name = (address + "/").split("/")[1]
            for label in labels if address.count("/") < 2 else ():
                found = self.check("search", label + " " + name) + self.check("search", label)
                missing += [] if {label, label + ": " + name} & set(found) else ["#/%s: %s" % (address, label)]
        with self.subTest("the search finds every action"):
            self.assertEqual(missing, [])
        self.inspect_failures(actions)


if __name__ == "__main__":
    harness.main()
