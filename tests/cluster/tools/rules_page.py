#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Generates docs/internals/rules.md, the list of all numbered rules. Without --write, it only checks that page."""
import argparse
import collections
import os
import pathlib
import re
import sys
from typing import NamedTuple

import manual

ROOT = pathlib.Path(__file__).resolve().parents[3]
PATH = "docs/internals/rules.md"
COMMAND = "tests/cluster/tools/rules_page.py --write"
STALE = "%s is out of date: run %s" % (PATH, COMMAND)
# By letter, in the order of the page: the name of each series, and its subject.
SERIES = {
    "P": ("Guarantees", "What Kedge guarantees to its users"),
    "L": ("Leases", "When a VM may start, run, freeze and move; also witnesses and unreliable nodes"),
    "M": ("Membership", "When a node may vote, and how nodes rejoin, are replaced and are recovered"),
    "V": ("Volumes", "How replicas stay identical, and are resynced, repaired and moved"),
    "B": ("Backups", "Consistent views of disks, repositories, and snapshots"),
    "R": ("Instant restores", "How a VM runs while its disks are restored"),
    "S": ("Sites", "Standby VMs at a second site, and failover between sites"),
    "D": ("Deltas", "Continuous replication to a second site"),
    "H": ("Heartbeats", "How two sites report their state to each other"),
    "C": ("Certificates", "Pinned members, and the rotation of the CA"),
    "U": ("Unlocking", "How a node keeps and regains the key of its encrypted files"),
    "O": ("Host updates", "Updating the operating system, one node at a time"),
    "T": ("Two loops", "What kedged's core loop and service loop exchange"),
    "K": ("Applying entries", "How a log entry that crashes kedged is contained"),
    "I": ("Interruptions", "The record of what interrupted VMs"),
}
HEAD = """# Numbered rules

<!-- Generated from the pages that define the rules by `%s`. Do not edit. -->

Code comments and the internals pages cite rules by a letter and a number, such as V14. The letter names a series, which
can span several pages and have gaps. This page gives each rule's title, or else its first sentence. Follow the link for
the complete rule, its terms and its reason.

In the series V, B and R, *P* without a number is a volume's primary, *X* another replica, and *J* a joining replica.

| Letter | Series | Subject |
|---|---|---|
""" % COMMAND

# A rule is a list item or a paragraph that begins with its number in bold, a table row, or a section "Rule B14".
BOLD = re.compile(r"^(?:- )?\*\*([A-Z])(\d+)\b\.?(.*?)\*\*(.*?)(?=^- |^$|\Z)", re.M | re.S)
ROW = re.compile(r"^\| (?!S3)([A-Z])(\d+) \|()(.*)\|$", re.M)  # in a table, S3 is the storage service
SECTION = re.compile(r"Rule ([A-Z])(\d+)\n()(.*)", re.S)


class Rule(NamedTuple):
    letter: str
    number: int
    summary: str
    path: str
    anchor: str
    page_title: str


def summarize(bold: str, rest: str) -> str:
    """The title, which is bold and ends with a full stop, or else the first sentence without its links."""
    if bold.endswith("."):
        return " ".join(bold[:-1].split())
    text = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", " ".join((bold + rest).split()))
    return re.split(r"(?<=\.) ", text)[0]


def find(pages: dict[str, manual.Page]) -> list[Rule]:
    rules = []
    for path, page in pages.items():
        if not path.startswith("docs/internals/") and path != "docs/reference/guarantees.md":
            continue
        sections = list(page.sections())
        for heading, anchor, prose in sections:
            matches = [SECTION.match(heading + prose), *BOLD.finditer(prose), *ROW.finditer(prose)]
            rules += [Rule(m[1], int(m[2]), summarize(m[3], m[4]), path, anchor, sections[0][0]) for m in matches if m]
    return sorted(rules)


def problems(rules: list[Rule]) -> list[str]:
    counts = collections.Counter("%s%d" % (rule.letter, rule.number) for rule in rules)
    unknown = sorted({rule.letter for rule in rules} - SERIES.keys())
    return (["%s is defined %d times" % pair for pair in counts.items() if pair[1] > 1] +
            ["the series %s is missing from SERIES in rules_page.py" % letter for letter in unknown])


def row(rule: Rule) -> str:
    target = os.path.relpath(rule.path, os.path.dirname(PATH))
    return "| [%s%d](%s#%s) | %s | %s |\n" % (rule.letter, rule.number, target, rule.anchor, rule.summary,
                                              rule.page_title)


def render(rules: list[Rule]) -> str:
    text = HEAD
    for letter, (name, subject) in SERIES.items():
        text += "| %s | [%s](#%s) | %s |\n" % (letter, name, name.lower().replace(" ", "-"), subject)
    for letter, (name, _) in SERIES.items():
        text += "\n## %s\n\n| Rule | Title or first sentence | Page |\n|---|---|---|\n" % name
        text += "".join(row(rule) for rule in rules if rule.letter == letter)
    return text


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--write", action="store_true", help="rewrite the page")
    writes = parser.parse_args().write
    pages = manual.read(str(ROOT))
    rules = find(pages)
    if problems(rules):
        sys.exit("\n".join(problems(rules)))
    if writes:
        (ROOT / PATH).write_text(render(rules), "utf-8")
    elif PATH not in pages or pages[PATH].text != render(rules):
        sys.exit(STALE)


if __name__ == "__main__":
    main()
