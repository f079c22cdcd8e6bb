/* SPDX-License-Identifier: Apache-2.0
 * Guest patching in kedged. The leader takes the VMs of a plan through these phases, in the order of their names:
 *
 *   choosing -> checking -> preparing -> draining -> snapshot -> installing -> rebooting -> verifying -> pruning
 *   if the update must wait after its snapshot: discarding -> choosing
 *   after a failure, with rollback: stopping -> restoring -> starting -> rechecking
 *
 * Each phase is stored with a random token before it acts. The token is the session of its requests and the ID of its
 * step in the guest, so a new leader repeats the phase without repeating its effect. Everything is [loop]. */
#ifndef KEDGE_FEATURES_PATCHING_API_PATCHING_H
#define KEDGE_FEATURES_PATCHING_API_PATCHING_H

#include "agent/api/objects/controller.h"
#include "agent/api/feature.h"
#include "agent/api/vms/holds.h"
#include "features/patching/kinds/patch_plan.h"
#include "store/vms/patching.h"

#define PATCH_TEXT_BYTES 280
#define PATCH_WAS_HELD   1 /* another actor has used up a part of the window */

struct patch_status {
	uint64_t phase, token;
	uint64_t schedule, due; /* the schedule's hash, and its next time */
	uint64_t started, patched, current, skipped, incomplete;
	uint64_t uid;                     /* of @vm */
	uint64_t is_incomplete;           /* the update of @vm */
	char request[16];                 /* that started the run */
	char remaining[REASON_BYTES_MAX]; /* in the first VM that is incomplete */
	char vm[NAME_BYTES_MAX], snapshot[NAME_BYTES_MAX], error[400];
	char previous[NAME_BYTES_MAX];        /* the VM before @vm */
	uint64_t is_drained, was_serving;     /* load balancers avoid @vm; it passed their checks before */
	uint64_t failed;                      /* VMs that the run has passed over, */
	char first_failure[PATCH_TEXT_BYTES]; /* and why */
	uint64_t postponed; /* the hash of the name of the VM that was last postponed, or PATCH_WAS_HELD */
	uint64_t overran;   /* a scheduled run was left out for this one */
	uint64_t attempt;   /* of the spec, as last seen with SCHEDULE_BY_ROLLOUT; otherwise 0 */
};

struct patch_plan {
	struct patch_plan_spec spec;
	struct patch_status status;
};

/* The leader's memory of one phase. */
struct patch_run {
	char plan[NAME_BYTES_MAX];
	uint64_t token, term;
	usec_t since, healthy_since, drained_since, next_request;
	uint64_t gen; /* of the VM, at @healthy_since */
	bool is_held; /* by its window or another actor */
	bool has_reached_guest;
	struct pending_call call;
	int64_t pid;
	char repository[PATH_BYTES_MAX], point[DIGEST_BYTES_MAX];
	struct err delay; /* what it waits for, if that is unusual */
};

/* One log entry for one plan. */
struct patch_step {
	struct api *api;
	const struct patch_plan_spec *spec;
	struct patch_status *status;
	struct patch_run *run;
	const struct store_vm *vm;
	struct resource_key key;
	struct change change;
	usec_t now;
};

struct patching {
	struct patch_run *runs; /* PATCH_PLANS_MAX, from the first run on */
	usec_t next_step;
	bool is_proposing;
};

extern const struct feature patching_feature[];
extern const char patch_script[]; /* guest.sh */

static inline struct patching *patching_of(struct api *api)
{
	return feature_state(api, patching_feature);
}

static inline bool patch_is_running(const struct patch_status *s)
{
	return s->phase >= PATCH_CHOOSING && s->phase < PATCH_PHASES;
}

static inline bool patch_is_incomplete(const struct patch_status *s)
{
	return s->phase == PATCH_DONE && (s->incomplete > 0 || s->overran);
}

/* plans.c */
extern const struct kind_ops patch_plan_ops;
extern const struct message_type patch_status_type;
bool patch_load(struct api *api, const char *name, struct patch_plan *ret);
struct patch_status patch_status_of(struct api *api, const char *name);
size_t patch_names(struct api *api, char ret[PATCH_PLANS_MAX][NAME_BYTES_MAX]);
/* By name or labels, in whichever project. */
bool patch_selects(struct api *api, const struct patch_plan_spec *spec, const char *vm);
/* The first selected VM whose name sorts after @after, or NULL. */
const struct store_vm *patch_next_vm(struct api *api, const struct patch_plan_spec *spec, const char *after);
/* As guest_obstacle(). */
const char *patch_obstacle(struct api *api, const struct store_vm *vm);
/* PROTO_E_NOT_FOUND if a name or the selector matches nothing. */
int patch_check_selection(struct api *api, const struct patch_plan_spec *spec, struct err *e);
/* PROTO_E_CONFLICT during a rollback, which would leave the VM stopped. */
int patch_check_cancel(struct api *api, const struct resource_key *key, struct err *e);

/* methods.c */
extern const struct method patch_methods[];

/* controller.c */
void patch_begin(struct patch_status *s);
void patch_lead(struct api *api, usec_t now);
void patch_free(struct api *api);
struct patch_run *patch_find_run(struct api *api, const char *plan); /* NULL: there is none */

/* phases.c */
/* The phase of a running plan in words. @detail may be empty. */
void patch_describe(const struct patch_status *s, const char *detail, char ret[PATCH_TEXT_BYTES]);
void patch_enter(struct patch_status *s, enum patch_phase phase);
void patch_advance(struct patch_step *s);

/* requests.c. These are called in every step of their phase, and return PROTO_E_NOT_YET until they have a result. */
#define PATCH_SNAPSHOT_PREFIX "before-patch-"
#define PATCH_NOTHING         1 /* there was nothing to do */
#define PATCH_INCOMPLETE      2 /* the step has succeeded, but the guest is not up to date */
/* On success too, @e has the guest's text. */
int patch_run_script(struct patch_step *s, const char *step, struct err *e);
int patch_set_power(struct patch_step *s, const char *method, struct err *e);
int patch_take_snapshot(struct patch_step *s, struct err *e);
int patch_find_snapshot(struct patch_step *s, struct err *e);
int patch_roll_back(struct patch_step *s, struct err *e);
int patch_discard_snapshot(struct patch_step *s, struct err *e);
int patch_delete_old_snapshot(struct patch_step *s, struct err *e);

#endif
