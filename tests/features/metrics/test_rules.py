#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The shipped Prometheus rules, replayed by promtool. Samples are 15 s apart, unless a test says otherwise."""
import re
import tempfile
import unittest

import harness
import monitoring

NODE_DOWN = 'code="node-down",object="n3",severity="warning"'
# Each series has a value in a healthy site, and one that fires an alert. A pair is a start and an increment.
SERIES = {'kedge_node_up{node="n1",': (1, 1),
          'kedge_node_info{node="n1",': (1, 1),
          "kedge_alert{%s," % NODE_DOWN: (None, 1),
          'kedge_cluster_info{id="a",': (1, 1),
          'kedge_cluster_info{id="b",': (None, 1),
          'kedge_vm_last_failover_timestamp_seconds{vm="web",': (-600, 900),
          'kedge_volume_repaired_blocks_total{volume="data",': (3, (0, 1)),
          'kedge_node_lease_margin_seconds{node="n1",': (1.8, 0.6),
          'kedge_raft_commit_duration_seconds_bucket{node="n1",le="0.25",': ((0, 10), (0, 5)),
          'kedge_raft_commit_duration_seconds_bucket{node="n1",le="1",': ((0, 10), (0, 10)),
          'kedge_raft_commit_duration_seconds_bucket{node="n1",le="+Inf",': ((0, 10), (0, 10)),
          'kedge_node_memory_bytes{node="n1",': (100, 100),
          'kedge_node_memory_used_bytes{node="n1",': (90, 97)}
ALERTS = set(re.findall(r"- alert: (\w+)", monitoring.shipped("rules.yml")))
OF_A_LIVE_SITE = ALERTS - {"KedgeNoQuorum", "KedgeMetricsMissing"}


def site(name, is_bad, count, end=""):
    """The series of a site, with @count further samples after the first, and then @end."""
    values = {series + 'cluster="%s"}' % name: pair[is_bad] for series, pair in SERIES.items()}
    return {series: "%s+%sx%d %s" % (*(value if isinstance(value, tuple) else (value, 0)), count, end)
            for series, value in values.items() if value is not None}


def firing(time, **sites):
    return time, 'count by (cluster, alertname) (ALERTS{alertstate="firing"})', {
        '{cluster="%s",alertname="%s"}' % (name, alert): 1 for name, alerts in sites.items() for alert in alerts}


