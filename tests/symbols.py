#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks which object files of a build refer to which symbols. Unlike includes, this sees every dependency."""
import collections
import json
import os
import re
import subprocess
import unittest

import harness
import style

# Each may use only those before it. The core reaches the features through the generated registries alone.
ORDER = ["base", "proto", "net", "store", "consensus", "volume", "hypervisor", "agent", "cli",
         *("features/" + name for name in style.FEATURES)]

# What only the core loop may call: libuv's pool, the modules that act on this node, and all that steps or changes Raft,
# the node or the links.
CORE_ONLY = re.compile(
    r"uv_queue_work|uv_getaddrinfo|uv_fs_|(guests|migrations|power|pki|self|guard_link|engine_link)_|cards_(?!on$)|"
    r"console_(?!find_vm)|volumes_(?!socket|derive_key)|images_(?!folder|space)|marks_(?!node)|"
    r"consensus_(?!view|propose|is_idle)|"
    r"node_(step|receive|set_|drain$|incoming|vm_(started|ended))|net_peer_(add|drop|hint|remove|identity)|"
    r"store_(apply|restore|snapshot|checkpoint)$")
# The hooks in feature.core, and the functions that are passed to core_call().
ON_CORE = {("features/load_balancers/api/feature.c", "cards_set_balancing"),
           ("features/load_balancers/api/services.c", "cards_set_faults"),
           ("features/builds/api/uploads.c", "images_expire"),
           ("features/containers/api/space.c", "guests_call_agent"),
           ("features/containers/api/space.c", "guests_cancel_calls"),
           ("features/encryption/api/locked.c", "guard_link_step"),
           ("features/guest_metrics/api/probes.c", "console_log_path"),
           ("features/guest_metrics/api/probes.c", "guests_call_agent"),
           ("features/guest_metrics/api/probes.c", "guests_cancel_calls"),
           ("features/installer/api/feature.c", "console_log_path"),
           ("features/installer/api/feature.c", "console_type"),
           ("features/maintenance/api/windows.c", "node_set_maintenance"),
           ("features/metrics/sample.c", "guests_disk_limits"),
           ("features/metrics/sample.c", "guests_memory_used"),
           ("features/outages/api/own_ports.c", "node_set_port_losses"),
           ("features/outages/api/own_ports.c", "node_set_ports"),
           ("features/reach/api/question.c", "cards_addresses_on"),
           ("features/sets/api/feature.c", "guests_pack_health")}


def rank(path):
    return next((i for i, top in enumerate(ORDER) if path.startswith(top + "/")), None)


def read_build():
    """The source files that define each symbol, and the symbols that each source file refers to."""
    with open(os.path.join(harness.BUILD, "compile_commands.json")) as f:
        sources = {re.search(r" -o (\S+)", c["command"]).group(1): os.path.relpath(c["file"], harness.ROOT)
                   for c in json.load(f)}
    objects = [o for o, source in sources.items() if rank(source) is not None and not o.startswith(("tests", "bench"))]
    definers, uses = collections.defaultdict(set), collections.defaultdict(set)
    for line in subprocess.check_output(["nm", "-gAP", *objects], cwd=harness.BUILD, text=True).splitlines():
        path, symbol, kind = line.split()[:3]
        if kind == "U":
            uses[sources[path[:-1]]].add(symbol)
        else:
            definers[symbol].add(sources[path[:-1]])
    for symbol in ("posix_fallocate", "posix_fallocate64"):  # kedged replaces the C library's
        definers.pop(symbol, None)
    return dict(definers), uses


class Symbols(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.definers, cls.uses = read_build()

    def check(self, is_wrong, *controls):
        for source, symbol in controls:
            self.assertTrue(is_wrong(source, symbol), "the rule misses %s in %s" % (symbol, source))
        self.assertEqual([(source, symbol) for source, symbols in self.uses.items() for symbol in sorted(symbols)
                          if is_wrong(source, symbol)], [])

    def test_nothing_uses_a_later_directory(self):
        def is_wrong(source, symbol):
            return min(map(rank, self.definers.get(symbol, [source]))) > rank(source)

        self.check(is_wrong, ("agent/api/requests/ctl.c", "audit_request"), ("store/store.c", "node_step"),
                   ("cli/commands.c", "command_backup_ls"), ("agent/worker/main.c", "ldap_run"),
                   ("features/audit/audit.c", "users_login"), ("features/backup/take.c", "builtin_place"),
                   ("features/snapshots/upkeep.c", "site_job_run"))

    def test_the_service_loop_leaves_the_core_alone(self):
        def is_wrong(source, symbol):
            if source.startswith("agent/api/"):  # it runs on both loops
                return symbol == "uv_queue_work"
            return (source.startswith(("features/", "agent/job/")) and CORE_ONLY.match(symbol) and
                    not any(path.startswith(("features/", "cli/")) for path in self.definers.get(symbol, [])) and
                    (source, symbol) not in ON_CORE)

        self.check(is_wrong, ("features/backup/take.c", "marks_begin"), ("agent/api/cluster/join.c", "uv_queue_work"))


if __name__ == "__main__":
    harness.main()
