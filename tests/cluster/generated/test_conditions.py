#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every operation runs once in every condition, and ends as conditions.tsv says. tests/README.md has the rules."""
import csv
import os
import pathlib
import re
import time
import unittest

import harness
import stand_ins
import test_method_table
from conditions import CONDITIONS
from conditions_cell import Cell
from conditions_operations import EXEMPT, ROWS
from conditions_site import TARGET, Site, for_each


def read(name):
    """The rows of a table, by their first column."""
    with pathlib.Path(__file__).with_name(name).open(encoding="utf-8") as f:
        rows = list(csv.DictReader(f, delimiter="\t", quoting=csv.QUOTE_NONE))
    table = {row.pop(next(iter(row))): row for row in rows}
    assert len(table) == len(rows), f"{name} has a row twice"
    return table


TABLE, REFUSALS = read("conditions.tsv"), read("conditions_refusals.tsv")


def prepare(site, condition, cells):
    def prepare_one(v):
        v.uuid = v.show()["uuid"]
        for line in v.row.before:
            v.kedge(line)
        condition.enter(v)

    def lack_backups():
        saved = {b["vm"] for b in site.rows("backup") if b["target"] == TARGET and b["points"]}
        return (v.vm for v in cells if v.row.backed_up and v.vm not in saved)

    site.c.apply(1, stand_ins.text_of(*map(condition.define, cells)), True, "--wait")
    site.settle()
    site.await_none(lack_backups, "the policy has backed up its VMs")
    for_each(prepare_one, cells)
    site.settle()
    condition.begin(cells)


def outcome_of(refusal):
    known = (name for name, row in REFUSALS.items()
             if row["code"] == refusal.symbol and re.search(row["message"], refusal.text))
    return next(known, "an unknown refusal") if refusal else "ok"


def attempt(v):
    """Returns how the cell differs from the table, if it does."""
    began, expected = time.monotonic(), TABLE.get(v.row.name, {}).get(v.condition.name) or "nothing"
    try:
        cause = v.run()
        outcome = outcome_of(cause)
    except Exception as e:  # the other cells continue
        outcome, cause = "a fault", f"{type(e).__name__}: {e}".split("\n    --- ")[0]
    print(f"    {v}: {outcome} ({v.vm}, {time.monotonic() - began:.1f} s) {cause or ''}\n", end="", flush=True)
    return outcome != expected and f"{v}: the table has {expected}, but it ended with {outcome}"


def run_cells(site, condition, names):
    cells = [Cell(site, ROWS[name], condition) for name in names]
    prepare(site, condition, cells)
    differences = for_each(attempt, [v for v in cells if not v.row.alone])
    alone = [v for v in cells if v.row.alone]
    others = {vm["name"] for vm in site.rows("vm") if vm["want"] == "running"} - {v.vm for v in alone}
    if alone and others:
        site.c.command(1, "vm", "kill", *others, "--wait", "--yes", check=False)
    differences += map(attempt, alone)
    if any(differences):
        print(*(f"    alert {alert['code']}: {alert['text']}" for alert in site.c.status(1)["alerts"]), sep="\n")
    condition.end()
    return list(filter(None, differences))


def uncalled(site, names):
    """The audit trail must confirm the methods that the rows declare."""
    return [f"no row has called {method}" for method in {method for name in names for method in ROWS[name].methods}
            if not site.c.kedge(1, "audit", "ls", "--action", method, "--limit", "1")["entries"]]


class Completeness(unittest.TestCase):
    maxDiff = None

    def test_every_cell_has_a_result(self):
        self.assertEqual(list(TABLE), list(ROWS))
        for name, row in TABLE.items():
            self.assertEqual(list(row), list(CONDITIONS), name)
        self.assertEqual({result for row in TABLE.values() for result in row.values()}, {"ok", *REFUSALS})

    def test_every_operation_succeeds_somewhere(self):
        self.assertEqual([name for name, row in TABLE.items() if "ok" not in (row["stopped"], row["running"])], [])

    def test_every_refusal_has_its_reason(self):
        self.assertEqual([name for name, row in REFUSALS.items() if not all(row.values())], [])

    def test_every_changing_method_is_in_a_row_or_exempt(self):
        changing = {m["name"] for m in test_method_table.describe() if m["verb"] != "read" and not m["internal"]}
        in_rows = {method for row in ROWS.values() for method in row.methods}
        self.assertCountEqual([*in_rows, *" ".join(EXEMPT.values()).split()], changing)


class Case(unittest.TestCase):
    def check(self, plan, filesystem=None):
        """@plan has the names of rows for each condition."""
        with Site() as site:
            site.open(type(self).__name__, filesystem, has_rest=True)
            differences = []
            for name, rows in plan.items():
                differences += run_cells(site, CONDITIONS[name](site), rows)
            for name in {"stopped", "running"} & set(plan) if not differences else ():
                differences += uncalled(site, [row for row in plan[name] if TABLE[row][name] == "ok"])
            with self.subTest("cells"):
                assert not differences, "\n" + "\n".join(differences)
            site.check_empty()


class Sample(Case):
    """CI's part of the table, on one site."""

    def test_cells(self):
        self.check({"erasing": ["undelete"], "isolated": ["delete"], "standby": ["start"],
                    "node-down": ["create", "snapshot", "clone", "erase-and-create", "set-disk-aside"]})


def column(condition):
    def test_every_operation(self):
        rows = os.environ.get("KEDGE_TEST_OPERATIONS", ",".join(ROWS)).split(",")
        self.check({condition.name: rows}, condition.filesystem)

    return type(condition.__name__, (Case,), {"slow": True, "test_every_operation": test_every_operation})


globals().update((each.__name__, each) for each in map(column, CONDITIONS.values()))

if __name__ == "__main__":
    harness.main()
