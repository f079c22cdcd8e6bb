#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every method on every kind, with the longest names and the smallest and largest values.

Kinds come from `kedge schema`, and methods from api.describe. The node has no hypervisor, no helpers that act on the
host, and a network namespace without a route to anything else.
"""
import collections
import contextlib
import itertools
import json
import os
import pathlib
import random
import re
import socket
import subprocess
import time
import unittest
from unittest import mock

import exits
import extremes
import harness
import rpc
import test_resources
from extremes import NAME_MAX

FAULT = re.compile("cannot be read|state-unreadable|does not fit the cluster state")
TOO_LONG = re.compile("too long")
URL = "http://127.0.0.1:9/"
DISK = {"name": "d", "size": "1MiB", "replicas": 1}
JOB_S = 2
TLS_URL = "https://127.0.0.1:9/"
OAUTH2 = {"token-url": TLS_URL, "client-id": "x"}
MAIL = {"url": "smtp://127.0.0.1:9", "from": "a@127.0.0.1", "to": "b@127.0.0.1", "user": "x", "secret": "@secret"}
VAULT = {"type": "vault", "url": TLS_URL, "key": "k", "secret": "@secret"}
# Combinations that guessing would rarely find, besides test_resources.EXTRA. The first is the kind's plain object.
# None removes a field, and @KIND is the name of an object.
HINTS = {
    "vm": [{"disks": [DISK]}, {"firmware": "uefi", "memory": "256MiB", "firewall": [{"from": "any"}]}],
    "vm-set": [{}, {"template": {"memory": "256MiB", "disks": [{**DISK, "image": "@image"}]}}],
    "volume": [{"replicas": 1}],
    "network": [{"bridge": None, "managed": True}, {}],
    "load-balancer": [{"address": extremes.LOOPBACK_ALIAS + ".0.1"}],
    "management-address": [{"address": extremes.LOOPBACK_ALIAS + ".0.2"}],
    "secret": [{"value": "A" * 42 + "E="},
               {"value": None, "vault": {"provider": "@key-provider", "path": "p", "key": "k"}}],
    "identity-provider": [{},
                          {"oidc": None, "ldap": {"urls": [{"url": "ldaps://127.0.0.1:9"}], "domain": "a.localhost"}}],
    "user": [{}, {"projects": [{"name": "@project", "role": "viewer"}]}],
    "role-grant": [{}, {"user": None, "provider": "@identity-provider", "provider-user": "x"}],
    "notification": [{}, MAIL, {**MAIL, "oauth2": OAUTH2}],
    "metrics-target": [{}, {"url": TLS_URL, "oauth2": OAUTH2, "secret": "@secret"}],
    "backup-target": [{"type": "directory", "path": "DIR/target"},
                      {"type": "s3", "path": None, "url": URL + "b", "account": "x", "secret": "@secret"}],
    "device": [{"type": "usb", "nodes": [{"node": "@node", "id": "ffff:ffff"}]}],
    "key-provider": [VAULT, {**VAULT, "role-id": "x"}, {"type": "tang", "url": URL, "thumbprint": "A" * 43}],
    "encryption-policy": [{"recovery-public-key": "09" + "00" * 31 + "5fed16c8"}],  # the base point, and its CRC
}
# Methods on these can take the node out of service, so they are called last.
SITE_KINDS = ("cluster", "node", "certificate")
# They are called too, but only the package's helper can carry them out.
NEED_THE_PACKAGE = ("node.block_devices", "node.create_pool", "node.mount_pool", "node.start_selftest",
                    "node.last_selftest", "node.check_updates", "node.logs", "node.reboot", "node.shutdown")


class Fault(AssertionError):
    """A crash, or a value that was accepted but cannot be stored or read."""


class Client(rpc.Client):
    """On the local socket, which leads into the node's network namespace."""

    def __init__(self, node):
        node.wait_listening()
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(harness.COMMAND_S)
        self.socket.connect(node.dir + "/run/ctl.sock")
        self.file = self.socket.makefile("rb")
        self.requests = 0


