#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`kedge import` of Compose files, without guests. running_stack.py boots a stack."""
import itertools
import json
import tempfile
import unittest
from pathlib import Path

import survey

import harness
import registry
from test_services import RoomyWithoutGuests, Services

ADDRESS = ("--address", survey.ADDRESS)
TEMPORARY = tempfile.gettempdir()  # before a registry redirects it
SYNTAX = {
    "compose.yaml": """
name: Shop_12
x-common: &common
  image: example/app:${TAG:-1}
  environment: &variables {A: "1", B: 2.50, C: True, D: 0x10, FROM_SHELL: , UNSET: }
services:
  base:
    <<: *common
    command: run --name "a b" 'c $$d' e\\ f ""
    ports: ["80:8080", "53:53/udp", "9000-9001:7000-7001", "127.0.0.1:81:81", "82"]
    env_file: [one.env, {path: none.env, required: false}]
  child:
    extends: base
    entrypoint: [/bin/sh, -c]
    command: ["echo one\\necho two"]
    ports: !override [{target: 1, published: "2", protocol: udp}]
    environment: [A=child, "DB_PASSWORD=${QUOTED}"]
  debug: {image: "localhost:5000/debug", profiles: [debug]}
""",
    "compose.override.yaml": """
services:
  base: {command: [other], ports: ["80:8080", "443:8443"], environment: {A: !reset null, E: $LITERAL}}
""",
    ".env": "# comment\nexport TAG=2 # comment\nQUOTED=\"a\\n\\\"$TAG\\\" \\$x\"\nLITERAL='$TAG #'\nFROM_SHELL=no\n",
    "one.env": "A=file\r\nF = ${TAG}x\nG='two\nlines'\nFROM_SHELL\n"}
REFUSED = {
    "build": "build: .",
    "image": "command: x",
    "volumes": "image: a, volumes: [/var/run/docker.sock:/var/run/docker.sock]",
    "devices": "image: a, devices: [/dev/ttyUSB0]",
    "network_mode": "image: a, network_mode: 'service:b'",
    "restart": "image: a, restart: sometimes",
    "healthcheck": "image: a, healthcheck: {test: [curl, x]}",
    "pid": "image: a, pid: host",
    "platform": "image: a, platform: linux/arm64",
    "ports": "image: a, ports: ['1-17:1-17']",
    "env_file": "image: a, env_file: missing.env",
    "depends_on": "image: a, depends_on: [missing]",
    "command": "image: a, command: \"echo 'x\"",
    "secrets": "image: a, secrets: [missing]"}


class Files(unittest.TestCase):
    def write(self, files):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory(dir=TEMPORARY)), "shop")
        for name, text in files.items():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_text(text)
        return directory

    def convert(self, text, *args, files=None):
        documents, notes = survey.convert(self.write({"compose.yaml": text, **(files or {})}), ".", *args)
        return {(d["kind"], d["name"]): d for d in documents}, "\n".join(notes)


