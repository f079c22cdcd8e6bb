/* SPDX-License-Identifier: Apache-2.0
 * Decides when a NIC has given up an address.
 *
 * Silence alone proves little: a guest may hang or reboot, or ignore the probes. All addresses of a NIC are therefore
 * probed together, and the next tick compares their replies. An address expires within seconds only if another one of
 * its family replies meanwhile, or if another host has taken it. Otherwise it must have replied before, and then be
 * silent for minutes. An expired address is still probed, so it returns with its guest. Time is counted in ticks, so
 * neither a paused guest nor a stalled node ages anything. */
#include "net/lan/learned.h"

#include <string.h>

static size_t family_of(const char *address)
{
	return strchr(address, ':') != NULL;
}

static struct learned_address *family_begin(struct learned *l, size_t family)
{
	return l->v + family * LEARNED_FAMILY_MAX;
}

struct learned_address *learned_find(struct learned *l, const char *address)
{
	for (struct learned_address *a = l->v; a < l->v + ARRAY_LEN(l->v); a++)
		if (a->state != LEARNED_FREE && strcmp(a->text, address) == 0)
			return a;
	return NULL;
}

/* The least certain entry, and of those the oldest. The first address is spared, because clients are sent to it. */
static struct learned_address *find_victim(struct learned *l, size_t family)
{
	struct learned_address *v = family_begin(l, family), *first = NULL, *victim = NULL;

	for (struct learned_address *a = v; a < v + LEARNED_FAMILY_MAX; a++)
		if (a->state > LEARNED_DORMANT && (!first || a->order < first->order))
			first = a;
	for (struct learned_address *a = v; a < v + LEARNED_FAMILY_MAX; a++)
		if (a != first &&
		    (!victim || a->state < victim->state || (a->state == victim->state && a->order < victim->order)))
			victim = a;
	CHECK(victim != NULL);
	return victim;
}

static void occupy(struct learned *l, struct learned_address *a, const char *address, enum learned_state state)
{
	*a = (struct learned_address){.state = state, .order = ++l->order, .is_seen = true};
	text_fit(a->text, sizeof a->text, address);
	l->next_probe = 0;
}

void learned_suggest(struct learned *l, const char *address, enum learned_state state)
{
	struct learned_address *victim = find_victim(l, family_of(address));

	CHECK(state == LEARNED_DORMANT || state == LEARNED_EXPECTED);
	if (!learned_find(l, address) && victim->state <= LEARNED_DORMANT)
		occupy(l, victim, address, state);
}

void learned_note(struct learned *l, const char *address, enum learned_evidence evidence)
{
	struct learned_address *a = learned_find(l, address);

	if (!a && evidence == LEARNED_ECHO)
		return;
	if (!a || a->state == LEARNED_DORMANT) {
		a = a ? a : find_victim(l, family_of(address));
		occupy(l, a, address, LEARNED_ECHOED);
	}
	if (a->state != LEARNED_OWN)
		a->state = evidence == LEARNED_ECHO ? LEARNED_ECHOED : LEARNED_OWN;
	a->misses = a->silent_ticks = 0;
	a->is_seen = true;
	a->is_contested = false;
	a->is_replying |= evidence != LEARNED_USE;
	a->has_replied |= evidence != LEARNED_USE;
	l->echoes[family_of(address)] |= evidence == LEARNED_ECHO;
}

void learned_contest(struct learned *l, const char *address)
{
	struct learned_address *a = learned_find(l, address);

	if (!a || a->state == LEARNED_DORMANT || a->is_contested)
		return;
	a->is_contested = true;
	l->next_probe = 0;
}

static bool would_reply(const struct learned *l, const struct learned_address *a)
{
	return a->is_requested || l->echoes[family_of(a->text)];
}

static bool has_expired(const struct learned *l, const struct learned_address *a)
{
	bool should_reply = a->has_replied || (a->state == LEARNED_EXPECTED && would_reply(l, a));

	return a->misses >= (a->is_contested ? LEARNED_CONTESTED : LEARNED_REPLACED) ||
	       (should_reply && a->silent_ticks >= LEARNED_SILENT);
}

/* Returns whether an address of the family is in doubt. */
static bool compare_replies(struct learned *l, size_t family)
{
	struct learned_address *v = family_begin(l, family);
	bool any_replies = false, is_in_doubt = false;

	for (const struct learned_address *a = v; a < v + LEARNED_FAMILY_MAX; a++)
		any_replies |= a->is_replying;
	for (struct learned_address *a = v; a < v + LEARNED_FAMILY_MAX; a++) {
		if (a->state <= LEARNED_DORMANT || a->is_seen)
			continue;
		a->misses = a->is_contested || (any_replies && would_reply(l, a)) ? a->misses + 1 : 0;
		if (has_expired(l, a))
			a->state = LEARNED_DORMANT;
		else
			is_in_doubt |= a->misses > 0 || (a->state == LEARNED_EXPECTED && l->ticks < LEARNED_BOOTING);
	}
	return is_in_doubt;
}

bool learned_tick(struct learned *l)
{
	for (size_t family = 0; family < 2 && l->is_probing; family++)
		if (compare_replies(l, family))
			l->next_probe = 0;
	l->is_probing = ++l->ticks >= l->next_probe;
	if (l->is_probing)
		l->next_probe = l->ticks + LEARNED_PROBE_EVERY;
	for (struct learned_address *a = l->v; a < l->v + ARRAY_LEN(l->v); a++) {
		CHECK(a->state == LEARNED_FREE || family_of(a->text) == (size_t)(a - l->v) / LEARNED_FAMILY_MAX);
		a->silent_ticks++;
		if (l->is_probing)
			a->is_seen = a->is_replying = false;
	}
	return l->is_probing;
}
