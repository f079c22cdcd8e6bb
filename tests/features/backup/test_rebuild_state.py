#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A rebuild restores state, not old orders: finished operations, protection and isolation."""
import os
import pathlib
import sys
import tempfile
import unittest
from unittest import mock

import fleets
import harness
import previous_release
import stand_ins
import test_backups
from stand_ins import disk, text_of, vm

sys.path.insert(0, harness.ROOT + "/tests/features/updates")
import update_hosts  # noqa: E402

SIGNER = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43
POLICY = {"kind": "backup-policy", "name": "p", "target": "nas", "interval": "1d", "include": ["configuration"],
          "match-labels": {"scheduled": "yes"}}


def run(c, *args):
    return c.command(1, *args, timeout=300).stdout


def status(c, kind, name):
    return c.kedge(1, kind, "show", name)["status"]


class Case(unittest.TestCase):
    def open_site(self, make):
        """The site that will be lost, with the target nas."""
        c = self.enterContext(make(1, name="lost"))
        test_backups.wait_ready(c)
        os.mkdir(c.root + "/nas")
        self.file, self.key = pathlib.Path(c.root, "nas.yaml"), pathlib.Path(c.root, "nas.key")
        self.file.write_text(test_backups.target_yaml("nas", c.root + "/nas"), "utf-8")
        c.wait_for(lambda: c.apply(1, self.file.read_text("utf-8") + "---\n" + text_of(POLICY)), 30, "it has its level")
        self.key.write_text(run(c, "backup", "key", "export", "nas"), "utf-8")
        return c

    def rebuild(self, lost, *options, make=harness.NoGuests):
        """Returns the new cluster, and the plan's notes."""
        run(lost, "backup", "run", "site:configuration")
        lost.kill_node(1)
        new = self.enterContext(make(1, name="rebuilt"))
        new.wait_for(lambda: new.has_room() and new.status(1)["level"] == previous_release.current_level(), 60, "ready")
        self.plan = new.kedge(1, "site", "rebuild", "nas", "-f", str(self.file), "--key", str(self.key), "--yes",
                              *options, timeout=300)["plan"]
        return new, {o["name"]: o["reason"] for o in self.plan["objects"]}


class Guards(Case):
    def test_protection_and_isolation_are_those_of_the_configuration(self):
        c = self.open_site(stand_ins.Cluster)
        one = [disk("root", replicas=1)]
        c.apply(1, text_of(vm("erp", disks=one, networks=["lan"]), vm("freed", disks=one, run=False, protect=True),
                           vm("router", disks=[], networks=["lan"], run=False), vm("plain", disks=one),
                           vm("paired", disks=[], run=False),
                           {"kind": "recovery-plan", "name": "pair", "target": "nas", "vms": ["paired"],
                            "peer": "00000000-0000-4000-8000-000000000000"},
                           {"kind": "volume", "name": "books", "size": "1MiB", "replicas": 1}))
        for name in ("erp", "freed", "plain", "volume:books"):
            c.wait_for(lambda name=name: run(c, "backup", "run", name), 60, "it is backed up")
        c.apply(1, text_of({"kind": "patch-plan", "name": "once", "vms": ["freed"]},
                           {"kind": "fleet-site", "name": "s"},
                           {"kind": "source", "name": "git", "url": "https://127.0.0.1:1/site.git",
                            "signers": SIGNER}))
        c.command(1, "patch-plan", "run", "once", check=False)
        c.wait_for(lambda: status(c, "patch-plan", "once")["state"] == "failed", 30, "the stopped VM is skipped")
        run(c, "vm", "set", "erp", "protect=true", "disks.root.protect=true")
        run(c, "vm", "set", "freed", "protect=false")
        run(c, "volume", "set", "books", "protect=true")
        for name in ("erp", "router", "paired"):
            run(c, "vm", "isolate", name, "--no-snapshot")
        new, notes = self.rebuild(c, make=stand_ins.Cluster)

        self.assertEqual([notes[name] for name in ("erp", "router", "books", "freed")],
                         ["stays protected and isolated, and is not started", "stays isolated, and is not started",
                          "stays protected", None])
        self.assertEqual({o["name"] for o in self.plan["objects"] if o["action"] == "withhold"}, {"git", "s", "paired"})
        self.assertIn("was isolated", notes["paired"])
        self.assertEqual(status(new, "patch-plan", "once")["state"], "failed")
        self.assertEqual([run(new, "get", kind, name).count("protect: true")
                          for kind, name in (("vm", "erp"), ("volume", "books"), ("vm", "freed"))], [2, 1, 0])
        new.wait_for(lambda: new.qemus("plain"), 30, "another VM is started")
        self.assertEqual({name for code, name in test_backups.alerts(new) if code == "vm-isolated"}, {"erp", "router"})
        self.assertIn("run: false", run(new, "get", "vm", "erp"))
        run(new, "vm", "reconnect", "router")
        self.assertNotIn(("vm-isolated", "router"), test_backups.alerts(new))


