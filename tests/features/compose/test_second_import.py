#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An import into a cluster that already has the stack, or objects with its names."""
import itertools
import json
import os
import shutil
from unittest import mock

import survey
import test_compose
from test_services import RoomyWithoutGuests, Services

import harness
import registry

WEB = {"image": "app", "scale": 0, "volumes": ["data:/data"]}
NUMBERS = itertools.count(80)


class SecondImport(Services, test_compose.Files):
    slow = True
    cluster_type = RoomyWithoutGuests
    nodes = 1

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.registry.push("library/app", [registry.layer({"empty": b""})])

    def setUp(self):
        super().setUp()
        number = next(NUMBERS)
        self.stack, self.address = f"s{number}", ("--address", f"10.77.0.{number}")
        self.web = self.stack + "-web"
        self.directory = self.new_directory()

    def new_directory(self):
        return self.write({self.stack + "/compose.yaml": ""}) / self.stack

    def load(self, *args, directory=None, **services):
        """Returns the notes."""
        path = (directory or self.directory) / "compose.yaml"
        path.write_text(json.dumps({"x-kedge": {"replicas": 1, "disk-size": "64MiB", "memory": "64MiB"},
                                    "services": services or {"web": WEB}, "volumes": {"data": None}}))
        done = survey.run([harness.BUILD + "/kedge", "import", str(path), *args], "/",
                          {**os.environ, "KEDGE_DIR": self.c.node(1).dir})
        if done.returncode:
            raise harness.KedgeError(args, done)
        return done.stderr

    def once_filled(self, *args):
        self.c.wait_for(lambda: self.c.command(1, *args, check=False).returncode == 0, 60, "the disks are initialized")

    def test_what_compose_cannot_say_is_kept(self):
        self.load(*self.address, web=WEB | {"ports": ["80:80"], "stop_grace_period": "9s"})
        self.once_filled("vm", "set", self.web, "labels.backup=daily", "ha.priority=7", "description=till",
                         "placement.skip-balancing=true", "qos.disk-iops=500", "container.space=64MiB",
                         "firewall=[{from: 10.0.0.0/8, ports: [80]}]", "disks.image-data.size=128MiB")
        self.run_kedge("load-balancer", "set", self.stack, "algorithm=source-hash")
        self.run_kedge("network", "set", self.stack, "labels.floor=2")
        objects = (("vm", self.web), ("load-balancer", self.stack), ("network", self.stack))
        before = [self.run_kedge("get", *each) for each in objects]
        self.load(*self.address, web=WEB | {"ports": ["80:80"], "stop_grace_period": "9s"})
        self.assertEqual([self.run_kedge("get", *each) for each in objects], before)
        with self.assertRaisesRegex(harness.KedgeError, "no longer mount the data at /data.*--unmount"):
            self.load(*self.address, web=WEB | {"ports": ["80:80"], "volumes": []})
        self.load(*self.address, "--unmount", web=WEB | {"ports": ["80:80"], "volumes": []})
        self.assertNotRegex(self.run_kedge("get", "vm", self.web), "shutdown-timeout: 9s|data:/data")

    def test_a_directory_of_the_same_name_is_another_stack(self):
        self.load()
        other = self.new_directory()
        with self.assertRaisesRegex(harness.KedgeError, f"imported from another directory.*--name {self.stack}"):
            self.load(directory=other)
        self.load("--name", self.stack, directory=other)
        self.load(directory=other)

    def test_a_renamed_service_is_not_created_again(self):
        self.load()
        self.once_filled("vm", "rename", self.web, "desk")
        with self.assertRaisesRegex(harness.KedgeError, f"vm 'desk' has the labels of service 'web'.*{self.web}"):
            self.load()

    def test_only_its_own_volumes_are_attached(self):
        self.c.apply(1, f"{{kind: vm, name: {self.web}, memory: 32MiB, run: false, "
                        "disks: [{name: data, size: 64MiB, replicas: 1}]}")
        self.run_kedge("delete", "vm", self.web)
        with self.assertRaisesRegex(harness.KedgeError, f"volume '{self.web}.data' exists and is not part of"):
            self.load()
        self.run_kedge("volume", "set", self.web + ".data", "labels.compose-stack=" + self.stack)
        volume = self.c.kedge(1, "volume", "show", self.web + ".data")["volume"]["id"]
        self.load(web=WEB | {"volumes": ["data:/data", "/cache"]})
        self.run_kedge("delete", "vm", self.web)
        self.load(web=WEB | {"volumes": ["data:/data", "/cache"]})
        self.assertEqual(self.c.kedge(1, "volume", "show", self.web + ".data")["volume"]["id"], volume)

    def test_a_name_that_is_taken_during_the_pull(self):
        wrapper = self.directory / "bwrap"  # each pull runs it
        wrapper.write_text("#!/bin/sh\n"
                           f"{harness.BUILD}/kedge network create {self.stack} managed=true >/dev/null 2>&1\n"
                           f'exec {shutil.which("bwrap")} "$@"\n')
        wrapper.chmod(0o755)
        with mock.patch.dict(os.environ, PATH=f"{self.directory}:{os.environ['PATH']}"), \
                self.assertRaisesRegex(harness.KedgeError, f"network '{self.stack}' .*exists"):
            self.load()

    def test_ports_follow_the_file(self):
        self.load(*self.address, web=WEB | {"ports": ["80:80", "5432:5432"]})
        self.assertNotIn("not published", self.load(web=WEB | {"ports": ["80:80"]}))
        self.assertNotIn("5432", self.run_kedge("get", "load-balancer", self.stack))
        self.load("--address", "10.77.0.200", web=WEB | {"ports": ["80:80"]})
        self.assertIn("10.77.0.200", self.run_kedge("get", "load-balancer", self.stack))
        self.load("--output", str(self.directory / "out"), web=WEB | {"ports": ["80:80"]})  # which knows no address
        self.run_kedge("apply", "-f", str(self.directory / "out/vms.yaml"))
        self.assertIn("10.77.0.200", self.run_kedge("get", "load-balancer", self.stack))
        self.load(web=WEB | {"ports": ["127.0.0.1:80:80"]})
        self.assertNotIn(self.stack, self.run_kedge("load-balancer", "ls"))

    def test_what_has_left_the_file_is_listed(self):
        self.load(web=WEB, old={"image": "app", "scale": 0})
        self.load(web=WEB | {"environment": ["TOKEN=abc"]})
        notes = self.load()
        self.assertIn(f"kedge delete vm {self.stack}-old", notes)
        self.assertIn(f"kedge delete secret {self.web}.TOKEN", notes)

    def test_a_stopped_service_starts(self):
        self.load()
        with self.assertRaisesRegex(harness.KedgeError, "no node has 64 MiB"):
            self.load(web=WEB | {"scale": 1})  # these nodes run no guests

    def test_documents_from_elsewhere_get_the_same_checks(self) -> None:
        def apply(name: str, **services: dict) -> None:
            self.load("--output", str(self.directory / name), **services)
            self.run_kedge("apply", "-f", str(self.directory / name / "vms.yaml"))

        self.load()
        self.once_filled("vm", "set", self.web, "description=till")
        apply("same")
        self.assertRegex(self.run_kedge("get", "vm", self.web), "(?s)^(?!.*compose-import).*description: till")
        for name, services in (("joined", {"web": WEB, "backup": WEB}), ("renamed", {"shop": WEB})):
            with self.assertRaisesRegex(harness.KedgeError, f"would start without the data that vm '{self.web}' has"):
                apply(name, **services)

    def test_a_stack_stays_in_its_project(self):
        self.c.apply(1, "{kind: project, name: shop, quota: {vms: 1}}\n---\n{kind: project, name: other}")
        self.load("--project", "shop")
        self.load(web=WEB | {"environment": ["TOKEN=abc"]})
        self.assertIn("project: shop", self.run_kedge("get", "secret", self.web + ".TOKEN"))
        before = self.run_kedge("get", "vm", self.web)
        with self.assertRaisesRegex(harness.KedgeError, "quota"):
            self.load(web=WEB, more={"image": "app", "scale": 0})
        with self.assertRaises(harness.KedgeError):
            self.load("--project", "other")
        self.assertEqual(self.run_kedge("get", "vm", self.web), before)


if __name__ == "__main__":
    harness.main()
