/* SPDX-License-Identifier: Apache-2.0
 * The replicated record of background jobs (FEATURE_RESOURCES). The store does not interpret kinds or specs.
 *
 *   pending --assign--> running --succeed--> succeeded
 *      ^------retry------' '-------fail----> failed        pending, running, failed --cancel--> cancelled
 *
 * Each assignment starts a new attempt. An update from any other attempt is refused, and with it the rest of its log
 * entry. See docs/internals/jobs.md. */
#ifndef KEDGE_STORE_JOB_H
#define KEDGE_STORE_JOB_H

#include "proto/proto.h"

#define JOBS_ACTIVE_MAX    64
#define JOBS_MAX           256 /* a new job displaces the oldest finished one */
#define JOB_ATTEMPTS_MAX   10
#define JOB_SPEC_BYTES_MAX 8192
#define JOB_TEXT_BYTES_MAX 256

struct store;
struct store_result;

/* Both enums are stored. */
enum job_state { JOB_PENDING, JOB_RUNNING, JOB_SUCCEEDED, JOB_FAILED, JOB_CANCELLED, JOB_STATES };
enum job_action : uint32_t { JOB_ASSIGN, JOB_SUCCEED, JOB_RETRY, JOB_FAIL, JOB_CANCEL, JOB_EXPIRE, JOB_ACTIONS };

/* Refused while a job of the same kind is active for the object. */
struct command_job_create {
	char id[NAME_BYTES_MAX];
	char kind[NAME_BYTES_MAX];
	char object[NAME_BYTES_MAX];
	char summary[JOB_TEXT_BYTES_MAX]; /* visible to viewers */
	struct message_bin spec;          /* may hold credentials: never shown or hashed, and dropped at the end */
};

struct command_job_update {
	char id[NAME_BYTES_MAX];
	enum job_action action;
	uint32_t attempt; /* the current one, as the sender knows it; JOB_CANCEL ignores it */
	uint32_t node;    /* JOB_ASSIGN */
	char error[JOB_TEXT_BYTES_MAX];
};

extern const struct message_type command_job_create_type, command_job_update_type;

struct store_job {
	char id[NAME_BYTES_MAX], kind[NAME_BYTES_MAX], object[NAME_BYTES_MAX], actor[NAME_BYTES_MAX];
	char summary[JOB_TEXT_BYTES_MAX], error[JOB_TEXT_BYTES_MAX];
	enum job_state state;
	uint32_t attempt;
	node_id_t node;          /* of the latest attempt */
	usec_t created, updated; /* cluster time */
};

/* [any] */
const char *store_job_state_name(enum job_state state);

/* [loop] All jobs, oldest first. The caller frees @ret. */
size_t store_jobs(struct store *s, struct store_job **ret);
/* [loop] */
bool store_job(struct store *s, const char *id, struct store_job *ret);
void store_job_spec(struct store *s, const char *id, struct buf *ret);

/* For store_apply() only. */
void store_apply_job_create(struct store *s, const struct command_job_create *c, struct store_result *r);
void store_apply_job_update(struct store *s, const struct command_job_update *c, struct store_result *r);

#endif
