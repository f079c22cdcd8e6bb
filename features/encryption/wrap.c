/* SPDX-License-Identifier: Apache-2.0
 * Checks a node's slots, wraps new ones, and decides which of them the node keeps. */
#include "features/encryption/wrap.h"

#include "features/encryption/slot.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static_assert(KEYS_SHARE_BYTES == UNLOCK_KEY_BYTES, "providers wrap slot keys");

/* The work with one provider. */
struct attempt {
	const struct plan_provider *provider;
	const struct wrap_round *round;
	struct unlock_slot *old;  /* NULL: there is none */
	struct unlock_slot fresh; /* proven, unless its blob is empty */
	bool may_wrap;            /* false: the current credential was rejected (U4) */
	bool is_proven;           /* the provider has opened one of the two in this round */
	struct provider_report report;
	pthread_t thread;
	bool has_thread;
};

static struct unlock_slot *find_slot(struct unlock_content *content, const char *provider)
{
	for (struct unlock_group *g = content->groups; g < content->groups + content->n_groups; g++)
		for (size_t i = 0; i < g->n; i++)
			if (strcmp(g->slots[i].provider, provider) == 0)
				return &g->slots[i];
	return NULL;
}

/* ---- one provider ---- */

static int prove(const struct wrap_round *round, const struct unlock_slot *slot, struct err *e)
{
	uint8_t key[UNLOCK_KEY_BYTES];
	int rc = slot_ask(round->dir, slot, &round->options, key, e);

	if (rc == 0 && memcmp(key, slot->key, sizeof key) != 0)
		rc = err_set(e, -EINVAL, "key provider %s returned a wrong key", slot->provider);
	explicit_bzero(key, sizeof key);
	return rc;
}

/* U1 */
static int wrap(struct attempt *a, struct err *e)
{
	int rc = a->provider->error.code;

	*e = a->provider->error;
	memcpy(a->fresh.provider, a->provider->name, sizeof a->fresh.provider);
	memcpy(a->fresh.digest, a->provider->digest, sizeof a->fresh.digest);
	random_bytes(a->fresh.key, sizeof a->fresh.key);
	if (rc == 0)
		rc = keys_wrap(&a->provider->settings, a->fresh.key, &a->round->options, &a->fresh.blob, e);
	if (rc == 0)
		rc = prove(a->round, &a->fresh, e);
	if (rc < 0)
		unlock_slot_free(&a->fresh);
	return rc;
}

static enum provider_state state_of(int rc)
{
	if (rc == 0)
		return PROVIDER_OK;
	if (rc == -EKEYREJECTED)
		return PROVIDER_REJECTED;
	return rc == -EAGAIN || rc == -ECANCELED ? PROVIDER_UNREACHABLE : PROVIDER_REFUSED;
}

static bool has_same_credential(const struct attempt *a)
{
	const struct keys_provider *now = &a->provider->settings;
	struct keys_provider *old = xcalloc(1, sizeof *old);
	bool is_same = keys_blob_provider(a->old->blob.data, a->old->blob.len, old) == 0 &&
		       strcmp(old->credential, now->credential) == 0 && strcmp(old->role_id, now->role_id) == 0 &&
		       strcmp(old->client_id, now->client_id) == 0 && strcmp(old->url, now->url) == 0;

	explicit_bzero(old, sizeof *old);
	free(old);
	return is_same;
}

static void *attempt_cb(void *ctx)
{
	struct attempt *a = ctx;
	bool is_current = a->old && strcmp(a->old->digest, a->provider->digest) == 0;
	struct err e = {0};
	int rc = is_current ? prove(a->round, a->old, &e) : -EKEYREJECTED;

	if (a->may_wrap && (!is_current || rc == -EINVAL)) /* -EINVAL: its key is gone, or a PCR has changed */
		rc = wrap(a, &e);
	a->is_proven = rc == 0;
	if (rc < 0 && a->old && !is_current && !(rc == -EKEYREJECTED && has_same_credential(a)))
		a->is_proven = prove(a->round, a->old, &(struct err){0}) == 0; /* the earlier settings may still work */
	a->report.opens = a->is_proven;
	if (a->may_wrap || rc == 0) {
		a->report.state = state_of(rc);
		text_fit(a->report.error, sizeof a->report.error, rc < 0 ? e.text : "");
	}
	return NULL;
}

