/* SPDX-License-Identifier: Apache-2.0
 * The checks with which features prove that a standby could take over their objects. A feature lists them in
 * `standby_checks` (agent/api/feature.h). Everything runs on the service loop. */
#ifndef KEDGE_API_STANDBY_CHECKS_H
#define KEDGE_API_STANDBY_CHECKS_H

#include "agent/api/api.h"
#include "agent/node/evidence.h"

struct standby_objects;

/* One attempt to check an object on this node. It stays valid until standby_trial_end(). */
struct standby_trial {
	struct api *api;
	const char *kind;
	char name[NAME_BYTES_MAX];
	_Atomic bool cancel; /* the result is no longer needed; any thread may read it */
	void *work;          /* for the check */
	usec_t pause;        /* the check may set a longer wait before the next trial than the back-off */
	uint64_t notes[2];   /* for the check's next trial of this object; zero whenever a full trial is due */
};

/* What happens to one object if the hosts @failed fail? */
struct standby_question {
	struct api *api;
	const char *kind, *name;
	uint64_t inputs;
	node_set_t failed, survivors; /* hosts; a survivor has a lease */
	enum promise_answer worst;    /* that a finding may be */
	struct promise *promise;
};

struct standby_check {
	const char *kind;  /* NULL ends the table */
	usec_t period;     /* between trials that pass */
	usec_t retry_max;  /* the limit of the back-off between others */
	unsigned parallel; /* the limit of simultaneous trials */
	/* An object that fails its check on the failed hosts too is out of order already, so nothing is lost. */
	bool excuses_broken;

	/* Call standby_add() for each object, from the applied state alone. */
	void (*list)(struct api *api, const char *kind, struct standby_objects *all);
	/* Start a trial without blocking. standby_trial_end() must follow, also from inside, unless kedged stops. */
	void (*begin)(struct standby_trial *t);
	/* Called after @cancel was set. May be NULL. */
	void (*cancel)(struct standby_trial *t);
	/* On the leader: determine the nodes that would take over, and pass them to standby_require_*(). */
	void (*judge)(const struct standby_question *q);
};

/* ---- for checks ---- */

/* A change of @inputs invalidates the object's results. */
void standby_add(struct standby_objects *all, const char *name, uint64_t inputs);

/* @cause follows "node n2 ", as in "cannot reach ...", and viewers can read it. A failure needs one, and
 * a pass may have one as a remark for the check's judge(). REHEARSAL_PENDING: there is no verdict yet, so the trial is
 * repeated soon. */
void standby_trial_end(struct standby_trial *t, enum rehearsal_result result, const char *cause);

/* Limit the promise unless one of @nodes has passed, or unless all have. Without nodes, they do nothing. */
void standby_require_any(const struct standby_question *q, node_set_t nodes);
void standby_require_all(const struct standby_question *q, node_set_t nodes);
/* Whether standby_require_all() would have no finding. */
bool standby_have_passed(const struct standby_question *q, node_set_t nodes);
/* The survivors that have an in-sync replica of each of the @n @disks. */
node_set_t standby_with_replicas(const struct standby_question *q, const struct store_volume *disks, size_t n);
/* Withdraw the promise for a @cause on @node that is known without a trial. */
void standby_refuse(const struct standby_question *q, node_id_t node, const char *cause);

/* ---- for kedged ---- */

/* checks_files.c: the core's own table. */
extern const struct standby_check standby_file_checks[];

/* On the leader: limit @p by what the survivors of @failed could not show, or have not shown yet. */
void standby_checks_judge(struct api *api, node_set_t failed, struct promise *p);
/* Forget this node's passes, and make all its checks due. */
void standby_checks_restart(struct api *api);

/* Once per iteration, after the features. */
void standby_checks_step(struct api *api);
/* Cancel all trials. Call standby_checks_free() after the loop has ended. */
void standby_checks_close(struct api *api);
void standby_checks_free(struct api *api);

#endif
