/* SPDX-License-Identifier: Apache-2.0
 * What the files of planning/ share. */
#ifndef KEDGE_METRICS_PLANNING_INTERNAL_H
#define KEDGE_METRICS_PLANNING_INTERNAL_H

#include "features/metrics/internal.h"
#include "features/planning/balance.h"
#include "features/planning/ledger.h"
#include "features/planning/mover.h"
#include "proto/resource/resource.h"

/* The series of the history row "cluster/". The order is part of the file format. */
enum { CLUSTER_CPU, CLUSTER_CPU_LIMIT, CLUSTER_MEMORY, CLUSTER_MEMORY_LIMIT, CLUSTER_DISK, CLUSTER_DISK_LIMIT };

struct prediction {
	uint64_t key, hour; /* in the history, and when it was made */
	float cpus;         /* NaN: none */
};

/* A moving average, and the time that it covers. */
struct average {
	float value;
	usec_t age;
};

/* A VM or a volume: what its stored spec says, and what has been observed. */
struct subject {
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	bool is_volume, is_baseline, is_balanced, resizes_itself, is_seen;
	uint64_t owner_key; /* in the history; 0: it has no owner */
	size_t n_labels;
	struct named_text *labels;
	struct average cpus, lasting_cpus;
	struct prediction prediction;
};

struct planning {
	/* [loop] */
	usec_t next_tick, balanced_at, next_budgets;
	uint64_t read_index; /* specs up to this revision have been passed to the worker */
	bool is_ticking, is_balancing, is_budgeting;
	struct balance_outlook outlook;
	struct mover mover;
	usec_t new_vm_since; /* every periodic plan has seen a VM that awaits its first node; 0: the last has not */
	struct balance_advice advice;
	node_id_t next_peer;
	node_set_t overheating; /* a copy of @hot */
	struct buf budgets;     /* struct budget_status each */
	struct buf published;   /* a copy of @owners */
	struct buf published_pools, published_targets;
	void (*list_targets)(struct api *api, struct buf *ret);
	struct filling published_filling;

	/* [worker] */
	struct subject *subjects; /* sorted */
	size_t n_subjects;
	struct buf owners; /* struct prediction each */
	struct average temperatures[NODES_MAX + 1];
	node_set_t hot;
	struct ledger ledger;
	usec_t observed_at, next_save, next_repair;
	uint64_t sized_hour;
	struct buf pools;       /* struct pool_outlook each, as of @pools_hour */
	struct buf targets;     /* likewise */
	struct filling filling; /* likewise */
	uint64_t pools_hour;
};

/* ---- study.c ---- */

/* One piece of work on a copy of the state. It is the first member of an allocated struct, which is freed afterwards.
 */
struct study {
	void (*begin)(struct study *s); /* [loop] copies more state; may be NULL */
	void (*run)(struct study *s);   /* [worker]; neither is called after closing */
	void (*done)(struct study *s);  /* [loop] always; may be NULL */
	struct request *request;        /* is answered with @out or @error; may be NULL */

	struct metrics *m; /* set by study_start(), like the rest */
	struct view view;
	struct placement_policy_spec policy;
	uint64_t now_sec;
	struct buf pools;   /* struct pool_outlook each, by name */
	struct buf targets; /* the same for backup targets, in any order */
	struct pack out;
	struct err error;

	struct task task; /* private */
	struct buf specs, result;
};

/* [loop] */
void study_start(struct metrics *m, struct study *s);
/* [loop] The defaults, and false, if the object does not exist. */
bool study_load(const struct study *s, const struct kind *k, const char *name, void *ret);
/* [any] Round @value to @digits decimal places. */
double study_round(double value, int digits);

/* ---- subjects.c ---- */

/* [loop] */
void subjects_take(struct metrics *m, struct buf *ret);
/* [worker] Afterwards, every VM and volume of @v has a subject. */
void subjects_update(struct planning *p, const struct buf *specs, const struct view *v);
struct subject *subject_of(const struct study *s, bool is_volume, const char *name);
void subjects_free(struct planning *p);

/* ---- load.c; [worker] ---- */

/* Update the averages, and add the rows that planning keeps in the history to @ret. */
void load_observe(struct study *s, struct history_table *ret);
void load_append_row(struct buf *rows, uint64_t key, float value);
/* The last @n complete hours. The caller frees the result. */
struct history_mean *load_read_means(const struct study *s, uint64_t key, size_t n);
/* The same of a VM. */
void load_read_hours(const struct study *s, const struct view_vm *vm, size_t n, struct sizing_hour *ret);
/* The higher of the measured and the predicted load. */
float load_of_vm(const struct study *s, const struct view_vm *vm);
/* The limits keep the largest node in reserve. They are NaN while a node is missing. */
struct history_point load_of_cluster(const struct study *s);

/* The used share on the fullest node. */
float load_of_default_pool(const struct study *s);

/* ---- pools.c ---- */

/* Fill in study.pools and study.targets: first on the [loop], then on the [worker]. */
void pools_take(struct study *s);
void pools_complete(struct study *s);
/* [worker] Append their rows for the history, and update their outlooks. */
void pools_observe(struct study *s, struct buf *rows);
/* [worker] The last @n complete hours, from this node's history. */
void pools_read_hours(const struct study *s, uint64_t key, size_t n, float *ret);

/* ---- usage.c ---- */

/* [worker] Account for the time since the last call. */
void usage_account(struct study *s);
/* [loop] */
void budgets_step(struct metrics *m, usec_t now);

/* ---- balancer.c ---- */

/* [loop] */
void balancer_step(struct metrics *m, usec_t now);

#endif
