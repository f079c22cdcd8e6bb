/* SPDX-License-Identifier: Apache-2.0
 * What is shown, in the words of docs/internals/wire.md. Everything is [loop]. */
#ifndef KEDGE_API_VIEWS_H
#define KEDGE_API_VIEWS_H

#include "agent/api/api.h"

struct listing;
struct msgpack_object;
struct pack;
struct result;
struct result_out;

struct node_view {
	struct node_peer_status status;
	const char *state; /* up | draining | suspect | down */
	const char *role;  /* voter | standby | witness */
};
void view_look_at(struct api *api, const struct store_node *node, const struct consensus_view *raft,
		  struct node_view *ret);

/* Returns the name of @node, which is in @room, or NULL. */
const char *view_node_name(struct api *api, node_id_t node, struct store_node *room);

/* The row of a VM's status begins with this, so that other modules can put their keys. */
struct shown_vm {
	struct api *api;
	const struct store_vm *vm;
};

extern const struct result cluster_status_result, node_list_result, node_details_result, vm_status_result,
	vm_list_result, vm_details_result, volume_status_result, volume_list_result, volume_details_result,
	image_list_result, image_copies_result;

/* These return false where the list goes on in the next turn. */
bool view_status(struct api *api, struct listing *l, bool is_local, bool quorum, bool is_brief);
bool view_vms(struct api *api, struct listing *l);
bool view_volumes(struct api *api, struct listing *l);
/* Only the items, into an open list. */
bool view_volume_items(struct api *api, struct listing *l);

/* These return false if there is no such object. */
bool view_node(struct api *api, struct pack *p, const char *name);
bool view_vm(struct api *api, struct pack *p, const char *name);
bool view_volume(struct api *api, struct pack *p, const char *name);

/* The `status` of the kinds. */
void view_vm_status(struct api *api, const char *name, struct pack *p);
void view_volume_status(struct api *api, const char *name, struct pack *p);
/* What view_vm_status() shows beyond the store, as bytes to compare. */
void view_vm_live(struct api *api, const char *name, struct buf *ret);

int method_image_have(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

#endif
