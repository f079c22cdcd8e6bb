# SPDX-License-Identifier: Apache-2.0
"""The site of test_conditions.py: two encrypted nodes and a witness, with stand-in guests, and what it may leave."""
import collections
import contextlib
import glob
import json
import os
import pathlib
import random
import re
import socket
import sqlite3
import struct
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from cryptography.hazmat.primitives import ciphers, hashes
from cryptography.hazmat.primitives.kdf import hkdf

import disks
import encrypted
import harness
import key_servers
import processes
import rpc
import stand_ins
import storage_key
import witnessed
from conditions_rest import Rest

HOSTS = (1, 2)
POOL, TARGET, NETWORK, PROJECT, IMAGE = "second", "nas", "back", "shop", "system"
CONTENT = random.Random(0).randbytes(8192)  # of the image
BACKED_UP = {"backup": "daily"}  # the label that the policy selects
DEADLINE_S = 60
AT_ONCE = 6  # cells, or commands
TRANSIENT = ("no-leader", "unknown-outcome", "timed-out")
PAGE = 4096
# The kinds that the table creates, in an order in which they can be deleted.
KINDS = ("recovery-plan", "backup-policy", "vm-set", "vm", "volume", "image", "network", "secret", "user-token", "user",
         "project")
# Files that a node creates when it first needs them, and that belong to no object.
PERMANENT = re.compile(r"(raft|log|audit|metrics)/|state\.db|run/fetch\.sock|pool-notes/.*\.speeds$|"
                       r"(started|pki/(keyring|trust|web\.(crt|key))|.*volumes/\.(spare|snapshots-owner))$")
# Tables that keep a bounded history.
HISTORY = {"events", "jobs", "sessions", "answers", "tokens", "certificates", "windows", "guests", "interruptions",
           "interruption_counts", "interruption_notes", "downtime", "guest_labels", "replacements", "unreliable_nodes"}
# Resources that describe the last operation of their kind, or that expire after a day.
LAST_OPERATION = ("encryption-rewrap", "power", "login-revocation")
# On the target, these belong to the cluster itself.
SITE_FILES = re.compile(r"/configuration\.|/\.heartbeats/")


class Cluster(witnessed.Witnessed, stand_ins.Cluster):
    def __init__(self, name, filesystem, libraries):
        self.filesystem, self.libraries = filesystem, libraries
        super().__init__(name, guests=True)

    def form(self):
        for node in self.nodes:
            self.add_disks(node.number)
        super().form()

    def start(self, i):
        """With enough CPUs for all guests on one node."""
        libraries = [*glob.glob(harness.BUILD + "/bench_machine.so"), *self.libraries]
        with mock.patch.dict(os.environ, LD_PRELOAD=" ".join(libraries)):
            super().start(i)

    def add_disks(self, i):
        """In memory, because other tests would delay every sync."""
        directory = self.node(i).dir
        mount_memory(directory)
        if i in HOSTS and self.filesystem:
            self.own_disk(i, "2G", self.filesystem)

    def configure(self, i):
        super().configure(i)
        if i in HOSTS:
            pool = pathlib.Path(self.node(i).dir, "pools", POOL)
            mount_memory(pool)
            (pool / "volumes").mkdir(0o700)
            (pool / "kedge-pool").write_text(POOL + "\n")
            harness.set_option(self.node(i).dir + "/kedge.conf", "images", "keep-unused", "5s")


def for_each(function, items):
    with ThreadPoolExecutor(AT_ONCE) as pool:
        return list(pool.map(function, items))


def interfaces(node):
    return [link["ifname"] for link in json.loads(subprocess.check_output(node.inside(["ip", "-j", "link"])))]


