/* SPDX-License-Identifier: Apache-2.0
 * What nodes send each other about measurements (docs/internals/wire.md). Every frame may be lost. */
#ifndef KEDGE_METRICS_MESSAGES_H
#define KEDGE_METRICS_MESSAGES_H

#include "features/metrics/metrics.h"
#include "features/metrics/runs.h"
#include "proto/proto.h"

#define COMMIT_BUCKETS  10
#define REPORT_REPLICAS 4    /* of a volume, including one that joins or leaves */
#define RATE_SCALE      1000 /* rates are in thousandths per second */

/* A rate needs two measurements. */
enum measured { MEASURED_NOTHING, MEASURED_TOTALS, MEASURED_RATES };

enum vm_counter {
	VM_CPU_US,
	VM_DISK_READ,
	VM_DISK_WRITE,
	VM_NET_RECEIVE,
	VM_NET_TRANSMIT,
	VM_CPU_WAIT_US,
	VM_CPU_THROTTLED_US,
	VM_DISK_THROTTLED_US,
	VM_COUNTERS
};
enum volume_counter {
	VOLUME_BYTES_READ,
	VOLUME_BYTES_WRITTEN,
	VOLUME_READS,
	VOLUME_WRITES,
	VOLUME_READS_DONE,
	VOLUME_READ_US,
	VOLUME_WRITES_DONE,
	VOLUME_WRITE_US,
	VOLUME_FLUSHES_DONE,
	VOLUME_FLUSH_US,
	VOLUME_COUNTERS
};

/* PEER_METRICS: a node's measurements of itself. */
struct report {
	uint32_t measured; /* enum measured */
	char version[64];
	uint32_t cpus;
	uint64_t cpu_us, cpu_rate; /* busy time of all CPUs */
	uint64_t memory_bytes, memory_used_bytes;
	uint64_t disk_bytes, disk_free_bytes;
	uint64_t lease_margin_us, lease_expirations;
	uint64_t applied;
	uint64_t commits, commit_us;
	uint64_t commit_buckets[COMMIT_BUCKETS]; /* cumulative */
	uint64_t commit_mean_us;                 /* since the previous report; 0: no commits */
	struct message_bin vms;                  /* struct report_vm each */
	struct message_bin volumes;              /* struct report_volume each: those that it leads */
	struct audit_status audit;
	uint32_t temperature;     /* of the hottest CPU, in degrees Celsius; 0: unknown */
	uint32_t sync_ms;         /* on the disk with the Raft log, rounded up; 0: unknown */
	uint64_t longest_turn_us; /* of the core loop, in the last minute; 0: unknown */
	uint32_t milliwatts;      /* of the CPUs and the memory; 0: unknown */
	uint64_t cpu_excess_us;   /* see host_judge_cpu() */
	bool is_saturated;
	struct message_bin runs;  /* struct run each: its own, while they are active and shortly afterwards */
	bool has_pressure;        /* the kernel reports the next two */
	uint64_t memory_stall_us; /* in which some task waited for memory */
	uint32_t memory_pressure; /* that share of the last minute, in hundredths of a percent */
	bool lacks_memory;        /* see host_judge_memory() */
};

struct report_vm {
	char name[NAME_BYTES_MAX];
	uint64_t gen;
	bool is_running;
	uint32_t measured;
	uint64_t memory_bytes; /* resident */
	uint64_t totals[VM_COUNTERS], rates[VM_COUNTERS];
	bool has_firewall, counts_spoofed;
	uint64_t spoofed;
	uint64_t drops[2];                  /* as filter_add_drops() counts them */
	uint64_t guest_memory_bytes;        /* in use, as its balloon driver reports it; 0: unknown */
	bool has_cpu_waits, has_disk_waits; /* the counters of these waits were measured */
};

/* For how long a volume has waited for one replica, as in struct engine_peer. */
struct report_replica {
	uint32_t node; /* 0: none */
	uint64_t total, rate;
};

struct report_volume {
	char id[VOLUME_NAME_ID];
	uint32_t measured;
	uint64_t totals[VOLUME_COUNTERS], rates[VOLUME_COUNTERS];
	struct message_bin peers; /* struct engine_peer each */
	bool has_allocated;
	uint64_t allocated_bytes;
	bool is_timed;    /* always set: release 0.12 ignores the waits without it */
	uint64_t last_at; /* as in struct engine_traffic */
	struct report_replica replicas[REPORT_REPLICAS];
};

/* PEER_HISTORY_QUERY: the receiver's history of one object, to fill the sender's gaps. */
struct peer_history_query {
	uint64_t id, key;
	uint64_t start_sec;
	uint32_t step_sec, points;
	bool is_peak;    /* the maxima instead of the averages */
	uint64_t object; /* its key, if @key is a record of waits; otherwise 0 */
};

/* PEER_HISTORY_VALUES */
struct peer_history_values {
	uint64_t id;
	struct message_bin values; /* struct history_point each */
};

/* One failover. 0 and "" are unknown. */
struct failover {
	char vm[NAME_BYTES_MAX];
	uint64_t wall; /* of the log entry; identifies the failover together with @vm */
	char from[NAME_BYTES_MAX], to[NAME_BYTES_MAX];
	uint64_t lease_us, takeover_us, start_us, boot_us;
	bool is_started;           /* unused; holds its place in the encoding */
	char uuid[NAME_BYTES_MAX]; /* of the VM; a stored one may have "" */
};

/* PEER_FAILOVERS, and the content of the file `metrics/failovers`. */
struct failover_list {
	uint64_t total;           /* ever seen, if this is the complete list; otherwise 0 */
	struct message_bin items; /* struct failover each */
};

extern const struct message_type report_type, report_vm_type, report_volume_type, peer_history_query_type,
	peer_history_values_type, failover_type, failover_list_type, run_type;

/* [any] Decode the first message of @rest, and remove it from @rest. False at the end, or if it is malformed. */
bool messages_next(const struct message_type *type, struct message_bin *rest, void *ret);

static inline struct message_bin messages_in(const struct buf *b)
{
	return (struct message_bin){b->data, b->len};
}

#endif
