#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Random operations on VMs while the files of a node are damaged, compared with a model of the content (P3, P6, P9).

Each round damages one node, so that every byte keeps an intact copy. It then runs some operations, verifies everything
as an administrator would, and cuts the power of a node. The guests are stand-ins, whose I/O the test performs.
Between the rounds, a node is reinstalled beside its data disks, or two nodes get each other's disks for a while.

- No read ever returns a wrong byte.
- An operation may be refused while there is damage, but must succeed after the verification.
- After the verification, each replica and each snapshot has the model's content, without any override.
- If status says that any node may fail, the VMs survive that. Only damage that nothing has read yet excuses it.

The seed fixes the operations. The files that they leave, and therefore the faults, also depend on timing.
"""
import collections
import concurrent.futures
import contextlib
import fnmatch
import itertools
import os
import pathlib
import random
import re
import shutil
import time
import unittest

import disks
import faulty_disks
import harness
import nbd
import stand_ins
from faulty_disks import MIB, SECTOR

SECONDS = int(os.environ.get("KEDGE_TEST_SECONDS", os.environ.get("KEDGE_TEST_SOAK_S", 3600) if harness.LONG else 0))
ROUNDS = 2  # without a duration; they have each operation once
FAULTS = 6  # in a round
DEADLINE = 120
OUTAGE_S = 4  # for which an operation may wait for a full or dead disk
EXTENT = 16 * MIB
SIZE, SIZE_MAX = EXTENT + MIB, 2 * EXTENT + 4 * MIB
SNAPSHOTS_MAX = 2
NODES = tuple(faulty_disks.LAYOUTS)
EXEMPT = {
    "kedge.conf": "the administrator's file; a changed value is a valid setting",
    "libvirt/*": "the stand-ins do not use it",
    "pki/*": "the node's identity has no second copy; without it, the node must be replaced",
    "reserve": "it has no content; if the disk fills up before it is restored, kedged exits as P7 requires",
    "volumes/.snapshots-owner": "without it, obsolete snapshots wait for the administrator",
    "*volumes/.spare": "it has no content",
    "pools/*/kedge-pool": "without its marker, a pool is unmounted until the administrator writes it again",
}
IN_SYNC = {"in-sync", "damaged"}
ANY_NODE = "Any one node may fail."
OUTAGE_ALERTS = {"disk-failing", "disk-space-low", "node-down", "pool-unavailable", "pool-space-low"}
# Of past faults, and of a busy machine.
LASTING_ALERTS = {"disk-errors", "pool-errors", "volume-unverified", "vm-restarting", "disk-slow",
                  "volumes-disk-slow", "link-slow"}


class WrongData(Exception):
    """No wait tolerates it."""


def compare(what, found, expected, base=0):
    if found != expected:
        wrong = [at for at in range(0, len(expected), SECTOR) if found[at:at + SECTOR] != expected[at:at + SECTOR]]
        raise WrongData("%s: %d bytes of %d; %d wrong sectors, of which %d are zeroes, at %s"
                        % (what, len(found), len(expected), len(wrong),
                           sum(not any(found[at:at + SECTOR]) for at in wrong), [base + at for at in wrong[:8]]))


def finish(handle, is_done):
    """A request may wait forever at a node that has lost the VM."""
    deadline = time.monotonic() + 10
    while not is_done():
        if time.monotonic() > deadline:
            raise TimeoutError("no response")
        handle.poll(100)


def complete(handle, request):
    finish(handle, lambda: handle.aio_command_completed(request))


def connect(socket, export):
    handle = nbd.NBD()
    handle.set_export_name(export)
    handle.aio_connect_unix(socket)
    finish(handle, lambda: not handle.aio_is_connecting())
    return handle


def read_all(what, handle, expected):
    """An unreadable range does not hide wrong bytes behind it."""
    errors = []
    for at in range(0, len(expected), MIB):
        piece = bytearray(min(MIB, len(expected) - at))
        try:
            complete(handle, handle.aio_pread(piece, at))
            compare(what, piece, expected[at:at + MIB], at)
        except nbd.Error as e:
            errors.append("at %d MiB: %s" % (at // MIB, e))
    return disks.Degraded(errors[0]) if errors else True


def deck(rng, *cards):
    """Each card once, before any comes again."""
    while True:
        yield from rng.sample(cards, len(cards))


class Vm:
    def __init__(self, name, content, nodes, pool="default"):
        self.name, self.volume, self.content, self.nodes = name, name + ".root", bytearray(content), nodes
        self.pool, self.snapshots = pool, {}

    def definition(self):
        root = stand_ins.disk("root", size="%dKiB" % (len(self.content) >> 10), replicas=len(self.nodes),
                              nodes=["n%d" % i for i in self.nodes], pool=self.pool)
        return stand_ins.text_of(stand_ins.vm(self.name, disks=[root], run=True))


class Faults(unittest.TestCase):
    def setUp(self):
        self.c = faulty_disks.Cluster("storage-faults")
        self.rng, self.numbers = random.Random(harness.SEED), itertools.count(1)
        self.history, self.counts = [], collections.Counter()
        self.vms = [Vm("linked", bytes(SIZE), [1, 2]), Vm("copied", bytes(SIZE), [3, 2], faulty_disks.POOL)]
        self.victim = None  # the node that may have damage
        self.needs_boot = False  # some files are read only then

    def note(self, kind, text=""):
        self.counts[kind] += 1
        self.history.append("%s %s %s" % (time.strftime("%T"), kind, text))
        if SECONDS:
            print("    %s\n" % self.history[-1], end="", flush=True)

    def until(self, condition, what):
        def attempt():
            try:
                return condition()
            except (nbd.Error, TimeoutError) as e:
                return disks.Degraded(e)
        return self.c.wait_for(attempt, DEADLINE, what, poll=0.1)

    def asked(self):
        return next(i for i in sorted(NODES, key=lambda i: i == self.victim) if i not in self.c.off)

    def kedge(self, *args):
        return self.c.kedge(self.asked(), *args, timeout=DEADLINE)

    def insist(self, *args):
        """For a command that can be repeated."""
        return self.until(lambda: [self.kedge(*args)], " ".join(args))[0]

    def for_all(self, function):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(function, self.vms))

    # --- guests ---

    def attach(self, vm):
        (guest,) = [guest for guest in self.c.qemus(vm.name) if not guest.stopped]
        return connect(self.c.node(guest.node).dir + "/run/nbd.sock", vm.volume)

    def read(self, vm):
        self.until(lambda: read_all(vm.name, self.attach(vm), vm.content), vm.name + " reads its disk")

    def write(self, vm, rng):
        def attempt():
            handle = self.attach(vm)
            for at, data in changes:
                complete(handle, handle.aio_pwrite(data, at) if any(data)
                         else handle.aio_trim(len(data), at))
            complete(handle, handle.aio_flush())
            return True

        changes = []
        for _ in range(3):
            at = rng.choice((0, EXTENT - MIB // 2, len(vm.content) - MIB)) + rng.randrange(0, MIB, SECTOR)
            length = min(rng.choice((1, 16, 70)) * SECTOR, len(vm.content) - at)
            changes.append((at, rng.randbytes(length) if rng.randrange(6) else bytes(length)))
            vm.content[at:at + length] = changes[-1][1]
        self.note("write", "%s %s" % (vm.name, [(at, len(data)) for at, data in changes]))
        self.until(attempt, vm.name + " writes")

    # --- operations; each can be repeated after a refusal ---

    def define(self, vm):
        self.until(lambda: self.c.command(self.asked(), "apply", "-f", "-", text=vm.definition()), "it is defined")

    def restart(self, vm):
        self.insist("vm", "stop", vm.name, "--wait")
        self.define(vm)

    def snapshot(self, vm, _):
        name = "s%d" % next(self.numbers)
        self.kedge("snapshot", "create", vm.name, name)
        vm.snapshots = dict([*vm.snapshots.items(), (name, bytes(vm.content))][-SNAPSHOTS_MAX:])
        for row in self.kedge("snapshot", "ls", vm.name)["snapshots"]:
            if row["snapshot"] not in vm.snapshots:
                self.kedge("snapshot", "rm", vm.name, row["id"])

    def rollback(self, vm, rng):
        name = rng.choice(list(vm.snapshots))
        self.kedge("vm", "stop", vm.name, "--wait")
        self.kedge("snapshot", "rollback", vm.name, name)
        vm.content = bytearray(vm.snapshots[name].ljust(len(vm.content), b"\0"))
        self.define(vm)

    def clone(self, vm, rng):
        """It replaces the previous clone, which may be its source."""
        point, name = rng.choice([None, *vm.snapshots]), "clone%d" % next(self.numbers)
        self.kedge("vm", "clone", vm.name + "@" + point if point else vm.name, name)
        self.vms[2:] = [Vm(name, vm.snapshots.get(point, vm.content), vm.nodes, vm.pool)]
        self.follow(self.vms[2])

    def grow(self, vm, rng):
        vm.content += bytes(min(rng.choice((SECTOR, MIB, EXTENT)), max(SECTOR, SIZE_MAX - len(vm.content))))
        self.define(vm)

    def move(self, vm, rng):
        vm.nodes = rng.choice([nodes for nodes in ([1, 2], [2, 1], [1, 3], [3, 2], [1, 2, 3]) if nodes != vm.nodes])
        self.note("to", vm.nodes)
        self.follow(vm)

    def change_pool(self, vm, _):
        """The move goes on during the next operations."""
        vm.pool = faulty_disks.POOL if vm.pool == "default" else "default"
        self.note("to", vm.pool)
        self.define(vm)

    def follow(self, vm):
        """The primary of a running VM moves only at its next start."""
        def has_moved():
            (guest,) = self.c.qemus(vm.name)
            if self.c.node(guest.node).number in vm.nodes:
                return True
            return self.restart(vm)

        self.define(vm)
        self.until(has_moved, "the primary has moved")

    def reboot(self, _, rng):
        i = rng.choice(NODES)
        self.note("of", "n%d" % i)
        self.c.obey(i, "reboot")
        self.needs_boot &= i != self.victim

    def update(self, _, rng):
        def has_ended():
            if any(row["state"] == "draining" for row in self.kedge("node", "ls")["nodes"]):
                self.for_all(lambda vm: self.c.qemu(vm.name, i) and self.restart(vm))  # stand-ins cannot migrate
            status = self.kedge("host-update", "show", "manual")["status"]
            return (status["state"], self.c.hosts[i].words("version")) == ("done", [version]) or disks.Degraded(status)

        i, version = rng.choice(NODES), "0.8.%d" % next(self.numbers)
        self.note("of", "n%d" % i)
        self.c.hosts[i].put("reboots")
        self.c.hosts[i].put("available", version)
        self.kedge("node", "update", "n%d" % i, "--to-version", version, "--allow-restart", "--yes", "--no-wait")
        self.until(has_ended, "the update ends")
        self.needs_boot &= i != self.victim

    def crash(self, _, rng):
        i = rng.choice(NODES)
        if i == self.victim:
            self.prove(i, rng)
            return
        self.note("power cut", "of n%d, which may have the only intact copy" % i)
        self.c.power_cut(i)
        deadline = time.monotonic() + harness.FAILOVER_S
        for vm in self.vms:
            while time.monotonic() < deadline:
                with contextlib.suppress(ValueError, nbd.Error, TimeoutError):
                    read_all(vm.name, self.attach(vm), vm.content)
                    break
                time.sleep(0.2)
        self.c.power_on(i)

    def cut_as_claimed(self, i, status):
        """Returns the VMs that must survive. On a busy machine, a replica may drop out between @status and the cut."""
        def outcome():
            rows = {row["name"]: row for row in self.kedge("status")["volumes"]}
            stuck = [vm for vm in self.vms if rows[vm.volume]["primary"] == "n%d" % i]
            return all(has_dropped_out(rows[vm.volume]) for vm in stuck) and [stuck]

        def has_dropped_out(row):
            return row["epoch"] > epochs[row["name"]] and all(r["primary"] or r["state"] not in IN_SYNC
                                                              for r in row["replicas"])

        epochs = {row["name"]: row["epoch"] for row in status["volumes"]}
        self.c.power_cut(i)
        (stuck,) = self.until(outcome, "the volumes fail over")
        for vm in stuck:
            self.note("outdated claim", vm.name)
        return [vm for vm in self.vms if vm not in stuck]

    def prove(self, i, rng):
        status = self.until(lambda: (s := self.kedge("status"))["may_fail"] == ANY_NODE and s, "any node may fail")
        self.note("proof", "that n%d may fail" % i)
        for vm in self.cut_as_claimed(i, status):
            self.read(vm)
            self.write(vm, rng)
        self.c.power_on(i)
        self.needs_boot &= i != self.victim

    # --- faults ---

    def choose_file(self, rng, spared):
        """Each kind of file is equally likely, except that those with guest data get half of all faults."""
        root, kinds = self.c.node(self.victim).dir + "/", collections.defaultdict(list)
        wants_data = rng.randrange(2)
        for path in faulty_disks.files_below(root):
            name = path.removeprefix(root)
            with contextlib.suppress(FileNotFoundError):
                stat = os.stat(path)
                if stat.st_size and not any(fnmatch.fnmatch(name, pattern) for pattern in (*EXEMPT, *spared)):
                    is_data = "volumes/" in name and stat.st_blocks > 128
                    kinds[is_data, re.sub(r"\b[0-9a-f][-.0-9a-f]*\b", "*", name)].append((stat.st_ino, path))
        kind = rng.choice(sorted(kind for kind in kinds if kind[0] == wants_data) or sorted(kinds))
        return kind[1], rng.choice(sorted(kinds[kind]))[1]

    def damage(self, path, how, rng):
        disk = self.c.disk_of(self.victim, path)
        with open(path, "rb") as f:
            sectors = faulty_disks.sectors_of(f)
            offset = rng.choice(list(sectors) or [0])
            within = rng.randrange(max(1, min(SECTOR, os.path.getsize(path) - offset)))
            if how == "truncate" or not sectors:
                how, offset = "truncate", rng.choice((0, offset, offset + within))
                os.truncate(path, offset)
                os.fsync(f.fileno())
            elif how == "flip":
                disk.flip(sectors[offset] + within, rng.randrange(8))
                offset += within
            elif how == "lose":
                disk.overwrite(sectors[offset], bytes(SECTOR))
            else:
                disk.make_unreadable(sectors[offset])
        self.note(how, "%s at %d" % (os.path.relpath(path, self.c.root), offset))

    def decay(self, rng):
        """P9 does not cover data that is damaged together with its checksums; shadows share blocks with that data."""
        spared = rng.choice((["*volumes/*/sums"], ["*volumes/*/sums"], ["*volumes/*/data", "*/shadows/*"]))
        state = rng.choice(("running", "running", "shut down", "without power"))
        self.note("round", "n%d is damaged while it is %s" % (self.victim, state))
        if state == "running":
            spared.append("state.db-wal")  # a known limit: SQLite verifies its frames only at a start
        elif state == "shut down":
            self.c.obey(self.victim, "poweroff")
        elif state == "without power":
            self.c.power_cut(self.victim)
        for how in itertools.islice(deck(rng, "flip", "lose", "truncate", "eio"), FAULTS):
            kind, path = self.choose_file(rng, spared)
            with contextlib.suppress(FileNotFoundError):
                self.damage(path, how, rng)
                self.counts[kind] += 1
        self.c.disks[self.victim][0].drop_cache()
        self.needs_boot = state == "running"
        if state != "running":
            self.c.power_on(self.victim)

    @contextlib.contextmanager
    def full_disk(self, disk):
        disk.fill()
        yield
        disk.filler.unlink()

    @contextlib.contextmanager
    def dead_disk(self, disk):
        disk.die()
        yield
        self.c.power_cut(self.victim)
        self.c.power_on(self.victim)
        self.needs_boot = False

    def reinstall(self, rng):
        """The node also has the only replica of a volume."""
        def attach():
            return connect(self.c.node(i).dir + "/run/nbd.sock", "lone")

        def write():
            handle = attach()
            complete(handle, handle.aio_pwrite(content, 0, flags=nbd.CMD_FLAG_FUA))
            return True

        i, content = rng.choice(NODES), rng.randbytes(MIB)
        node = self.c.node(i)
        self.note("reinstall", node.name)
        self.insist("volume", "create", "lone", "size=1MiB", "replicas=1", "pool=" + faulty_disks.POOL,
                    "nodes=" + node.name)
        self.insist("volume", "export", "lone", "--node", node.name)
        self.until(write, "it is written")
        self.insist("volume", "unexport", "lone")
        self.until(lambda: not disks.volume(self.c, i, "lone")["exported"], "the export has ended")
        self.c.power_cut(i)
        self.c.reinstall(i)
        self.c.join(i, self.insist("token", "--replace", node.name)["token"])
        self.c.power_on(i)
        self.insist("volume", "export", "lone", "--node", node.name)
        self.until(lambda: read_all("lone", attach(), content), "it is back")
        self.insist("volume", "unexport", "lone")
        self.insist("volume", "rm", "lone")
        self.settle()
        self.for_all(self.verify)
        for mark in pathlib.Path(node.dir).glob("volumes/snapshots/*/foreign"):
            shutil.rmtree(mark.parent)
        faulty_disks.run("sync", "-f", node.dir + "/volumes")  # or the next power cut brings them back

    def misplace_disks(self, rng):
        def are_listed():
            rows = self.kedge("pool", "show", faulty_disks.POOL)["pools"]
            return {files["from_node"] for row in rows for files in row["unused"]} >= {"n%d" % i for i in pair}

        vm = rng.choice(self.vms)
        pair = rng.sample(vm.nodes, 2)
        self.note("misplace", pair)
        vm.pool = faulty_disks.POOL
        self.define(vm)
        self.check(vm)
        self.c.swap_pools(*pair)
        self.until(are_listed, "both disks are named")
        self.c.swap_pools(*pair)
        self.settle()

    # --- checks ---

    def is_settled(self):
        if not all(self.c.is_formed(i) for i in NODES):
            return disks.Degraded("a node is missing")
        status = self.kedge("status")
        rows = {row["name"]: row for row in status["volumes"]}
        for vm in self.vms:
            row = rows[vm.volume]
            states = {replica["node"]: replica["state"] for replica in row["replicas"]}
            has_spare = len(states) > len(vm.nodes) and "damaged" in states.values()  # until it is verified
            if (row["size"] != len(vm.content) or (len(states) != len(vm.nodes) and not has_spare)
                    or set(states.values()) - IN_SYNC or any(r["lost_power"] for r in row["replicas"])):
                return disks.Degraded((vm.name, row["size"], states, row["problem"]))
        if status["may_fail"] != ANY_NODE and all(len(vm.nodes) > 1 for vm in self.vms):
            return disks.Degraded(status["may_fail"])
        return True

    def settle(self):
        self.until(self.is_settled, "all nodes are up, and all replicas in sync")

    def verify(self, vm):
        self.until(lambda: not self.kedge("volume", "verify", vm.volume)["unrepaired_blocks"], vm.name + " is repaired")
        if vm.snapshots:
            self.insist("backup", "verify", vm.name, "--target", "builtin")

    def repair(self):
        self.note("repair")
        if self.needs_boot:
            self.c.obey(self.victim, "reboot")
            self.needs_boot = False
        self.settle()
        self.for_all(self.verify)
        self.insist("node", "disks", "n%d" % self.victim, "--clear")
        self.settle()

    def read_snapshot(self, vm, name, i):
        export = self.kedge("backup", "export", vm.name + "@" + name, "--node", "n%d" % i)
        try:
            return read_all(vm.name + "@" + name, connect(self.c.node(i).dir + "/" + export["socket"], "vda"),
                            vm.snapshots[name])
        finally:
            self.c.command(self.asked(), "job", "cancel", export["id"], check=False)

    def check(self, vm):
        def arrived():
            found = disks.volume(self.c, self.asked(), vm.volume)
            return found if {r["pool"] for r in found["replicas"]} == {vm.pool} else disks.Degraded(found["problem"])

        self.read(vm)
        row = self.until(arrived, "the volume is in its pool")
        pool = "" if vm.pool == "default" else "pools/" + vm.pool
        for node in [replica["node"] for replica in row["replicas"] if replica["state"] == "in-sync"]:
            path = pathlib.Path(self.c.node(node).dir, pool, "volumes", row["id"], "data")
            compare("%s in %s" % (vm.name, path), path.read_bytes(), vm.content)
        for name in vm.snapshots:
            self.until(lambda name=name: self.read_snapshot(vm, name, self.victim), "%s@%s is read" % (vm.name, name))

    def remove_leftovers(self):
        """Earlier clones, and what refused operations have left."""
        names, status = {vm.name for vm in self.vms}, self.kedge("status")
        for name in {row["vm"] for row in self.kedge("backup", "ls")["backups"]} - names:
            for row in self.kedge("snapshot", "ls", name)["snapshots"]:
                self.kedge("snapshot", "rm", name, row["id"])
        for name in {row["name"] for row in status["vms"]} - names:
            self.kedge("vm", "rm", name, "--wait")
        for name in {row["name"] for row in status["volumes"]} - {vm.volume for vm in self.vms}:
            self.kedge("volume", "rm", name)
        return True

    def has_no_alert(self):
        alerts = [alert for alert in self.kedge("status")["alerts"] if alert["code"] not in LASTING_ALERTS]
        for job in [alert["object"] for alert in alerts if alert["code"] == "job-failed"]:  # it was repeated
            self.kedge("job", "cancel", job)
        for vm in self.vms:  # a scrub that has missed a node is repeated only after minutes
            if any((alert["code"], alert["object"]) == ("backup-at-risk", vm.name) for alert in alerts):
                self.verify(vm)
        return disks.Degraded(alerts) if alerts else True

    # --- steps ---

    def operate(self, operation, outage=None):
        rng = random.Random(self.rng.random())
        vm = rng.choice([vm for vm in self.vms if vm.snapshots or operation != self.rollback])

        def attempt():
            self.write(vm, rng)
            self.note(operation.__name__, vm.name)
            operation(vm, rng)

        try:
            if outage:
                disk = rng.choice(self.c.disks[self.victim])
                self.note(outage.__name__, os.path.relpath(disk.path, self.c.root))
                with concurrent.futures.ThreadPoolExecutor() as pool, outage(disk):
                    outcome = pool.submit(attempt)
                    concurrent.futures.wait([outcome], OUTAGE_S)
                outcome.result()
            else:
                attempt()
        except harness.KedgeError as e:
            self.note("refusal", e)
            self.repair()
            self.until(lambda: [operation(vm, rng)], operation.__name__ + " succeeds after the repair")
        self.settle()
        if vm in self.vms and rng.randrange(2):  # a read repairs what the next operation should meet
            self.note("read", vm.name)
            self.read(vm)

    def challenge(self, outage, i):
        """Once status reports the victim's disk, it must withdraw its claim, or node @i must be dispensable."""
        def report():
            status = self.kedge("status")
            codes = {alert["code"] for alert in status["alerts"] if alert["object"] == "n%d" % self.victim}
            return codes & OUTAGE_ALERTS and status["may_fail"] and status

        is_in_pool = next(vm for vm in self.vms if self.victim in vm.nodes).pool != "default"
        with outage(self.c.disks[self.victim][-1 if is_in_pool else -2]):
            status = self.until(report, "the disk is reported")
            self.note("challenge", "%s on n%d, for n%d: %s" % (outage.__name__, self.victim, i, status["may_fail"]))
            if status["may_fail"] == ANY_NODE:
                for vm in self.cut_as_claimed(i, status):
                    self.read(vm)
                    self.write(vm, random.Random(next(self.numbers)))
                self.c.power_on(i)
        self.settle()

    def create(self, vm):
        self.define(vm)
        self.until(lambda: disks.is_whole(self.c, 1, vm.volume), "its replicas are in sync")
        rng = random.Random("%d %s" % (harness.SEED, vm.name))
        for _ in range(3):
            self.write(vm, rng)
        self.until(lambda: [self.snapshot(vm, rng)], "the first snapshot")


