# SPDX-License-Identifier: Apache-2.0
"""What the demo guest says that it wrote to its disk, and what is there: two witnesses that are not Kedge's."""
import glob
import hashlib
import json
import os
import sys

import harness

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../deploy"))
import guest_log  # noqa: E402


def told(cluster, vm, i):
    """What the guest told on node @i, in order."""
    return guest_log.told(cluster.node(i).console_log(vm))


def last_written(cluster, vm, i):
    return max((t.n for t in told(cluster, vm, i) if t.what == "wrote"), default=0)


def check_log(cluster, vm, path):
    """What guest_log.check() says of the raw content at @path."""
    before = [t for node in cluster.nodes for t in told(cluster, vm, node.number)] # first: it goes on writing
    return guest_log.check(guest_log.log_on(path), before)


def volume(cluster, i, name):
    """The row of `volume ls`, or None. A deleted volume is found until it is erased or its name is reused."""
    rows = cluster.kedge(i, "volume", "ls")["volumes"]
    found = [row for row in rows if row["name"] == name]
    found += [row for row in rows if row["name"] == "%s.deleted-%s" % (name[:46], row["id"][:8])]
    return found[0] if found else None


def in_sync(cluster, i, name):
    row = volume(cluster, i, name)
    return row and [r["node"] for r in row["replicas"] if r["state"] == "in-sync"]


class Degraded(str):
    """False, with a reason that wait_for() reports."""

    def __bool__(self):
        return False


def is_whole(cluster, i, name):
    row = volume(cluster, i, name)
    if not row:
        return None
    states = {r["node"]: r["state"] for r in row["replicas"]}
    if list(states.values()).count("in-sync") == row["replicas_wanted"] and row["problem"] is None:
        return True
    return Degraded("primary %s, %s: %s" % (row["primary"], states, row["problem"]))


def data(cluster, i, name, number=None):
    """The path of the replica's raw content on node @i."""
    row = volume(cluster, number or i, name)
    return "%s/volumes/%s/data" % (cluster.node(i).dir, row["id"])


def whole_data(cluster, name):
    """The paths of all replicas' content, by node name. A new volume is usable before its other replicas have joined."""
    cluster.wait_for(lambda: is_whole(cluster, None, name), 60, name + " is initialized and in sync")
    return {node: data(cluster, node, name) for node in (r["node"] for r in volume(cluster, None, name)["replicas"])}


def same(paths):
    """Are the files the same, byte by byte?"""
    return len({hashlib.sha256(open(p, "rb").read()).digest() for p in paths}) == 1


def folders(cluster, i):
    return [os.path.basename(p) for p in glob.glob(cluster.node(i).dir + "/volumes/*")]


def verify(c, i, name, *options, timeout=harness.COMMAND_S):
    """The result of a scrub. The command fails if, and only if, it leaves blocks unrepaired."""
    argv = ["volume", "verify", name, *options, "--json"]
    done = c.command(i, *argv, check=False, timeout=timeout)
    if not done.stdout:
        raise harness.KedgeError(["kedge", *argv], done)
    found = json.loads(done.stdout)
    if bool(done.returncode) != bool(found["unrepaired_blocks"]):
        raise AssertionError(f"exit code {done.returncode} with {found}")
    return found
