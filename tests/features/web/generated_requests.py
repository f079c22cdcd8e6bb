# SPDX-License-Identifier: Apache-2.0
"""Sends the requests that Schemathesis generates for each operation. test_schemathesis.py runs it in a sandbox.

usage: generated_requests.py EXAMPLES PATTERN      the pattern selects operations, as in "GET /v1/vms"
"""
import collections
import os
import random
import re
import socketserver
import sys
import threading

import sandbox

sandbox.require()

import hypothesis  # noqa: E402
import requests  # noqa: E402
import schemathesis  # noqa: E402
from schemathesis.core.failures import FailureGroup  # noqa: E402
from schemathesis.specs.openapi import checks  # noqa: E402

import exits  # noqa: E402
import harness  # noqa: E402
import kind_samples  # noqa: E402
import results_site  # noqa: E402
import stand_ins  # noqa: E402
import update_hosts  # noqa: E402
import web  # noqa: E402

CHECKS = [schemathesis.checks.not_a_server_error, checks.status_code_conformance, checks.content_type_conformance,
          checks.response_headers_conformance, checks.response_schema_conformance]
URL = "https://127.0.0.1:9/"
URL_KEYS = ("url", "feed", "mirror", "redirect_uri")
# The collection that has the valid values of a parameter.
COLLECTIONS = {"node": "nodes", "to": "nodes", "fail": "nodes", "vm": "vms", "target": "backup-targets",
               "project": "projects"}
# These can take the site out of service, so they come last.
DISRUPTIVE = re.compile(r"node|site\.|cert|timing|encryption|cluster|web-server|recover")
# They need a peer that this site lacks, for which 503 with the symbol `unreachable` is the documented response.
NEEDS_A_PEER = {"vm.agent", "vm.password", "fleet-link.read"}
CA_ROTATION = re.compile(r"rotate.ca")
TIMEOUT_S = 60


class Cluster(stand_ins.Cluster):
    """The hosts have no disks, take updates from a stand-in, and ignore requests to power off."""

    def start(self, i):
        node = self.node(i)
        host = update_hosts.Host("%s/host-%d" % (self.root, i))
        (host.dir / "block").mkdir()
        (host.dir / "kedge").symlink_to(harness.BUILD + "/kedge")
        host.variables = {"KEDGE_DIR": node.dir, "KEDGE_DISKS": harness.BUILD + "/kedge-disks",
                          "KEDGE_FSTAB": node.dir + ".fstab", "KEDGE_SYS_BLOCK": str(host.dir / "block")}
        power = socketserver.UnixStreamServer(str(host.dir / "power"), socketserver.BaseRequestHandler)
        threading.Thread(target=power.serve_forever, daemon=True).start()
        os.environ.update(KEDGE_HOST_DIR=str(host.dir / "run"), KEDGE_POWER_SOCKET=str(host.dir / "power"))
        super().start(i)