def firing_throughout(start, end, **sites):
    """The window lies between evaluations, because versions of Prometheus treat its edges differently."""
    return end + 1, 'count by (cluster, alertname) (count_over_time(ALERTS{alertstate="firing"}[%ds]) == %d)' % (
        end - start, (end - start) // 15), firing(0, **sites)[2]


def codes(time, *alerts):
    return time, 'group by (code, severity) (ALERTS{alertstate="firing"})', {
        '{code="%s",severity="%s"}' % tuple(alert.split()): 1 for alert in alerts}


class Rules(unittest.TestCase):
    promtool = "promtool"

    def replay(self, series, *checks, **options):
        monitoring.replay(series, checks, program=self.promtool, **options)

    def test_no_alert_ends_for_lack_of_data(self):
        """The sites fail after 20 minutes, and are healthy again after 45. A failed scrape leaves stale markers."""
        series = {**site("good", False, 200), 'kedge_quorum{cluster="good"}': "1x200"}
        for name, quorum, end in (("pushed", "1x80 _x99", "_x99"), ("scraped", "1x80 stale _x98", "stale _x98"),
                                  ("minority", "1x80 0x9 stale _x88", "stale _x98")):
            series[f'kedge_quorum{{cluster="{name}"}}'] = quorum + " 1x20"
            series |= site(name, True, 80, end)
            for key, values in site(name, False, 20).items():
                series[key] += " " + values
        held = dict.fromkeys(("pushed", "scraped", "minority"), OF_A_LIVE_SITE)
        dead = {name: alerts | {"KedgeMetricsMissing"} for name, alerts in held.items()}
        dead["minority"] |= {"KedgeNoQuorum"}
        self.replay(series, firing(1200, **held), firing_throughout(1200, 2685, **held),
                    firing_throughout(1500, 2685, **dead), firing(2800, **dict.fromkeys(held, ["KedgeNameShared"])))

    def test_a_dead_site_fires_within_two_minutes_and_a_slow_one_never(self):
        """The last samples are at 60 s. Alertmanager takes 10 s more."""
        series = {'kedge_quorum{cluster="pushed"}': "1 _ 1 _ 1", 'kedge_quorum{cluster="scraped"}': "1x4 stale",
                  'kedge_push_interval_seconds{cluster="pushed"}': "30 _ 30 _ 30",
                  'up{cluster="never",job="kedge-2"}': "0x60", 'up{cluster="other",job="node"}': "0x60",
                  'kedge_quorum{cluster="retried"}': "1 _ _ _ _ " * 13, 'kedge_quorum{cluster="slow"}': "1 _x15 " * 4,
                  'kedge_push_interval_seconds{cluster="slow"}': "240 _x15 " * 4}
        dead = dict.fromkeys(("pushed", "scraped", "never"), ["KedgeMetricsMissing"])
        self.replay(series, firing(60 + 110, **dead), firing_throughout(165, 900, **dead),
                    (900, 'count by (cluster, alertname) (last_over_time(ALERTS{alertstate="firing"}[1h]))',
                     firing(0, **dead)[2]))

    def test_a_bad_line_hides_no_alert(self):
        """Two of three scrapes fail. The other site dies when its alerts have only just begun."""
        series = {'kedge_quorum{cluster="lossy"}': "1 stale _ " * 20,
                  'kedge_alert{cluster="lossy",%s}' % NODE_DOWN: "1 stale _ " * 20,
                  'kedge_node_lease_margin_seconds{cluster="lossy",node="n1"}': "0.6 stale _ " * 20,
                  'kedge_quorum{cluster="dead"}': "1 1 stale",
                  'kedge_alert{cluster="dead",%s}' % NODE_DOWN: "1 1 stale"}
        self.replay(series, firing_throughout(360, 840, lossy=["KedgeAlert", "KedgeLeaseMarginLow"],
                                              dead=["KedgeMetricsMissing"]))

    def test_a_dead_site_is_remembered_until_it_is_retired(self):
        """Prometheus itself runs only once a day."""
        with tempfile.NamedTemporaryFile("w") as own:
            own.write("groups: [{name: own, rules: [%s]}]"
                      % re.search(r"#   - (\{record.*)", monitoring.shipped("rules.yml"))[1])
            own.flush()
            self.replay({'kedge_quorum{cluster="dead"}': "1 1", 'kedge_quorum{cluster="shop-7"}': "1 1"},
                        firing(100 * 86400, dead=["KedgeMetricsMissing"]), every="1d",
                        rules=(own.name, monitoring.DEPLOY + "/rules.yml"))

    def test_a_site_that_returns_without_a_quorum_stays_critical(self):
        self.replay({'kedge_quorum{cluster="a"}': "1 stale _x10 0x20"}, firing(180, a=["KedgeMetricsMissing"]),
                    firing(195, a=["KedgeMetricsMissing"]), firing(210, a=["KedgeNoQuorum"]))

    def test_the_alerts_of_a_dead_node_stay(self):
        series = {key: values for key, values in site("a", True, 48, "stale").items() if "kedge_node_" in key}
        series |= {'kedge_quorum{cluster="a"}': "1x80", 'kedge_node_up{node="n1",cluster="a"}': "1x48 0x20 stale"}
        self.replay(series, firing_throughout(660, 1020, a=["KedgeLeaseMarginLow", "KedgeNodeMemoryLow"]), firing(1200))

    def test_a_node_that_is_cut_off_neither_raises_nor_hides_an_alert(self):
        self.replay({'kedge_quorum{cluster="a",instance="n1"}': "1x9", 'kedge_quorum{cluster="a",instance="n2"}': "1x9",
                     'kedge_quorum{cluster="a",instance="n3"}': "0x9",
                     'kedge_alert{cluster="a",instance="n3",code="no-quorum",severity="critical"}': "1x9",
                     'kedge_alert_silenced{cluster="a",instance="n3",%s}' % NODE_DOWN: "1x9",
                     'kedge_alert{cluster="a",instance="n1",%s}' % NODE_DOWN: "1x9",
                     'kedge_alert{cluster="a",instance="n2",%s}' % NODE_DOWN: "1x9"},
                    codes(120, "node-down warning"), firing(120, a=["KedgeAlert"]))

    def test_one_cause_is_one_alert_and_only_its_end_resolves_it(self):
        def alert(code, values, severity="warning", mark=""):
            return {'kedge_alert%s{cluster="a",code="%s",severity="%s"}' % (mark, code, severity): values}

        series = {'kedge_quorum{cluster="a"}': "1x60", **alert("cause", "1x30 stale"),
                  **alert("consequence", "1x60"), **alert("consequence", "1x30 stale", mark="_consequence"),
                  **alert("earlier", "1x30 stale"), **alert("earlier", "_x10 1x20 stale", mark="_consequence"),
                  **alert("silenced", "1x60"), **alert("silenced", "1x60", mark="_silenced"),
                  **alert("worse", "1x10 stale"), **alert("worse", "_x11 1x19 stale", "critical"),
                  **alert("unmarked", "1x10")}
        self.replay(series, codes(120, "cause warning", "earlier warning", "worse warning", "unmarked warning"),
                    codes(210, "cause warning", "earlier warning", "worse warning"),
                    codes(450, "cause warning", "earlier warning", "worse warning", "worse critical"),
                    codes(600, "consequence warning"))


@monitoring.needs_prometheus_3
class RulesOnPrometheus3(Rules):
    slow = True
    step_needs = ("servers",)
    promtool = str(monitoring.SERVERS / "usr/bin/promtool")


if __name__ == "__main__":
    harness.main()