class Site:
    """One node, and the objects that it has accepted."""

    def __init__(self, c):
        self.c, self.node, self.client = c, c.node(1), Client(c.node(1))
        self.accepted = collections.Counter()  # by kind and by method
        self.schemas = {s["properties"]["kind"]["const"]: s for s in c.kedge(1, "schema")["oneOf"]}
        self.methods = self.must("api.describe")["methods"]
        self.generator = extremes.Generator(self.node.dir + "-files", self.accepts, self.name_of)
        self.objects, self.holders, self.refusal = {}, {"node": self.node.name, "image": "i" * NAME_MAX}, None
        self.numbers, self.stream = itertools.count(), 1
        self.seen = {"url": URL, "mirror": URL, "address": "127.0.0.1:9", "sha256": "f" * 64}
        os.makedirs(self.generator.directory + "/target")
        pathlib.Path(c.root, "image").write_bytes(random.randbytes(4096))
        c.command(1, "image", "add", self.holders["image"], c.root + "/image")

    # --- requests ---

    def call(self, method, /, **params):
        """None if it is refused."""
        request = {"session": int.from_bytes(os.urandom(7), "big") + 1, "num": 1, **params}
        try:
            self.refusal, result = self.client.call(method, **request)
        except (OSError, UnicodeError) as e:
            raise Fault("%s %.2000s: %.300r" % (method, params, e)) from e
        if self.refusal and (FAULT.search(self.refusal["text"]) or self.refusal["symbol"] == "internal"):
            raise Fault("%s %.2000s: %s" % (method, params, self.refusal))
        self.accepted[method] += not self.refusal
        return None if self.refusal else result or True

    def must(self, method, /, **params):
        result = self.call(method, **params)
        if not result:
            raise Fault("%s %.2000s: %s" % (method, params, self.refusal))
        return result

    def check(self):
        lines = exits.log_lines(self.node, exits.CRASH + "|" + FAULT.pattern)
        lines += [alert for alert in self.must("status")["alerts"] if FAULT.search(str(alert))]
        if lines:
            raise Fault(lines)

    def reconnect(self):
        """A child of the killed kedged can still hold its socket, until it executes its program."""
        try:
            self.client = Client(self.node)
            return self.client.call("node.list")
        except OSError as e:
            self.client.close()
            if self.node.kedged.poll() is not None:
                raise Fault("kedged does not start") from e
            return None

    def restart(self):
        self.client.close()
        if exits.has_crashed(self.node):
            raise Fault(exits.log_lines(self.node, exits.CRASH))
        self.node.kedged.kill()
        self.node.kedged.wait()
        self.c.start(1)
        self.c.wait_for(self.reconnect, 30, "kedged responds")
        self.c.wait_for(lambda: self.call("node.list")["nodes"][0]["engine"], 30, "the node is ready")
        self.check()

    # --- objects ---

    def accepts(self, document):
        return self.call("resource.apply", documents=[document], dry_run=True)

    def new_name(self, length):
        return str(next(self.numbers)).rjust(length, "n")

    def bases(self, kind):
        """Yields a valid document for each hint."""
        schema = self.schemas[kind]
        for hint in HINTS.get(kind, [{}]):
            text = re.sub(r'(?<=")@([a-z-]+)', lambda m: self.name_of(m[1]), json.dumps(hint))
            document = {**self.generator.sample(schema), **test_resources.EXTRA.get(kind, {}),
                        **json.loads(text.replace("DIR", self.generator.directory))}
            document = {key: self.generator.sample(schema["properties"][key]) if value == "holder" else value
                        for key, value in document.items() if value is not None}
            if not self.accepts(document):
                refusal = self.refusal
                document = next(filter(self.accepts, self.generator.guesses(schema, document, ("",), 300)), None)
                assert document, "no valid %s; add a hint: %s" % (kind, refusal)
            yield document

    def create(self, document, longest=NAME_MAX):
        """Under the longest name that is accepted. Returns its key, or None."""
        is_singleton = self.schemas[document["kind"]]["properties"]["name"]["description"].startswith("always ")
        for name in itertools.chain(map(self.new_name, [] if is_singleton else range(longest, 5, -1)),
                                    [document["name"]]):
            if self.call("resource.apply", documents=[{**document, "name": name}]):
                key = document["kind"], name
                self.objects[key] = {**document, "name": name}
                self.accepted[key[0]] += 1
                self.read(*key)
                return key
            if not re.search("name|characters", self.refusal["text"]):
                break
        return None

    def name_of(self, kind):
        if kind not in self.holders:
            self.holders[kind] = "missing"  # for kinds that refer to each other
            self.holders[kind] = self.create(next(self.bases(kind)))[1]
        return self.holders[kind]

    def read(self, kind, name):
        assert self.must("resource.get", kind=kind, name=name)["spec"]["name"] == name
        self.must("get", kind=kind, name=name)

    def names(self, kind):
        return [row["name"] for row in self.must("resource.list", kind=kind)["resources"]]

    def delete(self, kind, name):
        """Whether it is gone."""
        found = self.call("resource.get", kind=kind, name=name)
        if found and found["spec"].get("protect"):
            self.call("resource.apply", documents=[{**found["spec"], "protect": False}])
        self.objects.pop((kind, name), None)
        return not found or (self.call("delete", kind=kind, name=name)
                             and not self.call("resource.get", kind=kind, name=name))

    def delete_all(self, kinds, spared=()):
        def is_empty():
            left = [(kind, name, self.refusal) for kind in kinds for name in self.names(kind)
                    if (kind, name) not in spared and not self.delete(kind, name)]
            if left:
                raise ValueError(left)
            return True

        self.c.wait_for(is_empty, 20, "all that was accepted is deleted", poll=0.01)

    def everything(self, kinds):
        return {(kind, name) for kind in kinds for name in self.names(kind)}

    def explore(self, kind):
        """Documents that together have both ends of every field, and the fields that they cover."""
        schema, groups, covered = self.schemas[kind], ([], []), set()
        for path, context, *ends in self.generator.extremes(schema, list(self.bases(kind))):
            covered.add(path)
            for group, value in zip(groups, ends):
                for i, (document, paths) in enumerate(group):
                    if any(path[:len(other)] == other for other in paths):
                        continue
                    merged = self.generator.put(schema, document, path, value)
                    if self.accepts(merged):
                        group[i] = merged, paths | {path}
                        break
                else:
                    group.append((self.generator.put(schema, context, path, value), {path}))
        return [document for group in groups for document, _ in group], covered

    # --- methods ---

    def values(self, parameter):
        """The first is the most likely to be accepted."""
        name = parameter["name"]
        known = {"node": "node", "to": "node", "fail": "node", "target": "backup-target"}.get(name, name)
        if parameter["type"] != "string":
            return {"integer": [self.stream if name == "stream" else 1, 0, 2**31, 2**32 - 1, 2**63 - 1, 2**64 - 1],
                    "boolean": [True, False], "binary": [b"", bytes(1 << 18)], "array": [[], ["x" * NAME_MAX] * 64],
                    "object": [{}, {"x" * NAME_MAX: "x" * 4096}]}[parameter["type"]]
        if "127.0.0.1" in self.seen.get(name, ""):
            return [self.seen[name], "", self.seen[name] + "/" + "p" * 4000]
        usual = self.holders.get(known) or self.seen.get(name) or self.new_name(NAME_MAX)
        choices = re.findall(r"\w+(?= or )|(?<= or )\w+", parameter["description"])
        return [usual, *choices, "", "0", *(extremes.padded("", n) for n in (NAME_MAX, 255, 1024, 1 << 16))]

    def requests(self, method, subject):
        """The required parameters alone, and then with each value of each parameter."""
        parameters = [p for p in method["parameters"] if p["name"] not in ("session", "num", "stale", *subject)]
        usual = {**{p["name"]: self.values(p)[0] for p in parameters if p["required"]}, **subject}
        others = [{**usual, p["name"]: value} for p in parameters for value in self.values(p)]
        return [usual, *random.sample(others, len(others))]

    def use(self, method, params):
        """A name that is too long for this method is shortened until it is accepted."""
        kind, result = method["kind"], self.call(method["name"], **params)
        while not result and TOO_LONG.search(self.refusal["text"]):
            key = next((k for k, v in params.items() if "'%s'" % (v,) in self.refusal["text"] and v), None)
            if not key:
                break
            name = params[key]
            shorter = (kind, name) in self.objects and self.create(self.objects[kind, name], len(name) - 1)
            params = {**params, key: shorter[1] if shorter else name[1:]}
            result = self.call(method["name"], **params)
        if isinstance(result, dict) and "stream" in result:
            self.stream = result["stream"]
        if result and method["name"] == "vm.rename" and not params.get("dry_run"):  # later methods need the long name
            self.must("vm.rename", name=params["to"], to=params["name"])

    def settle(self):
        """Jobs get a moment, and the points that they take serve the following methods."""
        deadline = time.monotonic() + JOB_S
        while jobs := [j for j in self.must("job.list")["jobs"] if j["state"] in ("pending", "running")]:
            self.holders["job"] = jobs[0]["id"]
            if time.monotonic() > deadline:
                for job in jobs:
                    self.call("job.cancel", name=job["id"])
                break
            time.sleep(harness.POLL_S)
        if "point" not in self.seen and self.accepted["backup.run"]:
            for point in self.must("backup.points", name=self.name_of("vm"),
                                   target=self.name_of("backup-target"))["points"]:
                self.seen.update(point=point["id"], repository=point["repository"])

    def subjects(self, method, keys):
        takes = {p["name"] for p in method["parameters"]}
        if "kind" in takes:
            return [{"kind": kind, **({"name": name} if "name" in takes else {})} for kind, name in keys]
        return [{"name": name} for kind, name in keys if kind == method["kind"] and "name" in takes]

    def use_briefly(self, key):
        """All reads of the object and its kind."""
        for method in self.methods:
            if method["verb"] == "read" and method["kind"] in (None, key[0]):
                self.use(method, self.requests(method, (self.subjects(method, [key]) or [{}])[0])[0])
        self.must("metrics")
        self.check()

    def use_fully(self, method):
        """Returns whether it was accepted."""
        before = self.accepted[method["name"]]
        subjects = self.subjects(method, dict.fromkeys([*self.holders.items(), *self.objects]))
        for subject in subjects[1:]:
            self.use(method, self.requests(method, subject)[0])
        for subject in [*subjects[:1], {}]:
            for params in self.requests(method, subject):
                self.use(method, params)
        self.settle()
        return self.accepted[method["name"]] > before


