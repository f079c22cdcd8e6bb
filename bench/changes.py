#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Changes of the cluster's state in a second, beside etcd: three nodes of each on this machine and this disk, TLS on both,
clients of the leader that ask again as soon as they are answered. Ours change a VM, etcd's write a value of 64 bytes.

A ratio above 1 is in Kedge's favour."""
import contextlib
import os
import statistics
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import etcd  # noqa: E402
import measure  # noqa: E402
import previous  # noqa: E402

sys.path.insert(0, os.path.join(measure.ROOT, "tests", "cluster"))
import harness  # noqa: E402

CLIENTS = [1, 16, 256]
VM = "change"


class Kedge:
    def __init__(self, cluster):
        self.cluster = cluster
        self.cluster.apply(1, self.cluster.vm_yaml(VM, run=False))
        self.cert = self.cluster.root + "/bench.pem"
        self.cluster.command(1, "cert", "issue", "bench", "--role", "operator", "--output", self.cert)

    def changes(self, clients, seconds):
        leader = self.cluster.node(self.cluster.leader())
        done = subprocess.run([
            os.path.join(harness.BUILD, "bench_changes"), leader.listen, leader.dir + "/pki/ca.crt", self.cert, self.cert, VM,
            str(clients), str(seconds)], capture_output=True, text=True, check=False)
        if done.returncode:
            raise measure.Failed(done.stderr.strip())
        n, took, *_ = done.stdout.split()
        return int(n) / float(took)


def main():
    p = measure.parser(__doc__)
    args = measure.parse(p)
    etcd.fetch()
    report = {}
    with measure.Folder() as folder, contextlib.ExitStack() as stack:
        sides = {}
        for name, build in zip(("kedge", "previous"), previous.builds().values()):
            with previous.using(build):
                sides[name] = Kedge(stack.enter_context(harness.Cluster(name="changes")))
            sides[name].cluster.witness.stop()
        sides["etcd"] = etcd.Etcd(folder, harness.free_port(3))
        print("%-8s %9s %9s %9s   %-17s%s" % ("clients", *sides, "kedge / etcd", "previous / etcd"))
        for clients in CLIENTS:
            if args.only and args.only != str(clients):
                continue
            seconds = max(args.seconds, 1 + clients // 64)  # all must have connected well before the end
            seen = measure.in_turn(args.rounds, sides, lambda side: side.changes(clients, seconds))  # noqa: B023
            ratio = statistics.median(a / b for a, b in zip(seen["kedge"], seen["etcd"]))
            report[clients] = {**seen, "ratio": ratio}
            print("%-8d %9.0f %9.0f %9.0f   %-17s%s" % (
                clients, *map(statistics.median, seen.values()),
                *(measure.ratios(seen[side], seen["etcd"]) for side in ("kedge", "previous"))), flush=True)
    return measure.keep(args, report)


if __name__ == "__main__":
    measure.run(main)
