#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Records what the first release leaves behind and what it answers, beside this file. Its programs are built from the
repository's history. What is there already stays: nobody can record better what was released.

usage: tests/first_release/record.py

  n1.db.gz, n2.db.gz, n3.db.gz   the states of three nodes that lost power at the same time
  log.gz                         the commands of their log: index (8 bytes), length (4), bytes; little-endian
  requests.gz                    what a program asked a single node, in turn: msgpack [method, params, error, result]
  requests-5.gz                  the same for the release of level 5, with the methods and fields that it added
"""
import glob
import gzip
import hashlib
import os
import sqlite3
import struct
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
import disks  # noqa: E402
import first_release  # noqa: E402
import rpc  # noqa: E402

COMMAND = 1  # the type of an entry in libraft's log; others are its own
IMAGE = b"an image\n" * 1000 + bytes(1 << 20)

STOPPED = """kind: vm
name: till-7
vcpus: 2
memory: 512MiB
run: false
boot: {kernel: %s, cmdline: console=ttyS0 quiet}
ha: {priority: 7}
disks: [{name: root, size: 8MiB, replicas: 3, image: tiny}, {name: data, size: 4MiB, nodes: [n2, n3]}]
cloud-init: {user-data: %s}
---
kind: volume
name: scratch
size: 16MiB
replicas: 1
"""


def write(name, data):
    path = os.path.join(HERE, name)
    with open(path, "wb") as f, gzip.GzipFile(filename="", mode="wb", fileobj=f, mtime=0) as z:
        z.write(data)
    print("%s: %d bytes" % (os.path.relpath(path), os.path.getsize(path)))


# --- three nodes -----------------------------------------------------------------------------------------------------

def segments(folder):
    """libraft's files in the order of their entries: closed ones are called FIRST-LAST, those it writes open-N."""
    closed = sorted(p for p in glob.glob(folder + "/*-*") if os.path.basename(p)[:16].isdigit())
    return closed + sorted(glob.glob(folder + "/open-*"), key=lambda p: int(p.rsplit("-", 1)[1]))


def batches(data):
    """The entries of a file, (type, bytes): a version, then batches of two checksums, a count, heads, and the data."""
    at = 8
    while at + 16 <= len(data):
        count = struct.unpack_from("<Q", data, at + 8)[0]
        if count == 0:
            return
        heads = [struct.unpack_from("<QB3xI", data, at + 16 + 16 * i) for i in range(count)]
        at += 16 + 16 * count
        for _, kind, size in heads:
            yield kind, data[at:at + size]
            at += size


def log_of(node):
    """The commands from the first one on: so young a log was not cut yet."""
    index, out = 0, b""
    for path in segments(node.dir + "/raft"):
        with open(path, "rb") as f:
            for kind, data in batches(f.read()):
                index += 1
                if kind == COMMAND:
                    out += struct.pack("<QI", index, len(data)) + data
    return out


def state_of(node, scratch):
    """The database with what its write-ahead log has."""
    with sqlite3.connect(node.dir + "/state.db") as db, sqlite3.connect(scratch) as copy:
        db.backup(copy)
    with open(scratch, "rb") as f:
        return f.read()


