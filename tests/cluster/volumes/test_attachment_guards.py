#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Attachments together with policies, backups, git and failed nodes."""
import contextlib
import pathlib

import harness
import git_server
import stand_ins
from stand_ins import disk, text_of
from test_attachments import OWNER, attach, row_of, volume, worker

DEADLINE = 90


class Features(harness.ClusterCase):
    """No guest runs."""

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = harness.NoGuests(1, name=cls.__name__)
        cls.cluster.wait_for(cls.cluster.has_room, DEADLINE, "the node has reported its disk")

    def test_policies_for_disks_cover_attachments(self) -> None:
        c = self.c
        rule = {"kind": "policy", "name": "small", "selector": {"tier": "a"},
                "conditions": [{"field": "spec.disks.size", "at-most": "2MiB"},
                               {"field": "spec.disks.description", "is": "set"}]}
        document = worker("ruled", labels={"tier": "a"}, disks=[disk("root", size="1MiB", replicas=1, description="x")],
                          **{"volume-slots": 3})

        def result() -> tuple[str, str]:
            (row,) = c.kedge(1, "compliance", "report")["policies"][0]["results"]
            return row["result"], row["evidence"]

        self.addCleanup(c.command, 1, "policy", "rm", "small")
        c.apply(1, text_of(document, rule, volume("fits"), volume("early", size="3MiB"), volume("late", size="3MiB")))
        attach(c, "fits", "ruled")
        self.assertEqual(result()[0], "passed")
        attach(c, "early", "ruled")
        self.assertEqual(result(), ("violated", "spec.disks[early].size is 3MiB (at-most: 2MiB)"))

        c.apply(1, text_of({**rule, "effect": "deny"}))
        self.assertIn("denies vm 'ruled': spec.disks[late].size",
                      c.command(1, "volume", "attach", "late", "ruled", check=False).stderr)
        self.assertIn("denies vm 'ruled': spec.disks[fits].size",
                      c.apply(1, text_of(volume("fits", size="3MiB")), False).stderr)
        c.apply(1, text_of({**document, "description": "changed"}, volume("early", size="3MiB", description="changed"),
                           volume("fits", size="2MiB")))
        c.command(1, "volume", "detach", "early")
        self.assertEqual(result()[0], "passed")

    def test_what_leaves_an_attachment_behind_is_an_alert(self) -> None:
        c, nas = self.c, pathlib.Path(self.c.root, "nas")
        nas.mkdir()
        policy = {"kind": "backup-policy", "name": "nightly", "target": "nas", "vms": ["saved"], "include": ["none"]}
        plan = {"kind": "recovery-plan", "name": "pair", "target": "nas", "vms": ["saved"],
                "peer": "00000000-0000-4000-8000-000000000000"}

        def expect(text: str) -> None:
            def is_so() -> bool:
                found = [alert["text"] for alert in c.status(1)["alerts"] if "attached volume" in alert["text"]]
                return any(text in each for each in found) if text else not found

            c.wait_for(is_so, 30, "the alert says: " + text)

        c.apply(1, text_of(worker("saved"), volume("books"), policy,
                           {"kind": "backup-target", "name": "nas", "type": "directory", "path": str(nas)}))
        attach(c, "books", "saved")
        expect("books is not backed up")
        c.apply(1, text_of({**policy, "include": ["volumes"]}))
        expect("")
        c.apply(1, text_of(plan))
        expect("books is not in recovery plan pair")
        c.apply(1, text_of({**plan, "volumes": ["books"]}))
        expect("")

    def test_a_source_leaves_attachments_alone(self) -> None:
        c, document = self.c, worker("w" * 58)
        repo = self.enterContext(contextlib.closing(git_server.Repository()))

        def sync(*documents: object) -> None:
            repo.commit({"a.yaml": text_of(volume("declared"), *documents)})
            c.command(1, "source", "sync", "git", timeout=DEADLINE)

        repo.commit({"a.yaml": text_of(volume("declared"), document)})
        c.apply(1, text_of(volume("claim"), {"kind": "source", "name": "git", "url": repo.url, "ca": repo.ca,
                                             "signers": repo.signers, "prune": True}))
        c.command(1, "source", "sync", "git", timeout=DEADLINE)
        for name in "claim", "declared":
            attach(c, name, document["name"])
        sync({**document, "description": "changed", "disks": [disk("new", replicas=1)]})
        self.assertEqual(c.kedge(1, "source", "sync", "git")["drift"], [])
        self.assertIn("changed", c.command(1, "get", "vm", document["name"]).stdout)
        self.assertEqual([row_of(c, name)["attachment"]["owner"] for name in ("claim", "declared")], [OWNER] * 2)
        sync()
        c.wait_for(lambda: not any(row_of(c, name)["vm"] for name in ("claim", "declared")), DEADLINE,
                   "the VM is pruned, and both volumes remain")


class Unavailable(harness.ClusterCase):
    """With stand-ins for QEMU."""

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = stand_ins.Cluster(cls.nodes, name=cls.__name__)

    def test_a_running_vm_gets_no_volume_that_would_keep_it_from_restarting(self) -> None:
        c = self.c
        c.apply(1, text_of(worker("host", run=True, disks=[disk("root", replicas=1, nodes=["n1"])]),
                           volume("away", nodes=["n3"])), True, "--wait")
        c.kill_node(3)
        c.wait_for(lambda: {n["name"]: n["state"] for n in c.status(1)["nodes"]}["n3"] == "down", DEADLINE,
                   "the node is down")
        self.assertIn("no usable replica", c.command(1, "volume", "attach", "away", "host", check=False).stderr)
        c.start(3)
        c.wait_for(lambda: c.command(1, "volume", "attach", "away", "host", "--wait", check=False,
                                     timeout=DEADLINE).returncode == 0, DEADLINE, "it is plugged in", poll=1)


if __name__ == "__main__":
    harness.main()