class Campaign(Faults):
    slow = True
    long_needs = ()

    def play(self):
        on_data = (self.snapshot, self.rollback, self.clone, self.grow, self.move, self.change_pool)
        operations = deck(self.rng, *on_data, self.reboot, self.update, self.crash)
        victims, outages = deck(self.rng, *NODES), deck(self.rng, self.full_disk, self.dead_disk)
        mishaps = deck(random.Random(harness.SEED), self.reinstall, self.misplace_disks)
        self.for_all(self.create)
        deadline = time.monotonic() + SECONDS
        while self.counts["round"] < ROUNDS or time.monotonic() < deadline:
            self.settle()
            self.victim = next(victims)
            self.decay(random.Random(self.rng.random()))
            self.settle()
            planned = list(itertools.islice(operations, 5))
            disturbed = self.rng.choice([operation for operation in planned if operation in on_data])
            for operation in planned:
                self.operate(operation, next(outages) if operation == disturbed else None)
            self.repair()
            self.note("check")
            self.for_all(self.check)
            self.until(self.remove_leftovers, "unused VMs are deleted")
            self.until(self.has_no_alert, "the alerts have ended")
            other = self.rng.choice([i for i in NODES if i != self.victim])
            if self.counts["round"] % 3 or not any(self.victim in vm.nodes for vm in self.vms):
                self.prove(other, random.Random(self.rng.random()))
            else:
                self.challenge(next(outages), other)
            self.settle()
            next(mishaps)(random.Random("%d %d" % (harness.SEED, self.counts["round"])))
            self.for_all(self.check)
            self.assertEqual(self.c.grave_faults(), [])

    def test_no_byte_is_lost_or_wrong(self):
        with self.c:
            try:
                self.play()
            except Exception as e:
                e.add_note("\n".join(["KEDGE_TEST_SEED=%d, after:" % harness.SEED, *self.history]))
                raise
        print("    " + ", ".join("%s: %d" % count for count in sorted(self.counts.items())))


if __name__ == "__main__":
    harness.main()
