#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A broken appliance is no fault of the node, whatever its error says."""
import hashlib
import json
import os
import shutil

import harness
import appliances
import previous_release
import stand_in


class Site(harness.NoGuests):
    def configure(self, i):
        """The worker has no privileges, so it gets programs that it can reach."""
        super().configure(i)
        node = self.node(i)
        node.bin = self.root + "/bin"
        os.chmod(self.root, 0o711)
        os.mkdir(node.bin)
        previous_release.install(node, harness.BUILD)
        shutil.copy2(harness.BUILD + "/kedge-convert", node.bin)


class BrokenOva(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Site(1, name=cls.__name__)

    def test_it_fails_at_the_first_attempt(self):
        ova = appliances.tar({"a.ovf": appliances.ovf("x", [None]).replace("ovf:/disk/d0", "ovf:/other").encode()})
        server = self.enterContext(stand_in.Server(lambda request: (200, ova)))
        self.c.apply(1, json.dumps({"kind": "ova-import", "name": "a", "url": server.url + "/a.ova",
                                    "sha256": hashlib.sha256(ova).hexdigest(), "networks": ["none"]}))
        job = self.c.wait_for(lambda: next((j for j in self.c.kedge(1, "job", "ls")["jobs"] if j["error"]), None), 60,
                              "the job has an error")
        self.assertIn("not in the package", job["error"])
        self.assertEqual((job["state"], job["attempt"]), ("failed", 1))


if __name__ == "__main__":
    harness.main()
