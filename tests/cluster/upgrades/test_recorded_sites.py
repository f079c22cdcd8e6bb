#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The stored data of every release (tests/releases/) opens with the same objects and bytes, and its backups restore.
All members were stopped together, and start with the programs under test and their stock settings."""
import contextlib
import glob
import json
import os
import shutil
import signal
import socket
import sqlite3
import ssl
import subprocess
import threading
import time
import unittest

import yaml

import certs
import disks
import encrypted
import harness
import previous_release
import recordings
import storage_key
import web
from recordings import DEADLINE_S, DISK, NAS, ROOT, SCRATCH

LOWEST = previous_release.current_level("CLUSTER_LEVEL_LOWEST")
MINORITY = "c24a275"  # it has three nodes
# The keys of answers that describe what is stored, and not what runs at the moment.
STORED = {"nodes", "vms", "vm", "volumes", "images", "points", "disks", "networks", "replicas", "name", "id",
          "uuid", "mac", "machine", "vcpus", "memory_bytes", "size", "digest", "replicas_wanted", "encrypted",
          "labels", "description", "project", "priority", "want", "image", "volume", "repository", "time", "role",
          "hardware", "format", "bytes", "created", "cmdline", "kernel_digest", "network", "slot", "snapshot"}
MEMBERS = {"nodes", "name", "id", "address", "role"}


def stored(value, keys):
    if isinstance(value, dict):
        return {key: stored(each, keys) for key, each in value.items() if key in keys}
    return [stored(each, keys) for each in value] if isinstance(value, list) else value


def reduced(new, old):
    """@new without the keys that @old lacks."""
    if isinstance(old, dict) and isinstance(new, dict):
        return {key: reduced(new[key], old[key]) for key in old if key in new}
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return [reduced(*pair) for pair in zip(new, old)]
    return new


def text_of(documents):
    return "".join("---\n%s\n" % json.dumps(document) for document in documents)


def do(c, *args, **options):
    return c.command(1, *args, timeout=DEADLINE_S, **options)


def first_checksums(c, volume):
    """Of the replica on n1, in a cluster that has too few nodes for the others."""
    c.wait_for(lambda: disks.in_sync(c, 1, volume) == ["n1"], DEADLINE_S, volume + " is in sync")
    return {recordings.checksum(disks.data(c, 1, volume))}


def exported_checksums(c, volume):
    """Of the plaintext of a VM's root disk."""
    path = "%s/%s.vhd" % (c.root, volume)  # a fixed VHD is raw data and a footer
    do(c, "export", volume.removesuffix(".root"), "--output", path, "--disk", "root", "--decrypt")
    return {recordings.checksum(path, disks.volume(c, 1, volume)["size"])}


