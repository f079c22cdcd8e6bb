#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Containers run as under Docker, and are pulled from the registries that it accepts."""
import base64
import json
import random
import re
import time

import harness
import registry
import stand_in
import test_builds
import test_containers
import web

AWKWARD = ["", " ", "\t", "a\nb\n\n", "\r\n", "\x1b[0m\x7f", '""', "'$x' \\", "ä\u2028\u0085", "null", "010", "- #"]
SECOND_NS = 10 ** 9
# It sets its clock back, is healthy for a while, and needs long to stop.
PROGRAM = """trap 'sleep 17; echo stopped cleanly; exit' TERM
echo "got $(printf '%s|' "$@" "$VALUE" | base64 -w0)"
until [ -e /checked ]; do sleep 1; done
: >/healthy
date -s @$(($(date +%s) - 600)) >/dev/null
sleep 15
rm /healthy
while :; do echo "time $(date +%s)."; sleep 1; done"""


def container(name, image, settings=None, **fields):
    return {"kind": "vm", "name": name, "memory": "128MiB", "run": False, "networks": [], **fields,
            "container": {"image": image, "space": "4MiB", **(settings or {})}}


class Guest(test_containers.Containers):
    slow = True
    nodes = 1

    def test_arguments_clock_health_and_shutdown(self):
        c = self.c
        self.open_registry()
        self.log_in()
        check = {"Test": ["CMD-SHELL", '[ "$VALUE" ] && [ -e /proc/1/cwd/bin/busybox ] && : >/checked && ls /healthy'],
                 "Interval": SECOND_NS, "Retries": 2, "StartPeriod": 300 * SECOND_NS}
        image = self.registry.push("app:1", [registry.busybox()], Entrypoint=["/missing"], Healthcheck=check)
        settings = {"entrypoint": "", "command": ["/bin/sh", "-c", PROGRAM, "app", *AWKWARD, *AWKWARD],
                    "env": ["VALUE=" + "".join(AWKWARD)]}
        self.run_kedge("apply", "-f", "-", "--wait", text=json.dumps(container("app", image, settings, run=True)))
        log = self.run_kedge("vm", "logs", "app")
        self.assertIn("the program is healthy", log)
        self.assertEqual(base64.b64decode(re.search(r"got (\S+)", log)[1]).decode().split("|"),
                         [*AWKWARD, *AWKWARD, "".join(AWKWARD), ""])
        generation = c.vm(1, "app")["generation"]
        c.wait_for(lambda: "vm-unhealthy" in [a["code"] for a in c.status(1)["alerts"]], 120, "it fails", poll=1)
        self.assertAlmostEqual(int(re.findall(r"time (\d+)\.", self.run_kedge("vm", "logs", "app"))[-1]), time.time(),
                               delta=120)
        self.assertEqual(self.run_kedge("vm", "exec", "app", "--", "sh", "-c", "echo inside"), "inside\n")
        self.assertEqual(c.vm(1, "app")["generation"], generation)
        self.run_kedge("vm", "stop", "app", "--wait")
        self.assertIn("stopped cleanly", self.run_kedge("vm", "logs", "app"))
        self.assertNotIn("forced", c.vm(1, "app")["reason"])

        self.run_kedge("vm", "set", "app", "run=true", "container.healthcheck=restart", "--wait",
                       "container.command=[/bin/sh, -c, ': >/healthy; sleep 20; rm /healthy; exec sleep 999']")
        c.wait_for(lambda: "health check failed" in self.run_kedge("events"), 120, "it is restarted", poll=1)
        self.run_kedge("wait", "vm", "app")
        self.run_kedge("vm", "stop", "app", "--wait")
        self.assertIn("did not stop within", self.run_kedge("vm", "logs", "app"))
        self.assertIn("forced off", c.vm(1, "app")["reason"])


class Update(test_containers.Containers):
    slow = True
    nodes = 1

    def test_a_volume_without_a_mount_keeps_its_data(self):
        self.open_registry()
        self.log_in()
        program = "cat /version /db/rows; echo .; echo row >>/db/rows; sync; trap exit TERM; while sleep 1; do :; done"
        for version, wanted in (b"v1", r"v1.*\."), (b"v2", r"v2row\s+\."):
            layers = [registry.busybox({"version": version, "db": None})]
            image = self.registry.push("db:" + version.decode(), layers, Volumes={"/db": {}})
            document = container("db", image, {"command": ["/bin/sh", "-c", program]}, run=True)
            self.run_kedge("apply", "-f", "-", "--wait", text=json.dumps(document))
            self.c.wait_for(lambda wanted=wanted: re.search(wanted, self.run_kedge("vm", "logs", "db"), re.DOTALL), 180,
                            "the program prints its rows", poll=1)


