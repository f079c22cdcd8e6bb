/* SPDX-License-Identifier: Apache-2.0
 * The result of an apply request: one change for each document, and what concerns them all. [loop] */
#ifndef KEDGE_API_APPLY_RESULT_H
#define KEDGE_API_APPLY_RESULT_H

#include "agent/api/apply/apply.h"

struct reported_change {
	const char *kind, *name, *action;
	bool exists;
	struct buf fields; /* if it exists: from spec_tell() and the like */

	/* For a VM only. */
	struct api *api;
	const struct msgpack_object *doc; /* in the flat shape */
	bool is_existing_vm, needs_restart;
	bool has_chosen_networks;
};

/* Add @change to the request's list of changes, and free its fields. */
void apply_report(struct applying *a, struct reported_change *change);

/* The row of apply_result. Any member may be NULL. Its list `changes` is AS_STREAM. */
struct apply_summary {
	const char *source;
	const struct buf *prunes; /* packed texts */
	bool is_partial;
	const char *warning;
	const struct buf *effects;
};
extern const struct result apply_result;

#endif
