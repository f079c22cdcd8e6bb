/* SPDX-License-Identifier: Apache-2.0
 * Matches VMs with backup policies, and decides when a backup, a verification or a drill is due. */
#include "features/backup/plan.h"

#include "base/backoff.h"

#include <stdlib.h>
#include <string.h>

#define MINUTE       (60 * USEC_PER_SEC)
#define DAY          (MINUTES_PER_DAY * MINUTE)
#define BACKOFF_MAX  (5 * MINUTE)
#define SAMPLE_RETRY (60 * MINUTE)
#define CHECK_GRACE  (2 * DAY) /* a verification or drill waits for its window, and for those of other VMs */

_Static_assert(BACKUP_POLICIES_MAX <= 32, "a duty has a bit for each policy");

/* ---- matching ---- */

static void load_policies(struct backup_plan *plan, struct store *store)
{
	char names[BACKUP_POLICIES_MAX][NAME_BYTES_MAX];

	free(plan->policies);
	plan->n_policies = store_resource_names(store, BACKUP_POLICY_KIND, "", names, BACKUP_POLICIES_MAX);
	plan->policies = plan->n_policies ? xcalloc(plan->n_policies, sizeof *plan->policies) : NULL;
	for (size_t i = 0; i < plan->n_policies; i++) {
		struct buf spec = {0};
		struct unpack u = {0};

		if (store_spec(store, BACKUP_POLICY_KIND, names[i], &spec))
			CHECK(unpack_open(&u, spec.data, spec.len) == 0);
		note_read(&backup_policy_kind, u.root, &plan->policies[i]);
		unpack_free(&u);
		buf_free(&spec);
	}
}

static bool selects(const struct backup_policy_spec *policy, const char *vm, const struct msgpack_object *labels)
{
	for (size_t i = 0; i < policy->n_vms; i++)
		if (strcmp(policy->vms[i], vm) == 0)
			return true;
	for (size_t i = 0; i < policy->n_match_labels; i++) {
		const struct named_text *wanted = &policy->match_labels[i];
		char text[NAME_BYTES_MAX];

		if (!unpack_str(unpack_key(labels, wanted->name), text, sizeof text) || strcmp(text, wanted->text) != 0)
			return false;
	}
	return policy->n_match_labels > 0 || policy->n_vms == 0;
}

/* The VM's duties begin at @first. */
static void add_duty(struct backup_plan *plan, size_t first, const struct store_vm *vm, size_t policy)
{
	const char *target = plan->policies[policy].target;
	size_t i = first;

	while (i < plan->n_duties && strcmp(plan->duties[i].key.target, target) != 0)
		i++;
	if (i == plan->n_duties) {
		plan->duties = xrealloc(plan->duties, ++plan->n_duties * sizeof *plan->duties);
		plan->duties[i] = (struct backup_duty){.key = repository_key(target, vm->spec.uuid)};
		memcpy(plan->duties[i].vm, vm->spec.name, NAME_BYTES_MAX);
	}
	plan->duties[i].policies |= 1u << policy;
}

static void match_vm(struct backup_plan *plan, struct store *store, const struct store_vm *vm, bool needs_labels)
{
	bool may_be_drill = strncmp(vm->spec.name, BACKUP_DRILL_PREFIX, strlen(BACKUP_DRILL_PREFIX)) == 0;
	const struct msgpack_object *labels;
	size_t first = plan->n_duties;
	struct buf spec = {0};
	struct unpack u = {0};

	if ((needs_labels || may_be_drill) && store_spec(store, "vm", vm->spec.name, &spec))
		CHECK(unpack_open(&u, spec.data, spec.len) == 0);
	labels = unpack_key(u.root, "labels");
	for (size_t i = 0; i < plan->n_policies && !(may_be_drill && unpack_key(labels, BACKUP_DRILL_LABEL)); i++)
		if (selects(&plan->policies[i], vm->spec.name, labels))
			add_duty(plan, first, vm, i);
	unpack_free(&u);
	buf_free(&spec);
}

