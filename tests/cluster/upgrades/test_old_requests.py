#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A program that was written for the first release asks a node of today what it asked then (tests/releases/): every
key is still there, with the same value."""
import gzip
import io
import os
import re

import yaml

import harness
import rpc

RECORDED = os.path.join(harness.ROOT, "tests", "releases")

# What belongs to the machine, the cluster or the moment: only its type is compared.
OWN = re.compile(r"(^|\.)(id|uuid|mac|time|since|created|expires|token|address|hash|applied|term|epoch|generation|silent_us|"
                 r"version|agent_version|engine_version|guard_version|guard|accel|cpus|disk_free_bytes|text)$"
                 r"|^node\.(list\.nodes|show\.node)\.memory_bytes$|^status\.nodes\.memory_bytes$"
                 r"|\.disk_room_bytes$|^status\.level$|^network\.list\..*\.problem$|\.taken\.(used|age_sec)$")
LEVEL_EVENTS = {("cluster", "")}  # a new cluster has none


def recorded(name):
    with gzip.open(os.path.join(RECORDED, name)) as f:
        data = io.BytesIO(f.read())
    while data.tell() < len(data.getbuffer()):
        yield rpc.unpack(data.read)


def differences(path, old, new):
    """What a program that reads @old would miss in @new; more keys are no difference."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            if key not in new:
                yield "%s.%s is missing" % (path, key)
            else:
                yield from differences("%s.%s" % (path, key), value, new[key])
    elif isinstance(old, list) and isinstance(new, list) and path != "events.events":
        if len(old) != len(new):
            yield "%s has %d items, not %d" % (path, len(new), len(old))
        for a, b in zip(old, new):
            yield from differences(path, a, b)
    elif path == "events.events":  # there may be more of them
        for key in old[0]:
            if not all(type(event.get(key)) is type(old[0][key]) for event in new):
                yield "%s.%s is another" % (path, key)
        missing = {(e["kind"], e["object"]) for e in old} - {(e["kind"], e["object"]) for e in new} - LEVEL_EVENTS
        if missing:
            yield "%s: none about %s" % (path, missing)
    elif path == "get.documents.text":
        yield from differences("document", yaml.safe_load(old), yaml.safe_load(new))
    elif path.endswith(".machine") and (old, new) == ("pc-q35-7.2", "pc-q35-10.0"):
        return  # the requests create a new VM, which gets the latest hardware version
    elif type(old) is not type(new) or (old != new and not OWN.search(path)):
        yield "%s is %r, not %r" % (path, new, old)


class OldRequests(harness.ClusterCase):
    nodes = 1
    recording = "e93ec8a/requests.gz"

    def test_a_difference_is_found(self):
        """The control: what must not happen to an answer."""
        old = {"vm": {"name": "a", "vcpus": 2, "uuid": "x", "disks": [1, 2]}}
        self.assertEqual(list(differences("vm.show", old, {"vm": {**old["vm"], "uuid": "y", "more": 1}})), [])
        for new in ({"name": "b"}, {"vcpus": "2"}, {"uuid": None}, {"disks": [1]}):
            self.assertEqual(len(list(differences("vm.show", old, {"vm": {**old["vm"], **new}}))), 1, new)
        self.assertEqual(len(list(differences("vm.show", old, {}))), 1)

    def test_answers_are_what_they_were(self):
        pki = self.c.node(1).dir + "/pki/admin."
        client = rpc.Client(self.c.node(1).listen, pki + "crt", pki + "key")
        self.addCleanup(client.close)
        asked = 0

        def same(method, params, answer):
            now = client.call(method, **params)
            found = [*differences("error", answer[0], now[0]), *differences(method, answer[1], now[1])]
            if found:
                raise ValueError("%s: %s" % (method, "; ".join(found)))
            return True

        for method, params, *answer in recorded(self.recording):
            once = "session" in params or method.startswith("upload")
            self.c.wait_for(lambda: same(method, params, answer), 0 if once else 20,  # pylint: disable=cell-var-from-loop
                            "the answer to %s" % method)
            asked += 1
        self.assertGreater(asked, 40)


class PreviousRequests(OldRequests):
    recording = "bd67d0c/requests.gz"


if __name__ == "__main__":
    harness.main()
