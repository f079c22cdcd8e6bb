#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The tables of results agree with real responses, and with the files that derive from them.

With --write, regenerates those files.
"""
import json
import os
import pathlib
import re
import subprocess
import sys
import unittest

import harness
import previous_release
import results_files
import results_site
import stand_ins
import web

RPC_READS = {"vm.list": {}, "vm.show": {"name": "web"}, "volume.list": {}, "volume.show": {"name": "spare"},
             "vm.inside": {"name": "web"}, "vm.drops": {"name": "web"},
             "network.list": {}, "backup.list": {}, "backup.points": {"name": "web"},
             "resource.get": {"kind": "vm", "name": "web"}, "resource.list": {"kind": "vm"},
             "capacity.simulate": {"fail": "n1"}, "project.list": {}, "get": {"kind": "vm"}, "api.describe": {},
             "dry_run.vm.stop": {"name": "web"}, "resource.impact": {"kind": "vm", "name": "web"},
             "resource.health": {"objects": [{"kind": "vm", "name": name} for name in ("web", "missing")]}}
# They need a parameter, a running VM or kedge-host.
SKIPPED_PATHS = {"/v1/capacity/simulate",
                 "/v1/compliance/results", "/v1/vms/{name}/inside", "/v1/vms/{name}/drops",
                 "/v1/nodes/{name}/block_devices", "/v1/nodes/{name}/last_selftest"}
CLIENT_GENERATOR = harness.ROOT + "/build/servers/openapi-python-client"


def read_all(document, client, names):
    """Yields (verb, path template, response) for the described reads that @client may make."""
    for template, verbs in document.openapi["paths"].items():
        name = "get" in verbs and document.resolve(document.result("GET", template))[0]
        if name and template not in SKIPPED_PATHS and (name in document.results or document.is_kind(name)):
            for each in names.get(template.split("/")[2], []) if "{name}" in template else [""]:
                yield "GET", template, client.request("GET", template.replace("{name}", each))
    for method, params in RPC_READS.items():
        yield "POST", "/v1/rpc/" + method, client.request("POST", "/v1/rpc/" + method, params)


def response_contradictions(document, responses):
    for verb, template, response in responses:
        if response.status < 300:
            schema = document.result(verb, template, response.status)
            yield from document.contradictions(schema, response.json, where=template + " ")


def assert_none(contradictions):
    found = sorted(set(contradictions))
    assert not found, "\n" + "\n".join(found)


def load_document():
    with harness.NoGuests(1, name="results") as c:
        return results_site.Document(web.client(c).ok("GET", "/v1/openapi.json"))


class Tables(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.document = load_document()

    def test_specs_suit_generated_clients(self):
        """They would send each default, take a title for the class's name, and refuse the placeholder of a secret."""
        specs = {name: schema for name, schema in self.document.schemas.items() if name.endswith("Spec")}
        self.assertEqual(re.findall(r'"(?:default|writeOnly)": [^{]', json.dumps(specs)), [])
        self.assertEqual([name for name, schema in specs.items() if "title" in schema], [])
        self.assertEqual(specs["VmSpec"]["properties"]["vcpus"]["x-kedge-default"], 1)

    def test_the_derived_files_are_current(self):
        for path, generate in results_files.GENERATED.items():
            self.assertEqual(path.read_text("utf-8"), generate(self.document), "run this file with --write")


