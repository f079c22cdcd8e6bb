/* SPDX-License-Identifier: Apache-2.0
 * The next step of a VM set. An update and a replacement are the same procedure: create a member, wait until it is
 * ready, and then remove one that is outdated or unhealthy. */
#include "features/sets/sets.h"

#define GAP_MAX (5 * USEC_PER_SEC) /* nothing is known about a longer time between two observations */

struct census {
	uint32_t present; /* all that use capacity; the other numbers exclude those that are leaving */
	uint32_t active, wanted, outdated, proven, ready, halted;
};

void set_observe(struct set_health *h, enum set_condition condition, usec_t min_ready, usec_t now)
{
	usec_t elapsed = h->last && now - h->last <= GAP_MAX ? now - h->last : 0;

	h->last = now;
	h->passing_for = condition == SET_PASSING ? h->passing_for + elapsed : 0;
	if (condition == SET_EXCUSED || (condition == SET_PASSING && h->passing_for >= min_ready))
		h->unready_for = 0;
	else
		h->unready_for += elapsed;
}

static bool is_active(const struct set_member *m)
{
	return m->phase != SET_DRAINING && !m->is_deleted;
}

static bool is_wanted(const struct set_member *m)
{
	return m->is_current && !m->is_unhealthy && m->phase != SET_HALTED;
}

static bool serves(const struct set_member *m)
{
	return m->phase == SET_PROVEN && m->is_ready;
}

static struct census count(const struct set_member *members, size_t n)
{
	struct census c = {0};

	for (const struct set_member *m = members; m < members + n; m++) {
		c.present += is_active(m) || !m->is_lost;
		if (!is_active(m))
			continue;
		c.active++;
		c.wanted += is_wanted(m);
		c.outdated += !m->is_current;
		c.proven += m->phase == SET_PROVEN;
		c.ready += serves(m);
		c.halted += m->is_current && m->phase == SET_HALTED;
	}
	return c;
}

static const char *state_of(const struct census *c, uint32_t desired)
{
	if (c->halted)
		return "halted";
	if (c->outdated && (c->ready == c->proven || c->ready >= desired))
		return "updating";
	if (c->ready < c->proven || c->wanted < c->active)
		return "degraded";
	return c->ready == desired && c->present == desired ? "ready" : "scaling";
}

static enum set_action advance(const struct set_member *m, const struct census *c, const char **ret_reason)
{
	if (!is_active(m)) {
		*ret_reason = "drained";
		return m->is_drained && !m->is_deleted ? SET_DELETE : SET_WAIT;
	}
	if (c->outdated && !c->halted && m->is_current &&
	    (m->is_unhealthy || (m->is_crashing && m->phase == SET_NEW))) {
		*ret_reason = m->is_unhealthy ? "not ready within ready-timeout" : "restarting repeatedly";
		return SET_HALT;
	}
	*ret_reason = "passed its checks";
	return m->phase == SET_NEW && m->is_ready ? SET_PROVE : SET_WAIT;
}

static bool may_remove(const struct set_member *m, const struct census *c, uint32_t desired, uint32_t surge)
{
	uint32_t equals = serves(m) ? c->ready : c->proven;

	if (desired == 0)
		return true;
	if (c->halted)
		return m->phase == SET_PROVEN && equals > desired;
	if (is_wanted(m))
		return c->wanted > desired;
	return m->phase != SET_PROVEN || equals > desired ||
	       (surge == 0 && equals == desired && c->present == c->active);
}

/* The highest goes first. An isolated member cannot be removed, and must not hold up the others. */
static uint64_t rank(const struct set_member *m)
{
	return (uint64_t)!m->is_isolated << 63 | (uint64_t)(m->phase != SET_PROVEN) << 62 | (uint64_t)!serves(m) << 61 |
	       (uint64_t)!is_wanted(m) << 60 | (uint64_t)m->crowding << 32 | m->number;
}

static const char *reason_to_remove(const struct set_member *m)
{
	return !m->is_current    ? "the template has changed"
	       : m->is_unhealthy ? "unhealthy"
				 : "the set has too many members";
}

struct set_step set_next_step(const struct set_member *members, size_t n, uint32_t desired, uint32_t surge)
{
	const struct census c = count(members, n);
	struct set_step step = {.state = state_of(&c, desired), .ready = c.ready, .updated = c.active - c.outdated};
	const struct set_member *victim = NULL;

	for (; step.member < n; step.member++) {
		const struct set_member *m = &members[step.member];

		step.action = advance(m, &c, &step.reason);
		if (step.action != SET_WAIT)
			return step;
		if (is_active(m) && may_remove(m, &c, desired, surge) && (!victim || rank(m) > rank(victim)))
			victim = m;
	}
	if (victim) {
		step.action = SET_DRAIN;
		step.member = (size_t)(victim - members);
		step.reason = reason_to_remove(victim);
		step.precedes_replacement = !may_remove(victim, &c, desired, 1);
	} else if (!c.halted && c.wanted < desired && c.present < desired + surge && n < GROUP_VMS_MAX) {
		step.action = SET_CREATE;
		step.reason = c.active < desired ? "the set has too few members"
			      : c.outdated       ? "the template has changed"
						 : "a member is unhealthy";
	}
	return step;
}

/* The set keeps its size, and replaces members without a surge. */
struct set_step set_step_at_limit(const struct set_member *members, size_t n, uint32_t desired, uint32_t min)
{
	const struct census c = count(members, n);
	struct set_step step = set_next_step(members, n, c.active < desired ? c.active : desired, 0);
	bool is_needed = step.action == SET_DRAIN && serves(&members[step.member]) && c.ready <= (min ? min : 1);

	if (c.present < min || is_needed)
		return set_next_step(members, n, desired, 1);
	if (c.active < desired && c.ready == c.present && c.wanted == c.active)
		step.state = "limited";
	return step;
}
