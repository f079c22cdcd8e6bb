#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The secrets of a rollout reach only write-only fields, and the codes of errors pass through a hub."""
import gzip
import json
import os
import pathlib
import random
import subprocess

import fleets
import harness
import kind_samples
import previous_release
import stand_ins
import test_fleet
import web
from test_fleet import documents

VALUE = "Tr0ub4dor-and-3"
SECRET = {"kind": "secret", "name": "pw", "value": VALUE}
MISPLACED = {"kind": "container-registry", "name": "corp", "host": "example.org", "user": "a", "secret": "${values.pw}"}


def rollout(*docs, **fields):
    return {"kind": "fleet-rollout", "name": "r", "soak": "1s", "secrets": ["pw"], "documents": documents(*docs),
            **fields}


def placements(schema):
    """A value for each string of @schema, with the placeholder there."""
    for name, field in schema.get("properties", {}).items():
        if name != "kind" and not field.get("writeOnly"):
            yield from ({name: value} for value in placements(field))
    for form in schema.get("oneOf", schema.get("anyOf", [])):
        yield from placements(form)
    if "items" in schema:
        yield from ([value] for value in placements(schema["items"]))
    elif isinstance(schema.get("additionalProperties"), dict):
        yield from ({"key": value} for value in placements(schema["additionalProperties"]))
    elif "properties" not in schema:
        yield "a ${values.pw} b"


def enrol(hub, site):
    site.command(1, "fleet", "enrol", "--role", "admin", "-", text=fleets.token(hub, "a"), timeout=90)


def lacks_values(hub):
    return "lacks_values" in (hub.kedge(1, "fleet-rollout", "show", "r")["status"] or {})


class OwnSite(test_fleet.HubCase):
    slow = True
    nodes = 1

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        enrol(cls.cluster, cls.cluster)
        cls.cluster.apply(1, documents(SECRET))
        cls.admin = web.client(cls.cluster)

    def tearDown(self):
        self.c.command(1, "fleet-rollout", "rm", "r", check=False)

    def assert_hidden(self):
        for command in (["fleet", "status"], ["fleet", "status", "a"], ["status"], ["events"], ["audit", "ls"]):
            self.assertNotIn(VALUE, json.dumps(self.c.kedge(1, *command)))
        bundle = pathlib.Path(self.c.root, "bundle.tar.gz")
        self.c.command(1, "support-bundle", "--output", str(bundle))
        self.assertNotIn(VALUE.encode(), gzip.decompress(bundle.read_bytes()))
        bundle.unlink()

    def test_every_readable_field_refuses_a_secret(self):
        """One document for each field of each kind; of its parts, the last."""
        count = 0
        for kind, schema in kind_samples.schemas(self.c).items():
            if kind.startswith("fleet-"):
                continue
            by_field = {next(iter(value)): value for value in placements(schema)}
            for field, value in by_field.items():
                done = subprocess.run([os.path.join(harness.BUILD, "kedge"), "fleet", "plan", "-f", "-"], text=True,
                                      input=documents(rollout({"kind": kind, **value})), capture_output=True,
                                      env={"KEDGE_DIR": self.c.node(1).dir}, check=False)
                self.assertRegex(done.stderr, "the field %s of .* would show the value of the secret pw" % field)
                count += 1
        self.assertGreater(count, 100)

    def test_the_rest_api_refuses_what_the_cli_does(self):
        wrong = rollout(MISPLACED)
        refusal = self.c.command(1, "apply", "-f", "-", text=documents(wrong), check=False).stderr
        for method, path, body in (("POST", "/v1/apply", {"documents": [{**wrong, "where": "here"}]}),
                                   ("POST", "/v1/apply?dry_run=true", documents(wrong)),
                                   ("POST", "/v1/rpc/resource.apply", {"documents": [wrong]}),
                                   ("PUT", "/v1/fleet-rollouts/r", wrong)):
            error = self.admin.request(method, path, body).error
            self.assertEqual((error["symbol"], error["field"]), ("invalid", "documents"))
            self.assertIn(error["text"].removeprefix("document 1: fleet-rollout 'r': "), refusal)
        self.assertEqual(self.admin.request("GET", "/v1/fleet-rollouts/r").status, 404)

    def test_the_hub_stops_what_no_parser_has_seen(self):
        escaped = 'kind: secret\nname: s\nvalue: a\ndescription: "\\x24{values.pw}"'
        for text, field in ((documents(MISPLACED), "secret"), (escaped, "description"),
                            (documents({"kind": "project", "name": "${values.pw}"}), "name")):
            self.assertTrue(stand_ins.call(self.c.node(1), "resource.apply", documents=[rollout(documents=text)],
                                           session=random.getrandbits(60), num=1))
            self.c.wait_for(lambda f=field: "the field %s of" % f in str(self.c.status(1)["alerts"]), 60, "it stops")
        self.assert_hidden()
        self.c.apply(1, documents({"kind": "fleet-site", "name": "a", "values": {"pw": "plain"}},
                                  rollout(documents=text, secrets=[])))
        self.wait_rollout(state="complete")
        self.c.command(1, "project", "rm", "plain")

    def test_a_refused_write_only_value_is_not_quoted(self):
        self.c.apply(1, documents(rollout({"kind": "user", "name": "u", "password-hash": "${values.pw}"})))
        self.assertIn("site a: refused", self.wait_rollout(state="stopped")["reason"])
        self.assert_hidden()

    def test_only_a_missing_value_counts_as_one(self):
        self.c.apply(1, documents(rollout({"kind": "project", "name": "${values.absent}"})))
        self.c.wait_for(lambda: lacks_values(self.c), 60, "the site lacks a value")
        self.c.apply(1, documents({**rollout({"kind": "project", "name": "${values.odd}"}),
                                   "values": {"odd": "} is not set for this site"}}))
        self.c.wait_for(lambda: "invalid name" in self.wait_rollout(state="stopped")["reason"], 60, "it is refused")
        self.assertFalse(lacks_values(self.c))

    def test_the_keys_of_an_error_pass_through_the_hub(self):
        error = self.admin.request("PUT", "/v1/vms/a?site=a", {"memory": "64MiB", "cdrom": ["absent"]}).error
        self.assertEqual((error["detail"], error["field"]), ("reference", "cdrom.0"))


class PreviousRelease(test_fleet.HubCase):
    slow = True
    nodes = 1
    step_needs = (previous_release.STEP,)

    def test_the_codes_of_its_site_pass_through_the_hub(self):
        old = self.enterContext(previous_release.Cluster(1, "old"))
        enrol(self.c, old)
        self.wait_online("a")
        admin = web.client(self.c)
        self.assertEqual(admin.request("PUT", "/v1/secrets/s?site=a", {"value": "a"}, {"If-Match": '"1"'}).status, 412)
        self.c.apply(1, documents(rollout({"kind": "project", "name": "${values.absent}"}, secrets=[])))
        self.c.wait_for(lambda: lacks_values(self.c), 60, "the site lacks a value")


if __name__ == "__main__":
    harness.main()
