#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Container pulls, imports and catalog downloads on a node, started through REST."""
import base64
import contextlib
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import threading
import urllib.parse

import harness
import appliances
import disks
import git_server
import registry
import stand_in
import tofu
import web


class TokenRegistry:
    """Logs in like Docker Hub: https://distribution.github.io/distribution/spec/auth/token/"""

    def __init__(self, *layers, **settings):
        self.files, self.blobs_at, self.gate = {}, None, threading.Event()
        self.gate.set()
        config = {"os": "linux", "architecture": "amd64", "config": {"Cmd": ["/bin/sh"], **settings}}
        manifest = self.add("manifest.v1+json", {"config": self.add("config.v1+json", config),
                                                 "layers": [self.add("layer.v1.tar", data) for data in layers]})
        index = self.add("index.v1+json", {"manifests": [
            {**manifest, "digest": "sha256:" + "0" * 64, "platform": {"os": "unknown", "architecture": "unknown"}},
            {**manifest, "platform": {"os": "linux", "architecture": "amd64"}}]})
        self.digest = index["digest"]
        self.files["v1"] = self.files[self.digest]

    def add(self, kind, data):
        kind = "application/vnd.oci.image." + kind
        data = data if isinstance(data, bytes) else json.dumps({"schemaVersion": 2, "mediaType": kind, **data}).encode()
        digest = "sha256:" + hashlib.sha256(data).hexdigest()
        self.files[digest] = data, {"Content-Type": kind}
        return {"mediaType": kind, "digest": digest, "size": len(data)}

    def __call__(self, request):
        url, login = urllib.parse.urlsplit(request.path), request.headers["Authorization"]
        if url.path == "/token":
            is_valid = login == "Basic " + base64.b64encode(b"otto:s3cret").decode() and "service=hub" in url.query
            return (200, {"token": "granted"}) if is_valid else (401, {})
        if login != "Bearer granted":
            return 401, {}, {"WWW-Authenticate": 'Bearer service="hub",realm="%s/token"' % request.server.url}
        if "/blobs/" in url.path and self.gate.wait() and self.blobs_at:
            return 307, b"", {"Location": self.blobs_at}
        found = self.files.get(url.path.rsplit("/", 1)[1])
        return (200, *found) if found else (200 if url.path == "/v2/" else 404, {})


