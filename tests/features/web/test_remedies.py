#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An error names the request that removes its cause, and each client offers that request in its own form."""
import json
import pathlib
import re
import unittest

import harness
import stand_ins
import test_ui
import web

# Makes the page's applies need a consent, as the server's reply would, and records the consents that were sent.
NEEDS_CONSENT = """
const real = window.fetch, error = {symbol: 'conflict', text: 'it needs a consent, or --unmount',
                                    cause: 'it needs a consent', remedy: {params: {unmount: true}}};
window.consents = [];
window.fetch = (url, options) => {
    if (!url.endsWith('/resource.apply')) return real(url, options);
    const {unmount} = JSON.parse(options.body);
    window.consents.push(!!unmount);
    return unmount ? real(url, options) : Promise.resolve(new Response(JSON.stringify({error}), {status: 409}));
};
"""


class Errors(unittest.TestCase):
    def test_each_remedy_in_the_source_names_a_method(self):
        sources = [path.read_text("utf-8") for top in ("agent", "features", "store")
                   for path in pathlib.Path(harness.ROOT, top).rglob("*.c")]
        calls = [call for text in sources for call in re.findall(r"(?:err|store)_suggest\([^;]*", text)]
        named = {method for call in calls for method in re.findall(r'"([a-z_-]+\.[a-z_]+)",', call)}
        with harness.NoGuests(1, name="remedies") as c:
            methods = {m["name"] for m in web.client(c).ok("POST", "/v1/rpc/api.describe")["methods"]}
        self.assertIn("vm.start", named)
        self.assertEqual(named - methods, set())

    def test_the_remedy_works_and_is_the_same_for_all_clients(self):
        with stand_ins.Cluster(1, name="remedies") as c:
            admin = web.client(c)
            admin.ok("POST", "/v1/vms", stand_ins.vm("web", run=False))
            error = admin.request("POST", "/v1/vms/web/restart").json["error"]
            self.assertEqual((error["cause"], error["remedy"]),
                             ("VM 'web' is stopped", {"method": "vm.start", "params": {"name": "web"}}))
            self.assertEqual(error["text"], error["cause"] + "; start it with `kedge vm start web`")
            printed = c.command(1, "--json-errors", "vm", "restart", "web", check=False).stderr
            self.assertEqual(json.loads(printed)["error"], error)
            admin.ok("POST", "/v1/rpc/" + error["remedy"]["method"], error["remedy"]["params"])
            admin.ok("POST", "/v1/vms/web/restart")


class Buttons(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls):
        return stand_ins.Cluster(1, name=cls.__name__)

    def test_a_dialog_offers_the_remedy_instead_of_a_command(self):
        b = self.b
        self.c.apply(1, self.c.vm_yaml("web", run=False) + "volume-slots: 1\n")
        self.c.apply(1, "{kind: volume, name: spare, size: 1MiB}")
        self.c.command(1, "vm", "isolate", "web")
        self.log_in()
        b.go("volumes/spare")
        b.click("Attach")
        b.fill("vm", "web")
        b.click("Attach", "dialog button")
        b.shows("is isolated", "dialog .note.bad")
        self.assertNotIn("kedge ", b.text("dialog .note.bad"))
        b.click("Reconnect", "dialog .note.bad button")
        b.shows("The isolation ends", "dialog")
        b.submit("Reconnect")
        self.until(lambda: not self.c.vm(1, "web").get("isolated"), "web is reconnected")

    def test_proceed_anyway_gives_the_consent(self):
        b, c = self.b, self.c
        c.apply(1, stand_ins.text_of(stand_ins.vm("lonely")))
        self.until(lambda: c.vm(1, "lonely")["state"] == "running", "lonely runs")
        self.log_in()
        b.go("nodes/n1")
        b.click("Drain", "main button")
        b.shows("lonely", "dialog .note.warn")
        b.click("Drain", "dialog button")
        b.shows("no other node can run lonely", "dialog .note.bad")
        self.assertNotIn("--force", b.text("dialog"))
        self.assertEqual(c.status()["nodes"][0]["state"], "up")
        self.addCleanup(c.command, 1, "node", "undrain", "n1")
        b.submit("Proceed anyway")
        self.until(lambda: c.status()["nodes"][0]["state"] == "draining", "n1 is draining")

    def test_a_wizard_asks_once_for_its_plan_and_its_change(self):
        b = self.b
        self.log_in()
        b.go("users")
        b.script(NEEDS_CONSENT)
        b.click("Add user", "main button")
        for name, text in ("name", "olga"), ("password", "tea for two"), ("repeated", "tea for two"):
            b.fill(name, text)
        b.click("Next")
        b.shows("needs a consent", ".wizard-failure")
        self.assertNotIn("--unmount", b.text(".wizard-failure"))
        b.click("Proceed anyway")
        b.shows("Create user olga", ".wizard-plan")
        b.click("Add user", ".wizard button.primary")
        self.until(lambda: "olga" in self.c.command(1, "user", "ls").stdout, "olga exists")
        self.assertEqual(b.script("return window.consents"), [False, True, True])

    def test_a_consent_lasts_from_the_preview_to_the_change_but_not_through_an_edit(self):
        b, c, consent = self.b, self.c, "Set the old disks aside"

        def text(description):
            return stand_ins.text_of(stand_ins.vm("again", run=False, cdrom=["none"], description=description))

        def volume_ids():
            return {volume["name"]: volume["id"] for volume in c.status()["volumes"]}

        def assert_refused():
            b.wait(lambda: b.find(".editor button.primary:enabled", "Preview changes") and b.find("button", consent),
                   "the consent is asked for")
            self.assertFalse(b.find(".review"))

        c.apply(1, text("old"))
        old = volume_ids()["again.root"]
        c.command(1, "vm", "rm", "again")
        self.until(lambda: not [vm for vm in c.status()["vms"] if vm["name"] == "again"], "again is deleted")
        self.log_in()
        b.go("apply")
        b.fill("yaml", text("first"))
        b.click("Preview changes")
        assert_refused()
        b.fill("yaml", text("edited before the consent"))
        b.click(consent)
        assert_refused()
        b.click(consent)
        b.shows("Create VM again", ".review")
        b.fill("yaml", text("edited after the consent"))
        b.click("Preview changes")
        assert_refused()
        b.click(consent)
        b.click("Apply", ".editor button")
        self.until(lambda: c.vm(1, "again")["description"] == "edited after the consent", "again exists")
        self.assertNotEqual(volume_ids()["again.root"], old)
        self.assertIn(old, volume_ids().values())


if __name__ == "__main__":
    harness.main()
