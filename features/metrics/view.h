/* SPDX-License-Identifier: Apache-2.0
 * A copy of the cluster's state and of the nodes' reports. The loop takes it, and a worker thread uses it. */
#ifndef KEDGE_METRICS_VIEW_H
#define KEDGE_METRICS_VIEW_H

#include "agent/worker/worker.h"
#include "features/metrics/history.h"
#include "features/metrics/messages.h"
#include "features/metrics/metrics.h"
#include "features/metrics/worker/push.h"

struct metrics;
struct metrics_filter;
struct request;
struct store_project;

struct view_node {
	char name[NAME_BYTES_MAX]; /* "": there is no such node */
	bool is_up, is_voter, is_witness, is_asleep;
	bool is_out; /* unreachable for longer than a restart of kedged that its guests survive */
	bool has_shortfall;
	uint64_t shortfall_bytes;
	struct buf encoded; /* its report; empty: it has none that is current */
	struct report report;
};

struct view_vm {
	char name[NAME_BYTES_MAX];
	char project[NAME_BYTES_MAX]; /* "" unless the view has projects */
	uint64_t key;                 /* in the history */
	node_id_t owner;
	uint64_t gen;
	bool is_wanted, can_fail_over;
	uint32_t vcpus, failures;
	uint64_t memory_bytes;
	usec_t failover_wall, failover_us; /* of its last complete failover; 0: none */
	enum { VIEW_NEVER_MOVED, VIEW_MOVING, VIEW_MOVED, VIEW_NOT_MOVED } migration;
	bool has_just_moved; /* its new node may not have reported it yet */
	usec_t migration_pause;
	struct report_vm report;          /* zero if its node has not reported this generation */
	const struct report_volume *disk; /* the one that it waits for most, after view_decode(); NULL: unknown */
};

struct view_volume {
	char id[VOLUME_NAME_ID];
	char name[NAME_BYTES_MAX], vm[NAME_BYTES_MAX];
	uint64_t size;
	node_id_t primary;
	uint32_t wanted, in_sync;
	struct store_findings findings;
	bool is_deleted;
	usec_t degraded_wall;        /* 0: all are in sync */
	struct report_volume report; /* zero if its primary has not reported it */
};

struct view_alert {
	const char *code; /* static */
	bool is_critical, is_silenced, is_consequence;
	char object[NAME_BYTES_MAX], key[ALERT_KEY_BYTES_MAX];
};

/* A passthrough device on one node. */
struct view_device {
	char name[NAME_BYTES_MAX], vm[NAME_BYTES_MAX];
	node_id_t node;
	bool is_available;
};

struct view_certificate {
	const char *kind; /* static */
	char name[NAME_BYTES_MAX];
	usec_t expires;
};

struct view {
	char cluster[NAME_BYTES_MAX], cluster_id[NAME_BYTES_MAX];
	node_id_t self, leader;
	bool has_quorum, is_shut_down, is_rebooting;
	uint64_t term, failovers, state_bytes;
	uint32_t level;
	usec_t wall;
	usec_t push_interval; /* 0: the view is not pushed */
	size_t n_nodes, n_vms, n_volumes, n_alerts;
	struct view_node *nodes;     /* indexed by ID, from 1 to @n_nodes; entry 0 is empty */
	struct view_vm *vms;         /* by name */
	struct view_volume *volumes; /* by ID, after view_decode() */
	struct view_alert *alerts;
	size_t n_devices;
	struct view_device *devices;
	size_t n_projects; /* 0 until one is defined */
	struct store_project *projects;
	bool is_narrow; /* it has only what some projects may see */
	bool is_rotating_ca;
	size_t n_certificates;
	struct view_certificate *certificates;
	struct buf samples; /* struct metric_sample each, from the features */
};

/* ---- view.c ---- */

/* [loop] */
void view_take(struct metrics *m, struct view *ret);
/* [loop] Add the alerts, the devices and the features' samples, which only the export needs. */
void view_take_alerts(struct metrics *m, struct view *v);
/* [worker] Fill in the reports. Call it before any of the functions below. */
void view_decode(struct view *v);
/* [any] */
void view_free(struct view *v);

/* [any] NULL: there is none. */
struct view_vm *view_find_vm(const struct view *v, const char *name);
struct view_volume *view_find_volume(const struct view *v, const char *id);
/* [any] An empty node for an unknown @id. */
const struct view_node *view_node_by_id(const struct view *v, node_id_t id);
/* [any] 1, 0, or NaN if this node cannot tell. */
float view_vm_up(const struct view *v, const struct view_vm *vm);

/* ---- projects.c ---- */

/* [loop] */
void view_take_projects(struct metrics *m, struct view *v);
/* [loop] Remove what the sender of @r may not see. */
void view_narrow(struct view *v, const struct metrics_filter *filter, struct request *r);

/* ---- families.c ---- */

/* [worker] Append the Prometheus text format, or a struct push_sample for each series. */
void view_write_text(const struct view *v, struct buf *ret);
void view_write_samples(const struct view *v, struct buf *ret);

/* The upper bounds of the histogram of commits. */
extern const usec_t view_commit_bounds[COMMIT_BUCKETS];

/* ---- series.c ---- */

/* Positions among the values of a VM. */
enum { SERIES_CPU, SERIES_MEMORY, SERIES_FIRST_RATE, SERIES_NET_RECEIVE = 4, SERIES_NET_TRANSMIT };

struct series {
	const char *name, *unit; /* NULL behind the last */
};

/* [any] What the history has of "vm", "node" or "volume", in the order of the values; NULL for another kind. */
const struct series *series_of_kind(const char *kind);
/* The second record of a VM, for which the first has no space. */
#define SERIES_GUEST "/guest"
extern const struct series guest_series[];
/* Its record of waits. Those of a volume have a value for each node ID, from 1. */
extern const struct series vm_wait_series[];
/* [any] Round @value to four significant digits, but keep all of a larger integer. NaN: it is out of range. */
double series_round(double value);
/* In the table of a result: the type of such a value, and of a list of them. */
#define SERIES_VALUE  RESULT_NUMBER | OR_UNKNOWN, .rounded_by = series_round
#define SERIES_VALUES RESULT_NUMBER | OR_UNKNOWN | AS_LIST, .rounded_by = series_round
/* [worker] Add the current value of every series to @t. */
void view_add_points(const struct view *v, struct history_table *t);
/* [worker] Pack the result of metrics.top, with the lists in @lists. */
void view_pack_top(const struct view *v, unsigned lists, struct pack *p);

#endif
