#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A stack of the previous release, through the rollback window. Each refusal names a remedy, which is then used."""
import pathlib
import re
from unittest import mock

import browser
import harness
import previous_release
import stand_ins
import test_previous_release
import web
import wizard_case

COMPOSE = "services: {db: {image: app}}"
DISKS = "disks: [{name: root, size: 1MiB, labels: {compose-stack: shop}}]\n"
LABELS = "labels: {compose-stack: shop, compose-service: db, compose-import: 'true'}\n"
REMEDY = "Until then, use the kedge command of release"


class Window(wizard_case.Wizards, test_previous_release.Upgrade):
    slow = True
    step_needs = (previous_release.STEP,)

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = previous_release.Cluster(3, cls.__name__, on_tmpfs=True)

    def previous(self, *args: str) -> None:
        with mock.patch.object(harness, "BUILD", previous_release.folder()):
            self.c.command(1, *args)

    def start(self) -> None:
        self.c.command(1, "vm", "start", "--label", "compose-stack=shop")
        self.until(lambda: self.c.runs_on("shop-db"), "the service runs")

    def check_refusals(self) -> str:
        """Returns that of the stop. None prompts first, or names a method."""
        path = pathlib.Path(self.c.root, "compose.yaml")
        path.write_text(COMPOSE)
        for args in (["import", str(path), "--name", "shop"], ["node", "remove", "n3"], ["stack", "rm", "shop"],
                     ["stack", "rollback", "shop", "good"], ["stack", "stop", "shop"]):
            done = self.c.refusal(1, *args)
            self.assertRegex(harness.only_error(done), r"^kedge: [\w ]+ requires cluster feature level .*" + REMEDY)
            self.assertEqual(done.stdout, "")
        return str(done.stderr)

    def check_wizard(self) -> None:
        pathlib.Path(self.c.node(1).bin, "ui").symlink_to(harness.BUILD + "/ui")
        web.client(self.c)
        self.b = browser.Browser(self.c)
        try:
            self.b.open(web.link(self.c))
            self.b.shows("shop-db")
            self.begin_task("stacks/shop", "Update")
            self.proceed(compose=COMPOSE)
            self.proceed()
            self.b.shows("wait until the rollback window has ended", "dialog")
        finally:
            self.b.close()

    def test_refusals_and_their_remedies(self) -> None:
        c = self.c
        self.until(c.has_room, "all nodes have reported their disks")
        document = c.vm_yaml("shop-db", extra="networks: []\nshutdown-timeout: 1s\n" + DISKS + LABELS)
        c.apply(1, document)
        self.until(lambda: c.runs_on("shop-db"), "the service runs")
        self.previous("stack", "snapshot", "shop", "good")
        self.check_refusals()
        for node in c.nodes:
            self.upgrade(node.number, "1h")
        c.command(1, *re.findall(r"kedge (vm stop .*)", self.check_refusals())[0].split())
        self.until(lambda: not c.qemus("shop-db"), "the service stops")
        self.check_wizard()
        self.previous("stack", "rollback", "shop", "good")
        self.start()

        guest = c.qemus("shop-db")[0].pid
        for node in c.nodes:
            self.upgrade(node.number)
        self.until(lambda: c.status()["level"] == previous_release.current_level(), "the feature level rises")
        self.assertEqual(c.apply(1, document).stdout, "vm shop-db: unchanged\n")
        self.assertEqual(c.qemus("shop-db")[0].pid, guest)
        c.command(1, "stack", "rollback", "shop", "good")
        c.command(1, "stack", "rm", "shop")
        self.assertEqual(stand_ins.call(c.node(1), "stack.list")["stacks"], [])


if __name__ == "__main__":
    harness.main()
