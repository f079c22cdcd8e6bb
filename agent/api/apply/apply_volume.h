/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about volumes: which are made, for whom, and on which nodes. */
#ifndef KEDGE_API_APPLY_VOLUME_H
#define KEDGE_API_APPLY_VOLUME_H

#include "agent/api/requests/methods.h"
#include "agent/api/apply/nic_index.h"

#include "net/lan/lan.h"

#define APPLY_ADDRESSES_MAX (VMS_MAX * VM_CARDS_MAX)
#define IMAGE_SOURCE_KIND   "image-source" /* its objects stand for the images of their names */

/* Where replicas go, and what networks give, while one request is read: what it has placed already counts. */
struct apply_places {
	uint32_t replicas[NODES_MAX + 1];
	uint64_t memory_bytes[NODES_MAX + 1]; /* of the VMs that run or will start there */
	struct place_space { /* for the default pool of each node, and then for the others; see place_space() */
		uint64_t bytes;
		uint64_t freed; /* that a trial assumes to be erased first */
	} space[NODES_MAX + 1][1 + POOLS_MAX + 1];
	node_set_t unfit;         /* nodes that lack a pool of the VM that is being planned */
	uint64_t preferred_nodes; /* as in struct change */
	size_t created;
	char given[VOLUMES_MAX][NAME_BYTES_MAX]; /* volumes that its documents make or give to a VM */
	struct new_volume {                      /* for each of @given */
		uint64_t size;                   /* 0: no volume document creates it */
		uint32_t replicas, nodes[REPLICAS_MAX];
		bool encrypted, is_attached;
		char pool[NAME_BYTES_MAX];
	} new_volumes[VOLUMES_MAX];
	size_t n_given;
	const struct msgpack_object *documents; /* all of the request */
	const struct buf *deleted;    /* the struct resource_key of what the same entry deletes; may be NULL */
	char project[NAME_BYTES_MAX]; /* of the one that is being planned */
	/* hardware addresses that its cards were given, their others, and the networks that it defines */
	uint64_t macs[APPLY_ADDRESSES_MAX];
	size_t n_macs;
	struct apply_address {
		struct lan_prefix address;
		uint8_t network; /* an index into @networks */
		bool is_extra;
	} addresses[APPLY_ADDRESSES_MAX];
	size_t n_addresses, n_networks;
	char networks[NETWORKS_MAX + 1][NAME_BYTES_MAX];
	struct apply_managed {
		char name[NAME_BYTES_MAX], subnet[LAN_ADDRESS_BYTES_MAX + 4];
		uint32_t number;
		bool has_gateway, has_dhcp;
	} managed[NETWORKS_MAX];
	size_t n_managed;
	struct nic_index existing;
	struct vm_proposal vm; /* that is being planned; zero for other kinds */
	bool is_protected;     /* that VM, after the request */
	struct buf *effects;   /* agent/api/objects/effects.h; NULL in a trial */
	bool awaits_node;      /* the request was refused while a node was unavailable */
	bool replaces_root;    /* the entry ends the guest of the current document, which then gets another image */
	bool is_dry_run;
	bool downloads; /* the request starts the downloads that it needs */
	enum { SYSTEM_DISKS_FIXED, SYSTEM_DISKS_KEEP, SYSTEM_DISKS_REPLACE } system_disks; /* see apply_image.c */
	enum leftovers { LEFTOVERS_USUAL, LEFTOVERS_REFUSE, LEFTOVERS_REUSE, LEFTOVERS_SET_ASIDE } leftovers;
};

/* [loop] What is there now. */
void apply_places_begin(struct api *api, struct apply_places *ret);

/* [loop] What the request has planned for @pool on @node. All pools that the node lacks share one. */
struct place_space *place_space(struct api *api, struct apply_places *places, node_id_t node, const char *pool);

/* [loop] A document of kind volume. Adds its bodies to @c; @ret_action: "create", "update", "none". 0 or a PROTO_E_*.
 */
int apply_volume(struct api *api, const struct msgpack_object *doc, const char *where, struct apply_places *places,
		 struct change *c, const char **ret_action, struct err *e);

/* [loop] Create the volume of @doc, whose name is valid. It prefers the nodes in @beside, and adds its own to them. */
int apply_volume_beside(struct api *api, const struct msgpack_object *doc, const char *where,
			uint32_t beside[REPLICAS_MAX], struct apply_places *places, struct change *c, struct err *e);

/* [loop] The disks of VM @vm as its document says. The bodies go to @c, behind that of the VM itself; @ret_changed: is
 * there anything to do? */
int apply_disks(struct api *api, const struct msgpack_object *doc, const char *where, const char *vm,
		struct apply_places *places, struct change *c, bool *ret_changed, struct err *e);

/* [any] The whole name of the volume that a VM's document means by @disk. */
void apply_disk_volume(const char *vm, const struct msgpack_object *disk, char ret[NAME_BYTES_MAX]);

/* [loop] The names and serial numbers that the valid @disks of a document will have. Returns their number. */
size_t apply_name_disks(struct api *api, const struct msgpack_object *disks, const char *vm,
			struct disk_name ret[VM_DISKS_MAX]);

/* [loop] A volume is made once in a request, or given to one VM: the store would refuse the rest, without its place,
 * and
 * --dry-run would not tell. 0 or PROTO_E_INVALID. */
int apply_give(struct apply_places *places, const char name[NAME_BYTES_MAX], const char *where, struct err *e);

/* [loop] A disk is taken from its VM, or gets another place in it, only while that is stopped. */
int apply_check_idle(struct api *api, const struct store_volume *v, const char *where, struct err *e);

/* Set the error for attaching @v while an export or another VM has it. */
int apply_refuse_used(struct api *api, const struct store_volume *v, const char *where, struct err *e);

/* [loop] The volume @name, if its own document in this request has created it; otherwise NULL. */
struct new_volume *apply_new_volume(const struct apply_places *places, const char *name);

/* [loop] A disk is said to be the volume @name: it must be there, and has its size unless another one is said. */
int apply_find_given(struct api *api, const struct apply_places *places, const char *where, const char *name,
		     uint64_t *ret_size, struct err *e);

/* [loop] Put the row of apply_taken_result: the disks of @doc that are existing, unused volumes, and their age. */
extern const struct result apply_taken_result;
struct result_out;
void apply_put_taken(struct api *api, const struct msgpack_object *doc, const char *vm, struct result_out *out);

/* [any] How many disks does the document name? */
size_t apply_disks_count(const struct msgpack_object *doc);

/* [any] A container gets disks that its document does not list. Make the field of @e, which is about the document
 * @planned, a path in the document @given. */
void apply_renumber_disk(const struct msgpack_object *planned, const struct msgpack_object *given, struct err *e);

#endif
