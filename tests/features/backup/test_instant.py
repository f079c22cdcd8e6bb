#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A VM runs while it is restored. A client of its disk takes the place of the guest."""
import contextlib
import errno
import glob
import itertools
import os
import pathlib
import random
import re
import threading
import time
import unittest
from typing import Any

import disks
import encrypted
import exits
import harness
import stand_ins
from replicated import SECTOR, engines, run, stores

MIB = 1 << 20
SIZE = 56 * MIB + 3 * SECTOR
PATIENCE_S = 120
GROW = ("vm", "set", "copy", "disks.root.size=80MiB")


def is_background(port: int) -> bool:
    """Whether the connection from @port belongs to a process that has lowered its priority."""
    rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text(encoding="ascii").splitlines()]
    sockets = {f"socket:[{row[9]}]" for row in rows if row[1].endswith(f":{port:04X}")}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if os.getpriority(os.PRIO_PROCESS, int(pid)) > os.getpriority(os.PRIO_PROCESS, 0) and \
                    any(os.readlink(path) in sockets for path in glob.glob(f"/proc/{pid}/fd/*")):
                return True
    return False


class Guest:
    """Repeats a request until it is answered, as QEMU does, and knows what each sector may hold."""

    def __init__(self, cluster: Any, volume: str, content: bytes) -> None:
        self.cluster, self.volume = cluster, volume
        self.expected = bytearray(content)
        self.client: Any = None

    def disconnect(self) -> None:
        if self.client:
            self.client.close()
        self.client = None

    def call(self, request: str, *args: Any) -> Any:
        deadline = time.monotonic() + PATIENCE_S
        while True:
            try:
                self.client = self.client or engines.Client(random.choice(self.cluster.nodes).dir + "/run/nbd.sock",
                                                            self.volume)
                return getattr(self.client, request)(*args)
            except (OSError, engines.Disconnected) as e:
                self.disconnect()
                if getattr(e, "errno", None) == errno.EIO or time.monotonic() > deadline:
                    raise
                time.sleep(0.05)

    def check(self, offset: int, length: int) -> None:
        assert self.call("read", offset, length) == self.expected[offset:offset + length], (offset, length)

    def check_all(self) -> None:
        for offset in range(0, len(self.expected), MIB):
            self.check(offset, min(MIB, len(self.expected) - offset))

    def work(self, rng: random.Random, requests: int) -> None:
        for _ in range(requests):
            length = rng.choice((1, 2, 16, 33)) * SECTOR
            offset = rng.choice((rng.randrange((SIZE - length) // SECTOR) * SECTOR,) * 9 + (SIZE - length,))
            request = rng.choice(("read", "read", "write", "write", "trim", "zero"))
            if request == "read":
                self.check(offset, length)
                continue
            data = rng.randbytes(length) if request == "write" else bytes(length)
            self.call(request, offset, data if request == "write" else length)
            self.expected[offset:offset + length] = data


class Case(unittest.TestCase):
    nodes = 1
    is_encrypted = False
    make: Any = stand_ins.Cluster

    def setUp(self) -> None:
        c = self.c = self.make(self.nodes, name=type(self).__name__, own_disks=self.nodes > 1)
        self.addCleanup(c.close)
        if self.is_encrypted:
            self.addCleanup(encrypted.enable(c).close)
        seed = os.environ.get("KEDGE_TEST_SEED", "1")
        self.rng = random.Random(seed + type(self).__name__)
        os.mkdir(c.root + "/bucket")
        self.store = stores.Scripted(c.root + "/bucket")
        self.addCleanup(self.store.close)
        c.apply(None, stand_ins.text_of({"kind": "secret", "name": "s3", "value": "secret"},
                                        {"kind": "backup-target", "name": "bucket", "type": "s3", "secret": "s3",
                                         "url": self.store.location["url"], "account": "account"}))
        content = self.define()
        run(c, "backup", "run", "till")
        self.guest = Guest(c, "copy.root", content)
        self.addCleanup(self.guest.disconnect)
        self.is_complete = threading.Event()
        self.addCleanup(self.is_complete.set)

    def define(self) -> bytes:
        own = [stand_ins.disk("root", size=SIZE), stand_ins.disk("data")]
        self.c.apply(None, stand_ins.text_of(stand_ins.vm("till", disks=own)), True, "--wait")
        original = Guest(self.c, "till.root", bytes(SIZE))
        for offset, length in ((0, 26 * MIB), (29 * MIB + SECTOR, SIZE - 29 * MIB - SECTOR)):
            original.expected[offset:offset + length] = data = self.rng.randbytes(length)
            original.call("write", offset, data)
        original.disconnect()
        return bytes(original.expected)

    def has_begun(self) -> bool:
        """Whether large responses are those of disks."""
        return True

    def withhold(self) -> None:
        """Until is_complete is set, the target withholds most of what no client has asked for."""
        is_complete, has_begun, requests = self.is_complete, self.has_begun, itertools.count()

        class Gated(stores.Handler):
            def get(self, name: str, body: bytes) -> Any:
                response = super().get(name, body)
                if "/data/" in name and len(response.body) > 500 << 10 and not is_complete.is_set() and \
                        has_begun() and next(requests) not in range(0, 160, 16) and \
                        is_background(self.client_address[1]):
                    is_complete.wait()
                return response
        self.store.RequestHandlerClass = Gated

    def restore(self) -> None:
        self.withhold()
        self.job = self.c.kedge(None, "restore", "till", "--as", "copy", "--instant", "--detach",
                                *["--encrypt"] * self.is_encrypted)["id"]
        self.c.wait_for(lambda: (self.c.vm(None, "copy") or {}).get("state") == "running", PATIENCE_S, "the copy runs")

    def second_site(self) -> Any:
        """It shares the target, and takes the place of the first."""
        target = {"kind": "backup-target", "name": "bucket", "type": "s3", "secret": "s3", "account": "account",
                  "url": self.store.location["url"], "key": run(self.c, "backup", "key", "export", "bucket").strip()}
        c = self.c = self.guest.cluster = stand_ins.Cluster(1, name="second")
        self.addCleanup(c.close)
        c.apply(None, stand_ins.text_of({"kind": "secret", "name": "s3", "value": "secret"}, target))
        return c

    def state(self) -> str:
        return str(self.c.kedge(None, "job", "show", self.job)["job"]["state"])

    def await_alert(self, code: str) -> None:
        self.c.wait_for(lambda: code in {a["code"] for a in self.c.status(None)["alerts"]}, PATIENCE_S, code)

    def refused(self, *args: str) -> str:
        return str(self.c.refusal(None, *args).stderr)

    def finish(self) -> None:
        self.is_complete.set()
        self.c.wait_for(lambda: self.state() == "succeeded", PATIENCE_S, "the restore ends")
        self.guest.check_all()


class Seeded(Case):
    """P3: every read, and the final disk, is the point plus the acknowledged writes."""
    slow = True
    nodes = 3

    def primary(self) -> int:
        volume = self.c.wait_for(lambda: disks.is_whole(self.c, None, "copy.root") and
                                 disks.volume(self.c, None, "copy.root"), PATIENCE_S, "all replicas are in sync")
        return int(volume["primary"].lstrip("n"))

    def kill_engine(self) -> None:
        self.c.kill(self.primary(), "kedge-vol")

    def restart_agent(self) -> None:
        node = self.primary()
        self.c.kill(node)
        self.c.start(node)

    def fail_over(self) -> None:
        node = self.primary()
        self.c.power_cut(node)
        self.guest.work(self.rng, 3)
        self.c.start(node)

    def cut_power(self) -> None:
        self.primary()
        self.guest.call("flush")
        for node in self.c.nodes:  # all at once: a replica that is dropped just before the others fail is kept (V36)
            self.c.kill_node(node.number)
        for node in self.c.nodes:
            self.c.power_cut(node.number)
        for node in self.c.nodes:
            self.c.start(node.number)

    def lose_target(self) -> None:
        until = time.monotonic() + 3

        def hook(_method: str, _name: str) -> None:
            if time.monotonic() < until:
                raise stores.Response(0)
        self.store.hook = hook

    def test_faults(self) -> None:
        self.restore()
        faults = [self.kill_engine, self.restart_agent, self.fail_over, self.cut_power, self.lose_target]
        self.rng.shuffle(faults)
        for fault in faults:
            self.guest.work(self.rng, 3)
            self.c.wait_for(lambda: (disks.volume(self.c, None, "copy.root") or {}).get("restoring", {})
                            .get("absent_bytes"), PATIENCE_S, "the fault meets absent blocks")
            fault()
        self.guest.work(self.rng, 10)
        self.is_complete.set()
        self.guest.work(self.rng, 100)
        self.finish()
        self.primary()
        self.assertEqual(disks.volume(self.c, None, "copy.root")["encrypted"], self.is_encrypted)
        self.assertTrue(disks.same(disks.whole_data(self.c, "copy.root").values()))


class Encrypted(Seeded):
    slow = True
    is_encrypted = True


class Operations(Case):
    slow = True

    def test_others_wait_and_the_volume_becomes_ordinary(self) -> None:
        c = self.c
        self.restore()
        self.guest.work(self.rng, 10)
        self.await_alert("restore-unfinished")
        c.wait_for(lambda: re.search(r'kedge_restore_absent_bytes{volume="copy.root"} [1-9]', run(c, "metrics")),
                   PATIENCE_S, "the metric is known")
        for command in (("backup", "run", "copy"), ("snapshot", "create", "copy", "now"),
                        GROW):
            self.assertIn("is being restored", self.refused(*command))
        self.assertIn("in use", self.refused("job", "cancel", self.job))
        run(c, "backup", "key", "export", "bucket")
        self.assertIn("still lacks", self.refused("backup-target", "rm", "bucket"))
        prune = c.kedge(None, "backup", "prune", "till", "--detach")["id"]
        c.wait_for(lambda: "running from" in str(c.kedge(None, "job", "show", prune)), PATIENCE_S, "the prune waits")
        self.assertIn("when its restore has ended", c.command(None, "vm", "isolate", "copy", "--yes").stderr)
        run(c, "vm", "kill", "copy", "--wait")
        self.is_complete.set()
        c.wait_for(lambda: self.state() == "succeeded", PATIENCE_S, "it ends without the guest")
        self.assertFalse(c.qemus("copy"))
        c.wait_for(lambda: "isolated-" in c.command(None, "snapshot", "ls", "copy", check=False).stdout, PATIENCE_S,
                   "the isolation has its snapshot")
        run(c, "vm", "reconnect", "copy", "--yes")
        run(c, "vm", "start", "copy")
        self.guest.check_all()
        run(c, "backup", "run", "copy")
        run(c, *GROW)
        c.wait_for(lambda: disks.volume(c, None, "copy.root")["size"] == 80 * MIB, PATIENCE_S, "it has grown")
        self.guest.expected += bytes(80 * MIB - SIZE)
        c.wait_for(lambda: self.guest.disconnect() or self.guest.call("flush") or self.guest.client.size == 80 * MIB,
                   PATIENCE_S, "clients see that")
        self.guest.check_all()
        run(c, "backup", "run", "copy")
        run(c, "restore", "copy", "--as", "third", "--instant")
        self.guest.disconnect()
        self.guest.volume = "third.root"
        self.guest.check_all()

    def test_damage_is_an_error_until_it_is_given_up(self) -> None:
        pack = max(glob.glob(self.c.root + "/bucket/**/data/*/*", recursive=True), key=os.path.getsize)
        os.chmod(pack, 0o644)
        with open(pack, "r+b") as f:
            f.seek(MIB)
            f.write(bytes(16))
        self.is_complete.set()
        self.restore()
        self.await_alert("restore-damaged")
        lost = []
        for offset in range(0, SIZE - (64 << 10), 64 << 10):
            try:
                self.guest.check(offset, 64 << 10)
            except OSError as e:
                self.assertEqual(e.errno, errno.EIO)
                lost.append(offset)
        self.assertIn(len(lost), (1, 2))
        self.assertNotEqual(self.state(), "succeeded")
        self.guest.check(SIZE - SECTOR, SECTOR)
        run(self.c, "volume", "abandon-restore", "copy.root", "--accept-data-loss")
        for offset in lost:
            self.guest.expected[offset:offset + (64 << 10)] = bytes(64 << 10)
        self.finish()


class Life(Case):
    slow = True
    nodes = 3

    def test_it_follows_the_vm_until_that_is_erased(self) -> None:
        c = self.c
        self.restore()
        disks.whole_data(c, "copy.root")
        for lines in (("vm kill copy --wait", "vm start copy --wait"),
                      ("vm rm copy --wait --yes", "vm undelete copy", "vm start copy --wait"),
                      ("vm set copy disks.root.replicas=3",)):
            for line in lines:
                run(c, *line.split())
            self.guest.work(self.rng, 4)
        self.assertIn("restoring", disks.volume(c, None, "copy.root"))
        run(c, "vm", "erase", "copy", "--after", "0", "--yes")
        c.wait_for(lambda: self.state() not in ("pending", "running"), PATIENCE_S, "the job ends")


class Pin(Case):
    """R10: the point stays until the restore ends."""
    slow = True

    def setUp(self) -> None:
        super().setUp()
        self.owner = self.c
        (self.point,) = self.points()

    def points(self) -> list[str]:
        return [point["id"] for point in self.owner.kedge(None, "backup", "ls", "till")["points"]]

    def supersede(self) -> None:
        """The retention then has no use for the point, or its data."""
        original = Guest(self.owner, "till.root", bytes(SIZE))
        for offset in range(0, 56 * MIB, 8 * MIB):
            original.call("zero", offset, 8 * MIB)
        original.disconnect()
        run(self.owner, "backup", "run", "till")
        self.owner.apply(None, "{kind: backup-policy, name: all, target: bucket, interval: 1m, keep: {last: 1},"
                               " include: [none]}")

    def begin_waiting(self, reason: str, *command: str) -> str:
        def has_tried() -> bool:
            self.assertIn(self.point, self.points())
            return bool(re.search(reason, str(self.owner.kedge(None, "job", "show", job))))
        job = str(self.owner.kedge(None, *command, "--detach", "--yes")["id"])
        self.owner.wait_for(has_tried, PATIENCE_S, f"{command} waits", poll=0.5)
        return job

    def try_to_delete(self, reason: str) -> None:
        self.supersede()
        known = set(self.points())
        self.owner.wait_for(lambda: set(self.points()) - known, PATIENCE_S, "the policy has run", poll=1)
        for command in (("backup", "prune", "till", "--shorten"),
                        ("snapshot", "rm", "till", self.point, "--target", "bucket")):
            job = self.begin_waiting(reason, *command)
            run(self.owner, "job", "cancel", job)
            self.owner.wait_for(lambda job=job: self.owner.kedge(None, "job", "show", job)["job"]["state"] != "running",
                                PATIENCE_S, "it has ended")

    def test_against_its_own_cluster(self) -> None:
        c = self.c
        self.restore()
        self.try_to_delete("running from|in use by job")
        run(c, "backup", "key", "export", "bucket")
        self.assertIn("still lacks", self.refused("backup-target", "rm", "bucket", "--dry-run"))
        self.assertIn("still lacks", c.command(None, "backup-target", "set", "bucket", "region=other").stderr)
        run(c, "vm", "erase", "till", "--after", "0", "--yes")
        c.wait_for(lambda: "in use by job" in self.refused("backup", "rm", "till", "--yes"), PATIENCE_S, "a refusal")
        self.finish()
        run(c, "backup", "rm", "till", "--yes")

    def test_against_a_cluster_with_the_same_host_names(self) -> None:
        """The reader's process is gone, as any process on another machine seems to be."""
        self.second_site()
        self.restore()
        self.guest.work(self.rng, 10)
        self.c.kill_node(1)
        self.try_to_delete("locked by")
        run(self.owner, "vm", "erase", "till", "--after", "0", "--yes")
        self.owner.wait_for(lambda: not self.owner.vm(None, "till"), PATIENCE_S, "the original is gone")
        self.begin_waiting("locked by", "backup", "rm", "till")
        self.c.start(1)
        self.finish()


class Rebuild(Case):
    slow = True

    def test_all_vms_run_at_once_and_are_completed_by_priority(self) -> None:
        old, others = self.c, {"front": {"after": ["till"]}, "minor": {}}
        run(old, "vm", "set", "till", "ha.priority=500")
        for name, placement in others.items():
            old.apply(None, stand_ins.text_of(stand_ins.vm(name, placement=placement)), True, "--wait")
            guest = Guest(old, name + ".root", b"")
            guest.call("write", 0, name.encode().ljust(SECTOR))
            guest.disconnect()
        old.apply(None, "{kind: backup-policy, name: all, target: bucket, include: [configuration]}")
        for name in "till", *others, "site:configuration":
            run(old, "backup", "run", name)
        c = self.second_site()
        old.kill_node(1)
        self.withhold()
        self.job = c.kedge(None, "site", "rebuild", "bucket", "--instant", "--yes", "--detach")["id"]
        c.wait_for(lambda: all(map(c.qemus, ("till", *others))), PATIENCE_S, "all run")
        self.guest.volume = "till.root"
        self.guest.work(self.rng, 10)
        guest = Guest(c, "front.root", b"front".ljust(SECTOR))
        guest.check(0, SECTOR)
        guest.disconnect()
        for name in "till", "minor":  # the target would not withhold the little that the latter needs
            self.assertIn("restoring", disks.volume(c, None, name + ".root"))
        self.finish()
        self.assertFalse([v["name"] for v in c.kedge(None, "volume", "ls")["volumes"] if "restoring" in v])


class RealGuest(Case):
    slow = True
    nodes = 3
    make = harness.Cluster

    def define(self) -> bytes:
        image, content = pathlib.Path(self.c.root, "random.raw"), self.rng.randbytes(32 * MIB)
        image.write_bytes(content)
        run(self.c, "image", "add", "random", str(image))
        self.c.create("till", extra="networks: []\n"
                      "disks: [{name: log, size: 5MiB}, {name: root, size: 32MiB, image: random}]\n")
        self.written = self.c.wait_for(lambda: max(self.writes("till"), default=0), PATIENCE_S, "the guest writes")
        return content

    def has_begun(self) -> bool:
        return "restoring" in (disks.volume(self.c, 1, "copy.root") or {})

    def writes(self, vm: str) -> list[int]:
        return [t.n for node in self.c.nodes for t in disks.told(self.c, vm, node.number) if t.what == "wrote"]

    def test_it_continues_its_log_and_migrates(self) -> None:
        c = self.c
        run(c, "vm", "kill", "till", "--wait")
        self.restore()
        self.assertGreater(min(c.wait_for(lambda: self.writes("copy"), PATIENCE_S, "the copy writes")), self.written)
        disks.whole_data(c, "copy.root")
        run(c, "vm", "move", "copy")
        self.guest.check(30 * MIB, MIB)  # beside a real guest, a client can only read
        self.assertIn("restoring", disks.volume(c, None, "copy.root"))
        self.finish()


class Pause(Case):
    """Each guest's BIOS reads its first sector."""
    slow = True
    make = harness.Cluster
    DEVICES = ("virtio", "scsi", "compatible", "legacy")
    # mov dx, 3f8h; then mov al, LETTER and out dx, al for each letter; then hlt for ever
    BOOT_SECTOR = (b"\xba\xf8\x03" + b"".join(b"\xb0%c\xee" % letter for letter in b"has booted\n") +
                   b"\xf4\xeb\xfd").ljust(510, b"\0") + b"\x55\xaa"

    def define(self) -> bytes:
        image, content = pathlib.Path(self.c.root, "random.raw"), self.BOOT_SECTOR + self.rng.randbytes(8 * MIB - 512)
        image.write_bytes(content)
        run(self.c, "image", "add", "random", str(image))
        for name in ("till", *self.DEVICES):
            self.c.apply(None, f"{{kind: vm, name: {name}, memory: 64MiB, networks: [], run: false, "
                         f"devices: {name.replace('till', 'virtio')}, "
                         "disks: [{name: root, size: 8MiB, image: random}]}\n", True, "--wait")
            run(self.c, "backup", "run", name)
        return content

    def pauses(self, vm: str) -> int:
        return len(exits.log_lines(self.c.node(1), f"vm {vm}: paused because a disk"))

    def test_a_guest_is_paused_until_the_target_returns(self) -> None:
        c = self.c
        for vm, command in (*((name, f"snapshot rollback {name} latest --target bucket") for name in self.DEVICES),
                            ("copy", "restore till --as copy")):
            def refuse(_method: str, name: str, vm: str = vm) -> None:
                if "/data/" in name and (c.vm(None, vm) or {}).get("want") == "running":
                    raise stores.Response(503)
            self.store.hook = refuse
            self.job = c.kedge(None, *command.split(), "--instant", "--detach")["id"]
            c.wait_for(lambda vm=vm: self.pauses(vm), PATIENCE_S, "the guest is paused")
            self.await_alert("restore-stalled")
            c.wait_for(lambda vm=vm: "backup target" in c.vm(None, vm)["reason"], PATIENCE_S, "it says why")
            generation = c.vm(None, vm)["generation"]
            self.assertNotIn("has booted", c.command(None, "vm", "logs", vm).stdout)
            self.store.reset()
            c.wait_for(lambda: self.state() == "succeeded", PATIENCE_S, "the restore ends")
            self.assertEqual(c.vm(None, vm)["generation"], generation)
            if vm == "legacy":  # QEMU ends a failed PIO read before it pauses the guest, so the BIOS may give up
                run(c, "vm", "restart", vm, "--hard")
            c.wait_for(lambda vm=vm: "has booted" in c.command(None, "vm", "logs", vm).stdout, PATIENCE_S,
                       "it continues")
            run(c, "vm", "kill", vm, "--wait")


class Outage(Case):
    slow = True

    def test_a_restore_that_stands_still_is_an_alert(self) -> None:
        pack = max(glob.glob(self.c.root + "/bucket/**/data/*/*", recursive=True), key=os.path.getsize)

        def deny(_method: str, name: str) -> None:
            if name.endswith(os.path.basename(pack)):
                raise stores.Response(403, code="AccessDenied")
        self.store.hook = deny
        self.is_complete.set()
        self.restore()
        self.await_alert("restore-stalled")
        self.store.reset()
        self.finish()

    def test_a_request_waits_for_the_target(self) -> None:
        def refuse(_method: str, _name: str) -> None:
            raise stores.Response(503)
        self.restore()
        self.store.hook = refuse
        reader = threading.Thread(target=self.guest.check_all)
        reader.start()
        self.await_alert("restore-stalled")
        self.assertTrue(reader.is_alive())
        self.store.reset()
        self.is_complete.set()
        reader.join()
        self.finish()


if __name__ == "__main__":
    harness.main()
