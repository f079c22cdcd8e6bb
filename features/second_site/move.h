/* SPDX-License-Identifier: Apache-2.0
 * The state and the helpers of a job that acts on a recovery plan: a handover, failover, test or sync. The conventions
 * are those of features/backup/internal.h. */
#ifndef KEDGE_BACKUP_SITE_MOVE_H
#define KEDGE_BACKUP_SITE_MOVE_H

#include "features/second_site/internal.h"
#include "features/second_site/stall.h"

/* The state of a recovery plan's job. The job visits the members in turn. */
struct move {
	struct task *task;
	enum site_action action;
	struct recovery_plan_spec plan;
	uint64_t serial;
	size_t member;
	const char *vm; /* the current member's name; the fields from here to @reason describe that member */
	struct site_view view;
	bool is_wanted, is_running, leads, is_container;
	uint64_t fate; /* NOTE_* flags that keep the VM from being started (S14) */
	struct site_stall stall;
	usec_t unhindered; /* the last boot time at which the member's sync pass was not stalled */
	bool has_waited;   /* one stall has used up the timeout, so further stalled members fail immediately */
	char reason[REASON_BYTES_MAX];
	struct err late; /* the first failure of a member, which is reported when the job ends */
	bool is_partial; /* the job skips a member that fails, and continues with the others */
	bool is_left[RECOVERY_MEMBERS_MAX];
	size_t n_left;
	bool has_failed_sync; /* a failover has ended because a standby could not be updated */
};

/* job.c: performs @action for the plan of the job @t. */
[[nodiscard]] int move_run(struct task *t, enum site_action action, bool *ret_has_failed_sync);

/* [loop] If m->vm is NULL, loads the job's plan into m->plan, with each VM after its dependencies. Otherwise checks
 * that the plan still lists m->vm, because no sync pass would answer requests for a removed member. Returns -EINVAL if
 * the plan is gone, is empty or lacks m->vm. */
[[nodiscard]] int move_load_plan(struct task *t, struct move *m);
/* [loop] Sets m->is_container for the current member m->vm. */
void move_classify(struct move *m);
/* Updates the members that the plan selects by stack or label, so that the job includes VMs created just now. */
[[nodiscard]] int move_select(struct move *m);
/* Adds a warning to the job if a test removes a NIC of m->vm. */
[[nodiscard]] int move_warn_of_removed_nic(struct move *m);
/* Waits up to the plan's timeout for the container m->vm to become healthy. Returns 1 if it does, 0 if it does not, or
 * an error. In the second case, m->late gets the reason unless it already holds a failure. */
[[nodiscard]] int move_await_health(struct move *m);
/* Waits for the other site's consent, checks the addresses of the load balancers, and waits until the configuration
 * is backed up. */
[[nodiscard]] int move_prepare_handover(struct move *m);

#endif
