# SPDX-License-Identifier: Apache-2.0
"""The site of test_life.py: its machines, and what must hold once it has healed and once it is empty."""
import collections
import concurrent.futures
import contextlib
import glob
import json
import math
import os
import pathlib
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
import threading
import time

import disks
import harness
import processes
import rpc
import witnessed
from observer import Observer, seconds_of

sys.path.append(harness.ROOT + "/tests/reference")
import reference_site  # noqa: E402
import model_disks  # noqa: E402

POOL, TARGET = "second", "vault"
SYSTEMS = "v1", "v2"  # images for system disks
IMAGES = ".img", ".pool"  # of the two pools
SETTLE_S = 200  # longer than COLD_WAIT
REPORT_S = 20
JOB_REFUSALS = re.compile(r"which holds the snapshots, is down|"
                          r"backup(-clone)? of \S+ failed: the VM was deleted")
RECORDED = re.compile(r'^kedge_alert\{code="(.*?)",severity="(.*?)",object="(.*?)"', re.M)
ABSENCE_ALERTS = {"node-down", "node-shut-down"}
ALERTS_OF_ONE_NODE = {"volume-degraded", "vm-no-failover", "snapshots-degraded"}
COMMIT_S = 2  # of what an engine requested just before it was killed
# Files that a node creates when it first needs them, and that belong to no object.
PERMANENT = re.compile(r"(raft|log|audit|metrics|libvirt/cache)/|state\.db|run/fetch\.sock|"
                       r"(started|pki/(keyring|trust|web\.(crt|key))|pool-notes/.*\.speeds|"
                       r".*volumes/\.(spare|snapshots-owner))$")
# Likewise for descriptors: of the first guest network, of the first snapshot, and the links between engines.
OPENED_ONCE = {"kedged has anon_inode:[eventfd] open": 1, "kedged has /memfd:reserve (deleted) open": 1,
               "kedge-vol has socket open": 2, "kedge-fds has socket open": 2}
LISTENING = "00010000"  # in /proc/net/unix


class Ledger:
    """The writes that a VM's disk must hold, as its guests reported them on their consoles."""

    def __init__(self, site, name, writes=()):
        self.site, self.names, self.writes = site, [name], set(writes)
        self.undone = set()
        self.must_exist = False
        self.points = {}  # the writes in each snapshot, and in the last backup
        site.ledgers[name] = self

    def read(self):
        for name in self.names:
            for i in self.site.hosts:
                self.writes |= {(t.boot, t.what, t.n) for t in disks.told(self.site.c, name, i)}
        return self.writes - self.undone

    def boots(self):
        return {boot for boot, _, _ in self.read()}

    def roll_back(self, point):
        self.undone |= self.read() - self.points[point]


