#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The method tables of docs/internals/wire.md agree with api.describe. With --write, regenerates the first."""
import pathlib
import re
import sys
import unittest

import harness
import rpc

PAGE = pathlib.Path(harness.ROOT, "docs/internals/wire.md")
TABLE = re.compile(r"(?:^\| `.* \| (?:viewer|auditor|operator|admin) \|\n)+", re.M)
COMMON_PARAMETERS = ("session", "num", "project")


def describe():
    with harness.NoGuests(1, name="methods") as cluster:
        node = cluster.node(1)
        client = rpc.Client(node.listen, node.dir + "/pki/admin.crt", node.dir + "/pki/admin.key")
        methods = client.call("api.describe")[1]["methods"]
        client.close()
    return methods


def row(method):
    name = method["result"]
    result = "[%s](../reference/results.md#%s)" % (name, name.lower()) if name else "`{}`"
    parameters = [("**`%s`**" if p["required"] else "`%s`") % p["name"]
                  for p in method["parameters"] if p["name"] not in COMMON_PARAMETERS]
    return "| `%s` | %s | %s | %s |\n" % (method["name"], ", ".join(parameters) or "None", result, method["role"])


def generate(page, methods):
    rows = [row(method) for method in methods if not method["internal"]]
    return TABLE.sub(lambda _: "".join(rows), page, 1)


class MethodTable(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.methods, cls.page = describe(), PAGE.read_text("utf-8")

    def test_the_generated_table_is_current(self):
        self.assertEqual(self.page, generate(self.page, self.methods), "run this file with --write")

    def test_the_methods_of_nodes_are_listed(self):
        cells = re.findall(r"^\| (`.*?) \|.*\| nodes \|$", self.page, re.M)
        self.assertCountEqual(re.findall(r"`(\S+)`", " ".join(cells)),
                              [method["name"] for method in self.methods if method["internal"]])

    def test_every_public_method_has_a_summary(self):
        self.assertEqual([m["name"] for m in self.methods if not m["internal"] and not m["summary"]], [])


if __name__ == "__main__":
    if sys.argv[1:] == ["--write"]:
        PAGE.write_text(generate(PAGE.read_text("utf-8"), describe()), "utf-8")
    else:
        harness.main()
