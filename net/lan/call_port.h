/* SPDX-License-Identifier: Apache-2.0
 * A node's place in a network, through which it sends and receives the frames of net/lan/calls.h. [calls thread] */
#ifndef KEDGE_LAN_CALL_PORT_H
#define KEDGE_LAN_CALL_PORT_H

#include "net/lan/calls.h"

#include <net/ethernet.h>

struct call_port {
	int fd; /* -1: closed */
	bool hears_arp;
	struct calls_place place;
	uint8_t own[ETH_ALEN], guest[ETH_ALEN]; /* the same on a tap */
};

/* Opens @p for its place, and leaves it closed if that fails. */
void call_port_open(struct call_port *p);
void call_port_close(struct call_port *p);

/* Whether an answer to the guest's address would not arrive, because the port is a bridge itself. */
bool call_port_is_deaf_to_guest(const struct call_port *p);
/* Makes the interface accept frames for the guest's address. Calls nest. */
void call_port_expect(const struct call_port *p, bool is_on);
/* Lets ARP frames arrive too. That filters each packet of the interface, so it is only for a network in doubt. */
void call_port_hear_arp(struct call_port *p, bool is_on);

void call_port_send(const struct call_port *p, const uint8_t *frame, size_t n);
/* Returns the length of the next frame, or 0. */
size_t call_port_receive(struct call_port *p, uint8_t ret[ETH_FRAME_LEN]);

#endif