class Documents(test_containers.Containers):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(1, name=cls.__name__)
        cls.open_registry()
        cls.log_in()

    def apply(self, document, *options):
        done = self.c.command(1, "apply", "-f", "-", *options, text=json.dumps(document), timeout=300)
        return done.stdout + done.stderr

    def test_texts_are_stored_unchanged(self):
        image, draw = self.registry.push("plain:1", [registry.layer({"a": b"1"})]), random.Random(1)
        for entrypoint in AWKWARD:
            settings = {"entrypoint": entrypoint, "command": draw.choices(AWKWARD, k=draw.randint(1, 64)),
                        "env": ["A=" + text for text in draw.sample(AWKWARD, 3)]}
            self.apply(container("text", image, settings))
            self.run_kedge("vm", "set", "text", "description=other")
            self.assertIn("unchanged", self.run_kedge("apply", "-f", "-", text=self.run_kedge("get", "vm", "text")))
            stored = self.c.vm(1, "text")["container"]
            self.assertEqual({"entrypoint": stored["entrypoint"], "command": [a["argument"] for a in stored["command"]],
                              "env": [v["variable"] for v in stored["env"]]}, settings)
        self.assertIn("needs a command", self.apply(container("text", image, {"entrypoint": ""})))

    def test_an_unmounted_volume_is_named_and_outlives_an_update(self):
        volumes = {"/data/db": {}, "/database": {}, "/data/my files": {}}
        old, new = (self.registry.push("db:%d" % i, [registry.layer({"a": b"%d" % i})], Volumes=volumes)
                    for i in range(2))

        def apply(name, image, *options):
            return self.apply(container(name, image, {"mounts": ["data:/data/"]},
                                        disks=[{"name": "data", "size": "32MiB"}]), *options)

        for name in ("first", "second"):
            for options in (["--dry-run"], []):
                self.assertEqual(re.findall("keeps data in (.*?),", apply(name, old, *options)), ["/database"])
        self.assertEqual(self.c.kedge(1, "vm", "show", "second")["vm"]["unmounted_volumes"], "/database")
        root = "image-" + self.c.vm(1, "second")["container"]["digest"][7:19]
        for options in (["--dry-run"], []):
            self.assertNotRegex(apply("second", new, *options), "loses|discards")
        self.assertRegex(self.run_kedge("get", "vm", "second"), f"(?s)name: image-data.*name: {root}.*volume-size")
        self.assertIn("unchanged", apply("second", new))
        plain = self.registry.push("db:2", [registry.layer({"a": b"2"})])
        self.assertIn("loses its data in /database;", apply("first", plain, "--dry-run"))


class Registries(harness.ClusterCase):
    slow = True
    step_needs = ("container-kernel",)
    serve, post, apply = test_builds.Builds.serve, test_builds.Builds.post, test_builds.Builds.apply

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = type("Site", (registry.Builder, harness.NoGuests), {})(1, name=cls.__name__)
        c.registry.close()
        cls.admin = web.Client(c.node(1), token=c.kedge(1, "user", "token", "admin", "--role", "admin")["token"])
        c.wait_for(lambda: c.has_room() and cls.admin.is_up(), 60, "the node is ready")

    def pull(self, name, server, password):
        return self.apply(self.admin, {"kind": "secret", "name": "hub", "value": password},
                          test_builds.Builds.login(server), test_builds.Builds.container(name, server))

    def test_a_nested_index_with_variants_and_a_volume(self):
        hub = test_builds.TokenRegistry()
        platform = {"os": "linux", "architecture": "amd64"}
        manifest = hub.add("manifest.v1+json", {
            "config": hub.add("config.v1+json", {**platform, "config": {"Volumes": {"/data": {}}}}),
            "layers": [hub.add("layer.v1.tar", registry.layer({"a": b"1"}))]})
        inner = hub.add("index.v1+json", {"manifests": [
            {**manifest, "digest": "sha256:" + "0" * 64, "platform": {**platform, "variant": "v4"}},
            {**manifest, "platform": platform}]})
        hub.files["v1"] = hub.files[hub.add("index.v1+json", {"manifests": [inner]})["digest"]]
        self.assertIn("keeps data in /data,", self.pull("nested", self.serve(hub), "s3cret\r\n"))
        update = test_builds.Builds.container("nested", self.serve(hub))
        plan = self.post(self.admin, update, dry_run=True).body
        self.assertEqual((b"image-data" in plan, b"loses" in plan), (True, False), plan)

    def test_a_gateway_redirects_to_a_registry_with_its_own_login(self):
        hub, logins = test_builds.TokenRegistry(registry.layer({"a": b"2"})), set()

        def proxy(request):
            if "//gateway.test/" in request.path:
                return 307, b"", {"Location": request.path.replace("gateway.test/v2", "behind.test/v2/shop")}
            logins.add(request.headers["Authorization"])
            if "/token?scope=repository:shop/app:pull" in request.path:
                return 200, {"token": "granted"}
            challenge = 'Bearer realm="http://behind.test/token",scope="repository:shop/app:pull"'
            return hub(request) if request.headers["Authorization"] else (401, {}, {"WWW-Authenticate": challenge})

        harness.set_option(self.c.node(1).dir + "/kedge.conf", "jobs", "no-proxy", "127.0.0.1")
        self.c.restart_with("jobs", "proxy", self.enterClassContext(stand_in.Server(proxy)).url)
        self.c.wait_for(lambda: self.c.has_room() and self.admin.is_up(), 60, "the node is ready")
        self.assertIn('"create"', self.apply(
            self.admin, {"kind": "secret", "name": "gate", "value": "s3cret"},
            {"kind": "container-registry", "name": "gate", "host": "gateway.test", "insecure": True, "user": "otto",
             "secret": "gate"}, container("gated", "docker://gateway.test/app:v1")))
        self.assertEqual(logins, {None, "Bearer granted"})

    def test_a_key_arrives_whole(self):
        key = json.dumps({"private_key": "x" * 2300}, indent=2)
        logins = []

        def refuse(request):
            logins.append(request.headers["Authorization"])
            return 401, {}

        for password in (key, base64.b64encode(key.encode()).decode()):
            self.assertIn("access denied", self.pull("key", self.serve(refuse), password))
            self.assertEqual(base64.b64decode(logins[-1].split()[1]).decode(), "otto:" + password)
        self.assertIn("at most 4096 bytes", self.pull("key", self.serve(refuse), "x" * 4097))


if __name__ == "__main__":
    harness.main()
