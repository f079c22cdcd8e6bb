/* SPDX-License-Identifier: Apache-2.0
 * Predicts what the controller will do with a definition: which members go, and what would refuse the new ones. */
#include "features/sets/api/vm_sets.h"

#include "agent/api/objects/effects.h"
#include "agent/api/vms/placement.h"
#include "agent/node/growth.h"
#include "proto/resource/kinds/project.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The members that are not leaving yet. */
struct census {
	struct member_vm members[GROUP_VMS_MAX];
	size_t n, current, desired;
};

static uint64_t planned_bytes(const struct apply_places *places, node_id_t node)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < ARRAY_LEN(places->space[node]); i++)
		bytes += places->space[node][i].bytes;
	return bytes;
}

struct member_needs member_needs_of(const struct applying *a)
{
	const struct vm_proposal *vm = &a->places.vm;
	struct member_needs needs = {*vm,
				     {[QUOTA_VMS] = 1, [QUOTA_VCPUS] = vm->vcpus, [QUOTA_MEMORY] = vm->memory_bytes}};

	for (size_t node = 0; node <= NODES_MAX; node++) /* one node has all its disks, including the firmware's */
		if (planned_bytes(&a->places, node) > needs.amounts[QUOTA_DISK])
			needs.amounts[QUOTA_DISK] = planned_bytes(&a->places, node);
	return needs;
}

void member_count_freed(struct api *api, const struct vm_set_spec *set, const struct store_vm *vm, uint64_t ret[QUOTAS])
{
	size_t n;
	const struct store_volume *disks = node_disks(api->node, vm, &n);

	ret[QUOTA_VMS]++;
	ret[QUOTA_VCPUS] += vm->spec.vcpus;
	ret[QUOTA_MEMORY] += vm->spec.memory_bytes;
	for (size_t i = 0; i < n; i++)
		ret[QUOTA_DISK] += member_disk_is_disposable(api, set, &disks[i]) ? disks[i].size : 0;
}

static struct store_project project_of(struct api *api, const struct apply_places *places)
{
	struct store_project *all, found = {0};
	size_t n = store_projects(api->store, &all);
	struct project_spec spec;

	for (size_t i = 0; i < n; i++)
		if (strcmp(all[i].name, places->project) == 0)
			found = all[i];
	free(all);
	apply_load_project(api, places, &spec);
	found.quota[QUOTA_VMS] = spec.quota.vms;
	found.quota[QUOTA_VCPUS] = spec.quota.vcpus;
	found.quota[QUOTA_MEMORY] = spec.quota.memory;
	found.quota[QUOTA_DISK] = spec.quota.disk;
	return found;
}

int vm_set_check_quotas(struct api *api, const struct apply_places *places, const uint64_t needed[QUOTAS],
			const uint64_t freed[QUOTAS], struct err *e)
{
	const struct store_project p = project_of(api, places);

	for (enum quota q = 0; q < QUOTAS; q++)
		if (p.quota[q] && needed[q] && p.used[q] + needed[q] > p.quota[q] + freed[q])
			return err_set(
				e, PROTO_E_TOO_MANY,
				"project '%s' would exceed its quota for %s; free some, or have the quota raised",
				places->project, quota_name(q));
	return 0;
}

int vm_set_check_spread(struct api *api, const struct vm_set_spec *set, size_t members, struct err *e)
{
	struct store_node hosts[NODES_MAX];
	struct vm_rules rules = {0};
	size_t places = 0;

	node_resolve_rules(api->node, &set->template.placement, set->template.cpu, &rules);
	if (!rules.anti_affinity[0] || !rules.own.anti_affinity.is_hard)
		return 0;
	for (size_t i = 0, n = store_hosts(api->store, hosts, NODES_MAX); i < n; i++) {
		if (rules.own.excluded & node_set_of(hosts[i].node))
			continue;
		places++;
		if (rules.own.anti_affinity.by_zone)
			rules.own.excluded |= node_zone(api->node, hosts[i].node);
	}
	if (members <= places)
		return 0;
	return err_set(
		e, PROTO_E_CONFLICT,
		"hard anti-affinity allows only %zu members at a time; set surge: 0, lower the count, or add a node",
		places);
}

