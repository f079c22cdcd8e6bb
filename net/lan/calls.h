/* SPDX-License-Identifier: Apache-2.0
 * Would a guest be heard? Each node calls the others in every network, as itself and under another MAC address as a
 * guest has one, and answers when it is called. It then counts the losses of full-size frames. So a bad switch port is
 * known before a VM runs there. net/lan/call_verdict.c has the conclusions, and docs/internals/wire.md the frames. */
#ifndef KEDGE_LAN_CALLS_H
#define KEDGE_LAN_CALLS_H

#include "net/lan/lan.h"

#define CALLS_PLACES_MAX (NETWORKS_MAX + 1)
#define CALLS_ETHERTYPE  0x88b5 /* for local use, by IEEE 802 */

/* A network that guests can use on this node. Zeroed first: they are compared byte by byte. */
struct calls_place {
	char network[NAME_BYTES_MAX];
	char card[IFNAMSIZ]; /* or bridge */
	unsigned index;      /* of that device */
	unsigned mtu;        /* likewise, but at most the 1500 that guests use */
	char mac[20];        /* likewise; 18 bytes would leave padding */
	char tap[IFNAMSIZ];  /* a free name for a port of the bridge, through which to call; "": none is needed */
	uint32_t vlan;       /* of that port */
	bool is_bridge;
	bool is_lan;      /* the nodes speak to each other in it: it tells which others they have */
	bool is_silent;   /* this node only answers there */
	bool is_thorough; /* all nodes answer full-size probes (FEATURE_CLIENT_TRIALS) */
};

struct calls_finding {
	char doubt[REASON_BYTES_MAX]; /* why a guest would not be heard, and what to do; "": no reason is known */
	bool is_lossy;                /* the reason is lost frames, for which the other node may be to blame */
	bool is_untried;              /* nor has anything shown that it would be heard */
};

/* Tells the thread whether @mac belongs to a guest of this node. */
struct calls_guests {
	bool (*has)(void *ctx, const uint8_t mac[6]);
	void *ctx;
};

struct calls;

/* [any] Start a thread that does it. */
struct calls *calls_open(struct calls_guests guests);
/* [any] What all nodes know and nobody else: only who has it is answered. */
void calls_set_secret(struct calls *c, const void *secret, size_t n);
/* [any] These are the networks now, and whether another host is connected; what is known of other networks is
 * forgotten. */
void calls_set(struct calls *c, const struct calls_place *places, size_t n, bool has_peers);
/* [any] All zero for a network that is not among them. */
struct calls_finding calls_finding(struct calls *c, const char *network);
/* [any] NULL is allowed; returns NULL. */
struct calls *calls_close(struct calls *c);

#endif
