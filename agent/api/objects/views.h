/* SPDX-License-Identifier: Apache-2.0
 * What is shown, in the words of docs/internals/wire.md. Everything is [loop]. */
#ifndef KEDGE_API_VIEWS_H
#define KEDGE_API_VIEWS_H

#include "agent/api/api.h"

struct listing;
struct pack;

struct node_view {
	struct node_peer_status status;
	const char *state; /* up | draining | suspect | down */
	const char *role;  /* voter | standby | witness */
};
void view_look_at(struct api *api, const struct store_node *node, const struct consensus_view *raft,
		  struct node_view *ret);
/* These return false where the list goes on in the next turn. */
bool view_status(struct api *api, struct listing *l, bool is_local, bool quorum, bool is_brief);
bool view_vms(struct api *api, struct listing *l);
bool view_volumes(struct api *api, struct listing *l);
/* "volumes": [...] inside a map. */
bool view_volume_list(struct api *api, struct listing *l);

void view_nodes(struct api *api, struct pack *p);
bool view_node(struct api *api, struct pack *p, const char *name);
bool view_vm(struct api *api, struct pack *p, const char *name);
/* What view_vm() shows beyond the store, as bytes to compare. */
void view_vm_live(struct api *api, const char *name, struct buf *ret);
bool view_volume(struct api *api, struct pack *p, const char *name);
void view_images(struct api *api, struct pack *p);

#endif