class Conversion(Files):
    under_asan = True

    def test_the_syntax_of_compose(self):
        documents, notes = survey.convert(self.write(SYNTAX), ".", *ADDRESS, variables={"FROM_SHELL": "yes"})
        common = {"B": "2.5", "C": "true", "D": "16", "FROM_SHELL": "yes", "F": "2x", "G": "two\nlines"}
        self.assertEqual(survey.services_of(documents), {
            "base": {"image": "example/app:2", "command": ["other"], "variables": common | {"A": "file", "E": "$TAG #"},
                     "ports": {("80", "tcp", 8080), ("443", "tcp", 8443), ("53", "udp", 53), ("9000", "tcp", 7000),
                               ("9001", "tcp", 7001)}},
            "child": {"image": "example/app:2", "command": ["/bin/sh", "-c", "echo one\necho two"],
                      "variables": common | {"A": "child", "DB_PASSWORD": 'a\n"2" $x'}, "ports": {("2", "udp", 1)}}})
        self.assertEqual(documents[0]["name"], "shop-12")
        for part in ("81 is not published", "82 is not published", "'debug': none of its profiles"):
            self.assertIn(part, "\n".join(notes))

    def test_a_refusal_names_the_service_and_the_key(self):
        for key, service in REFUSED.items():
            with self.subTest(key), self.assertRaisesRegex(harness.KedgeError, f"service 'web': {key}: "):
                self.convert("services: {web: {%s}}" % service, *ADDRESS)

    def test_other_refusals(self):
        bomb = "".join(f"x-{i + 1}: &a{i + 1} [{', '.join([f'*a{i}'] * 9)}]\n" for i in range(12))
        for text, why in (
                ("services: {a: {image: a, ports: ['1:1']}, b: {image: a, ports: ['1:1']}}", "1 is published twice"),
                ("services: {a: {image: '${TAG:?choose one}'}}", "services.a.image: set the variable TAG.*choose one"),
                ("services: {a: {image: '${TAG'}}", "services.a.image: invalid variable"),
                ("services: {a: {image: a, working_dir: here}}", "service 'a': container.workdir"),
                ("services: {a: {extends: a}}", "extends itself"),
                ("services: {a: {image: a, extra_hosts: [plc]}}", "not NAME=ADDRESS"),
                ("services: {a: {image: a, command: %s}}" % ("x" * 40000), "exceeds 32 KiB; mount it"),
                ("services: {a: {image: a/watchtower, volumes: [/run/docker.sock:/s]}}", "profiles: .*kedge vm pull"),
                ("services: [", "compose.yaml:2:1: invalid YAML"),
                ("kind: vm", "use kedge apply"),
                ("x-0: &a0 x\n" + bomb, "expands to more than")):
            with self.subTest(why), self.assertRaisesRegex(harness.KedgeError, why):
                self.convert(text, *ADDRESS)

    def test_mounts_become_disks_and_files(self):
        documents, notes = self.convert("""
            services:
              web:
                image: a
                volumes: [data:/var/lib/data, ./state:/state, ./conf:/etc/app:ro, /etc/hostname:/etc/host:ro]
                secrets: [pin]
                configs: [{source: motd, target: /etc/motd}]
                x-kedge: {disk-size: 1GiB}
            volumes: {data: }
            secrets: {pin: {file: pin.txt}}
            configs: {motd: {content: hello}}""", files={"conf/sub/a.conf": "a\n", "pin.txt": "1234"})
        vm = documents["vm", "shop-web"]
        files = dict(entry.split("=") for entry in vm["container"]["secrets"])
        self.assertEqual({path: documents["secret", name]["value"] for path, name in files.items()},
                         {"/etc/motd": "hello", "/run/secrets/pin": "1234"})
        self.assertEqual([(f["path"], Path(f["source"]).name, f["mode"]) for f in vm["container"]["files"]],
                         [("/etc/app", "conf", "read-only")])
        # Another name would detach the data of every imported stack.
        self.assertEqual(vm["container"]["volumes"], ["data:/var/lib/data", "state-53f26a8523:/state"])
        self.assertEqual((vm["container"]["volume-size"], vm["container"]["disk-limit"]), ("1GiB", "100GiB"))
        self.assertIn("/etc/host is not mounted", notes)

    def test_services_that_share_data_share_a_vm(self):
        documents, notes = self.convert("""
            services:
              web: {image: a, volumes: ["pages:/srv:ro"]}
              worker: {image: b, user: "5", volumes: [pages:/pages], depends_on: [one, web]}
              vpn: {image: b, network_mode: "service:worker"}
              one: {image: a, volumes: [./conf:/etc/app]}
              two: {image: a, volumes: [./conf:/etc/app]}
            volumes: {pages: }""", files={"conf/a.conf": "a\n"})
        vms = {name: d for (kind, name), d in documents.items() if kind == "vm"}
        shared, = (d for d in vms.values() if "services" in d["container"])
        self.assertEqual(len(vms), 3)
        self.assertEqual({s["name"] for s in shared["container"]["services"]}, {"web", "worker", "vpn"})
        self.assertEqual(shared["placement"], {"after": ["shop-one"]})
        self.assertIn("./conf shares no files with ./conf of service 'one'", notes)

    def test_included_files_have_their_own_directory_and_variables(self):
        documents, _ = self.convert("include: [db/compose.yaml]\nservices: {web: {image: a, depends_on: [db]}}", files={
            "db/compose.yaml": "services: {db: {image: 'db:${TAG}', volumes: ['./init:/init:ro']}}",
            "db/.env": "TAG=17", "db/init/1.sql": ""})
        container = documents["vm", "shop-db"]["container"]
        self.assertRegex(container["image"], "db:17$")
        self.assertRegex(container["files"][0]["source"], "shop/db/init$")

    def test_names_order_health_and_size(self):
        documents, notes = self.convert("""
            services:
              web: {image: a, depends_on: {my_db: {condition: service_healthy}}, links: ["my_db:sql"], cap_add: [ALL]}
              my_db:
                image: a
                container_name: postgres
                expose: [5432, 9187]
                healthcheck: {test: pg_isready -p 5432, interval: 5s, retries: 3}
                restart: "no"
                deploy: {resources: {limits: {memory: 1g, cpus: "1.5"}}}""")
        db = documents["vm", "shop-my_db"]
        self.assertEqual(db["networks"], [{"network": "shop", "aliases": ["my_db", "postgres", "sql"]}])
        self.assertEqual(db["container"]["check"],
                         {"command": ["/bin/sh", "-c", "pg_isready -p 5432"], "interval": "5s", "retries": "3"})
        self.assertNotIn("ha", db)
        self.assertEqual((db["memory"], db["vcpus"], db["on-shutdown"]), ("1152MiB", "2", "stop"))
        self.assertEqual(documents["vm", "shop-web"]["placement"],
                         {"after-healthy": ["shop-my_db"], "after-timeout": "1h"})
        self.assertIn("service 'web': cap_add: left out", notes)

    def service(self, keys, rest=""):
        return self.convert("services: {a: {image: a, %s}}\n%s" % (keys, rest))[0]["vm", "shop-a"]

    def test_restart_policies(self):
        for keys, expected in (("", ("on-failure", None)), ("restart: unless-stopped", (None, None)),
                               ("restart: 'on-failure:3'", ("on-failure", "3")),
                               ("deploy: {restart_policy: {condition: on-failure, max_attempts: 2}}",
                                ("on-failure", "2"))):
            container = self.service(keys)["container"]
            self.assertEqual((container.get("restart"), container.get("max-retries")), expected, keys)

    def test_a_reservation_only_raises_the_memory(self):
        for keys, memory in (("mem_reservation: 64m", "512MiB"), ("mem_reservation: 64m, mem_limit: 128m", "256MiB"),
                             ("deploy: {resources: {reservations: {memory: 2G}}}", "2176MiB")):
            self.assertEqual(self.service(keys)["memory"], memory)

    def test_long_arguments_and_passwords_in_checks_become_secrets(self):
        command = ["x" * 511, "y" * 512, "echo\n" * 6000]
        documents, _ = self.convert(json.dumps({"services": {"a": {
            "image": "a", "command": command, "environment": {"PASSWORD": "hunt"},
            "healthcheck": {"test": ["CMD", "ping", "-phunt"]}}}}))
        self.assertEqual(survey.services_of(documents.values())["a"]["command"], command)
        self.assertEqual(documents["vm", "shop-a"]["container"]["check"]["command"], ["ping", "$(healthcheck-2)"])

    def test_extra_hosts(self):
        for hosts in ("['a:10.0.0.1', 'b=[::1]', 'c:host-gateway']", "{a: 10.0.0.1, b: ['::1']}"):
            self.assertEqual(self.service("extra_hosts: " + hosts)["container"]["hosts"], ["a=10.0.0.1", "b=::1"])

    def test_kinds_of_networks(self):
        networks = """networks:
            default: {internal: true}
            proxy: {external: true, name: edge_default}
            wire: {driver: macvlan, ipam: {config: [{subnet: 192.0.2.0/24, gateway: 192.0.2.1}]}}"""
        self.assertEqual(self.service("", networks)["internal"], "true")
        vm = self.service("networks: {default: , proxy: , wire: {ipv4_address: 192.0.2.9}}", networks)
        self.assertNotIn("internal", vm)
        self.assertEqual(vm["networks"], [{"network": "edge", "aliases": ["a"]},
                                          {"network": "lan", "address": "192.0.2.9/24", "gateway": "192.0.2.1"},
                                          {"network": "shop", "aliases": ["a"], "dns": ["127.0.0.11"]}])

    def test_compose_file_selects_the_files(self):
        files = {".env": "COMPOSE_FILE=site/base.yaml:production.yaml", "site/conf": "",
                 "site/base.yaml": "services: {a: {image: a, volumes: ['./conf:/conf']}}",
                 "production.yaml": "services: {a: {user: '7'}}"}
        container = self.convert("services: {b: {image: b}}", files=files)[0]["vm", "site-a"]["container"]
        self.assertEqual((container["user"], len(container["files"])), ("7", 1))
        self.assertIn("COMPOSE_FILE is ignored", str(survey.convert(self.write(files), "site/base.yaml", variables={
            "COMPOSE_FILE": "production.yaml"})[1]))
        with self.assertRaisesRegex(harness.KedgeError, "COMPOSE_FILE: .*missing.yaml"):
            self.convert("", files={".env": "COMPOSE_FILE=missing.yaml"})

    def test_the_longest_names_stay_distinct(self):
        services = {"s" * 62 + end: {"image": "a", "environment": {"PASSWORD": end}, "volumes": ["/" + "d." * 31]}
                    for end in "ab"}
        documents, _ = self.convert(json.dumps({"services": services}), "--name", "n" * 63)
        self.assertEqual(sorted(kind for kind, _ in documents), ["network", "secret", "secret", "vm", "vm"])

    def test_no_password_is_printed(self):
        directory = self.write({"compose.yaml": "services: {a: {image: a, environment: "
                                                "[DB_PASSWORD=hunter2, 'URL=pg://u:hunter2@db', TZ=UTC]}}"})
        for args in (["--dry-run"], ["--dry-run", "--json"], ["--output", "out", "--json"]):
            printed = survey.run([harness.BUILD + "/kedge", "import", ".", *args], directory).stdout
            self.assertIn("TZ=UTC", printed)
            self.assertNotIn("hunter2", printed)
        self.assertEqual((directory / "out/secrets.yaml").stat().st_mode & 0o777, 0o600)


