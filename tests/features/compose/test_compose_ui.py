#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The Create VM wizard accepts a pasted Compose file."""
import harness
import registry
import test_builds
import test_ui
import web
import wizard_case

STACK = """x-kedge: {memory: 128MiB, disk-size: 32MiB}
services:
  db: {image: $HUB/app:v1, environment: [PASSWORD=sesame], volumes: [/data], cap_add: [ALL]}
  web: {image: $HUB/app:v1}"""


class Pasted(wizard_case.Wizards, test_ui.UiCase):
    slow = True
    nodes = 2

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.api = web.client(cls.cluster)

    def test_the_wizard_creates_a_stack(self):
        b, hub = self.b, test_builds.TokenRegistry(registry.layer({"a": b""}), Volumes={"/data": {}})
        host = self.serve_https(hub).removeprefix("https://")
        self.c.apply(1, "{kind: secret, name: hub, value: s3cret}\n---\n"
                        "{kind: container-registry, name: hub, host: '%s', user: otto, secret: hub}" % host)
        self.log_in()
        self.begin_task("vms", "Create VM")
        self.proceed(source="compose", compose=STACK)
        self.proceed(stack="shop", variables="HUB=" + host)
        b.shows("cap_add: left out", "dialog")
        self.assertNotIn("sesame", self.shown_yaml())
        self.finish_task("Create VM")
        vms = self.stored("vm")
        self.assertEqual([vms[name]["container"]["digest"] for name in ("shop-db", "shop-web")], [hub.digest] * 2)
        self.assertEqual(vms["shop-db"]["container"]["secrets"], [{"secret": "PASSWORD=shop-db.PASSWORD"}])
        self.assertEqual(["image-data" in str(vms[name]["disks"]) for name in ("shop-db", "shop-web")], [True, True])

        b.go("stacks/shop")
        b.click("Update", "main button")
        self.proceed(compose=STACK.replace("cap_add: [ALL]", "hostname: base"))
        self.proceed(variables="HUB=" + host)
        self.finish_task("Update stack")
        self.assertEqual(self.stored("vm")["shop-db"]["container"]["hostname"], "base")

    def test_the_route_needs_a_login_and_has_only_the_given_variables(self):
        body = {"name": "s", "file": "services: {a: {image: '${PATH:?missing}'}}"}
        self.assertEqual(web.Client(self.c.node(1)).request("POST", "/v1/compose", body).status, 401)
        response = self.api.request("POST", "/v1/compose", body)
        self.assertEqual(response.status, 400)
        self.assertIn(b"set the variable PATH", response.body)
        self.assertIn(b"stack 'none' not found", self.api.request("POST", "/v1/stacks/none/stop", {}).body)


if __name__ == "__main__":
    harness.main()