def use(c):
    """Something in every table, and a guest that was moved."""
    image, kernel, user_data = (os.path.join(c.root, name) for name in ("tiny.raw", "kernel", "user-data"))
    for path, data in ((image, IMAGE), (kernel, b"no kernel"), (user_data, b"#cloud-config\nhostname: till-7\n")):
        with open(path, "wb") as f:
            f.write(data)
    c.wait_for(lambda: all(n["engine"] for n in c.status()["nodes"]), 30, "every node has an engine")
    c.command(1, "image", "add", "tiny", image)
    c.apply(1, STOPPED % (kernel, user_data))
    c.token(1)
    owner = c.create("runs", extra="disks: [{name: root, size: 64MiB, replicas: 2}]\n")
    for name in ("till-7.root", "till-7.data", "scratch", "runs.root"):
        c.wait_for(lambda: disks.is_whole(c, 1, name), 60, "%s is in sync" % name)  # pylint: disable=cell-var-from-loop
    c.apply(1, "kind: volume\nname: scratch\nsize: 20MiB\nreplicas: 1\n")
    c.command(1, "volume", "export", "scratch", "--node", disks.in_sync(c, 1, "scratch")[0])
    c.apply(1, "kind: vm\nname: gone\nmemory: 64MiB\nrun: false\ndisks: [{name: root, size: 4MiB}]\n")
    c.command(1, "delete", "vm", "gone")
    c.kill_node(owner)
    c.wait_for(lambda: c.runs_on("runs", but=(owner,)), 60, "the guest runs on another node")
    c.start(owner)
    c.wait_formed()
    c.wait_for(lambda: disks.is_whole(c, 1, "runs.root"), 60, "its disk is in sync again")
    c.wait_for(lambda: len({c.status(n.number, stale=True)["applied"] for n in c.nodes}) == 1, 30, "all know the same")


def record_nodes():
    with first_release.Cluster(3, "record") as c:
        use(c)
        for node in c.nodes:
            c.kill_node(node.number)
        for node in c.nodes:
            write(node.name + ".db.gz", state_of(node, "%s/%s.copy" % (c.root, node.name)))
        write("log.gz", max((log_of(node) for node in c.nodes), key=len))


# --- requests --------------------------------------------------------------------------------------------------------

VM = {"kind": "vm", "name": "till-7", "vcpus": 2, "memory": 512 << 20, "run": False, "kernel": "/boot/none",
      "cmdline": "quiet", "priority": 7, "user_data": b"#cloud-config\n",
      "disks": [{"name": "root", "size": 8 << 20, "replicas": 1, "image": "tiny"}]}
VOLUME = {"kind": "volume", "name": "scratch", "size": 16 << 20, "replicas": 1}
DIGEST = hashlib.sha256(IMAGE).hexdigest()


def conversation():
    """(method, params, what holds for the result) in turn: what is asked for takes a moment to be done."""
    sessions = iter(range(4711, 5000))

    def change(method, **params):
        return method, {"session": next(sessions), "num": 1, **params}, None

    def is_led(result):
        rows = result["volumes"] if "volumes" in result else [result["volume"]]
        return all(v["led"] and not v["filling"] and not v["grow_to"] and not v["problem"] for v in rows)

    yield "node.list", {}, lambda r: r["nodes"][0]["engine"] and r["nodes"][0]["state"] == "up" and not r["nodes"][0]["problems"]
    yield "vm.list", {}, None
    yield "upload.begin", {}, None
    for at in range(0, len(IMAGE), 256 << 10):
        yield "upload.data", {"offset": at, "data": IMAGE[at:at + (256 << 10)]}, None
    yield "upload.end", {"digest": DIGEST, "name": "tiny", "copies": 1}, None
    yield "image.list", {}, None
    yield "image.have", {"digests": [DIGEST, "0" * 64]}, None
    yield change("apply", documents=[VM, VOLUME], dry_run=True)
    yield "volume.list", {}, None
    made = change("apply", documents=[VM, VOLUME])
    yield made
    yield "volume.list", {}, is_led
    yield made  # as a program does that got no answer
    yield change("apply", documents=[VM])
    yield change("apply", documents=[{**VM, "memory": 1 << 30}, {**VOLUME, "size": 20 << 20}])
    yield "volume.show", {"name": "scratch"}, lambda r: is_led(r) and r["volume"]["size"] == 20 << 20
    yield "vm.show", {"name": "till-7"}, None
    yield "vm.list", {}, None
    yield change("volume.export", name="scratch", node="n1")
    yield "volume.show", {"name": "scratch"}, lambda r: r["volume"].get("export_placed") and r["volume"]["served"]
    yield change("volume.unexport", name="scratch")
    yield "volume.list", {}, lambda r: is_led(r) and not any(v["exported"] or v["served"] for v in r["volumes"])
    yield change("vm.stop", name="till-7")
    yield change("vm.restart", name="till-7", hard=True)
    yield change("apply", documents=[{**VM, "vcpus": 0}])
    yield change("apply", documents=[{**VOLUME, "size": 4096}])
    yield change("apply", documents=[{"kind": "pod", "name": "x"}])
    yield "vm.show", {"name": "nobody"}, None
    yield "nonsense", {}, None
    yield "vm.start", {"name": "till-7"}, None
    yield change("image.rm", name="nothing")
    yield change("delete", kind="volume", name="till-7.root")
    yield change("delete", kind="vm", name="till-7")
    yield "volume.show", {"name": "till-7.root"}, None
    yield change("delete", kind="volume", name="scratch")
    yield "volume.list", {}, lambda r: len(r["volumes"]) == 1
    yield change("image.rm", name="tiny")
    yield "image.list", {}, None
    yield change("node.remove", name="n1")
    yield "status", {}, None
    yield "events", {"after": 0, "limit": 1000}, None


