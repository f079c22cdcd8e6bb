#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Plants each latent fault of promises.tsv on each kind of site, records every claim, and then causes the failure.

A cell is `works` if Kedge must keep its promise, and everything must then work. Otherwise it names what the failure
takes away, and Kedge must have said no. `cautious` is a no whose failure may do no harm. `unseen-X` is a documented
limit: Kedge says yes, and X is lost. The client sends a large file to the guest, and fetches it again.
KEDGE_TEST_FAULTS selects rows."""
import contextlib
import csv
import os
import pathlib
import time
import unittest

import harness
import promise_sites
from promise_faults import FAULTS

with pathlib.Path(__file__).with_name("promises.tsv").open(encoding="utf-8") as table:
    TABLE = {row.pop("fault"): row for row in csv.DictReader(table, delimiter="\t")}
SITES = {"pair": promise_sites.pair, "three": promise_sites.three, "second-site": promise_sites.SecondSite}
CLAIM_S, OUTCOME_S, LOST_FOR_S = 75, 120, 15
# What must work before the loss of something else shows.
AFTER = {"guest": "quorum", "office": "guest", "client": "guest", "address": "client", "management": "client",
         "alert": "client", "backup": "client", "desk": "client", "data": "client"}


def await_claims(site, answer):
    """Rehearses once: what that does not show, Kedge must notice without help."""
    def agree():
        claims = site.claim() == answer and site.claims()
        return claims and (set(claims.values()) == {answer} or print(f"    the claims differ: {claims}"))

    site.rehearse()
    site.c.wait_for(agree, CLAIM_S, f"every command says {answer}", poll=0.3)


def check_outcome(site, cell):
    def works(probe):
        try:
            return site.probes[probe]()
        except harness.KedgeError:
            return False

    for probe in site.probes if cell == "works" else site.probes.keys() & {AFTER.get(cell)}:
        site.c.wait_for(lambda probe=probe: works(probe), OUTCOME_S, f"{probe} works after the failure", poll=0.3)
    if cell in site.probes:
        site.c.holds_for(lambda: not works(cell) and not time.sleep(0.5), LOST_FOR_S, f"{cell} is lost, as predicted")


def check(fault, column):
    cell, (add_needs, plant) = TABLE[fault][column], FAULTS[fault]
    answer = "yes" if cell == "works" or cell.startswith("unseen-") else "no"
    with contextlib.ExitStack() as stack:
        site = SITES[column](stack)
        site.open()
        if add_needs:
            add_needs(site)
        if column == "second-site":
            site.protect()
        await_claims(site, "yes")
        with plant(site):
            await_claims(site, answer)
            print(f"    {fault}, {column}: {answer}: {site.explanation()}", flush=True)
            if cell in ("works", "guest", "office", "client"):
                site.c.wait_for(lambda: site.refuses_planned_move() == (answer == "no"), CLAIM_S,
                                "a planned move has the same answer", poll=0.3)
        await_claims(site, "yes")
        with plant(site):
            await_claims(site, answer)
            site.fail()
            check_outcome(site, cell.removeprefix("unseen-"))
        site.c.witness.check()


def with_cases(column, share=slice(None)):
    def add_cases(case):
        selected = os.environ.get("KEDGE_TEST_FAULTS", ",".join(TABLE)).split(",")
        for fault in [fault for fault, row in TABLE.items() if row[column] != "-"][share]:
            if fault in selected:
                setattr(case, "test_" + fault.replace("-", "_"), lambda self, fault=fault: check(fault, column))
        return case
    return add_cases


@with_cases("pair", slice(0, None, 2))
class Pair1(unittest.TestCase):
    slow = needs_linux = True


@with_cases("pair", slice(1, None, 2))
class Pair2(unittest.TestCase):
    slow = needs_linux = True


@with_cases("three")
class Three(unittest.TestCase):
    slow = needs_linux = True


@with_cases("second-site")
class SecondSite(unittest.TestCase):
    slow = needs_linux = True

    def test_a_planned_failover_finds_a_new_fault_before_it_stops_anything(self):
        with contextlib.ExitStack() as stack:
            site = promise_sites.SecondSite(stack)
            site.open()
            site.protect()
            await_claims(site, "yes")
            with FAULTS["bios"][1](site):
                self.assertEqual(site.claim(), "yes")
                self.assertIn("nothing was stopped at the other site", site.planned_failover().stderr)
                self.assertEqual(promise_sites.traffic.attempt(site.first.hub, promise_sites.TILL), site.boot)
            self.assertEqual(site.planned_failover().returncode, 0)
            check_outcome(site, "works")


class Table(unittest.TestCase):
    def test_every_fault_has_a_row(self):
        self.assertCountEqual(TABLE, FAULTS)
        for fault, row in TABLE.items():
            self.assertEqual(list(row), list(SITES))
            self.assertLessEqual({cell.removeprefix("unseen-") for cell in row.values()},
                                 {"-", "works", "cautious", "quorum", *AFTER}, fault)
            self.assertNotEqual(row["pair"], "-", fault)


if __name__ == "__main__":
    harness.main()
