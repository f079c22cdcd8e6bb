/* SPDX-License-Identifier: Apache-2.0
 * Caches the backup policies and their duties, and decides when a backup, a verification or a drill is due.
 * Each policy of a duty yields a next time, from its schedule, its window and the repository's row. The earliest
 * wins. */
#include "features/backup/plan.h"
#include "features/backup/duties.h"
#include "features/backup/pause.h"

#include "base/backoff.h"
#include "base/codec.h"
#include "store/database/unreadable.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define MINUTE           (60 * USEC_PER_SEC)
#define DAY              (CALENDAR_DAY_MINUTES * MINUTE)
#define CLOCK_CHANGE     (60 * MINUTE)
#define CHANGES_APART    MINUTE             /* the least time between backups of a changed configuration */
#define ISOLATIONS_APART (5 * USEC_PER_SEC) /* the same after an isolation, which a rebuild must not undo */
#define BACKOFF_MAX      (5 * MINUTE)
#define SAMPLE_RETRY     (60 * MINUTE)
#define DRILL_GOAL       (15 * MINUTE)
#define CHECK_GRACE      (2 * DAY) /* a verification or drill may have to queue behind other VMs */

/* ---- loading ---- */

static void load_policies(struct backup_plan *plan, struct store *store)
{
	char names[BACKUP_POLICIES_MAX][NAME_BYTES_MAX];

	free(plan->policies);
	plan->n_policies = store_resource_names(store, BACKUP_POLICY_KIND, "", names, BACKUP_POLICIES_MAX);
	for (size_t i = 0; i < plan->n_policies; i++)
		if (!store_spec_is_readable(store, BACKUP_POLICY_KIND, names[i]))
			plan->n_policies = 0; /* use none: the others would prune the points that this policy keeps */
	plan->policies = plan->n_policies ? xcalloc(plan->n_policies, sizeof *plan->policies) : NULL;
	for (size_t i = 0; i < plan->n_policies; i++) {
		struct buf spec = {0};
		struct unpack u = {0};

		if (store_spec(store, BACKUP_POLICY_KIND, names[i], &spec))
			(void)store_unpack(&u, &spec);
		note_read(&backup_policy_kind, u.root, &plan->policies[i]);
		memcpy(plan->policies[i].name, names[i], NAME_BYTES_MAX);
		unpack_free(&u);
		buf_free(&spec);
	}
}

static bool update_stamp(struct store_stamp *known, struct store_stamp now)
{
	bool differs = known->count != now.count || known->latest != now.latest;

	*known = now;
	return differs;
}

/* Returns whether the attachments of volumes have changed. They are in no definition, so no stamp covers them. */
static bool update_attachments(struct backup_plan *plan, const struct node *node)
{
	uint64_t before = plan->attachments;
	size_t n;
	const struct store_volume *volumes = node_volumes(node, &n);

	plan->attachments = FNV64_START;
	for (size_t i = 0; i < n; i++) {
		plan->attachments = fnv64(plan->attachments, volumes[i].id, strlen(volumes[i].id));
		plan->attachments = fnv64(plan->attachments, volumes[i].vm, strlen(volumes[i].vm) + 1);
	}
	return plan->attachments != before;
}

void backup_plan_refresh(struct backup_plan *plan, struct store *store, const struct node *node)
{
	char first[1][NAME_BYTES_MAX];
	bool is_outdated = plan->level != store_level(store);

	if (plan->changes == store_changes(store))
		return;
	plan->changes = store_changes(store);
	plan->level = store_level(store);
	if ((plan->n_policies > 0 || store_resource_names(store, BACKUP_POLICY_KIND, "", first, 1) > 0) &&
	    update_stamp(&plan->policies_stamp, store_policies_stamp(store))) {
		load_policies(plan, store);
		is_outdated = true;
	}
	for (size_t i = 0; i < plan->n_policies; i++) /* no stamp covers a status */
		backup_pause_load(store, plan->policies[i].name, &plan->policies[i].pause);
	if (duties_exceed_vms(plan) && update_stamp(&plan->configuration_stamp, store_configuration_stamp(store))) {
		plan->configured = clock_cluster();
		if (update_stamp(&plan->isolations_stamp, store_isolations_stamp(store)) ||
		    store_plans_stamp(store).count > 0)
			plan->isolated = plan->configured;
		is_outdated = true;
	}
	if ((duties_with_needs(plan) && update_attachments(plan, node)) || is_outdated)
		duties_load(plan, store, node);
	if (update_stamp(&plan->rows_stamp, store_repositories_stamp(store))) {
		free(plan->rows);
		plan->n_rows = store_repositories(store, &plan->rows);
	}
}

