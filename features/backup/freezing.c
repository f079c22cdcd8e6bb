/* SPDX-License-Identifier: Apache-2.0
 * Chooses the freeze of a point. The first rule that applies decides:
 *
 *	1. The job's own parameter.
 *	2. A policy of the subject for this target: `freeze`, and then `crash-consistent`.
 *	3. No freeze for points that only feed a second site: a recovery plan's own, and scheduled ones seconds apart.
 *	4. An optional freeze, once the cluster's level lets users turn it off. */
#include "features/backup/freezing.h"

#include <string.h>

#define INTERVAL_MIN  (60 * USEC_PER_SEC) /* of a policy whose points get an optional freeze */
#define FREEZE_FAILED "the freeze failed, so the point is only crash-consistent"

enum mark_freeze freezing_choose(const struct task *t)
{
	const struct backup_plan *plan = &t->backups->plan;
	const struct backup_duty *duty = backup_plan_duty(plan, &t->spec.source.key);
	bool is_scheduled = !t->job.id[0];
	bool is_off = t->is_site_pass || store_level(t->backups->config.store) < FEATURE_DEFAULT_FREEZE;

	if (t->spec.freeze || t->spec.is_crash_consistent)
		return t->spec.freeze ? MARK_FREEZE_REQUIRED : MARK_UNFROZEN;
	for (size_t i = 0; duty && i < plan->n_policies; i++) {
		const struct backup_policy_spec *policy = &plan->policies[i];

		if (!(duty->policies & 1u << i))
			continue;
		if (policy->freeze && !t->is_site_pass)
			return MARK_FREEZE_REQUIRED;
		is_off |= policy->crash_consistent;
		is_off |= is_scheduled && !policy->schedule[0] && policy->interval < INTERVAL_MIN;
	}
	return is_off ? MARK_UNFROZEN : MARK_FREEZE_OPTIONAL;
}

void freezing_warn(struct task *t, const struct mark_request *request, const struct mark_result *mark)
{
	char reason[120];

	t->warning[0] = '\0';
	t->failed_freeze = mark->text[0] ? request->freeze : MARK_UNFROZEN;
	if (!mark->text[0])
		return;
	CHECK(request->freeze != MARK_UNFROZEN && !mark->is_frozen);
	text_fit(reason, sizeof reason, mark->text);
	task_warn(t, FREEZE_FAILED ": %s", reason);
	log_warning("vm %s: %s", t->spec.source.vm, t->warning);
}

void freezing_recall_warning(struct task *t, const struct repository_point *point)
{
	if (point->freeze_failed && !t->warning[0])
		task_warn(t, FREEZE_FAILED);
}

/* Returns whether the freeze has also failed for the point before the task's own, or that cannot be determined. */
static bool has_failed_before(struct task *t)
{
	struct operation list = {.task = t, .request = {.operation = REPOSITORY_LIST, .query.newest = 2}};
	const struct repository_point *previous = NULL;
	const struct err kept = t->error;
	bool has_failed = operation_run(&list) < 0;

	for (const struct repository_point *p = list.points; p && p < list.points + list.n_points; p++)
		if (strcmp(p->id, t->taken) != 0 && (!previous || p->number > previous->number))
			previous = p;
	has_failed |= previous && previous->freeze_failed;
	operation_close(&list);
	t->error = kept;
	return has_failed;
}

bool freezing_is_at_risk(struct task *t)
{
	return t->failed_freeze == MARK_FREEZE_REQUIRED ||
	       (t->failed_freeze == MARK_FREEZE_OPTIONAL && has_failed_before(t));
}
