/* SPDX-License-Identifier: Apache-2.0
 * Stores the inventory of a source as an internal resource. */
#include "features/gitops/api/source_inventory.h"

#define PRUNED_BYTES_MAX (RESOURCE_LARGE_BYTES_MAX - 1024) /* of the inventory, before one more pruned VM */

static void load_pruned(const struct msgpack_object *list, struct inventory *ret)
{
	for (size_t i = unpack_count(list); i-- > 0 && ret->n_pruned < ARRAY_LEN(ret->pruned);) {
		struct pruned_vm *vm = &ret->pruned[ret->n_pruned++];

		(void)unpack_str(unpack_at(unpack_at(list, i), 0), vm->name, sizeof vm->name);
		(void)unpack_str(unpack_at(unpack_at(list, i), 1), vm->uuid, sizeof vm->uuid);
		(void)unpack_str(unpack_at(unpack_at(list, i), 2), vm->volume, sizeof vm->volume);
	}
}

/* The newest come first, so that a full inventory forgets the oldest. */
static void pack_pruned(struct api *api, const struct inventory *inventory, struct pack *p)
{
	struct store_volume volume;

	pack_key(p, "pruned");
	pack_array(p);
	for (size_t i = inventory->n_pruned; i-- > 0 && p->out->len < PRUNED_BYTES_MAX;) {
		const struct pruned_vm *vm = &inventory->pruned[i];

		if (!store_volume_by_id(api->store, vm->volume, &volume))
			continue;
		pack_array(p);
		pack_str(p, vm->name);
		pack_str(p, vm->uuid);
		pack_str(p, vm->volume);
		pack_end(p);
	}
	pack_end(p);
}

struct inventory *inventory_load(struct api *api, const char *source)
{
	struct inventory *inventory = xcalloc(1, sizeof *inventory);
	const struct msgpack_object *root, *objects;
	struct store_resource row;
	struct buf stored = {0};
	struct unpack u;
	uint64_t uid = 0;

	(void)store_resource(api->store, INVENTORY_KIND, source, &row);
	inventory->applied_index = inventory->revision = row.revision;
	(void)store_resource_part(api->store, INVENTORY_KIND, source, RESOURCE_SPEC, &stored);
	root = kind_open(&u, &stored);
	(void)unpack_u64(unpack_key(root, "uid"), &uid);
	if (!store_resource(api->store, SOURCE_KIND, source, &row) || row.uid != uid)
		root = NULL; /* an earlier source of this name was deleted during its first apply */
	(void)unpack_str(unpack_key(root, "commit"), inventory->commit, sizeof inventory->commit);
	(void)unpack_str(unpack_key(root, "directory"), inventory->directory, sizeof inventory->directory);
	(void)unpack_str(unpack_key(root, "accepted"), inventory->accepted, sizeof inventory->accepted);
	(void)unpack_u64(unpack_key(root, "applied_index"), &inventory->applied_index);
	objects = unpack_key(root, "objects");
	for (size_t i = 0; i < unpack_count(objects) && i < ARRAY_LEN(inventory->objects); i++) {
		struct resource_key *key = &inventory->objects[inventory->n++];

		(void)unpack_str(unpack_at(unpack_at(objects, i), 0), key->kind, sizeof key->kind);
		(void)unpack_str(unpack_at(unpack_at(objects, i), 1), key->name, sizeof key->name);
	}
	load_pruned(unpack_key(root, "pruned"), inventory);
	unpack_free(&u);
	buf_free(&stored);
	return inventory;
}

void inventory_put(struct api *api, const char *source, const struct inventory *inventory, struct change *c)
{
	struct command_resource_put put = {.key = resource_key(INVENTORY_KIND, source), .project = PROJECT_DEFAULT};
	struct store_resource row;
	struct buf packed = {0};
	struct pack p = {.out = &packed};

	CHECK(store_resource(api->store, SOURCE_KIND, source, &row));
	pack_map(&p);
	pack_kv_u64(&p, "uid", row.uid);
	pack_kv_str(&p, "commit", inventory->commit);
	pack_kv_str(&p, "directory", inventory->directory);
	pack_kv_str(&p, "accepted", inventory->accepted);
	if (inventory->applied_index)
		pack_kv_u64(&p, "applied_index", inventory->applied_index);
	pack_key(&p, "objects");
	pack_array(&p);
	for (size_t i = 0; i < inventory->n; i++) {
		pack_array(&p);
		pack_str(&p, inventory->objects[i].kind);
		pack_str(&p, inventory->objects[i].name);
		pack_end(&p);
	}
	pack_end(&p);
	if (store_level(api->store) >= FEATURE_AUTOMATION)
		pack_pruned(api, inventory, &p);
	pack_end(&p);
	put.spec = (struct message_bin){packed.data, packed.len};
	change_add(c, &command_resource_expect_type, &(struct command_resource_expect){put.key, inventory->revision});
	change_add(c, &command_resource_put_type, &put);
	buf_free(&packed);
}

void inventory_delete(struct api *api, const char *source, struct change *c)
{
	struct store_resource row;

	if (store_resource(api->store, INVENTORY_KIND, source, &row))
		change_add(c, &command_resource_delete_type,
			   &(struct command_resource_delete){resource_key(INVENTORY_KIND, source)});
}