class Run:
    def __init__(self, c):
        self.c, self.admin = c, web.client(c)
        self.document = results_site.Document(self.admin.ok("GET", "/v1/openapi.json"))
        self.schema = schemathesis.openapi.from_dict(self.document.openapi)
        results_site.populate(c, self.admin)
        for document in [*kind_samples.HOLDERS, *kind_samples.documents(c, "sample")]:
            self.admin.ok("POST", "/v1/apply", {**document, "host": "127.0.0.1:9"} if "host" in document else document)
        self.names = results_site.names(self.admin)
        self.names["users"].remove("the-admin")  # the caller must keep its role and its token
        self.names["user-tokens"] = ["sample"]
        self.names["web-servers"] = ["n2"]  # and its node must keep serving
        self.kinds = {kind["kind"]: kind["path"] for kind in self.admin.ok("GET", "/v1/schema")["kinds"]}
        self.session = requests.Session()
        self.statuses, self.succeeded, self.findings = collections.Counter(), set(), {}

    def is_served(self):
        try:
            response = self.session.get("https://%s/v1/session" % self.admin.node.listen, headers=self.admin.headers,
                                        verify=self.admin.node.dir + "/pki/ca.crt", timeout=TIMEOUT_S)
            return response.json()["role"] == "admin"
        except requests.ConnectionError:
            return False

    def operations(self, pattern):
        """Without WebSockets. Reads follow the changes, so that they show what was accepted."""
        found = [result.ok() for result in self.schema.get_all_operations()]
        found = [op for op in found if "101" not in op.definition.raw["responses"] and re.search(pattern, op.label)]
        verbs = {m["name"]: m["verb"] for m in self.admin.ok("POST", "/v1/rpc/api.describe")["methods"]}

        def stage(op):
            method = op.definition.raw.get("x-kedge-method", "")
            if op.method == "get" or verbs.get(method, "read") == "read":
                return 1
            return 3 if DISRUPTIVE.search(op.path) else 2 if verbs[method] == "delete" else 0

        return sorted(found, key=stage)

    def collection_of(self, op):
        noun = op.definition.raw.get("x-kedge-method", "").removeprefix("dry_run.").partition(".")[0]
        if not op.path.startswith("/v1/rpc/"):
            return op.path.split("/")[2] if op.path.count("/") > 1 else None
        return {"backup": "vms"}.get(noun) or self.kinds.get(noun, noun + "s")

    def ground(self, case):
        """A random name matches nothing, so most become those of objects. Every URL leads to a closed local port."""
        is_real = random.random() < 0.75
        for values in case.path_parameters, case.query, case.body:
            for key, value in list(values.items()) if isinstance(values, dict) else ():
                names = self.names.get(self.collection_of(case.operation) if key == "name" else COLLECTIONS.get(key))
                if key in URL_KEYS and isinstance(value, str):
                    values[key] = URL
                elif is_real and key == "site" and values is case.query:
                    del values[key]
                elif is_real and key == "kind" and case.path.startswith("/v1/rpc/"):
                    values[key] = random.choice(list(self.kinds))
                elif is_real and names and isinstance(value, str):
                    values[key] = random.choice(names)
        if isinstance(case.body, dict) and "name" in case.body and "name" in (case.path_parameters or {}):
            case.body["name"] = case.path_parameters["name"]
        for name in ("If-Match", "If-None-Match") if is_real else ():
            (case.headers or {}).pop(name, None)
        case.cookies = {}
        (case.headers or {}).pop("Authorization", None)

    def send(self, case):
        self.ground(case)
        try:
            response = case.call("https://" + self.admin.node.listen, self.session, self.admin.headers,
                                 verify=self.admin.node.dir + "/pki/ca.crt", timeout=TIMEOUT_S)
        except (requests.exceptions.InvalidHeader, UnicodeError):
            return  # HTTP cannot carry it
        except (requests.RequestException, schemathesis.core.failures.Failure) as e:
            # A CA rotation has no overlap, so it can fall between reading the CA's file and the handshake.
            if isinstance(e, requests.exceptions.SSLError) and any(map(CA_ROTATION.search, self.succeeded)):
                self.c.wait_for(self.is_served, 10, "the administrator is served with the new CA")
            else:
                self.note(case, "no response", repr(e))
            return
        self.statuses[response.status_code] += 1
        method = case.operation.definition.raw.get("x-kedge-method")
        is_absent = method in NEEDS_A_PEER and response.status_code == 503 and "unreachable" in response.text
        try:
            case.validate_response(response, checks=CHECKS[is_absent:])
        except FailureGroup as group:
            for failure in group.exceptions:
                self.note(case, failure.title, "%.300s %.600s" % (response.text, failure.message))
        if response.status_code < 300:
            self.succeeded.add(case.operation.label)
            schema = self.document.result(case.method, case.path, response.status_code)
            if schema and response.headers["content-type"] == ["application/json"]:
                for line in self.document.contradictions(schema, response.json()):
                    self.note(case, line, "")

    def note(self, case, title, detail):
        if self.findings.setdefault((case.operation.label, title), case) is case:
            print("FOUND %s: %s: %s\n      path %.100r query %.200r headers %.200r body %.400r" % (
                case.operation.label, title, detail, case.path_parameters, case.query, case.headers, case.body),
                flush=True)

    def explore(self, op, mode, examples):
        @hypothesis.seed("%d %s" % (harness.SEED, op.label))
        @hypothesis.settings(max_examples=examples, phases=[hypothesis.Phase.generate], database=None, deadline=None,
                             suppress_health_check=list(hypothesis.HealthCheck))
        @hypothesis.given(op.as_strategy(mode))
        def collect(case):
            cases.append(case)

        cases = []
        try:
            collect()
        except (hypothesis.errors.Unsatisfiable, schemathesis.core.control.SkipTest):
            pass  # it has nothing that could be invalid
        random.seed("%d %s %s" % (harness.SEED, op.label, mode))
        for case in cases:
            self.send(case)


def main(examples, pattern):
    harness.build_guest = lambda _: None  # the stand-ins boot nothing
    harness.LOGS = harness.CAPABILITIES = "/tmp/discarded"
    schemathesis.openapi.format("uri", hypothesis.strategies.just(URL))
    with Cluster(2, name="generated") as c:
        run = Run(c)
        operations = run.operations(pattern)
        for op in operations:
            for mode in schemathesis.GenerationMode:
                run.explore(op, mode, examples)
            c.wait_for(run.is_served, 10, "the administrator is served after " + op.label)
        crashes = [line for node in c.nodes for line in exits.log_lines(node, exits.CRASH)] + c.grave_faults()
    print("%d requests to %d operations, of which %d succeeded; statuses: %s" % (
        run.statuses.total(), len(operations), len(run.succeeded), dict(sorted(run.statuses.items()))))
    assert not crashes, crashes
    assert not run.findings, "%d findings" % len(run.findings)
    assert len(run.succeeded) > len(operations) / 3, "too many operations were always refused"


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2])
