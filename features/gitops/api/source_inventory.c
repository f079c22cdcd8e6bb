/* SPDX-License-Identifier: Apache-2.0
 * Stores the inventory of a source as an internal resource. */
#include "features/gitops/api/source_inventory.h"

#include <string.h>

#define RECORDS_END (RESOURCE_LARGE_BYTES_MAX - 1024)

struct resource_key inventory_key_of(const struct msgpack_object *map)
{
	struct resource_key key = {0};

	(void)unpack_str(unpack_key(map, "kind"), key.kind, sizeof key.kind);
	(void)unpack_str(unpack_key(map, "name"), key.name, sizeof key.name);
	return key;
}

int inventory_compare_keys(const void *left, const void *right)
{
	const struct resource_key *a = left, *b = right;
	int order = strcmp(a->name, b->name);

	return order ? order : strcmp(a->kind, b->kind);
}

/* A full inventory omits the last ones. */
static void pack_records(const char *key, const struct buf *records, struct pack *p)
{
	if (records->len == 0)
		return;
	pack_key(p, key);
	pack_array(p);
	for (size_t at = 0, n; at < records->len; at += n) {
		CHECK(unpack_scan(records->data + at, records->len - at, &n) == 0);
		if (p->out->len + n <= RECORDS_END)
			pack_raw(p, records->data + at, n);
	}
	pack_end(p);
}

const struct msgpack_object *inventory_open(struct api *api, const char *source, struct buf *stored, struct unpack *u)
{
	struct store_resource row;
	uint64_t uid = 0;

	(void)store_resource_part(api->store, INVENTORY_KIND, source, RESOURCE_SPEC, stored);
	(void)unpack_u64(unpack_key(kind_open(u, stored), "uid"), &uid);
	/* They differ if an earlier source of this name was deleted during its first apply. */
	return store_resource(api->store, SOURCE_KIND, source, &row) && row.uid == uid ? u->root : NULL;
}

struct inventory *inventory_load(struct api *api, const char *source)
{
	struct inventory *inventory = xcalloc(1, sizeof *inventory);
	const struct msgpack_object *root, *objects;
	struct store_resource row;
	struct buf stored = {0};
	struct unpack u;

	(void)store_resource(api->store, INVENTORY_KIND, source, &row);
	inventory->applied_index = inventory->revision = row.revision;
	root = inventory_open(api, source, &stored, &u);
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
	unpack_free(&u);
	buf_free(&stored);
	return inventory;
}

void inventory_put(struct api *api, const char *source, const struct inventory *inventory, const struct buf *stated,
		   const struct buf *pruned, struct change *c)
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
	pack_records("pruned", pruned, &p);
	pack_records("stated", stated, &p);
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
