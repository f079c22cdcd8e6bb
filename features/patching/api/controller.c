/* SPDX-License-Identifier: Apache-2.0
 * The leader's loop over the patch plans, and their schedules. */
#include "features/patching/api/patching.h"

#include "base/codec.h"
#include "proto/resource/recurring.h"

#include <stdlib.h>
#include <string.h>

#define STEP_EVERY (100 * USEC_PER_MS) /* while a plan runs */

void patch_begin(struct patch_status *s)
{
	*s = (struct patch_status){
		.schedule = s->schedule, .due = s->due, .attempt = s->attempt, .started = clock_cluster()};
	patch_enter(s, PATCH_CHOOSING);
}

/* A run that has only waited for its first window does all that the scheduled one would. */
static void note_overrun(struct patch_step *s)
{
	struct patch_status *t = s->status;

	if (!patch_is_running(t) || !s->spec->window[0] ||
	    (t->patched + t->current + t->incomplete + t->failed == 0 && !t->postponed))
		return;
	t->overran = true;
	text_fit(t->remaining, sizeof t->remaining,
		 "a scheduled run was left out, because the previous one had not finished: widen the window");
	controller_add_event(&s->change, &s->key, "%s", t->remaining);
}

/* The first attempt that a plan sees starts nothing, because the VMs of a new site have not booted yet. */
static void follow_rollout(struct patch_step *s)
{
	struct patch_status *t = s->status;
	bool is_due = t->attempt && s->spec->attempt > t->attempt;

	t->attempt = s->spec->attempt;
	t->due = 0;
	t->schedule = fnv64(FNV64_START, s->spec->schedule, strlen(s->spec->schedule));
	if (!is_due || t->phase >= PATCH_HALTED)
		return;
	patch_begin(t);
	controller_add_event(&s->change, &s->key, "started by its rollout");
}

static void follow_schedule(struct patch_step *s)
{
	struct patch_status *t = s->status;
	enum schedule_event event = schedule_step(s->spec->schedule, clock_cluster(), &t->schedule, &t->due);

	t->attempt = 0;
	if (event == SCHEDULE_WAIT)
		return;
	note_overrun(s);
	if (t->phase >= PATCH_HALTED)
		return;
	patch_begin(t);
	if (event == SCHEDULE_MISSED) {
		t->phase = PATCH_FAILED;
		text_fit(t->error, sizeof t->error, SCHEDULE_MISSED_TEXT);
	}
	controller_add_event(&s->change, &s->key, "%s", t->error[0] ? t->error : "started on schedule");
}

struct patch_run *patch_find_run(struct api *api, const char *plan)
{
	struct patch_run *runs = patching_of(api)->runs;

	for (size_t i = 0; runs && i < PATCH_PLANS_MAX; i++)
		if (strcmp(runs[i].plan, plan) == 0)
			return &runs[i];
	return NULL;
}

static bool is_current(struct api *api, const struct patch_run *r)
{
	return r->term == api->controllers->term && r->token == patch_status_of(api, r->plan).token;
}

static void release_runs(struct api *api, struct patch_run *runs)
{
	for (size_t i = 0; runs && i < PATCH_PLANS_MAX; i++)
		if (runs[i].plan[0] && !runs[i].call.is_waiting && !is_current(api, &runs[i])) {
			pending_call_forget(&runs[i].call);
			runs[i] = (struct patch_run){0};
		}
}

/* NULL: a request of an earlier phase is still in progress. */
static struct patch_run *run_of(const struct patch_step *s)
{
	struct patch_run *r = patch_find_run(s->api, s->spec->name);
	struct patching *all = patching_of(s->api);

	if (r)
		return is_current(s->api, r) ? r : NULL;
	if (!all->runs)
		all->runs = xcalloc(PATCH_PLANS_MAX, sizeof *all->runs);
	r = patch_find_run(s->api, "");
	if (r) {
		*r = (struct patch_run){.token = s->status->token, .term = s->api->controllers->term, .since = s->now};
		memcpy(r->plan, s->spec->name, sizeof r->plan);
	}
	return r;
}

static void proposed_cb(void *ctx, int, const struct store_result *)
{
	((struct patching *)ctx)->is_proposing = false;
}

static void lead_plan(struct api *api, const char *name, usec_t now)
{
	struct patching *all = patching_of(api);
	struct patch_plan plan;
	struct patch_step s = {api, &plan.spec, &plan.status, .key = resource_key(PATCH_PLAN_KIND, name), .now = now};

	if (!patch_load(api, name, &plan) || (!plan.spec.schedule[0] && !plan.status.schedule && !plan.status.token))
		return;
	if (patch_is_running(&plan.status)) {
		s.run = run_of(&s);
		if (s.run)
			patch_advance(&s);
		if (!s.run || !s.run->is_held)
			all->next_step = now + STEP_EVERY;
	}
	(schedule_is_by_rollout(plan.spec.schedule) ? follow_rollout : follow_schedule)(&s);
	controller_add_status(api, &s.change, &s.key, &patch_status_type, &plan.status);
	all->is_proposing = controller_propose(api, &s.key, &s.change, proposed_cb, all);
}

void patch_lead(struct api *api, usec_t now)
{
	char names[PATCH_PLANS_MAX][NAME_BYTES_MAX];
	struct patching *all = patching_of(api);

	if (all->is_proposing || now < all->next_step || !controller_is_informed(api))
		return;
	all->next_step = now + USEC_PER_SEC;
	release_runs(api, all->runs);
	for (size_t i = 0, n = patch_names(api, names); i < n && !all->is_proposing; i++)
		lead_plan(api, names[i], now);
}

void patch_free(struct api *api)
{
	struct patch_run *runs = patching_of(api)->runs;

	for (size_t i = 0; runs && i < PATCH_PLANS_MAX; i++)
		pending_call_forget(&runs[i].call);
	free(runs);
}