class Reference(Files):
    step_needs = ("servers",)

    @unittest.skipUnless(survey.DOCKER_COMPOSE, "docker-compose is not installed")
    def test_it_agrees_with_docker_compose(self):
        forms = ["$%s", "${%s}x", "$$%s", "$ %s", *("${%s" + sign + "a${SET}{b}}c" for sign in ("-", ":-", "+", ":+"))]
        values = [form % name for form, name in itertools.product(forms, ("SET", "EMPTY", "UNSET"))]
        more = {"services": {"child": {"environment": {f"V{i}": value for i, value in enumerate(values)}}}}
        directory = self.write(SYNTAX | {"more.yaml": json.dumps(more)})
        variables = {"SET": "s", "EMPTY": "", "COMPOSE_PROJECT_NAME": "shop"}
        for ours, theirs in (([".", "--profile", "debug"], ["--profile", "debug"]),
                             (["compose.yaml", "--override", "more.yaml"], ["-f", "compose.yaml", "-f", "more.yaml"])):
            services = survey.reference(directory, *theirs, variables=variables)
            self.assertEqual(survey.services_of(survey.convert(directory, *ours, *ADDRESS, variables=variables)[0]),
                             {name: survey.expected(service) for name, service in services.items()})


class Applied(Services, Files):
    slow = True
    cluster_type = RoomyWithoutGuests
    nodes = 1
    STACK = """
        x-kedge: {replicas: 1, disk-size: 64MiB, memory: 64MiB}
        services: {web: {image: app, scale: 0, volumes: [data:/data%s]}}
        volumes: {data: }"""

    def test_a_second_import_updates_the_stack(self):
        self.registry.push("library/app", [registry.layer({"empty": b""})])
        path = str(self.write({"compose.yaml": self.STACK % "", "app.conf": "a"}) / "compose.yaml")
        self.assertIn("vm shop-web: created", self.run_kedge("import", path))
        self.assertRegex(self.run_kedge("import", path), r"\A(.*: unchanged\n)+\Z")
        self.assertIn("aliases: [web]", self.run_kedge("get", "vm", "shop-web"))
        volume = self.c.kedge(1, "volume", "show", "shop-web.image-data")["volume"]
        Path(path).write_text(self.STACK % ", ./app.conf:/etc/app.conf", "utf-8")
        self.run_kedge("import", path)
        self.assertIn("/etc/app.conf", self.run_kedge("get", "vm", "shop-web"))
        self.assertEqual(self.c.kedge(1, "volume", "show", "shop-web.image-data")["volume"]["id"], volume["id"])
        self.assertRegex(self.run_kedge("import", path), r"\A(.*: unchanged\n)+\Z")

    def test_an_import_replaces_no_other_object(self):
        self.c.apply(1, "kind: network\nname: office\nmanaged: true\n")
        with self.assertRaisesRegex(harness.KedgeError, "network 'office' exists and is not part of this stack"):
            self.run_kedge("import", str(self.write({"compose.yaml": self.STACK % ""})), "--name", "office")

    def test_an_alias_has_no_dot(self):
        with self.assertRaisesRegex(harness.KedgeError, "the alias 'example.org' must not contain a dot"):
            self.c.apply(1, "{kind: vm, name: a, memory: 32MiB, run: false, "
                            "networks: [{network: lan, aliases: [example.org]}]}")


if __name__ == "__main__":
    harness.main()
