# SPDX-License-Identifier: Apache-2.0
"""The files that derive from the tables of results: the reference, the UI's types and the CLI's columns."""
import json
import pathlib
import re

import harness

INTRODUCTION = """# Results

The objects that the [REST API](api.md) returns, and that commands print with `--json`. This page and the OpenAPI
document are generated from the [tables of results](../internals/results.md).

A key with `?` may be absent. Times are in RFC 3339. Later releases add keys and values. `KINDStatus` is the `status` of
a [resource](#resource) of that kind. A method that is not named here returns `{}`. Any read has `"outdated": true` if
the node that responds has no lease, or is catching up.
"""
TYPES_HEADER = """// SPDX-License-Identifier: Apache-2.0
// The results of the API's methods. Generated from their tables (docs/internals/results.md); do not edit.

export type Json = string | number | boolean | null | undefined | Json[] | Doc;
export interface Doc { [key: string]: Json }
"""
COLUMNS_HEADER = """/* SPDX-License-Identifier: Apache-2.0
 * The columns of the CLI's tables. Generated from the tables of results (docs/internals/results.md); do not edit. */
#include "cli/output/result_table.h"

const struct result_column result_columns[] = {
"""


def result_name(document, schema):
    return document.resolve(schema)[1].get("x-kedge-result")


def type_text(document, schema):
    name = result_name(document, schema)
    if name:
        text = "[%s](#%s)" % (name, name.lower())
    elif "items" in schema:
        text = "list of " + type_text(document, schema["items"])
    elif "additionalProperties" in schema:
        text = "map of " + type_text(document, schema["additionalProperties"])
    elif "enum" in schema:
        text = ", ".join("`%s`" % value for value in schema["enum"] if value)
    else:
        text = {"date-time": "time", "byte": "binary"}.get(schema.get("format"), schema.get("type", "any"))
    return text + " or null" * schema.get("nullable", False)


def page(document):
    """Keys without a description share one line, which keeps the page short."""
    lines = [INTRODUCTION]
    for name, schema in document.results.items():
        methods = ["`%s`" % method for method, result in document.methods.items() if result == name]
        own = {key: value for key, value in schema["properties"].items()
               if "x-kedge-field" not in value and key != "outdated"}
        notes = ["The result of %s." % ", ".join(methods)] * bool(methods)
        notes += ["It also repeats [fields of the spec](resources.md)."] * ("x-kedge-kind" in schema)
        rows = {}
        for key, value in own.items():
            rows.setdefault((type_text(document, value), value.get("description", "").replace("|", "\\|")), []).append(
                "`%s%s`" % (key, "?" * (key not in schema.get("required", []))))
        lines += ["## %s\n" % name, *[" ".join(notes) + "\n"] * bool(notes), "| Key | Type | Meaning |\n|---|---|---|"]
        lines += ["| %s | %s | %s |" % (", ".join(keys), *row) for row, keys in rows.items()] + [""]
    return "\n".join(lines)


def script_members(document, schema):
    return ["%s%s: %s" % (key if key.isidentifier() else "'%s'" % key, "?" * (key not in schema.get("required", [])),
                          script_type(document, value)) for key, value in schema["properties"].items()]


def script_type(document, schema):
    if result_name(document, schema):
        text = result_name(document, schema)
    elif "items" in schema:
        text = ("(%s)[]" if {"enum", "nullable"} & set(schema["items"]) else "%s[]") % script_type(
            document, schema["items"])
    elif "additionalProperties" in schema:
        text = "Record<string, %s>" % script_type(document, schema["additionalProperties"])
    elif "properties" in schema:
        text = "{ %s }" % "; ".join(script_members(document, schema))
    elif "enum" in schema:
        text = " | ".join("'%s'" % value for value in schema["enum"] if value is not None)
    else:
        text = {"integer": "number", "object": "Doc", None: "Json"}.get(schema.get("type"), schema.get("type"))
    return text + " | null" * schema.get("nullable", False)


def wrapped(members):
    lines = [" "]
    for member in members:
        if len(lines[-1]) + len(member) > 116:
            lines.append(" ")
        lines[-1] += " %s;" % member
    return "\n".join(lines)


def script_types(document):
    """Aliases instead of interfaces, so that a result is also a Doc."""
    parts = [TYPES_HEADER]
    parts += ["export type %s = {\n%s\n};\n" % (name, wrapped(script_members(document, schema)))
              for name, schema in document.results.items()]
    methods = ["'%s': %s" % (method, result or "Record<string, never>") for method, result in document.methods.items()]
    statuses = ["'%s': %s" % (re.sub(r"\B(?=[A-Z])", "-", name.removesuffix("Status")).lower(), name)
                for name in document.results
                if name.endswith("Status") and document.is_kind(name.removesuffix("Status"))]
    return "\n".join([*parts, "export interface Statuses {\n%s\n}\n" % wrapped(statuses),
                      "export interface Results {\n%s\n}\n" % wrapped(methods)])


def columns(document):
    rows = []
    for name, schema in document.results.items():
        marked = sorted((value["x-kedge-column"]["position"], key, value["x-kedge-column"])
                        for key, value in schema["properties"].items() if "x-kedge-column" in value)
        rows += ['\t{"%s", %s, "%s", COLUMN_%s},\n' % (name, json.dumps(column["title"]), key, column["format"].upper())
                 for _, key, column in marked]
    return COLUMNS_HEADER + "".join(rows) + "\t{0},\n};\n"


GENERATED = {pathlib.Path(harness.ROOT, path): generate for path, generate in (
    ("docs/reference/results.md", page), ("features/web/ui/src/results.ts", script_types),
    ("cli/output/result_columns.c", columns))}
