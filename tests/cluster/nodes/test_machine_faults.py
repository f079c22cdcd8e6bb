#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Faults of a member's machine that stop nothing yet: its clock, its inodes, and the memory of other programs."""
import datetime
import json
import os
import pathlib
import subprocess
import time
import unittest
import uuid
from typing import Any
from unittest import mock

import harness
import stand_ins
from witnessed import WITNESS, Witnessed

DAY = 86400
WRONG, UNSYNCHRONIZED = "node-clock-wrong", "node-clock-unsynchronized"
ANY_NODE = "Any one node may fail."
# Preloaded. The size of the file CLOCK_BEHIND is an offset in seconds. The file CLOCK_FREE stands for no NTP.
CLOCK = """#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timex.h>
#include <time.h>
#include <unistd.h>
#ifdef BEHIND /* the file, for libvirt and QEMU too, which call these and get no environment */
#include <sys/time.h>
int gettimeofday(struct timeval *ret, void *zone)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    *ret = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
    return 0;
}
time_t time(time_t *ret)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return ret ? *ret = now.tv_sec : now.tv_sec;
}
#else
#define BEHIND getenv("CLOCK_BEHIND")
#endif
int clock_gettime(clockid_t clock, struct timespec *ret)
{
    long rc = syscall(SYS_clock_gettime, clock, ret);
    struct stat st;
    if (clock == CLOCK_REALTIME && stat(BEHIND, &st) == 0)
        ret->tv_sec -= st.st_size;
    return (int)rc;
}
int adjtimex(struct timex *t)
{
    if (getenv("CLOCK_SANDBOXED"))
        return -1;
    return access(getenv("CLOCK_FREE"), F_OK) == 0 ? TIME_ERROR : TIME_OK;
}
"""


def alerts(c: harness.Cluster, *codes: str, i: int = 1) -> dict[tuple[str, str], str]:
    return {(a["code"], a["object"]): a["text"] for a in c.status(i)["alerts"] if a["code"] in codes}


class WithClocks(harness.Cluster):
    environment = {"KEDGE_LASTING_SEC": "2"}

    def start(self, i: int) -> None:
        library, node = self.root + "/clock.so", self.node(i)
        if not os.path.exists(library):
            subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-xc", "-"], input=CLOCK, text=True, check=True)
        with mock.patch.dict(os.environ, LD_PRELOAD=library, CLOCK_BEHIND=node.dir + ".behind",
                             CLOCK_FREE=node.dir + ".free", **self.environment):
            super().start(i)

    def set_clock(self, i: int, behind: int = 0, has_ntp: bool = True) -> None:
        free = pathlib.Path(self.node(i).dir + ".free")
        if has_ntp:
            free.unlink(missing_ok=True)
        else:
            free.touch()
        with open(self.node(i).dir + ".behind", "ab") as f:
            f.truncate(behind)

    def seconds_behind(self) -> float:
        """Of the cluster's time, by the event of a new token."""
        self.token(1)
        stamp = self.kedge(1, "events", "--limit", "1")["events"][-1]["time"]
        return time.time() - datetime.datetime.fromisoformat(stamp).timestamp()

    def wait_clock_alerts(self, *expected: tuple[str, str]) -> dict[tuple[str, str], str]:
        def check() -> list[dict[tuple[str, str], str]]:
            found = alerts(self, WRONG, UNSYNCHRONIZED)
            return [found] if set(found) == set(expected) else []
        return dict(self.wait_for(check, 20, f"the clock alerts are {expected}", poll=0.2)[0])


class ClocksWithWitness(WithClocks, Witnessed):
    pass


class ClocksAlone(WithClocks, harness.NoGuests):
    pass