class Site:
    DRAIN_S = 300

    def __init__(self, name, has_witness):
        self.hosts = (1, 2) if has_witness else (1, 2, 3)
        self.filesystem = "ext4" if has_witness else "xfs"  # snapshots are copies on one, and reflinks on the other
        self.absent = set()  # for a whole round
        self.ledgers = {}
        self.inherited = set()  # the directories in the pools of replaced nodes
        self.crashes = []  # when an engine was killed
        self.is_strict = False  # refusals are judged
        self.is_disturbed = False  # by a fault, or by a member that leaves or returns
        self.drains = {}  # by requester and node: when the last one ended
        self.unjustified = []  # refusals
        self.hardware = threading.Lock()  # a second fault during a replacement could destroy the last copy
        site = self

        class Cluster(*[witnessed.Witnessed] * has_witness, reference_site.Site):
            def form(self):
                for i in site.hosts:
                    self.ssd[i, "pools"] = add_data_disk(self.node(i))
                    self.own_disk(i, "4G", site.filesystem)
                super().form()

            def configure(self, i):
                super().configure(i)
                if i in site.hosts:
                    add_pool(self.node(i))
                    harness.set_option(self.node(i).dir + "/kedge.conf", "images", "keep-unused", "20s")

        self.c = Cluster(name, guests=True) if has_witness else Cluster(3, namespaces=True, name=name)
        self.observer = Observer(self.c, self.hosts)

    def open(self):
        self.c.witness.awaits_output = True
        self.c.wait_ready()
        os.mkdir(f"{self.c.root}/{TARGET}")
        self.c.apply(1, f"kind: backup-target\nname: {TARGET}\ntype: directory\npath: {self.c.root}/{TARGET}\n")
        self.c.command(self.first, "backup", "key", "export", TARGET)
        self.settle()
        self.when_new = self.inventory()
        self.when_new.update({f"n{i}: {what}": n for i in self.hosts for what, n in OPENED_ONCE.items()})
        for size, name in enumerate(SYSTEMS, 1):
            pathlib.Path(self.c.root, name).write_bytes(bytes(size * 4096))
            self.c.command(self.first, "image", "add", name, f"{self.c.root}/{name}")

    @property
    def present(self):
        """The hosts, some of which may be suffering a short fault."""
        return [i for i in self.hosts if i not in self.absent]

    @property
    def first(self):
        """The host on which the checks run their commands."""
        return self.present[0]

    def log(self, text):
        print(f"    {time.strftime('%T', time.gmtime())} {text}\n", end="", flush=True)

    def rows(self, kind):
        listed = list_directly(self.c.node(self.first), kind) or self.c.kedge(self.first, kind, "ls")
        return next(value for value in listed.values() if isinstance(value, list))

    def erase(self, i, keeps_pool):
        """The dead node becomes a blank machine."""
        for ledger in list(self.ledgers.values()):
            ledger.read()
        node = self.c.node(i)
        if keeps_pool:
            self.inherited |= set(pathlib.Path(node.dir, "pools", POOL, "volumes").glob("[0-9a-f]*"))
            harness.unmount(f"{node.dir}/pools/{POOL}")
        harness.remove_mounts(node.dir + "/")
        for suffix in [".img"] if keeps_pool else IMAGES:
            os.unlink(os.path.realpath(node.dir + suffix))
        subprocess.run(["find", node.dir, "-mindepth", "1", "-delete"], check=True)
        node.kedged = None
        self.c.own_disk(i, "4G", self.filesystem)

    def power_off(self, i, is_crash=True):
        (self.c.power_cut if self.filesystem == "ext4" and i in self.hosts else self.c.kill_node)(i)
        self.crashes += [time.time()] * is_crash
        pathlib.Path(self.c.node(i).dir, "run/guard.page").resolve().unlink(missing_ok=True)
        for name in set(self.interfaces(i)) - {"lo", "eth0"}:  # they would not survive a reboot
            subprocess.run(self.c.node(i).inside(["ip", "link", "del", name]), check=False, capture_output=True)

    def lose(self, i):
        self.log(f"ABSENT n{i} loses power")
        self.absent.add(i)
        self.power_off(i)

    def shut_down(self, i):
        """As the package's units do it."""
        self.log(f"ABSENT n{i} shuts down")
        self.absent.add(i)
        self.drains["shutdown", f"n{i}"] = math.inf
        done = self.c.command(i, "node", "drain", "--force", "--deadline", "120s", timeout=self.DRAIN_S)
        self.log(" ".join((done.stdout + done.stderr).split()))
        for program in "kedged", "kedge-vol":
            pid = self.c.signal(i, program, signal.SIGTERM)
            self.c.wait_for(lambda pid=pid: processes.has_ended(pid), harness.COMMAND_S, f"{program} exits")
        self.power_off(i, is_crash=False)
        self.drains["shutdown", f"n{i}"] = time.monotonic()

    def bring_back(self, i):
        self.log(f"BACK n{i}")
        self.c.start(i)
        self.c.node(i).wait_listening()
        self.absent.discard(i)

    def interfaces(self, i):
        shown = subprocess.check_output(self.c.node(i).inside(["ip", "-j", "link"]))
        return [link["ifname"] for link in json.loads(shown)]

    def await_none(self, find, what, seconds=SETTLE_S):
        next_report = time.monotonic() + REPORT_S

        def is_none():
            nonlocal next_report
            found = "\n      ".join(find())
            if found and time.monotonic() >= next_report:
                self.log(f"waiting until {what}: {found}")
                next_report += REPORT_S
            return disks.Degraded(found) if found else True

        self.c.wait_within(is_none, seconds, what, poll=0.3)

    # --- after healing, as far as the absent members allow ---

    def settle(self):
        self.await_none(self.unsettled, "the site settles")
        self.await_none(self.outdated_alerts, "all alerts are current", 2 * SETTLE_S)
        self.c.witness.check()
        assert not self.c.grave_faults(), self.c.grave_faults()

    def follow_remedy(self, alert):
        """Only for the alerts that truthfully report what the test has done."""
        if alert["code"] == "vm-restarting":  # three faults within ten minutes
            self.c.command(self.first, "vm", "restart", alert["object"])
        elif alert["code"] == "node-drained":  # an undrain has met a fault
            self.c.command(alert["object"], "node", "undrain")
        elif alert["code"] in ("node-flapping", "node-intermittent", "node-link-bad", "node-set-aside"):
            self.c.command(self.first, "node", "take-back", alert["object"])
        elif alert["code"] == "job-failed" and JOB_REFUSALS.search(alert["text"]):
            self.c.command(self.first, "job", "cancel", alert["object"])
        elif alert["code"] == "snapshots-orphaned":
            self.c.command(self.first, "backup", "rm", alert["object"], "--target", "builtin", "--yes")
        elif alert["code"] == "pool-unused-files":
            self.clear_inherited()

    def clear_inherited(self):
        """Imports what has not returned by itself, and removes what cannot be imported."""
        for node in map(self.c.node, self.present):
            own = {path for path in self.inherited if path.is_relative_to(node.dir)}
            if own and own & self.unused(node):
                done = self.c.command(self.first, "pool", "import", POOL, "--node", node.name, "--yes", check=False)
                self.log(f"import on {node.name}: {done.stdout} {done.stderr}")
                self.discard_kept(node, set(re.findall(r"volume (\S+) gets .* is kept", done.stdout)))
                for path in () if done.stdout.startswith("volume ") else own & self.unused(node):
                    shutil.rmtree(path)

    def discard_kept(self, node, imported):
        """V71 has no record of a replica that was about to be erased, so its import keeps it."""
        if imported:
            kept = {v["name"] for v in self.rows("volume") if any(replica["kept"] for replica in v["replicas"])}
            assert kept <= imported, kept
            self.c.command(self.first, "node", "discard-kept", node.name, "--accept-data-loss")

    def unused(self, node):
        pool = next(row for row in self.c.kedge(self.first, "pool", "show", POOL)["pools"] if row["node"] == node.name)
        return {pathlib.Path(node.dir, "pools", POOL, "volumes", row["id"]) for row in pool["unused"]}

    def has_crashed_alone(self, volume):
        """The limit of P9: a finding is true only in the first resync after a crash."""
        row = self.c.kedge(self.first, "volume", "show", volume)["volume"]
        found = seconds_of(row["unverified_at"])
        crashed = max((at for at in self.crashes if at < found), default=0)
        events = self.c.kedge(self.first, "events", "volume/" + volume, "--limit", "1000")["events"]
        return not any(crashed + COMMIT_S < seconds_of(e["time"]) < found
                       for e in events if re.fullmatch(r"all \d replicas are in sync", e["text"]))

    def reports_absence(self, alert):
        if alert["code"] in {*ABSENCE_ALERTS, "ca-rotation-incomplete"}:
            return alert["object"] in {f"n{i}" for i in self.absent}
        return alert["code"] in ALERTS_OF_ONE_NODE and len(self.present) == 1 and alert["severity"] == "warning"

    def is_at_rest(self, volume):
        if len(self.present) == len(self.hosts):
            return is_at_rest(volume)
        here = [(r["state"], r["pool"]) for r in volume["replicas"] if r["node"] == f"n{self.first}"]
        if not here:
            return awaits_erasure(volume)
        return not volume["grow_to"] and not volume["filling"] and here == [("in-sync", volume["pool"])]

    def unsettled(self):
        status, vms = self.c.status(self.first), self.rows("vm")
        for alert in status["alerts"]:
            if alert["code"] == "volume-unverified" and self.has_crashed_alone(alert["object"]):
                continue
            if self.reports_absence(alert):
                continue
            yield f"alert {alert['code']}: {alert['text']}"
            self.follow_remedy(alert)
        claims = ("No node", "Only node") if self.absent else "Any one node may fail."
        if not (status["may_fail"] or "").startswith(claims):
            yield str(status["may_fail"])
        yield from (f"node {row['name']} is {row['state']}" for row in status["nodes"]
                    if (row["state"] == "up") == (self.c.node(row["name"]).number in self.absent))
        yield from (f"{node.name} knows no member's key yet" for node in self.c.nodes  # P6 assumes that it does
                    if node.number not in self.absent and not os.path.exists(node.dir + "/pki/trust"))
        for vm in vms:
            if vm["state"] != vm["want"] or vm["deleting"]:
                yield f"vm {vm['name']} is {vm['state']}: {vm['reason']}"
            if vm["migration"] and vm["migration"]["state"] not in ("done", "failed"):
                yield f"vm {vm['name']} is migrating: {vm['migration']}"
        yield from self.wrong_qemus(vms)
        yield from (f"job {job}" for job in self.rows("job") if job["state"] in ("pending", "running"))
        yield from (f"volume {volume}" for volume in self.rows("volume") if not self.is_at_rest(volume))
        if not self.absent and self.c.kedge(self.first, "cert", "ls")["ca"]["rotation"] not in (None, "complete"):
            yield "the CA is being rotated"

    def outdated_alerts(self):
        """Of a settled site. Receivers and metrics get the recorded alerts, with the texts of the status."""
        status, absent = self.c.status(self.first), {f"n{i}" for i in self.absent}
        recorded = set(RECORDED.findall(self.c.command(self.first, "metrics").stdout))
        shown = {(alert["code"], alert["severity"], alert["object"]) for alert in status["alerts"]}
        yield from (f"alert {alert} is only recorded" for alert in recorded - shown)
        yield from (f"alert {alert} is not recorded" for alert in shown - recorded)
        for alert in status["alerts"]:
            if alert["code"] == "volume-unverified":  # it reports a past crash, which unsettled() has checked
                continue
            if not absent:
                yield f"the site is whole, but {alert}"
            if set(re.findall(r"\bn\d\b", alert["text"])) - absent:
                yield f"{alert} names a node that is well"
            if alert["code"] not in ABSENCE_ALERTS and alert.get("caused_by", {}).get("object") not in absent:
                yield f"{alert} is not shown as a consequence of the absence"

    @contextlib.contextmanager
    def keeps_promise(self):
        """A settled, complete site never says no, and says yes again after it has rehearsed everything."""
        refusals, is_over = set(), threading.Event()

        def watch():
            while not self.absent and not is_over.wait(0.2):
                status = self.c.status(self.first)
                refusals.update([status["may_fail"]] * (status["failover"] == "no"))

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            watcher = pool.submit(watch)
            try:
                yield
                answer = json.loads(self.c.command(self.first, "rehearsal", "run", "--json", timeout=SETTLE_S,
                                                   check=not self.absent).stdout)
            finally:
                is_over.set()
            watcher.result()
        assert not refusals and (self.absent or answer["failover"] == "yes"), (refusals, answer)

    def wrong_qemus(self, vms):
        """Paused and prepared ones count too."""
        wanted = collections.Counter((vm["name"], vm["node"]) for vm in vms if vm["want"] == "running")
        found = collections.Counter((p.guest, node.name) for p in processes.below(self.c.root) if p.guest
                                    for node in self.c.nodes if p.is_below(node.dir))
        yield from (f"vm {vm} has an abandoned QEMU on {node}" for vm, node in found - wanted)
        yield from (f"vm {vm} has no QEMU on {node}" for vm, node in wanted - found)

    def check_data(self):
        """Every running guest writes, and every replica has all that was acknowledged. Returns how much that is."""
        vms = {vm["name"]: vm for vm in self.rows("vm")}
        for ledger in self.ledgers.values():
            assert not ledger.must_exist or set(ledger.names) & set(vms), f"vm {ledger.names} has vanished"
        before = {name: self.ledgers[name].read() for name in vms if name in self.ledgers}
        self.await_writes([name for name in before if vms[name]["want"] == "running"])
        self.await_none(lambda: self.lost_writes(before), "all acknowledged writes are there", 10)  # a read may be torn
        return sum(map(len, before.values()))

    def await_writes(self, vms):
        before = {name: self.ledgers[name].read() for name in vms}
        self.await_none(lambda: (name for name in vms if self.ledgers[name].read() == before[name]), "all guests write")

    def lost_writes(self, acknowledged):
        volumes = {volume["name"]: volume for volume in self.rows("volume")}
        for vm, writes in acknowledged.items():
            volume = volumes[vm + ".root"]
            pool = "" if volume["pool"] != POOL else "pools/" + POOL
            for replica in (r for r in volume["replicas"] if self.c.node(r["node"]).number in self.present):
                path = os.path.join(self.c.node(replica["node"]).dir, pool, "volumes", volume["id"], "data")
                try:
                    disks.guest_log.check(disks.guest_log.log_on(path), [disks.guest_log.Told(*t) for t in writes])
                except disks.guest_log.LogError as e:
                    yield f"vm {vm} on {replica['node']}: {e}"

    # --- after deleting everything ---

    def delete_remaining(self):
        commands = [(kind, "rm", row["name"]) for kind in ("vm-set", "vm", "volume", "image")
                    for row in self.rows(kind)]
        commands += [("backup", "rm", row["repository"], "--target", row["target"]) for row in self.rows("backup")]
        for command in commands:
            yield f"{command}: {self.c.command(self.first, *command, '--yes', check=False).stderr}"

    def inventory(self):
        found = collections.Counter()
        for node in self.c.nodes:
            for path in pathlib.Path(node.dir).rglob("*"):
                name = str(path.relative_to(node.dir))
                if not PERMANENT.match(name) and (path.is_symlink() or not path.is_dir() or re.search(r"\d", name)):
                    found[f"{node.name}: file {name}"] += 1
            found.update(f"{node.name}: interface {name}" for name in self.interfaces(node.number))
            for p in processes.below(node.dir):
                found[f"{node.name}: process {p.program}"] += 1
                found.update(f"{node.name}: {p.program} has {name} open" for name in descriptors(p.pid, node))
        return found

    def check_empty(self):
        for _ in range(2):  # settling may import a deleted volume from an inherited pool
            self.await_none(self.delete_remaining, "everything is deleted")
            self.settle()
        self.await_none(lambda: (f"{what} ({n})" for what, n in (self.inventory() - self.when_new).items()),
                        "nothing is left", 60)