static void begin(struct wrap_round *round, const struct plan_provider *provider, struct attempt *a)
{
	const struct provider_report *before = encryption_report_find(&round->report, provider->name);

	a->provider = provider;
	a->round = round;
	a->old = find_slot(&round->content, provider->name);
	if (before)
		a->report = *before;
	a->may_wrap = a->report.state != PROVIDER_REJECTED || strcmp(a->report.digest, provider->digest) != 0;
	memcpy(a->report.name, provider->name, sizeof a->report.name);
	memcpy(a->report.digest, provider->digest, sizeof a->report.digest);
	a->has_thread = pthread_create(&a->thread, NULL, attempt_cb, a) == 0;
	if (!a->has_thread)
		(void)attempt_cb(a);
}

/* ---- the outcome ---- */

static const struct plan_provider *find_provider(const struct encryption_plan *plan, const char *name)
{
	for (size_t i = 0; i < plan->n_providers; i++)
		if (strcmp(plan->providers[i].name, name) == 0)
			return &plan->providers[i];
	return NULL;
}

static bool is_within(const struct unlock_group *old, const struct encryption_plan *plan, size_t group)
{
	for (size_t i = 0; i < old->n; i++) {
		const struct plan_provider *p = find_provider(plan, old->slots[i].provider);

		if (!p || p->group != group)
			return false;
	}
	return true;
}

/* U3 */
static bool group_is_safe(const struct wrap_round *round, const struct attempt *attempts, size_t group)
{
	for (size_t i = 0; i < round->plan->n_providers; i++)
		if (attempts[i].provider->group == group && attempts[i].is_proven)
			return true;
	for (size_t i = 0; i < round->content.n_groups; i++)
		if (is_within(&round->content.groups[i], round->plan, group))
			return true;
	return false;
}

/* A node that keeps its previous groups may have slots of providers that are no longer in the plan. */
static bool group_opens(const struct wrap_round *round, const struct attempt *attempts, const struct unlock_group *g)
{
	for (size_t i = 0; i < g->n; i++) {
		const struct plan_provider *p = find_provider(round->plan, g->slots[i].provider);

		if (p && attempts[p - round->plan->providers].is_proven)
			return true;
	}
	for (size_t i = 0; i < g->n; i++)
		if (!find_provider(round->plan, g->slots[i].provider) &&
		    prove(round, &g->slots[i], &(struct err){0}) == 0)
			return true;
	return false;
}

static void describe_unsafe(struct wrap_round *round, const struct attempt *attempts, size_t group)
{
	struct buf text = {0};

	for (size_t i = 0; i < round->plan->n_providers; i++)
		if (attempts[i].provider->group == group)
			buf_printf(&text, "%s%s", text.len ? "; " : "", attempts[i].report.error);
	buf_append(&text, "", 1);
	text_fit(round->report.problem, sizeof round->report.problem, (const char *)text.data);
	buf_free(&text);
}

static void move_slot(struct unlock_slot *from, struct unlock_slot *to)
{
	unlock_slot_free(to);
	*to = *from;
	explicit_bzero(from, sizeof *from);
}

static void describe_layout(const struct unlock_content *content, struct buf *ret)
{
	for (size_t g = 0; g < content->n_groups; g++)
		for (size_t i = 0; i < content->groups[g].n; i++)
			buf_printf(ret, "%zu %s ", g, content->groups[g].slots[i].provider);
	buf_append(ret, "", 1);
}

