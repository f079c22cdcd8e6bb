#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The life of the reference site: three administrators use all features at once on real QEMUs, while faults strike.

KEDGE_TEST_SEED chooses the operations and faults; their timing differs between runs. KEDGE_LIFE_OPERATIONS sets the
length of a run.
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
from life_operations import OPERATIONS, Admin, NotNow, Refused, create
from life_site import SETTLE_S, Site, is_at_rest

ROUND = 50  # operations between two checks
FAULT_EVERY = 10  # operations, on average
TRIES_TO_SUCCEED = 10


def choose(generator, weights):
    return generator.choices(list(weights), list(weights.values()))[0]


class Life:
    def __init__(self, site):
        self.site, self.random = site, random.Random(harness.SEED)
        self.admins = [Admin(site, name, harness.SEED) for name in "abc"]
        self.tried, self.succeeded, self.faults = [], [], []
        self.engine_kills = []  # (node, time)
        self.is_over = threading.Event()

    def work(self, admin, until):
        try:
            while len(self.tried) < until and not self.is_over.is_set():
                operation, changes = choose(admin.random, OPERATIONS), admin.changes
                try:
                    operation(admin)
                    self.succeeded.append(operation.__name__)
                except NotNow:
                    continue
                except Refused:
                    self.is_over.wait(0.5)  # or an outage would use up the round
                if admin.changes > changes:
                    self.tried.append(operation.__name__)
        finally:
            self.is_over.set()

    def strike(self):
        fault, seconds = choose(self.random, life_faults.FAULTS), self.random.choice([0.5, 2, 5, 7])
        anywhere, patience = (self.random.randint(1, 3), None), self.random.choice([0, 5, 5])
        with self.site.hardware:
            end = time.monotonic() + patience
            i, qemu = life_faults.await_start(self.site.c, lambda: time.monotonic() >= end) or anywhere
            if fault is life_faults.engine_killed:
                if sum(node == i and end - at < 630 for node, at in self.engine_kills) >= 2:
                    return  # after a third crash in 10 minutes, the alert engine-unhealthy would outlast the round
                self.engine_kills.append((i, end))
            with fault(self.site, i, qemu):
                self.site.log(f"FAULT {fault.__name__} on n{i} for {seconds} s, QEMU {qemu}")
                time.sleep(seconds)
            for node in self.site.c.nodes:
                node.wait_listening()
        self.faults.append(fault.__name__)

    def run_round(self, until):
        self.is_over.clear()
        with concurrent.futures.ThreadPoolExecutor(len(self.admins)) as pool:
            workers = [pool.submit(self.work, admin, until) for admin in self.admins]
            try:
                due = len(self.tried) + self.random.randrange(FAULT_EVERY)
                while not self.is_over.wait(0.1):
                    if len(self.tried) >= due:
                        self.strike()
                        due = len(self.tried) + self.random.randrange(2 * FAULT_EVERY)
            finally:
                self.is_over.set()
            for worker in workers:
                worker.result()
        self.site.log("healing")
        self.site.settle()
        self.site.log(f"CHECKED {len(self.tried)} operations ({len(self.succeeded)} succeeded), {len(self.faults)} "
                      f"faults; the disks hold {self.site.check_data()} acknowledged writes")
        self.site.log(f"OBSERVED the recorded interruptions: {dict(self.site.observer.check())}")


def live(case, operations, has_witness):
    operations = int(os.environ.get("KEDGE_LIFE_OPERATIONS", operations))
    site = Site(type(case).__name__, has_witness)
    with site.c, site.observer:
        site.open()
        life = Life(site)
        while len(life.tried) < operations:
            life.run_round(min(operations, len(life.tried) + ROUND))
        tried = collections.Counter(life.tried)
        site.log(", ".join(f"{name} {life.succeeded.count(name)}/{n}" for name, n in sorted(tried.items())))
        site.check_empty()
        case.assertLessEqual({name for name, n in tried.items() if n >= TRIES_TO_SUCCEED}, set(life.succeeded))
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