static void load_duties(struct backup_plan *plan, struct store *store, const struct node *node)
{
	size_t n_vms, n_disks, n_before = plan->n_duties;
	const struct store_vm *vms = node_vms(node, &n_vms);
	struct backup_duty *before = plan->duties;
	bool needs_labels = false, is_same;

	plan->duties = NULL;
	plan->n_duties = 0;
	for (size_t i = 0; i < plan->n_policies; i++)
		needs_labels |= plan->policies[i].n_match_labels > 0;
	for (size_t i = 0; i < n_vms && plan->n_policies > 0; i++) {
		(void)node_disks(node, &vms[i], &n_disks);
		if (n_disks > 0 && !vms[i].is_export && store_site_role(store, vms[i].spec.name) == SITE_ACTIVE)
			match_vm(plan, store, &vms[i], needs_labels);
	}
	is_same = n_before == plan->n_duties;
	for (size_t i = 0; is_same && i < n_before; i++)
		is_same = memcmp(&before[i].key, &plan->duties[i].key, sizeof before[i].key) == 0;
	if (!is_same)
		plan->changed = clock_cluster();
	free(before);
}

static bool update_stamp(struct store_stamp *known, struct store_stamp now)
{
	bool differs = known->count != now.count || known->latest != now.latest;

	*known = now;
	return differs;
}

void backup_plan_refresh(struct backup_plan *plan, struct store *store, const struct node *node)
{
	char first[1][NAME_BYTES_MAX];

	if (plan->changes == store_changes(store))
		return;
	plan->changes = store_changes(store);
	if ((plan->n_policies > 0 || store_resource_names(store, BACKUP_POLICY_KIND, "", first, 1) > 0) &&
	    update_stamp(&plan->policies_stamp, store_policies_stamp(store))) {
		load_policies(plan, store);
		load_duties(plan, store, node);
	}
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

	_Static_assert(offsetof(struct store_repository, key) == 0, "see compare_keys()");
	return row ? row : &none;
}

/* ---- deciding ---- */

