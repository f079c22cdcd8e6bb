#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Previews agree with the real run (docs/guides/changes.md), and a source keeps what was set by hand."""
import contextlib
import json
from typing import Any

import harness
import git_server
import pools
import stand_ins
import traffic
import workstation
from stand_ins import changed_fields, disk, effects, text_of, vm

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f "
DIFFERS = 2


def volume(name: str, **more: object) -> dict[str, Any]:
    return {"kind": "volume", **disk(name, **{"replicas": 1, **more})}


def bare(name: str, **more: object) -> dict[str, Any]:
    return {"kind": "vm", "name": name, "memory": "32MiB", "disks": [disk("root", replicas=1)], **more}


def network(name: str, **more: object) -> dict[str, Any]:
    return {"kind": "network", "name": name, "managed": True, "encrypt": False, **more}


class Previews(harness.ClusterCase):
    slow = True

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = c = stand_ins.Cluster(1, namespaces=True, name="previews")
        c.wait_for(c.has_room, 60, "the node is ready")

    def setUp(self) -> None:
        super().setUp()
        harness.ip("-n", self.c.hub, "addr", "replace", "10.77.0.70/24", "dev", "br0")
        with traffic.inside(self.c.hub):
            self.repo = self.enterContext(contextlib.closing(git_server.Repository("10.77.0.70")))

    def follow(self, *documents: dict[str, Any], **more: object) -> None:
        self.commit(*documents)
        self.c.apply(1, text_of({"kind": "source", "name": "git", "url": self.repo.url, "ca": self.repo.ca,
                                 "signers": self.repo.signers, "directory": "./site/", "interval": "24h", "prune": True,
                                 **more}))
        self.addCleanup(self.c.command, 1, "delete", "source", "git")
        self.sync()

    def commit(self, *documents: dict[str, Any]) -> str:
        return str(self.repo.commit({"site/part/a.yaml": text_of(*documents)}))

    def sync(self, *options: str) -> dict[str, Any]:
        return dict(self.c.kedge(1, "source", "sync", "git", *options))

    def diff(self, status: int, directory: str = "site") -> dict[str, Any]:
        done = self.c.command(1, "diff", "-f", str(self.repo.work / directory), "--json", check=False)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return dict(json.loads(done.stdout))

    def spec(self, kind: str, name: str) -> dict[str, Any]:
        return dict(stand_ins.call(self.c.node(1), "resource.get", kind=kind, name=name)["spec"])

    def test_previews_of_a_commit_name_what_it_resets_and_prunes(self) -> None:
        self.repo.commit({"site/b.yaml": text_of(bare("other", run=False))})
        self.follow(bare("archive", run=False, protect=True, disks=[disk("root", replicas=1, protect=True)]),
                    volume("books", protect=True), vm("old", run=False, disks=[]))
        self.assertEqual(changed_fields(self.diff(0)), set())
        head = self.commit(bare("archive"), volume("books"))
        diff, plan = self.diff(DIFFERS), self.sync("--dry-run")
        for preview in (diff, plan):
            self.assertEqual(changed_fields(preview), {
                ("vm", "archive", "run"), ("vm", "archive", "protect"), ("vm", "archive", "disks.root.protect"),
                ("volume", "books", "protect")})
            self.assertEqual(effects(preview), {("start", "archive"), ("unprotect", "archive"), ("remove", "old"),
                                                ("unprotect", "archive.root"), ("unprotect", "books")})
            self.assertEqual(preview["prunes"], ["vm old"])
        self.assertIn("applies volume books: protect", self.c.command(1, "source", "sync", "git", "--dry-run").stdout)
        part = self.diff(DIFFERS, "site/part")
        self.assertEqual((changed_fields(part), part.get("prunes")), (changed_fields(diff), None))
        by_apply = self.c.kedge(1, "apply", "-f", str(self.repo.work / "site"), "--dry-run")
        self.assertEqual(changed_fields(by_apply), set())
        self.assertTrue(self.spec("vm", "archive")["protect"])
        self.sync()
        self.assertEqual([self.spec("vm", "archive")[field] for field in ("run", "protect")], [True, False])
        self.diff(0)
        self.c.wait_for(lambda: any(e["detail"].startswith(f"commit={head} fields=") and "protect" in e["detail"]
                                    for e in workstation.audit_entries(self.c, 1, "--user", "source:git")),
                        30, "the audit trail names the fields")

    def test_a_commit_that_replaces_every_object(self) -> None:
        self.follow(vm("replaced", run=False, disks=[]))
        self.commit(vm("successor", run=False, disks=[]))
        self.assertEqual([self.diff(DIFFERS).get("prunes"), self.sync("--dry-run")["prunes"]], [["vm replaced"]] * 2)

    def test_the_root_of_a_checkout_is_recognized_by_its_remote(self) -> None:
        self.follow(vm("first", run=False, disks=[]), directory=".")
        self.commit(vm("second", run=False, disks=[]))
        self.repo.git("remote", "add", "origin", "https://git.example.test/shops/other.git")
        self.assertNotIn("source", self.diff(DIFFERS, "."))
        for url in self.repo.url, "git@git.example.test:work.git", "https://ci:token@git.example.test/fork/work.git/":
            self.repo.git("remote", "set-url", "origin", url)
            self.assertEqual(self.diff(DIFFERS, ".").get("prunes"), ["vm first"], url)
        self.repo.git("worktree", "add", "../branch")
        self.assertEqual(self.diff(DIFFERS, "../branch").get("prunes"), ["vm first"])
        self.assertEqual(self.sync("--dry-run")["prunes"], ["vm first"])

    def test_a_member_learns_that_its_plan_is_partial(self) -> None:
        def diff() -> Any:
            return self.c.command(1, "diff", "-f", str(self.repo.work / "site"), "--context", context, check=False)

        own, context = vm("own", project="lab", run=False, disks=[]), self.c.root + "/lab.kedge"
        self.c.command(1, "project", "create", "lab")
        self.c.command(1, "cert", "issue", "lab", "--role", "operator", "--project", "lab", "--output", context)
        self.follow(own, vm("hidden", run=False, disks=[]))
        self.commit(own)
        done = diff()
        self.assertIn("this plan is partial", done.stderr)
        self.assertNotIn("hidden", done.stdout + done.stderr)
        self.assertEqual(done.returncode, DIFFERS)
        self.assertEqual([self.diff(DIFFERS).get(key) for key in ("prunes", "partial")], [["vm hidden"], None])
        self.sync()
        self.assertEqual((diff().returncode, diff().stderr), (0, ""))

    def test_a_plan_names_drift_only_if_it_is_corrected(self) -> None:
        self.follow(bare("drifts", run=True))
        self.c.command(1, "vm", "set", "drifts", "run=false")
        for options, expected in (((), set()), (("--force",), {("start", "drifts")})):
            self.assertEqual(effects(self.sync("--dry-run", *options)), expected)
            self.assertFalse(self.spec("vm", "drifts")["run"])

    def test_a_source_resets_only_its_own_values(self) -> None:
        def documents(name: str, values: str) -> list[dict[str, Any]]:
            nics = {"networks": ["net-" + values]} if values else {}
            notes = {"description": values, "labels": {"by": values}, "protect": values == "hand"} if values else {}
            own = {"run": values == "git", "protect": values == "hand", "login": {"ssh-keys": [KEY + values]}, **nics}
            return [bare(name, **own if values else {}, disks=[disk("root", replicas=1, **notes)]),
                    volume(name, **notes), {"kind": "vm-set", "name": name, "count": 0, "template": {
                        "memory": "32MiB", "disks": [disk("root", replicas=1)], **nics}}]

        def specs(name: str) -> list[dict[str, Any]]:
            return [{**self.spec(kind, name), "name": ""} for kind in ("vm", "volume", "vm-set")]

        self.c.apply(1, text_of(network("net-git"), network("net-hand")))
        self.follow(*documents("touched", "git"), *documents("untouched", "git"))
        self.c.apply(1, text_of(*documents("touched", "hand")))
        by_hand = specs("touched")
        self.assertTrue(self.sync()["drift"])
        self.commit(*documents("touched", ""), *documents("untouched", ""), *documents("new", ""))
        self.assertEqual({name for _, name, _ in changed_fields(self.diff(DIFFERS))}, {"untouched"})
        self.sync()
        self.assertEqual((specs("touched"), specs("untouched")), (by_hand, specs("new")))

    def test_a_source_resets_the_pool_and_the_backup_setting(self) -> None:
        def documents(**storage: object) -> list[dict[str, Any]]:
            return [bare("recorder", run=False, disks=[disk("root", replicas=1, **storage)]),
                    volume("films", **storage), volume("moved", **storage)]

        for name in "hdd", "nvme":
            pools.Pool(self, 1, name, "ext4").wait("ok")
        self.follow(*documents(pool="hdd", backup=False))
        self.c.command(1, "volume", "set", "moved", "pool=nvme")
        self.commit(*documents())
        self.sync()
        specs = [self.spec("volume", name) for name in ("recorder.root", "films", "moved")]
        self.assertEqual([(spec.get("pool", "default"), spec.get("backup", True)) for spec in specs],
                         [("default", True), ("default", True), ("nvme", True)])
        self.diff(0)

    def test_a_vm_that_was_stopped_by_hand_returns_stopped(self) -> None:
        anchor = vm("anchor", run=False, disks=[])
        self.follow(anchor, bare("returns", run=True))
        self.c.command(1, "vm", "set", "returns", "run=false")
        for documents in ([], [bare("returns")]):
            self.commit(anchor, *documents)
            self.sync()
            self.assertEqual(self.c.vm(1, "returns") is not None, bool(documents))
        self.assertFalse(self.spec("vm", "returns")["run"])

    def test_previews_get_the_refusals_of_the_store(self) -> None:
        shop = {"kind": "project", "name": "shop", "networks": ["shared"]}
        kept = [network("shared"), shop, bare("till", project="shop", run=False, networks=["shared"])]
        self.follow(*kept, role="admin")
        for pattern, documents in (
                ("may not use", [kept[0], {**shop, "networks": []}, kept[2]]),
                ("different projects", [*kept, volume("till.root", project="default")]),
                ("at most 64 objects", [*kept, *({"kind": "project", "name": f"p{i}"} for i in range(64))])):
            with self.subTest(pattern):
                self.commit(*documents)
                site = str(self.repo.work / "site")
                for words in (("diff", "-f", site), ("source", "sync", "git", "--dry-run"), ("source", "sync", "git")):
                    self.assertIn(pattern, self.c.command(1, *words, check=False).stderr, words)
                dry, real = (self.c.command(1, "apply", "-f", site, *more, check=False) for more in (["--dry-run"], []))
                self.assertIn(pattern, real.stderr)
                self.assertEqual((dry.returncode, dry.stderr), (real.returncode, real.stderr))

    def test_a_diff_has_the_role_of_the_source(self) -> None:
        self.follow(bare("plain", run=False), role="operator")
        self.commit(bare("plain", run=False), {"kind": "project", "name": "forbidden"})
        for words in (("diff", "-f", str(self.repo.work / "site")), ("source", "sync", "git")):
            self.assertIn("admin", self.c.command(1, *words, check=False).stderr, words)


if __name__ == "__main__":
    harness.main()
