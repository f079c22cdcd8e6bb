/* SPDX-License-Identifier: Apache-2.0
 * Server operations for VMs, which have their own tables and log commands. */
#include "agent/api/apply.h"
#include "agent/api/kinds.h"
#include "agent/api/spec.h"
#include "agent/api/views.h"

#include <stdio.h>

static void add_deletion(const char *name, struct change *c)
{
	struct command_vm_delete body = {0};

	(void)snprintf(body.name, sizeof body.name, "%s", name);
	change_add(c, &command_vm_delete_type, &body);
}

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	kind_pack_view(api, view_vm, "vm", name, p);
}

const struct kind_ops vm_ops = {
	.kind = &vm_kind,
	.access = {.read = NET_ROLE_VIEWER,
		   .write = NET_ROLE_OPERATOR,
		   .use = NET_ROLE_OPERATOR,
		   .grants = ACCESS_OWNED},
	.is_planned_last = true,
	.status = pack_status,
	.live = view_vm_live,
	.plan = apply_vm_document,
	.load = spec_load_vm,
	.remove = add_deletion,
	.amend_yaml = spec_amend_vm,
};