void backup_plan_note_rollback(struct backup_plan *plan, const char *vm, usec_t when)
{
	for (size_t i = 0; i < plan->n_duties; i++)
		if (strcmp(plan->duties[i].vm, vm) == 0)
			plan->duties[i].rolled_back = when;
}

void backup_plan_free(struct backup_plan *plan)
{
	free(plan->policies);
	free(plan->duties);
	free(plan->rows);
	*plan = (struct backup_plan){0};
}

/* ---- looking up ---- */

static int compare_keys(const void *a, const void *b)
{
	const struct repository_key *x = a, *y = b;
	int order = strcmp(x->target, y->target);

	return order ? order : strcmp(x->uuid, y->uuid);
}

const struct backup_duty *backup_plan_duty(const struct backup_plan *plan, const struct repository_key *key)
{
	for (size_t i = 0; i < plan->n_duties; i++)
		if (compare_keys(&plan->duties[i].key, key) == 0)
			return &plan->duties[i];
	return NULL;
}

const struct store_repository *backup_plan_row(const struct backup_plan *plan, const struct repository_key *key)
{
	static const struct store_repository none;
	const struct store_repository *row =
		plan->n_rows ? bsearch(key, plan->rows, plan->n_rows, sizeof *plan->rows, compare_keys) : NULL;

	static_assert(offsetof(struct store_repository, key) == 0, "see compare_keys()");
	return row ? row : &none;
}

/* ---- deciding ---- */

