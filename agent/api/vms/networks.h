/* SPDX-License-Identifier: Apache-2.0
 * The networks of the cluster: as documents, as they are on one node, and as they are shown. Everything is [loop]. */
#ifndef KEDGE_API_NETWORKS_H
#define KEDGE_API_NETWORKS_H

#include "agent/api/apply/apply_volume.h"
#include "agent/api/requests/methods.h"

#include "net/lan/lan.h"

struct network_spec;

#define LAN "lan" /* the network of the node's own card: it needs no definition */

extern const struct result network_list_result, network_status_result;

/* A method_read. */
int network_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* The `status` of the kind. */
void network_pack_status(struct api *api, const char *network, struct pack *p);

/* @network as it is on the node called @node. False: there is none of that name. */
bool network_on(struct store *store, const char *network, const char *node, struct lan_network *ret);

/* The stored fields of @network, or the defaults. */
void network_read(struct store *store, const char *network, struct network_spec *ret);
/* The same with its document in the request, and its name. False: there is neither. */
bool network_load(struct api *api, const struct apply_places *places, const char *name, struct network_spec *ret);
/* Where the guests of @s are connected on @node. Unlike network_on(), it names the interface of lan. */
struct lan_network network_locate(struct api *api, const struct network_spec *s, const struct store_node *node);
/* Whether an address of the network @a is taken in @b too: they are the same segment on some node. */
bool networks_share_addresses(struct api *api, const struct apply_places *places, const char *a, const char *b);

struct apply_managed network_as_managed(const char *name, const struct network_spec *s);
/* A managed network in the store, or in an earlier document of the request. */
bool network_find_managed(struct api *api, const struct apply_places *places, const char *name,
			  struct apply_managed *ret);

#endif
