/* SPDX-License-Identifier: Apache-2.0
 * The metrics of the core. Names and labels are a stable interface. */
#ifndef KEDGE_METRICS_FAMILIES_H
#define KEDGE_METRICS_FAMILIES_H

/* X(name without "kedge_", type, help, labels...). After a change, run `unit_metrics --write`. */
/* clang-format off */
#define FAMILIES(X) \
	X(cluster_info, gauge, "Always 1. Names the cluster and, except with remote write, the exporting node.", "name", "id", "node") \
	X(push_interval_seconds, gauge, "The time between pushes. Only with remote write.", NULL) \
	X(cluster_feature_level, gauge, "The cluster feature level.", NULL) \
	X(quorum, gauge, "1 if the exporting node is in contact with a leader that has a majority.", NULL) \
	X(raft_term, gauge, "The current Raft term. It rises with each election.", NULL) \
	X(state_bytes, gauge, "The size of the cluster state on the exporting node.", NULL) \
	X(raft_commit_duration_seconds, histogram, "Time to commit and apply a log entry while the node was the leader.", "node", "le") \
	X(failovers_total, counter, "VMs that were moved because the lease of their node expired.", NULL) \
	X(site_shutdown, gauge, "1 while a site shutdown keeps the VMs stopped.", NULL) \
	X(rolling_reboot, gauge, "1 while the cluster is rebooting nodes.", NULL) \
	X(certificate_expiry_timestamp_seconds, gauge, "When a certificate expires, in Unix time. The kind is ca, node, witness, admin (named by its node), user (the newest of each name) or acme.", "kind", "name") \
	X(ca_rotation, gauge, "1 until every member has a certificate from the new CA.", NULL) \
	X(alerts, gauge, "The number of active alerts.", "severity") \
	X(alert, gauge, "1 for each active alert.", "code", "severity", "object") \
	X(alert_silenced, gauge, "1 for each active alert that is silenced.", "code", "severity", "object") \
	X(alert_consequence, gauge, "1 for each active alert that only follows from another, which is at least as severe.", "code", "severity", "object") \
	X(node_up, gauge, "1 if the exporting node is connected to the node.", "node") \
	X(node_asleep, gauge, "1 if the node is powered off on purpose, or is being woken.", "node") \
	X(node_leader, gauge, "1 if the node is the leader.", "node") \
	X(node_failover_shortfall_bytes, gauge, "Memory of the VMs that would find no capacity if the node failed. Only the leader exports it, and only with a placement rule or policy.", "node") \
	X(node_witness, gauge, "1 if the node is a witness, which has no further node metrics.", "node") \
	X(node_voter, gauge, "1 if the node is a voter.", "node") \
	X(node_info, gauge, "Always 1. Gives the version of kedged.", "node", "version") \
	X(node_applied_index, gauge, "The last Raft log index that the node has applied.", "node") \
	X(node_lease_margin_seconds, gauge, "The least time that was left on the node's lease in the last minute. At 0, its VMs were frozen.", "node") \
	X(node_lease_expirations_total, counter, "How often the node's lease has expired.", "node") \
	X(node_sync_duration_seconds, gauge, "The median time of the last three syncs on the disk with the Raft log.", "node") \
	X(node_longest_iteration_seconds, gauge, "The longest iteration, in the last minute, of the loop that runs Raft, leases and failover.", "node") \
	X(node_cpus, gauge, "The number of logical CPUs.", "node") \
	X(node_cpu_seconds_total, counter, "Time that all CPUs together were busy.", "node") \
	X(node_temperature_celsius, gauge, "The temperature of the hottest CPU. Absent without a supported sensor.", "node") \
	X(node_power_watts, gauge, "The power draw of the CPUs and the memory. Absent without RAPL counters.", "node") \
	X(node_memory_bytes, gauge, "Total memory.", "node") \
	X(node_memory_used_bytes, gauge, "Memory in use, excluding reclaimable caches.", "node") \
	X(node_memory_pressure_ratio, gauge, "The share of the last minute in which some task waited for memory. Absent without the kernel's pressure stall information.", "node") \
	X(node_memory_stall_seconds_total, counter, "Time in which some task waited for memory. Absent likewise.", "node") \
	X(node_disk_bytes, gauge, "Capacity for volumes.", "node") \
	X(node_disk_free_bytes, gauge, "Free space for volumes.", "node") \
	X(project_used, gauge, "What the project uses of vms, vcpus, memory or disk; the last two in bytes. Absent until a project is defined.", "project", "resource") \
	X(project_quota, gauge, "The project's quota for the resource, if it has one.", "project", "resource") \
	X(vm_project_info, gauge, "Always 1. Gives the VM's project. Absent until a project is defined.", "vm", "project") \
	X(vm_info, gauge, "Always 1. Gives the node on which the VM is placed, if any.", "vm", "node") \
	X(vm_wanted, gauge, "1 if the VM should run.", "vm") \
	X(vm_up, gauge, "1 if the VM is running and not frozen; 0 also if its node is unreachable for longer than a lease. Absent if the exporting node cannot tell.", "vm") \
	X(vm_failover_ready, gauge, "1 if another node can take over the VM.", "vm") \
	X(vm_consecutive_failures, gauge, "Unexpected exits and failed starts in a row.", "vm") \
	X(vm_migrating, gauge, "1 while the VM is being migrated live; absent if it never was.", "vm") \
	X(vm_last_migration_success, gauge, "1 if the last live migration of the VM succeeded.", "vm") \
	X(vm_last_migration_pause_seconds, gauge, "The guest's pause in the last live migration, if that succeeded.", "vm") \
	X(vm_last_failover_timestamp_seconds, gauge, "When the VM last failed over, in Unix time.", "vm") \
	X(vm_last_failover_duration_seconds, gauge, "Time from the last lease renewal of the failed node until the VM began to boot.", "vm") \
	X(vm_vcpus, gauge, "The configured number of virtual CPUs.", "vm") \
	X(vm_cpu_seconds_total, counter, "CPU time used by the VM's QEMU process.", "vm") \
	X(vm_cpu_wait_seconds_total, counter, "Time that all vCPUs together were ready to run but had no CPU. It can include throttled time.", "vm") \
	X(vm_cpu_throttled_seconds_total, counter, "Time that all vCPUs together were stopped by the VM's CPU limit.", "vm") \
	X(vm_memory_bytes, gauge, "The configured memory.", "vm") \
	X(vm_memory_resident_bytes, gauge, "Host memory used by the VM's QEMU process.", "vm") \
	X(vm_memory_used_bytes, gauge, "Memory in use inside the guest, excluding reclaimable caches. Absent without a balloon device and its driver.", "vm") \
	X(vm_disk_read_bytes_total, counter, "Data read from all disks.", "vm") \
	X(vm_disk_written_bytes_total, counter, "Data written to all disks.", "vm") \
	X(vm_disk_throttled_seconds_total, counter, "Time in which a disk ran at 90% or more of its IOPS or bandwidth limit, judged every 5 s.", "vm") \
	X(vm_network_receive_bytes_total, counter, "Data received on all NICs.", "vm") \
	X(vm_network_transmit_bytes_total, counter, "Data sent on all NICs.", "vm") \
	X(vm_firewall_dropped_inbound_total, counter, "Inbound packets that match no rule of the VM's firewall, including broadcasts.", "vm") \
	X(vm_firewall_dropped_outbound_total, counter, "The same for outbound packets.", "vm") \
	X(vm_spoofed_frames_total, counter, "Frames of the guest that anti-spoofing has dropped for their sender or VLAN.", "vm") \
	X(device_available, gauge, "1 if the passthrough device can be used on the node. Only the leader exports it for other nodes than itself. The label `vm` names the VM that lists it, if any.", "device", "node", "vm") \
	X(volume_size_bytes, gauge, "The size of the volume.", "volume") \
	X(volume_allocated_bytes, gauge, "The disk space that the data of the primary replica takes.", "volume") \
	X(volume_replicas_wanted, gauge, "The configured number of replicas.", "volume") \
	X(volume_replicas_in_sync, gauge, "The number of replicas that are in sync.", "volume") \
	X(volume_degraded_seconds, gauge, "For how long fewer replicas than configured have been in sync.", "volume") \
	X(volume_undecided_blocks, gauge, "Blocks that differ between replicas, with no majority for one copy.", "volume") \
	X(volume_unreadable_blocks, gauge, "Unreadable blocks that could not be repaired.", "volume") \
	X(volume_repaired_blocks_total, counter, "Corrupt or unreadable blocks that were rewritten from another replica.", "volume") \
	X(volume_replica_lag_bytes, gauge, "Data that the primary still has to copy to the replica. Absent while the replica is unreachable.", "volume", "node") \
	X(volume_request_duration_seconds, summary, "Time from the arrival of a read, write or flush at the primary until its completion.", "volume", "operation") \
	X(volume_replica_wait_seconds_total, counter, "The durations of the writes and flushes that the replica was the last to complete.", "volume", "node") \
	X(volume_read_bytes_total, counter, "Data read by clients.", "volume") \
	X(volume_written_bytes_total, counter, "Data written by clients.", "volume") \
	X(volume_reads_total, counter, "Read requests of clients.", "volume") \
	X(volume_writes_total, counter, "Write requests of clients.", "volume")
/* clang-format on */

#endif