static uint64_t larger(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

/* Returns the lower of two limits, where 0 means unlimited. */
static uint64_t stricter(uint64_t a, uint64_t b)
{
	return a && (a < b || !b) ? a : b;
}

/* Parses the policy's backup window, and returns false if it has none. A window whose time zone is missing on this node
 * is ignored: a backup at the wrong hour is better than none. */
static bool has_window(const struct backup_policy_spec *policy, struct calendar *ret)
{
	return policy->window[0] && calendar_parse_window(policy->window, ret, NULL) == 0;
}

static usec_t longest_window_gap(const struct backup_policy_spec *policy)
{
	struct calendar window;

	return has_window(policy, &window) ? calendar_longest_gap(&window) : 0;
}

/* Returns the longest time between two runs of @schedule, or @interval if there is no schedule. */
static usec_t period_of(const char *schedule, usec_t interval)
{
	struct calendar calendar;

	if (!schedule[0])
		return interval;
	(void)calendar_parse_schedule(schedule, &calendar, NULL);
	return calendar_longest_gap(&calendar);
}

/* Returns the least time between backups: a day for an image, else 0. An image never changes, so further backups only
 * repair damage and extend the Object Lock. */
static usec_t min_interval_of(const struct backup_duty *duty)
{
	return subject_kind(duty->key.uuid) == SUBJECT_IMAGE ? DAY : 0;
}

static usec_t max_age_of(const struct backup_policy_spec *policy)
{
	usec_t period = period_of(policy->schedule, policy->interval);

	return policy->max_age ? policy->max_age : period + larger(period, MINUTE) + longest_window_gap(policy);
}

static void add_drill(struct backup_drill *sum, const struct backup_drill *drill)
{
	usec_t period = period_of(drill->schedule, drill->interval), goal = stricter(sum->goal, drill->goal);

	if (stricter(sum->interval, period) != sum->interval) {
		*sum = *drill;
		sum->interval = period;
	}
	sum->goal = goal;
}

/* Raises each count in @sum to the count in @keep. Returns false if @keep is all zero, which keeps every point. */
static bool add_keep(struct backup_keep *sum, const struct backup_keep *keep)
{
	sum->last = (uint32_t)larger(sum->last, keep->last);
	sum->hourly = (uint32_t)larger(sum->hourly, keep->hourly);
	sum->daily = (uint32_t)larger(sum->daily, keep->daily);
	sum->weekly = (uint32_t)larger(sum->weekly, keep->weekly);
	sum->monthly = (uint32_t)larger(sum->monthly, keep->monthly);
	sum->yearly = (uint32_t)larger(sum->yearly, keep->yearly);
	return (keep->last | keep->hourly | keep->daily | keep->weekly | keep->monthly | keep->yearly) != 0;
}

static void add_zone(struct backup_rules *rules, const struct backup_policy_spec *policy)
{
	struct calendar schedule, window;

	rules->lacks_zone |= calendar_parse_schedule(policy->schedule, &schedule, NULL) == -ENOENT;
	rules->lacks_zone |= calendar_parse_window(policy->window, &window, NULL) == -ENOENT;
	if (!rules->zone)
		rules->zone = schedule.zone ? schedule.zone : window.zone;
}

struct backup_rules backup_plan_rules(const struct backup_plan *plan, const struct backup_duty *duty)
{
	struct backup_rules rules = {0};
	bool keeps_all = false;

	for (size_t i = 0; duty && i < plan->n_policies; i++) {
		const struct backup_policy_spec *policy = &plan->policies[i];

		if (!(duty->policies & 1u << i))
			continue;
		keeps_all |= !add_keep(&rules.keep, &policy->keep);
		add_zone(&rules, policy);
		if (policy->pause.until > rules.pause.until)
			rules.pause = policy->pause;
		rules.bandwidth = stricter(rules.bandwidth, policy->bandwidth);
		rules.max_age = stricter(rules.max_age, max_age_of(policy) + min_interval_of(duty));
		rules.closed_for = larger(rules.closed_for, longest_window_gap(policy));
		rules.prune_interval = stricter(rules.prune_interval, policy->prune_interval);
		rules.verify_interval = stricter(rules.verify_interval, policy->verify_interval);
		if (policy->verify_interval)
			rules.verify_percent = (uint32_t)larger(rules.verify_percent, policy->verify_percent);
		rules.hold_unusual |= policy->hold_unusual && !store_target_is_builtin(policy->target);
		if (subject_kind(duty->key.uuid) != SUBJECT_VM)
			continue;
		add_drill(&rules.drill, &policy->drill);
	}
	if (keeps_all)
		rules.keep = (struct backup_keep){0};
	return rules;
}

usec_t backup_age(usec_t then, usec_t wall)
{
	if (then == 0 || then > wall + CLOCK_DIFFERS)
		return USEC_INFINITY;
	return wall > then ? wall - then : 0;
}

/* Returns the first time from @due on at which @policy is not paused, and its window is open. */
static usec_t next_open(const struct backup_policy_spec *policy, usec_t due, usec_t wall)
{
	struct calendar window;

	due = larger(due, backup_pause_end(&policy->pause, wall));
	return has_window(policy, &window) ? calendar_next_open(&window, due) : due;
}

static bool is_in_window(const struct backup_plan *plan, const struct backup_duty *duty, size_t policy, usec_t wall)
{
	return duty->policies & 1u << policy && next_open(&plan->policies[policy], wall, wall) == wall;
}

/* Returns the time of the run that follows the run at @last, so that missed runs are made up only once. Returns 0, for
 * "due now", if there was no last run or the clock has been set back since. */
static usec_t run_after(const char *schedule, usec_t interval, usec_t last, usec_t wall)
{
	struct calendar calendar;

	if (backup_age(last, wall) == USEC_INFINITY)
		return 0;
	if (!schedule[0])
		return last + interval;
	if (calendar_parse_schedule(schedule, &calendar, NULL) < 0)
		return last + calendar_longest_gap(&calendar);
	return calendar_next(&calendar, last);
}

/* Returns when @policy wants a successor to the point taken at @newest. With a window, the interval counts from the
 * opening of the window, so that a late backup does not make the next window go without one. */
static usec_t next_point_due(const struct backup_policy_spec *policy, usec_t newest, usec_t wall)
{
	usec_t expiry = run_after(policy->schedule, policy->interval, newest, wall), end;
	struct calendar window;

	if (!expiry || policy->schedule[0] || !has_window(policy, &window))
		return expiry;
	end = calendar_previous(&window, newest) + policy->interval - (window.zone ? CLOCK_CHANGE : 0);
	return stricter(expiry, calendar_next(&window, larger(end - 1, newest)));
}

static bool predates_change(const struct store_repository *row, usec_t change, usec_t wall)
{
	return row->newest < change && change <= wall;
}

usec_t backup_first_run(const struct backup_policy_spec *policy, usec_t copied, usec_t wall)
{
	return run_after(policy->schedule, policy->interval, copied, wall);
}

usec_t backup_next_run(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall)
{
	const struct store_repository *row = backup_plan_row(plan, &duty->key);
	usec_t backoff = backoff_delay(USEC_PER_SEC, BACKOFF_MAX, row->failures), next = 0;
	usec_t earliest = larger(wall, run_after("", min_interval_of(duty), row->newest, wall));
	usec_t apart = predates_change(row, plan->isolated, wall) ? ISOLATIONS_APART : CHANGES_APART;

	if (subject_kind(duty->key.uuid) == SUBJECT_CONFIGURATION && predates_change(row, plan->configured, wall))
		next = larger(larger(wall, backup_paused_until(plan, duty, wall)),
			      run_after("", larger(backoff, apart), row->attempted, wall));
	for (size_t i = 0; i < plan->n_policies; i++) {
		const struct backup_policy_spec *policy = &plan->policies[i];
		usec_t due;

		if (!(duty->policies & 1u << i))
			continue;
		due = larger(earliest, run_after("", stricter(backoff, policy->interval), row->attempted, wall));
		if (!row->newest)
			due = larger(due, backup_first_run(policy, duty->copied, wall));
		else if (!predates_change(row, duty->rolled_back, wall))
			due = larger(due, next_point_due(policy, row->newest, wall));
		next = stricter(next, next_open(policy, due, wall));
	}
	return next;
}

bool backup_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall)
{
	return backup_next_run(plan, duty, wall) == wall;
}

