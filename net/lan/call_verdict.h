/* SPDX-License-Identifier: Apache-2.0
 * Decides from rounds of calls whether guests would be heard in a network. Pure; [any]. */
#ifndef KEDGE_LAN_CALL_VERDICT_H
#define KEDGE_LAN_CALL_VERDICT_H

#include "net/lan/calls.h"

static constexpr unsigned CALL_PROBES_MAX = 24;

/* What a host that is no node contributes (net/lan/bystander.h), from least to most. */
enum bystander_word {
	BYSTANDER_NONE,
	BYSTANDER_TRYING,
	BYSTANDER_ANSWERS, /* without losses */
	BYSTANDER_SHARED,  /* and another node too */
	BYSTANDER_PROVEN,  /* and its own requests arrive here, so this is its VLAN */
};

/* What one round has shown of one network. */
struct call_round {
	bool as_guest, as_node, in_lan; /* the calls that were answered */
	bool is_alone;                  /* no other host is connected */
	unsigned other_mtu;             /* of the node that has answered */
	bool is_counted;                /* that node has had the time to return every probe */
	unsigned sent, returned;        /* full-size probes */
	enum bystander_word bystander;
};

enum call_sign {
	CALL_WORKS,
	CALL_UNCOUNTED,
	CALL_NOBODY,
	CALL_ONE_MAC, /* this and the rest are faults */
	CALL_UNREACHED,
	CALL_LOW_MTU,
	CALL_TOO_LARGE,
	CALL_LOSSY,
};

/* All zero at first. */
struct call_verdict {
	enum call_sign last;              /* of the last round, without the bystander */
	enum call_sign fault;             /* that is reported; CALL_WORKS: none */
	unsigned bad, unanswered, good;   /* rounds in a row */
	unsigned loss_percent, other_mtu; /* for the text */
	bool is_verified, is_excused;     /* @is_excused: the bystander contradicts @last */
};

void call_verdict_add(struct call_verdict *v, const struct calls_place *place, const struct call_round *round);

/* What the next round needs: the number of probes, the time until then, and whether to ask a bystander meanwhile. */
unsigned call_verdict_probes(const struct call_verdict *v);
usec_t call_verdict_pause(const struct call_verdict *v);
bool call_verdict_needs_bystander(const struct call_verdict *v, const struct calls_place *place);

struct calls_finding call_verdict_finding(const struct call_verdict *v, const struct calls_place *place);

#endif