class Responses(harness.ClusterCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = stand_ins.Cluster(2, name=cls.__name__)
        cls.admin = web.client(cls.cluster)
        cls.document = results_site.Document(cls.admin.ok("GET", "/v1/openapi.json"))
        cls.changes = results_site.populate(cls.cluster, cls.admin)

    def test_responses_are_described(self):
        member = self.admin.ok("POST", "/v1/users/member/token", {"role": "viewer", "project": "default"})["token"]
        names = results_site.names(self.admin)
        responses = [*self.changes, ("POST", "/v1/vms/{name}/move", self.c.wait_for(self.move, 60, "web migrates")),
                     *read_all(self.document, self.admin, names)]
        self.assertEqual([(path, r.body) for _, path, r in responses if r.status >= 300], [])
        responses += read_all(self.document, web.client(self.c, bearer=member), names)
        assert_none(response_contradictions(self.document, responses))
        status = self.admin.ok("GET", "/v1/vms/web")["status"]
        fields = {key for key, value in self.document.schemas["VmStatus"]["properties"].items()
                  if "x-kedge-field" in value}
        self.assertLessEqual({"labels"} | fields, fields & set(status))

    def move(self):
        response = self.admin.request("POST", "/v1/vms/web/move")
        return response.status == 200 and response

    def test_faulty_responses_are_found(self):
        job = self.admin.ok("GET", "/v1/jobs")["jobs"][0]
        schema = self.document.result("GET", "/v1/jobs")
        for faulty, words in (({**job, "colour": 1}, "colour is not described.* Job"),
                              ({**job, "attempt": "1"}, "not of type integer"), ({**job, "id": None}, "null"),
                              ({**job, "state": "odd"}, "not among"), ({**job, "created": "today"}, "not a time"),
                              ({"id": "a"}, "without .*kind")):
            self.assertRegex("".join(self.document.contradictions(schema, {"jobs": [faulty]})), words)


class PreviousRelease(unittest.TestCase):
    """During an upgrade or through a hub, its results reach clients of this document."""

    slow = True
    step_needs = (previous_release.STEP,)

    def test_its_responses_are_described(self):
        document = load_document()
        with previous_release.Cluster(2, "previous") as c:
            c.wait_ready()
            admin = web.client(c)
            responses = results_site.populate(c, admin)
            responses += read_all(document, admin, results_site.names(admin))
        assert_none(response_contradictions(document, responses))


@unittest.skipUnless(os.path.exists(CLIENT_GENERATOR + "/installed"), "run tests/install-servers.sh")
class GeneratedClient(unittest.TestCase):
    slow = True
    step_needs = ("servers",)

    def test_the_example_of_the_guide(self):
        guide = pathlib.Path(harness.ROOT, "docs/guides/api.md").read_text("utf-8")
        example = re.search(r"```python\n(.*?)```", guide, re.S)[1]
        with stand_ins.Cluster(1, name="client") as c:
            token = web.token(c, "operator")
            admin = web.client(c, bearer=token)
            admin.ok("PUT", "/v1/images/debian-13", b"an image" * 512)
            pathlib.Path(c.root, "openapi.json").write_bytes(admin.request("GET", "/v1/openapi.json").body)
            pathlib.Path(c.root, "config.yaml").write_text("post_hooks: []\n", "ascii")  # they only format

            def python(*args):
                done = subprocess.run([sys.executable, *args], cwd=c.root, text=True, check=False, timeout=600,
                                      stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                      env={"PYTHONPATH": CLIENT_GENERATOR, "KEDGE_TOKEN": token})
                self.assertEqual(done.returncode, 0, done.stdout)
                return done.stdout

            printed = python("-m", "openapi_python_client", "generate", "--path", "openapi.json", "--meta", "none",
                             "--config", "config.yaml")
            self.assertEqual(set(re.findall(r"(?:WARNING|ERROR).*\n\n.*?(application/\w+|.$)", printed, re.M)),
                             {"application/yaml", "application/gzip"}, "it skips only these media types")
            example = example.replace("10.0.0.1:7443", c.node(1).listen).replace("/var/lib/kedge", c.node(1).dir)
            self.assertRegex(python("-c", example + "print(type(vm.status.state), vm.status.since.year > 2000)"),
                             "^Changes.*CREATE.*\nrunning n1\n<enum 'VmStatusState'> True\n$")


if __name__ == "__main__":
    if sys.argv[1:] == ["--write"]:
        current = load_document()
        for file, generator in results_files.GENERATED.items():
            if not file.exists() or file.read_text("utf-8") != generator(current):
                file.write_text(generator(current), "utf-8")
    else:
        harness.main()