bool backup_verification_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall)
{
	const struct store_repository *row = backup_plan_row(plan, &duty->key);
	usec_t checked = larger(row->created, larger(row->verified, row->sampled));

	if (backup_age(checked, wall) == USEC_INFINITY) /* the clock has been set back */
		checked = row->sampled;
	for (size_t i = 0; i < plan->n_policies && row->points > 0 && !row->damage[0]; i++) {
		usec_t interval = plan->policies[i].verify_interval;

		if (interval && is_in_window(plan, duty, i, wall) &&
		    (backup_age(checked, wall) >= interval || backup_verification_has_failed(row, wall)) &&
		    backup_age(row->sample_started, wall) >= stricter(SAMPLE_RETRY, interval))
			return true;
	}
	return false;
}

usec_t backup_next_drill(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall)
{
	const struct store_repository *row = backup_plan_row(plan, &duty->key);
	usec_t next = 0;

	for (size_t i = 0; i < plan->n_policies && row->newest_point[0] && subject_kind(duty->key.uuid) == SUBJECT_VM;
	     i++) {
		const struct backup_drill *drill = &plan->policies[i].drill;
		usec_t last = drill->schedule[0] && !row->drill.started ? row->created : row->drill.started, due;

		if (!(duty->policies & 1u << i) || !(drill->interval || drill->schedule[0]))
			continue;
		due = larger(wall, run_after(drill->schedule, drill->interval, last, wall));
		next = stricter(next, next_open(&plan->policies[i], due, wall));
	}
	return next;
}

