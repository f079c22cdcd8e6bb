/* SPDX-License-Identifier: Apache-2.0
 * Runs are the tasks that are not jobs: scheduled backups and live migrations. They are only displayed, so their record
 * is outside the Raft log. Each node reports its backups to the others, and notes migrations as it applies them. A node
 * that is down misses both. Everything is [loop]. */
#ifndef KEDGE_METRICS_RUNS_H
#define KEDGE_METRICS_RUNS_H

#include "base/base.h"

#define RUNS_MAX      1000 /* a new one displaces the oldest */
#define RUN_ABANDONED USEC_INFINITY

struct metrics;

enum run_kind { RUN_BACKUP, RUN_SNAPSHOT, RUN_MIGRATION, RUN_KINDS };

struct run {
	uint32_t kind;
	char object[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	char node[NAME_BYTES_MAX];   /* of a migration: the source */
	char target[NAME_BYTES_MAX]; /* a backup target, or a node */
	usec_t started, ended;       /* cluster time; @ended is 0 while it is active */
	uint64_t done_bytes, total_bytes;
	char error[REASON_BYTES_MAX];
	uint32_t repeats; /* of a failure, which are recorded as one run */
	bool has_failed;
};

/* Begin, update or end this node's active run with the same object and target. @run->started is set here. One that ends
 * as RUN_ABANDONED is forgotten. */
void metrics_note_run(struct metrics *m, const struct run *run);

/* Append a struct run for each that is active on any node, or has ended. */
void metrics_list_runs(const struct metrics *m, struct buf *ret);

#endif
