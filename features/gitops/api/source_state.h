/* SPDX-License-Identifier: Apache-2.0
 * What the leader keeps in memory about its sources. Everything is [loop]. */
#ifndef KEDGE_FEATURES_GITOPS_API_SOURCE_STATE_H
#define KEDGE_FEATURES_GITOPS_API_SOURCE_STATE_H

#include "features/gitops/api/source_plan.h"

#include <uv.h>

struct source {
	char name[NAME_BYTES_MAX]; /* empty: the slot is free */
	uint64_t uid, revision;
	usec_t due; /* 0: a check was requested */
	usec_t checked;
	unsigned failures;
	bool must_correct, wants_preview, previews_correction;
	uint32_t missed; /* commits before the head that may still be tried */
	struct buf preview;
	struct source_commit head, applied;
	struct gitops_status verdict; /* of kedge-git on the head */
	struct err error;
	struct buf drift;
};

struct check {
	uv_work_t work;
	struct api *api;
	struct source *source;
	enum { CHECK_WAITING, CHECK_PLANNING, CHECK_REPORTING, CHECK_DONE } phase;
	bool is_requested, is_preview;
	struct source_commit earlier; /* a missed one */
	_Atomic bool cancel;
	uint64_t changes; /* of the store, when planning began */
	unsigned restarts;
	usec_t plan_at, refuse_at; /* while the commit needs a node that is unavailable */
	struct gitops_request request;
	struct gitops_response response;
	struct source_plan plan;
	struct gitops_status status;
};

struct sources {
	struct source all[SOURCES_MAX];
	struct check *check; /* @all keeps its slots while there is one */
	uint64_t term;
	usec_t next_scan;
};

/* NULL: it is not tracked yet. */
struct source *source_find(struct api *api, const char *name);
/* Are the term and the definition unchanged? */
bool source_is_current(struct api *api, const struct source *s);
usec_t source_due_at(const struct source *s);

#endif