def mount_memory(path):
    os.makedirs(path, exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4g,mode=755", "none", path], check=True)


class Tang(key_servers.Tang):
    """On the nodes' switch."""

    def __init__(self, c):
        self.hub = c.hub
        harness.ip("-n", c.hub, "addr", "add", "10.77.0.253/24", "dev", "br0")
        super().__init__()

    def start(self):
        self.url = f"http://10.77.0.253:{self.port}"
        self.spawn(["nsenter", "--net=/run/netns/" + self.hub, "socat", f"TCP-LISTEN:{self.port},reuseaddr,fork",
                    "EXEC:/usr/libexec/tangd " + self.keys],
                   lambda: b":%04X " % self.port in processes.read(self.process.pid, "net/tcp"))


class Site(contextlib.ExitStack):
    def open(self, name, filesystem=None, libraries=(), has_rest=False):
        """The nodes preload the @libraries. With @has_rest, each command is also tried through REST."""
        c = self.c = self.enter_context(Cluster(name, filesystem, libraries))
        self.numbers = iter(range(1, 1000))
        c.apply(1, self.enter_context(Tang(c)).provider("tang"))
        encrypted.start_enabling(c, "tang")
        encrypted.wait_active(c)
        c.wait_formed()
        c.wait_ready()
        os.mkdir(f"{c.root}/{TARGET}")
        self.target = {"kind": "backup-target", "name": TARGET, "type": "directory", "path": f"{c.root}/{TARGET}",
                       "key": "a-key-for-this-test-only-0123456789"}
        self.certificate = has_rest and c.root + "/rest.kedge"
        if has_rest:
            c.kedge(1, "ui")  # which turns HTTP on
            c.command(1, "cert", "issue", "rest", "--role", "admin", "--output", self.certificate)
            c.wait_for(self.rest([]).is_up, DEADLINE_S, "HTTP is on")
        self.when_new = self.inventory()
        self.image = pathlib.Path(c.root, "image")
        self.image.write_bytes(CONTENT)
        c.command(1, "image", "add", IMAGE, str(self.image))
        self.furnish(c)

    def furnish(self, c):
        c.apply(1, stand_ins.text_of(
            self.target, {"kind": "network", "name": NETWORK, "managed": True},
            {"kind": "project", "name": PROJECT, "quota": {"vms": 500}, "networks": [NETWORK], "images": [IMAGE]},
            {"kind": "backup-policy", "name": "all", "target": TARGET, "interval": "24h", "keep": {"last": 1},
             "match-labels": BACKED_UP, "include": ["configuration", "volumes", "images"]}))

    def rest(self, options):
        """A REST client with the rights of a command that has these @options."""
        return Rest(self.c.node(1), options[1] if options else self.certificate)

    def request(self, method, params):
        """(error, result). It is cheaper than the CLI, and likewise repeated during an election."""
        def attempt():
            try:
                with socket.socket(socket.AF_UNIX) as s, s.makefile("rb") as replies:
                    s.connect(self.c.node(1).dir + "/run/ctl.sock")
                    s.sendall(rpc.pack([0, 1, method, [params]]))
                    error, result = rpc.unpack(replies.read)[2:]
            except ConnectionError as e:  # a crash point has killed the node
                return disks.Degraded(e)
            return disks.Degraded(error) if error and error["symbol"] in TRANSIENT else (error, result)

        return self.c.wait_for(attempt, DEADLINE_S, method + " is answered")

    def ask(self, method, **params):
        """The result of a read, or None if the object does not exist."""
        error, result = self.request(method, params)
        assert not error or error["symbol"] == "not-found", error
        return result

    def rows(self, kind):
        return next(value for value in self.c.kedge(1, kind, "ls").values() if isinstance(value, list))

    def await_none(self, find, what, seconds=DEADLINE_S):
        def is_none():
            found = "\n      ".join(find())
            return disks.Degraded(found) if found else True

        self.c.wait_for(is_none, seconds, what, poll=0.3)

    def busy(self):
        yield from (f"job {job['summary']}" for job in self.rows("job") if job["state"] in ("pending", "running"))
        yield from (f"vm {vm['name']} is {vm['state']}: {vm['reason']}" for vm in self.rows("vm")
                    if vm["state"] != vm["want"] or vm["deleting"])

    def degraded(self):
        return (f"volume {v['name']}: {v['problem']} {v['replicas']}" for v in self.rows("volume") if v["problem"]
                or [(r["state"], r["pool"]) for r in v["replicas"]] != [("in-sync", v["pool"])] * v["replicas_wanted"])

    def settle(self):
        self.await_none(lambda: (*self.degraded(), *self.busy()), "the site settles")

    def power_off(self, i):
        self.c.kill_node(i)
        self.c.wait_for(lambda: any(n["name"] == f"n{i}" and n["state"] == "down" for n in self.rows("node")),
                        DEADLINE_S, f"n{i} is down")

    def power_on(self, i):
        self.c.start(i)
        self.c.wait_formed()

    def replace(self, i):
        c, node = self.c, self.c.node(i)
        self.power_off(i)
        storage_key.forget(node.dir)
        pathlib.Path(node.dir, "run/guard.page").resolve().unlink(missing_ok=True)
        harness.remove_mounts(node.dir)
        for name in set(interfaces(node)) - {"lo", "eth0"}:
            subprocess.run(node.inside(["ip", "link", "del", name]), check=False, capture_output=True)
        node.kedged = None
        c.add_disks(i)
        c.join(i, c.wait_for(lambda: c.token(1, "--replace", node.name), DEADLINE_S, "it may be replaced", poll=0.3))
        self.power_on(i)
        c.wait_ready()

    # --- after deleting everything ---

    def remedies(self):
        """For what keeps an object from being deleted."""
        for vm in self.rows("vm"):
            if vm.get("isolated"):
                yield "vm", "reconnect", vm["name"]
            if vm.get("protect"):
                yield "vm", "set", vm["name"], "protect=false"
        for volume in self.rows("volume"):
            if volume["exported"]:
                yield "volume", "unexport", volume["name"]
            if volume.get("protect"):
                yield "volume", "set", volume["name"], "protect=false"

    def removals(self):
        """Lists of commands that can run together."""
        yield list(self.remedies())
        for kind in KINDS:
            yield [(kind, "rm", row["name"]) for row in self.rows(kind) if row["name"] not in ("lan", "default")]
        yield [("backup", "rm", row["repository"], "--target", row["target"]) for row in self.rows("backup")
               if row["vm"] != "site:configuration"]  # which cannot be deleted

    def delete_remaining(self):
        def run(command):
            return f"{' '.join(command)}: {self.c.command(1, *command, '--yes', check=False).stderr.strip()}"

        for commands in self.removals():
            yield from for_each(run, commands)
        yield from self.busy()

    def files(self):
        found = collections.Counter()
        for node in map(self.c.node, HOSTS):
            for path in pathlib.Path(node.dir).rglob("*"):
                name = str(path.relative_to(node.dir))
                if not PERMANENT.match(name) and (path.is_symlink() or not path.is_dir() or re.search(r"\d", name)):
                    found[f"{node.name}: file {name}"] += 1
        return found

    def inventory(self):
        found = self.files()
        for node in map(self.c.node, HOSTS):
            found.update(f"{node.name}: interface {name}" for name in interfaces(node))
            found.update(f"{node.name}: process {p.program}" for p in processes.below(node.dir))
        with open_state(self.c.node(1)) as db:
            for table, in db.execute("SELECT name FROM sqlite_master WHERE type='table'").fetchall():
                if table == "resources":
                    rows = db.execute("SELECT kind, name FROM resources")
                    found.update(f"resource {kind} {name}" for kind, name in rows if kind not in LAST_OPERATION)
                elif table not in HISTORY:
                    rows = table + " WHERE kind<>'job'" * (table == "project_objects")
                    found[f"rows in {table}"] = db.execute("SELECT count(*) FROM " + rows).fetchone()[0]
        return found

    def leftovers(self):
        yield from (f"alert {alert['code']}: {alert['text']}" for alert in self.c.status(1)["alerts"])
        yield from (f"{what} ({n} more)" for what, n in (self.inventory() - self.when_new).items())
        yield from (f"backup {path}" for path in pathlib.Path(self.c.root, TARGET).rglob("*")
                    if path.is_file() and not SITE_FILES.search(str(path)))

    def check_empty(self):
        self.await_none(self.delete_remaining, "everything is deleted")
        self.c.command(1, "backup-target", "rm", TARGET, "--yes")
        self.await_none(self.leftovers, "nothing is left", 15)
        assert not self.c.grave_faults(), self.c.grave_faults()


@contextlib.contextmanager
def open_state(node):
    """A decrypted copy of state.db (docs/internals/storage-encryption.md)."""
    cached = (storage_key.private_dir(node.dir) / "key").read_bytes()
    aes = ciphers.algorithms.AES(hkdf.HKDF(hashes.SHA256(), 64, None, b"kedge state database 1").derive(cached))

    def decrypt(content, layout, header, units):
        plain, sizes = bytearray(), header + units * (len(content) // PAGE)
        for size in sizes:
            at = len(plain)
            if at + size > len(content):
                break
            mode = ciphers.modes.XTS(struct.pack("<QQ", at, layout))
            plain += ciphers.Cipher(aes, mode).decryptor().update(content[at:at + size])
        return plain

    with tempfile.TemporaryDirectory(dir=os.path.dirname(node.dir)) as copy:
        for name, *layout in ("state.db-wal", 2, [32], [24, PAGE]), ("state.db", 1, [], [PAGE]):
            pathlib.Path(copy, name).write_bytes(decrypt(pathlib.Path(node.dir, name).read_bytes(), *layout))
        with contextlib.closing(sqlite3.connect(copy + "/state.db")) as db:
            yield db
