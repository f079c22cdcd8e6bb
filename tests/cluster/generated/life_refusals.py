# SPDX-License-Identifier: Apache-2.0
"""The refusals that test_life.py accepts while a member is absent. Every other one fails the test.

A row names the commands, the exit codes, the reason that the error must state, and what must really have happened while
the command ran. Add one only for a guarantee or a real conflict, and say which.
"""
import collections
import re

FAILED, NOT_FOUND, CONFLICT, NO_LEADER, UNKNOWN_OUTCOME, TIMED_OUT, UNREACHABLE, NOT_YET = 1, 3, 5, 7, 8, 11, 13, 15
# What can happen while a command runs.
ALWAYS, FAULT, DRAIN, ONE_NODE, ONE_ABSENT = "always", "fault", "drain", "one node", "a member is absent"

Rule = collections.namedtuple("Rule", "command codes reason when")
RULES = [
    # P4 and P5: with one member absent, any fault costs the quorum, and a change may have been committed.
    Rule("", (NO_LEADER, UNKNOWN_OUTCOME, TIMED_OUT, UNREACHABLE), "", FAULT),
    # A guest needs a node to go to.
    Rule("vm move", (CONFLICT,), r"n\d is down", ONE_NODE),
    Rule("vm move", (CONFLICT, FAILED), r"n\d is drained|already being moved", DRAIN),
    Rule("vm move", (CONFLICT,), r"n\d has no working volume engine|n[12] cannot run VMs", FAULT),
    Rule("node drain", (CONFLICT,), "no other node can run", ONE_NODE),
    Rule("node drain", (CONFLICT,), "no node is able to run VMs", DRAIN),
    # P1 and P2: a migration that loses either end is abandoned.
    Rule("vm move", (FAILED,), "was not moved", FAULT),
    # It ran when it was chosen, but `vm restart` does not wait.
    Rule("vm move", (CONFLICT,), "it is (starting|stopping); only a running VM", ALWAYS),
    Rule("vm move", (CONFLICT,), "only a running VM", FAULT),
    # P3: its disk is new, or is changing its pool, and the other replica is not complete yet.
    Rule("node drain", (CONFLICT,), "no available node has all of its disks", ALWAYS),
    # P8: a member that was stolen would get the new key.
    Rule("cert rotate-ca", (CONFLICT,), r"n\d is down\. If it was stolen", ONE_ABSENT),
    Rule("cert rotate-ca", (NOT_YET,), "the rotation continues", FAULT),
    # The exit code also reports that some node may not fail at the moment.
    Rule("rehearsal run", (CONFLICT,), "no rehearsal has failed", ALWAYS),
    # A node or its engine has failed during its rehearsals.
    Rule("rehearsal run", (CONFLICT, NOT_YET), "rehearsal", FAULT),
    # The alert has cleared since it was listed, or another administrator has ended the silence.
    Rule("alert (un)?silence", (NOT_FOUND,), "not found", ALWAYS),
    # A further failure has joined the incident since it was listed.
    Rule("incident note", (CONFLICT,), "is not over", FAULT),
]


def is_justified(command, code, reason, happened):
    return any(re.match(rule.command, command) and code in rule.codes and re.search(rule.reason, reason)
               and rule.when in {ALWAYS, *happened} for rule in RULES)
