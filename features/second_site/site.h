/* SPDX-License-Identifier: Apache-2.0
 * The interface of the second site (docs/internals/sites.md) for the API and the backup code. All functions run on the
 * event loop. */
#ifndef KEDGE_BACKUP_SITE_SITE_H
#define KEDGE_BACKUP_SITE_SITE_H

#include "features/backup/spec.h"
#include "agent/node/node.h"

/* What the job of a recovery plan does. The values are stored in the replicated log, and must not change. */
enum site_action {
	SITE_HAND_OVER = 1,
	SITE_FAIL_OVER,
	SITE_FAIL_OVER_UNPLANNED,
	SITE_FAIL_OVER_WITHOUT_SYNC,
	SITE_KEEP_LOCAL,
	SITE_BEGIN_TEST,
	SITE_END_TEST,
	SITE_SYNC,
	SITE_ACTIONS
};

/* A cached copy of all recovery plans. Zero-initialize it, and load it with site_plans_refresh(). */
struct site_plans {
	struct recovery_plan_spec *v;
	size_t n;
	struct store_stamp stamp; /* private, like @selection: both detect changes in the store */
	uint32_t selection;
};

/* Reloads @plans if the plans or their selected members have changed in the store, and returns true if so. */
bool site_plans_refresh(struct site_plans *plans, struct store *store);
/* Frees the cached plans, and zeroes @plans. */
void site_plans_free(struct site_plans *plans);
/* Returns the plan called @name, or NULL. */
const struct recovery_plan_spec *site_plan_named(const struct site_plans *plans, const char *name);
/* Returns the first plan that lists @member, or NULL. */
const struct recovery_plan_spec *site_plan_of(const struct site_plans *plans, const char *member);

/* Returns true if the active job of @plan holds the standbys at an earlier backup (S8). Stores the job's selector for
 * that backup in @ret, or "" if there is none. */
bool site_pinned_at(struct store *store, const char *plan, char ret[DIGEST_BYTES_MAX]);

/* Returns the disks of a member that is a VM, or the volume of a member that is a volume. The result is valid until the
 * next iteration of the event loop. */
const struct store_volume *site_disks(struct store *store, const struct node *node, const char *member, size_t *ret_n);
/* Returns the node that is the primary of all of the member's disks, or 0 if there is no such node. */
node_id_t site_node(struct store *store, const struct node *node, const char *member);
/* Returns the repository on @target to which this site backs up the member of @row. The caller fills in `cluster`. */
struct backup_source site_source(struct store *store, const char *target, const struct site_vm *row);

enum site_state {
	SITE_IS_ACTIVE,
	SITE_IS_IN_CONFLICT,
	SITE_IS_LEAVING,
	SITE_IS_MISSING,
	SITE_IS_SYNCING,
	SITE_IS_READY,
	SITE_IS_TESTING,
};

/* A member's stored row, together with the current state of its VM or volume. */
struct site_view {
	struct site_vm row;        /* reset if the stored row belongs to a former member with this name */
	const char *kind, *noun;   /* "vm" and "VM", or "volume" */
	char name[NAME_BYTES_MAX]; /* the name without the prefix "volume:" */
	char user[NAME_BYTES_MAX]; /* the VM or export that uses a volume; "": none */
	bool exists, is_stopped, is_isolated;
	bool is_intact; /* the disks hold the complete backup row.point, and any later deltas */
	enum site_state state;
};

/* Loads the row and the current state of @member. */
void site_view_load(struct store *store, const struct node *node, const char *member, struct site_view *ret);
/* Calls site_view_load() for the member with the index @member in @plan. The name of a volume is taken from the plan,
 * so that it is complete even if the volume is missing. */
void site_view_of(struct store *store, const struct node *node, const struct recovery_plan_spec *plan, size_t member,
		  struct site_view *ret);
/* Returns the name that the API shows for @state, such as "ready". */
const char *site_state_name(enum site_state state);

/* Returns PROTO_E_CONFLICT if the state of the member @v rules out @job, whatever the target holds. Otherwise returns
 * 0. */
int site_check_action(const struct site_view *v, const struct backup_job *job, struct err *e);
/* Returns true if @job first ends a running test. A new test does so only if it selects an earlier backup. */
bool site_ends_test(const struct backup_job *job);
/* Appends the command that creates @job with the ID @id. */
void site_job_create(const char *id, const struct backup_job *job, struct buf *ret);

#endif
