/* SPDX-License-Identifier: Apache-2.0
 * Turns rounds of calls into a finding.
 *
 *   answered as a guest   as itself   about it in lan   the round shows
 *   yes                                                 what the full-size probes show
 *   no                    yes                           a port that allows one MAC address
 *   no                    no          yes               a port in another VLAN, or an isolated one
 *   no                    no          no                nothing: nobody is there to tell
 *
 * A fault needs several rounds in a row. A round counts losses only if the other node has answered a frame that was
 * sent after the probes, so a node that stalls or stops causes none. Either port may lose a frame, and an isolated one
 * reaches no node, so a bystander can excuse this node. It cannot do so for large frames, because its answers are
 * small. */
#include "net/lan/call_verdict.h"

#include <stdio.h>

static constexpr unsigned PROBES_USUAL = 8;
static constexpr unsigned LOSS_SHARE = 8; /* a round is bad from one lost probe in so many */
static constexpr unsigned ROUNDS_UNANSWERED = 2;
static constexpr unsigned ROUNDS_BAD = 4;
static constexpr unsigned ROUNDS_MAX = 16; /* for which a fault waits for a bystander */
static constexpr unsigned ROUNDS_GOOD = 2; /* that end a loss */
static constexpr usec_t CALL_EVERY = 30 * USEC_PER_SEC;
static constexpr usec_t SOON = 5 * USEC_PER_SEC;
static constexpr usec_t AT_ONCE = 300 * USEC_PER_MS;

/* Losses in lan are left to the cluster's own links, which can tell whose port it is (L80). */
static enum call_sign read_round(const struct calls_place *place, const struct call_round *r)
{
	CHECK(r->returned <= r->sent && r->sent <= CALL_PROBES_MAX);
	if (!r->as_guest)
		return r->as_node ? CALL_ONE_MAC : r->in_lan ? CALL_UNREACHED : CALL_NOBODY;
	if (!place->is_thorough)
		return CALL_WORKS;
	if (place->mtu < r->other_mtu)
		return CALL_LOW_MTU;
	if (!r->is_counted || r->sent == 0)
		return CALL_UNCOUNTED;
	if (r->returned == 0)
		return CALL_TOO_LARGE;
	return !place->is_lan && (r->sent - r->returned) * LOSS_SHARE >= r->sent ? CALL_LOSSY : CALL_WORKS;
}

static bool is_excused(enum call_sign sign, const struct calls_place *place, enum bystander_word word)
{
	if (sign == CALL_UNREACHED)
		return word >= BYSTANDER_SHARED;
	return (sign == CALL_LOSSY || (sign == CALL_NOBODY && place->is_lan)) && word >= BYSTANDER_ANSWERS;
}

static void add_pass(struct call_verdict *v)
{
	v->good += v->good < ROUNDS_GOOD;
	if (v->fault != CALL_LOSSY || v->good >= ROUNDS_GOOD) {
		v->fault = CALL_WORKS;
		v->is_verified = true;
	}
}

/* An unanswered round between others is one more loss. */
static void add_fault(struct call_verdict *v, const struct call_round *r)
{
	bool is_confirmed = r->as_guest ? v->bad >= ROUNDS_BAD : v->unanswered >= ROUNDS_UNANSWERED;
	bool may_be_excused = (v->last == CALL_UNREACHED || v->last == CALL_LOSSY) && r->bystander != BYSTANDER_NONE;

	v->good = 0;
	if (!is_confirmed)
		return;
	v->is_verified = false;
	if (v->fault == CALL_WORKS && may_be_excused && v->bad < ROUNDS_MAX)
		return;
	if (v->last == CALL_LOSSY && v->fault != CALL_LOSSY) /* the text of an alert should stay the same */
		v->loss_percent = 100 * (r->sent - r->returned) / r->sent;
	v->other_mtu = r->other_mtu;
	v->fault = v->last;
}

static unsigned count_up(unsigned rounds, bool is_another)
{
	return is_another ? rounds + (rounds < ROUNDS_MAX) : 0;
}

