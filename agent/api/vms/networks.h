/* SPDX-License-Identifier: Apache-2.0
 * The networks of the cluster: as documents, as they are on one node, and as they are shown. Everything is [loop]. */
#ifndef KEDGE_API_NETWORKS_H
#define KEDGE_API_NETWORKS_H

#include "agent/api/apply/apply_volume.h"
#include "agent/api/requests/methods.h"

#include "net/lan/lan.h"

struct vm_spec;

#define LAN "lan" /* the network of the node's own card: it needs no definition */

/* Choose an address for each card of @new, VM @vm's, in a network that the cluster makes and has none: the one that its
 * card in @old had, or a free one. False: @ret says what is wrong with the card @ret_nic. */
bool network_choose(struct api *api, struct apply_places *places, const struct vm_spec *old, struct vm_spec *new,
		    size_t *ret_nic, char ret[REASON_BYTES_MAX]);

/* A method_read. */
int network_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* The `status` of the kind. */
void network_pack_status(struct api *api, const char *network, struct pack *p);

/* @network as it is on the node called @node. False: there is none of that name. */
bool network_on(struct store *store, const char *network, const char *node, struct lan_network *ret);

/* [loop] The addresses of a managed network, in the store or in an earlier document of the request. */
bool network_find_subnet(struct api *api, const struct apply_places *places, const char *name, uint32_t *first,
			 uint32_t *last);

#endif
