/* SPDX-License-Identifier: Apache-2.0
 * The homes of drained VMs, as internal objects. The UUID tells a later VM of the same name apart. */
#include "agent/api/vms/home.h"

#include "agent/api/objects/controller.h"

#include <string.h>

#define F(kind, field) MESSAGE_FIELD(struct vm_home, kind, field)
static const struct message_field fields[] = {F(U64, node), F(U64, since), F(STR, uuid)};
static const struct message_type home_type = {0, "vm_home", sizeof(struct vm_home), ARRAY_LEN(fields), fields};

struct vm_home home_of(struct store *store, const struct store_vm *vm)
{
	struct vm_home home = {0};

	store_status_load(store, HOME_KIND, vm->spec.name, &home_type, &home);
	return strcmp(home.uuid, vm->spec.uuid) == 0 ? home : (struct vm_home){0};
}

void home_remember(struct api *api, const struct store_vm *vm, struct change *c)
{
	const struct command_resource_put put = {resource_key(HOME_KIND, vm->spec.name), .project = PROJECT_DEFAULT};
	struct vm_home home = home_of(api->store, vm);
	struct buf status = {0};

	home.node = home.node ? home.node : vm->owner;
	home.since = clock_cluster();
	memcpy(home.uuid, vm->spec.uuid, sizeof home.uuid);
	store_status_pack(&home_type, &home, &status);
	change_add(c, &command_resource_put_type, &put);
	change_add(c, &command_resource_own_type,
		   &(struct command_resource_own){put.key, .status = {status.data, status.len}});
	buf_free(&status);
}

void home_forget(struct api *api, const char *vm, struct change *c)
{
	if (store_resource_part(api->store, HOME_KIND, vm, RESOURCE_STATUS, NULL))
		change_add(c, &command_resource_delete_type,
			   &(struct command_resource_delete){resource_key(HOME_KIND, vm)});
}
