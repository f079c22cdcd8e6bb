/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about network cards: what a document leaves open is chosen here, once. */
#ifndef KEDGE_API_APPLY_NETWORKS_H
#define KEDGE_API_APPLY_NETWORKS_H

#include "agent/api/apply/apply_volume.h"
#include "agent/api/requests/methods.h"

/* [loop] Has this node, which leads, a network that guests could be in? */
bool apply_has_lan(struct api *api);

/* [loop] Append @doc, a VM's, to @ret with its cards completed; nothing where it says all that is needed. @has_lan:
 * where it says nothing, the VM gets a card. 0 or a PROTO_E_*. */
int apply_networks(struct api *api, const struct msgpack_object *doc, struct apply_places *places, const char *where,
		   const char *vm, bool has_lan, struct buf *ret, struct err *e);

/* In the store, or by an earlier document of the request. */
bool apply_network_is_managed(struct api *api, const struct apply_places *places, const char *name);

#endif