class Clocks(unittest.TestCase):
    def test_the_alert_names_the_member(self) -> None:
        c = self.enterContext(ClocksWithWitness("clocks"))
        leader = c.wait_for(lambda: c.leader_of((1, 2)), 30, "a node leads")
        follower = 3 - leader
        for i in follower, WITNESS, leader:
            c.set_clock(i, behind=265 * DAY)
            self.assertEqual(list(c.wait_clock_alerts((WRONG, f"n{i}")).values()),
                             [f"node n{i}: its clock is 265 days behind that of the cluster"])
            c.set_clock(i)
            c.wait_clock_alerts()

        c.set_clock(WITNESS, has_ntp=False)
        c.wait_clock_alerts((UNSYNCHRONIZED, "n3"))
        for i in leader, WITNESS:  # a majority that has fallen back does not outvote the log
            c.set_clock(i, behind=3 * 3600, has_ntp=False)
        expected = {(WRONG, f"n{i}"): f"node n{i}: its clock is 3 hours behind that of the cluster"
                    for i in (leader, WITNESS)}
        c.wait_for(lambda: alerts(c, WRONG, UNSYNCHRONIZED) == expected, 20, "the majority is blamed", poll=0.2)

        c.set_clock(follower, behind=3 * 3600)
        c.wait_for(lambda: c.seconds_behind() > 3600, 20, "the cluster's time follows all clocks", poll=0.5)
        c.wait_clock_alerts(*((UNSYNCHRONIZED, f"n{i}") for i in (leader, WITNESS)))
        c.set_clock(follower)  # nor does a wrong majority outvote a synchronized clock
        expected = {(WRONG, f"n{i}"): f"node n{i}: its clock is 3 hours behind that of n{follower}"
                    for i in (leader, WITNESS)}
        c.wait_for(lambda: alerts(c, WRONG, UNSYNCHRONIZED) == expected, 20, "the majority is blamed", poll=0.2)

    def test_an_only_voter_does_not_set_the_time_back(self) -> None:
        c = self.enterContext(ClocksWithWitness("only-voter"))
        c.apply(1, "kind: placement-policy\nname: default\nvote-handover-after: 5s\n")
        c.kill_node(2)
        c.wait_for(lambda: c.status(1)["only_voter"] == "n1", 60, "n1 has all votes")
        blamed = {(WRONG, "n1"): "node n1: its clock is 3 hours behind that of the cluster"}
        c.set_clock(1, behind=3 * 3600)  # even with NTP
        c.wait_for(lambda: alerts(c, WRONG) == blamed, 20, "the witness's clock still counts", poll=0.2)
        c.kill_node(WITNESS)
        c.kill_node(1)
        c.set_clock(1, behind=3 * 3600, has_ntp=False)
        c.start(1)
        c.wait_for(lambda: alerts(c, WRONG) == blamed, 20, "the time continues from the log", poll=0.2)

    def test_a_single_node_without_ntp_has_a_grace_period(self) -> None:
        c = self.enterContext(ClocksAlone(1, name="clock"))
        c.set_clock(1, has_ntp=False)
        c.wait_clock_alerts((UNSYNCHRONIZED, "n1"))
        c.kill_node(1)
        c.environment = {}
        c.start(1)
        c.wait_formed()
        c.holds_for(lambda: not alerts(c, WRONG, UNSYNCHRONIZED), 3.5, "the usual grace period is long")

    def test_a_sandboxed_node_reads_the_mark_of_timesyncd(self) -> None:
        c = self.enterContext(ClocksAlone(1, name="timesyncd"))
        node, run = c.node(1), pathlib.Path(c.root, "run")
        mark = run / "systemd/timesync/synchronized"
        run.mkdir()
        c.kill_node(1)
        c.environment = {"KEDGE_LASTING_SEC": "0", "CLOCK_SANDBOXED": "1"}
        mounted = ["unshare", "--mount", "sh", "-c", f'mount --bind {run} /run && exec "$@"', "-"]
        with mock.patch.object(node, "inside", mounted.__add__):
            c.start(1)
        c.wait_formed()
        c.holds_for(lambda: not alerts(c, UNSYNCHRONIZED), 1.5, "nothing is known without timesyncd")
        mark.parent.mkdir(parents=True)
        c.wait_clock_alerts((UNSYNCHRONIZED, "n1"))
        mark.touch()
        c.wait_clock_alerts()
        os.utime(mark, (time.time() - DAY,) * 2)
        c.wait_clock_alerts((UNSYNCHRONIZED, "n1"))


class FewInodes(Witnessed):
    """Each data directory is a file system of its own."""

    def form(self) -> None:
        for node in self.nodes:
            os.makedirs(node.dir, exist_ok=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "nr_inodes=400,mode=700", "none", node.dir], check=True)
        super().form()

    def use_up_inodes(self, i: int) -> list[pathlib.Path]:
        files = []
        while os.statvfs(self.node(i).dir).f_ffree:
            files.append(pathlib.Path(self.node(i).dir, f"filler-{uuid.uuid4()}"))
            files[-1].touch()
        return files


