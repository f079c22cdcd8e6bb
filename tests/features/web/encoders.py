# SPDX-License-Identifier: Apache-2.0
"""Reads from the C source which keys a function packs, including those that only a rare state has.

It follows the functions that get the `struct pack`, and finds the literals that are passed as a key.
"""
import collections
import functools
import pathlib
import re

import harness

Function = collections.namedtuple("Function", "path parameters body")
DEFINITION = re.compile(r"^[a-z][^\n;(]*?\b(\w+)\(([^{;]*)\)\n\{\n(.*?)^\}", re.M | re.S)
CALL = re.compile(r'\b(\w+)\((?:[^(),"]+,\s*)*"([\w-]+)"\s*[,)]\s*(NULL\))?')
TYPES = {"pack_kv_str": "string", "pack_kv_u64": "integer", "pack_kv_bool": "boolean"}


@functools.cache
def functions():
    found = collections.defaultdict(list)
    for directory in "agent", "features":
        for path in pathlib.Path(harness.ROOT, directory).rglob("*.c"):
            text = "" if path.parent.name == "cli" else path.read_text("utf-8")
            for name, parameters, body in DEFINITION.findall(text) if "pack" in text else ():
                found[name].append(Function(str(path.relative_to(harness.ROOT)), parameters, body))
    return found


def lookup(name, path):
    """The definition that the file @path sees, or None."""
    candidates = functions().get(name, [])
    return next((f for f in candidates if f.path == path), candidates[0] if len(candidates) == 1 else None)


def keys_in(function):
    """Yields (key, type). The type is None where the call does not show it."""
    for callee, key, is_null in CALL.findall(function.body):
        helper = lookup(callee, function.path)
        if callee in TYPES or callee == "pack_key" or (helper and "pack" in callee and "*key" in helper.parameters):
            yield key, None if is_null else TYPES.get(callee)


def keys(root):
    """{(key, type): where} of the function @root, which is NAME or PATH:NAME, and of those that it calls."""
    path, _, name = root.rpartition(":")
    assert lookup(name, path), "the encoder %s is missing or ambiguous: correct ENCODERS in test_results.py" % root
    found, seen, pending = {}, set(), [(name, lookup(name, path))]
    while pending:
        name, function = pending.pop()
        if function in seen:
            continue
        seen.add(function)
        found.update(dict.fromkeys(keys_in(function), "%s() in %s" % (name, function.path)))
        for word in set(re.findall(r"\w+", function.body)):
            callee = lookup(word, function.path)
            if callee and (word.startswith("pack_") or re.search(r"struct (pack|listing) \*", callee.parameters)):
                pending.append((word, callee))
    return found
