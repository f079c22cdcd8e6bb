/* SPDX-License-Identifier: Apache-2.0
 * Measurements of the cluster: Prometheus metrics, their history, remote write and failover timelines.
 *
 * Each node measures itself, its guests and the volumes that it leads, and reports to every other node. Any node can
 * therefore export and record the whole cluster, without a leader and outside the Raft log. The loop only copies its
 * state; worker threads read /proc, render and access files. Everything here is [loop]. */
#ifndef KEDGE_METRICS_METRICS_H
#define KEDGE_METRICS_METRICS_H

#include "agent/api/feature.h"
#include "agent/job/job.h"

#define METRICS_RANGE_SEC_MAX (400u * 86400)
#define METRICS_TARGET_KIND   "metrics-target"

struct ctl;
struct metrics;

/* The audit trail's part of a node's report. The counts are since kedged started. */
struct audit_status {
	bool is_known; /* the node has opened its trail */
	uint64_t entries, refusals, lost, failed_logins;
	uint32_t recent_failed_logins; /* within AUDIT_LOGIN_WINDOW_MINUTES */
	char failed_login_source[ADDRESS_BYTES_MAX];
	char write_problem[REASON_BYTES_MAX], forward_problem[REASON_BYTES_MAX];
	uint64_t forwarded_revision; /* the newest of the audit targets, if the last delivery to each has succeeded */
	struct audit_reach {
		usec_t kept_us;     /* the age of the oldest entry */
		usec_t expected_us; /* how long entries last at the recent rate, or USEC_INFINITY; 0: unknown */
		bool has_expired;   /* the trail is full, so @kept_us is a limit */
	} reach;
};

/* All pointers must outlive the metrics. */
struct metrics_config {
	struct uv_loop_s *loop;
	const char *dir;
	node_id_t self;
	bool records_history;
	const struct timing *timing;
	const struct worker_settings *settings;
	struct store *store;
	struct consensus *consensus;
	struct node *node;
	struct net *net;
	const struct audit_status *audit; /* NULL: none */
	guests_answer answer;
	struct api *api;
};

struct metrics *metrics_open(const struct metrics_config *config);
/* Once per turn, after node_step(). */
void metrics_step(struct metrics *m);
/* A frame from another node; true if it was one of these. */
bool metrics_frame(struct metrics *m, node_id_t from, const uint8_t *p, size_t n);
void metrics_link_down(struct metrics *m, node_id_t node);
/* Saves the current minute. Call metrics_free() after the loop has ended. */
void metrics_close(struct metrics *m);
/* NULL is allowed; returns NULL. */
struct metrics *metrics_free(struct metrics *m);

/* ---- events; these only take note ---- */

void metrics_committed(struct metrics *m, usec_t latency);
void metrics_vm_resumes(struct metrics *m);

/* ---- requests (docs/internals/wire.md); each @r is answered once, through config.answer ---- */

/* What the sender of @r may see. It must outlive the request; NULL shows everything. A filter hides the nodes. */
struct metrics_filter {
	bool (*shows)(struct request *r, const char *kind, const char *name); /* "vm", "volume" or "project" */
	bool (*shows_alert)(struct request *r, const char *code, const char *object, const char *key);
};

extern const struct result metrics_text_result, metrics_top_result, metrics_history_result, node_hardware_result,
	failover_list_result;

void metrics_export(struct metrics *m, struct request *r, const struct metrics_filter *filter);
enum { TOP_VMS = 1, TOP_NODES = 2, TOP_VOLUMES = 4 };
void metrics_top(struct metrics *m, struct request *r, const struct metrics_filter *filter, unsigned lists);
void metrics_hardware(struct metrics *m, struct request *r);
/* @end_sec: 0 for now. */
void metrics_history(struct metrics *m, struct request *r, const char *kind, const char *name, uint64_t range_sec,
		     uint64_t end_sec);
/* @vm: "" for all. */
void metrics_pack_failovers(const struct metrics *m, const char *vm, struct request *r,
			    const struct metrics_filter *filter, struct pack *out);

/* [any] Of the core and all features. NULL past the last. */
const struct metric *metrics_family_at(size_t i);

/* Include @own in this node's reports. */
void metrics_report_audit(struct metrics *m, const struct audit_status *own);
/* As @node last reported it. False: unknown. */
bool metrics_audit_status(const struct metrics *m, node_id_t node, struct audit_status *ret);

/* As @node last reported it; see host_judge_cpu(). */
bool metrics_is_saturated(const struct metrics *m, node_id_t node);
/* Likewise; see host_judge_memory(). */
bool metrics_lacks_memory(const struct metrics *m, node_id_t node);

/* The current CPU load of @vm, from 0 to 1. False: unknown. */
bool metrics_member_load(const struct metrics *m, const struct store_vm *vm, double *ret);

/* ---- remote write ---- */

/* What this node has observed since it became the leader. */
struct metrics_push_status {
	char name[NAME_BYTES_MAX];
	usec_t succeeded_wall; /* 0: not yet */
	unsigned failures;     /* in a row */
	char error[256];
};

/* NULL past the last target. @m may be NULL. */
const struct metrics_push_status *metrics_push_status(const struct metrics *m, size_t i);

#endif
