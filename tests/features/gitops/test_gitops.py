#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Sources against real git, HTTPS and SSH signatures, in a cluster without guests."""
import contextlib
import json
import random
import subprocess
from pathlib import Path

import harness
import git_server
import processes
import web
import workstation
from key_servers import document

DEADLINE = 120


def vm(name, memory="64MiB", **fields):
    return document("vm", name, memory=memory, run=False, **fields)


def validate(path):
    return subprocess.run([harness.BUILD + "/kedge", "validate", "-f", path, "--json"], text=True, check=False,
                          env={"KEDGE_DIR": "/nonexistent"}, capture_output=True, timeout=DEADLINE)


class GitOps(harness.ClusterCase):
    slow = True
    long_needs = ()
    deadline_s, poll_s = DEADLINE, 0.2

    @classmethod
    def setUpClass(cls):
        cls.cluster = harness.NoGuests(3, name=cls.__name__)

    def setUp(self):
        super().setUp()
        self.c.wait_formed()
        self.repo = self.enterContext(contextlib.closing(git_server.Repository()))
        self.node = 1

    def tearDown(self):
        for source in self.kedge("source", "ls")["resources"]:
            self.kedge("source", "rm", source["name"])
        super().tearDown()

    def kedge(self, *args):
        return self.c.kedge(self.node, *args)

    def source(self, name="site", **fields):
        return document("source", name, **{"url": self.repo.url, "ca": self.repo.ca, "signers": self.repo.signers,
                                           "directory": name, "interval": "24h", **fields})

    def define(self, name="site", **fields):
        self.c.apply(self.node, self.source(name, **fields))
        self.until(lambda: not self.status(name)["syncing"], "the first check")

    def status(self, name="site"):
        return self.kedge("source", "show", name)["status"]

    def sync(self, *options, name="site"):
        return self.kedge("source", "sync", name, *options)

    def get(self, kind, *name):
        return self.c.command(self.node, "get", kind, *name, check=False).stdout

    def alerts(self):
        return {a["code"] for a in self.c.status(self.node)["alerts"] if a["code"].startswith("source-")}

    def fails(self, state, pattern, name="site"):
        before = self.status(name)["commit"], self.get("vm")
        done = self.c.command(self.node, "source", "sync", name, check=False)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertRegex(done.stderr, pattern)
        status = self.status(name)
        self.assertEqual((status["state"], status["commit"], self.get("vm")), (state, *before))
        self.assertIn("source-failing", self.alerts())

    def test_bad_commits_change_nothing(self):
        self.repo.commit({"site/a.yaml": vm("steady")})
        self.define(prune=True)
        for key in (None, "stranger"):
            self.repo.commit({"site/a.yaml": vm("steady", "96MiB")}, key=key)
            self.fails("unsigned", "no valid signature")
        for state, pattern, text in (("invalid", r"site/b.yaml:3:\d+: .*memroy", "kind: vm\nname: b\nmemroy: 1GiB\n"),
                                     ("invalid", "also defined in site/a.yaml", vm("steady")),
                                     ("invalid", "exceeds 1 MiB", "#" * (2 << 20)),
                                     ("refused", "network not found", vm("b", networks=["nowhere"]))):
            self.repo.commit({"site/b.yaml": text})
            self.fails(state, pattern)
        self.repo.commit({"site/a.yaml": None, "site/b.yaml": None})
        self.fails("invalid", "has no resource files")
        series = 'kedge_source_failing{source="site"} 1'
        self.until(lambda: series in self.c.command(None, "metrics").stdout, "the metric")
        good = self.repo.commit({"site/a.yaml": vm("steady", "96MiB")})
        self.assertEqual((self.sync()["commit"], self.alerts()), (good, set()))
        self.assertIn("96MiB", self.get("vm", "steady"))
        self.repo.commit({"large": random.randbytes(33 << 20)})
        self.fails("invalid", "exceeds 32 MiB")
        self.define(branch="other")
        self.fails("unreachable", "no branch 'other'")

    def test_a_rewritten_branch_is_accepted_once(self):
        self.repo.commit({"site/a.yaml": vm("rewritten")})
        self.define()
        amended = self.repo.commit({"site/a.yaml": vm("rewritten", "96MiB")}, "--amend")
        self.fails("rewritten", "accept-rewrite: " + amended)
        self.define(accept_rewrite=amended)
        self.assertEqual(self.status()["commit"], amended)
        for _ in range(20):
            self.repo.commit({}, key=None)
        self.assertEqual(self.repo.commit({"site/a.yaml": vm("rewritten", "128MiB")}), self.sync()["commit"])
        self.repo.git("reset", "--hard", amended)
        self.fails("rewritten", "does not descend")

    def test_drift_is_shown_and_corrected_even_offline(self):
        self.repo.commit({"site/a.yaml": vm("edited") + vm("removed")})
        self.define()
        self.c.apply(1, vm("edited", "96MiB"))
        self.kedge("delete", "vm", "removed")
        self.assertEqual(self.sync()["drift"], ["vm edited: differs in memory", "vm removed: missing"])
        self.assertEqual(self.alerts(), {"source-drift"})
        self.assertIn("96MiB", self.get("vm", "edited"))
        self.assertEqual(self.sync("--force")["state"], "synced")
        self.assertIn("64MiB", self.get("vm", "removed"))
        self.repo.is_down = True
        self.fails("unreachable", "cannot read the repository")
        self.c.apply(1, vm("edited", "96MiB"))
        self.define(correct_drift=True, paused=True)
        self.assertIn("96MiB", self.get("vm", "edited"))
        self.define(correct_drift=True)
        self.assertIn("64MiB", self.get("vm", "edited"))

    def test_pruning_is_opt_in_and_keeps_volumes(self):
        self.c.apply(1, vm("manual", disks=[{"name": "root", "size": "1MiB"}]))
        self.repo.commit({"site/a.yaml": vm("stays"), "site/b.yaml": vm("released"), "site/c/d.yml":
                          vm("pruned", disks=[{"name": "root", "size": "1MiB"}], networks=["back"]) +
                          document("volume", "data", size="1MiB") + document("network", "back", bridge="br9")})
        self.define()
        self.repo.commit({"site/b.yaml": None})
        self.assertEqual(self.sync()["objects"], 4)
        self.define(prune=True)
        self.assertEqual(self.status()["state"], "synced")
        self.repo.commit({"site/c/d.yml": None})
        self.assertEqual(self.sync()["drift"], ["network back: will be pruned once it is unused"])
        self.assertEqual(self.sync()["objects"], 1)
        self.kedge("source", "rm", "site")
        self.assertEqual(self.get("vm", "pruned") + self.get("network", "back"), "")
        for kept in ("vm stays", "vm released", "vm manual", "volume data", "volume pruned.root"):
            self.assertTrue(self.get(*kept.split()), kept)

    def test_a_revert_restores_the_identity_of_a_vm(self):
        names, disks = ("reverted", "erased"), [{"name": "root", "size": "1MiB"}]
        files = {"site/a.yaml": vm("anchor"), "site/b.yaml": "".join(vm(name, disks=disks) for name in names)}
        self.repo.commit(files)
        self.define(prune=True)
        before = {name: self.c.vm(1, name)["uuid"] for name in names}
        self.repo.commit({"site/b.yaml": None})
        self.assertEqual((self.sync()["objects"], self.get("vm", "reverted")), (1, ""))
        self.kedge("delete", "volume", "erased.root")
        self.until(lambda: not self.get("volume", "erased.root"), "the disk is erased")
        self.repo.commit(files)
        self.sync()
        self.assertEqual([name for name in names if self.c.vm(1, name)["uuid"] == before[name]], ["reverted"])
        self.kedge("vm", "erase", "reverted")
        self.sync("--force")
        self.assertEqual(self.c.vm(1, "reverted")["uuid"], before["reverted"])
        self.repo.commit({"site/b.yaml": None})
        self.sync()
        self.kedge("vm", "undelete", "reverted")
        self.sync()
        self.assertEqual(self.c.vm(1, "reverted")["uuid"], before["reverted"])

    def test_only_a_revert_gets_the_disks_of_a_deleted_vm(self):
        def disk():
            return self.kedge("volume", "show", "kiosk.root")["volume"]["id"]

        image = Path(self.c.root, "base.raw")
        image.write_bytes(b"\x11" * 4096)
        self.c.command(1, "image", "add", "base", str(image))
        files = {"site/a.yaml": vm("keel"), "site/b.yaml": vm("kiosk", disks=[{"name": "root", "image": "base"}])}
        self.repo.commit(files)
        self.define(prune=True)
        first = disk()
        for commit in {"site/b.yaml": None}, files:
            self.repo.commit(commit)
            self.sync()
        self.assertEqual((bool(self.c.vm(1, "kiosk")), disk()), (True, first))

        self.kedge("vm", "rm", "kiosk", "--wait")
        done = self.c.command(self.node, "source", "sync", "site", "--force", check=False)
        self.assertRegex(done.stderr, "data of a deleted VM.*kedge volume set-aside.*kedge vm undelete kiosk")
        self.assertIsNone(self.c.vm(1, "kiosk"))
        self.kedge("volume", "set-aside", "kiosk.root")
        self.sync("--force")
        self.assertNotEqual(disk(), first)

    def test_pruning_spares_namesakes_sites_and_secrets(self):
        self.repo.commit({"site/a.yaml": vm("anchor"), "site/b.yaml": vm("namesake") + vm("recreated") +
                          document("fleet-site", "shop") + document("secret", "pin", value="1")})
        self.define(role="admin", prune=True)
        self.kedge("vm", "rm", "recreated")
        self.sync("--force")
        self.kedge("vm", "rm", "namesake")
        self.c.apply(1, vm("namesake"))
        self.repo.commit({"site/b.yaml": None})
        self.assertEqual((self.sync()["objects"], self.get("vm", "recreated")), (1, ""))
        for kept in ("vm namesake", "fleet-site shop", "secret pin"):
            self.kedge("delete", *kept.split())

    def test_a_prerequisite_may_arrive_with_its_user(self):
        def commit(limit, size):
            condition = {"field": "spec.disks.size", "at-most": limit}
            return self.repo.commit({
                "site/a.yaml": vm("db" + size, labels={"a": "b"}, disks=[{"name": "data", "volume": "v" + size}]) +
                document("volume", "v" + size, size=size),
                "site/b.yaml": limit and document("policy", "small", effect="deny", selector={"a": "b"},
                                                  conditions=[condition])})

        commit("1m", "1m")
        self.define(role="admin", prune=True)
        commit("2m", "3m")
        self.fails("refused", "policy 'small' denies")
        for limit, size in (("3m", "3m"), (None, "4m")):
            self.assertEqual(commit(limit, size), self.sync()["commit"])
            self.assertEqual(self.sync()["state"], "synced")

    def test_history_before_the_applied_commit_may_be_large(self):
        self.repo.git("config", "core.compression", "0")
        self.repo.commit({"large": random.randbytes(33 << 20)})
        self.repo.commit({"large": None, "site/a.yaml": vm("behind")})
        self.define()
        heads = [self.repo.commit({}) for _ in range(8)]
        self.assertEqual(self.sync()["commit"], heads[-1])

    def test_forge_urls(self):
        self.repo.user, self.repo.token = "org", "token"
        head = self.repo.commit({"site/a.yaml": vm("wide").encode("utf-16")})
        self.c.apply(1, document("secret", "pat", value="token") +
                     document("secret", "key", value=(self.repo.root / "trusted").read_text().strip()))
        self.define(url=self.repo.url.replace("//", "//org@").replace("work", "moved"), secret="pat",
                    signers='otto@example.com namespaces="git" ' + self.repo.signers)
        self.assertEqual(self.sync()["commit"], head)
        with contextlib.closing(git_server.Repository()) as other:
            self.repo.moved_to = other.url
            self.fails("unreachable", "redirects to another server")
            self.assertEqual(other.polls, 0)
        head = self.repo.commit({})
        with self.repo.ssh() as url:
            self.define(url=url, secret="key", host_keys=self.repo.signers)
            self.fails("unreachable", "(?i)host key|identification has changed")
            self.define(url=url, secret="key", host_keys="forge " + (self.repo.root / "stranger.pub").read_text())
            self.assertEqual(self.sync()["commit"], head)
        for url, error in (("git@127.0.0.1:it/a.git", "needs host-keys"), ("https://a:b@127.0.0.1/", "credentials")):
            self.assertIn(error, self.c.apply(1, self.source(url=url, paused=True), False).stderr)

    def test_forge_tags_and_gpg_merges(self):
        def gpg(*args):
            return subprocess.run(["gpg", "--homedir", self.repo.root, "--batch", "--passphrase", "", *args],
                                  capture_output=True, text=True, check=True).stdout

        for tag in ("v1.9", "v1.10-rc1", "v1.10"):
            head = self.repo.commit({"site/a.yaml": vm("tagged", description=tag)}, key=None)
            self.repo.git("tag", "-u", str(self.repo.root / "trusted"), "-m", tag, tag)
        self.repo.commit({}, key=None)
        self.define(tag="v1.*")
        self.assertEqual(self.sync()["commit"], head)
        self.repo.git("tag", "v1.11")
        self.fails("unsigned", "no valid signature")
        self.addCleanup(subprocess.run, ["gpgconf", "--homedir", self.repo.root, "--kill", "gpg-agent"], check=True)
        for name in ("forge", "stranger"):
            gpg("--quick-generate-key", name, "ed25519")
        self.repo.git("switch", "-c", "topic")
        self.repo.commit({"site/a.yaml": vm("merged")}, key=None)
        self.repo.git("switch", "main")
        self.repo.git("-c", "gpg.format=openpgp", "merge", "--no-ff", "-Sforge", "topic", GNUPGHOME=str(self.repo.root))
        self.define(gpg_keys=gpg("--armor", "--export", "stranger"))
        self.fails("unsigned", "no valid signature")
        self.define(signers=None, gpg_keys=gpg("--armor", "--export", "forge"))
        self.assertTrue(self.sync() and self.get("vm", "merged"))

    def test_missed_commits_are_used_where_the_newest_needs_them(self):
        disks = [{"name": "data", "volume": "handed"}]
        self.repo.commit({"site/a.yaml": document("volume", "handed", size="1m"),
                          "site/b.yaml": vm("from", disks=disks)})
        self.define(prune=True)
        self.repo.commit({"site/b.yaml": None})
        self.assertEqual(self.sync("--dry-run")["prunes"], ["vm from"])
        self.assertTrue(self.get("vm", "from"))
        self.repo.commit({"site/b.yaml": vm("to", disks=disks)})
        self.assertEqual(self.repo.commit({}), self.sync()["commit"])
        good = self.repo.commit({"site/c.yaml": vm("good")})
        self.repo.commit({"site/c.yaml": vm("unsigned")}, key=None)
        self.repo.commit({"site/c.yaml": "kind: ["})
        self.c.command(1, "source", "sync", "site", check=False)
        self.assertEqual((self.status()["state"], self.status()["commit"]), ("invalid", good))

    def test_pruning_spares_protected_vms_and_uploaded_kernels(self):
        self.c.apply(1, vm("direct", boot={"kernel": str(self.repo.root / "trusted.pub")}))
        self.repo.commit({"site/a.yaml": vm("anchor"),
                          "site/b.yaml": vm("vital", protect=True) + vm("direct", boot={"kernel": "(kept)"})})
        self.define(prune=True)
        self.repo.commit({"site/b.yaml": None})
        self.assertRegex(str(self.sync()["drift"]),
                         "direct: not pruned.*vital: will be pruned once it is not protected")
        self.kedge("vm", "set", "vital", "protect=false")
        self.sync()
        self.assertEqual((self.get("vm", "vital"), bool(self.get("vm", "direct"))), ("", True))

    def test_a_source_defines_a_whole_fleet(self):
        sites = [document("fleet-site", f"shop-{i}", ring=1 + i % 3,
                          values={"v": "x" * (4096 if harness.LONG else 300)})
                 for i in range(2500)]
        head = self.repo.commit({f"site/{i}.yaml": "".join(sites[i::200]) for i in range(200)})
        with harness.NoGuests(1, name="hub") as hub:
            hub.apply(1, self.source(role="admin"))
            status = hub.kedge(1, "source", "sync", "site", timeout=400)
            self.assertEqual((status["state"], status["commit"], status["objects"]), ("synced", head, 2500))
            hub.wait_for(lambda: len(hub.kedge(1, "fleet", "status")["sites"]) == 2500, DEADLINE, "all are listed")

    def test_another_directory_prunes_nothing(self):
        self.repo.commit({"site/a.yaml": vm("former"), "other/a.yaml": vm("latter")})
        self.define(prune=True)
        self.define(prune=True, directory="other")
        self.assertEqual(self.sync()["objects"], 1)
        self.assertTrue(self.get("vm", "former") and self.get("vm", "latter"))

    def test_a_refusal_by_the_store_is_retried(self):
        self.c.apply(1, document("project", "small", quota={"vms": 1}))
        self.repo.commit({"site/a.yaml": vm("small1")})
        self.define(in_project="small", prune=True)
        self.repo.commit({"site/a.yaml": vm("renamed")})
        self.assertEqual(self.sync("--dry-run")["prunes"], ["vm small1"])
        self.sync()
        head = self.repo.commit({"site/a.yaml": vm("small2") + vm("small3")})
        self.assertIn("quota", self.c.command(1, "source", "sync", "site", "--dry-run", check=False).stderr)
        self.fails("refused", "quota")  # only the store checks the quota of a commit that prunes
        self.c.apply(1, document("project", "small", quota={"vms": 3}))
        self.c.wait_for(lambda: self.status()["commit"] == head, 60, "the commit is applied", poll=0.5)

    def test_files_come_only_from_the_repository(self):
        site, outside = str(self.repo.work / "site"), self.repo.root / "outside"
        outside.write_text("#cloud-config\n")
        self.repo.commit({"site/a.yaml": "\ufeffkind: vm\r\nname: seeded\r\nmemory: 64MiB\r\nrun: false\r\n"
                                         "cloud-init:\r\n  user-data: ../common/boot\r\n",
                          "common/boot": "\ufeff#!/bin/sh\r\necho hello\r\n", "site/.ci/job.yml": "jobs: []",
                          "site/seed.yaml": "#cloud-config\nhostname: a\n", "site/link": outside,
                          "site/up": self.repo.root})
        self.assertEqual(json.loads(validate(site).stdout),
                         {"documents": 1, "objects": [{"kind": "vm", "name": "seeded"}]})
        self.assertEqual(self.c.command(1, "diff", "-f", site, check=False).returncode, 2)
        self.define()
        self.c.command(1, "diff", "-f", site)
        (self.repo.work / "common/boot").write_text("#!/bin/sh\necho hello\n")
        self.c.command(1, "diff", "-f", site + "/a.yaml")  # a single file sends its user-data byte for byte
        self.assertEqual(validate(site + "/a.yaml").returncode, 0)
        self.assertIn("seed.yaml:", validate(site + "/seed.yaml").stderr)
        paths = {str(outside): "outside the repository", "../../outside": "outside the repository",
                 "link": "not a regular file", "up/outside": "not a regular file"}
        for content, pattern in (*((vm("b", cloud_init={"user-data": path}), why) for path, why in paths.items()),
                                 (outside, "not a regular file"),
                                 (vm("b", boot={"kernel": str(outside)}), "cannot upload a kernel"),
                                 (document("backup-target", "b", type="directory", path=site), "on the nodes")):
            self.repo.commit({"site/b.yaml": content})
            self.fails("invalid", pattern)
            self.assertRegex(validate(site).stderr, pattern)

    def test_role_and_project_limit_a_source(self):
        self.c.apply(1, document("project", "shop", quota={"vms": 2}) + vm("foreign"))
        self.repo.commit({"site/a.yaml": vm("till")})
        self.define(in_project="shop")
        self.assertIn("project: shop", self.get("vm", "till"))
        for text, pattern in ((vm("foreign"), "another project"), (vm("b", project="default"), "differs"),
                              (vm("b") + vm("c"), "quota"), (document("secret", "b", value="b"), "role admin")):
            self.repo.commit({"site/b.yaml": text})
            self.fails("refused", pattern)
        self.define(role="admin")
        self.assertEqual(self.sync()["state"], "synced")
        for text in (self.source(role="admin"), document("user", "mallory", role="admin")):
            self.repo.commit({"site/b.yaml": text})
            self.fails("invalid", "a source cannot define")

    def test_identity_providers_need_a_delegation(self):
        provider = document("identity-provider", "corp", disabled=True,
                            oidc={"issuer": "https://127.0.0.1:9", "client-id": "kedge"})
        self.repo.commit({"site/a.yaml": vm("beside") + provider})
        self.define(role="admin")
        self.fails("refused", "set delegate-identity: true")
        for limit in ({"role": "operator"}, {"role": "admin", "in_project": "default"}):
            text = self.source(delegate_identity=True, **limit)
            self.assertIn("requires the role admin",
                          self.c.command(1, "apply", "-f", "-", text=text, check=False).stderr)
        self.define(role="admin", delegate_identity=True, prune=True)
        self.assertEqual(self.sync()["state"], "synced")
        self.repo.commit({"site/a.yaml": vm("beside")})
        self.sync()
        self.kedge("identity-provider", "rm", "corp")
        self.kedge("vm", "rm", "beside", "--yes")

    def test_only_permanent_admins_define_sources(self):
        head = self.repo.commit({"site/a.yaml": vm("rest")})
        body = json.loads(self.source().removeprefix("---"))
        temporary, admin, password = web.Client(self.c.node(1)), web.client(self.c), "correct horse battery staple"
        self.c.apply(1, document("user", "anna", role="viewer"))
        self.c.command(1, "user", "password", "anna", text=password)
        self.kedge("grant", "anna", "--role", "admin", "--expires", "1h", "--reason", "test")
        workstation.wait_applied(self.c)
        self.until(lambda: temporary.log_in(user="anna", password=password).status == 200, "the login")
        self.assertIn(b"permanent admin", temporary.request("PUT", "/v1/sources/site", body).body)
        admin.ok("PUT", "/v1/sources/site", body)
        temporary.ok("POST", "/v1/sources/site/sync", {})
        self.until(lambda: self.status()["commit"] == head, "the commit is applied")
        for field, value in (("signers", "otto"), ("branch", "a:b"), ("directory", "../a"), ("url", "file:///a"),
                             ("accept_rewrite", "abc")):
            self.assertRegex(self.c.apply(1, self.source(**{field: value}), False).stderr, field.replace("_", "-"))
        self.assertIn("must be https", self.c.apply(1, self.source(url="http://127.0.0.1:9", secret="a"), False).stderr)

    def test_an_object_has_one_source(self):
        self.repo.commit({"site/a.yaml": vm("contested"), "rival/a.yaml": vm("contested", "96MiB")})
        self.define()
        self.define("rival", correct_drift=True)
        self.fails("refused", "belongs to source 'site'", "rival")
        self.kedge("source", "rm", "site")
        self.sync(name="rival")
        self.assertIn("96MiB", self.get("vm", "contested"))

    def test_unchanged_polls_write_nothing(self):
        def is_quiet():
            before, polls = (self.c.status(1)["applied"], self.repo.downloads), self.repo.polls
            self.until(lambda: self.repo.polls >= polls + 2, "two polls")
            return (self.c.status(1)["applied"], self.repo.downloads) == before

        head = self.repo.commit({"a.yaml": "".join(vm(f"quiet{i}") for i in range(3))})
        self.define("quiet", directory=".", interval="1s", correct_drift=True, prune=True)
        self.until(is_quiet, "polls neither download nor write")
        self.repo.commit({}, key=None)
        self.until(lambda: self.status("quiet")["state"] == "unsigned", "the commit is noticed")
        self.until(is_quiet, "polls of a bad commit neither download nor write")
        entries = self.until(lambda: workstation.audit_entries(self.c, None, "--user", "source:quiet", "--action",
                                                               "apply"), "the entry")
        self.assertEqual([(e["object"], e["detail"]) for e in entries],
                         [("vm/quiet0 vm/quiet1 vm/quiet2", "commit=" + head)])
        created = workstation.audit_entries(self.c, None, "--user", "source:quiet", "--action", "object.create")
        self.assertEqual({e["object"] for e in created}, {"vm/quiet0", "vm/quiet1", "vm/quiet2"})

    def stall_download(self, trigger):
        """Returns the directory in /proc of the git process that waits for the pack."""
        self.repo.stalls_once = True
        trigger()
        self.until(lambda: not self.repo.stalls_once, "the download has begun")
        return next(Path(f"/proc/{p.pid}") for p in map(processes.look_at, processes.pids())
                    if p and self.repo.url in p.argv and "fetch" in p.argv)

    def test_private_repository(self):
        self.repo.token = "token-" + random.randbytes(8).hex()
        self.repo.commit({"site/a.yaml": vm("private")})
        self.c.apply(1, document("secret", "token", value="wrong"))
        self.define(secret="token", ca=None)
        self.fails("unreachable", "certificate")
        self.define(secret="token", interval="1s")
        self.fails("unreachable", "Authentication failed")
        git = self.stall_download(lambda: self.c.apply(1, document("secret", "token", value=self.repo.token + "\n")))
        scratch = (git / "cwd").readlink()
        self.assertEqual(scratch.parent, Path("/dev/shm"))
        self.assertNotIn("Uid:\t0\t", (git / "status").read_text())
        for path in (git / "cmdline", git / "environ", *(Path(node.log) for node in self.c.nodes)):
            self.assertNotIn(self.repo.token.encode(), path.read_bytes())
        self.define(secret="token")  # cancels the download
        self.assertEqual((self.status()["state"], scratch.exists()), ("synced", False))

    def test_a_deposed_leader_applies_nothing(self):
        self.c.apply(1, self.source(interval="1s"))
        git = self.stall_download(lambda: self.repo.commit({"site/a.yaml": vm("outdated")}))
        scratch, old = (git / "cwd").readlink(), self.until(self.c.leader, "a leader")
        newer = self.repo.commit({"site/a.yaml": vm("current")})
        self.node = old % 3 + 1
        self.c.stop(old)
        try:
            self.repo.resume.set()
            self.until(lambda: self.c.leader_of([self.node]) not in (None, old), "another leader")
            self.until(lambda: self.status()["commit"] == newer, "the new leader applies the newer commit")
            self.until(lambda: not scratch.exists(), "the old leader's fetch has finished")
        finally:
            self.c.cont(old)
        self.c.wait_formed()
        workstation.wait_applied(self.c)
        self.assertEqual((self.sync()["commit"], self.get("vm", "outdated")), (newer, ""))


if __name__ == "__main__":
    harness.main()
