/* SPDX-License-Identifier: Apache-2.0
 * What bridges do with VLANs, and the ports that guests have in one. Each call blocks for a moment. */
#ifndef KEDGE_LAN_BRIDGE_H
#define KEDGE_LAN_BRIDGE_H

#include "net/lan/lan.h"

/* [any] Does the bridge let new ports wait for its spanning tree? */
bool bridge_has_stp(const char *bridge);
/* [any] Does it keep VLANs apart? */
bool bridge_filters(const char *bridge);

/* How a VLAN leaves a bridge. */
enum bridge_way {
	BRIDGE_NO_PORT, /* it does not: the bridge has guests only */
	BRIDGE_LACKS,   /* no port carries it */
	BRIDGE_CARRIES,
};
/* [any] @ret_port: one that could carry it, or does. */
enum bridge_way bridge_carries(const char *bridge, uint32_t vlan, char ret_port[IFNAMSIZ]);
/* [any] Is a port of it the device of this VLAN? Then all of the bridge is in the VLAN, if it does not filter. */
bool bridge_is_in(const char *bridge, uint32_t vlan);

/* [any] A tap with the address of the guest @mac as a port of the bridge, down. It is in @vlan alone, and sees no tags;
 * 0: wherever the bridge has its ports. */
[[nodiscard]] int bridge_tap(const char *name, const char *bridge, uint32_t vlan, const char *mac, const char *alias,
			     bool is_multiqueue, struct err *e);
/* [any] Make an existing tap such a port. With @alias NULL it keeps its alias. */
[[nodiscard]] int bridge_attach(const char *name, const char *bridge, uint32_t vlan, const char *alias, struct err *e);
/* [any] The guest's end of it, each frame behind 10 bytes. Negative: it is not there, or open already. */
[[nodiscard]] int bridge_tap_open(const char *name, struct err *e);
/* [any] The VLAN of a port that bridge_tap() made in one; 0: it did not. */
uint32_t bridge_tap_vlan(const char *port);

/* [any] Make @ranges the tagged VLANs of @port, in a bridge that filters. Its untagged VLAN stays. */
[[nodiscard]] int bridge_set_trunk(const char *port, const char *bridge, const uint16_t (*ranges)[2], size_t n,
				   struct err *e);

/* [any] Let frames leave by the port on which they have arrived (hairpin mode). */
void bridge_reflect(const char *port, bool is_on);
/* [any] Keep the bridge from learning the senders of the frames that arrive at @port. */
[[nodiscard]] bool bridge_stop_learning(const char *port);

#endif
