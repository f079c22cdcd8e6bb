#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A rolling upgrade of an encrypted cluster with a writing guest, an object of every kind, a snapshot and
a backup. The old release's CLI keeps working, and the REST responses that it gave stay valid."""
import json
import os
from unittest import mock

import disks
import encrypted
import harness
import kind_samples
import previous_release
import test_encrypted_guests
import test_old_requests
import test_previous_release
import web

VM, VOLUME = "till", "till.root"
NOT_JSON = ("/v1/events", "/v1/metrics", "/v1/support-bundle")
VPN = [{"kind": "network", "name": "back", "managed": True},
       {"kind": "vpn", "name": "sample", "network": "back", "secret": "sample",
        "peers": [{"name": "office", "public-key": "A" * 43 + "=", "endpoint": "127.0.0.1:9",
                   "subnets": ["198.18.0.0/24"]}]}]
# As in the upgrade notes
NEW_DEFAULTS = ("spec.hold-unusual is True, not False", "spec.verify-percent is 25, not 5",
                "spec.flap-limit is 3, not 0", ".shutdown-timeout is missing")


def text_of(documents):
    return "".join("---\n%s\n" % json.dumps(document) for document in documents)


class PreviousRelease(test_previous_release.Upgrade):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = previous_release.Cluster(3, "everything", on_tmpfs=True)

    def settle(self):
        """Returns the guest's node. On a busy machine, a restart of kedged can cause a failover."""
        c = self.c
        c.wait_for(lambda: disks.is_whole(c, None, VOLUME), 60, "all replicas are in sync", poll=0.25)
        owner = c.wait_for(lambda: c.runs_on(VM), 120, "the guest runs")
        last = disks.last_written(c, VM, owner)
        c.wait_for(lambda: disks.last_written(c, VM, owner) > last, 120, "the guest writes")
        return owner

    def told(self):
        return [line for node in self.c.nodes for line in disks.told(self.c, VM, node.number)]

    def populate(self):
        c = self.c
        self.enterContext(encrypted.enable(c))
        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        c.create(VM, extra="disks: [{name: root, size: 8MiB, replicas: 3}]\n")
        os.mkdir(c.root + "/backups")
        os.chmod(c.root + "/backups", 0o777)
        target = {"kind": "backup-target", "name": "nas", "type": "directory", "path": c.root + "/backups"}
        c.apply(1, text_of([*kind_samples.HOLDERS, target]))
        c.apply(1, text_of([*kind_samples.documents(c, "sample"), *VPN]))
        self.settle()
        self.early = self.told()
        c.command(1, "snapshot", "create", VM, "before", timeout=120)
        c.command(1, "backup", "run", VM, "--target", "nas", timeout=120)

    def record(self, client):
        """The definition of every object, by its route."""
        routes = [path for path in client.ok("GET", "/v1/openapi.json")["paths"] if path.count("/") == 2]
        lists = {path: client.request("GET", path) for path in routes if path not in NOT_JSON}
        return {"%s/%s" % (path, item["name"]): {key: item[key] for key in ("kind", "name", "uid", "spec")}
                for path, response in lists.items() if response.status == 200
                for item in response.json.get("resources", [])}

    def replay(self, client, recorded, value):
        for path, old in recorded.items():
            found = test_old_requests.differences(path, old, client.ok("GET", path))
            self.assertEqual([each for each in found if not each.endswith(NEW_DEFAULTS)], [])
        client.ok("PUT", "/v1/secrets/rest", {"value": value})
        client.ok("DELETE", "/v1/secrets/rest")

    def test_node_by_node(self):
        c, new = self.c, harness.BUILD
        self.enterContext(mock.patch.object(harness, "BUILD", previous_release.folder()))
        self.populate()
        token = web.token(c)
        recorded = self.record(web.client(c, bearer=token))
        kinds = set(kind_samples.schemas(c)) - {"management-address"}  # nodes on loopback cannot have one
        self.assertEqual({item["kind"] for item in recorded.values()}, kinds)
        self.replay(web.client(c, bearer=token), recorded, "old")

        for node in c.nodes:
            harness.set_option(node.dir + "/kedge.conf", "upgrade", "way-back", "1s")
            self.install(node.number, new)
            self.settle()
            for i in (1, 3):  # in between, an old node and a new one
                self.replay(web.client(c, i, bearer=token), recorded, node.name)
        c.wait_for(lambda: c.status()["level"] == previous_release.current_level(), 60, "the feature level rises")

        c.wait_for(c.has_room, 60, "all nodes have reported their disks")
        c.command(1, "restore", VM, "--target", "nas", "--as", "from-backup", timeout=120)
        c.command(1, "restore", VM + "@before", "--as", "from-snapshot", timeout=120)
        c.command(1, "backup", "run", VM, "--target", "nas", timeout=120)
        owner = self.settle()
        late = self.told()
        encrypted.reboot(c, owner)
        c.wait_formed()
        self.settle()
        for vm, told in ((VM, late), ("from-backup", self.early), ("from-snapshot", self.early)):
            with mock.patch.object(harness, "BUILD", new):  # the old kedge-convert is not built
                content = disks.guest_log.log_on(test_encrypted_guests.export(c, vm))
            self.assertGreater(disks.guest_log.check(content, told), 0)
        c.wait_within(self.states_agree, 50, "all nodes have the same state")


if __name__ == "__main__":
    harness.main()