class Case(unittest.TestCase):
    maxDiff = None
    release = None

    def open(self, name):
        """Unpacks the site @name, and starts none of its members."""
        os.mkdir(SCRATCH)
        self.addCleanup(shutil.rmtree, SCRATCH)
        recordings.run("tar", "-xf", recordings.RELEASES / self.release / recordings.ARCHIVE, "-C", SCRATCH)
        with open(SCRATCH + "/manifest.json", encoding="utf-8") as f:
            self.old = json.load(f)[name]
        self.c = self.enterContext(recordings.Site(name, self.old["members"]))
        self.addCleanup(self.c.witness.check)
        return self.c

    def until(self, condition, what):
        return self.c.wait_for(condition, DEADLINE_S, what, poll=0.2)

    def wait_raised(self):
        """The rollback window of an hour does not apply."""
        self.until(lambda: self.c.status(1, stale=True)["level"] >= LOWEST, "the feature level has risen")

    def writes(self, vm):
        """Waits for a new write of the guest, and checks its disk against all that it has ever reported."""
        c = self.c
        owner = self.until(lambda: c.runs_on(vm), vm + " runs")
        last = disks.last_written(c, vm, owner)
        self.until(lambda: disks.last_written(c, vm, owner) > last, vm + " writes")
        self.assertGreater(disks.check_log(c, vm, disks.data(c, owner, vm + ".root")), 0)

    def check_volumes(self):
        for name, checksum in self.old["volumes"].items():
            self.assertEqual(recordings.replica_checksums(self.c, name), {checksum}, name)

    def check_objects(self):
        for line, old in self.old["answers"].items():
            new = self.c.kedge(1, *line.split())
            if line.startswith("events"):  # a replayed entry gets today's wording
                events = [[(e["time"], e["kind"], e["object"]) for e in each["events"]] for each in (old, new)]
                self.assertEqual([event for event in events[0] if event not in events[1]], [])
            else:
                old = stored(old, MEMBERS if line == "node ls" else STORED)
                self.assertEqual(reduced(new, old), old, line)
        for kind, text in self.old["definitions"].items():
            old, new = ({each["name"]: each for each in yaml.safe_load_all(documents) if each}
                        for documents in (text, do(self.c, "get", kind).stdout))
            self.assertEqual((sorted(new), reduced(new, old)), (sorted(old), old), kind)
        # check_serials() applies the VM, and a default of the managed network depends on the kernel.
        documents = [each for each in self.old["documents"] if each["name"] not in ("aged", "back")]
        diff = do(self.c, "diff", "-f", "-", text=text_of(documents), check=False)
        self.assertEqual(diff.returncode, 0, diff.stdout + diff.stderr)

    def check_restores(self, c, points, checksums_of):
        for point in points:
            name = "copy-%d" % self.old["points"].index(point)
            target = ("--target", point["target"]) if point["target"] else ()
            do(c, "restore", "%(vm)s@%(point)s" % point, *target, "--as", name)
            self.assertEqual(checksums_of(c, name + ".root"), {point["checksum"]}, point)

    def check_next_backup(self, vm, checksum, checksums_of):
        """Returns the points of @vm in the old repository."""
        repositories = glob.glob(NAS + "/*/*")
        do(self.c, "backup", "run", vm, "--target", "nas")
        do(self.c, "backup", "verify", vm, "--target", "nas")
        self.assertEqual(glob.glob(NAS + "/*/*"), repositories)
        old = [point["point"] for point in self.old["points"] if point["vm"] == vm and point["target"]]
        points = self.c.kedge(1, "backup", "ls", vm, "--target", "nas")["points"]
        (first,), (second,) = ([point for point in points if (point["id"] in old) == is_old] for is_old in (1, 0))
        do(self.c, "restore", "%s@%s" % (vm, second["id"]), "--target", "nas", "--as", "next")
        self.assertEqual(checksums_of(self.c, "next.root"), {checksum})
        return first, second

    def target(self):
        return {"kind": "backup-target", "name": "nas", "type": "directory", "path": NAS, "key": self.old["key"]}


