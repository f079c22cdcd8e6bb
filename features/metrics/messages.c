/* SPDX-License-Identifier: Apache-2.0
 * The messages about measurements, as tables. */
#include "features/metrics/messages.h"

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define COUNTER(i)     F(U64, totals[i]), F(U64, rates[i])
#define REPLICA(i)     F(U32, replicas[i].node), F(U64, replicas[i].total), F(U64, replicas[i].rate)
#define BUCKET(i)      F(U64, commit_buckets[i])
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct report
TYPE(report, PEER_METRICS, F(U32, measured), F(STR, version), F(U32, cpus), F(U64, cpu_us), F(U64, cpu_rate),
     F(U64, memory_bytes), F(U64, memory_used_bytes), F(U64, disk_bytes), F(U64, disk_free_bytes),
     F(U64, lease_margin_us), F(U64, lease_expirations), F(U64, applied), F(U64, commits), F(U64, commit_us), BUCKET(0),
     BUCKET(1), BUCKET(2), BUCKET(3), BUCKET(4), BUCKET(5), BUCKET(6), BUCKET(7), BUCKET(8), BUCKET(9),
     F(U64, commit_mean_us), F(BIN, vms), F(BIN, volumes), F(BOOL, audit.is_known), F(U64, audit.entries),
     F(U64, audit.refusals), F(U64, audit.lost), F(U64, audit.failed_logins), F(U32, audit.recent_failed_logins),
     F(STR, audit.failed_login_source), F(STR, audit.write_problem), F(STR, audit.forward_problem), F(U32, temperature),
     F(U32, sync_ms), F(U64, longest_turn_us), F(U32, milliwatts), F(U64, cpu_excess_us), F(BOOL, is_saturated),
     F(BIN, runs), F(BOOL, has_pressure), F(U64, memory_stall_us), F(U32, memory_pressure), F(BOOL, lacks_memory),
     F(U64, audit.reach.kept_us), F(U64, audit.reach.expected_us), F(BOOL, audit.reach.has_expired),
     F(U64, audit.forwarded_revision));
#undef T

#define T struct report_vm
TYPE(report_vm, PEER_METRICS_VM, F(STR, name), F(U64, gen), F(BOOL, is_running), F(U32, measured), F(U64, memory_bytes),
     COUNTER(VM_CPU_US), COUNTER(VM_DISK_READ), COUNTER(VM_DISK_WRITE), COUNTER(VM_NET_RECEIVE),
     COUNTER(VM_NET_TRANSMIT), F(BOOL, has_firewall), F(U64, drops[0]), F(U64, drops[1]), F(U64, guest_memory_bytes),
     F(BOOL, has_cpu_waits), F(BOOL, has_disk_waits), COUNTER(VM_CPU_WAIT_US), COUNTER(VM_CPU_THROTTLED_US),
     COUNTER(VM_DISK_THROTTLED_US), F(BOOL, counts_spoofed), F(U64, spoofed));
#undef T

#define T struct report_volume
TYPE(report_volume, PEER_METRICS_VOLUME, F(STR, id), F(U32, measured), COUNTER(VOLUME_BYTES_READ),
     COUNTER(VOLUME_BYTES_WRITTEN), COUNTER(VOLUME_READS), COUNTER(VOLUME_WRITES), F(BIN, peers),
     F(BOOL, has_allocated), F(U64, allocated_bytes), F(BOOL, is_timed), F(U64, last_at), COUNTER(VOLUME_READS_DONE),
     COUNTER(VOLUME_READ_US), COUNTER(VOLUME_WRITES_DONE), COUNTER(VOLUME_WRITE_US), COUNTER(VOLUME_FLUSHES_DONE),
     COUNTER(VOLUME_FLUSH_US), REPLICA(0), REPLICA(1), REPLICA(2), REPLICA(3));
#undef T

#define T struct peer_history_query
TYPE(peer_history_query, PEER_HISTORY_QUERY, F(U64, id), F(U64, key), F(U64, start_sec), F(U32, step_sec),
     F(U32, points), F(BOOL, is_peak), F(U64, object));
#undef T

#define T struct peer_history_values
TYPE(peer_history_values, PEER_HISTORY_VALUES, F(U64, id), F(BIN, values));
#undef T

#define T struct failover
TYPE(failover, PEER_FAILOVER, F(STR, vm), F(U64, wall), F(STR, from), F(STR, to), F(U64, lease_us), F(U64, takeover_us),
     F(U64, start_us), F(U64, boot_us), F(BOOL, is_started), F(STR, uuid));
#undef T

#define T struct failover_list
TYPE(failover_list, PEER_FAILOVERS, F(U64, total), F(BIN, items));
#undef T

/* It is never a frame, so it needs no ID among those of the peers. */
#define T struct run
TYPE(run, 1, F(U32, kind), F(STR, object), F(STR, project), F(STR, node), F(STR, target), F(U64, started),
     F(U64, ended), F(U64, done_bytes), F(U64, total_bytes), F(STR, error), F(U32, repeats), F(BOOL, has_failed));
#undef T

bool messages_next(const struct message_type *type, struct message_bin *rest, void *ret)
{
	size_t used;

	if (rest->n == 0 || message_decode(type, rest->p, rest->n, ret, &used) < 0)
		return false;
	rest->p += used;
	rest->n -= used;
	return true;
}