def list_directly(node, kind):
    """What `kedge KIND ls` prints, without its process. None after an error, which is left to that command."""
    if kind not in ("vm", "volume", "job"):
        return None
    with contextlib.suppress(OSError, IndexError, struct.error), socket.socket(socket.AF_UNIX) as s:
        s.settimeout(2)
        s.connect(node.dir + "/run/ctl.sock")
        s.sendall(rpc.pack([0, 1, kind + ".list", [{}]]))
        with s.makefile("rb") as replies:
            return rpc.unpack(replies.read)[3]
    return None


def add_data_disk(node):
    """A second SSD, for the images of the node's pools."""
    disk = model_disks.Disk(node.dir + ".data-ssd", node.dir + ".data", 32 * reference_site.GIB, model_disks.SSD)
    for suffix in IMAGES:
        os.symlink(f"{disk.path}/disk{suffix}", node.dir + suffix)
    return disk


def add_pool(node):
    image, path = node.dir + ".pool", pathlib.Path(node.dir, "pools", POOL)
    path.mkdir(parents=True)
    if not os.path.exists(image):
        subprocess.run(["truncate", "-s", "2G", image], check=True)
        subprocess.run(["mkfs.ext4", "-q", image], check=True)
    subprocess.run(["mount", "-o", "loop", image, path], check=True)
    (path / "volumes").mkdir(0o700, exist_ok=True)
    (path / "kedge-pool").write_text(POOL + "\n")


def awaits_erasure(volume):
    """It is deleted, and some node still has its files."""
    return {r["state"] for r in volume["replicas"]} == {"leaving"}


def is_at_rest(volume):
    replicas = volume["replicas"]
    return (not volume["grow_to"] and not volume["filling"] and not volume["problem"]
            and [(r["state"], r["pool"]) for r in replicas] == [("in-sync", volume["pool"])] * volume["replicas_wanted"]
            and set(volume["nodes_wanted"]) <= {r["node"] for r in replicas})


def descriptors(pid, node):
    listeners = {}
    with contextlib.suppress(OSError):
        rows = map(str.split, pathlib.Path(f"/proc/{pid}/net/unix").read_text().splitlines())
        listeners = {f"socket:[{row[6]}]": row[7] for row in rows if row[3] == LISTENING and row[7:]}
    for link in glob.glob(f"/proc/{pid}/fd/*"):
        with contextlib.suppress(OSError):
            name = os.readlink(link)
            name = listeners.get(name, name).removeprefix(node.dir + "/")
            if not PERMANENT.match(name) or name.endswith("(deleted)"):
                yield re.sub(r":\[\d+\]$|(?<=^/dev/shm/).*", "", name)
