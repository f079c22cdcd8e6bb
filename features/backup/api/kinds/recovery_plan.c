/* SPDX-License-Identifier: Apache-2.0
 * Server operations for recovery plans. */
#include "agent/api/kinds.h"
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"
#include "features/backup/kinds/recovery_plan.h"

#include <string.h>

static int validate(struct plan *plan, struct mistake *m)
{
	const struct recovery_plan_spec *spec = plan->spec;
	struct site_plans plans = {0};
	int rc = 0;

	if (strcmp(spec->peer, plan->api->cluster) == 0)
		return mistake_in(m, NULL, "peer",
				  "peer is the ID of this cluster; run kedge site vms at the other site");
	(void)site_plans_refresh(&plans, plan->api->store);
	for (size_t i = 0; i < spec->n_vms && rc == 0; i++) {
		const struct recovery_plan_spec *other = site_plan_of(&plans, spec->vms[i]);

		if (other && strcmp(other->name, spec->name) != 0)
			rc = mistake_in(m, NULL, "vms", "VM '%s' is already in recovery plan '%s'", spec->vms[i],
					other->name);
	}
	site_plans_free(&plans);
	return rc;
}

/* A plan makes the cluster create VMs from definitions that another cluster has written. */
const struct kind_ops recovery_plan_ops = {
	.kind = &recovery_plan_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.rebuild_note = "change peer at the other site to this cluster's ID",
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = RECOVERY_PLANS_MAX,
	.validate = validate,
};
