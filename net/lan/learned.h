/* SPDX-License-Identifier: Apache-2.0
 * The IP addresses that one NIC of a guest is known to have, and their expiry. Pure; [any]. */
#ifndef KEDGE_LAN_LEARNED_H
#define KEDGE_LAN_LEARNED_H

#include "net/lan/ip.h"

#define LEARNED_FAMILY_MAX 8 /* so one family never displaces the other */
#define LEARNED_MAX        (2 * LEARNED_FAMILY_MAX)

/* In ticks of about 2 s. */
#define LEARNED_PROBE_EVERY 15
#define LEARNED_REPLACED    5   /* probes without a reply, while another address of the family replies */
#define LEARNED_CONTESTED   3   /* likewise, after another host has used it */
#define LEARNED_SILENT      150 /* without any reply from an address that used to give one */
#define LEARNED_BOOTING     45  /* for which an expected address is probed at every tick */

enum learned_state {
	LEARNED_FREE,
	LEARNED_DORMANT,  /* expired or never confirmed; it is still probed */
	LEARNED_EXPECTED, /* the VM has had it, on some NIC */
	LEARNED_ECHOED,   /* the guest has it, but perhaps on another NIC */
	LEARNED_OWN,      /* this NIC has it */
};

enum learned_evidence {
	LEARNED_USE,   /* the guest has sent from it, or has leased it */
	LEARNED_REPLY, /* it has replied to an ordinary ARP request or neighbour solicitation */
	LEARNED_ECHO,  /* it has replied to a probe, which Linux does on any of its NICs */
};

struct learned_address {
	char text[LAN_ADDRESS_BYTES_MAX];
	enum learned_state state;
	uint64_t order; /* of its appearance */
	unsigned misses, silent_ticks;
	bool is_seen, is_replying; /* since the last probe */
	bool has_replied;
	bool is_contested;
	bool is_requested; /* set by the caller: ordinary requests are sent too, to which every guest replies */
};

/* Zero-initialize it. */
struct learned {
	struct learned_address v[LEARNED_MAX]; /* IPv4, then IPv6; an address keeps its index */
	uint64_t order;
	unsigned ticks, next_probe;
	bool is_probing;
	bool echoes[2]; /* the guest replies to the probes of IPv4 and of IPv6 */
};

/* NULL: it is unknown. */
struct learned_address *learned_find(struct learned *l, const char *address);
/* The guest has given @evidence of @address. An echo adds no address. */
void learned_note(struct learned *l, const char *address, enum learned_evidence evidence);
/* Probe @address, unless it is known or there is no space. @state is LEARNED_DORMANT or LEARNED_EXPECTED. */
void learned_suggest(struct learned *l, const char *address, enum learned_state state);
/* Another host has used @address. */
void learned_contest(struct learned *l, const char *address);
/* Returns whether to probe all addresses now. Call it only while the guest executes. */
bool learned_tick(struct learned *l);

#endif
