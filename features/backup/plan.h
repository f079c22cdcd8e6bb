/* SPDX-License-Identifier: Apache-2.0
 * What the backup policies require of each VM: a cached copy of the replicated state, and the scheduling decisions that
 * follow from it. Functions are [loop] unless they are marked otherwise. @wall is always the current cluster time. */
#ifndef KEDGE_BACKUP_PLAN_H
#define KEDGE_BACKUP_PLAN_H

#include "features/backup/subject.h"
#include "agent/node/node.h"

#define BACKUP_SET_KIND "vm-set" /* the kind of a VM set, and the label that its members have */

/* A duty is the obligation to back up one subject, such as a VM, to one target. At least one policy demands it. */
struct backup_duty {
	struct repository_key key;
	char vm[NAME_BYTES_MAX];
	uint32_t policies;  /* a bit for each policy that demands it, by the index in the plan */
	usec_t rolled_back; /* when the VM was last rolled back; 0: not recently */
	usec_t copied;      /* when a restore created the subject as a copy; 0: it is not a copy */
};

/* The backup policies, the duties that they create, and the rows of all repositories. Zero-initialize it. */
struct backup_plan {
	struct backup_policy_spec *policies;
	struct backup_duty *duties; /* the duties of one subject are adjacent */
	struct store_repository *rows;
	size_t n_policies, n_duties, n_rows;
	uint32_t labels_match; /* a bit for each policy whose match-labels fit a VM with disks, even a standby */
	uint32_t level;        /* the cluster feature level, on which the defaults of policies depend */
	usec_t changed;        /* when this node last saw the duties change, in cluster time */
	usec_t configured;     /* when it last saw the cluster's configuration change */
	usec_t isolated;       /* when it last saw isolations change; with a recovery plan, equal to @configured */

	uint64_t changes;     /* store_changes() at the last refresh; private, like the stamps */
	uint64_t attachments; /* a hash of which VM has which volume */
	struct store_stamp policies_stamp, configuration_stamp, isolations_stamp, rows_stamp;
};

/* The settings of all policies of one duty, combined so that every policy is satisfied. */
struct backup_rules {
	struct backup_keep keep;
	const struct calendar_zone *zone; /* the time zone for @keep, from the first policy that names a zone */
	bool lacks_zone;                  /* a policy names a time zone that this node does not have */
	uint64_t bandwidth;
	bool hold_unusual;
	usec_t max_age, prune_interval, verify_interval;
	usec_t closed_for;         /* the longest time for which a policy's backup window stays closed */
	struct backup_pause pause; /* the one that ends last */
	uint32_t verify_percent;
	struct backup_drill drill; /* from the policy that drills most often, but with the shortest goal of all */
};

/* Updates @plan if the store has changed. Call it right after node_step(), while the node's copy of the VMs matches the
 * store. */
void backup_plan_refresh(struct backup_plan *plan, struct store *store, const struct node *node);
/* Records that @vm was rolled back at @when. A new backup is then due, because earlier points may hold the data that
 * the rollback has discarded. */
void backup_plan_note_rollback(struct backup_plan *plan, const char *vm, usec_t when);
/* Frees what @plan holds, and zeroes it. */
void backup_plan_free(struct backup_plan *plan);

/* Returns the duty for the repository @key, or NULL if no policy selects it. */
const struct backup_duty *backup_plan_duty(const struct backup_plan *plan, const struct repository_key *key);
/* Returns the row of the repository @key, or a zeroed row if there is none. */
const struct store_repository *backup_plan_row(const struct backup_plan *plan, const struct repository_key *key);
/* Returns the combined settings of the policies of @duty. For a NULL @duty, they keep every point and set no limits. */
struct backup_rules backup_plan_rules(const struct backup_plan *plan, const struct backup_duty *duty);

/* Returns the longest keep-erased among the policies that use @target, or 0 if no policy sets it. */
usec_t backup_keeps_erased(const struct backup_plan *plan, const char *target);

/* Returns the time of the duty's next backup: @wall if the backup is due now, and 0 if there will be none. */
usec_t backup_next_run(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);
/* Returns the time of the duty's next drill, like backup_next_run(). A drill takes the resources of a VM, so with a
 * schedule even the first drill waits for its time. */
usec_t backup_next_drill(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);

/* Returns whether a backup for @duty should start now. */
bool backup_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);
/* Returns whether a scheduled verification for @duty should start now. None is due while damage is known: that alert
 * stays until a full verification succeeds, so checking a sample would add nothing. */
bool backup_verification_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);
/* Returns whether a drill for @duty should start now. */
bool backup_drill_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);
/* Returns whether the newest point is older than the policies allow, or the first point has been awaited for that
 * long. The time of a pause does not count, and a paused policy allows any age. */
bool backup_is_overdue(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall);
/* [any] Returns whether the repository's last verification has failed. */
bool backup_verification_has_failed(const struct store_repository *row, usec_t wall);
/* [any] Returns whether the repository's last drill has not passed: it has failed, or is still running. */
bool backup_drill_is_unconfirmed(const struct store_repository *row, usec_t wall);
/* [any] Returns whether no verification has succeeded for two days longer than @rules allow. */
bool backup_verification_is_overdue(const struct store_repository *row, const struct backup_rules *rules, usec_t wall);
/* [any] Returns whether no drill has passed for two days longer than @rules allow. */
bool backup_drill_is_overdue(const struct store_repository *row, const struct backup_rules *rules, usec_t wall);

/* [any] Returns how long a drill may take to restore and boot its VM. */
usec_t backup_drill_goal(const struct backup_rules *rules);
/* [any] Returns whether a drill of @duration has missed its goal. If so, @ret has a message for the user. */
bool backup_drill_is_slow(usec_t duration, const struct backup_rules *rules, struct err *ret);

/* [any] Returns the time from @then to @wall. Returns USEC_INFINITY if @then is 0, or if the clock has been set back
 * since. */
usec_t backup_age(usec_t then, usec_t wall);

#endif