void call_verdict_add(struct call_verdict *v, const struct calls_place *place, const struct call_round *r)
{
	v->last = read_round(place, r);
	if (v->last == CALL_UNCOUNTED)
		return;
	v->bad = count_up(v->bad, v->last >= CALL_ONE_MAC);
	v->unanswered = count_up(v->unanswered, !r->as_guest && !r->is_alone);
	v->is_excused = is_excused(v->last, place, r->bystander);
	if (v->last == CALL_UNREACHED && r->bystander == BYSTANDER_SHARED) {
		v->fault = CALL_WORKS;
		v->is_verified = false;
	} else if (v->last == CALL_WORKS || v->is_excused) {
		add_pass(v);
	} else if (v->last == CALL_NOBODY) {
		v->fault = CALL_WORKS;
		v->is_verified &= v->unanswered < ROUNDS_UNANSWERED;
	} else {
		v->unanswered = v->unanswered < v->bad ? v->unanswered : v->bad;
		add_fault(v, r);
	}
	CHECK(!v->is_verified || v->fault == CALL_WORKS);
}

unsigned call_verdict_probes(const struct call_verdict *v)
{
	return v->bad > 0 || v->fault != CALL_WORKS ? CALL_PROBES_MAX : PROBES_USUAL;
}

usec_t call_verdict_pause(const struct call_verdict *v)
{
	if (v->fault != CALL_WORKS)
		return v->good ? AT_ONCE : SOON;
	if (v->is_excused)
		return v->is_verified ? CALL_EVERY : SOON;
	if (v->bad > 0)
		return AT_ONCE;
	return v->last == CALL_UNCOUNTED || (v->unanswered > 0 && v->unanswered < ROUNDS_BAD) ? SOON : CALL_EVERY;
}

bool call_verdict_needs_bystander(const struct call_verdict *v, const struct calls_place *place)
{
	if (!place->is_thorough || place->is_silent)
		return false;
	if (v->last == CALL_NOBODY)
		return place->is_lan && v->unanswered > 0;
	return v->last == CALL_UNREACHED || v->fault == CALL_LOSSY ||
	       (v->bad > 1 && v->last != CALL_ONE_MAC && v->last != CALL_LOW_MTU && v->fault != CALL_TOO_LARGE);
}

struct calls_finding call_verdict_finding(const struct call_verdict *v, const struct calls_place *place)
{
	struct calls_finding f = {.is_lossy = v->fault == CALL_LOSSY || v->fault == CALL_TOO_LARGE};
	const char *card = place->card;

	if (place->is_silent)
		return (struct calls_finding){};
	f.is_untried = place->is_thorough && !v->is_verified && v->fault == CALL_WORKS;
	if (v->fault == CALL_ONE_MAC)
		(void)snprintf(f.doubt, sizeof f.doubt,
			       "the switch port of '%s' allows only one MAC address; allow more on the switch, access "
			       "point or hypervisor (VMware: forged transmits)",
			       card);
	else if (v->fault == CALL_UNREACHED)
		(void)snprintf(
			f.doubt, sizeof f.doubt,
			"no other node is reachable on '%s'; check that its switch port is in the same VLAN as theirs",
			card);
	else if (v->fault == CALL_LOW_MTU)
		(void)snprintf(
			f.doubt, sizeof f.doubt,
			"'%s' has an MTU of %u, but another node has %u, so large packets would be lost; raise it",
			card, place->mtu, v->other_mtu);
	else if (v->fault == CALL_TOO_LARGE)
		(void)snprintf(f.doubt, sizeof f.doubt,
			       "full-size frames between '%s' and another node are lost; check the MTU of both switch "
			       "ports and of the path between them",
			       card);
	else if (v->fault == CALL_LOSSY)
		(void)snprintf(
			f.doubt, sizeof f.doubt,
			"%u%% of the probes between '%s' and another node were lost; check the cables and switch "
			"ports of both",
			v->loss_percent, card);
	return f;
}
