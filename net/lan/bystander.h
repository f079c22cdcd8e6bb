/* SPDX-License-Identifier: Apache-2.0
 * Asks a host that is no node, such as the gateway, whether a guest would be heard. [calls thread] */
#ifndef KEDGE_LAN_BYSTANDER_H
#define KEDGE_LAN_BYSTANDER_H

#include "net/lan/call_port.h"
#include "net/lan/call_verdict.h"

/* All zero: none. It is sent between nodes. */
struct bystander_id {
	uint8_t ip[4], mac[ETH_ALEN];
};

/* All zero at first. */
struct bystander {
	struct bystander_host {
		struct bystander_id id;
		bool has_asked; /* an ARP request of its own has arrived here */
	} heard[8], target;
	size_t n_heard, next_heard; /* these only increase */
	struct bystander_id rejected;
	bool is_shared;   /* the target answers another node too */
	bool is_pending;  /* the lowest bit of @history is still open */
	uint16_t history; /* a bit for each probe of the target: it was answered */
	unsigned samples; /* of the target */
	unsigned probes;  /* of any */
	usec_t next;
};

/* Begins to listen at @port, and notes the hosts that the kernel already knows there. Does nothing the second time. */
void bystander_start(struct bystander *b, struct call_port *port);
/* Keeps only the candidates. */
void bystander_stop(struct bystander *b, struct call_port *port);

/* Processes a frame that has arrived at @port. */
void bystander_hear(struct bystander *b, const struct call_port *port, const uint8_t *frame, size_t n);
/* Another node reports that @id answers it. */
void bystander_suggest(struct bystander *b, const struct bystander_id *id);
/* Returns what to report to other nodes. */
struct bystander_id bystander_named(const struct bystander *b);

/* Sends the next probe, and sets @b->next. A guest of this node shows nothing about its port, and is skipped. */
void bystander_probe(struct bystander *b, const struct call_port *port, const struct calls_guests *guests, usec_t now);

enum bystander_word bystander_word(const struct bystander *b);

#endif