class Plain:
    def test_plain_site(self):
        c = self.open("plain")
        self.check_log_is_ahead()
        c.start_all()
        self.wait_raised()
        c.wait_formed()
        self.writes("runs")
        self.check_volumes()
        self.check_objects()
        self.check_history()
        self.check_secrets()
        self.check_migrations()
        self.check_image()
        self.check_serials()
        if self.old["points"]:
            self.check_backups()
        self.check_credentials()
        c.wait_within(self.states_agree, 50, "all nodes have the same state")
        if self.old["points"]:
            c.stop_all()
            self.check_new_cluster()

    def hosts(self):
        return [self.c.node(row["name"]) for row in self.old["answers"]["node ls"]["nodes"] if row["role"] != "witness"]

    def states_agree(self):
        views = [self.c.status(node.number, stale=True) for node in self.hosts()]
        return len({(view["applied"], view["hash"]) for view in views}) == 1

    def check_log_is_ahead(self):
        """The control: state.db alone lacks the last VM. SQLite gets a copy, because it changes files."""
        for node in self.hosts():
            os.mkdir(copy := "%s/state-%s" % (ROOT, node.name))
            for path in glob.glob(node.dir + "/state.db*"):
                shutil.copy(path, copy)
            with contextlib.closing(sqlite3.connect(copy + "/state.db")) as db:
                names = {name for name, in db.execute("SELECT name FROM vms")}
            self.assertEqual(names & {"gone", "runs"}, {"gone"})

    def check_history(self):
        """An alert keeps its age, and the events of a deleted namesake are not those of the VM."""
        def since(alerts):
            return [alert["since"] for alert in alerts if alert.get("code") == "vm-isolated"]

        self.until(lambda: since(self.c.status(1)["alerts"]) == since(self.old["alerts"]), "the alert is the same")
        texts = [event["text"].split()[0] for event in self.c.kedge(1, "events", "vm/early")["events"]]
        self.assertEqual(texts, ["defined"])

    def check_secrets(self):
        """No command shows their values."""
        values = {value.encode() for value in self.old["secrets"].values()}
        for node in self.hosts():
            found = storage_key.plaintext_files(node.dir, values)
            self.assertEqual({value for value in found if found[value] & {"state.db", "state.db-wal"}}, values)

    def check_migrations(self):
        """Replicas gain checksums and labels."""
        c = self.c
        self.assertEqual(disks.verify(c, 1, "orders")["unrepaired_blocks"], 0)
        self.until(lambda: os.path.exists(os.path.dirname(disks.data(c, 1, "runs.root")) + "/sums"), "it has checksums")
        argv = [harness.BUILD + "/kedge-vol", "--inspect", c.node(1).dir + "/volumes", "--json"]
        self.until(lambda: {"orders", "till.root"} <= {files["volume"] for files in
                                                       json.loads(subprocess.check_output(argv))["files"]},
                   "the replicas have labels")

    def check_image(self):
        checksum, size = self.old["image"]
        self.c.apply(1, "{kind: volume, name: filled, size: 1MiB, replicas: 1, image: tiny}")
        (path,) = disks.whole_data(self.c, "filled").values()
        self.assertEqual(recordings.checksum(path, size), checksum)

    def check_serials(self):
        """Early releases did not store the names of attached disks. Giving them changes nothing for the guest."""
        (document,) = (each for each in self.old["documents"] if each["name"] == "aged")
        self.c.apply(1, json.dumps(document))
        applied = yaml.safe_load(do(self.c, "get", "vm", "aged").stdout)
        self.assertEqual([disk["name"] for disk in applied["disks"]], [disk["name"] for disk in document["disks"]])
        self.check_guest_view(self.c, "aged")

    def check_guest_view(self, c, vm):
        """A serial number changes only if the release gave it to an earlier disk too."""
        old, new = self.old["serials"], recordings.serials(c, vm)
        self.assertEqual([new[old.index(serial)] for serial in old], old)
        self.assertEqual(len(set(new)), len(old))

    def check_backups(self):
        self.check_restores(self.c, self.old["points"], recordings.replica_checksums)
        first, second = self.check_next_backup("aged", self.old["volumes"]["aged.root"], recordings.replica_checksums)
        self.assertLess(second["added_bytes"], first["added_bytes"] / 4)
        do(self.c, "vm", "rename", "aged", "renamed")
        self.assertIn(first["id"], do(self.c, "backup", "ls", "renamed", "--target", "nas", "--json").stdout)

    def check_credentials(self):
        c, context = self.c, DISK + "/otto.kedge"
        if "password" in self.old:
            client = web.Client(c.node(1))
            self.until(client.is_up, "n1 serves HTTP")
            self.assertEqual(client.log_in(user="anna", password=self.old["password"]).status, 200)
            c.apply(1, "{kind: login-policy, name: default, change-first-password: true}")
            self.until(lambda: "must-change" in do(c, "user", "show", "anna").stdout, "the rule covers the old user")
        certs.wait_pinned(c)
        if os.path.exists(context) and time.time() < os.path.getmtime(context) + 3649 * 86400:  # its lifetime
            do(c, "status", "--context", context)
            do(c, "cert", "revoke", "-f", context)
            self.until(lambda: "is revoked" in do(c, "status", "--context", context, check=False).stderr,
                       "the certificate is refused")

    def check_new_cluster(self):
        with harness.Cluster(1, name="recorded-new") as c:
            c.wait_for(c.has_room, DEADLINE_S, "the node has reported its disks")
            c.apply(1, json.dumps(self.target()))
            self.check_restores(c, [point for point in self.old["points"] if point["target"]], first_checksums)
            self.check_guest_view(c, "copy-2")
            if glob.glob(NAS + "/*/*configuration*"):
                do(c, "site", "rebuild", "nas", "--yes")
                self.assertEqual(first_checksums(c, "till.root"), {self.old["points"][1]["checksum"]})
                self.assertLessEqual({"first", "second"}, set(do(c, "secret", "ls").stdout.split()))