class Builds(harness.ClusterCase):
    slow = True
    step_needs = ("container-kernel", *tofu.Case.step_needs)

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = type("Site", (registry.Builder, harness.NoGuests), {})(1, name=cls.__name__)
        c.registry.close()
        c.apply(1, "{kind: secret, name: hub, value: s3cret}")
        cls.tokens = [c.kedge(1, "user", "token", role, "--role", role)["token"] for role in ("admin", "operator")]
        cls.admin, cls.operator = (web.Client(c.node(1), token=token) for token in cls.tokens)
        c.wait_for(lambda: c.has_room() and cls.admin.is_up(), 60, "the node is ready")

    def serve(self, respond):
        """It outlives the case: a later server on its port would get the cached results."""
        return self.enterClassContext(stand_in.Server(respond, self.c.ca, self.c.root + "/registry/key.pem"))

    @staticmethod
    def login(server):
        return {"kind": "container-registry", "name": "hub", "host": server.url[8:], "user": "otto", "secret": "hub"}

    @staticmethod
    def container(name, server, **fields):
        return {"kind": "vm", "name": name, "memory": "128MiB", "run": False, "networks": [], **fields,
                "container": {"image": "docker://%s/app:v1" % server.url[8:], "space": "1MiB"}}

    def post(self, client, *documents, **options):
        return client.once("POST", "/v1/rpc/resource.apply", json.dumps({"documents": documents, **options}).encode(),
                           {"Content-Type": "application/json"})

    def apply(self, client, *documents):
        def final():
            response = self.post(client, *documents)
            return (response.status != 503 or b"has failed" in response.body) and response.body.decode()

        return self.c.wait_for(final, 120, "the pull has ended", poll=0.2)

    def leftovers(self):
        return ([len(self.c.kedge(1, kind, "ls")[kind + "s"]) for kind in ("vm", "volume")],
                sorted(p.name for p in pathlib.Path(self.c.node(1).dir, "images").glob("*.download")))

    def images_of(self, job):
        return [image["name"] for image in self.c.kedge(1, "image", "ls")["images"] if job in image["name"]]

    def jobs(self):
        return self.c.kedge(1, "job", "ls")["jobs"]

    def test_a_container_with_its_project_and_its_registry(self):
        hub = TokenRegistry(registry.layer({"a": b""}))
        server = self.serve(hub)
        documents = {"kind": "project", "name": "shop"}, self.container("a", server, project="shop"), self.login(server)
        jobs = len(self.jobs())
        self.assertEqual((self.post(self.admin, *documents, dry_run=True).status, len(self.jobs())), (200, jobs))
        self.assertIn('"create"', self.apply(self.admin, *documents))
        self.assertNotRegex(self.apply(self.admin, *documents), '"create"|"update"|error')
        self.assertEqual((self.c.vm(1, "a")["container"]["digest"], len(self.jobs())), (hub.digest, jobs + 1))

        other = TokenRegistry(registry.layer({"b": b""}))
        newer = self.serve(other)
        update, pinned = (self.container("a", newer, project="shop") for _ in range(2))
        edited = self.admin.ok("GET", "/v1/vms/a")["spec"]
        edited["container"]["image"], pinned["container"]["digest"] = update["container"]["image"], hub.digest
        update["container"]["digest"] = other.digest
        self.assertIn("previous image", self.apply(self.admin, edited))
        for document in (pinned, update, pinned):  # that registry does not have the pinned image
            self.assertIn('"update"', self.apply(self.admin, document, self.login(newer)))
            self.assertEqual(self.c.vm(1, "a")["container"]["digest"], document["container"]["digest"])

    def test_a_forbidden_image_is_not_pulled(self):
        server = self.serve(TokenRegistry())
        self.c.apply(1, "{kind: policy, name: none, effect: deny, "
                        "conditions: [{field: spec.container.image, equals: other}]}")
        self.addCleanup(self.c.command, 1, "policy", "rm", "none")
        self.assertEqual(self.post(self.operator, self.container("forbidden", server)).status, 403)
        self.apply(self.admin, self.login(server))
        self.assertNotIn("forbidden", str(self.jobs()))

    def test_a_source_waits_for_the_pull_and_prunes_the_container(self):
        images = TokenRegistry(registry.layer({"git": b""}))
        c, server = self.c, self.serve(images)
        repo = self.enterContext(contextlib.closing(git_server.Repository()))
        repo.commit({"hub.yaml": json.dumps(self.login(server))})
        c.apply(1, json.dumps({"kind": "source", "name": "git", "url": repo.url, "ca": repo.ca, "signers": repo.signers,
                               "role": "admin", "prune": True, "interval": "24h"}))
        self.addCleanup(c.command, 1, "source", "rm", "git")
        c.command(1, "source", "sync", "git")
        repo.commit({"vm.yaml": json.dumps(self.container("from-git", server))})
        self.assertIn("vm from-git", c.command(1, "source", "sync", "git", "--dry-run").stdout)
        self.assertNotIn("from-git", str(self.jobs()))
        for _ in range(2):
            self.assertEqual(c.kedge(1, "source", "sync", "git")["state"], "synced")
        self.assertEqual(c.vm(1, "from-git")["state"], "stopped")
        before = c.vm(1, "from-git")["uuid"], c.command(1, "get", "vm", "from-git").stdout
        repo.commit({"vm.yaml": None})
        c.command(1, "source", "sync", "git")
        c.wait_for(lambda: "from-git" not in str(c.kedge(1, "vm", "ls")), 30, "it is pruned")
        del images.files["v1"]  # the revert must not resolve the tag again
        repo.commit({"vm.yaml": json.dumps(self.container("from-git", server))})
        c.command(1, "source", "sync", "git")
        self.assertEqual((c.vm(1, "from-git")["uuid"], c.command(1, "get", "vm", "from-git").stdout), before)

    def test_a_set_of_an_operator(self):
        c, server = self.c, self.serve(TokenRegistry(registry.layer({"set": b""})))
        self.apply(self.admin, self.login(server), {"kind": "project", "name": "team"})
        document = {"kind": "vm-set", "name": "web", "project": "team", "count": 0, "template": {
            "memory": "128MiB", "container": self.container("", server)["container"]}}
        self.assertIn(b'"create"', self.post(self.operator, document, dry_run=True).body)
        self.assertIn('"create"', self.apply(self.operator, document))
        self.addCleanup(c.command, 1, "vm-set", "rm", "web")
        for same in (document, self.admin.ok("GET", "/v1/vm-sets/web")["spec"]):
            self.assertNotRegex(self.apply(self.operator, same), '"create"|"update"|error')

    def test_terraform(self):
        tf = tofu.Workspace(self.c, self.tokens[0])
        tf.env["KEDGE_WAIT_FOR_HEALTH"] = "false"
        vm = tf.add("vm", "planned", memory="128MiB", run=False, delete_disks=True,
                    disks=[{"name": "data", "size": "32MiB"}])
        members = tf.add("vm_set", "planned", kedge_count=0)
        for version in (b"1", b"2"):
            hub = TokenRegistry(registry.layer({"version": version}), Volumes={"/cache": {}})
            server = self.serve(hub)
            self.apply(self.admin, self.login(server))
            vm["container"] = {**self.container("", server)["container"], "mounts": ["data:/data"], "user": "70",
                               "entrypoint": "/a", "command": ["b"], "env": ["A=b"], "secrets": ["hub"],
                               "workdir": "/data", "check": {"command": ["c"]}}
            members["template"] = {key: vm[key] for key in ("memory", "disks", "container")}
            tf.apply()
            tf.assert_no_changes()
            self.assertEqual(self.c.vm(1, "planned")["container"]["digest"], hub.digest)
            self.assertIn(hub.digest, self.c.command(1, "get", "vm-set", "planned").stdout)
            self.assertEqual("image-data" in self.c.command(1, "get", "vm", "planned").stdout, version == b"2")
        tf.destroy()
        self.assertNotRegex(str(self.c.kedge(1, "volume", "ls")), hub.digest[7:19] + "|planned.image-data")

    def test_the_command_line_logs_in_with_a_token_too(self):
        hub = TokenRegistry(registry.layer({"a": b""}))
        host, own = self.serve(hub).url[8:], self.c.registry
        shutil.copytree(os.path.dirname(self.c.ca), os.path.dirname(self.c.ca).replace(own.host, host))
        own.run(harness.BUILD + "/kedge-container", "login", host, "-u", "otto", "-p", "s3cret")
        own.run(harness.BUILD + "/kedge-container", "root", "docker://%s/app:v1" % host, hub.digest, "root.img")
        self.assertGreater(os.path.getsize(own.directory + "/root.img"), 0)

    def test_an_operator_reaches_no_local_service(self):
        connections, hub, before = [], TokenRegistry(registry.layer({"a": b""})), self.leftovers()
        service = self.serve(lambda request: (200, {}))
        service.verify_request = lambda *args: connections.append(args)
        for host in ("127.0.0.1", "localhost", "2130706433", "0.0.0.0"):
            vm = self.container("b", service)
            vm["container"]["image"] = vm["container"]["image"].replace("127.0.0.1", host)
            self.assertIn("local address", self.apply(self.operator, vm))
        hub.blobs_at = service.url
        for respond in (hub, lambda request: (401, {}, {"WWW-Authenticate": 'Bearer realm="%s"' % service.url})):
            server = self.serve(respond)
            self.apply(self.admin, self.login(server))
            self.assertIn("local address", self.apply(self.operator, self.container("b", server)))
        self.assertIn("denied", self.apply(self.operator, self.container("b", service), self.login(service)))
        self.assertIn("denied", self.apply(self.operator, {"kind": "ova-import", "name": "b", "url": service.url,
                                                           "sha256": "0" * 64}))
        self.assertEqual(self.operator.once("POST", "/v1/rpc/image.install",
                                            json.dumps({"name": "debian-12", "mirror": service.url}).encode(),
                                            {"Content-Type": "application/json"}).status, 403)
        self.assertEqual((connections, self.leftovers()), ([], before))

    def test_a_failed_or_cancelled_pull_leaves_nothing(self):
        before, forged = self.leftovers(), TokenRegistry(b"original")
        forged.files["sha256:" + hashlib.sha256(b"original").hexdigest()] = (b"replaced",)
        for hub, text in ((TokenRegistry(b"no archive" * 999), "cannot unpack"), (forged, "checksum mismatch"),
                          (TokenRegistry(registry.layer({"file": b"", "file/below": b""})), "cannot unpack")):
            server = self.serve(hub)
            self.assertIn(text, self.apply(self.admin, self.container("c", server), self.login(server)))
            self.assertEqual((self.leftovers(), self.images_of(self.jobs()[-1]["id"])), (before, []))
        forged.gate.clear()
        server = self.serve(forged)
        self.addCleanup(forged.gate.set)
        self.c.wait_for(lambda: self.post(self.admin, self.container("c", server), self.login(server)) and
                        self.leftovers() != before, 30, "the pull has begun")
        self.c.command(1, "job", "cancel", self.jobs()[-1]["id"])
        self.c.wait_for(lambda: self.leftovers() == before, 30, "its directory is removed")

    def test_imports(self):
        c, data = self.c, appliances.content(1)
        disk = appliances.convert(data, pathlib.Path(c.root, "a.vmdk"), "vmdk", "subformat=streamOptimized")
        ova = appliances.tar({"a.ovf": appliances.ovf("x", ["a.vmdk", None], extra=appliances.nic("")).encode(),
                              "a.vmdk": disk})
        document = {"kind": "ova-import", "name": "wall", "url": self.serve(lambda request: (200, ova)).url + "/?sig=x",
                    "sha256": hashlib.sha256(ova).hexdigest(), "networks": ["none"]}
        before = self.leftovers()

        def status():
            return c.kedge(1, "ova-import", "show", "wall")["status"]

        for fields, text in (({"sha256": "0" * 64}, "checksum mismatch"), ({"networks": ["absent"]}, "absent")):
            self.apply(self.admin, {**document, **fields})
            c.wait_for(lambda t=text: t in str(status()["error"]), 60, text)
            self.assertEqual(self.leftovers(), before)
        c.wait_for(lambda: "import of wall" in str(c.alerts_with("job-failed")), 30, "the failure is an alert")
        failed = status()["job"]
        c.apply(1, json.dumps(document), True, "--wait")
        c.wait_for(lambda: status()["state"] == "imported", 60, "the VM is created")
        self.assertIn("Floppy", str(status()["left_out"]))
        c.wait_for(lambda: not self.images_of(failed) + self.images_of(status()["job"]), 60, "the images are removed")
        self.assertEqual(pathlib.Path(disks.data(c, "n1", "wall.disk0")).read_bytes(), data)
        self.assertNotIn("sig=", str(self.jobs()))
        self.assertIn("is complete", self.apply(self.admin, {**document, "sha256": "1" * 64}))
        c.command(1, "ova-import", "rm", "wall")
        self.assertIn("already exists", c.apply(1, json.dumps(document), False, "--wait").stderr)
        c.wait_for(lambda: c.alerts_with("import-failed"), 30, "a failure without a job is an alert too")


