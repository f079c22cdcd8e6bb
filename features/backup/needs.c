/* SPDX-License-Identifier: Apache-2.0
 * Finds what an object depends on, by following the references in the store.
 *
 * An object needs its project and whatever it refers to. A VM also needs its attached volumes and, if it has no disks
 * and thus no points, its boot files. An image is also recorded as a file, under its digest. Three kinds of reference
 * are not followed, because they lead to the data or the secrets of others: see is_followed(). */
#include "features/backup/needs.h"

#include "features/backup/rebuild/rebuild.h"

#include <stdlib.h>
#include <string.h>

/* Returns whether the set has @key. @ret_at is its index, or the index at which it belongs. */
static bool find(const struct needed *needed, const struct resource_key *key, size_t *ret_at)
{
	size_t low = 0, high = needed->n;
	int order = 1;

	while (low < high && order != 0) {
		size_t middle = low + (high - low) / 2;

		order = strcmp(key->kind, needed->keys[middle].kind);
		order = order ? order : strcmp(key->name, needed->keys[middle].name);
		if (order > 0)
			low = middle + 1;
		else
			high = middle;
	}
	*ret_at = high;
	return order == 0;
}

/* Inserts @key, and returns false if the set had it already. */
static bool insert(struct needed *needed, const struct resource_key *key)
{
	size_t at;

	if (find(needed, key, &at))
		return false;
	CHECK(at <= needed->n);
	if (needed->n == needed->capacity) {
		needed->capacity = 2 * needed->capacity + 16;
		needed->keys = xrealloc(needed->keys, needed->capacity * sizeof *needed->keys);
	}
	memmove(needed->keys + at + 1, needed->keys + at, (needed->n++ - at) * sizeof *needed->keys);
	needed->keys[at] = *key;
	return true;
}

/* Returns whether a reference of @from to @to is a need. The login of a key provider opens the secrets of all
 * projects, and a project only permits the images that it lists. */
static bool is_followed(const struct resource_key *from, const struct resource_key *to)
{
	return strcmp(to->kind, "vm") != 0 && strcmp(to->kind, "key-provider") != 0 &&
	       (strcmp(from->kind, PROJECT_KIND) != 0 || strcmp(to->kind, "image") != 0);
}

static void add_references(struct needed *needed, const struct resource_key *from)
{
	const struct msgpack_object *pair;
	struct buf packed = {0};
	struct resource_key to;
	struct unpack u;

	store_pack_references(needed->store, from, &(struct pack){.out = &packed});
	CHECK(unpack_open(&u, packed.data, packed.len) == 0);
	for (size_t i = 0; (pair = unpack_at(u.root, i)); i++)
		if (unpack_str(unpack_at(pair, 0), to.kind, sizeof to.kind) &&
		    unpack_str(unpack_at(pair, 1), to.name, sizeof to.name) && is_followed(from, &to))
			needed_add(needed, to.kind, to.name);
	unpack_free(&u);
	buf_free(&packed);
}

static void add_parts_of_vm(struct needed *needed, const struct store_vm *vm)
{
	size_t n;
	const struct store_volume *attached = node_attached(needed->node, vm, &n);

	for (size_t i = 0; i < n; i++)
		needed_add(needed, "volume", attached[i].name);
	(void)node_disks(needed->node, vm, &n);
	if (n > 0)
		return;
	needed_add(needed, REBUILD_FILE, vm->kernel_digest);
	needed_add(needed, REBUILD_FILE, vm->initrd_digest);
}

void needed_add(struct needed *needed, const char *kind, const char *name)
{
	const struct resource_key key = resource_key(kind, name);
	const struct store_vm *vm = strcmp(kind, "vm") == 0 ? node_find_vm(needed->node, name) : nullptr;
	char project[NAME_BYTES_MAX];
	struct store_image image;

	if (!name[0] || !insert(needed, &key))
		return;
	if (store_project_of(needed->store, kind, key.name, project))
		needed_add(needed, PROJECT_KIND, project);
	if (strcmp(kind, "image") == 0 && store_image(needed->store, name, &image))
		needed_add(needed, REBUILD_FILE, image.digest);
	if (vm)
		add_parts_of_vm(needed, vm);
	add_references(needed, &key);
}

void needed_add_alone(struct needed *needed, const char *kind, const char *name)
{
	const struct resource_key key = resource_key(kind, name);

	(void)insert(needed, &key);
}

bool needed_has(const struct needed *needed, const char *kind, const char *name)
{
	const struct resource_key key = resource_key(kind, name);
	size_t at;

	return find(needed, &key, &at);
}

bool needed_has_file(const struct needed *needed, const char *digest)
{
	return needed_has(needed, REBUILD_FILE, digest);
}

void needed_free(struct needed *needed)
{
	free(needed->keys);
	*needed = (struct needed){.store = needed->store, .node = needed->node};
}
