# SPDX-License-Identifier: Apache-2.0
"""Documents and queries for the tests of VM sets and load balancers."""
import json

import harness


def template(cmdline="", **fields):
    boot = {"kernel": harness.GUEST + "/vmlinuz", "initrd": harness.GUEST + "/initrd.img",
            "cmdline": harness.CMDLINE + " kedge.pause=60 " + cmdline}
    return {"memory": "64MiB", "boot": boot, **fields}


def vm_set(name, member, **fields):
    return {"kind": "vm-set", "name": name, "min-ready": "1s", "template": member,
            **{key.replace("_", "-"): value for key, value in fields.items()}}


class Sets(harness.ClusterCase):
    deadline_s, poll_s = 120, 0.1

    def setUp(self):
        super().setUp()
        self.until(self.c.has_room, "the cluster is ready")

    def kedge(self, *args):
        return self.c.kedge(None, *args)

    def apply(self, *documents, check=True):
        return self.c.apply(None, "\n---\n".join(map(json.dumps, documents)), check)

    def status(self, name, kind="vm-set"):
        return self.kedge(kind, "show", name)["status"]

    def reach(self, name, state="ready", kind="vm-set", **expected):
        def is_reached():
            status = self.status(name, kind)
            if not {"state": state, **expected}.items() <= status.items():
                raise KeyError(status)
            return status

        return self.until(is_reached, "%s %s is %s" % (kind, name, state))

    def members(self, name, state="ready", **expected):
        return {m["name"]: m for m in self.reach(name, state, **expected)["members"]}

    def remove(self, name):
        self.kedge("vm-set", "rm", name)
        self.until(lambda: not self.kedge("vm", "ls", "--label", "vm-set=" + name)["vms"], "the members are gone")

    def alerts(self, name):
        return {a["code"]: a["text"] for a in self.kedge("status")["alerts"] if a["object"] == name}

    def events(self, name):
        return [e["text"] for e in self.kedge("events", "--limit", "1000")["events"] if e["object"] == name]