static void take_census(const struct plan *plan, uint64_t version, struct census *ret)
{
	const struct vm_set_spec *set = plan->spec;
	size_t n = vm_set_members(plan->api, plan->name, ret->members);
	struct set_demand demand;
	size_t least;

	ret->n = ret->current = 0;
	for (size_t i = 0; i < n; i++)
		if (!ret->members[i].vm->deleting && ret->members[i].status.phase != SET_DRAINING) {
			ret->current += ret->members[i].status.version == version;
			ret->members[ret->n++] = ret->members[i];
		}
	vm_set_demand(plan->api, set, ret->members, ret->n, &demand);
	least = demand.scheduled > demand.min ? demand.scheduled : demand.min;
	ret->desired = !set->scale.cpu || !least || ret->n < least ? least : ret->n < demand.max ? ret->n : demand.max;
}

static void predict_disks(const struct plan *plan, const struct store_vm *vm)
{
	size_t n;
	const struct store_volume *disks = node_disks(plan->api->node, vm, &n);

	for (size_t i = 0; i < n; i++)
		if (member_disk_is_disposable(plan->api, plan->spec, &disks[i]))
			effect_add(plan->places->effects, EFFECT_ERASE, "volume", disks[i].name,
				   "is erased with its member");
		else
			effect_add(plan->places->effects, EFFECT_DETACH, "volume", disks[i].name,
				   "outlasts its member");
}

/* Which members a smaller set removes depends on their health at that time, so all are named. */
bool vm_set_predict_removals(const struct plan *plan, uint64_t version)
{
	struct buf *effects = plan->places->effects;
	struct census c;

	if (((const struct vm_set_spec *)plan->spec)->paused)
		return false;
	take_census(plan, version, &c);
	for (const struct member_vm *m = c.members; m < c.members + c.n; m++) {
		const char *name = m->vm->spec.name;

		if (c.desired == 0)
			effect_add(effects, EFFECT_REMOVE, "vm", name, "is removed");
		else if (m->status.version != version)
			effect_add(effects, EFFECT_REPLACE, "vm", name, "is replaced, because the template changes");
		else if (c.current > c.desired)
			effect_add(effects, EFFECT_REMOVE, "vm", name, "may be removed: %zu of %zu members stay",
				   c.desired, c.current);
		else
			continue;
		if (store_is_protected(plan->api->store, "vm", name))
			effect_add(effects, EFFECT_BLOCKED, VM_SET_KIND, plan->name,
				   "cannot remove the protected member %s", name);
		predict_disks(plan, m->vm);
	}
	return c.current < c.desired;
}

/* Follows the steps of an update, one new member at a time. */
static int try_steps(const struct plan *plan, const struct census *c, uint64_t version,
		     const struct member_needs *needs, struct err *e)
{
	const struct vm_set_spec *set = plan->spec;
	uint64_t needed[QUOTAS] = {0}, freed[QUOTAS] = {0};
	size_t present = c->n, next = 0;

	for (size_t current = c->current; current < c->desired; current++) {
		for (; present >= c->desired + (set->surge > 0) && next < c->n; next++)
			if (c->members[next].status.version != version) {
				member_count_freed(plan->api, set, c->members[next].vm, freed);
				present--;
			}
		for (enum quota q = 0; q < QUOTAS; q++)
			needed[q] += needs->amounts[q];
		if (vm_set_check_quotas(plan->api, plan->places, needed, freed, e) < 0 ||
		    vm_set_check_spread(plan->api, set, ++present, e) < 0)
			return e->code;
	}
	return 0;
}

