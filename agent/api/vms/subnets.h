/* SPDX-License-Identifier: Apache-2.0
 * The numbers and subnets of managed networks, and the subnets that the site uses otherwise. Everything is [loop]. */
#ifndef KEDGE_API_SUBNETS_H
#define KEDGE_API_SUBNETS_H

#include "agent/api/kinds.h"
#include "net/lan/lan.h"

#define SUBNETS_REPORT "subnets" /* the section of a node's report: docs/internals/wire.md */

/* An IPv4 subnet that a node or a VPN reaches. */
struct used_subnet {
	struct lan_prefix subnet;
	bool is_connected;
	char user[2 * NAME_BYTES_MAX + 32]; /* such as "interface eno2 of node n1" */
};

enum subnet_overlap {
	OVERLAP_NONE,
	OVERLAP_WIDER_ROUTE, /* the subnet hides a part of a route's destination, which may be unused */
	OVERLAP_CONFLICT,    /* it hides a whole route, or a part of a connected subnet */
};

/* [any] lan_subnet() as a prefix. */
bool subnets_parse(const char *text, struct lan_prefix *ret);

/* Append a struct used_subnet for each. A node that is down has none. */
void subnets_list_used(struct api *api, struct buf *ret);
/* The worst overlap of @subnet with those in @used. Unless there is none, @ret is set to its cause. */
enum subnet_overlap subnets_find_overlap(const struct buf *used, const struct lan_prefix *subnet,
					 const struct used_subnet **ret);
/* Append a struct apply_managed for each managed network, as the documents that were planned so far leave it.
 * @places may be NULL. */
void subnets_list_managed(struct api *api, const struct apply_places *places, struct buf *ret);
bool subnets_contain_node(struct api *api, const struct lan_prefix *subnet);

/* Check the number and the subnet of a managed network, or choose them. 0 or mistake_set(). */
int subnets_choose(struct plan *plan, struct mistake *m);

#endif
