/* SPDX-License-Identifier: Apache-2.0
 * What the files of metrics/ share. Everything is [loop] unless it is marked. */
#ifndef KEDGE_METRICS_INTERNAL_H
#define KEDGE_METRICS_INTERNAL_H

#include "features/metrics/metrics.h"
#include "features/metrics/energy.h"
#include "features/metrics/view.h"

#include <uv.h>

#define SAMPLE_EVERY   (5 * USEC_PER_SEC)
#define REPORT_VALID   (4 * SAMPLE_EVERY)
#define FAILOVERS_MAX  256
#define SERIES_VM_UP   6
#define LANE_TASKS_MAX 32

/* ---- lane.c: tasks that run on a worker thread, one after the other ---- */

/* Embedded in a struct of the caller. */
struct task {
	void (*begin)(struct task *t); /* just before @run; may be NULL. Otherwise both are skipped after closing. */
	void (*run)(struct task *t);   /* [worker] */
	void (*done)(struct task *t);  /* always; it may free @t */
	struct metrics *m;             /* set by lane_add() */
	struct task *next;
};

/* Zero-initialize. */
struct lane {
	uv_work_t work;
	struct task *first; /* is running */
	size_t n;
	usec_t since;
};

void lane_add(struct metrics *m, struct lane *lane, struct task *t);
/* It is full, or its current task has been blocked for a long time. */
bool lane_is_congested(const struct lane *lane);

/* ---- the state ---- */

struct peer {
	struct buf report; /* the last frame */
	usec_t lost;       /* when its link went down, or this process started */
	usec_t heard;      /* when it came */
	bool needs_report, has_failovers;
};

/* sample.c */
struct sampler {
	struct lane lane;
	usec_t next, next_early, measured_at;
	bool has_news;        /* a guest has started or a run has changed since the last report */
	struct report counts; /* only the counters that the loop keeps */
	uint64_t minute_sec;
	struct history_table minute; /* its means so far */
	struct buf extra_rows;       /* struct history_row each, from planning */
	uint64_t maintained_hour;
	struct energy energy; /* [worker] */
	bool is_failing;      /* the last write of the history failed */
};

/* failovers.c */
struct failovers {
	struct failover *v; /* oldest first */
	size_t n;
	uint64_t total;
	bool is_loaded;
	usec_t changed_at; /* 0: the file is current */
};

/* runs.c */
struct runs {
	struct buf ended; /* struct run each, of all nodes, in the order in which they ended */
	struct buf own;   /* struct run each: what this node reports */
	uint64_t changes; /* of the store, when migrations were last looked for */
	usec_t last_migration;
	usec_t save_at; /* 0: the file is current */
	bool is_loaded;
};

/* push.c */
struct targets {
	struct target *list;
	uint64_t changes;
	usec_t next_look;
};

struct metrics {
	struct metrics_config config;
	struct history history; /* worker threads may use this and @config */
	bool is_closed;
	struct peer peers[NODES_MAX + 1]; /* including this node */
	node_id_t next_peer;
	struct lane views, disk, hardware;
	struct sampler sampler;
	struct failovers failovers;
	struct runs runs;
	struct targets targets;
	struct query *queries; /* that wait for other nodes */
	size_t n_queries;
	struct planning *planning;
};

/* ---- metrics.c ---- */

/* Is it another node that is connected and supports these messages? */
bool metrics_reaches(const struct metrics *m, node_id_t node);
/* May be lost. */
void metrics_send(struct metrics *m, node_id_t to, const struct message_type *type, const void *msg);
void metrics_send_frame(struct metrics *m, node_id_t to, const struct buf *frame);
/* Is the leader known, and does a majority confirm it? */
bool metrics_has_quorum(const struct metrics *m);
/* [worker] Create the directory, and check that its disk has free space to spare. */
[[nodiscard]] int metrics_prepare_write(const struct metrics *m, struct err *e);

/* The last report of @node. False: there is none that is current. */
bool metrics_report_of(const struct metrics *m, node_id_t node, struct report *ret);

/* ---- files.c: small files with a CRC-32C, beside the history ---- */

/* @content is empty if the file is missing or damaged. */
void metrics_load_file(struct metrics *m, const char *name,
		       void (*loaded)(struct metrics *m, struct message_bin content));
/* Takes over @content. It is not synced, because kedged's exit waits for this. */
void metrics_save_file(struct metrics *m, const char *name, struct buf *content);

/* ---- runs.c ---- */

void runs_load(struct metrics *m);
void runs_step(struct metrics *m, usec_t now);
void runs_report(struct metrics *m, struct buf *ret);
void runs_receive(struct metrics *m, struct message_bin runs);
void runs_save(struct metrics *m);

/* ---- sample.c ---- */

void sampler_step(struct metrics *m, usec_t now);
void sampler_save_minute(struct metrics *m);

/* ---- query.c ---- */

/* Read the history of @key, with gaps filled from other nodes. @then must answer @r, unless an error has. */
typedef void (*query_then)(struct metrics *m, struct request *r, const struct history_range *range,
			   const struct history_point *points);
void queries_read(struct metrics *m, struct request *r, uint64_t key, uint64_t range_sec, query_then then);
void queries_step(struct metrics *m, usec_t now);
void queries_receive_query(struct metrics *m, node_id_t from, const uint8_t *p, size_t n);
void queries_receive_values(struct metrics *m, node_id_t from, const uint8_t *p, size_t n);

/* ---- failovers.c ---- */

void failovers_load(struct metrics *m);
void failovers_step(struct metrics *m, usec_t now);
void failovers_receive(struct metrics *m, const uint8_t *p, size_t n);
void failovers_send_all(struct metrics *m, node_id_t to);
void failovers_save(struct metrics *m);

/* ---- recorded.c ---- */

/* Set SERIES_VM_UP in the @points for which the VM has records. */
void recorded_fill_up(const struct metrics *m, const char *uuid, const struct history_range *range,
		      struct history_point *points);
void failovers_add_to_view(const struct metrics *m, struct view *v);

/* ---- push.c ---- */

void targets_step(struct metrics *m, usec_t now);
void targets_close(struct metrics *m);

#endif
