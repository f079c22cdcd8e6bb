#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Projects: isolation on every method and route, quotas, and the daily work of a member. No guest runs."""
import concurrent.futures
import contextlib
import hashlib
import itertools
import os
import pathlib
import random
import re
import select
import signal
import subprocess
import sys
import time
import types

import harness
import history_files
import membership
import rpc
import web
from membership import DEADLINE

MIB = 1 << 20
DIGEST = "0" * 64
TRANSIENT = ("no-leader", "unknown-outcome", "timed-out")


def vm(name, **fields):
    return {"kind": "vm", "name": name, "memory": "64MiB", "run": False, "networks": [], **fields}


def disk(size="1MiB", **fields):
    return [{"name": "root", "size": size, "replicas": 1, **fields}]


def project(name, **fields):
    return {"kind": "project", "name": name, **fields}


class Persistent(web.Client):
    """Keeps its connection, because handshakes would take most of the time."""

    def __init__(self, client):
        super().__init__(client.node, headers=client.headers)
        self.kept = super().connection()

    def connection(self):
        if self.kept.sock and select.select([self.kept.sock], [], [], 0)[0]:
            self.kept.close()
        return types.SimpleNamespace(request=self.kept.request, getresponse=self.kept.getresponse, close=lambda: None)


class Case(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = c = membership.Cluster(cls.nodes, name=cls.__name__)
        cls.admin = cls.issue("root-admin", "admin")
        pathlib.Path(c.root, "image").write_bytes(random.Random(1).randbytes(MIB))

    @classmethod
    def until(cls, condition, what):
        return cls.cluster.wait_for(condition, DEADLINE, what)

    @classmethod
    def issue(cls, name, role, within=None):
        path = os.path.join(cls.cluster.root, name + ".kedge")
        cls.cluster.command(1, "cert", "issue", name, "--output", path, "--role", role,
                            *(["--project", within] if within else []))
        return path

    @classmethod
    def connect(cls, who, node):
        return contextlib.closing(rpc.Client(cls.cluster.node(node).listen, who, timeout=DEADLINE))

    @classmethod
    def call(cls, who, method, params=None, node=None):
        """[error, result]. By default through a follower, so that the principal is forwarded."""
        params = {"session": random.SystemRandom().getrandbits(62) + 1, "num": 1, **(params or {})}
        cls.via = getattr(cls, "via", None) or cls.until(cls.cluster.leader, "a leader") % cls.nodes + 1
        for _ in range(10):
            with cls.connect(who, node or cls.via) as client:
                error, result = client.call(method, **params)
            if not error or error["symbol"] not in TRANSIENT:
                break
        return error, result

    @classmethod
    def ok(cls, who, method, **params):
        error, result = cls.call(who, method, params)
        assert error is None, (method, params, error)
        return result

    @classmethod
    def put(cls, who, *documents, **params):
        return [c["action"] for c in cls.ok(who, "resource.apply", documents=documents, **params)["changes"]]

    def fails(self, symbol, who, method, **params):
        error, result = self.call(who, method, params)
        self.assertEqual(error and error["symbol"], symbol, (method, params, error, result))
        return error["text"]

    def refuses(self, symbol, who, *documents, **params):
        return self.fails(symbol, who, "resource.apply", documents=documents, **params)

    @classmethod
    def cli(cls, who, *args, text="", check=True):
        return cls.cluster.command(1, *args, "--context", who, text=text, check=check, timeout=300)

    @classmethod
    def owner(cls, kind, name):
        return cls.ok(cls.admin, "resource.get", kind=kind, name=name)["project"]

    @classmethod
    def await_disk(cls, name):
        def is_ready():
            volume = cls.ok(cls.admin, "volume.show", name=name)["volume"]
            return not volume["filling"] and volume["led"]
        cls.until(is_ready, "%s is ready" % name)

    @classmethod
    def await_replication(cls):
        applied = cls.ok(cls.admin, "status")["applied"]
        cls.until(lambda: all(cls.cluster.status(n.number, stale=True)["applied"] >= applied
                              for n in cls.cluster.nodes), "all nodes have applied the log")


class Isolation(Case):
    """The names of the victims' objects contain 'hidden', and their other texts 'CLASSIFIED'."""

    slow = True
    VICTIMS = ("hidden-team", "default")
    CLOSED = ("user", "device", "identity-provider", "role-grant", "key-provider")  # each has an object hidden-KIND
    OWNED = ("vm", "volume", "network", "secret")

    @classmethod
    def connect(cls, who, node):
        """Connections are reused, because handshakes would take most of the time."""
        client, used = cls.clients.get((who, node), (None, 0))
        if not client or time.monotonic() > used + 5:
            client = rpc.Client(cls.cluster.node(node).listen, who, timeout=DEADLINE)
            cls.addClassCleanup(client.close)
        cls.clients[who, node] = client, time.monotonic()
        return contextlib.nullcontext(client)

    @classmethod
    def populate(cls, owner, prefix):
        admin, text = cls.admin, "CLASSIFIED" if "hidden" in prefix else "ours"
        cls.cli(admin, "image", "add", prefix + "-image", cls.cluster.root + "/image", "--project", owner)
        cls.put(admin, {"kind": "network", "name": prefix + "-network", "managed": True, "encrypt": False,
                        "description": text},
                {"kind": "secret", "name": prefix + "-secret", "value": text, "description": text},
                {"kind": "volume", "name": prefix + "-volume", "size": "1MiB", "replicas": 1, "description": text},
                vm(prefix + "-vm", disks=disk(), description=text, networks=[prefix + "-network", "shared"]),
                vm(prefix + "-other", labels={"compose-stack": prefix + "-vm", "compose-service": "other"}),
                project=owner)
        cls.await_disk(prefix + "-vm.root")
        cls.cli(admin, "snapshot", "create", prefix + "-vm", text)
        point = cls.until(lambda: cls.ok(admin, "backup.points", name=prefix + "-vm")["points"], "the snapshot")[0]
        job = next(j["id"] for j in cls.ok(admin, "job.list")["jobs"] if j["object"] == prefix + "-vm")
        return {**{kind: prefix + "-" + kind for kind in (*cls.OWNED, "image")}, "job": job, "point": point,
                "project": owner}

    @classmethod
    def setUpClass(cls):
        cls.clients = {}
        super().setUpClass()
        c = cls.cluster
        cls.put(cls.admin, {"kind": "network", "name": "shared", "bridge": "br0"},
                {"kind": "device", "name": "hidden-device", "type": "usb", "description": "CLASSIFIED"},
                project("ours", networks=["shared"]),
                project("hidden-team", networks=["shared"], description="CLASSIFIED"))
        cls.victims = [cls.populate(owner, "hidden%d" % i) for i, owner in enumerate(cls.VICTIMS)]
        cls.own = cls.populate("ours", "our")
        cls.intruder = cls.issue("intruder", "admin", "ours")
        cls.token = c.kedge(1, "user", "token", "intruder", "--role", "admin", "--project", "ours")["token"]
        cls.put(cls.admin, {"kind": "user", "name": "hidden-user", "description": "CLASSIFIED"},
                *cls.cluster_wide("hidden", "hidden-user", "hidden-team"))
        cls.await_replication()
        cls.http = web.client(c, cls.via, bearer=cls.token)
        cls.http_admin = web.client(c, cls.via)
        cls.until(lambda: {"hidden0-network", "our-network"} <= set(re.findall(
            r'code="network-unencrypted",severity="\w+",object="(.*?)"', cls.ok(cls.admin, "metrics")["text"])),
            "the networks have alerts")

    @staticmethod
    def cluster_wide(prefix, user, in_project):
        return [{"kind": kind, "name": "%s-%s" % (prefix, kind), "description": "CLASSIFIED", **fields}
                for kind, fields in (
                    ("identity-provider", {"oidc": {"issuer": "https://127.0.0.1:9", "client-id": "a"},
                                           "disabled": True}),
                    ("role-grant", {"user": user, "role": "admin", "in-project": in_project, "reason": "CLASSIFIED",
                                    "expires": "2099-01-01T00:00:00Z"}),
                    ("key-provider", {"type": "tpm2"}))]

    def victims_state(self):
        """Everything that a change by the intruder would show in."""
        rows = [(kind, r["name"], r["project"], r["revision"]) for kind in (*self.OWNED, "project", *self.CLOSED)
                for r in self.ok(self.admin, "resource.list", kind=kind)["resources"] if r["project"] != "ours"]
        rows += [(i["name"], i["project"]) for i in self.ok(self.admin, "image.list")["images"]
                 if i["project"] != "ours"]
        return rows + [j["id"] for j in self.ok(self.admin, "job.list")["jobs"]]

    def assert_discreet(self, request, response):
        """A response may repeat what the request has named, and nothing else of the victims."""
        words = re.compile(r"hidden[\w.-]*\w|CLASSIFIED|" + "|".join(v["job"] for v in self.victims))
        self.assertEqual([w for w in words.findall(str(response)) if w not in str(request)], [], (request, response))

    def attacks(self, method, victim):
        """Requests for @method that name the objects of @victim wherever its parameters allow."""
        point, names = victim["point"], {p["name"]: p for p in method["parameters"]}
        by_type = {"string": "n1", "integer": 1, "boolean": True, "array": [], "object": {}, "binary": b"x"}
        known = {"vm": victim["vm"], "volume": victim["volume"], "target": "builtin", "as": "stolen",
                 "repository": point["repository"], "point": point["id"], "digest": DIGEST}
        if method["name"] == "availability.report":
            known["target"] = "99.9"
        base = {name: by_type[p["type"]] for name, p in names.items() if p["required"]}
        base.update({name: value for name, value in known.items() if name in names})
        base = {name: value for name, value in base.items() if name not in ("session", "num")}
        if "documents" in names:
            yield from ({**base, "documents": [doc]} for doc in self.documents(victim))
        elif "name" in names:
            for kind in self.OWNED if "kind" in names else [method["kind"] if method["kind"] in victim else "vm"]:
                yield {**base, "name": victim[kind], **({"kind": kind} if "kind" in names else {})}
        elif "repository" in names or "vm" in names:
            yield base

    @classmethod
    def documents(cls, victim):
        yield vm(victim["vm"])
        yield vm(victim["vm"], project="ours")
        yield vm("stolen", project=victim["project"])
        yield vm("stolen", disks=[{"name": "a", "volume": victim["volume"]}])
        yield vm("stolen", disks=[{"name": "a", "volume": victim["vm"] + ".root"}])
        yield vm("stolen", disks=disk(image=victim["image"]))
        yield vm("stolen", cdrom=[victim["image"]])
        yield vm("stolen", networks=[victim["network"]])
        yield vm("stolen", networks=["lan"])
        yield vm("stolen", passthrough=["hidden-device"])
        yield vm("stolen", disks=disk(name="image-000000000000"),
                 container={"image": "docker://example.org/a:1", "secrets": ["A=" + victim["secret"]]})
        yield {"kind": "volume", "name": victim["volume"], "size": "2MiB"}
        yield {"kind": "volume", "name": "stolen", "size": "2MiB", "image": victim["image"]}
        yield {"kind": "network", "name": victim["network"], "managed": True}
        yield {"kind": "network", "name": "shared", "bridge": "br1"}
        yield {"kind": "network", "name": "stolen", "bridge": "br0"}
        yield {"kind": "network", "name": "stolen", "managed": True, "subnet": "192.0.2.0/24"}
        yield {"kind": "secret", "name": victim["secret"], "value": "x"}
        yield project("ours", networks=["lan"])
        yield {"kind": "user", "name": "intruder", "role": "admin"}
        yield from cls.cluster_wide("stolen", "intruder", victim["project"])
        yield cls.cluster_wide("stolen", "intruder", "ours")[1]

    def test_every_method(self):
        before, kinds = self.victims_state(), [k["kind"] for k in self.http_admin.ok("GET", "/v1/schema")["kinds"]]
        methods = self.ok(self.admin, "api.describe")["methods"]
        self.assertGreater(sum(m["projects"] for m in methods), 40)
        for method in methods:
            name = method["name"]
            if method["internal"] or not method["projects"]:
                self.fails("denied", self.intruder, name)
                continue
            lists = [{"kind": k} for k in kinds] if name in ("get", "resource.list") else [{}]
            for params in lists + [{**lists[0], "stale": True}]:
                self.assert_discreet(params, self.call(self.intruder, name, params))
            for victim in self.victims:
                self.fails("denied", self.intruder, name, project=victim["project"])
                for params in self.attacks(method, victim):
                    error, result = self.call(self.intruder, name, params)
                    self.assert_discreet(params, (error, result))
                    if name == "backup.points":
                        self.assertEqual((result["points"], result["repositories"]), ([], []))
                    elif name in ("vm.files", "stack.list", "stack.inventory"):  # they also answer for unknown names
                        self.assertEqual((error, result), self.call(self.intruder, name, {**params, "name": "absent"}))
                    elif name != "upload.end":  # test_names_stay_unique
                        self.assertIn(error and error["symbol"], ("denied", "not-found", "exists"), (name, params))
        self.assertEqual(self.victims_state(), before)

    def test_the_same_requests_reach_own_objects(self):
        """Shows that the generated requests are refused for their objects, and not for being malformed."""
        for method in self.ok(self.admin, "api.describe")["methods"]:
            for params in self.attacks(method, self.own) if method["projects"] and method["verb"] == "read" else []:
                if method["name"] in ("resource.impact", "vm.inside", "vm.drops"):  # objects are in use, and no VM runs
                    error, _ = self.call(self.intruder, method["name"], params)
                    self.assertIn(error and error["symbol"], (None, "conflict"), params)
                elif method["name"] != "metrics.history" or params["kind"] in ("vm", "volume"):
                    self.ok(self.intruder, method["name"], **params)
        for method in ("status", "vm.list", "volume.list", "network.list", "image.list", "job.list", "events",
                       "metrics", "backup.list", "project.list", "stack.list"):
            self.assertRegex(str(self.ok(self.intruder, method)), r"\bour(-|s\b)", method)
            self.assertIn("hidden", str(self.ok(self.admin, method)), method)
            self.assert_discreet(method, self.ok(self.admin, method, project="ours"))
        points = self.ok(self.intruder, "backup.points", target="builtin")
        self.assertEqual([row["vm"] for row in points["repositories"]], ["our-vm"])
        self.assertIn("our-network", [a["object"] for a in self.ok(self.intruder, "status")["alerts"]])

    def test_a_viewer_of_the_cluster_changes_only_its_project(self):
        self.put(self.admin, {"kind": "user", "name": "both", "role": "viewer",
                              "projects": [{"name": "ours", "role": "admin"}]})
        http = web.client(self.c, self.via, bearer=self.c.kedge(1, "user", "token", "both")["token"])
        before = self.victims_state()
        self.assertIn("hidden0-vm", str(http.ok("GET", "/v1/vms")))
        http.ok("POST", "/v1/vms/our-vm/stop")
        for method, victim in itertools.product(self.ok(self.admin, "api.describe")["methods"], self.victims):
            if method["verb"] != "read" and method["projects"] and not method["internal"]:
                for params in self.attacks(method, victim) if not method["name"].startswith("upload.") else []:
                    response = http.request("POST", "/v1/rpc/" + method["name"], params)
                    is_taken = method["name"] == "image.convert" and "already exists" in str(response.body)
                    self.assertIn(response.status, (409,) if is_taken else (403, 404),
                                  (method["name"], params, response.body))
        self.assertEqual(self.victims_state(), before)

    def test_every_route(self):
        before, count, http = self.victims_state(), 0, Persistent(self.http)
        self.addCleanup(http.kept.close)
        for path, operations in self.http.ok("GET", "/v1/openapi.json")["paths"].items():
            verbs = [v.upper() for v in operations if v in ("get", "post", "put", "delete")]
            kind = path.split("/")[-2 if path.endswith("}") else -3 if "{" in path else -1][:-1]
            victims = self.victims if kind in self.own else self.victims[:1]
            for verb, victim in itertools.product(verbs if path != "/v1/session" else ["GET"], victims):
                name = victim.get(kind, "hidden-" + kind if kind in self.CLOSED else "n1")
                body = b"x" * 4096 if kind == "image" and verb == "PUT" else None
                if kind in self.OWNED and (verb == "PUT" or (verb == "POST" and "{" not in path)):
                    body = next(doc for doc in self.documents(victim) if doc["name"] == victim[kind])
                response = (self.http if body else http).request(verb, path.replace("{name}", name), body)
                self.assert_discreet(name, response.body)
                self.assertLess(response.status, 500, (verb, path, response.body))
                if path == "/v1/vms/{name}/files":
                    self.assertEqual(response.body, http.request(verb, path.replace("{name}", "absent")).body)
                else:
                    self.assertFalse(response.status < 400 and ("{" in path or body), (verb, path, response.body))
                if path.startswith(("/v1/encryption", "/v1/role-grants", "/v1/identity-", "/v1/key-providers")):
                    self.assertGreaterEqual(response.status, 400, (verb, path, response.body))
                count += 1
        self.assertGreater(count, 200)
        self.assertEqual(self.victims_state(), before)

    def test_consoles(self):
        for victim, tail in itertools.product(self.victims, ("console", "screen")):
            stream = self.http.websocket("/v1/vms/%s/%s" % (victim["vm"], tail))
            self.assertEqual(web.close_code(stream), 4404)
        log = pathlib.Path(self.c.node(1).dir, "console", "our-vm.log")
        log.parent.mkdir(exist_ok=True)
        log.write_text("CLASSIFIED, from an earlier VM of the default project\n", encoding="utf-8")
        params = {"name": "our-vm", "log": True, "node": 1}
        self.assertIn(b"CLASSIFIED", self.ok(self.admin, "vm.console", **params)["data"])
        self.fails("not-found", self.intruder, "vm.console", **params)
        os.symlink("another-uuid/ours", str(log) + ".owner")
        self.assertIn(b"CLASSIFIED", self.ok(self.intruder, "vm.console", **params)["data"])

    def test_feeds_beside_those_of_an_admin(self):
        def read_until(stream, word):
            seen = ""
            while word not in seen:
                seen += stream.recv()
            return seen

        watches = [who.websocket("/v1/watch") for who in (self.http_admin, self.http)]
        events = web.EventStream(self.http, "?limit=1000")
        for stream in (*watches, events):
            self.addCleanup(stream.close)
        self.assertIn("hidden0-vm", str(web.first_status(watches[0])))
        seen = str(web.first_status(watches[1]))
        for name, owner in (("hidden-late", "hidden-team"), ("hidden-later", "default"), ("our-late", "ours")):
            self.put(self.admin, vm(name, project=owner))
        read_until(watches[0], "hidden-late")
        self.assert_discreet("", seen + read_until(watches[1], "our-late") + str(events.until("our-late")))

    def test_cached_lists(self):
        for _ in range(3):
            self.assertIn("hidden0-vm", str(self.ok(self.admin, "resource.list", kind="vm")))
            self.assert_discreet("", self.ok(self.intruder, "resource.list", kind="vm"))
        page = self.ok(self.intruder, "resource.list", kind="vm", limit=1)
        self.assertEqual(page["next"], page["resources"][0]["name"])

    def test_names_stay_unique(self):
        done = self.cli(self.intruder, "image", "add", "hidden0-image", self.c.root + "/image", check=False)
        self.assertIn("already exists", done.stderr)
        nics = [{"network": "shared", "address": "192.168.7.7"}]
        self.put(self.admin, vm("hidden-static", project="hidden-team", networks=nics))
        self.addCleanup(self.ok, self.admin, "delete", kind="vm", name="hidden-static")
        text = self.refuses("invalid", self.intruder, vm("a", networks=nics))
        self.assertIn("a VM of another project already has the address", text)

    def test_a_digest_does_not_give_access_to_a_file(self):
        def booting(name, digest, **more):
            return {"documents": [vm(name, boot={"kernel": "/k"})], "digests": {"/k": digest}, **more}

        path = pathlib.Path(self.c.root, "kernel")
        path.write_bytes(b"CLASSIFIED")
        digest = hashlib.sha256(path.read_bytes()).hexdigest()
        text = "{kind: vm, name: %%s, memory: 64MiB, run: false, networks: [], boot: {kernel: %s}}" % path
        self.cli(self.issue("hidden-member", "operator", "hidden-team"), "apply", "-f", "-", text=text % "hidden-boot")
        self.assertEqual(self.ok(self.intruder, "image.have", digests=[digest])["copies"], [0])
        self.assertEqual(*(self.fails("denied", self.intruder, "resource.apply", **booting("our-boot", d))
                           for d in (digest, DIGEST)))
        self.fails("denied", self.intruder, "apply", documents=[
            vm("our-boot", memory=64 * MIB, initrd="/i", initrd_digest=digest)])

        self.cli(self.intruder, "apply", "--dry-run", "-f", "-", text=text % "our-boot")
        self.cli(self.intruder, "apply", "--wait", "-f", "-", text=text % "our-boot")  # it uploads its own copy
        self.assertEqual(self.ok(self.intruder, "vm.show", name="our-boot")["vm"]["kernel_digest"], digest)
        given = self.http_admin.ok("POST", "/v1/files", b"from an admin")["digest"]
        self.ok(self.admin, "resource.apply", **booting("our-given", given, project="ours"))
        self.ok(self.intruder, "resource.apply", **booting("our-copy", given))
        image = self.ok(self.intruder, "image.list")["images"][0]["digest"]
        self.assertNotEqual(self.ok(self.intruder, "image.have", digests=[image])["copies"], [0])

    def test_no_role_crosses_projects(self):
        """Not even an admin of the cluster, and not where only the store can tell."""
        victim, point = self.victims[0], self.victims[0]["point"]
        for doc in list(self.documents(victim))[3:11]:
            for extra in ([], [project("ours", networks=["shared"], description="edited")]):
                if "container" not in doc or not extra:
                    self.refuses("denied", self.admin, {**doc, "project": "ours"}, *extra)
        self.refuses("denied", self.admin, project("ours", networks=["shared", victim["network"]]))
        self.refuses("denied", self.admin, project("ours"))  # its VM uses the shared network
        self.refuses("denied", self.admin, {"kind": "volume", "name": "our-vm.root", "size": "1MiB",
                                            "project": "default"})
        self.refuses("denied", self.admin, {"kind": "notification", "name": "a", "url": "http://127.0.0.1:9",
                                            "secret": "our-secret"})
        self.fails("not-found", self.admin, "backup.restore", target="builtin", repository=point["repository"],
                   point=point["id"], project="ours", **{"as": "stolen"})

    def test_members_of_default(self):
        member = self.issue("old-hand", "admin", "default")
        for method in ("status", "events", "metrics", "network.list", "project.list", "job.list", "backup.list"):
            self.assertEqual(re.findall(r"hidden-team|hidden0|hidden-user|our-", str(self.ok(member, method))), [])
        self.assertNotIn("ours", str(self.ok(member, "resource.get", kind="network", name="shared")))
        self.assertNotIn("ours", self.fails("denied", member, "delete", kind="network", name="shared"))
        self.put(member, {"kind": "secret", "name": "of-the-cluster", "value": "x"})
        self.put(self.admin, {"kind": "notification", "name": "a", "url": "http://127.0.0.1:9", "delay": "24h",
                              "secret": "of-the-cluster"})
        self.addCleanup(self.ok, self.admin, "delete", kind="notification", name="a")
        self.refuses("denied", member, {"kind": "secret", "name": "of-the-cluster", "value": "y"})
        self.assertIn("'use' on secret", self.refuses("denied", member, vm("a", container={
            "image": "docker://example.org/a:1", "digest": "sha256:" + DIGEST, "secrets": ["A=of-the-cluster"]},
            disks=disk(name="image-000000000000"))))


class Quotas(Case):
    slow = True

    def team(self, name, role="operator", **fields):
        self.put(self.admin, project(name, **fields))
        return self.issue(name, role, name)

    def used(self, name):
        return self.ok(self.admin, "project.list", project=name)["projects"][0]["used"]

    def test_highest_priority(self):
        who = self.team("eager")
        self.put(who, vm("early", ha={"priority": 900}))
        self.put(self.admin, project("eager", **{"max-priority": 200}))
        for name, priority in (("early", 901), ("late", 201)):
            for dry_run in (True, False):
                self.assertIn("at most 200",
                              self.refuses("denied", who, vm(name, ha={"priority": priority}), dry_run=dry_run))
        self.assertEqual(self.put(who, vm("early", ha={"priority": 900}, vcpus=2), vm("late", ha={"priority": 200})),
                         ["update", "create"])

    def write_vmx(self):
        root = self.c.root
        subprocess.run(["qemu-img", "convert", "-O", "vmdk", root + "/image", root + "/a.vmdk"], check=True)
        pathlib.Path(root, "a.vmx").write_text('displayName = "two"\nmemSize = "64"\nscsi0.present = "TRUE"\n'
                                               'scsi0:0.present = "TRUE"\nscsi0:0.fileName = "a.vmdk"\n', "utf-8")
        return root + "/a.vmx"

    def test_concurrent_applies(self):
        """Through all nodes, and while the leader is replaced."""
        member = self.team("race", quota={"vms": 5, "memory": "1GiB"})
        leader = self.until(self.c.leader, "a leader")
        others = [n.number for n in self.c.nodes if n.number != leader]

        def create(i):
            if i == 4:
                self.c.signal(leader, "kedged", signal.SIGKILL)
            return self.call(member, "resource.apply", {"documents": [vm("race-%d" % i)]}, others[i % 2])[0]

        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            errors = list(pool.map(create, range(24)))
        self.c.node(leader).kedged.wait()
        self.c.start(leader)
        self.c.wait_formed()
        self.assertEqual(errors.count(None), 5, errors)
        self.assertEqual({e["symbol"] for e in errors if e}, {"too-many"})
        self.assertEqual(self.used("race"), {"vms": 5, "vcpus": 5, "memory": 5 * 64 * MIB, "disk": 0})
        self.until(lambda: len({self.c.status(n.number, stale=True)["hash"] for n in self.c.nodes}) == 1,
                   "all nodes have the same state")

    def test_every_way_in(self):
        quota = {"vms": 2, "vcpus": 3, "memory": "256MiB", "disk": "4MiB"}
        member = self.team("tight", quota=quota)
        self.put(member, vm("one", disks=disk("3MiB")))
        self.put(self.admin, vm("outside", vcpus=3))
        self.await_disk("one.root")
        self.cli(member, "snapshot", "create", "one", "first")
        for resource, documents in (
                ("vms", [vm("two"), vm("three")]), ("vcpus", [vm("two", vcpus=3)]),
                ("memory", [vm("one", memory="257MiB", disks=disk("3MiB"))]), ("disk", [vm("one", disks=disk("5MiB"))]),
                ("disk", [{"kind": "volume", "name": "loose", "size": "2MiB"}])):
            for who, dry_run in ((member, True), (member, False), (self.admin, False)):
                self.assertIn("quota for " + resource,
                              self.refuses("too-many", who, *documents, project="tight", dry_run=dry_run))
        for dry_run in (True, False):
            self.refuses("too-many", self.admin, vm("outside", vcpus=3, project="tight"), dry_run=dry_run)
        self.assertEqual(self.put(member, vm("two", vcpus=2), dry_run=True), ["create"])
        self.cli(member, "image", "add", "fits", self.c.root + "/image")
        for command in (["vm", "clone", "one", "two"], ["restore", "one@first", "--as", "two"],
                        ["image", "add", "excess", self.c.root + "/image"],
                        ["import", self.write_vmx(), "--yes"]):
            done = self.cli(self.admin if command[0] == "import" else member, *command, "--project", "tight",
                            check=False)
            self.assertIn("quota for disk", done.stderr, command)
        self.assertEqual(self.used("tight"), {"vms": 1, "vcpus": 1, "memory": 64 * MIB, "disk": 4 * MIB})
        self.assertRegex(self.cli(member, "project", "ls").stdout, r"\ntight +1 of 2 +1 of 3 ")
        series = 'kedge_project_quota{project="tight",resource="vms"} 2'
        self.until(lambda: series in self.ok(member, "metrics")["text"], "the quota is exported")

    def test_a_lowered_quota_blocks_only_growth(self):
        member = self.team("low")
        self.put(member, vm("big", vcpus=4), {"kind": "volume", "name": "moving", "size": "8MiB", "replicas": 3})
        self.put(self.admin, project("low", quota={"vcpus": 1, "disk": "1MiB"}))
        self.assertEqual(self.put(member, vm("big", vcpus=3, description="smaller")), ["update"])
        self.refuses("too-many", member, vm("big", vcpus=4))
        self.c.wait_replicas(1, "moving", (1, 2, 3))
        for i in (1, 2):  # each is a placement with a takeover, like a failover
            self.cli(self.admin, "volume", "export", "moving", "--node", "n%d" % i, "--wait")
        self.cli(self.admin, "volume", "unexport", "moving")

    def test_the_life_of_a_project(self):
        self.cli(self.admin, "image", "add", "base", self.c.root + "/image")
        member = self.team("shop", images=["base"])
        viewer = self.issue("shop-viewer", "viewer", "shop")
        self.cli(member, "apply", "-f", "-", text="kind: network\nname: tills\nmanaged: true\n---\nkind: vm\n"
                 "name: till\nmemory: 64MiB\nrun: false\ndisks: [{name: root, size: 1MiB, image: base}]\n")
        self.assertEqual(self.ok(member, "vm.show", name="till")["vm"]["networks"], [])
        self.fails("denied", viewer, "vm.stop", name="till")
        self.fails("denied", member, "image.rm", name="base")
        self.refuses("denied", member, {"kind": "secret", "name": "a", "value": "x"})
        text = self.cli(viewer, "get", "vm", "till").stdout
        self.assertIn("project: shop\n", text)
        self.cli(member, "diff", "-f", "-", text=text)
        self.assertRegex(self.cli(self.admin, "vm", "ls").stdout, r"\ntill +shop +stopped")
        self.assertIn("base", self.cli(viewer, "project", "show", "shop").stdout)
        for command in ("status", "node ls", "vm show till", "volume ls", "network ls", "top", "events", "backup ls"):
            self.cli(viewer, *command.split())

        self.await_disk("till.root")
        self.cli(member, "vm", "clone", "till", "twin")
        self.cli(member, "snapshot", "create", "till", "first")
        self.cli(member, "snapshot", "rollback", "till", "first")
        self.ok(member, "delete", kind="vm", name="till")
        self.cli(member, "restore", "till@first", "--as", "again")
        self.assertEqual({self.owner(*key) for key in (("vm", "twin"), ("vm", "again"), ("volume", "again.root"),
                                                       ("volume", "till.root"))}, {"shop"})

        self.cli(member, "snapshot", "create", "again", "second")
        self.assertIn("project: shop -> default", self.cli(self.admin, "vm", "set", "again", "project=default").stdout)
        self.assertEqual(self.owner("volume", "again.root"), "default")
        self.assertNotIn("again", [row["vm"] for row in self.ok(member, "backup.list")["backups"]])
        self.assertIn("still owns", self.fails("conflict", self.admin, "delete", kind="project", name="shop"))

    def test_a_new_project_inherits_no_events(self):
        member = self.team("brief")
        self.put(member, vm("mayfly"))
        self.ok(member, "delete", kind="vm", name="mayfly")
        self.assertIn("mayfly", str(self.ok(member, "events")))
        self.ok(self.admin, "delete", kind="project", name="brief")
        error, _ = self.call(member, "resource.apply", {"documents": [vm("mayfly")]})
        self.assertIn(error["symbol"], ("denied", "not-found"))  # its certificate is revoked, and its project is gone
        self.put(self.admin, project("brief"))
        self.assertEqual(self.ok(self.issue("heir-of-brief", "operator", "brief"), "events")["events"], [])

    def test_a_new_vm_inherits_no_failovers(self):
        """Without guests nothing fails over, so the timelines are written to a node's file."""
        member, uuids = self.team("heir"), []
        for who in (self.admin, member):
            self.call(self.admin, "delete", {"kind": "vm", "name": "phoenix"})
            self.put(who, vm("phoenix"))
            uuids.append(self.ok(who, "vm.show", name="phoenix")["vm"]["uuid"])
        items = b"".join(rpc.pack([1, 62, "phoenix", (1 + i) * 10 ** 15, "n1", to, 1, 1, 1, 1, False, uuid])
                         for i, (to, uuid) in enumerate((("n2", uuids[1]), ("n3", uuids[0]))))
        content, path = rpc.pack([1, 61, 2, items]), pathlib.Path(self.c.node(1).dir, "metrics", "failovers")
        self.c.kill(1)
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(content + history_files.crc32c(content).to_bytes(4, sys.byteorder))
        self.c.start(1)
        self.c.wait_formed()
        self.await_replication()

        def targets(who, **params):
            return [f["to"] for f in self.call(who, "failover.list", params, 1)[1]["failovers"]]

        self.until(lambda: targets(self.admin) == ["n3", "n2"], "the node has read the file")
        self.assertEqual((targets(member), targets(member, vm="phoenix")), (["n2"], ["n2"]))
        series = re.search(r'failover_timestamp_seconds{vm="phoenix"} (\S+)',
                           self.call(member, "metrics", node=1)[1]["text"])
        self.assertEqual(float(series[1]), 10 ** 9)

    def test_users_tokens_and_sessions(self):
        def session(client):
            found = client.ok("GET", "/v1/session")
            return found["role"], found["projects"]

        def token(*args):
            return web.client(self.c, bearer=self.c.kedge(1, "user", "token", "maria", *args)["token"])

        self.put(self.admin, project("east"), project("west"))
        self.refuses("invalid", self.admin, {"kind": "user", "name": "a",
                                             "projects": [{"name": "east", "role": "admin"}]})
        for name, role in (("east", "admin"), ("west", "operator")):
            self.c.command(1, "user", "password", "maria", "--role", role, "--project", name, text="correct horse")
        self.c.command(1, "diff", "-f", "-", text=self.c.command(1, "get", "user", "maria").stdout)
        both, east = token(), token("--project", "east", "--role", "operator")
        self.assertEqual(session(both), ("member", {"east": "admin", "west": "operator"}))
        self.assertEqual(session(east), ("member", {"east": "operator"}))
        self.assertEqual(session(token("--role", "viewer")), ("member", {"east": "viewer", "west": "viewer"}))
        self.assertIn("cannot exceed", self.c.command(1, "user", "token", "maria", "--project", "west", "--role",
                                                      "admin", check=False).stderr)
        self.assertIn("several projects", both.request("POST", "/v1/vms", vm("whose")).error["text"])
        both.ok("POST", "/v1/vms?project=west", vm("whose"))
        content = b"x" * 4096
        both.ok("PUT", "/v1/images/own?project=east&digest=" + hashlib.sha256(content).hexdigest(), content)
        self.assertEqual([i["name"] for i in east.ok("GET", "/v1/images")["images"]], ["own"])
        self.assertEqual(east.request("GET", "/v1/vms/whose").status, 404)
        self.fails("conflict", self.admin, "delete", kind="project", name="west")

        self.await_replication()
        browser = web.Client(self.c.node(1))
        self.assertEqual(browser.log_in(user="maria", password="correct horse").status, 200)
        self.put(self.admin, {**self.ok(self.admin, "resource.get", kind="user", name="maria")["spec"],
                              "projects": [{"name": "west", "role": "viewer"}]})
        self.until(lambda: session(browser) == ("member", {"west": "viewer"}), "the session follows the user")
        self.assertEqual(session(east), ("member", {}))
        self.assertEqual(east.request("GET", "/v1/status").status, 403)

        certificate = self.issue("laptop", "viewer", "east")
        self.assertEqual(session(web.Client(self.c.node(1), certificate=certificate)), ("member", {"east": "viewer"}))
        browser.log_in(code=self.call(certificate, "user.link", node=1)[1]["code"])
        self.assertEqual(session(browser), ("member", {"east": "viewer"}))


if __name__ == "__main__":
    harness.main()
