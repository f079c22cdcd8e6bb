/* SPDX-License-Identifier: Apache-2.0
 * Marks the VMs that a job has stopped. */
#include "agent/api/vms/pause.h"

#include "agent/api/kinds.h"

#include <string.h>

#define MARK "paused"

struct mark {
	bool paused;
};

static const struct message_field fields[] = {MESSAGE_FIELD(struct mark, BOOL, paused)};
static const struct message_type mark_type = {0, "mark", sizeof(struct mark), ARRAY_LEN(fields), fields};

/* Keeps the other keys of the status, which the members of a set have. */
static void add_status(struct api *api, const char *vm, uint64_t uid, bool is_paused, struct change *c)
{
	const struct msgpack_object *key, *value;
	struct buf stored = {0}, status = {0};
	struct pack p = {.out = &status};
	struct unpack u;

	(void)store_resource_part(api->store, "vm", vm, RESOURCE_STATUS, &stored);
	const struct msgpack_object *old = kind_open(&u, &stored);
	bool has_keys = is_paused;

	pack_map(&p);
	for (size_t i = 0; unpack_pair(old, i, &key, &value); i++) {
		if (value == unpack_key(old, MARK))
			continue;
		pack_copy(&p, key);
		pack_copy(&p, value);
		has_keys = true;
	}
	if (is_paused)
		pack_kv_bool(&p, MARK, true);
	pack_end(&p);
	change_add(c, &command_resource_status_type,
		   &(struct command_resource_status){
			   resource_key("vm", vm), uid, {status.data, has_keys ? status.len : 0}});
	unpack_free(&u);
	buf_free(&status);
	buf_free(&stored);
}

void pause_begin(struct api *api, const struct store_vm *vm, struct change *c)
{
	struct command_vm_want stop = {0};
	struct store_resource row;

	if (!vm->spec.run || !store_resource(api->store, "vm", vm->spec.name, &row))
		return;
	memcpy(stop.name, vm->spec.name, sizeof stop.name);
	change_add(c, &command_vm_want_type, &stop);
	add_status(api, vm->spec.name, row.uid, true, c);
	change_require_level(c, FEATURE_STACK_JOBS);
}

/* `vm stop` does not wait for earlier entries, so the pause of a running VM may not be applied yet. */
static bool may_be_pausing(struct api *api, const char *vm, const struct store_resource *row)
{
	const struct store_vm *found = node_find_vm(api->node, vm);

	return found && found->spec.run && !row->owner.kind[0] && store_level(api->store) >= FEATURE_STACK_JOBS;
}

void pause_end(struct api *api, const char *vm, struct change *c)
{
	struct store_resource row;

	if (store_resource(api->store, "vm", vm, &row) && (pause_is_marked(api, vm) || may_be_pausing(api, vm, &row)))
		add_status(api, vm, row.uid, false, c);
}

bool pause_is_marked(struct api *api, const char *vm)
{
	struct mark mark = {0};

	store_status_load(api->store, "vm", vm, &mark_type, &mark);
	return mark.paused;
}