/* The outdated members stop, and new ones complete the set. Returns the number of proposals. */
static size_t propose_members(const struct plan *plan, const struct census *c, uint64_t version,
			      const struct member_needs *needs, struct vm_proposal all[2 * GROUP_VMS_MAX])
{
	size_t n = 0;

	for (size_t i = 0; i < c->n; i++)
		if (c->members[i].status.version != version) {
			all[n] = node_proposal_of(plan->api->node, c->members[i].vm);
			all[n].rules.affinity[0] = all[n].rules.anti_affinity[0] = '\0';
			all[n++].run = false;
		}
	for (size_t i = c->current; i < c->desired; i++, n++) {
		all[n] = needs->proposal;
		(void)snprintf(all[n].rules.name, NAME_BYTES_MAX, "%.*s:%zu", VM_SET_NAME_MAX, plan->name, i);
		if (i > c->current) /* its disks will be elsewhere */
			all[n].replicas[0] = 0;
	}
	return n;
}

static int try_placement(const struct plan *plan, const struct census *c, uint64_t version,
			 const struct member_needs *needs, struct err *e)
{
	struct vm_proposal all[2 * GROUP_VMS_MAX];
	struct admission a;

	if (node_matches_none(plan->api->node, &needs->proposal.rules))
		return err_set(e, PROTO_E_CONFLICT,
			       "no node matches template.placement; check nodes, zones and node-labels, and cpu");
	if (node_admit(plan->api->node, all, propose_members(plan, c, version, needs, all), &a, e) < 0)
		return e->code;
	placement_add_effect(plan->api, &a, plan->places->effects);
	if (a.shortfall_bytes > 0 && (!a.failed || placement_enforces_reserve(plan->api)))
		return err_set(e, PROTO_E_CONFLICT, "too little capacity; stop or shrink a VM, or add a node");
	return 0;
}

/* The controller creates further members only where they cost no failover. */
static void drop_limited(const struct plan *plan, struct census *c)
{
	const struct vm_set_scale *scale = &((const struct vm_set_spec *)plan->spec)->scale;
	size_t certain = c->n > scale->min ? c->n : scale->min;

	if (scale->max && certain < c->desired)
		c->desired = certain;
}

void vm_set_predict_obstacles(const struct plan *plan, uint64_t version, const struct member_needs *needs)
{
	struct err e = {0};
	struct census c;
	int rc;

	take_census(plan, version, &c);
	rc = try_steps(plan, &c, version, needs, &e);
	drop_limited(plan, &c);
	if (rc < 0 || try_placement(plan, &c, version, needs, &e) < 0)
		effect_add(plan->places->effects, EFFECT_BLOCKED, VM_SET_KIND, plan->name,
			   "cannot get all its members: %s", e.text);
}

/* ---- the largest size ---- */

static size_t largest_size(const struct vm_set_scale *scale)
{
	uint32_t n = scale->min;

	for (size_t i = 0; i < scale->n_schedule; i++)
		if (scale->schedule[i].min > n)
			n = scale->schedule[i].min;
	return scale->cpu ? scale->max : n;
}

bool vm_set_may_grow(const struct plan *plan)
{
	const struct vm_set_spec *set = plan->spec;

	return !set->paused && set->scale.max && largest_size(&set->scale) > set->scale.min;
}

static int try_growth(const struct plan *plan, const struct census *c, uint64_t version,
		      const struct member_needs *needs, struct err *e)
{
	struct vm_proposal all[2 * GROUP_VMS_MAX];

	if (node_failover_is_near(plan->api->node))
		return 0;
	return node_admit_growth(plan->api->node, all, propose_members(plan, c, version, needs, all), e);
}

void vm_set_predict_limit(const struct plan *plan, uint64_t version, const struct member_needs *needs)
{
	struct err e = {0};
	struct census c;

	take_census(plan, version, &c);
	c.desired = largest_size(&((const struct vm_set_spec *)plan->spec)->scale);
	if (c.n < c.desired &&
	    (try_steps(plan, &c, version, needs, &e) < 0 || try_growth(plan, &c, version, needs, &e) < 0))
		effect_add(plan->places->effects, EFFECT_WARNING, VM_SET_KIND, plan->name,
			   "cannot grow to %zu members: %s", c.desired, e.text);
}
