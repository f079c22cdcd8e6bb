/* SPDX-License-Identifier: Apache-2.0
 * Would a guest be heard? Each node calls the others in every network, as itself and under another hardware address as
 * a guest has one, and answers when it is called. So two things are known before a VM runs there: a port that lets one
 * hardware address through only, and one that is in another VLAN than those of the other nodes.
 *
 *   answered as a guest   as itself   others have it   ->
 *   yes                                                all is well
 *   no                    yes                          the port allows one address
 *   no                    no          yes              the port is elsewhere
 *   no                    no          no               nobody is there to tell
 *
 * docs/internals/wire.md has the frames. */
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
	bool is_bridge;
	bool is_lan;    /* the nodes speak to each other in it: it tells which others they have */
	bool is_silent; /* this node only answers there */
};

struct calls;

/* [any] Start a thread that does it. */
struct calls *calls_open(void);
/* [any] What all nodes know and nobody else: only who has it is answered. */
void calls_set_secret(struct calls *c, const void *secret, size_t n);
/* [any] These are the networks now; what is known of others is forgotten. */
void calls_set(struct calls *c, const struct calls_place *places, size_t n);
/* [any] Why nobody would hear a guest in @network, and what to do; "": they would, or nobody can tell. */
void calls_doubt(struct calls *c, const char *network, char ret[REASON_BYTES_MAX]);
/* [any] NULL is allowed; returns NULL. */
struct calls *calls_close(struct calls *c);

#endif
