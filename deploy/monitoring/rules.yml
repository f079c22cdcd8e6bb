# Prometheus rules for Kedge. They work with scraped metrics and with remote write.
#
# Every node exports the whole cluster, so each rule merges the instances, and prefers those with a quorum. Missing data
# is not health: while a site is unreachable or has no quorum, its alerts neither begin nor end (kedge:unknown and
# kedge:held). Each rule uses the results of those above it, so keep them in one group, and in this order.
#
# A site is never forgotten. When one is closed or renamed, put this rule into a file of your own:
#   - {record: "kedge:retired", expr: vector(1), labels: {cluster: shop-7}}
groups:
  - name: kedge
    interval: 15s
    rules:
      # kedge_quorum of the instances whose next sample is less than 35 s overdue. Without a push interval,
      # clamp_min() assumes 30 s. Prometheus itself would serve the last push for five minutes.
      - record: kedge:quorum
        expr: >-
          kedge_quorum
          and time() - timestamp(kedge_quorum) < 35 + (kedge_push_interval_seconds or clamp_min(kedge_quorum, 30))

      # One series for each site. It is 0 for a site that has never responded to a scrape.
      - record: kedge:last_contact_timestamp_seconds
        expr: >-
          (max by (cluster) (timestamp(kedge_quorum))
           or last_over_time(kedge:last_contact_timestamp_seconds[1h])
           or last_over_time(kedge:last_contact_timestamp_seconds:hourly[30d])
           or 0 * max by (cluster) (up{job=~"kedge.*"}))
          unless on (cluster) kedge:retired

      # The sites whose state is unknown.
      - record: kedge:unknown
        expr: group by (cluster) (kedge:last_contact_timestamp_seconds) unless on (cluster) kedge:quorum == 1

      # The firing alerts that cannot be judged now: those of such a site, and those of a node without measurements.
      # A pending alert outlasts two failed scrapes, or it would never fire on a bad line. The third is KedgeMetricsMissing.
      - record: kedge:held
        expr: >-
          (ALERTS{alertname=~"Kedge.+", alertstate="firing"} or kedge:held{alertstate="firing"})
          and on (cluster) kedge:unknown
          or (ALERTS{alertname=~"Kedge.+", alertstate="firing"} or kedge:held{alertstate="firing"})
          and on (cluster, node) (kedge_node_up unless on (cluster, node) kedge_node_info)
          or ALERTS{alertname=~"Kedge.+", alertstate="pending"}
          and on (cluster) (kedge:unknown and on (cluster) max_over_time(kedge:quorum[40s]) == 1)

      # Kedge's alerts that are not silenced. One that the newest push lacks has ended, even without a stale marker.
      - record: kedge:alert
        expr: >-
          group by (cluster, code, object, severity) (
            (timestamp(kedge_alert) >= ignoring (code, object, severity) group_left timestamp(kedge_quorum)
             unless kedge_alert_silenced)
            and on (cluster, instance) kedge:quorum == 1)

      # A consequence of another alert does not fire. An alert that has fired is not resolved by becoming a consequence,
      # or by becoming critical.
      - alert: KedgeAlert
        expr: >-
          group by (cluster, code, object, severity) (
            kedge:alert
            unless on (cluster, code, object, severity)
            (kedge_alert_consequence and on (cluster, instance) kedge:quorum == 1)
            or kedge:held{alertname="KedgeAlert"}
            or ALERTS{alertname="KedgeAlert", alertstate="firing"}
            and on (cluster, code, object, severity) kedge:alert
            or ALERTS{alertname="KedgeAlert", alertstate="firing", severity="warning"}
            and on (cluster, code, object) kedge:alert)
        for: 1m
        keep_firing_for: 30s
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.code }}{{ with $labels.object }} {{ . }}{{ end }}"
          description: Run `kedge status` for the cause and the remedy.

      - alert: KedgeNoQuorum
        expr: max by (cluster) (kedge:quorum) == 0 or group by (cluster) (kedge:held{alertname="KedgeNoQuorum"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no quorum"
          description: VMs are frozen. Start a majority of the voters and check the network between them.

      # If the site returns without a quorum, this ends only when KedgeNoQuorum fires.
      - alert: KedgeMetricsMissing
        expr: >-
          kedge:unknown unless on (cluster) kedge:quorum
          or group by (cluster) (kedge:held{alertname="KedgeMetricsMissing"})
          unless on (cluster) ALERTS{alertname="KedgeNoQuorum", alertstate="firing"}
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no metrics"
          description: >-
            The site is unreachable or without power. With remote write, it may also have lost its quorum, or its clock
            may be slow. If the site was closed or renamed, retire it as rules.yml describes.

      # It outlasts the failure of one of the clusters, which the other one hides.
      - alert: KedgeNameShared
        expr: count by (cluster) (group by (cluster, id) (kedge_cluster_info{id!=""})) > 1
        for: 10m
        keep_firing_for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: several sites have this name"
          description: Their series are mixed. Give each its own label `cluster`, in `external-labels` or in the scrape job.

      - alert: KedgeVMFailedOver
        expr: >-
          time() - max by (cluster, vm) (kedge_vm_last_failover_timestamp_seconds) < 600
          or group by (cluster, vm) (kedge:held{alertname="KedgeVMFailedOver"})
        keep_firing_for: 30s
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.cluster }}: VM {{ $labels.vm }} has failed over"
          description: Run `kedge failovers` for the timeline.

      - alert: KedgeBlocksRepaired
        expr: >-
          max by (cluster, volume) (delta(kedge_volume_repaired_blocks_total[15m])) > 0
          or group by (cluster, volume) (kedge:held{alertname="KedgeBlocksRepaired"})
        keep_firing_for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: blocks of volume {{ $labels.volume }} were repaired"
          description: A disk may be failing. Run `kedge events` to find its node.

      - alert: KedgeLeaseMarginLow
        expr: >-
          min by (cluster, node) (kedge_node_lease_margin_seconds) < 1 unless on (cluster) kedge:unknown
          or group by (cluster, node) (kedge:held{alertname="KedgeLeaseMarginLow"})
        for: 5m
        keep_firing_for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: lease renewals of node {{ $labels.node }} are late"
          description: Its VMs freeze if the lease expires. Check for packet loss and for an overloaded node.

      - alert: KedgeCommitsSlow
        expr: >-
          max by (cluster, node) (histogram_quantile(0.9, rate(kedge_raft_commit_duration_seconds_bucket[15m]))) > 0.25
          unless on (cluster) kedge:unknown
          or group by (cluster, node) (kedge:held{alertname="KedgeCommitsSlow"})
        for: 15m
        keep_firing_for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: Raft commits are slow"
          description: This delays changes and failovers. Check the disks of the voters and the network between them.

      - alert: KedgeNodeMemoryLow
        expr: >-
          max by (cluster, node) (kedge_node_memory_used_bytes / kedge_node_memory_bytes) > 0.95
          unless on (cluster) kedge:unknown
          or group by (cluster, node) (kedge:held{alertname="KedgeNodeMemoryLow"})
        for: 10m
        keep_firing_for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: node {{ $labels.node }} is low on memory"
          description: The kernel may kill a VM. Run `kedge top`, and stop a VM or add memory.

  # Remembers the sites through an outage of Prometheus itself, with few samples to read.
  - name: kedge-hourly
    interval: 1h
    rules:
      - record: kedge:last_contact_timestamp_seconds:hourly
        expr: kedge:last_contact_timestamp_seconds
