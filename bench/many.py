#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Eight nodes with a thousand VMs, beside the same nodes with ten: how long each command takes through a leader and a
follower, how long it takes until a dead node's VMs run elsewhere, and what the agents need while nothing happens. Real
agents; guests are small programs in QEMU's place (bench/many/).

usage: bench/many.py [--nodes N] [--vms N] [--disks] [--compare ROUNDS]"""
import argparse
import contextlib
import os
import pathlib
import resource
import shutil
import statistics
import sys
import tempfile
import time

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(ROOT, "tests", "cluster"))
sys.path.insert(0, os.path.join(ROOT, "bench", "lib"))
import missing  # noqa: E402

FROM = missing.BUILD
PLACES = {"bench_hypervisor.so": "kedge-hypervisor.so", "bench_guest": "qemu-stand-in"}
IDLE_S, SETTLE_S, WAIT_S = 10, 3, 120
AT_ONCE = 250
COMMANDS = ("status", "vm ls", "vm show vm0001", "events", "node ls", "node show n1", "network ls", "volume ls", "image ls",
            "get vm")
PLACES_MAX = 256  # VMs of a node
TICK = os.sysconf("SC_CLK_TCK")


def programs(build=FROM):
    """A folder like a build, with the small programs in the place of the large ones."""
    folder = tempfile.mkdtemp(prefix="kedge-many-")
    for name in ("kedged", "kedge", "kedge-guard", "kedge-vol", "kedge-firewall", *PLACES):
        shutil.copy(os.path.join(build, name), os.path.join(folder, PLACES.get(name, name)))
    return folder


missing.require(FROM + "/bench_guest")
BUILD = programs()
os.environ["KEDGE_BUILD"] = BUILD
os.environ["LD_PRELOAD"] = os.path.join(FROM, "bench_machine.so")
import harness  # noqa: E402
import previous  # noqa: E402
import processes  # noqa: E402
import stand_ins  # noqa: E402

if harness.IS_SMOKE:
    IDLE_S = SETTLE_S = 1


class Cluster(harness.Cluster):
    def is_formed(self, i=1):
        """Not all of so many are voters."""
        status = self.status(i)
        return status["quorum"] and sum(n["state"] == "up" for n in status["nodes"]) == self.size


def text(first, n, extra):
    return "".join("---\nkind: vm\nname: vm%04d\nmemory: 32MiB\nnetworks: []\nboot: {kernel: %s}\ndescription: %s\n%s"
                   % (i, harness.GUEST + "/vmlinuz", "shop %d, " % i + "x" * 60, extra) for i in range(first, first + n))


def running(cluster):
    """The names of the guests that run, by node."""
    ret = {n.name: set() for n in cluster.nodes}
    for p in processes.below(cluster.root):
        node = next((n for n in cluster.nodes if p.is_below(n.dir)), None)
        if p.guest and not p.is_prepared(node.dir):
            ret[node.name].add(p.guest)
    return ret


def count(found):
    return sum(len(names) for names in found.values())


def agents(cluster):
    """Resident memory in MiB and CPU time in seconds of each agent."""
    ret = []
    for node in cluster.nodes:
        pid = node.kedged.pid
        with open("/proc/%d/status" % pid, encoding="ascii") as f:
            rss = next(int(line.split()[1]) / 1024 for line in f if line.startswith("VmRSS"))
        with open("/proc/%d/stat" % pid, encoding="ascii") as f:
            fields = f.read().rpartition(")")[2].split()
        ret.append((rss, (int(fields[11]) + int(fields[12])) / TICK))
    return ret


def show_idle(cluster):
    before = agents(cluster)
    time.sleep(IDLE_S)
    after = agents(cluster)
    loads = [100 * (b[1] - a[1]) / IDLE_S for a, b in zip(before, after)]
    print("  idle: %.0f MiB each, CPU %.1f %% median, %.1f %% at most" % (
        statistics.median(a[0] for a in after), statistics.median(loads), max(loads)), flush=True)


def show_commands(cluster):
    """On every node. One that does not answer ends the run."""
    leader = cluster.leader()
    for args in COMMANDS:
        times = {}
        for node in cluster.nodes:
            began = time.monotonic()
            cluster.kedge(node.number, *args.split())
            times[node.number] = 1000 * (time.monotonic() - began)
        print("  kedge %-16s %5.0f ms at the leader, %5.0f ms at the slowest of the others"
              % (args, times.pop(leader), max(times.values())), flush=True)


def show_death(cluster, n):
    """A node with VMs dies, if possible not the leader. Those that the others have no place for wait."""
    n = min(n, PLACES_MAX * (cluster.size - 1))
    leader = cluster.leader()
    dead = next(node for node in sorted(cluster.nodes, key=lambda x: x.number == leader) if running(cluster)[node.name])
    lost = running(cluster)[dead.name]
    began = time.monotonic()
    cluster.kill_node(dead.number)
    first = None
    while True:
        found = running(cluster)
        if first is None and any(names & lost for name, names in found.items() if name != dead.name):
            first = time.monotonic() - began
        if count(found) >= n:
            break
        if time.monotonic() - began > WAIT_S:
            raise AssertionError("not all run again: %d" % count(found))
        time.sleep(0.05)
    print("  a node with %d VMs dies: the first runs elsewhere after %.2f s, all that have a place after %.2f s"
          % (len(lost), first, time.monotonic() - began), flush=True)


@contextlib.contextmanager
def filled(nodes, n, extra, say):
    say("%d nodes, %d VMs" % (nodes, n), flush=True)
    with Cluster(nodes, name="many") as cluster:
        cluster.witness.stop()
        cluster.wait_for(lambda: all(node["accel"] for node in cluster.status(1)["nodes"]), 60, "all can run guests")
        cluster.wait_for(cluster.has_room, 60, "all have reported their disks")
        began = time.monotonic()
        for first in range(1, n + 1, AT_ONCE):
            cluster.apply(cluster.leader(), text(first, min(AT_ONCE, n + 1 - first), extra))
        applied = time.monotonic() - began
        cluster.wait_for(lambda: count(running(cluster)) == n, WAIT_S, "all run", poll=0.2)
        say("  applied in %.1f s, all run after %.1f s, at most %d on a node"
            % (applied, time.monotonic() - began, max(len(names) for names in running(cluster).values())), flush=True)
        cluster.wait_for(lambda: not any(v["problem"] for v in cluster.kedge(1, "volume", "ls")["volumes"]), WAIT_S,
                         "all replicas are in sync", poll=0.2)
        time.sleep(SETTLE_S)
        yield cluster


def request_seconds(node):
    """The CPU time of the node's service loop, and of all commands that have ended."""
    threads = pathlib.Path("/proc/%d/task" % node.kedged.pid).iterdir()
    service = next(t for t in sorted(threads, key=lambda t: int(t.name)) if (t / "comm").read_bytes() == b"service\n")
    commands = resource.getrusage(resource.RUSAGE_CHILDREN)
    return int((service / "schedstat").read_bytes().split()[0]) / 1e9 + commands.ru_utime + commands.ru_stime