static uint64_t larger(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

/* 0 means unlimited. */
static uint64_t stricter(uint64_t a, uint64_t b)
{
	return a && (a < b || !b) ? a : b;
}

static usec_t max_age_of(const struct backup_policy_spec *policy)
{
	struct backup_window window;

	(void)backup_window_parse(policy->window, &window);
	if (policy->max_age)
		return policy->max_age;
	return policy->interval + larger(policy->interval, MINUTE) + (MINUTES_PER_DAY - window.length) * MINUTE;
}

/* False: @keep keeps every point. */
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

struct backup_rules backup_plan_rules(const struct backup_plan *plan, const struct backup_duty *duty)
{
	struct backup_rules rules = {0};
	bool keeps_all = false;

	for (size_t i = 0; duty && i < plan->n_policies; i++) {
		const struct backup_policy_spec *policy = &plan->policies[i];

		if (!(duty->policies & 1u << i))
			continue;
		keeps_all |= !add_keep(&rules.keep, &policy->keep);
		rules.bandwidth = stricter(rules.bandwidth, policy->bandwidth);
		rules.max_age = stricter(rules.max_age, max_age_of(policy));
		rules.prune_interval = stricter(rules.prune_interval, policy->prune_interval);
		rules.verify_interval = stricter(rules.verify_interval, policy->verify_interval);
		if (policy->verify_interval)
			rules.verify_percent = (uint32_t)larger(rules.verify_percent, policy->verify_percent);
		rules.freeze |= policy->freeze;
		if (stricter(rules.drill.interval, policy->drill.interval) != rules.drill.interval)
			rules.drill = policy->drill;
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

static bool applies(const struct backup_plan *plan, const struct backup_duty *duty, size_t policy, usec_t wall)
{
	unsigned minute = (unsigned)(wall / MINUTE % MINUTES_PER_DAY);
	struct backup_window window;

	if (!(duty->policies & 1u << policy))
		return false;
	(void)backup_window_parse(plan->policies[policy].window, &window);
	return (minute + MINUTES_PER_DAY - window.start) % MINUTES_PER_DAY < window.length;
}

/* A point counts for the window that opened before it, so a late or manual one does not cost the next window its own.
 */
static bool has_expired(const struct backup_policy_spec *policy, usec_t newest, usec_t wall)
{
	struct backup_window window;
	usec_t shift;

	if (backup_age(newest, wall) >= policy->interval)
		return true;
	(void)backup_window_parse(policy->window, &window);
	shift = DAY - window.start * MINUTE;
	return window.length < MINUTES_PER_DAY &&
	       (wall + shift) / DAY * DAY >= (newest + shift) / DAY * DAY + policy->interval;
}

bool backup_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall)
{
	const struct store_repository *row = backup_plan_row(plan, &duty->key);
	usec_t backoff = backoff_delay(USEC_PER_SEC, BACKOFF_MAX, row->failures);
	bool is_discarded = row->newest < duty->rolled_back && duty->rolled_back <= wall;

	for (size_t i = 0; i < plan->n_policies; i++) {
		usec_t interval = plan->policies[i].interval;

		if (applies(plan, duty, i, wall) &&
		    (is_discarded || has_expired(&plan->policies[i], row->newest, wall)) &&
		    backup_age(row->attempted, wall) >= stricter(backoff, interval))
			return true;
	}
	return false;
}

/* Known damage stays an alert until a full verification succeeds, so a sample would add nothing. */
bool backup_sample_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall)
{
	const struct store_repository *row = backup_plan_row(plan, &duty->key);
	usec_t checked = larger(row->created, larger(row->verified, row->sampled));

	if (backup_age(checked, wall) == USEC_INFINITY) /* the clock was set back */
		checked = row->sampled;
	for (size_t i = 0; i < plan->n_policies && row->points > 0 && !row->damage[0]; i++) {
		usec_t interval = plan->policies[i].verify_interval;

		if (interval && applies(plan, duty, i, wall) &&
		    (backup_age(checked, wall) >= interval || backup_verification_has_failed(row, wall)) &&
		    backup_age(row->sample_started, wall) >= stricter(SAMPLE_RETRY, interval))
			return true;
	}
	return false;
}

bool backup_drill_is_due(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall)
{
	const struct store_repository *row = backup_plan_row(plan, &duty->key);

	for (size_t i = 0; i < plan->n_policies && row->newest_point[0]; i++) {
		usec_t interval = plan->policies[i].drill.interval;

		if (interval && applies(plan, duty, i, wall) && backup_age(row->drill.started, wall) >= interval)
			return true;
	}
	return false;
}

/* A date in the future proves nothing. */
static usec_t if_past(usec_t then, usec_t wall)
{
	return backup_age(then, wall) == USEC_INFINITY ? 0 : then;
}

static usec_t last_verified(const struct store_repository *row, usec_t wall)
{
	return larger(if_past(row->verified, wall), if_past(row->sampled, wall));
}

/* The start of a verification is recorded only once it has failed. */
bool backup_verification_has_failed(const struct store_repository *row, usec_t wall)
{
	return if_past(row->sample_started, wall) > last_verified(row, wall);
}

bool backup_drill_is_open(const struct store_repository *row, usec_t wall)
{
	return if_past(row->drill.started, wall) > if_past(row->drill.passed, wall);
}

static bool is_stale(const struct store_repository *row, usec_t passed, usec_t interval, usec_t wall)
{
	return interval && row->points > 0 &&
	       backup_age(larger(passed, if_past(row->created, wall)), wall) > interval + CHECK_GRACE;
}

bool backup_verification_is_overdue(const struct store_repository *row, const struct backup_rules *rules, usec_t wall)
{
	return is_stale(row, last_verified(row, wall), rules->verify_interval, wall);
}

bool backup_drill_is_overdue(const struct store_repository *row, const struct backup_rules *rules, usec_t wall)
{
	return is_stale(row, if_past(row->drill.passed, wall), rules->drill.interval, wall);
}

bool backup_is_overdue(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall)
{
	const struct store_repository *row = backup_plan_row(plan, &duty->key);
	usec_t since = row->newest ? row->newest : row->created ? row->created : plan->changed;

	return backup_age(since, wall) > backup_plan_rules(plan, duty).max_age;
}
