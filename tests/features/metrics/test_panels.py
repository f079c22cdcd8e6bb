#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What panels of the dashboards show for given series, according to promtool."""
import json
import re
import unittest

import harness
import monitoring

PANELS = json.loads(monitoring.shipped("dashboard.json"))["panels"]
NEWEST = 'backup_last_point_timestamp_seconds{vm="%s",target="%s",'


def query_of(panel: dict) -> str:
    return panel["targets"][0]["expr"].replace("$cluster", "c").replace("$__range", "1h")


class Panels(unittest.TestCase):
    def check(self, title: str, series: dict[str, int], expected: dict[str, int]) -> None:
        (panel,) = (p for p in PANELS if p["title"] == title)
        series = {"kedge_quorum{}": 1, **series}
        monitoring.replay({name.replace("{", '{cluster="c",'): f"{value}x10" for name, value in series.items()},
                          [(600, query_of(panel), expected)], every="1m", rules=())

    def test_only_graphs_show_old_data_or_that_of_a_minority(self) -> None:
        """Each metric has one series. The last push is at 600 s, and Prometheus serves it until 900 s."""
        panels = [p for p in PANELS if p["type"] not in ("row", "timeseries")]
        queries = ["group(%s)" % query_of(panel) for panel in panels]
        series = {name + '{cluster="c",month="current"}': "1+1x10" if "recorded" in name else "1x10"
                  for query in queries for name in re.findall(r"kedge_\w+", query) if "push_interval" not in name}
        monitoring.replay(series, [(time, query, expected) for query in queries
                                   for time, expected in ((660, {"{}": 1}), (670, {}))], every="1m", rules=())
        series['kedge_quorum{cluster="c",month="current"}'] = "0x10"
        monitoring.replay(series, [(600, query_of(panels[0]), {"{}": 0}), *((600, query, {}) for query in queries[1:])],
                          every="1m", rules=())

    def test_a_site_without_vms_has_none_down(self) -> None:
        self.check("VMs down", {}, {"{}": 0})
        self.check("VMs down", {'kedge_vm_wanted{vm="state unknown"}': 1}, {})

    def test_rates_span_several_pushes(self) -> None:
        self.assertEqual({target.get("interval") for panel in PANELS for target in panel.get("targets", [])
                          if "$__rate_interval" in target["expr"]}, {"1m"})

    def test_all_sites(self) -> None:
        series = {'up{cluster="never",job="kedge"}': "0x40"}

        def site(name: str, values: str = "1x40", answer: str = "yes", critical: int = 0, warning: int = 0) -> None:
            count = values.partition("x")[2]
            series['kedge_quorum{cluster="%s"}' % name] = values
            for metric, value in {'node_failover{node="n1",answer="yes",': 1, 'node_failover{node="n1",answer="no",': 0,
                                  'node_failover{node="n2",answer="%s",' % answer: 1,
                                  'alerts{severity="critical",': critical, 'alerts{severity="warning",': warning,
                                  'vm_wanted{vm="a",': 1, 'vm_wanted{vm="b",': 1, 'vm_wanted{vm="c",': 1,
                                  NEWEST % ("a", "nas"): 100, NEWEST % ("a", "old"): 1, NEWEST % ("b", "nas"): 500,
                                  NEWEST % ("c", "builtin"): 590, NEWEST % ("deleted", "nas"): 1}.items():
                series['kedge_%scluster="%s"}' % (metric, name)] = f"{value}x{count}"

        site("dead", "1x32")
        site("minority", "0x40")
        site("critical", critical=1, warning=2)
        site("warning", warning=2)
        site("single", answer="no")
        site("well")
        _ = -1  # stands for NaN
        rows = {"never": (5, _, _, _, _, _, _, _), "dead": (5, 120, _, _, _, _, _, _),
                "minority": (4, 0, 0, _, _, _, _, _), "critical": (3, 0, 1, 0, 1, 2, 500, 1),
                "warning": (2, 0, 1, 0, 0, 2, 500, 1), "single": (1, 0, 1, 2, 0, 0, 500, 1),
                "well": (0, 0, 1, 0, 0, 0, 500, 1)}
        (table,) = json.loads(monitoring.shipped("sites.json"))["panels"]
        monitoring.replay(series, [(600, "({0}) >= 0 or {1} * group by (cluster) ({0})".format(target["expr"], _),
                                    {'{cluster="%s"}' % name: value for name, value in zip(rows, column, strict=True)})
                                   for target, column in zip(table["targets"], zip(*rows.values(), strict=True),
                                                             strict=True)])

    def test_a_stopped_vm_is_not_down(self) -> None:
        series = {f'kedge_vm_{metric}{{vm="{vm}"}}': value
                  for vm, values in {"up": (1, 1), "down": (0, 1), "stopped": (0, 0), "stopping": (1, 0)}.items()
                  for metric, value in zip(("up", "wanted"), values, strict=True)}
        self.check("VM state", series, {'{vm="up"}': 1, '{vm="down"}': 0, '{vm="stopped"}': 2, '{vm="stopping"}': 1})

    def test_the_age_is_that_of_the_newest_backup(self) -> None:
        newest = 'kedge_backup_last_point_timestamp_seconds{vm="web",target="%s",instance="%s"}'
        self.check("Age of the newest backup",
                   {newest % ("nas", "n1"): 100, newest % ("nas", "n2"): 200, newest % ("builtin", "n1"): 500},
                   {'{vm="web",target="nas"}': 400})

    def test_only_a_running_vm_has_an_uptime(self) -> None:
        self.check("Uptime", {'kedge_vm_boot_timestamp_seconds{vm="a"}': 100, 'kedge_vm_up{vm="a"}': 1,
                              'kedge_vm_boot_timestamp_seconds{vm="b"}': 100, 'kedge_vm_up{vm="b"}': 0},
                   {'{vm="a"}': 500})

    def test_sites_are_ranked_by_this_month(self) -> None:
        for title, metric, previous in (("lowest availability", "availability_ratio", 0),
                                        ("most incidents", "incidents", 5)):
            series = 'kedge_fleet_site_' + metric + '{site="a",month="%s"}'
            self.check("Sites with the " + title, {series % "current": 1, series % "previous": previous},
                       {'{site="a"}': 1})

    def test_sites_are_counted_by_problem(self) -> None:
        self.check("Sites with problems", {'kedge_fleet_problem_sites{problem="backups"}': 3},
                   {'{problem="backups"}': 3})


if __name__ == "__main__":
    harness.main()
