/* SPDX-License-Identifier: Apache-2.0
 * Finds and names the disks that backups leave out because of `backup: false`. */
#include "features/backup/skipped.h"

#include "features/backup/internal.h"
#include "store/vms/devices.h"
#include "store/volumes/successor.h"

#include <string.h>

/* That disk is always backed up, since it cannot be restored blank. It may still have `backup: false`, which earlier
 * releases copied from the first data disk. */
bool skipped_is_container_root(struct store *store, const struct store_volume *v)
{
	struct buf spec = {0};
	struct unpack u = {0};
	bool is_root = v->disk == 0 && unpack_key(definition_open_spec(store, "vm", v->vm, &spec, &u), "container");

	unpack_free(&u);
	buf_free(&spec);
	return is_root;
}

bool skipped_volume(struct store *store, const struct store_volume *v)
{
	struct buf spec = {0};
	struct unpack u = {0};
	bool is_included = true;

	(void)unpack_bool(unpack_key(definition_open_spec(store, "volume", v->name, &spec, &u), "backup"),
			  &is_included);
	unpack_free(&u);
	buf_free(&spec);
	return !is_included && !skipped_is_container_root(store, v);
}

/* Fills in @ret with the positions and the names of those @disks that are in the bit set @set. */
static void name_disks(struct store *store, const struct store_volume *disks, size_t n, uint32_t set,
		       struct skipped_disks *ret)
{
	struct disk_name names[VM_DISKS_MAX];

	*ret = (struct skipped_disks){0};
	n = set ? store_disk_names(store, disks, n, names) : 0;
	for (size_t i = 0; i < n; i++)
		if (set >> i & 1)
			skipped_add(ret, i, names[i].name);
}

void skipped_find(struct store *store, const struct node *node, const struct store_vm *vm, uint32_t among,
		  struct skipped_disks *ret)
{
	size_t n = 0;
	const struct store_volume *disks = vm ? node_disks(node, vm, &n) : NULL;
	uint32_t set = 0;

	for (size_t i = 0; i < n && i < VM_DISKS_MAX; i++)
		if (among >> i & 1 && disks[i].disk != VM_FIRMWARE_DISK && skipped_volume(store, &disks[i]))
			set |= 1U << i;
	name_disks(store, disks, n, set, ret);
}

/* Snapshots of an isolated VM leave out nothing, because all of its disks are evidence. */
uint32_t skipped_by_snapshots(struct store *store, const struct node *node, const struct store_vm *vm)
{
	size_t n = 0;
	const struct store_volume *disks = vm ? node_disks(node, vm, &n) : NULL;
	uint32_t set = 0;

	for (size_t i = 1; i < n && i < VM_DISKS_MAX; i++)
		if (disks[i].pool[0] && disks[i].disk != VM_FIRMWARE_DISK && skipped_volume(store, &disks[i]))
			set |= 1U << i;
	return set && !store_is_isolated(store, vm->spec.name) ? set : 0;
}

/* Returns whether the mark @tokens of a point name the volume @v, which means that the point has its data. */
static bool has_token(struct store *store, const struct buf *tokens, const struct store_volume *v)
{
	char origin[VOLUME_NAME_ID];

	store_volume_origin(store, v->id, origin);
	return memmem(tokens->data, tokens->len, v->id, strlen(v->id)) ||
	       memmem(tokens->data, tokens->len, origin, strlen(origin));
}

/* Finds the disks of @vm that backups leave out now, or that the point with the mark @tokens has left out. A disk that
 * was left out has an empty token, and every other token contains its volume's ID. */
static void find_unprotected(struct store *store, const struct node *node, const struct store_vm *vm,
			     const struct buf *tokens, struct skipped_disks *ret)
{
	bool has_gap = tokens->len && (!tokens->data[0] || memmem(tokens->data, tokens->len, "\0", 2));
	const struct store_volume *disks;
	uint32_t set;
	size_t n;

	skipped_find(store, node, vm, SKIPPED_ALL, ret);
	if (!vm || !has_gap)
		return;
	set = ret->set;
	disks = node_disks(node, vm, &n);
	for (size_t i = 0; i < n && i < VM_DISKS_MAX; i++)
		if (disks[i].disk != VM_FIRMWARE_DISK && !has_token(store, tokens, &disks[i]))
			set |= 1U << i;
	name_disks(store, disks, n, set, ret);
}

void skipped_find_unprotected(struct store *store, const struct node *node, const struct store_vm *vm,
			      struct skipped_disks *ret)
{
	struct buf tokens = {0};

	if (vm)
		store_last_tokens(store, vm->spec.uuid, &tokens);
	find_unprotected(store, node, vm, &tokens, ret);
	buf_free(&tokens);
}

void skipped_find_in(struct store *store, const struct node *node, const struct store_repository *row,
		     struct skipped_disks *ret)
{
	const struct store_vm *vm = node_find_vm(node, row->vm);
	bool applies = vm && strcmp(vm->spec.uuid, row->key.uuid) == 0 && !store_target_is_builtin(row->key.target);
	struct buf state = {0}, tokens = {0};

	if (applies)
		store_repository_state(store, &row->key, &state, &tokens);
	find_unprotected(store, node, applies ? vm : NULL, &tokens, ret);
	buf_free(&state);
	buf_free(&tokens);
}