/* U2: a provider without a fresh slot keeps its old one. */
static void adopt_plan(struct wrap_round *round, struct attempt *attempts)
{
	struct unlock_content next = {.n_groups = round->plan->n_groups};
	struct buf before = {0}, after = {0};

	describe_layout(&round->content, &before);
	memcpy(next.recovery, round->content.recovery, sizeof next.recovery);
	for (struct attempt *a = attempts; a < attempts + round->plan->n_providers; a++) {
		struct unlock_group *g = &next.groups[a->provider->group];

		round->has_changed |= a->fresh.blob.len > 0;
		if (a->fresh.blob.len > 0 || a->old)
			move_slot(a->fresh.blob.len > 0 ? &a->fresh : a->old, &g->slots[g->n++]);
	}
	describe_layout(&next, &after);
	round->has_changed |= strcmp((const char *)before.data, (const char *)after.data) != 0;
	unlock_content_free(&round->content);
	round->content = next;
	explicit_bzero(&next, sizeof next);
	buf_free(&before);
	buf_free(&after);
}

static void refresh_slots(struct wrap_round *round, struct attempt *attempts)
{
	for (struct attempt *a = attempts; a < attempts + round->plan->n_providers; a++) {
		if (!a->old || a->fresh.blob.len == 0)
			continue;
		move_slot(&a->fresh, a->old);
		round->has_changed = true;
	}
}

static void decide(struct wrap_round *round, struct attempt *attempts)
{
	struct encryption_report *report = &round->report;

	report->follows_policy = true;
	report->problem[0] = '\0';
	for (size_t g = 0; g < round->plan->n_groups; g++) {
		if (report->follows_policy && !group_is_safe(round, attempts, g)) {
			report->follows_policy = false;
			describe_unsafe(round, attempts, g);
		}
	}
	if (report->follows_policy)
		adopt_plan(round, attempts);
	else
		refresh_slots(round, attempts);
	round->has_changed |= strcmp(round->content.recovery, round->plan->recovery) != 0;
	memcpy(round->content.recovery, round->plan->recovery, sizeof round->content.recovery);
	report->cannot_unlock = round->content.n_groups == 0;
	for (size_t g = 0; g < round->content.n_groups && !report->cannot_unlock; g++)
		report->cannot_unlock = !group_opens(round, attempts, &round->content.groups[g]);
}

static void list_retained(struct wrap_round *round)
{
	const struct unlock_content *content = &round->content;
	struct encryption_report *report = &round->report;

	report->n_retained = 0;
	for (const struct unlock_group *g = content->groups; g < content->groups + content->n_groups; g++)
		for (size_t i = 0; i < g->n; i++)
			if (!find_provider(round->plan, g->slots[i].provider))
				memcpy(report->retained[report->n_retained++].name, g->slots[i].provider,
				       NAME_BYTES_MAX);
}

void wrap_round_run(struct wrap_round *round)
{
	const struct encryption_plan *plan = round->plan;
	struct attempt *attempts = xcalloc(plan->n_providers + 1, sizeof *attempts);
	struct encryption_report *report = &round->report;

	for (size_t i = 0; i < plan->n_providers; i++)
		begin(round, &plan->providers[i], &attempts[i]);
	for (size_t i = 0; i < plan->n_providers; i++)
		if (attempts[i].has_thread)
			CHECK(pthread_join(attempts[i].thread, NULL) == 0);
	list_retained(round);
	decide(round, attempts);
	memcpy(report->digest, plan->digest, sizeof report->digest);
	(void)snprintf(report->recovery_id, sizeof report->recovery_id, "%.*s", RECOVERY_ID_DIGITS, plan->recovery);
	report->n_providers = plan->n_providers;
	for (size_t i = 0; i < plan->n_providers; i++) {
		report->providers[i] = attempts[i].report;
		report->providers[i].has_slot = find_slot(&round->content, plan->providers[i].name) != NULL;
		report->providers[i].opens &= report->providers[i].has_slot;
		unlock_slot_free(&attempts[i].fresh);
	}
	free(attempts);
}
