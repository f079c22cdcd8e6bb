/* SPDX-License-Identifier: Apache-2.0
 * Runs the job of a recovery plan as a sequence of actions. A failback first gives way to the other site, and a planned
 * failover may wait for its handover (S17). Each action can be repeated, so a new attempt begins with the first. */
#include "features/second_site/handshake.h"
#include "features/second_site/move.h"

#include <errno.h>

constexpr usec_t REHEARSAL_POLL = 100 * USEC_PER_MS;
constexpr usec_t REHEARSAL_PATIENCE = 120 * USEC_PER_SEC; /* without progress; longer than one trial */
constexpr usec_t RETRY_EVERY = 5 * USEC_PER_SEC;
constexpr usec_t RETRY_PATIENCE = 600 * USEC_PER_SEC;

static int run_action(struct task *t, enum site_action action)
{
	return move_run(t, action, &(bool){false});
}

/* ---- giving way ---- */

/* Returns CALL_YES if this site's version must be stopped: it is in conflict, or an earlier attempt has begun that. */
static int must_give_way_cb(struct task *t, void *)
{
	const struct recovery_plan_spec *plan = site_current_plan(t->backups, t->job.object);

	for (size_t i = 0; plan && i < plan->n_members; i++) {
		struct site_view v;

		site_view_of(t->backups->config.store, t->backups->config.node, plan, i, &v);
		if (v.state == SITE_IS_IN_CONFLICT || (v.state == SITE_IS_LEAVING && t->job.attempt > 1))
			return CALL_YES;
	}
	return 0;
}

/* The sync reveals whether the other site has taken over. */
static int give_way(struct task *t, bool *ret_is_synced)
{
	int rc = t->spec.site_action == SITE_FAIL_OVER_WITHOUT_SYNC ? 0 : run_action(t, SITE_SYNC);

	if (rc == 0)
		rc = task_call(t, must_give_way_cb, nullptr);
	*ret_is_synced = rc == 0;
	if (rc != CALL_YES)
		return rc;
	handshake_show(t, "stopping this site's version, and keeping it as snapshots");
	rc = run_action(t, SITE_HAND_OVER);
	handshake_show(t, "");
	return rc;
}

/* ---- preparing the standbys ---- */

static uint64_t number(const struct msgpack_object *result, const char *key)
{
	uint64_t value = 0;

	(void)unpack_u64(unpack_key(result, key), &value);
	return value;
}

/* Makes the nodes rehearse the start of each standby, so that the obstacles are current. A trial may hang, and only a
 * failed one refuses the failover, so this merely warns if they do not complete. */
static int rehearse(struct task *t)
{
	const struct caller caller = t->backups->config.drill_caller;
	usec_t end = clock_boottime() + REHEARSAL_PATIENCE;
	const struct msgpack_object *result;
	int rc = task_request(t, caller, "rehearsal.start", nullptr, &result);
	uint64_t round = number(result, "round"), done = 0;

	while (rc == 0 && clock_boottime() < end && (rc = task_sleep(t, REHEARSAL_POLL)) == 0) {
		uint64_t before = done;
		bool is_complete = false;

		rc = task_request(t, caller, "rehearsal.list", nullptr, &result);
		(void)unpack_bool(unpack_key(result, "complete"), &is_complete);
		if (rc == 0 && number(result, "round") < round)
			return -EREMOTE; /* a new leader, which repeats the job */
		if (is_complete)
			return 0;
		done = number(result, "passed") + number(result, "failed") - number(result, "due_again");
		if (done != before)
			end = clock_boottime() + REHEARSAL_PATIENCE;
	}
	task_warn(t, "the start of the standbys was not verified (kedge rehearsal ls)");
	return rc == -ECANCELED ? rc : 0;
}

/* The standbys are updated while the other site still runs the VMs, which keeps the downtime short. */
static int prepare(struct task *t)
{
	bool is_synced = false;
	int rc = t->spec.gives_way ? give_way(t, &is_synced) : 0;

	if (rc < 0 || !t->spec.awaits_peer)
		return rc;
	handshake_show(t, "updating the standbys");
	rc = is_synced ? 0 : run_action(t, SITE_SYNC);
	if (rc < 0 || t->spec.no_start)
		return rc;
	handshake_show(t, "rehearsing the start of the standbys");
	return rehearse(t);
}

/* ---- taking over ---- */

/* Nothing runs the VMs once they are handed over, so a failure to fetch their final points is retried. */
static int take_over(struct task *t, bool is_handed_over)
{
	for (usec_t end = clock_boottime() + RETRY_PATIENCE;;) {
		bool has_failed_sync;
		int rc = move_run(t, (enum site_action)t->spec.site_action, &has_failed_sync);

		if (rc != -EINVAL || !has_failed_sync || !is_handed_over || clock_boottime() >= end)
			return rc;
		(void)err_wrap(&t->error, rc, "trying again");
		handshake_show(t, t->error.text);
		rc = task_sleep(t, RETRY_EVERY);
		if (rc < 0)
			return rc;
	}
}

int site_job_run(struct task *t)
{
	bool is_handed_over = false;
	int rc;

	if (t->spec.site_action == 0 || t->spec.site_action >= SITE_ACTIONS)
		return err_set(&t->error, -ENOTSUP, "the node does not support this job: upgrade it");
	if (t->spec.site_action == SITE_HAND_OVER)
		return run_action(t, SITE_HAND_OVER);
	rc = prepare(t);
	if (t->spec.awaits_peer && (rc == 0 || rc == -EINVAL))
		rc = handshake_await_handover(t, rc < 0 ? t->error : (struct err){0}, &is_handed_over);
	return rc < 0 ? rc : take_over(t, is_handed_over);
}
