#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The REST API, its description, its credentials and its streams, on one node without guests."""
import copy
import gzip
import hashlib
import itertools
import json
import random
import re
import subprocess
import time

import jsonschema
import yaml

import harness
import web

OFFICIAL_SCHEMA = "/usr/share/openapi-specification/schemas/v3.0/schema.yaml"
MARKUP = "</script><img src=x onerror=alert(1)> \"q\" \\ \u2028 é"
SAMPLES = {"string": "target", "integer": 1, "boolean": True, "array": [], "object": {}}
# These reads are answered with 409 here, because they need a running guest or the package's host helper.
UNAVAILABLE = ("vm.inside", "vm.drops", "node.block_devices", "node.last_selftest")


def secret(name, **fields):
    return {"kind": "secret", "name": name, "value": "hidden", **fields}


def with_null_types(schema):
    """OpenAPI's `nullable` as JSON Schema."""
    if isinstance(schema, dict):
        schema = {key: with_null_types(value) for key, value in schema.items()}
        return {**schema, "type": [schema["type"], "null"]} if schema.get("nullable") is True else schema
    return [with_null_types(item) for item in schema] if isinstance(schema, list) else schema


class Api(harness.ClusterCase):
    under_asan = True
    slow = True
    nodes = 1

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.admin = web.client(cls.cluster)
        cls.cluster.wait_for(cls.cluster.has_room, 30, "the node has reported its disk")
        cls.openapi = cls.admin.ok("GET", "/v1/openapi.json")

    def expect(self, status, method, path, body=None, headers=None, client=None):
        response = (client or self.admin).request(method, path, body, headers)
        self.assertEqual(response.status, status, (method, path, response.body))
        return response

    def operations(self):
        return [(verb.upper(), path, op) for path, verbs in self.openapi["paths"].items() for verb, op in verbs.items()]

    def conforms(self, response, method, template):
        documented = self.openapi["paths"][template][method.lower()]["responses"]
        schema = documented[str(response.status) if response.status < 400 else "default"]["content"]["application/json"]
        root = {**schema["schema"], "components": with_null_types(self.openapi["components"])}
        jsonschema.Draft4Validator(root).validate(response.json)

    def events(self, *args, client=None):
        stream = web.EventStream(client or self.admin, *args)
        self.addCleanup(stream.close)
        return stream

    def certificate(self, name, role):
        path = "%s/%s.kedge" % (self.c.root, name)
        self.c.command(1, "cert", "issue", name, "--role", role, "--output", path)
        return web.Client(self.c.node(1), certificate=path)

    # --- resources ---

    def test_openapi_is_valid(self):
        with open(OFFICIAL_SCHEMA, encoding="utf-8") as f:
            validator = jsonschema.Draft4Validator(yaml.safe_load(f))
        validator.validate(self.openapi)
        faulty = {**self.openapi, "paths": copy.deepcopy({"/healthz": self.openapi["paths"]["/healthz"]})}
        del faulty["paths"]["/healthz"]["get"]["responses"]
        self.assertFalse(validator.is_valid(faulty))
        ids = [op["operationId"] for _, _, op in self.operations()]
        self.assertEqual(len(ids), len(set(ids)))
        self.assertLessEqual(set(re.findall(r'"#/components/schemas/(\w+)"', json.dumps(self.openapi))),
                             set(self.openapi["components"]["schemas"]))
        methods = {m["name"] for m in self.admin.ok("POST", "/v1/rpc/api.describe")["methods"] if not m["internal"]}
        self.assertEqual(methods - {path[len("/v1/rpc/"):] for path in self.openapi["paths"]},
                         {"upload.begin", "upload.data", "upload.end", "user.link"})

    def test_reads_match_their_description(self):
        self.admin.ok("POST", "/v1/apply", [
            {"kind": "vm", "name": "read", "memory": "64MiB", "run": False, "labels": {"a": "b"},
             "disks": [{"name": "root", "size": "1MiB", "replicas": 1}], "networks": ["read"]},
            {"kind": "policy", "name": "read", "conditions": [{"field": "spec.name", "is": "set"}]},
            {"kind": "network", "name": "read", "bridge": "br9"}, secret("read")])
        for verb, path, op in self.operations():
            if verb == "GET" and "application/json" in op["responses"].get("200", {}).get("content", {}):
                query = {"/v1/capacity/simulate": "?fail=n1", "/v1/compliance/results": "?policy=read"}.get(path, "")
                response = self.admin.request(verb, path.replace("{name}", "n1" if "nodes" in path else "read") + query)
                expected = (409,) if op.get("x-kedge-method") in UNAVAILABLE else (200, 404) if "{" in path else (200,)
                self.assertIn(response.status, expected, path)
                self.conforms(response, verb, path)
        kinds = self.admin.ok("GET", "/v1/schema")["kinds"]
        self.assertEqual([kind["schema"] for kind in kinds], self.c.kedge(1, "schema")["oneOf"])
        self.assertIn("start", [action["name"] for action in kinds[0]["actions"]])

    def test_life_of_a_resource(self):
        path, doc = "/v1/vms/life", {"name": "life", "memory": "64MiB", "run": False}
        self.assertEqual(self.expect(200, "POST", "/v1/vms?dry_run=true", doc).json["changes"][0]["action"], "create")
        self.expect(404, "GET", path)
        created = self.expect(201, "POST", "/v1/vms", doc)
        self.conforms(created, "POST", "/v1/vms")
        self.assertEqual(created.headers["Location"], path)
        self.expect(409, "POST", "/v1/vms", doc)
        self.expect(412, "PUT", path, doc, {"If-None-Match": "*"})
        first = self.expect(200, "GET", path)
        text = self.expect(200, "GET", path, headers={"Accept": "application/yaml"})
        self.assertEqual(text.headers["ETag"], first.headers["ETag"])
        self.assertEqual(self.admin.ok("PUT", path, first.json["spec"])["changes"][0]["action"], "none")
        edited, match = text.body.decode().replace("64MiB", "96MiB"), {"If-Match": first.headers["ETag"]}
        preview = self.expect(200, "PUT", path + "?dry_run=true", edited, match)
        self.conforms(preview, "PUT", "/v1/vms/{name}")
        self.assertEqual(preview.json["changes"][0]["fields"][0]["to"], "96MiB")
        self.expect(200, "PUT", path, edited, match)
        self.expect(412, "PUT", path, doc, match)
        self.expect(412, "DELETE", path, headers=match)
        self.expect(400, "DELETE", path + "?dry_run=true")
        self.expect(200, "POST", path + "/kill")
        self.assertEqual(self.c.vm(1, "life")["memory_bytes"], 96 << 20)
        self.expect(200, "DELETE", path, headers={"If-Match": self.expect(200, "GET", path).headers["ETag"]})
        self.c.wait_for(lambda: self.admin.request("GET", path).status == 404, 30, "the VM is deleted")
        event = next(e for e in self.admin.ok("GET", "/v1/events")["events"] if e["object"] == "life")
        self.assertEqual((event["actor"], "the-admin at 127.0.0.1" in event["text"]), ("the-admin", True))

    def test_conflict_is_not_a_failed_precondition(self):
        self.admin.ok("POST", "/v1/apply", "kind: network\nname: used\nbridge: br8\n---\n"
                                           "kind: vm\nname: user\nmemory: 64MiB\nrun: false\nnetworks: [used]\n")
        etag = self.expect(200, "GET", "/v1/networks/used").headers["ETag"]
        self.expect(409, "DELETE", "/v1/networks/used", headers={"If-Match": etag})

    def test_pages(self):
        self.admin.ok("POST", "/v1/apply", {"documents": [secret("page-%d" % i) for i in range(5)]})
        names, after = [], ""
        while after is not None:
            page = self.admin.ok("GET", "/v1/secrets?limit=2&after=" + after)
            self.assertLessEqual(len(page["resources"]), 2)
            names, after = names + [r["name"] for r in page["resources"]], page["next"]
        self.assertEqual([name for name in names if name.startswith("page-")], ["page-%d" % i for i in range(5)])

    def test_invalid_parameters(self):
        nested = json.loads("[" * 100 + "]" * 100)
        for status, method, path, body, words in (
                (400, "GET", "/v1/vms?limt=1", None, "limt"), (400, "GET", "/v1/vms?limit=-1", None, "integer"),
                (400, "GET", "/v1/vms?limit=1&limit=2", None, "twice"), (404, "GET", "/v1/vms/a%20b", None, "name"),
                (404, "GET", "/v1/cats", None, "path"), (405, "PATCH", "/v1/vms/a", {}, "method"),
                (400, "PUT", "/v1/secrets/a", secret("b"), "path"), (400, "PUT", "/v1/vms/a", secret("a"), "path"),
                (400, "POST", "/v1/secrets", {"value": "a"}, "name"), (400, "POST", "/v1/vms", [{}, {}], "one"),
                (400, "PUT", "/v1/vms/a", "kind: vm\nname: a\nmemory: 64MiB\ncolour: red\n", "body:4:1"),
                (400, "PUT", "/v1/vms/a", "a: [", "body:"), (400, "PUT", "/v1/vms/a", {"memory": 1.5}, "integers"),
                (400, "PUT", "/v1/vms/a", {"disks": nested}, "nested"),
                (400, "POST", "/v1/apply", [[0] * 110000], "too large"),
                (400, "POST", "/v1/rpc/vm.show", {"name": "a" * 20000}, "too large"),
                (400, "POST", "/v1/vms/a/restart", {"hard": "yes"}, "boolean"),
                (400, "POST", "/v1/vms/a/stop", {"dry_run": True}, "dry_run"),
                (400, "POST", "/v1/rpc/vm.console", {"name": "a", "input": "*"}, "base64"),
                (415, "POST", "/v1/apply", b"{}", "Content-Type"), (426, "GET", "/v1/watch", None, "WebSocket"),
                (404, "POST", "/v1/rpc/node.add", {}, "path")):
            self.assertIn(words, self.expect(status, method, path, body).error["text"], path)
        self.expect(400, "POST", "/v1/apply", b"{", {"Content-Type": "application/json"})
        self.expect(400, "PUT", "/v1/secrets/a", secret("a"), {"If-Match": "7"})
        self.assertEqual(self.expect(405, "DELETE", "/v1/vms").headers["Allow"], "GET, POST")

    def test_form_yaml_with_preconditions(self):
        body = {"documents": "kind: secret\nname: inline\nvalue: x\n",
                "preconditions": [{"kind": "secret", "name": "inline", "revision": 0}]}
        self.expect(200, "POST", "/v1/apply", body)
        self.expect(409, "POST", "/v1/apply", body)
        self.expect(200, "DELETE", "/v1/secrets/inline")
        self.assertIn("body:", self.expect(400, "POST", "/v1/apply", {"documents": "a: ["}).error["text"])

    def test_form_schema_is_compressed(self):
        response = self.expect(200, "GET", "/v1/schema", headers={"Accept-Encoding": "gzip"})
        self.assertEqual(json.loads(gzip.decompress(response.body)), self.admin.ok("GET", "/v1/schema"))

    def test_form_mistakes_are_invalid(self):
        for fields in {"tpm": True}, {"ha": {"check": {"type": "tcp"}}}, {"cdrom": "missing"}:
            self.expect(400, "PUT", "/v1/vms/bad", {"memory": "64MiB", **fields})

    def test_form_previews_of_nics_and_rules(self):
        def put(query="", **fields):
            return self.admin.ok("PUT", "/v1/vms/nics" + query, {**vm, **fields})

        for name in "near", "far":
            self.admin.ok("PUT", "/v1/networks/" + name, {"bridge": name + "0"})
            self.addCleanup(self.admin.ok, "DELETE", "/v1/networks/" + name)
        far = "/v1/networks/far"
        ssh, https = ({"from": "any", "ports": [port]} for port in (22, 443))
        vm = {"memory": "64MiB", "run": False, "firewall": [ssh, https], "disks": [],
              "networks": ["near", {"network": "near", "mac": "02:00:00:00:00:07"}]}
        put()
        self.addCleanup(self.c.delete, "nics")
        status = self.admin.ok("GET", "/v1/vms/nics")["status"]
        self.assertEqual(status["macs"], [status["mac"], "02:00:00:00:00:07"])
        fields = str(put("?dry_run=true", firewall=[{**ssh, "from": "10.0.0.0/24"}, https])["changes"][0]["fields"])
        self.assertIn("10.0.0.0/24", fields)
        self.assertNotIn("443", fields)
        self.c.wait_for(lambda: "far0" in str(self.admin.ok("GET", far)["status"]["nodes"][0]["problem"]),
                        30, "the node misses the bridge")
        effects = str(put("?dry_run=true", run=True, networks=vm["networks"] + ["far"],
                          disks=[{"name": "root", "size": "1MiB"}])["effects"])
        self.assertIn("network far is unusable on n1", effects)
        self.assertNotIn("near", effects)

    def test_form_changes_the_own_password(self):
        def change(status, client, current):
            self.expect(status, "POST", "/v1/rpc/user.change_password", {"current": current, "password": "the new one"},
                        client=client)

        self.admin.ok("POST", "/v1/rpc/user.password", {"name": "ida", "password": "the old one", "project": "default"})
        before, ida = self.admin.ok("GET", "/v1/users/ida")["spec"], web.Client(self.c.node(1))
        ida.log_in(user="ida", password="the old one")
        change(409, self.admin, "the old one")
        change(400, ida, "a wrong one")
        change(200, ida, "the old one")
        self.expect(401, "GET", "/v1/session", client=ida)
        self.assertEqual(ida.log_in(user="ida", password="the new one").status, 200)
        self.assertEqual(self.admin.ok("GET", "/v1/users/ida")["spec"], before)

    def test_text_stays_text(self):
        self.admin.ok("PUT", "/v1/secrets/text", secret("text", description=MARKUP))
        read = self.expect(200, "GET", "/v1/secrets/text")
        self.assertEqual(read.json["spec"]["description"], MARKUP)
        self.assertNotIn(b"hidden", read.body)
        echoed = self.expect(400, "GET", "/v1/vms?%3Cb%3E%22%ff=1", headers={"Accept": "text/html"})
        self.assertIn('<b>"\ufffd', echoed.error["text"])
        for response in (read, echoed, self.expect(404, "GET", "/%3Cb%3E.html")):
            self.assertEqual(response.headers["Content-Type"], "application/json")
            self.assertEqual(response.headers["X-Content-Type-Options"], "nosniff")
            self.assertIn("default-src 'self'", response.headers["Content-Security-Policy"])
        self.expect(400, "POST", "/v1/secrets", secret("a\r\nSet-Cookie: b"))

    def test_upload(self):
        data = random.randbytes(3 << 20)
        digest, path = hashlib.sha256(data).hexdigest(), self.c.root + "/disk.raw"
        self.expect(400, "PUT", "/v1/images/disk?digest=" + "0" * 64, data)
        self.expect(403, "PUT", "/v1/images/disk", data, client=web.client(self.c, role="viewer"))
        for _ in range(20):  # more than a node has places for, so each must be released
            with self.admin.socket() as s:
                s.sendall(b"PUT /v1/images/disk HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\nExpect: 100-continue\r\n"
                          b"Authorization: %s\r\n\r\n" % self.admin.headers["Authorization"].encode())
                self.assertIn(s.recv(12), (b"HTTP/1.1 100", b"HTTP/1.1 429"))
        with open(path, "wb") as f:
            f.write(data)
        curl = ["curl", "--silent", "--noproxy", "*", "--cacert", self.c.node(1).dir + "/pki/ca.crt", "-T", path, "-H",
                "Authorization: " + self.admin.headers["Authorization"],
                "https://%s/v1/images/disk?copies=1" % self.c.node(1).listen]
        self.c.wait_for(lambda: json.loads(subprocess.check_output(curl))["digest"] == digest, 30, "curl has uploaded")
        self.assertEqual([i["digest"] for i in self.admin.ok("GET", "/v1/images")["images"]], [digest])
        self.expect(200, "DELETE", "/v1/images/disk")
        kernel = self.admin.ok("POST", "/v1/files", b"kernel")["digest"]
        self.admin.ok("POST", "/v1/apply", {"digests": {"./k": kernel}, "documents": [
            {"kind": "vm", "name": "booted", "memory": "64MiB", "run": False, "boot": {"kernel": "./k"}}]})
        self.assertEqual(self.c.vm(1, "booted")["kernel_digest"], hashlib.sha256(b"kernel").hexdigest())

    def test_static_files(self):
        anonymous = web.Client(self.c.node(1))
        for path in ("/../kedge-web", "/%2e%2e/CMakeCache.txt", "/.js", "/none.js"):
            self.expect(404, "GET", path, client=anonymous)
        page = self.expect(200, "GET", "/", client=anonymous)
        packed = self.expect(200, "GET", "/index.html", headers={"Accept-Encoding": "gzip"}, client=anonymous)
        self.assertEqual(gzip.decompress(packed.body), page.body)
        self.assertIn("text/html", page.headers["Content-Type"])
        self.expect(304, "GET", "/", headers={"If-None-Match": page.headers["ETag"]}, client=anonymous)
        self.assertEqual(self.expect(200, "HEAD", "/", client=anonymous).headers["Content-Length"], str(len(page.body)))

    # --- credentials ---

    def attempt(self, client, verb, path, op):
        """A well-formed request for objects named `target`; returns the HTTP status."""
        path = path.replace("{name}", "target")
        if "101" in op["responses"]:
            return web.close_code(client.websocket(path)) - 4000
        content = op.get("requestBody", {}).get("content", {})
        schema = content.get("application/json", {}).get("schema", {})
        body = {name: SAMPLES[schema["properties"][name]["type"]] for name in schema.get("required", [])}
        if "$ref" in schema:
            body = {"name": "target"}
        if "documents" in body or "kind" in body:
            body.update({"documents": [secret("target", value="other")]} if "documents" in body else {"kind": "secret"})
        return client.request(verb, path, b"data" if "application/octet-stream" in content else
                              body if content else None).status

    def test_a_viewer_changes_nothing_by_any_route(self):
        self.admin.ok("POST", "/v1/apply",
                      [secret("target"), {"kind": "vm", "name": "target", "memory": "64MiB", "run": False}])
        verbs = {m["name"]: m["verb"] for m in self.admin.ok("POST", "/v1/rpc/api.describe")["methods"]}
        viewers = [web.client(self.c, role="viewer"), self.certificate("watcher", "viewer"), web.Client(self.c.node(1))]
        self.c.command(1, "user", "password", "guest", text="a long enough password\n")
        self.assertEqual(viewers[2].log_in(user="guest", password="a long enough password").status, 200)
        denied = 0
        for verb, path, op in self.operations():
            if "x-kedge-method" not in op or path == "/v1/watch":
                continue
            is_read = verbs[op["x-kedge-method"].removeprefix("dry_run.")] == "read"
            is_relay = op["x-kedge-method"] == "fleet-site.call"  # the site authorizes the method that it carries
            self.assertTrue(is_read or is_relay or op["x-kedge-role"] != "viewer", path)
            self.assertTrue(is_read or verb != "GET" or "101" in op["responses"], path)
            for viewer in viewers:
                status = self.attempt(viewer, verb, path, op)
                allowed = (200, 400, 404) + (409,) * (op["x-kedge-method"] in UNAVAILABLE)
                self.assertIn(status, allowed if op["x-kedge-role"] == "viewer" else (403,), (verb, path))
                denied += status == 403
        self.assertGreater(denied, 150)
        events = self.admin.ok("GET", "/v1/events?limit=1000")["events"]
        self.assertEqual({e["actor"] for e in events} & {"the-viewer", "watcher", "guest"}, set())
        self.assertEqual(self.admin.ok("PUT", "/v1/secrets/target", secret("target"))["changes"][0]["action"], "none")

    def test_every_route_needs_a_credential(self):
        public = []
        for verb, path, op in self.operations():
            if op.get("security") == []:
                public.append(path)
            elif (verb, path) != ("DELETE", "/v1/session"):
                self.assertEqual(self.attempt(web.Client(self.c.node(1), "kedge.no.such"), verb, path, op), 401, path)
        self.assertEqual(sorted(public), ["/healthz", "/readyz", "/v1/session", "/v1/session/authorize",
                                          "/v1/session/certificate", "/v1/session/providers", "/v1/session/totp"])
        response = self.expect(401, "GET", "/v1/status", client=web.Client(self.c.node(1)))
        self.assertEqual(response.headers["WWW-Authenticate"], "Bearer")

    def test_session_and_csrf(self):
        browser, code = web.Client(self.c.node(1)), web.link(self.c).split("#code=")[1]
        own, foreign = {"Origin": "https://" + self.c.node(1).listen}, "https://%s:1" % self.c.node(1).host
        self.expect(403, "POST", "/v1/session", {"code": code}, {"Origin": foreign}, browser)
        login = browser.log_in(code=code)
        self.assertEqual((login.json["user"], "session" in login.json), ("root", False))
        self.assertRegex(login.headers["Set-Cookie"], "^__Host-.*; Secure; HttpOnly; SameSite=Strict$")
        self.assertEqual(web.Client(self.c.node(1)).log_in(code=code).status, 401)
        self.expect(201, "PUT", "/v1/secrets/by-cookie", secret("by-cookie"), own, browser)
        self.expect(403, "DELETE", "/v1/secrets/by-cookie", headers={**own, "X-Kedge-CSRF": ""}, client=browser)
        for client in (browser, self.certificate("surfer", "admin")):
            for origin in (foreign, "null", "http://" + self.c.node(1).listen):
                self.expect(403, "DELETE", "/v1/secrets/by-cookie", headers={"Origin": origin}, client=client)
                with self.assertRaisesRegex(Exception, "403"):
                    client.websocket("/v1/watch", origin)
        self.expect(200, "GET", "/v1/secrets/by-cookie", client=browser)
        watch = browser.websocket("/v1/watch")
        self.assertIn("Max-Age=0", self.expect(200, "DELETE", "/v1/session", client=browser).headers["Set-Cookie"])
        self.expect(401, "GET", "/v1/session", client=browser)
        self.assertEqual(web.close_code(watch), 4401)

    def test_client_certificates(self):
        node = self.c.node(1)
        self.assertEqual(self.certificate("otto", "operator").ok("GET", "/v1/session"),
                         {"user": "otto", "role": "operator", "projects": {}, "cluster": "kedge", "node": "n1"})
        pki, path = node.dir + "/pki/", self.c.root + "/made.pem"
        subject, by_ca = "/CN=admin:eve/O=" + self.c.status()["id"], ["-CA", pki + "ca.crt", "-CAkey", pki + "ca.key"]

        def status(*pair):
            client = web.Client(node)
            client.context.load_cert_chain(*pair)
            try:
                return client.once("GET", "/v1/status").status
            except OSError:
                return "refused"

        for name, signer, expected in ((subject, by_ca, 200), (subject, [], "refused"),
                                       ("/CN=admin:eve/O=other", by_ca, 401),
                                       (subject.replace("admin", "king"), by_ca, 401)):
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                            "-subj", name, "-keyout", path + ".key", "-out", path, *signer],
                           check=True, capture_output=True)
            self.assertEqual(status(path, path + ".key"), expected, (name, signer))
        self.assertEqual(status(pki + "node.crt", pki + "node.key"), 401)
        self.assertEqual(status(pki + "web.crt", pki + "web.key"), "refused")

    # --- streams ---

    def test_event_stream_resumes(self):
        stream = self.events("?limit=1")
        next(iter(stream))
        self.admin.ok("POST", "/v1/secrets", secret("live"))
        last = stream.until("live")[-1]["id"]
        self.admin.ok("POST", "/v1/apply", [secret("missed-%03d" % i) for i in range(150)])
        for resumed in (self.events("?after=1", {"Last-Event-ID": str(last)}), self.events("?after=%d" % last)):
            seen = resumed.until("missed-149")
            self.assertEqual(seen, self.admin.ok("GET", "/v1/events?after=%d&limit=%d" % (last, len(seen)))["events"])
            self.assertGreaterEqual(len(seen), 150)
        self.expect(400, "GET", "/v1/events", headers={"Accept": "text/event-stream", "Last-Event-ID": "x"})

    def test_idle_event_stream_outlasts_the_request_timeout(self):
        stream = self.events()
        comments = (line for line in stream.response if line == b":\n")
        self.assertEqual(len(list(itertools.islice(comments, 3))), 3)

    def test_streams_end_with_their_token(self):
        issued = self.admin.ok("POST", "/v1/users/leaver/token", {"role": "viewer"})
        leaver = web.client(self.c, bearer=issued["token"])
        stream, watch = self.events(client=leaver), leaver.websocket("/v1/watch")
        web.first_status(watch)
        self.expect(200, "DELETE", "/v1/user-tokens/" + issued["id"])
        self.assertEqual(web.close_code(watch), 4401)
        list(stream)

    def test_watch(self):
        watch = self.admin.websocket("/v1/watch")
        self.addCleanup(watch.close)
        self.assertEqual(web.first_status(watch)["node"], "n1")
        self.admin.ok("PUT", "/v1/vms/watched", {"memory": "64MiB", "run": False})
        missing, deadline = {"status", "events", "ping"}, time.monotonic() + web.TIMEOUT_S
        while missing:
            self.assertLess(time.monotonic(), deadline, missing)
            text = watch.recv()
            missing -= {key for key in json.loads(text) if key == "ping" or '"watched"' in text}
        self.assertEqual(web.close_code(self.admin.websocket("/v1/vms/watched/console")), 4409)
        self.assertEqual(web.close_code(self.admin.websocket("/v1/vms/none/screen")), 4404)


if __name__ == "__main__":
    harness.main()