class Inodes(unittest.TestCase):
    def test_voters_without_inodes_are_reported_and_vote(self) -> None:
        c = self.enterContext(FewInodes("inodes"))
        leader = c.wait_for(lambda: c.leader_of((1, 2)), 30, "a node leads")
        survivor = 3 - leader
        self.assertEqual(alerts(c, "disk-space-low"), {})
        fillers = c.use_up_inodes(survivor) + c.use_up_inodes(WITNESS)
        c.kill_node(leader)
        c.wait_for(lambda: c.status(survivor)["quorum"] and c.token(survivor), 20, "the others elect a leader")
        self.assertEqual([c.node(i).kedged.poll() for i in (survivor, WITNESS)], [None, None])
        expected = {("disk-space-low", f"n{i}"): f"node n{i}: the file system of its data directory has almost no free "
                    "inodes, so new files may fail" for i in (survivor, WITNESS)}
        c.wait_for(lambda: alerts(c, "disk-space-low", i=survivor) == expected, 20, "both are named", poll=0.2)

        fillers += c.use_up_inodes(WITNESS)
        c.kill_node(WITNESS)
        c.wait_for(lambda: not c.status(survivor, stale=True)["quorum"], 20, "the quorum is lost")
        c.start(WITNESS)
        c.wait_for(lambda: c.status(survivor)["quorum"] and c.token(survivor), 20, "the witness restarts and votes")
        for filler in fillers:
            filler.unlink()
        c.wait_for(lambda: not alerts(c, "disk-space-low", i=survivor), 20, "the alerts end", poll=0.2)


class OwnMemory(stand_ins.Cluster):
    """Each node has its own /proc/meminfo."""

    def start(self, i: int) -> None:
        node = self.node(i)
        self.set_available(i, None)
        mounted = ["unshare", "--mount", "sh", "-c", f'mount --bind {node.dir}.meminfo /proc/meminfo && exec "$@"', "-"]
        with mock.patch.dict(os.environ, KEDGE_LASTING_SEC="1"), mock.patch.object(node, "inside", mounted.__add__):
            super().start(i)

    def set_available(self, i: int, kib: int | None) -> None:
        total = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGESIZE") >> 10
        with open(os.open(self.node(i).dir + ".meminfo", os.O_WRONLY | os.O_CREAT), "w") as f:
            f.write(f"MemTotal: {total:16} kB\nMemAvailable: {total if kib is None else kib:16} kB\n")

    def row(self, i: int) -> dict[str, Any]:
        return dict(next(n for n in self.status(1)["nodes"] if n["name"] == f"n{i}"))


class Memory(unittest.TestCase):
    slow = True

    def test_other_programs_end_the_promise_but_not_the_failover(self) -> None:
        c = self.enterContext(OwnMemory(3, name="memory"))
        root = stand_ins.disk("root", replicas=2, nodes=["n2", "n3"])
        c.wait_for(lambda: c.apply(1, json.dumps(stand_ins.vm("db", memory="256MiB", disks=[root]))), 30, "db exists")
        c.wait_for(lambda: c.vm(1, "db")["state"] == "running" and c.status(1)["may_fail"] == ANY_NODE, 60,
                   "db can fail over", poll=0.2)
        owner = c.node(c.vm(1, "db")["node"]).number
        standby = 5 - owner
        free = c.row(standby)["memory_free_bytes"]

        c.set_available(standby, 10 << 10)
        c.holds_for(lambda: c.row(standby)["memory_free_bytes"] == free, 5, "a short peak changes nothing")
        c.wait_for(lambda: c.row(standby)["memory_free_bytes"] == 0, 20, "no memory is free", poll=0.2)
        self.assertGreater(c.row(standby)["memory_foreign_bytes"], free)
        c.wait_for(lambda: not c.status(1)["survives_node_failure"], 10, "the promise is withdrawn", poll=0.2)
        self.assertIn(f"n{standby}", c.status(1)["may_fail"])

        c.kill_node(owner)
        c.wait_for(lambda: (c.vm(1, "db")["node"], c.vm(1, "db")["state"]) == (f"n{standby}", "running"), 30,
                   "db fails over all the same", poll=0.2)
        code = "memory-overcommitted"
        self.assertIn("because of other programs", alerts(c, code)[code, f"n{standby}"])
        c.set_available(standby, None)
        c.wait_for(lambda: not alerts(c, code), 10, "the alert ends", poll=0.2)
        c.witness.check()


if __name__ == "__main__":
    harness.main()
