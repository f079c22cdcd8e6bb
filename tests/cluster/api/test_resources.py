#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Generic resources and authorization, through a follower so that every request is forwarded."""
import glob
import json
import os
import random
import re
import signal
import subprocess
import zlib

import harness
import previous_release
import rpc
from test_rights import INCLUDES

# What a valid document needs besides the examples of its required fields.
EXTRA = {"vm": {"run": False, "memory": "64MiB"}, "volume": {"size": "1MiB"}, "network": {"bridge": "br0"},
         "vm-set": {"count": 0, "template": {"memory": "64MiB", "cdrom": ["none"]}},
         "load-balancer": {"ports": [{"port": "80"}], "match-labels": {"app": "none"}},
         "role-grant": {"user": "holder"}, "ova-import": {"url": "http://127.0.0.1:9"},
         "source": {"url": "http://127.0.0.1:9", "paused": True,
                    "signers": "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43},
         "fleet-link": {"addresses": "127.0.0.1:9"}, "fleet-rollout": {"documents": "{kind: project, name: p}"},
         "image-source": {"url": "http://127.0.0.1:9"},
         "user-token": {"user": "holder"}, "notification": {"url": "http://127.0.0.1:9", "delay": "24h"},
         "metrics-target": {"url": "http://127.0.0.1:9", "interval": "4m"},
         "identity-provider": {"oidc": {"issuer": "https://127.0.0.1:9", "client-id": "kedge"}, "disabled": True},
         "policy": {"conditions": [{"field": "spec.name", "is": "set"}]},
         "patch-plan": {"vms": ["none"]}, "vulnerability-scan": {"feed": "/nonexistent"},
         "maintenance-window": {"vms": ["none"], "window": "Sun 02:00-04:00"},
         "audit-target": {"url": "tcp://127.0.0.1:9"}, "secret": {"value": "a"},
         "backup-target": {"path": "/nonexistent"}, "backup-policy": {"target": "holder", "vms": ["none"]},
         "recovery-plan": {"target": "holder", "interval": "24h", "vms": ["none"]}}


def named(doc, name):
    """A VM can be in one recovery plan only, and an address in one load balancer."""
    if doc["kind"] == "load-balancer":
        doc = {**doc, "address": "198.18.%d.%d" % divmod(zlib.crc32(name.encode()) & 0xffff, 256)}
    if doc["kind"] == "recovery-plan" and doc.get("volumes"):
        doc = {**doc, "volumes": ["missing-" + name]}
    return {**doc, "name": name, **({"vms": ["missing-" + name]} if doc["kind"] == "recovery-plan" else {})}


def documented_roles():
    """{kind: (weakest role that reads, weakest role that writes)}, from the manual rather than from the server."""
    with open(os.path.join(harness.ROOT, "docs/guides/access.md"), encoding="utf-8") as f:
        rows = re.findall(r"^\| (`[a-z`, -]+`) \| (\w+) \| (\w+) \| \w+ \|$", f.read(), re.M)
    return {kind: (read, write) for kinds, read, write in rows for kind in re.findall(r"[a-z-]+", kinds)}


def vm(name, **fields):
    return {"kind": "vm", "name": name, "memory": "64MiB", "run": False, **fields}


class Requests(harness.ClusterCase):
    def context(self, role):
        path = os.path.join(self.c.root, role + ".kedge")
        if not os.path.exists(path):
            self.c.command(1, "cert", "issue", "the-" + role, "--output", path, "--role", role)
        return path

    def follower(self):
        return self.c.leader() % len(self.c.nodes) + 1

    def client(self, role="admin", node=None):
        client = rpc.Client(self.c.node(node or self.follower()).listen, self.context(role), timeout=60)
        self.addCleanup(client.close)
        return client

    @staticmethod
    def call(client, method, **params):
        return client.call(method, **{"session": random.SystemRandom().getrandbits(62) + 1, "num": 1, **params})

    def ok(self, method, **params):
        error, result = self.call(self.admin, method, **params)
        self.assertIsNone(error, (method, params))
        return result

    def fails(self, symbol, method, **params):
        error, _ = self.call(self.admin, method, **params)
        self.assertEqual(error and error["symbol"], symbol, (method, params, error))
        return error["text"]

    def put(self, *documents, **params):
        return [change["action"] for change in self.ok("resource.apply", documents=documents, **params)["changes"]]

    def get(self, kind, name):
        return self.ok("resource.get", kind=kind, name=name)


class Resources(Requests):
    slow = True
    nodes = 3

    def setUp(self):
        super().setUp()
        self.c.wait_for(self.c.has_room, 30, "all nodes have reported their disks")
        self.admin = self.client()

    def schemas(self):
        return {s["properties"]["kind"]["const"]: s for s in self.c.kedge(1, "schema")["oneOf"]}

    def samples(self, name):
        self.put({"kind": "user", "name": "holder"},
                 {"kind": "backup-target", "name": "holder", "type": "directory", "path": "/nonexistent"})
        for kind, schema in self.schemas().items():
            if kind == "fleet-link":  # a singleton; test_fleet.py covers it
                continue
            if kind == "vpn":  # it changes the host's network; test_load_balancers.py covers it in namespaces
                continue
            if kind == "encryption-policy":  # a singleton that cannot be deleted; test_encryption_policy.py covers it
                continue
            if kind in ("placement-policy", "price-list", "management-address", "vulnerability-scan",
                        "login-policy", "download-policy", "audit-policy"):  # singletons
                continue
            required = {key: schema["properties"][key].get("x-kedge-example") for key in schema["required"]}
            yield kind, named({**required, **EXTRA.get(kind, {}), "kind": kind}, name)

    def check_verbs(self, role, kind, doc, read, write):
        client, key = self.client(role), {"kind": kind, "name": doc["name"]}
        created = named(doc, doc["name"] + "-new")
        self.put(doc)
        revision = self.get(**key)["revision"]
        for weakest, method, params in (
                (read, "resource.list", {"kind": kind}), (read, "resource.get", key),
                (read, "get", {"kind": kind}), (read, "get", key),
                (write, "resource.apply", {"documents": [doc], "dry_run": True}),
                (write, "resource.apply", {"documents": [created]}),
                (write, "apply", {"documents": [{**doc, "kind": kind.upper(), "description": "updated"}]}),
                (write, "delete", key)):
            error, _ = self.call(client, method, **params)
            expected = None if weakest in INCLUDES[role] else "denied"
            self.assertEqual(error and error["symbol"], expected, (role, method, params, error))
        if write not in INCLUDES[role]:
            self.assertEqual(self.get(**key)["revision"], revision)
            self.fails("not-found", "resource.get", kind=kind, name=created["name"])
            return
        self.c.wait_for(lambda: self.call(client, "resource.get", **key)[0], 60, "it is deleted")
        event = next(e for e in self.ok("events")["events"] if (e["kind"], e["object"]) == (kind, created["name"]))
        self.assertEqual((event["actor"], event["project"]), ("the-" + role, "default"))

    def test_every_kind_verb_and_role(self):
        roles = documented_roles()
        self.assertEqual(set(roles), set(self.schemas()))
        for role in INCLUDES:
            for kind, doc in self.samples("of-" + role):
                self.check_verbs(role, kind, doc, *roles[kind])
                for name in (doc["name"], doc["name"] + "-new"):  # some kinds allow only a few objects
                    self.call(self.admin, "delete", kind=kind, name=name)

    def test_every_kind_round_trips_and_has_commands(self):
        for kind, doc in self.samples("again"):
            self.assertEqual(self.put(doc), ["create"])
            self.assertEqual(self.put(doc), ["none"])
            self.assertEqual(self.put(self.get(kind, "again")["spec"]), ["none"])
            self.c.command(1, "diff", "-f", "-", text=self.c.command(1, "get", kind, "again").stdout)
            self.assertIn("again", self.c.command(1, kind, "ls").stdout)
            self.assertIn("again", self.c.command(1, kind, "show", "again").stdout)
            for method in ("apply", "resource.apply"):
                self.assertIn("colour", self.fails("invalid", method, documents=[{"colour": "red", **doc}]))
                self.fails("invalid", method, documents=[doc, doc])

    def test_every_kind_has_conditional_updates(self):
        for kind, doc in self.samples("guarded"):
            key, update = {"kind": kind, "name": "guarded"}, {**doc, "description": "updated"}
            self.put(doc, preconditions=[{**key, "revision": 0}])
            self.fails("exists", "resource.apply", documents=[doc], preconditions=[{**key, "revision": 0}])
            first = {**key, "revision": self.get(**key)["revision"]}
            for _ in range(2):  # a retry gets the answer of the first attempt
                self.put(update, preconditions=[first], session=first["revision"])
            for dry_run in (True, False):
                self.fails("conflict", "apply", documents=[vm("never"), doc], preconditions=[first], dry_run=dry_run)
            self.fails("not-found", "resource.get", kind="vm", name="never")
            self.fails("conflict", "delete", **first)
            self.fails("invalid", "delete", **key, revision="1")
            self.ok("delete", **key, revision=self.get(**key)["revision"])

    def test_a_vm_in_the_documented_shape(self):
        doc = vm("shape", ha={"priority": 5}, disks=[{"name": "root", "size": "1MiB"}], networks=["shop"])
        doc["cloud-init"] = {"user-data": "./seed"}
        documents = [doc, {"kind": "network", "name": "shop", "bridge": "br1"}]
        self.assertIn("./seed", self.fails("invalid", "apply", documents=documents))
        self.ok("apply", documents=documents, files={"./seed": "#cloud-config\n"})
        got = self.get("vm", "shape")
        self.assertEqual((got["spec"]["ha"]["priority"], got["spec"]["cloud-init"]), (5, {"user-data": "(kept)"}))
        self.assertEqual(self.put(got["spec"]), ["none"])
        self.assertEqual(self.get("network", "shop")["used_by"], [{"kind": "vm", "name": "shape"}])
        self.fails("conflict", "delete", kind="network", name="shop")
        self.c.command(1, "vm", "set", "shape", "disks.root.size=2MiB")
        self.assertGreater(self.get("vm", "shape")["revision"], got["revision"])

    def test_invalid_requests(self):
        flat = {"kind": "vm", "name": "flat", "memory": 64 << 20, "run": False, "priority": 7}
        self.ok("apply", documents=[flat])
        self.assertEqual(self.get("vm", "flat")["spec"]["ha"]["priority"], 7)
        for doc in (flat, vm("a", ha={"priorty": 5}), vm("a", boot={"kernel": "relative"}), vm("a/b"), 7, {}, None):
            self.fails("invalid", "resource.apply", documents=[doc])
        for key in ("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAA", "-----BEGIN OPENSSH PRIVATE KEY----- b3BlbnNzaC1rZXk"):
            self.fails("invalid", "resource.apply", documents=[vm("a", login={"ssh-keys": [key]})])
        for params in ({"dryrun": True}, {"dry_run": "yes"}, {"preconditions": [7]}, {"preconditions": {}}):
            self.fails("invalid", "resource.apply", documents=[vm("a")], **params)
        for params in ({}, {"kind": "cat"}, {"kind": "vm", "limit": 0}, {"kind": "vm", "after": "x" * 64}):
            self.fails("invalid", "resource.list", **params)

    def test_a_denied_document_fails_the_whole_request(self):
        operator = self.client("operator")
        on_node = vm("b", boot={"kernel": os.path.join(self.c.root, "kernel")})
        for doc in (on_node, {"kind": "secret", "name": "b", "value": "x"}):
            error, _ = self.call(operator, "resource.apply", documents=[vm("allowed"), doc])
            self.assertEqual(error["symbol"], "denied")
        self.fails("not-found", "resource.get", kind="vm", name="allowed")

    def test_pages(self):
        names = ["page-%03d" % i for i in range(510)]
        for start in range(0, len(names), 30):
            self.put(*[{"kind": "secret", "name": name, "value": "x", "labels": {"set": "pages"}}
                       for name in names[start:start + 30]])
        listed = self.c.kedge(1, "secret", "ls", "--label", "set=pages")["resources"]
        self.assertEqual([r["name"] for r in listed], names)
        self.assertEqual(self.c.command(1, "get", "secret").stdout.count("name: page-"), len(names))
        page = self.ok("resource.list", kind="secret", after="page", limit=2)
        self.c.command(1, "secret", "rm", page["next"])
        page = self.ok("resource.list", kind="secret", after=page["next"], limit=2)
        self.assertEqual([r["name"] for r in page["resources"]], names[2:4])

    def test_a_secret_is_never_shown(self):
        text, shown = "kind: secret\nname: key\nvalue: |\n  hunter2\n  %s\n", []
        for tail, code in (("one", 0), ("two" * 10000, 0), ("x" * 33000, 2)):
            for flags in (["--dry-run"], ["--json"]):
                done = self.c.command(self.follower(), "apply", "-f", "-", *flags, text=text % tail, check=False)
                self.assertEqual(done.returncode, code, done.stderr)
                shown += [done.stdout, done.stderr]
        self.assertIn("(new value)", "".join(shown))
        self.put({**self.get("secret", "key")["spec"], "description": "kept"})
        self.c.command(1, "diff", "-f", "-", text=text % ("two" * 10000) + "description: kept\n")
        for value in ("(kept)", ""):
            self.fails("invalid", "apply", documents=[{"kind": "secret", "name": "other", "value": value}])
        for command in ("get secret", "get secret key", "secret ls", "secret show key", "events", "status"):
            shown += [self.c.command(1, *command.split(), *flags).stdout for flags in ([], ["--json"])]
        logs = glob.glob(self.c.root + "/**/*.log", recursive=True)
        self.assertGreaterEqual(len(logs), self.nodes)
        self.assertNotIn("hunter2", "".join(shown) + "".join(str(harness.tail(log, 100000)) for log in logs))

    def test_descriptions(self):
        fields = {kind: schema["properties"] for kind, schema in self.schemas().items()}
        self.assertEqual(fields["vm"]["ha"]["properties"]["priority"]["default"], 100)
        self.assertTrue(fields["volume"]["image"]["x-kedge-immutable"])
        self.assertTrue(fields["network"]["subnet"]["x-kedge-computed"])
        self.assertTrue(fields["secret"]["value"]["x-kedge-secret"])
        methods = {m["name"]: m for m in self.ok("api.describe")["methods"]}
        self.assertEqual([p["name"] for p in methods["vm.restart"]["parameters"]],
                         ["name", "hard", "if_fenced", "shutdown_timeout_sec", "session", "num"])
        viewer = self.client("viewer")
        for name, method in methods.items():
            error, _ = viewer.call(name)
            is_open = (method["verb"] == "read" and not method["internal"]
                       and method["kind"] not in ("audit", "certificate", "login"))
            is_open |= name == "fleet-site.call"  # the site authorizes the method that it carries
            self.assertEqual(bool(error) and error["symbol"] == "denied", not is_open, name)
            if method["internal"]:
                self.fails("denied", name)


class Upgrade(Requests):
    slow = True
    step_needs = (previous_release.STEP,)
    FILE = ("kind: network\nname: shop\nbridge: br1\nlabels: {a: b}\n---\n"
            "kind: vm\nname: till\nmemory: 64MiB\nrun: false\nnetworks: [shop]\nha: {priority: 7}\n"
            "disks: [{name: root, size: 1MiB, labels: {c: d}}]\n---\nkind: volume\nname: data\nsize: 1MiB\n")
    SECRET = {"kind": "secret", "name": "key", "value": "x"}

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.c = previous_release.Cluster(3, "resources")

    def old_cli(self, *args, text=""):
        return subprocess.run([previous_release.folder() + "/kedge", *args], input=text, text=True,
                              env={**os.environ, "KEDGE_DIR": self.c.node(1).dir}, stdout=subprocess.PIPE, check=True,
                              timeout=90).stdout

    def restart(self, i, window):
        previous_release.install(self.c.node(i), harness.BUILD)
        self.c.signal(i, "kedged", signal.SIGTERM)
        self.c.node(i).kedged.wait()
        harness.set_option(os.path.join(self.c.node(i).dir, "kedge.conf"), "upgrade", "way-back", window)
        self.c.start(i)
        self.c.wait_formed()
        self.c.wait_for(lambda: self.c.is_formed(i), 60, "the restarted node serves requests")
        self.admin = self.client(node=i)

    def definitions(self):
        self.old_cli("diff", "-f", "-", text=self.FILE)
        return [self.old_cli("get", kind) for kind in ("network", "vm", "volume")]

    def agree(self, level):
        views = [self.c.status(n.number, stale=True) for n in self.c.nodes]
        return {(v["level"], v["hash"]) for v in views} == {(level, views[0]["hash"])}

    def upload(self, i, name):
        path = os.path.join(self.c.root, name)
        with open(path, "wb") as f:
            f.write(name.encode().ljust(4096))
        self.c.command(i, "image", "add", name, path)

    def test_objects_of_the_previous_release(self):
        level = self.c.status(1)["level"]
        self.c.wait_for(self.c.has_room, 30, "all nodes have reported their disks")
        self.old_cli("apply", "-f", "-", text=self.FILE)
        before, first = self.definitions(), self.follower()
        self.restart(first, "3600s")
        self.fails("conflict", "delete", kind="vm", name="till", revision=1)
        self.upload(first, "mixed")
        self.c.wait_within(lambda: self.agree(level), 80, "both releases have the same state")
        for i in {1, 2, 3} - {first}:
            self.restart(i, "3600s")
        self.assertEqual(self.put({"kind": "network", "name": "brief", "bridge": "br2"}), ["create"])
        self.ok("delete", kind="network", name="brief")
        self.assertEqual(self.definitions(), before)
        for i in (1, 2, 3):
            self.restart(i, "1s")
        self.c.wait_within(lambda: self.agree(previous_release.current_level()), 110, "the current level")
        self.assertEqual(self.definitions(), before)
        self.assertGreater(self.get("volume", "till.root")["revision"], 0)
        self.fails("conflict", "delete", kind="network", name="shop")
        self.assertEqual(self.put(self.SECRET), ["create"])
        self.upload(self.follower(), "upgraded")
        self.assertIn(("upgraded", "root"),
                      [(e["object"], e["actor"]) for e in self.ok("events")["events"]])
        self.assertEqual(json.loads(self.old_cli("network", "ls", "--json"))["networks"][1]["vms"], ["till"])


if __name__ == "__main__":
    harness.main()