class Catalog(harness.ClusterCase):
    images_of = Builds.images_of

    @classmethod
    def setUpClass(cls):
        cls.cluster = c = harness.NoGuests(1, name=cls.__name__)
        os.chmod(c.root, 0o711)  # the worker has no privileges
        subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mirror "
                       "-addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out ca.crt".split(),
                       cwd=c.root, capture_output=True, check=True)
        c.restart_with("jobs", "ca-file", c.root + "/ca.crt")

    def serve(self, respond):
        return self.enterContext(stand_in.Server(respond, self.c.root + "/ca.crt", self.c.root + "/key.pem"))

    def test_the_catalog(self):
        """The checksum files have the forms of those at the addresses that the catalog lists."""
        data, files = bytes(range(256)) * 16, {}
        mirror = self.serve(lambda request: (200, files[request.path[1:]])).url + "/"
        entries = {entry["name"]: entry for entry in self.c.kedge(1, "image", "catalog")["images"]}
        sums = hashlib.sha256(data).hexdigest(), hashlib.sha512(data).hexdigest()
        for name, form, error in (("debian-13", "{1}  {2}", ""), ("ubuntu-24.04", "{0} *{2}", ""),
                                  ("alpine-3.24", "{1}", ""), ("almalinux-9", "1" * 64 + "  {2}", "checksum mismatch"),
                                  ("almalinux-9", "{0}  other", "does not list"), ("almalinux-9", "{0}  {2}", "")):
            entry = entries[name]
            files[entry["checksums"]] = ("0" * 64 + "  {2}.json\n" + form + "\n").format(*sums, entry["file"]).encode()
            files[entry["file"]] = data
            done = self.c.command(1, "image", "add", name, "--mirror", mirror, check=False)
            self.assertIn(error, done.stderr)
            self.assertEqual(self.images_of(name), [] if error else [name], done.stderr)
        self.assertIn("kedge image catalog", self.c.command(1, "image", "add", "other", check=False).stderr)


if __name__ == "__main__":
    harness.main()
