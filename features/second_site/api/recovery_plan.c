/* SPDX-License-Identifier: Apache-2.0
 * Server operations for recovery plans. */
#include "agent/api/kinds.h"
#include "features/second_site/api/sites.h"
#include "features/second_site/kinds/recovery_plan.h"
#include "features/second_site/site.h"

#include <string.h>

static bool contains(const char (*names)[NAME_BYTES_MAX], size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(names[i], name) == 0)
			return true;
	return false;
}

/* Returns whether the volume or VM @name belongs to a recovery plan other than @spec, and copies that plan's name to
 * @ret_plan. */
static bool is_in_other_plan(const struct site_plans *plans, const struct recovery_plan_spec *spec, bool is_volume,
			     const char *name, char ret_plan[NAME_BYTES_MAX])
{
	const struct recovery_plan_spec *other;
	char member[NAME_BYTES_MAX];

	site_volume_member(name, member);
	other = site_plan_of(plans, is_volume ? member : name);
	text_fit(ret_plan, NAME_BYTES_MAX, other ? other->name : "");
	return other && strcmp(other->name, spec->name) != 0;
}

/* Refuses a volume that would be replicated twice: by two plans, or both on its own and as a disk of its VM. */
static int check_volumes(struct api *api, const struct site_plans *plans, const struct recovery_plan_spec *spec,
			 struct mistake *m)
{
	size_t n;
	const struct store_volume *all = node_volumes(api->node, &n);
	char plan[NAME_BYTES_MAX];

	for (size_t i = 0; i < spec->n_volumes; i++)
		if (is_in_other_plan(plans, spec, true, spec->volumes[i], plan))
			return mistake_in(m, NULL, "volumes", "volume '%s' is already in recovery plan '%s'",
					  spec->volumes[i], plan);
	for (const struct store_volume *v = all; v < all + n; v++) {
		bool has_vm = contains(spec->vms, spec->n_vms, v->vm),
		     has_volume = contains(spec->volumes, spec->n_volumes, v->name);

		/* An attached volume is not part of its VM's restore points, so a plan may list it on its own. */
		if (v->disk == VM_ATTACHED_DISK || v->disk == VM_DETACHING_DISK)
			continue;
		if ((has_vm && (has_volume || is_in_other_plan(plans, spec, true, v->name, plan))) ||
		    (has_volume && is_in_other_plan(plans, spec, false, v->vm, plan)))
			return mistake_in(
				m, NULL, has_volume ? "volumes" : "vms",
				"volume '%s' is replicated with its VM '%s'; remove it from the plan's volumes",
				v->name, v->vm);
	}
	return 0;
}

/* Refuses a plan whose peer is this cluster, or whose VMs or volumes are replicated already. */
static int validate(struct plan *plan, struct mistake *m)
{
	const struct recovery_plan_spec *spec = plan->spec;
	struct site_plans plans = {0};
	char other[NAME_BYTES_MAX];
	int rc = 0;

	if (strcmp(spec->peer, plan->api->cluster) == 0)
		return mistake_in(m, NULL, "peer",
				  "peer is the ID of this cluster; run kedge site vms at the other site");
	(void)site_plans_refresh(&plans, plan->api->store);
	for (size_t i = 0; i < spec->n_vms && rc == 0; i++)
		if (is_in_other_plan(&plans, spec, false, spec->vms[i], other))
			rc = mistake_in(m, NULL, "vms", "VM '%s' is already in recovery plan '%s'", spec->vms[i],
					other);
	if (rc == 0)
		rc = check_volumes(plan->api, &plans, spec, m);
	site_plans_free(&plans);
	return rc;
}

/* The operations of recovery plans. Only administrators may write a plan, because it makes this cluster create VMs from
 * definitions that another cluster has written. */
const struct kind_ops recovery_plan_ops = {
	.kind = &recovery_plan_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.rebuild_note = "change peer at the other site to this cluster's ID",
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = RECOVERY_PLANS_MAX,
	.validate = validate,
};