def time_status(cluster, leader, *flags):
    """The median time and the mean CPU time, in ms."""
    before, times = request_seconds(cluster.node(leader)), []
    for _ in range(15):
        began = time.monotonic()
        cluster.command(leader, "status", *flags)
        times.append(1000 * (time.monotonic() - began))
    return statistics.median(times), 1000 * (request_seconds(cluster.node(leader)) - before) / len(times)


def has_rehearsed(cluster):
    """The nodes are not idle before. A release without rehearsals refuses the request."""
    result = stand_ins.call(cluster.node(1), "rehearsal.list")
    return result is None or result["complete"]


def compare(nodes, n, extra, rounds):
    def one_round():
        with tempfile.TemporaryDirectory(prefix="kedge-many-") as folder:
            os.replace(programs(FROM if harness.BUILD == BUILD else harness.BUILD), folder)
            with previous.using(folder), filled(nodes, n, extra, lambda *_, **__: None) as cluster:
                cluster.wait_for(lambda: has_rehearsed(cluster), 3 * WAIT_S, "all VMs are rehearsed", poll=2)
                leader = cluster.leader()
                before = agents(cluster)[leader - 1]
                time.sleep(IDLE_S)
                idle = agents(cluster)[leader - 1]
                return (idle[0], 100 * (idle[1] - before[1]) / IDLE_S, *time_status(cluster, leader),
                        time_status(cluster, leader, "--json")[1])

    now, earlier = previous.in_turn(rounds, one_round)
    previous.heading("the leader, min/median/max")
    for i, what in enumerate(("MiB of memory", "% of a core while idle", "ms for kedge status",
                              "  of CPU, service loop and CLI", "  the same with --json")):
        previous.row(what, [r[i] for r in now], [r[i] for r in earlier], "%.1f")


def measure(nodes, n, extra):
    with filled(nodes, n, extra, print) as cluster:
        show_idle(cluster)
        show_commands(cluster)
        show_death(cluster, n)


def main():
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--nodes", type=int, default=8, metavar="N")
    p.add_argument("--vms", type=int, default=1000, metavar="N")
    p.add_argument("--disks", action="store_true", help="each VM has a disk with two replicas")
    p.add_argument("--compare", type=int, metavar="ROUNDS", help="alternate with the previous release instead")
    args = p.parse_args()
    extra = "disks: [{name: root, size: 1MiB, replicas: 2}]\n" if args.disks else ""
    try:
        if args.compare:
            compare(args.nodes, args.vms, extra, args.compare)
            return
        for n in sorted({10, args.vms}):
            measure(args.nodes, n, extra)
    finally:
        harness.close_all()
        shutil.rmtree(BUILD)


if __name__ == "__main__":
    main()
