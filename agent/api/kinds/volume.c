/* SPDX-License-Identifier: Apache-2.0
 * Server operations for volumes, which have their own tables and log commands. */
#include "agent/api/apply/apply.h"
#include "agent/api/vms/attachments.h"
#include "agent/api/objects/effects.h"
#include "agent/api/alerts/findings.h"
#include "agent/api/kinds.h"
#include "agent/api/objects/readiness.h"
#include "agent/api/apply/spec.h"
#include "agent/api/objects/views.h"

#include <stdio.h>

static void add_deletion(const char *name, struct change *c)
{
	struct command_volume_delete body = {0};

	(void)snprintf(body.name, sizeof body.name, "%s", name);
	change_add(c, &command_volume_delete_type, &body);
}

static void add_effects(struct api *api, const char *name, struct buf *effects)
{
	struct store_volume v;

	if (store_volume(api->store, name, &v) && v.vm[0])
		effect_add(effects, EFFECT_BLOCKED, "volume", name,
			   "cannot be deleted while it is attached or exported");
	effect_add(effects, EFFECT_ERASE, "volume", name, "is erased");
}

static void judge(struct api *api, const char *name, struct readiness *r)
{
	char problem[REASON_BYTES_MAX];
	struct store_findings findings;
	struct store_volume v;

	if (!store_volume(api->store, name, &v) || v.deleting) {
		readiness_wait(r, NEEDS_NOTHING, "being deleted");
		return;
	}
	findings = findings_of(api, &v);
	node_volume_problem(api->node, &v, problem);
	if (v.filling)
		readiness_wait(r, NEEDS_NOTHING, "initializing from its image%s%s", problem[0] ? ": " : "", problem);
	else if (findings.damage.unreadable || findings.damage.undecided)
		readiness_fail(r, NEEDS_OTHERS, "damaged (kedge volume show %s)", name);
	else if (v.grow_to)
		readiness_wait(r, NEEDS_OTHERS, "waiting for its replicas to grow");
	else
		attachment_judge(api, &v, r);
}

const struct kind_ops volume_ops = {
	.kind = &volume_kind,
	.rebuild_stage = STAGE_DATA,
	.access = {.read = NET_ROLE_VIEWER,
		   .write = NET_ROLE_OPERATOR,
		   .use = NET_ROLE_OPERATOR,
		   .grants = ACCESS_OWNED},
	.is_planned_last = true,
	.status = view_volume_status,
	.status_result = &volume_status_result,
	.readiness = judge,
	.deletion_effects = add_effects,
	.plan = apply_volume_document,
	.load = spec_load_volume,
	.remove = add_deletion,
	.is_embedded = spec_is_disk,
};
