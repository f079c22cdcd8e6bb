/* SPDX-License-Identifier: Apache-2.0
 * Reads the retention of a task's repository from the backup plan. t->rules may be stale, because the backup before a
 * prune may have taken hours. repository/retention.c decides which points a retention keeps. */
#include "features/backup/keep.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define DAY (86400 * USEC_PER_SEC)

/* What the policies say about one repository. */
struct current {
	struct repository_keep keep;
	usec_t keep_erased;
	bool has_policy, lacks_zone;
};

/* Raises the count in @keep for the days, weeks or months that the `last` of @policy spans on its own schedule. That
 * selects no further point while this schedule alone applies, but keeps a more frequent one from displacing them. */
static void add_span_of_last(struct repository_keep *keep, const struct backup_policy_spec *policy)
{
	struct calendar schedule = {};
	usec_t period = policy->interval;
	uint32_t *count, span;

	if (policy->schedule[0]) {
		(void)calendar_parse_schedule(policy->schedule, &schedule, nullptr);
		period = schedule.is_monthly ? 31 * DAY : schedule.days & (schedule.days - 1) ? DAY : 7 * DAY;
	}
	count = period >= 31 * DAY ? &keep->monthly : period >= 7 * DAY ? &keep->weekly : &keep->daily;
	span = (uint32_t)(policy->keep.last / (schedule.n_starts ? schedule.n_starts : (DAY + period - 1) / period));
	if (span > 1 && span > *count) /* the newest point stays anyway */
		*count = span;
}

/* Fills in the struct current @arg. The plan is refreshed first, so that it has a policy that was just applied. */
static int current_cb(struct task *t, void *arg)
{
	struct backup_plan *plan = &t->backups->plan;
	const struct backup_duty *duty;
	struct current *ret = arg;
	struct backup_rules rules;

	backup_plan_refresh(plan, t->backups->config.store, t->backups->config.node);
	duty = backup_plan_duty(plan, &t->spec.source.key);
	rules = backup_plan_rules(plan, duty);
	*ret = (struct current){.keep = {.last = rules.keep.last,
					 .hourly = rules.keep.hourly,
					 .daily = rules.keep.daily,
					 .weekly = rules.keep.weekly,
					 .monthly = rules.keep.monthly,
					 .yearly = rules.keep.yearly},
				.keep_erased = backup_keeps_erased(plan, t->spec.source.key.target),
				.has_policy = duty != nullptr,
				.lacks_zone = rules.lacks_zone};
	for (size_t i = 0; duty && rules.keep.last && i < plan->n_policies; i++)
		if (duty->policies & 1u << i)
			add_span_of_last(&ret->keep, &plan->policies[i]);
	return 0;
}

int keep_describe_point(struct task *t, struct repository_point *point)
{
	struct current now = {};
	int rc = task_call(t, current_cb, &now);

	point->keep = now.keep;
	point->keeps_all = !repository_keep_expires(&now.keep);
	point->keep_erased_sec = (now.keep_erased + USEC_PER_SEC - 1) / USEC_PER_SEC;
	point->inherits_keep = !now.has_policy;
	point->is_extra = t->spec.is_restricted;
	return rc;
}

/* Writes @keep in the form "daily=14 monthly=6". */
static void format(const struct repository_keep *keep, char ret[BACKUP_RETENTION_BYTES])
{
	size_t used = 0;

	ret[0] = '\0';
	for (size_t i = 0; i < REPOSITORY_KEEP_RULES; i++) {
		if (keep->counts[i])
			used += (size_t)snprintf(ret + used, BACKUP_RETENTION_BYTES - used, "%s%s=%u", used ? " " : "",
						 repository_keep_names[i], keep->counts[i]);
		CHECK(used < BACKUP_RETENTION_BYTES);
	}
}

/* Fails unless @keep is the retention that the task's admin has confirmed. */
static int check_confirmed(struct task *t, const struct repository_keep *keep)
{
	char text[BACKUP_RETENTION_BYTES];

	if (!repository_keep_expires(keep))
		return err_set(&t->error, -EINVAL,
			       "no policy lets the points on %s expire, so there is no shorter retention; set `keep` "
			       "in a policy",
			       t->spec.source.key.target);
	format(keep, text);
	if (!t->job.id[0])
		memcpy(t->spec.retention, text, sizeof text);
	if (strcmp(text, t->spec.retention) != 0)
		return err_set(&t->error, -EINVAL,
			       "nothing was deleted: the retention is '%s', not the confirmed '%s'; repeat the dry run",
			       text, t->spec.retention);
	return 0;
}

int keep_complete_prune(struct task *t, struct repository_request *request, struct buf *needed)
{
	struct current now = {};
	int rc = task_call(t, current_cb, &now);

	if (!now.lacks_zone) /* without the zone, the days are unknown */
		request->keep = now.keep;
	request->shortens = t->spec.retention[0] != '\0';
	if (rc == 0 && request->shortens)
		rc = check_confirmed(t, &request->keep);
	if (rc == 0 && repository_keep_expires(&request->keep) &&
	    subject_kind(t->spec.source.key.uuid) == SUBJECT_CONFIGURATION)
		configuration_find_needed(t, needed);
	request->needed = (struct message_bin){needed->data, needed->len};
	return rc;
}

void keep_describe_held(uint32_t held, char ret[BACKUP_TEXT_BYTES_MAX])
{
	ret[0] = '\0';
	if (held > 0)
		(void)snprintf(ret, BACKUP_TEXT_BYTES_MAX, "an earlier, longer retention holds %u point%s", held,
			       held == 1 ? "" : "s");
}
