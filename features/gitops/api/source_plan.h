/* SPDX-License-Identifier: Apache-2.0
 * Compares a commit with the cluster, and builds the log entry that applies it. Everything is [loop]. */
#ifndef KEDGE_API_SOURCE_PLAN_H
#define KEDGE_API_SOURCE_PLAN_H

#include "features/gitops/api/source_history.h"

/* The documents of a verified commit. */
struct source_commit {
	char id[SOURCE_COMMIT_BYTES];
	char directory[SOURCE_TEXT_BYTES_MAX];
	struct buf params;  /* for apply; empty: there is no commit */
	struct err refusal; /* by the store; a retry costs a log entry, */
	usec_t retry_at;    /* so it waits until then, */
	usec_t backoff;     /* and twice as long each time */
	bool has_failed;
};

/* Zero-initialize, and set the first six members. */
struct source_plan {
	struct api *api;
	const struct source_spec *spec;
	struct source_commit *commit;
	bool corrects_drift, is_preview;
	const struct principal *caller; /* NULL: the source's own rights */

	struct principal who;
	struct change change; /* without bodies, there is nothing to log */
	struct buf drift;     /* a zero-terminated line for each object that differs after the change */
	size_t n_drifted;
	bool is_partial;   /* see source_plan_split() */
	bool hides_prunes; /* the source would prune objects that @caller may not delete */

	struct unpack params;                 /* private */
	struct buf applied, prunable, pruned; /* arrays of struct resource_key */
	struct source_history history;
};

/* Plan until @until. METHOD_GOES_ON: call it again, after source_plan_reset() if the store has changed. */
[[nodiscard]] int source_plan_step(struct source_plan *plan, usec_t until, struct err *e);
/* Reduce a change that is too large for one entry to some of its fleet sites. False: that cannot make it fit. */
bool source_plan_split(struct source_plan *plan);
/* Record the change in the audit trail, with the outcome @code. */
void source_plan_audit(const struct source_plan *plan, int code);
/* Free the results, and keep the first six members. */
void source_plan_reset(struct source_plan *plan);

/* ---- source_preview.c ---- */

extern const struct result source_plan_result;
/* Pack a finished plan, or its @error, by that table. */
void source_plan_describe(const struct source_plan *plan, const char *error, struct buf *ret);
/* Append the first of the objects @keys to @ret as packed texts, and then the number of the others. */
void source_plan_name_objects(const struct buf *keys, struct buf *ret);

#endif
