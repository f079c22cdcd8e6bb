# Prometheus alert rules for Kedge. They work with scraped metrics and with remote write.
# Every node exports the whole cluster, so each rule merges the instances, and prefers those with a quorum.
groups:
  - name: kedge
    rules:
      - alert: KedgeAlert
        expr: max by (cluster, code, object, severity) ((kedge_alert unless kedge_alert_silenced) and on (cluster, instance) kedge_quorum == 1)
        for: 1m
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.code }} {{ $labels.object }}"
          description: Run `kedge status` for the cause and the remedy.

      - alert: KedgeNoQuorum
        expr: max by (cluster) (kedge_quorum) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no quorum"
          description: VMs are frozen. Start a majority of the voters and check the network between them.

      - alert: KedgeMetricsMissing
        expr: group by (cluster) (last_over_time(kedge_quorum[1d])) unless group by (cluster) (kedge_quorum)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no metrics"
          description: The site is unreachable or without power. With remote write, it may also have lost its quorum.

      - alert: KedgeVMFailedOver
        expr: time() - max by (cluster, vm) (kedge_vm_last_failover_timestamp_seconds) < 600
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.cluster }}: VM {{ $labels.vm }} has failed over"
          description: Run `kedge failovers` for the timeline.

      - alert: KedgeBlocksRepaired
        expr: max by (cluster, volume) (delta(kedge_volume_repaired_blocks_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: blocks of volume {{ $labels.volume }} were repaired"
          description: A disk may be failing. Run `kedge events` to find its node.

      - alert: KedgeLeaseMarginLow
        expr: min by (cluster, node) (kedge_node_lease_margin_seconds) < 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: lease renewals of node {{ $labels.node }} are late"
          description: Its VMs freeze if the lease expires. Check for packet loss and for an overloaded node.

      - alert: KedgeCommitsSlow
        expr: >-
          max by (cluster, node) (histogram_quantile(0.9, rate(kedge_raft_commit_duration_seconds_bucket[15m]))) > 0.25
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: Raft commits are slow"
          description: This delays changes and failovers. Check the disks of the voters and the network between them.

      - alert: KedgeNodeMemoryLow
        expr: max by (cluster, node) (kedge_node_memory_used_bytes / kedge_node_memory_bytes) > 0.95
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: node {{ $labels.node }} is low on memory"
          description: The kernel may kill a VM. Run `kedge top`, and stop a VM or add memory.
