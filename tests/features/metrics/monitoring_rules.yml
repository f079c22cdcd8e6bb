# Unit tests of deploy/monitoring/rules.yml, for `promtool test rules`. Cluster "bad" must fire each alert, and "good" none.
rule_files: [../../../deploy/monitoring/rules.yml]
evaluation_interval: 1m
tests:
  - name: a node that is cut off neither raises nor hides an alert
    interval: 1m
    input_series:
      - {series: 'kedge_quorum{cluster="good", instance="n1"}', values: 1x9}
      - {series: 'kedge_quorum{cluster="good", instance="n2"}', values: 0x9}
      - {series: 'kedge_alert{cluster="good", instance="n2", code="no-quorum", severity="critical"}', values: 1x9}
      - {series: 'kedge_quorum{cluster="bad", instance="n1"}', values: 1x9}
      - {series: 'kedge_quorum{cluster="bad", instance="n2"}', values: 1x9}
      - series: 'kedge_alert{cluster="bad", instance="n1", code="node-down", object="n3", severity="warning"}'
        values: 1x9
      - series: 'kedge_alert{cluster="bad", instance="n2", code="node-down", object="n3", severity="warning"}'
        values: 1x9
    alert_rule_test:
      - eval_time: 5m
        alertname: KedgeAlert
        exp_alerts:
          - exp_labels: {cluster: bad, code: node-down, object: n3, severity: warning}
            exp_annotations:
              summary: "bad: node-down n3"
              description: Run `kedge status` for the cause and the remedy.
      - {eval_time: 5m, alertname: KedgeNoQuorum}

  - name: the other alerts
    interval: 1m
    input_series:
      - {series: 'kedge_quorum{cluster="good"}', values: 1x60}
      - {series: 'kedge_quorum{cluster="bad"}', values: 0x35}
      - {series: 'kedge_vm_last_failover_timestamp_seconds{cluster="good"}', values: 60x60}
      - {series: 'kedge_vm_last_failover_timestamp_seconds{cluster="bad"}', values: 1700x35}
      - {series: 'kedge_node_lease_margin_seconds{cluster="good"}', values: 1.8x27 0.2 0.2 1.8x30}
      - {series: 'kedge_node_lease_margin_seconds{cluster="bad"}', values: 0.6x35}
      - {series: 'kedge_raft_commit_duration_seconds_bucket{cluster="good", le="0.25"}', values: 0+10x60}
      - {series: 'kedge_raft_commit_duration_seconds_bucket{cluster="good", le="+Inf"}', values: 0+10x60}
      - {series: 'kedge_raft_commit_duration_seconds_bucket{cluster="bad", le="0.25"}', values: 0+5x35}
      - {series: 'kedge_raft_commit_duration_seconds_bucket{cluster="bad", le="1"}', values: 0+10x35}
      - {series: 'kedge_raft_commit_duration_seconds_bucket{cluster="bad", le="+Inf"}', values: 0+10x35}
      - {series: 'kedge_volume_repaired_blocks_total{cluster="good"}', values: 3x60}
      - {series: 'kedge_volume_repaired_blocks_total{cluster="bad"}', values: 0x25 1x9}
      - {series: 'kedge_node_memory_bytes{cluster="good"}', values: 100x60}
      - {series: 'kedge_node_memory_used_bytes{cluster="good"}', values: 90x60}
      - {series: 'kedge_node_memory_bytes{cluster="bad"}', values: 100x35}
      - {series: 'kedge_node_memory_used_bytes{cluster="bad"}', values: 97x35}
    promql_expr_test:
      - eval_time: 30m
        expr: count by (cluster, alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{cluster="bad", alertname="KedgeNoQuorum"}', value: 1}
          - {labels: '{cluster="bad", alertname="KedgeVMFailedOver"}', value: 1}
          - {labels: '{cluster="bad", alertname="KedgeBlocksRepaired"}', value: 1}
          - {labels: '{cluster="bad", alertname="KedgeLeaseMarginLow"}', value: 1}
          - {labels: '{cluster="bad", alertname="KedgeCommitsSlow"}', value: 1}
          - {labels: '{cluster="bad", alertname="KedgeNodeMemoryLow"}', value: 1}
      - eval_time: 55m
        expr: count by (cluster, alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{cluster="bad", alertname="KedgeMetricsMissing"}', value: 1}