bool backup_drill_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall)
{
	return backup_next_drill(plan, duty, wall) == wall;
}

usec_t backup_keeps_erased(const struct backup_plan *plan, const char *target)
{
	usec_t longest = 0;

	for (size_t i = 0; i < plan->n_policies; i++)
		if (strcmp(plan->policies[i].target, target) == 0)
			longest = larger(longest, plan->policies[i].keep_erased);
	return longest;
}

/* Returns @then, or 0 if it lies in the future: such a date comes from a wrong clock, and proves nothing. */
static usec_t if_past(usec_t then, usec_t wall)
{
	return backup_age(then, wall) == USEC_INFINITY ? 0 : then;
}

static usec_t last_verified(const struct store_repository *row, usec_t wall)
{
	return larger(if_past(row->verified, wall), if_past(row->sampled, wall));
}

/* row->sample_started is recorded only when a verification has failed. */
bool backup_verification_has_failed(const struct store_repository *row, usec_t wall)
{
	return if_past(row->sample_started, wall) > last_verified(row, wall);
}

bool backup_drill_is_unconfirmed(const struct store_repository *row, usec_t wall)
{
	return if_past(row->drill.started, wall) > if_past(row->drill.passed, wall);
}

/* Returns whether the time @since is more than @allowed ago, without the time of @pause. */
static bool is_older(usec_t since, usec_t allowed, const struct backup_pause *pause, usec_t wall)
{
	return !backup_pause_end(pause, wall) &&
	       backup_age(since, wall) > allowed + backup_pause_overlap(pause, since, wall);
}

/* Returns whether a check that has last @passed then is overdue. An @interval of 0 means that none is scheduled. */
static bool is_stale(const struct store_repository *row, usec_t passed, usec_t interval,
		     const struct backup_rules *rules, usec_t wall)
{
	return interval && row->points > 0 &&
	       is_older(larger(passed, if_past(row->created, wall)), interval + rules->closed_for + CHECK_GRACE,
			&rules->pause, wall);
}

bool backup_verification_is_overdue(const struct store_repository *row, const struct backup_rules *rules, usec_t wall)
{
	return is_stale(row, last_verified(row, wall), rules->verify_interval, rules, wall);
}

bool backup_drill_is_overdue(const struct store_repository *row, const struct backup_rules *rules, usec_t wall)
{
	return is_stale(row, if_past(row->drill.passed, wall), rules->drill.interval, rules, wall);
}

usec_t backup_drill_goal(const struct backup_rules *rules)
{
	return rules->drill.goal ? rules->drill.goal : DRILL_GOAL;
}

bool backup_drill_is_slow(usec_t duration, const struct backup_rules *rules, struct err *ret)
{
	if (duration <= backup_drill_goal(rules))
		return false;
	(void)err_set(ret, -ETIME,
		      "the last drill took %llu s, but its goal is %llu s; use a faster target, or keep a standby",
		      (unsigned long long)((duration + USEC_PER_SEC - 1) / USEC_PER_SEC),
		      (unsigned long long)(backup_drill_goal(rules) / USEC_PER_SEC));
	return true;
}

bool backup_is_overdue(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall)
{
	const struct store_repository *row = backup_plan_row(plan, &duty->key);
	usec_t since = row->newest ? row->newest : row->created ? row->created : plan->changed;

	for (size_t i = 0; i < plan->n_policies; i++)
		if (duty->policies >> i & 1 && is_older(since, max_age_of(&plan->policies[i]) + min_interval_of(duty),
							&plan->policies[i].pause, wall))
			return true;
	return false;
}
