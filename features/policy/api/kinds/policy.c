/* SPDX-License-Identifier: Apache-2.0
 * Server operations for policies. */
#include "features/policy/api/policies.h"
#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "features/policy/api/feature.h"

#include <stdlib.h>
#include <string.h>

/* Its existing members stay, but a set needs new ones for every replacement. */
static void warn_of_set(const struct plan *plan, const struct kind_ops *ops, const char *name)
{
	void *set = xcalloc(1, ops->kind->size);
	struct store_resource row;
	struct vm_spec *member;
	struct err denial = {0};

	(void)policies_load(plan->api, ops, name, &row, set);
	member = ops->kind->sample_vm(set);
	memcpy(member->project, row.project, sizeof member->project);
	if (policy_admit(plan->spec, &(struct policy_object){0},
			 &(struct policy_object){&vm_kind, name, row.project, name, member, NULL, NULL},
			 clock_cluster(), &denial) < 0)
		effect_add(plan->places->effects, EFFECT_BLOCKED, ops->kind->name, name,
			   "can create no more members: %s", denial.text);
	free(member);
	free(set);
}

static int validate(struct plan *plan, struct mistake *)
{
	const struct policy_spec *p = plan->spec;
	const struct kind_ops *ops;

	for (size_t i = 0; strcmp(p->effect, "deny") == 0 && (ops = kind_ops_at(i)); i++) {
		char name[1][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "";

		while (ops->kind->sample_vm &&
		       store_resource_names(plan->api->store, ops->kind->name, after, name, 1)) {
			warn_of_set(plan, ops, name[0]);
			memcpy(after, name[0], sizeof after);
		}
	}
	return 0;
}

static void add_effects(struct api *api, const char *name, struct buf *effects)
{
	const struct policy *p = policies_find(api, name);

	for (size_t i = 0; p && strcmp(p->spec.effect, "default") == 0 && i < p->spec.n_conditions; i++)
		effect_add(effects, EFFECT_POLICY, policy_kind.name, name,
			   "no longer supplies %s: add it to the documents that rely on it, or their next apply can "
			   "reset it",
			   p->spec.conditions[i].field);
}

static bool concerns(struct api *api, const char *name, const char *project)
{
	const struct policy *p = policies_find(api, name);
	const struct kind_ops *ops = p ? kind_ops_named(p->spec.applies_to) : NULL;

	if (!ops || ops->access.grants != ACCESS_OWNED)
		return false;
	for (size_t i = 0; i < p->spec.n_projects; i++)
		if (strcmp(p->spec.projects[i], project) == 0)
			return true;
	return p->spec.n_projects == 0;
}

/* These name other projects and their objects. The report shows a member's own exemptions. */
static void redact(struct api *api, void *spec)
{
	struct policy_spec *p = spec;

	if (scope_is_member(api->caller))
		p->n_projects = p->n_exemptions = 0;
}

const struct kind_ops policy_ops = {
	.kind = &policy_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .grants = ACCESS_SHOWN},
	.limit = POLICIES_MAX,
	.validate = validate,
	.deletion_effects = add_effects,
	.concerns = concerns,
	.redact = redact,
	.status = compliance_pack_status,
	.status_result = &policy_status_result,
};
