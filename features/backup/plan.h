/* SPDX-License-Identifier: Apache-2.0
 * What the backup policies require of each VM: a copy of the replicated state, and the decisions that follow from it.
 * Everything is [loop]. */
#ifndef KEDGE_BACKUP_PLAN_H
#define KEDGE_BACKUP_PLAN_H

#include "features/backup/subject.h"
#include "agent/node/node.h"

#define BACKUP_SET_KIND "vm-set" /* also the label of a member */

/* A subject and a target that at least one policy connects. */
struct backup_duty {
	struct repository_key key;
	char vm[NAME_BYTES_MAX];
	uint32_t policies;  /* a bit for each index in the plan */
	usec_t rolled_back; /* when the VM last was; 0: not recently */
	usec_t copied;      /* when a restore created it as a copy; 0: it is none */
};

/* Zero-initialize. */
struct backup_plan {
	struct backup_policy_spec *policies;
	struct backup_duty *duties; /* those of one VM are adjacent */
	struct store_repository *rows;
	size_t n_policies, n_duties, n_rows;
	uint32_t labels_match; /* a bit for each policy whose match-labels fit a VM with disks, also a standby */
	usec_t changed;        /* cluster time at which this node last saw the duties change */
	usec_t configured;     /* and the configuration */
	usec_t isolated;       /* and which VMs are isolated, or with a recovery plan anything */
	bool has_local_retention;

	uint64_t changes; /* private */
	struct store_stamp policies_stamp, configuration_stamp, isolations_stamp, rows_stamp;
};

/* The policies of a duty, combined so that each is satisfied. */
struct backup_rules {
	struct backup_keep keep;
	const struct calendar_zone *zone; /* of @keep: that of the first policy with one */
	bool lacks_zone;                  /* this node lacks one that a policy names */
	uint64_t bandwidth;
	bool freeze, hold_unusual;
	usec_t max_age, prune_interval, verify_interval;
	usec_t closed_for; /* the longest wait for a window */
	uint32_t verify_percent;
	struct backup_drill drill; /* of the policy that drills most often, with the shortest goal of all */
};

/* Call it right after node_step(), while the node's copy of the VMs matches the store. */
void backup_plan_refresh(struct backup_plan *plan, struct store *store, const struct node *node);
/* The points of @vm from before @when may hold what a rollback has discarded, so a new one is due. */
void backup_plan_note_rollback(struct backup_plan *plan, const char *vm, usec_t when);
void backup_plan_free(struct backup_plan *plan);

/* NULL: there is none. */
const struct backup_duty *backup_plan_duty(const struct backup_plan *plan, const struct repository_key *key);
/* A zeroed row if there is none. */
const struct store_repository *backup_plan_row(const struct backup_plan *plan, const struct repository_key *key);
/* For a NULL @duty: keep everything, without limits. */
struct backup_rules backup_plan_rules(const struct backup_plan *plan, const struct backup_duty *duty);

/* The longest keep-erased of the target's policies; 0: none has one. */
usec_t backup_keeps_erased(const struct backup_plan *plan, const char *target);

/* @wall if it is due; 0: never. */
usec_t backup_next_run(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);
usec_t backup_next_drill(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);

bool backup_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);
bool backup_sample_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);
bool backup_drill_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);
/* The newest point, or the wait for the first one, is older than the policies allow. */
bool backup_is_overdue(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);
/* [any] The last one did not succeed. For a drill, that includes one that is still running. */
bool backup_verification_has_failed(const struct store_repository *row, usec_t wall);
bool backup_drill_is_open(const struct store_repository *row, usec_t wall);
/* [any] None has succeeded for two days more than the @rules allow. */
bool backup_verification_is_overdue(const struct store_repository *row, const struct backup_rules *rules, usec_t wall);
bool backup_drill_is_overdue(const struct store_repository *row, const struct backup_rules *rules, usec_t wall);

/* [any] How long a drill may take to restore and boot its VM, and whether @duration exceeds that. */
usec_t backup_drill_goal(const struct backup_rules *rules);
bool backup_drill_is_slow(usec_t duration, const struct backup_rules *rules, struct err *ret);

/* [any] The time since @then. It is infinite if @then is 0, or if the clock has been set back since. */
usec_t backup_age(usec_t then, usec_t wall);

#endif
