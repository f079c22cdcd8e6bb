#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Each field of each kind is made invalid, dangling or absent, and every refusal must name a field. No guest runs."""
import copy
import functools
import operator
import re
import unittest
from unittest import mock

import harness
import extremes
import test_extremes
from test_extremes import DISK

MISTYPED = [[[]]]
# These refusals concern the document as a whole.
WITHOUT_FIELD = {
    "a running VM needs": "a kernel, a disk or a CD-ROM would do",
    "may not use": "the store compares all objects of a project after the move of one",
    "only if that belongs to project": "the same",
}


def wrong_values(field, usual):
    """Not all are wrong for every field."""
    if "items" in field:
        item = extremes.plain(field["items"])
        return [[], usual * 2, *([] if "properties" in item else [["absent"], ["?"]])]
    if "maxProperties" in field:
        return [{}, {"vm-set": "a"}]
    if "enum" in field or field["type"] == "boolean":
        return field.get("enum", [True, False])
    if "maximum" in field:
        return [field["minimum"], field["maximum"], field["maximum"] + 1]
    return {"size": ["4KiB", "3TiB"], "duration": ["1ms", "300d"]}.get(field.get("x-kedge-format"),
                                                                       ["", "absent", "/? !", usual])


def without(document, path):
    document = copy.deepcopy(document)
    try:
        del functools.reduce(operator.getitem, path[:-1], document)[path[-1]]
    except (KeyError, IndexError, TypeError):
        return None
    return document


def dotted(path):
    return ".".join(map(str, path))


def is_in_schema(schema, field):
    for step in field.split("."):
        schema = extremes.plain(schema)
        if "maxProperties" in schema:
            return True
        schema = schema.get("items") if step.isdigit() else schema.get("properties", {}).get(step)
        if schema is None:
            return False
    return True


class Fields(unittest.TestCase):
    slow = True
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.site = cls.enterClassContext(test_extremes.new_site("error-fields"))
        cls.enterClassContext(mock.patch.object(extremes, "SKIPPED", ()))

    def setUp(self):
        self.faults, self.refusals, self.excused = {}, 0, set()

    def refuse(self, document, exact=None, detail=None):
        """If @document is refused, the error names a field: that at the path @exact, or a part of it."""
        if self.site.accepts(document):
            return
        error, self.refusals = self.site.refusal, self.refusals + 1
        field = error["field"] or ""
        excuse = next((text for text in WITHOUT_FIELD if text in error["text"] and not field), None)
        is_exact = not exact or (field + ".").startswith(dotted(exact) + ".")
        if excuse:
            self.excused.add(excuse)
        elif not (is_in_schema(self.site.schemas[document["kind"]], field) and is_exact
                  and detail in (None, error["detail"])):
            self.faults[re.sub(r"'[^']*'|\d+", "_", error["text"])] = (
                document["kind"], exact and dotted(exact), field, error["detail"])

    def spoil(self, schema, base, is_new=True):
        generator = self.site.generator
        for path, field in extremes.fields(schema):
            usual = generator.sample(field)
            for value in wrong_values(field, usual):
                self.refuse(generator.put(schema, base, path, value))
            if lacking := without(base, path):
                self.refuse(lacking)
            self.refuse(generator.put(schema, base, path, MISTYPED), path)
            if "x-kedge-refers-to" in field and self.site.accepts(generator.put(schema, base, path, usual)):
                self.refuse(generator.put(schema, base, path, ["absent"] if "items" in field else "absent"), path,
                            "reference" if is_new else None)

    def assert_no_faults(self):
        self.assertFalse(self.faults, "\n" + "\n".join("%s: %s" % (v, k) for k, v in self.faults.items()))

    def test_every_field_of_every_kind(self):
        """Also of an existing object, since some fields cannot change."""
        for kind, schema in self.site.schemas.items():
            bases = list(self.site.bases(kind))
            for base in bases:
                self.spoil(schema, base)
            self.refuse({**bases[0], "name": "?"}, ["name"])
            self.refuse({**bases[0], "name": "n" * extremes.NAME_MAX})
            self.spoil(schema, self.site.objects[kind, self.site.name_of(kind)], is_new=False)
        self.assert_no_faults()
        self.assertGreater(self.refusals, 3000)
        self.assertEqual(self.excused, set(WITHOUT_FIELD))

    def test_the_item_of_a_list_that_a_planner_refuses(self):
        self.site.must("resource.apply", documents=[
            {"kind": "network", "name": "own", "managed": True},
            {"kind": "policy", "name": "few", "effect": "deny", "conditions": [{"field": "spec.vcpus", "at-most": 7}]}])
        self.addCleanup(self.site.delete, "policy", "few")
        nic = {"network": "lan", "address": "192.168.1.50/24"}
        container = {"container": {"image": "docker://127.0.0.1:9/a:1", "mounts": ["d:/d"]}}
        for field, fields in (
                ("disks.1.size", {"disks": [DISK, {**DISK, "name": "e", "size": "3TiB"}]}),
                ("disks.1.replicas", {"disks": [DISK, {**DISK, "name": "e", "replicas": 3}]}),
                ("disks.0.size", {"disks": [{**DISK, "size": "3TiB"}], **container}),
                ("networks.1.address", {"networks": ["own", {**nic, "address": "127.0.0.1"}]}),
                ("networks.1.gateway", {"networks": ["own", {**nic, "gateway": "10.0.0.1"}]}),
                ("networks.1.dns", {"networks": ["own", {**nic, "dns": ["a"]}]}),
                ("networks.1.mac", {"networks": ["own", {"network": "own", "mac": "a"}]}),
                ("memory", {"memory": "3TiB"}),
                ("vcpus", {"vcpus": 8})):
            template = {"memory": "64MiB", "disks": [DISK], **fields}
            runs = field == "memory"  # otherwise no capacity is needed
            documents = {field: {"kind": "vm", "name": "new", "run": runs, **template}}
            if not field.startswith("networks"):  # members cannot share an address
                documents["template." + field] = {"kind": "vm-set", "name": "new", "count": int(runs),
                                                  "template": template}
            for path, document in documents.items():
                with self.subTest(path):
                    self.assertFalse(self.site.accepts(document))
                    self.assertEqual(self.site.refusal["field"], path, self.site.refusal)


if __name__ == "__main__":
    harness.main()