class Orders(Case):
    slow = True

    def add_host(self):
        """The next cluster can install updates."""
        host = update_hosts.Host(self.enterContext(tempfile.TemporaryDirectory()))
        for cleanup in (host.server_close, host.shutdown, host.cut):
            self.addCleanup(cleanup)
        self.enterContext(mock.patch.dict(os.environ, KEDGE_HOST_DIR=str(host.dir / "run"),
                                          KEDGE_POWER_SOCKET=str(host.put("power"))))
        return host

    def test_no_host_update_runs_again(self):
        self.add_host()
        c = self.open_site(harness.NoGuests)
        run(c, "host-update", "create", "finished", "allow-restart=true")
        c.wait_for(lambda: status(c, "host-update", "finished")["state"] == "done", 90, "the update is done")
        run(c, "host-update", "create", "pending", "allow-restart=true", "window=Mon 02:00-02:01")
        self.add_host()
        new, notes = self.rebuild(c)
        self.assertEqual([(notes[name], status(new, "host-update", name)["state"]) for name in ("finished", "pending")],
                         [("does not run again", "done"), ("does not run again", "failed")])
        run(new, "host-update", "set", "pending", "attempt=2", "window=")
        new.wait_for(lambda: status(new, "host-update", "pending")["state"] == "done", 90, "it runs on request")

    def test_a_hub_sends_no_rollout_again(self):
        def rollout(name, soak):
            document = vm(name, disks=[], run=False, description="${values.text}")
            return {"kind": "fleet-rollout", "name": name, "soak": soak, "documents": text_of(document)}

        def states(c):
            return {r["name"]: r["state"] for r in c.kedge(1, "fleet", "status")["rollouts"]}

        def vms():
            return {row["name"] for row in site.kedge(1, "vm", "ls")["vms"]}

        hub, site = self.open_site(harness.NoGuests), self.enterContext(harness.NoGuests(1, name="site"))
        site.command(1, "fleet", "enrol", "--role", "admin", "-", text=fleets.token(hub, "a"), timeout=90)
        hub.apply(1, text_of({"kind": "fleet-site", "name": "a", "values": {"text": "old"}}, rollout("done", "1s"),
                             rollout("soaking", "1h")))
        hub.wait_for(lambda: status(hub, "fleet-rollout", "done")["state"] == "complete" and len(vms()) == 2, 90,
                     "one rollout is complete")
        for name in vms():
            site.delete(name)
        new, _ = self.rebuild(hub, "--restore-access")
        self.assertEqual(new.node(1).listen, hub.node(1).listen)
        for _ in range(2):
            new.wait_for(lambda: fleets.sites(new)["a"]["health"] in ("ok", "warning", "critical"), 90, "it connects")
            new.wait_for(lambda: states(new) == {"done": "complete", "soaking": "stopped"}, 30, "the rollouts rest")
            new.wait_for(lambda: "vm done is missing" in str(fleets.sites(new)["a"]), 60, "the site reports its drift")
            new.holds_for(lambda: not vms(), 2, "the site gets no documents")
            new.kill_node(1)
            new.start(1)
        new.wait_for(lambda: run(new, "fleet-site", "set", "a", "values.text=new"), 30, "a value is changed")
        site.wait_for(lambda: site.vm(1, "done")["description"] == "new", 90, "a new value is sent")
        self.assertEqual(vms(), {"done"})


if __name__ == "__main__":
    harness.main()
