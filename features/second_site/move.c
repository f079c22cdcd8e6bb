/* SPDX-License-Identifier: Apache-2.0
 * Helpers for the job of a recovery plan: they load and order its members, and check the VMs of a test. */
#include "features/second_site/move.h"

#include "features/backup/liveness.h"
#include "features/second_site/handshake.h"
#include "features/second_site/objects.h"
#include "features/second_site/selection.h"

#include <errno.h>
#include <string.h>

/* Returns true if @vm depends on one of the plan's members from the index @first on. */
static bool depends_on_later(struct store *store, const struct recovery_plan_spec *plan, size_t first, const char *vm)
{
	struct buf stored = {0};
	struct unpack u = {0};
	const struct msgpack_object *spec = definition_open_spec(store, "vm", vm, &stored, &u);
	bool depends = false;
	struct dependency d;

	for (size_t i = 0; liveness_dependency(spec, i, &d); i++)
		for (size_t k = first; k < plan->n_members; k++)
			depends |= strcmp(plan->members[k], d.vm) == 0;
	unpack_free(&u);
	buf_free(&stored);
	return depends;
}

/* Sorts the plan's VMs so that each comes after its dependencies. Independent VMs, and VMs in a dependency cycle, keep
 * the plan's order. */
static void sort_members(struct store *store, struct recovery_plan_spec *plan)
{
	for (size_t first = plan->n_volumes; first < plan->n_members; first++) {
		char next[NAME_BYTES_MAX];
		size_t i = first;

		while (i < plan->n_members && depends_on_later(store, plan, first, plan->members[i]))
			i++;
		if (i == plan->n_members)
			continue;
		memcpy(next, plan->members[i], sizeof next);
		memmove(plan->members + first + 1, plan->members + first, (i - first) * sizeof next);
		memcpy(plan->members[first], next, sizeof next);
	}
}

int move_load_plan(struct task *t, struct move *m)
{
	struct store *store = t->backups->config.store;
	struct site_plans plans = {0};
	const struct recovery_plan_spec *plan;
	int rc = 0;

	(void)site_plans_refresh(&plans, store);
	plan = site_plan_named(&plans, t->job.object);
	if (!plan || (m->vm && !recovery_plan_lists(plan, m->vm)))
		rc = err_set(&t->error, -EINVAL, "the recovery plan was changed or deleted");
	else if (plan->n_members == 0)
		rc = err_set(&t->error, -EINVAL, "the recovery plan selects no VM (kedge site vms)");
	else if (!m->vm)
		m->plan = *plan;
	if (rc == 0 && !m->vm)
		sort_members(store, &m->plan);
	site_plans_free(&plans);
	return rc;
}

void move_classify(struct move *m)
{
	struct store *store = m->task->backups->config.store;
	struct buf stored = {0};
	struct unpack u = {0};

	m->is_container = unpack_key(definition_open_spec(store, "vm", m->vm, &stored, &u), "container") != nullptr;
	unpack_free(&u);
	buf_free(&stored);
}

/* Appends to t->effect the commands that update the members which the job's plan selects by stack or label. */
static int select_cb(struct task *t, void *)
{
	struct site_plans plans = {0};
	const struct recovery_plan_spec *plan;

	(void)site_plans_refresh(&plans, t->backups->config.store);
	plan = site_plan_named(&plans, t->job.object);
	if (plan && recovery_plan_has_selector(plan))
		selection_follow_own(&t->backups->config, plan, &t->effect);
	site_plans_free(&plans);
	return 0;
}

int move_select(struct move *m)
{
	return site_commit_found(m->task, select_cb, NULL);
}

static int warn_of_removed_nic_cb(struct task *t, void *arg)
{
	const struct move *m = arg;
	char network[NAME_BYTES_MAX];

	if (!t->warning[0] && nics_find_removed_in_test(t->backups->config.store, &m->plan, m->vm, network))
		task_warn(t, "VM '%s' " NICS_REMOVED_WARNING, m->vm, network);
	return 0;
}

int move_warn_of_removed_nic(struct move *m)
{
	return task_call(m->task, warn_of_removed_nic_cb, m);
}

int move_await_health(struct move *m)
{
	usec_t end = clock_boottime() + m->plan.timeout;
	struct liveness life = {0};
	int rc = 0;

	text_fit(life.vm, sizeof life.vm, m->vm);
	while (rc == 0 && (rc = liveness_refresh(m->task, &life)) == 0) {
		if (liveness_is_healthy(m->task, &life))
			return 1;
		if (!life.is_wanted || clock_boottime() >= end)
			break;
		rc = task_sleep(m->task, LIVENESS_EVERY);
	}
	if (rc == 0 && !m->late.code)
		(void)err_set(&m->late, -EINVAL,
			      "VM '%s' has not become healthy: %s (kedge vm logs %s); the test is still running", m->vm,
			      life.problem, m->vm);
	return rc;
}

static int check_addresses_cb(struct task *t, void *plan)
{
	return dormant_check_addresses(&t->backups->config, plan, &t->error);
}

int move_prepare_handover(struct move *m)
{
	int rc = handshake_await_consent(m->task, false);

	if (rc == 0)
		rc = task_call(m->task, check_addresses_cb, &m->plan);
	return rc < 0 ? rc : config_watch_await_backup(m->task, m->plan.target);
}
