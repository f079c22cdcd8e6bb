#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the web UI in headless Chromium: its size, the time to the first view with many VMs, and how soon it shows
a failover. The many VMs are defined but stopped; the failover has one real guest with a disk.

usage: bench/ui.py [--runs N] [--vms N] [--only load|failover]"""
import argparse
import os
import statistics
import sys
import time
from typing import Any

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [os.path.join(ROOT, "bench", "lib"), os.path.join(ROOT, "tests", "cluster")]
import missing  # noqa: E402
import browser  # type: ignore  # noqa: E402
import harness  # type: ignore  # noqa: E402

PASSWORD = "correct horse"
BATCH = 250

# Runs before the page's own scripts, and notes when the first frame with content has been painted.
FIRST_VIEW = """new MutationObserver((_, observer) => {
    if (!document.querySelector('.node, tbody tr')) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => window.firstView = performance.now()));
}).observe(document, {subtree: true, childList: true});"""

TRANSFERRED = """const entries = ['navigation', 'resource'].flatMap(type => performance.getEntriesByType(type));
return [false, true].map(isApi => entries.filter(entry => entry.name.includes('/v1/') === isApi)
    .reduce((total, entry) => total + entry.encodedBodySize, 0));"""

WATCH_FAILOVER = """const node = `[data-node=${arguments[0]}]`, seen = window.seen = {};
const signs = {noticed: `${node}:not(.good)`, down: `${node}.bad`, running: `.node:not(${node}) .vms .good`};
new MutationObserver(() => {
    for (const name in signs) if (document.querySelector(signs[name])) seen[name] ??= Date.now();
}).observe(document.body, {subtree: true, childList: true, attributes: true});"""


def report(what: str, seconds: list[float]) -> None:
    print("  %-44s median %.2f s, slowest %.2f s (%d runs)"
          % (what, statistics.median(seconds), max(seconds), len(seconds)), flush=True)


def log_in(b: Any, node: Any) -> None:
    b.open("https://%s/" % node.listen)
    b.log_in("anna", PASSWORD)
    b.shows("anna", ".account")


def first_view(b: Any, url: str) -> float:
    b.driver.get("about:blank")
    b.driver.execute_cdp_cmd("Network.clearBrowserCache", {})
    b.driver.get(url)
    return float(b.wait(lambda: b.script("return window.firstView"), "the first view")) / 1000


def measure_load(c: Any, b: Any, args: argparse.Namespace) -> None:
    for first in range(0, args.vms, BATCH):
        c.apply(1, "".join("---\nkind: vm\nname: vm%04d\nmemory: 32MiB\nrun: false\nnetworks: []\nboot: {kernel: %s}\n"
                           "description: checkout terminal %d\nlabels: {shop: %d}\n"
                           % (i, harness.GUEST + "/vmlinuz", i, i % 20)
                           for i in range(first, min(first + BATCH, args.vms))))
    follower = next(node for node in c.nodes if node.number != c.leader())
    log_in(b, follower)
    b.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": FIRST_VIEW})
    print("%d VMs, through a follower, with an empty browser cache" % args.vms)
    for what, address in (("first view of the overview", ""), ("first view of the list of VMs", "vms")):
        report(what, [first_view(b, "https://%s/#/%s" % (follower.listen, address)) for _ in range(args.runs)])
    files, responses = b.script(TRANSFERRED)
    print("  transferred: %.1f KB of files, %.1f KB of API responses without the watch stream"
          % (files / 1000, responses / 1000))
    print("  a console adds: %s" % ", ".join(
        "%s %.1f KB" % (name, os.path.getsize("%s/ui/%s.gz" % (harness.BUILD, name)) / 1000)
        for name in ("xterm.js", "novnc.js")), flush=True)


def measure_failover(c: Any, b: Any, args: argparse.Namespace) -> None:
    c.create("till", extra="networks: []\ndisks: [{name: root, size: 16MiB}]\n")
    times: dict[str, list[float]] = {"noticed": [], "down": [], "running": []}
    leaders = 0
    for _ in range(args.runs):
        c.wait_formed()
        c.wait_for(lambda: c.status()["may_fail"] == "Any one node may fail.", 120, "any node may fail")
        victim = c.node(c.wait_for(lambda: c.runs_on("till"), 60, "till runs"))
        log_in(b, next(node for node in c.nodes if node is not victim))
        b.shows("till", "[data-node=%s].good" % victim.name)
        b.script(WATCH_FAILOVER, victim.name)
        leaders += c.leader() == victim.number
        began = time.time()
        c.kill_node(victim.number)
        time.sleep(5)  # polling would compete for the CPU; the page records the times itself
        b.wait(lambda: len(b.script("return window.seen")) == len(times), "the page shows the failover")
        for name, at in b.script("return window.seen").items():
            times[name].append(at / 1000 - began)
        c.start(victim.number)
    print("from killing a VM's node (the leader in %d runs) until the overview shows" % leaders)
    report("that the node is not up", times["noticed"])
    report("that the node is down", times["down"])
    report("the VM running on another node", times["running"])


def main() -> None:
    parts = {"load": measure_load, "failover": measure_failover}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=10, metavar="N")
    parser.add_argument("--vms", type=int, default=500, metavar="N")
    parser.add_argument("--only", choices=parts)
    args = parser.parse_args()
    missing.require("chromium", "chromedriver")
    for name in [args.only] if args.only else parts:
        with harness.Cluster(3, name="ui") as c:
            c.witness.stop()
            c.wait_for(c.has_room, 60, "all nodes have reported their disks")
            c.command(1, "user", "password", "anna", "--role", "admin", text=PASSWORD)
            b = browser.Browser(c)
            try:
                parts[name](c, b, args)
            finally:
                b.close()


if __name__ == "__main__":
    main()