NETWORK = {"kind": "network", "name": "back", "managed": True, "encrypt": False, "labels": {"zone": "a"}}
LABELLED = {"kind": "vm", "name": "web", "memory": 128 << 20, "run": False, "description": "a web server",
            "labels": {"shop": "12"}, "networks": [{"network": "back"}],
            "firewall": [{"from": "any", "ports": [{"port": "22"}]}], "login": {"user": "otto"},
            "disks": [{"name": "root", "size": 4 << 20, "replicas": 1, "labels": {"keep": "yes"}}]}


def conversation_of_level_5():
    yield from conversation()
    sessions = iter(range(5000, 6000))

    def change(method, **params):
        return method, {"session": next(sessions), "num": 1, **params}, None

    yield change("apply", documents=[LABELLED, NETWORK], dry_run=True)
    yield change("apply", documents=[LABELLED, NETWORK])
    yield "volume.show", {"name": "web.root"}, lambda r: r["volume"]["led"] and not r["volume"]["problem"]
    yield "vm.show", {"name": "web"}, None
    yield "network.list", {}, lambda r: not r["networks"][1]["nodes"][0]["problem"]
    for kind in ("vm", "volume", "network"):
        yield "get", {"kind": kind}, None
    yield "get", {"kind": "vm", "name": "nobody"}, None
    yield change("apply", documents=[{**LABELLED, "labels": {"shop": "13"}, "firewall": None}])
    yield change("apply", documents=[{**NETWORK, "description": "between the VMs"}])
    yield change("delete", kind="network", name="back")
    yield change("delete", kind="vm", name="web")
    yield "vm.list", {}, lambda r: not r["vms"]
    yield change("apply", documents=[{**VM, "name": "heir", "disks": [{"name": "root", "volume": "web.root"}]}])
    yield change("delete", kind="network", name="back")
    yield "node.drain", {}, None
    yield "node.undrain", {}, None
    yield "node.show", {"name": "n1"}, lambda r: r["node"]["state"] == "up"
    yield change("token.create", role="node", expires_sec=60)


def record_requests(name, commit, requests):
    with first_release.Cluster(1, "record", commit) as c:
        pki = c.node(1).dir + "/pki/admin."
        client = rpc.Client(c.node(1).listen, pki + "crt", pki + "key")
        out = b""
        for method, params, holds in requests:
            if holds:
                c.wait_for(lambda: holds(client.call(method, **params)[1]), 30, method) # pylint: disable=cell-var-from-loop
            answer = client.call(method, **params)
            print(method, answer[0] or "")
            out += rpc.pack([method, params, *answer])
        client.close()
        write(name, out)


if __name__ == "__main__":
    if not os.path.exists(os.path.join(HERE, "log.gz")):
        record_nodes()
    if not os.path.exists(os.path.join(HERE, "requests.gz")):
        record_requests("requests.gz", first_release.COMMIT, conversation())
    if not os.path.exists(os.path.join(HERE, "requests-5.gz")):
        record_requests("requests-5.gz", first_release.LEVEL_5, conversation_of_level_5())
