#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The life of the reference site: three administrators use all features at once on real QEMUs, while faults strike.

KEDGE_TEST_SEED chooses the operations and faults; their timing differs between runs. KEDGE_LIFE_OPERATIONS sets the
length of a run, and KEDGE_LIFE_ROUNDS the kinds of its rounds, as in `complete,node_lost`.
"""
import collections
import concurrent.futures
import os
import random
import threading
import time
import unittest

import harness
import life_faults
from life_absences import ABSENCES
from life_operations import OPERATIONS, Admin, NotNow, Refused, create
from life_site import SETTLE_S, Site, is_at_rest

ROUND = 50  # operations between two checks
FAULT_EVERY = 10  # operations, on average
DISTURBED = 6  # operations that meet a fault during an absence, or its beginning or end
TRIES_TO_SUCCEED = 10


def choose(generator, weights):
    return generator.choices(list(weights), list(weights.values()))[0]


class Life:
    def __init__(self, site):
        self.site, self.random = site, random.Random(harness.SEED)
        self.admins = [Admin(site, name, harness.SEED) for name in "abc"]
        self.tried, self.succeeded, self.faults = [], [], []
        self.unjudged = collections.Counter()  # refusals in the rounds that accept any reason
        self.engine_kills = []  # (node, time)
        self.until = 0  # the administrators stop after this many operations in all
        self.is_over = threading.Event()

    def work(self, admin):
        try:
            while len(self.tried) < self.until and not self.is_over.is_set():
                operation, changes = choose(admin.random, OPERATIONS), admin.changes
                try:
                    operation(admin)
                    self.succeeded.append(operation.__name__)
                except NotNow:
                    continue
                except Refused:
                    self.unjudged[operation.__name__] += not self.site.is_strict and admin.changes > changes
                    self.is_over.wait(0.5)  # or an outage would use up the round
                if admin.changes > changes:
                    self.tried.append(operation.__name__)
        finally:
            self.is_over.set()

    def strike(self, fault=None):
        fault, seconds = fault or choose(self.random, life_faults.FAULTS), self.random.choice([0.5, 2, 5, 7])
        with self.site.hardware:
            members = [i for i in (1, 2, 3) if i not in self.site.absent]
            anywhere, patience = (self.random.choice(members), None), self.random.choice([0, 5, 5])
            end = time.monotonic() + patience
            last = self.until - len(self.admins)  # leaves each of them an operation to meet the fault
            i, qemu = life_faults.await_start(
                self.site.c, lambda: time.monotonic() >= end or len(self.tried) >= last) or anywhere
            if fault is life_faults.engine_killed:
                if sum(node == i and end - at < 630 for node, at in self.engine_kills) >= 2:
                    return  # after a third crash in 10 minutes, the alert engine-unhealthy would outlast the round
                self.engine_kills.append((i, end))
            with fault(self.site, i, qemu):
                self.site.log(f"FAULT {fault.__name__} on n{i} for {seconds} s, QEMU {qemu}")
                time.sleep(seconds)
            for node in self.site.c.nodes:
                node.wait_listening()
        assert not self.site.c.grave_faults(), self.site.c.grave_faults()
        self.faults.append(fault.__name__)

    def operate(self, count, meanwhile=lambda: None):
        self.is_over.clear()
        with concurrent.futures.ThreadPoolExecutor(len(self.admins)) as pool:
            self.until = len(self.tried) + count
            workers = [pool.submit(self.work, admin) for admin in self.admins]
            try:
                meanwhile()
            except BaseException:
                self.is_over.set()
                raise
            for worker in workers:
                worker.result()

    def keep_striking(self):
        due = len(self.tried) + self.random.randrange(FAULT_EVERY)
        while not self.is_over.wait(0.1):
            if len(self.tried) >= due:
                self.strike()
                due = len(self.tried) + self.random.randrange(2 * FAULT_EVERY)

    def disturb(self, event):
        """A few operations meet @event. What it has left unfinished must not excuse a later refusal."""
        self.site.is_disturbed = True
        self.operate(DISTURBED, event)
        self.site.settle()
        self.site.is_disturbed = False

    def stretch(self, share=1.0):
        """While a member is absent: calm work, with one short fault in between."""
        count = round(share * (ROUND - DISTURBED) / 2)
        self.operate(count)
        self.disturb(self.strike)
        self.operate(count)
        self.check()

    def check(self):
        self.site.log("healing")
        self.site.settle()
        with self.site.keeps_promise():
            writes = self.site.check_data()
        self.site.log(f"CHECKED {len(self.tried)} operations ({len(self.succeeded)} succeeded), {len(self.faults)} "
                      f"faults; the disks hold {writes} acknowledged writes")

    def run_round(self, absence, until):
        self.site.log(f"ROUND {absence.__name__ if absence else 'complete'}")
        self.site.is_strict = bool(absence)
        if absence:
            absence(self, self.random.choice(self.site.hosts))
        else:
            self.operate(min(ROUND, until - len(self.tried)), self.keep_striking)
        assert not self.site.absent
        self.check()
        self.site.log(f"OBSERVED the recorded interruptions: {dict(self.site.observer.check())}")


def rounds(has_witness):
    """The absence of each round, or None. Every kind comes once before any is repeated."""
    names = os.environ.get("KEDGE_LIFE_ROUNDS")
    kinds, generator = [None, None, *ABSENCES] if has_witness else [None], random.Random(f"{harness.SEED} rounds")
    named = {absence.__name__ if absence else "complete": absence for absence in kinds}
    while True:
        yield from [named[name] for name in names.split(",")] if names else generator.sample(kinds, len(kinds))


def live(case, operations, has_witness):
    operations = int(os.environ.get("KEDGE_LIFE_OPERATIONS", operations))
    site = Site(type(case).__name__, has_witness)
    with site.c, site.observer:
        site.open()
        life, absences = Life(site), rounds(has_witness)
        while len(life.tried) < operations:
            life.run_round(next(absences), operations)
        tried = collections.Counter(life.tried)
        site.log(", ".join(f"{name} {life.succeeded.count(name)}/{n}" for name, n in sorted(tried.items())))
        site.check_empty()
        case.assertFalse(site.unjustified, "no guarantee requires these refusals")
        case.assertLessEqual({name for name, n in life.unjudged.items() if n >= TRIES_TO_SUCCEED}, set(life.succeeded))
        case.assertGreater(len(life.succeeded), len(life.tried) / 3)


class ThreeNodes(unittest.TestCase):
    slow = True

    def test_life(self):
        live(self, 1000, has_witness=False)


class TwoNodesAndWitness(unittest.TestCase):
    slow = True

    def test_life(self):
        live(self, 1000, has_witness=True)


class EveryFault(unittest.TestCase):
    """In a short life, few faults hit a guest that is up."""
    slow = True

    def test_records(self):
        site = Site(type(self).__name__, has_witness=False)
        with site.c, site.observer:
            site.open()
            life = Life(site)
            for admin in life.admins:
                create(admin)
            for fault in life.random.sample(list(life_faults.FAULTS), len(life_faults.FAULTS)):
                site.await_none(lambda: (v["name"] for v in site.rows("volume") if not is_at_rest(v)), "all is in sync")
                guest = life.random.choice(site.c.wait_for(site.observer.steady_guests, SETTLE_S, "a guest is up"))
                site.log(f"FAULT {fault.__name__} on {guest.node}")
                with fault(site, site.c.node(guest.node).number, None):
                    time.sleep(6)
                site.c.wait_formed()
            site.settle()
            self.assertLessEqual({"exit", "reset", "node-lost", "site-power"}, set(site.observer.check()))


if __name__ == "__main__":
    harness.main()
