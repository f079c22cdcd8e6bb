/* SPDX-License-Identifier: Apache-2.0
 * Server operations for volumes, which have their own tables and log commands. */
#include "agent/api/apply.h"
#include "agent/api/kinds.h"
#include "agent/api/spec.h"
#include "agent/api/views.h"

#include <stdio.h>

static void add_deletion(const char *name, struct change *c)
{
	struct command_volume_delete body = {0};

	(void)snprintf(body.name, sizeof body.name, "%s", name);
	change_add(c, &command_volume_delete_type, &body);
}

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	kind_pack_view(api, view_volume, "volume", name, p);
}

const struct kind_ops volume_ops = {
	.kind = &volume_kind,
	.access = {.read = NET_ROLE_VIEWER,
		   .write = NET_ROLE_OPERATOR,
		   .use = NET_ROLE_OPERATOR,
		   .grants = ACCESS_OWNED},
	.is_planned_last = true,
	.status = pack_status,
	.plan = apply_volume_document,
	.load = spec_load_volume,
	.remove = add_deletion,
	.is_embedded = spec_is_disk,
};