class Encrypted:
    def test_encrypted_site(self):
        c = self.open("encrypted")
        self.enterContext(recordings.Tang())
        c.start_all()
        self.wait_raised()
        c.wait_formed()
        encrypted.wait_active(c)
        do(c, "encryption", "unlock", text=self.old["recovery_key"] + "\n")
        self.check_objects()
        self.assertEqual(do(c, "backup", "key", "export", "nas").stdout.strip(), self.old["key"])
        self.assertEqual(exported_checksums(c, "safe.root"), {self.old["content"]})
        self.check_restores(c, self.old["points"], exported_checksums)
        self.check_next_backup("safe", self.old["content"], exported_checksums)
        if "long_name" in self.old:
            self.check_long_names(self.old["long_name"], self.old["exported"])
        markers = [value.encode() for value in self.old["secrets"].values()]
        self.assertEqual(storage_key.plaintext_files(DISK, markers), {})

    def check_long_names(self, name, exported):
        """The release has cut the name of a repository, and has crashed on an export."""
        c, cut = self.c, "volume:" + name[:56]
        self.until(lambda: disks.volume(c, 1, exported)["served"], "the volume is served")
        do(c, "volume", "unexport", exported)
        do(c, "backup", "run", "volume:" + name, "--target", "nas")
        self.assertEqual([point["vm"] for point in c.kedge(1, "backup", "ls", "volume:" + name)["points"]], [cut] * 2)
        self.assertEqual(len(glob.glob(NAS + "/*/vvv*")), 1)
        do(c, "volume", "rm", name, "--yes")
        self.until(lambda: do(c, "restore", cut), "the volume is restored")
        (path,) = disks.whole_data(c, name).values()
        self.assertEqual(recordings.checksum(path, 64 << 10), self.old["content"])


@contextlib.contextmanager
def old_peer(c, i):
    """Stands in for node @i on a release of level 9, as far as the handshake. Yields what each connection has sent."""
    context, received = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), []
    context.load_cert_chain(certs.path(c, i, "node.crt"), certs.path(c, i, "node.key"))
    context.set_alpn_protocols(["kedge-peer/9"])

    def serve():
        with contextlib.suppress(OSError):  # the listener was shut down
            while connection := listener.accept()[0]:
                connection.settimeout(DEADLINE_S)
                with contextlib.suppress(OSError), connection, context.wrap_socket(connection, True) as link:
                    received.append(link.recv(1))

    with socket.create_server((c.node(i).host, c.node(i).port)) as listener:
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield received
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()


class Minority(Case):
    release = MINORITY

    def test_one_node_of_three_waits_and_can_be_recovered(self):
        c = self.open("plain")
        c.start(1)
        self.until(lambda: "is raised once a quorum runs" in str(c.status(1, stale=True)["problems"]),
                   "the node says why it serves nothing")
        self.assertIn("is raised once a quorum runs", c.refusal(1, "vm", "start", "till", "--timeout", "12s").stderr)
        c.holds_for(lambda: not c.qemus("runs") and not c.qemus("till"), 3, "no guest runs")
        self.assertLess(c.status(1, stale=True)["level"], LOWEST)

        c.signal(1, "kedged", signal.SIGTERM)
        self.assertEqual(c.node(1).kedged.wait(DEADLINE_S), 0)
        c.start(1)
        with old_peer(c, 2) as received:
            self.until(lambda: received and ("node-outdated", "n2") in {
                (alert["code"], alert["object"]) for alert in c.status(1, stale=True)["alerts"]}, "n2 is named")
            self.assertIn("nodes with an older release are running", c.refusal(1, "recover", "--yes").stderr)
        self.assertEqual(set(received), {b""}, "n2 was told to upgrade, although its release may have the quorum")

        self.until(lambda: do(c, "recover", "--yes"), "the cluster is recovered")
        self.wait_raised()
        self.writes("runs")
        self.assertEqual(c.vm(1, "till")["state"], "stopped")
        for name in ("orders", "till.root", "aged.root"):
            self.assertEqual(first_checksums(c, name), {self.old["volumes"][name]})


for archive in sorted(recordings.RELEASES.glob("*/" + recordings.ARCHIVE)):
    title = "From_" + archive.parent.name
    cases = (Plain,) if archive.parent.name in ("e93ec8a", "bd67d0c") else (Plain, Encrypted)  # before encryption
    globals()[title] = type(title, (*cases, Case), {"release": archive.parent.name})

if __name__ == "__main__":
    recordings.isolate()
    harness.main()