@contextlib.contextmanager
def new_site(name, programs=harness.BUILD):
    environment = {key: value for key, value in os.environ.items()
                   if key not in ("KEDGE_POWER_SOCKET", "KEDGE_HOST_DIR") and "proxy" not in key.lower()}
    with (mock.patch.dict(os.environ, environment, clear=True, TPM2TOOLS_TCTI="device:/nonexistent"),
          mock.patch.object(harness, "BUILD", programs),
          harness.NoGuests(1, namespaces=True, form=False, name=name) as c):
        node = c.node(1)
        node.name = node.name.rjust(NAME_MAX, "n")
        os.mkdir(node.dir)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2g,mode=755", "none", node.dir], check=True)
        harness.ip("-n", node.namespace, "route", "add", "local", extremes.LOOPBACK_ALIAS + ".0.0/16", "dev", "lo")
        c.form()
        c.wait_ready()
        site = Site(c)
        try:
            yield site
        finally:
            site.client.close()


def call_methods(site, methods):
    """In the order of the table, where a method precedes the one that undoes it."""
    for method in methods:
        if site.use_fully(method) and any(p["name"] == "session" for p in method["parameters"]):
            site.restart()


class Fields(unittest.TestCase):
    slow = True
    under_asan = True

    def test_both_ends_of_every_field(self):
        with new_site("fields") as site:
            missed = total = 0
            for kind, schema in site.schemas.items():
                documents, covered = site.explore(kind)
                lacking = [".".join(map(str, path)) for path, _ in extremes.fields(schema) if path not in covered]
                missed, total = missed + len(lacking), total + len(lacking) + len(covered)
                print("    %s: %d documents; never valid: %s" % (kind, len(documents), " ".join(lacking)), flush=True)
                self.store(site, kind, documents)
            print("    %d of %d fields were never valid" % (missed, total), flush=True)
            self.assertLess(missed, total / 5, "too many fields were never valid")

    def store(self, site, kind, documents):
        """As many as can exist together survive a restart, and are deleted."""
        kinds = dict.fromkeys([kind, "vm", "volume"])
        spared, before = site.everything(kinds), site.accepted[kind]
        for document in documents:
            key = site.create(document)
            if not key:
                site.delete_all(kinds, spared)
                key = site.create(document)
            self.assertTrue(key, "only the dry run accepts %.2000s: %s" % (document, site.refusal))
            site.use_briefly(key)
        self.assertGreater(site.accepted[kind], before, "no %s was accepted" % kind)
        site.restart()
        for key in site.objects:
            site.read(*key)
        site.c.command(1, kind, "ls")
        site.c.command(1, "get", kind)
        site.delete_all(kinds, spared)


class Methods(unittest.TestCase):
    slow = True
    under_asan = True

    def test_every_method_on_every_kind(self):
        with new_site("methods") as site:
            builtin = site.everything(site.schemas)
            for kind in site.schemas:
                site.name_of(kind)
            last = [m for m in site.methods
                    if m["verb"] == "delete" or (m["kind"] in SITE_KINDS and m["verb"] != "read")]
            call_methods(site, [m for m in site.methods if m not in last])
            for key in site.objects:
                site.read(*key)
            site.delete_all(site.schemas, builtin)
            del site.holders["vm"]
            site.name_of("vm")
            call_methods(site, last)
            public = [m["name"] for m in site.methods if not m["internal"] and m["name"] not in NEED_THE_PACKAGE]
            refused = [name for name in public if not site.accepted[name]]
            print("    of %d methods, always refused: %s" % (len(public), " ".join(refused)), flush=True)
            self.assertLess(len(refused), len(public) / 3)


if __name__ == "__main__":
    harness.main()
