#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every kind, and a stack, is created, changed and reverted: directly at one site, and by rollouts at another. After
each step the sites are equal. The site with the rollouts is its own hub."""
import dataclasses
import functools
import hashlib
import http.server
import json
import os
import pathlib
import re
import shutil
import threading
import unittest
from unittest import mock

import fleets
import harness
import key_servers
import kind_samples
import registry
import stand_ins
import test_carried_images
import test_fleet
from stand_ins import disk, text_of
from test_rollouts import rollout

IMAGE = bytes(range(256)) * 4096
CHOSEN = re.compile(r"([0-9a-f]{2}:){5}[0-9a-f]{2}|[0-9a-f-]{36}|(?<=image: )(job|container)-[\w-]+|(?<=-files-)\w+")
DESCRIBED = {"description": "changed"}


@dataclasses.dataclass
class Row:
    fields: dict  # with the words of Case.words, and ROOT for a directory of the site
    change: dict = dataclasses.field(default_factory=lambda: DESCRIBED)
    name: str = ""  # by default, that of the kind
    is_ready: bool = True  # without an outside service. Otherwise no version completes, and the first is sent again.
    is_late: bool = False  # it changes the defaults of the others
    changes_network: bool = False  # of the host


ROWS = {
    "vm": Row(stand_ins.template(disks=[disk("root", replicas=1)]), {"cpu": "baseline", "labels": {"a": "b"}}),
    "volume": Row({"size": "1MiB", "replicas": 1}, {"labels": {"a": "b"}}),
    "network": Row({"bridge": "br0"}),
    "vm-set": Row({"count": 1, "template": stand_ins.template(disks=[disk("root", replicas=1)])}, {"count": 2}),
    "secret": Row({"value": "one"}, {"value": "two"}),
    "project": Row({}, {"max-priority": 200}),
    "web-server": Row({}, {"names": ["shop.test"]}, "default"),
    "identity-provider": Row({"oidc": {"issuer": "https://SERVER", "client-id": "kedge"}, "disabled": True}),
    "login-policy": Row({}, {"idle-timeout": "15m"}, "default"),
    "notification": Row({"url": "http://SERVER", "delay": "24h"}, {"severity": "critical"}),
    "backup-target": Row({"type": "directory", "path": "ROOT"}),
    "backup-policy": Row({"target": "backup-target", "vms": ["vm"], "schedule": "monthly at 03:00"},
                         {"keep": {"last": 3}}),
    "recovery-plan": Row({"target": "backup-target", "peer": "00000000-0000-4000-8000-000000000000",
                          "vms": ["none"], "interval": "24h"}, {"interval": "12h"}, is_ready=False),
    "device": Row({"type": "usb", "nodes": {"n1": {"id": "ffff:fffe"}}}),
    "node-profile": Row({}, {"zone": "back"}, "n1"),
    "placement-policy": Row({}, {"flap-limit": 5}, "default"),
    "price-list": Row({}, {"currency": "CHF"}, "default"),
    "budget": Row({"amount": "100"}, {"amount": "200"}),
    "policy": Row({"conditions": [{"field": "spec.description", "is": "set"}]}),
    "key-provider": Row({"type": "tang", "url": "TANG_URL", "thumbprint": "THUMBPRINT"}, is_late=True),
    "encryption-policy": Row({"require": [{"any-of": ["key-provider"]}],
                              "recovery-public-key": "09" + "00" * 31 + "5fed16c8"},
                             {"check-interval": "2h"}, "default", is_late=True),
    "audit-target": Row({"url": "tcp://SERVER"}),
    "audit-policy": Row({}, {"retention": "400d"}, "default"),
    "metrics-target": Row({"url": "http://SERVER", "interval": "4m"}, {"interval": "3m"}),
    "maintenance-window": Row({"vms": ["vm"], "window": "Sun 02:00-04:00"}, {"window": "Sat 02:00-04:00"}),
    "vulnerability-scan": Row({"feed": "ROOT/feed", "schedule": "monthly at 03:00"}, name="default",
                              is_ready=False),
    "patch-plan": Row({"vms": ["vm"]}, {"reboot": "never"}),
    "image-source": Row({"url": "http://SERVER/image", "sha256": hashlib.sha256(IMAGE).hexdigest(), "copies": 1}),
    "download-policy": Row({}, {"rate": "100MiB"}, "default"),
    "ova-import": Row({"url": "http://SERVER/none", "sha256": "0" * 64}, is_ready=False),
    "container-registry": Row({"host": "SERVER"}),
    "host-update": Row({}, is_ready=False),
    "load-balancer": Row({"address": "10.77.0.80", "ports": [{"port": "80"}], "match-labels": {"app": "none"}},
                         {"ports": [{"port": "81"}]}, is_ready=False, changes_network=True),
    "vpn": Row({"network": "site", "secret": "key"}, {"port": 51821}, is_ready=False, changes_network=True),
    "management-address": Row({"address": "10.77.0.90"}, {"dns-name": "shop.test"}, "default", changes_network=True),
}
# A hub is refused these: they would give it access that outlasts its role, or belong to the fleet itself.
NOT_CARRIED = {"user", "user-token", "directory-user", "role-grant", "source", "fleet-site", "fleet-rollout",
               "fleet-link"}


class Handler(test_carried_images.Handler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(204)
        self.end_headers()


class Case(unittest.TestCase):
    direct: harness.Cluster
    hub: harness.Cluster
    words: dict[str, str] = {}
    maxDiff = None

    def enrol(self) -> None:
        self.hub.command(1, "fleet", "enrol", "--role", "admin", "--delegate-identity", "-",
                         text=fleets.token(self.hub, "a"), timeout=90)

    def document(self, site: harness.Cluster, kind: str, is_changed: bool) -> dict:
        row = ROWS[kind]
        text = json.dumps({"kind": kind, "name": row.name or kind, **row.fields, **(row.change if is_changed else {})})
        for word, value in {**self.words, "ROOT": site.root + "/files"}.items():
            text = text.replace(word, value)
        return json.loads(text)

    def definitions(self, site: harness.Cluster, kinds: list[str]) -> dict[str, str]:
        """Returns the documents of each kind, without the IDs and the internal names that each site chooses."""
        found = {kind: site.command(1, "get", kind).stdout.replace(site.root, "ROOT") for kind in kinds}
        return {kind: CHOSEN.sub("-", text) for kind, text in found.items()}

    def settle(self, kinds: list[str], is_changed: bool) -> None:
        """Wait until the rollouts of @kinds that can complete have, and the sites are equal."""
        def unfinished() -> list[str]:
            return [f"{r['name']}: {r['reason']}" for r in self.hub.kedge(1, "fleet", "status")["rollouts"]
                    if r["state"] != "complete" and ROWS[r["name"]].is_ready]

        def is_applied() -> bool:
            documents = text_of(*(self.document(self.hub, kind, is_changed) for kind in kinds))
            plan = json.loads(self.hub.apply(1, documents, True, "--dry-run", "--json").stdout)
            differing = [change for change in plan["changes"] if change["action"] != "none"]
            if differing or unfinished():
                raise KeyError(differing, unfinished())
            return True

        self.hub.wait_for(is_applied, 40, "the rollouts are applied", poll=2)
        self.assertEqual(self.definitions(self.hub, kinds), self.definitions(self.direct, kinds))

    def compare_sites(self, kinds: list[str]) -> None:
        def rollouts(names: list[str], is_changed: bool) -> str:
            return text_of(*(rollout(self.document(self.hub, kind, is_changed), name=kind, restart=True)
                             for kind in names))

        def apply_directly(is_changed: bool) -> None:
            self.direct.apply(1, text_of(*(self.document(self.direct, kind, is_changed) for kind in kinds)))

        for is_changed in (False, True):
            apply_directly(is_changed)
            self.hub.apply(1, rollouts(kinds, is_changed))
            self.settle(kinds, is_changed)
        apply_directly(False)
        for kind in kinds:
            if ROWS[kind].is_ready:
                self.hub.command(1, "fleet", "revert", kind)
            else:
                self.hub.apply(1, rollouts([kind], False))
        self.settle(kinds, False)


class Completeness(test_fleet.HubCase):
    nodes = 1

    def test_every_kind_has_a_row_or_is_refused(self) -> None:
        self.assertEqual(set(kind_samples.schemas(self.c)), {*ROWS, *NOT_CARRIED})
        self.c.command(1, "fleet", "enrol", "--role", "admin", "--delegate-identity", "-",
                       text=fleets.token(self.c, "a"), timeout=90)
        self.wait_online("a")
        for document in kind_samples.documents(self.c, "sample"):
            if document["kind"] in NOT_CARRIED:
                done = self.c.command(1, "fleet", "plan", "-f", "-", text=text_of(rollout(document)), check=False)
                self.assertRegex(done.stdout + done.stderr, r"permanent admin|other than fleet-\*", document["kind"])


class Kinds(Case):
    slow = True

    def test_the_sites_stay_equal(self) -> None:
        self.direct, self.hub = (self.enterContext(stand_ins.Cluster(1, name=name)) for name in ("direct", "hub"))
        for site in (self.direct, self.hub):
            pathlib.Path(site.root).chmod(0o711)
            pathlib.Path(site.root, "files").mkdir(0o777)
        pathlib.Path(self.hub.root, "image").write_bytes(IMAGE)
        server = self.enterContext(http.server.ThreadingHTTPServer(
            ("127.0.0.1", 0), functools.partial(Handler, directory=self.hub.root)))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        tang = self.enterContext(key_servers.Tang())
        self.words = {"SERVER": f"127.0.0.1:{server.server_port}", "TANG_URL": tang.url, "THUMBPRINT": tang.thumbprint}
        self.enrol()
        for is_late in (False, True):
            self.compare_sites([kind for kind, row in ROWS.items()
                                if not row.changes_network and row.is_late == is_late])


class Stack(Case):
    slow = True
    step_needs = ("container-kernel",)

    def write(self, version: int) -> str:
        """Returns the directory of the stack. Its second version has a new image, file, variable and service."""
        images = self.hub.registry
        image = images.push(f"app:{version}", [registry.busybox(), registry.layer({"version": b"%d" % version})],
                            Cmd=["/bin/sh"]).removeprefix("docker://")
        common = {"image": image, "network_mode": "none"}
        services = {"db": {**common, "environment": {"DB_PASSWORD": "s3cret"}, "volumes": ["data:/data"]},
                    "app": {**common, "depends_on": ["db"], "environment": {"VERSION": str(version)},
                            "volumes": ["./app.conf:/etc/app.conf:ro"]}}
        directory = pathlib.Path(self.hub.root, "shop")
        directory.mkdir(exist_ok=True)
        (directory / "app.conf").write_text(f"version {version}\n")
        (directory / "compose.yaml").write_text(json.dumps({
            "x-kedge": {"memory": "128MiB", "disk-size": "64MiB", "replicas": 1}, "volumes": {"data": None},
            "services": {**services, **({"cache": common} if version == 2 else {})}}))
        return str(directory)

    def open_site(self, name: str, ca: str = "") -> harness.Cluster:
        class Site(registry.Builder, stand_ins.Cluster):
            def configure(self, i: int) -> None:
                super().configure(i)
                harness.set_option(self.node(i).dir + "/kedge.conf", "jobs", "ca-file", ca or self.ca)
                for program, place in stand_ins.PLACES.items():
                    shutil.copy(os.path.join(harness.BUILD, program), os.path.join(self.node(i).bin, place))

        site = self.enterContext(Site(1, name=name))
        self.addCleanup(site.registry.close)
        site.wait_for(site.registry.listens, 60, "the registry listens")
        return site

    def test_the_sites_stay_equal(self) -> None:
        self.hub = self.open_site("hub")
        self.direct = self.open_site("direct", self.hub.ca)
        host = self.hub.registry.host
        self.enterContext(mock.patch.dict(os.environ, self.hub.registry.environment))
        self.direct.command(1, "registry", "login", host, "--user", registry.USER, text=registry.PASSWORD)
        for site in (self.direct, self.hub):
            site.apply(1, text_of({"kind": "secret", "name": "corp", "value": registry.PASSWORD},
                                  {"kind": "container-registry", "name": "corp", "host": host, "user": registry.USER,
                                   "secret": "corp"}))
        self.enrol()
        self.hub.apply(1, text_of(rollout({"kind": "project", "name": "first"}, name="shop", restart=True, prune=True)))
        for step, version in enumerate((1, 2, 1)):
            directory = self.write(version)
            self.direct.command(1, "import", directory, "--restart", "--yes", timeout=400)
            if step == 2:
                self.direct.command(1, "vm", "rm", "shop-cache", "--wait")  # an import only names what it leaves
                self.hub.command(1, "fleet", "revert", "shop")
            else:
                self.hub.command(1, "import", directory, "--rollout", "shop")
            self.hub.command(1, "wait", "fleet-rollout", "shop", timeout=400)
            self.assertEqual(self.definitions(self.hub, ["vm"]), self.definitions(self.direct, ["vm"]))
        for site in (self.hub, self.direct):
            self.assertNotIn("has not released", site.command(1, "events", "--limit", "1000").stdout)


class Networks(Case):
    slow = True

    def test_the_sites_stay_equal(self) -> None:
        self.direct, self.hub = (self.enterContext(harness.NoGuests(1, name=name, namespaces=True))
                                 for name in ("direct", "hub"))
        self.enrol()
        for site in (self.direct, self.hub):
            site.apply(1, text_of({"kind": "network", "name": "site", "managed": True, "encrypt": False},
                                  {"kind": "secret", "name": "key", "value": "A" * 43 + "="}))
        self.compare_sites([kind for kind, row in ROWS.items() if row.changes_network])


if __name__ == "__main__":
    harness.main()
