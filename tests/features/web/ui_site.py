# SPDX-License-Identifier: Apache-2.0
"""Three nodes in namespaces of their own, whose guests are stand-ins, and a browser."""
import os
import pathlib

import browser
import harness
import stand_ins
import test_ui
import traffic
import web

PHONE = (390, 844)
CHECKS = pathlib.Path(__file__).with_name("page_checks.js").read_text(encoding="utf-8")
CLOSED_PORT = "10.77.0.2:9"  # on the second node


class SiteCase(test_ui.UiCase):
    @classmethod
    def create_cluster(cls):
        c = stand_ins.Cluster(3, namespaces=True, name=cls.__name__)
        harness.ip("-n", c.hub, "addr", "add", "10.77.0.100/24", "dev", "br0")
        harness.ip("-n", c.hub, "link", "set", "lo", "up")
        cls.enterClassContext(traffic.inside(c.hub))
        return c

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.api = web.client(cls.cluster)

    @classmethod
    def define(cls, *documents):
        cls.cluster.apply(1, stand_ins.text_of(*documents))

    @classmethod
    def add_image(cls, name):
        path = pathlib.Path(cls.cluster.root, name)
        path.write_bytes(name.encode().ljust(1 << 16, b"\0"))
        cls.cluster.command(1, "image", "add", name, str(path))

    @classmethod
    def add_target(cls, name):
        """Returns its directory."""
        path = os.path.join(cls.cluster.root, name)
        os.mkdir(path)
        os.chmod(path, 0o777)
        cls.define({"kind": "backup-target", "name": name, "type": "directory", "path": path})
        return path

    def check(self, name, *args):
        """Runs a function of page_checks.js."""
        if not self.b.script("return !!window.checks"):
            self.b.script(CHECKS)
        return self.b.script("return checks[arguments[0]](...arguments[1])", name, args)

    def start_afresh(self, user="anna", i=1):
        """Without the responses that the page has cached."""
        self.b.resize(browser.DESKTOP)
        self.b.open(self.url(i))
        self.log_in(user, i)
