/* SPDX-License-Identifier: Apache-2.0
 * Checks proposed VMs before they are committed: their rules, and the capacity that is left for a node failure. */
#include "agent/node/node_internal.h"

#include "agent/node/growth.h"
#include "agent/node/profiles.h"
#include "agent/scheduler/reserve.h"
#include "proto/resource/resource.h"

#include <stdlib.h>
#include <string.h>

/* The cluster with the proposals applied. New VMs follow the existing ones. */
struct draft {
	size_t n_vms;
	struct vm_rules *named;
	struct scheduler_rules *rules;
	const struct vm_proposal *proposals[VMS_MAX]; /* NULL: unchanged */
	const struct node *supposed;                  /* NULL: the node profiles are unchanged */
};

struct vm_proposal node_proposal_of(const struct node *n, const struct store_vm *row)
{
	return (struct vm_proposal){.rules = n->rules.vms[row - n->vms],
				    .run = true,
				    .memory_bytes = row->spec.memory_bytes,
				    .vcpus = row->spec.vcpus,
				    .priority = row->spec.priority};
}

bool node_propose_start(const struct node *n, const char *vm, struct vm_proposal *ret)
{
	const struct store_vm *row = node_find_vm(n, vm);

	if (!row || row->spec.run)
		return false;
	*ret = node_proposal_of(n, row);
	return true;
}

static void draft_init(const struct node *n, const struct vm_proposal *proposals, size_t count, struct draft *ret)
{
	*ret = (struct draft){.n_vms = n->n_vms,
			      .named = xcalloc(n->n_vms + count, sizeof *ret->named),
			      .rules = xcalloc(n->n_vms + count, sizeof *ret->rules)};
	for (size_t i = 0; i < n->n_vms; i++)
		ret->named[i] = n->rules.vms[i];
	for (const struct vm_proposal *p = proposals; p && p < proposals + count; p++) {
		const struct store_vm *row = node_find_vm(n, p->rules.name);
		size_t at = row ? (size_t)(row - n->vms) : ret->n_vms;

		if (at == VMS_MAX) /* the store refuses it */
			continue;
		ret->n_vms += !row;
		ret->named[at] = p->rules;
		ret->proposals[at] = p;
	}
	node_rules_link(ret->named, ret->n_vms, ret->rules);
}

/* ---- rules ---- */

static bool is_too_large(const struct draft *d, size_t vm, bool is_anti)
{
	size_t at = vm;

	for (size_t size = 1; size <= GROUP_VMS_MAX; size++) {
		const struct scheduler_group *group = is_anti ? &d->rules[at].anti_affinity : &d->rules[at].affinity;

		at = group->next;
		if (!group->id || at == vm)
			return false;
	}
	return true;
}

static bool starts_after_itself(const struct draft *d, size_t vm)
{
	uint16_t stack[VMS_MAX];
	bool is_reached[VMS_MAX] = {0};
	size_t n = 0;

	stack[n++] = (uint16_t)vm;
	while (n > 0 && !is_reached[vm]) {
		const struct scheduler_rules *rules = &d->rules[stack[--n]];

		for (size_t i = 0; i < rules->n_after; i++) {
			if (!is_reached[rules->after[i]])
				stack[n++] = rules->after[i];
			is_reached[rules->after[i]] = true;
		}
	}
	return is_reached[vm];
}

bool node_matches_none(const struct node *n, const struct vm_rules *rules)
{
	for (size_t i = 0; i < n->n_nodes; i++)
		if (!store_node_is_witness(&n->nodes[i]) && !(rules->own.excluded & node_set_of(n->nodes[i].node)))
			return false;
	return true;
}

/* One zone with different nodes is the only combination that two members can satisfy. */
static bool is_contradictory(const struct vm_rules *vm)
{
	const struct scheduler_group *with = &vm->own.affinity, *apart = &vm->own.anti_affinity;

	return with->is_hard && apart->is_hard && strcmp(vm->affinity, vm->anti_affinity) == 0 &&
	       (!with->by_zone || apart->by_zone);
}

static int check_rules(const struct draft *d, struct err *e)
{
	for (size_t i = 0; i < d->n_vms; i++) {
		if (!d->proposals[i])
			continue;
		if (is_too_large(d, i, false) || is_too_large(d, i, true))
			return err_set_in(e, PROTO_E_INVALID, "placement",
					  "vm '%s': a placement group can have at most %d VMs; split the group",
					  d->named[i].name, GROUP_VMS_MAX);
		if (is_contradictory(&d->named[i]))
			return err_set_in(
				e, PROTO_E_INVALID, "placement.anti-affinity",
				"vm '%s': affinity and anti-affinity for group '%s' contradict each other; remove one",
				d->named[i].name, d->named[i].affinity);
		if (starts_after_itself(d, i))
			return err_set_in(e, PROTO_E_INVALID, "placement.after",
					  "vm '%s': placement.after forms a cycle; remove one of its dependencies",
					  d->named[i].name);
	}
	return 0;
}

/* ---- capacity ---- */

static void apply_proposal(const struct vm_proposal *p, struct scheduler_vm *vm, struct scheduler_disk *disk)
{
	vm->is_new |= !vm->name;
	vm->name = p->rules.name;
	vm->run = p->run;
	if (p->memory_bytes < vm->memory_bytes) /* its rehearsals may have failed for lack of memory */
		vm->cannot_start = 0;
	vm->memory_bytes = p->memory_bytes;
	vm->vcpus = p->vcpus;
	vm->priority = p->priority;
	/* The replicas of a group member will follow it. */
	if (vm->n_disks > 0 || !p->replicas[0] || vm->rules.affinity.id || vm->rules.anti_affinity.is_hard)
		return;
	disk->primary = p->replicas[0];
	disk->wanted = 2; /* it may begin with one replica because a node is down */
	for (size_t i = 0; i < REPLICAS_MAX && p->replicas[i]; i++)
		disk->replicas[disk->n_replicas++] =
			(struct scheduler_replica){.node = p->replicas[i], .good = true, .in_sync = true};
	vm->disks = disk;
	vm->n_disks = 1;
}

/* The rules of one project must not cause the refusal of another project's VM. */
static void drop_foreign_rules(const struct draft *d, struct scheduler_vm *vms, size_t n)
{
	bool is_involved[VMS_MAX] = {0};

	for (size_t i = 0; i < d->n_vms; i++)
		is_involved[d->rules[i].project] |= d->proposals[i] != NULL;
	for (size_t i = 0; i < n; i++)
		if (!is_involved[d->rules[i].project]) {
			vms[i].rules.excluded = vms[i].rules.avoided = 0;
			vms[i].rules.affinity.id = vms[i].rules.anti_affinity.id = 0;
		}
}

/* A copy of the leader's view. */
struct draft_view {
	struct scheduler_view view;
	struct scheduler_node nodes[NODES_MAX];
	struct scheduler_vm *vms;
	struct scheduler_disk *disks;
};

static void view_init(struct node *n, const struct draft *d, bool with_proposals, struct draft_view *ret)
{
	struct scheduler_view *view = &ret->view;

	*view = *node_view_to_explain(n);
	ret->vms = xcalloc(d->n_vms, sizeof *ret->vms);
	ret->disks = xcalloc(d->n_vms, sizeof *ret->disks);
	view->nodes = memcpy(ret->nodes, view->nodes, view->n_nodes * sizeof *ret->nodes);
	for (size_t i = 0; i < view->n_nodes && with_proposals && d->supposed; i++)
		ret->nodes[i].zone = node_zone(d->supposed, ret->nodes[i].node);
	view->vms = memcpy(ret->vms, view->vms, view->n_vms * sizeof *ret->vms);
	if (with_proposals)
		view->n_vms = d->n_vms;
	for (size_t i = 0; i < view->n_vms && with_proposals; i++) {
		ret->vms[i].rules = d->rules[i];
		if (d->proposals[i])
			apply_proposal(d->proposals[i], &ret->vms[i], &ret->disks[i]);
	}
	if (!d->supposed)
		drop_foreign_rules(d, ret->vms, view->n_vms);
}

static void view_free(struct draft_view *v)
{
	free(v->disks);
	free(v->vms);
}

/* Returns the shortfalls of all cases together. */
static uint64_t forecast(struct node *n, const struct draft *d, bool with_proposals, struct node_losses *ret)
{
	struct draft_view v;
	uint64_t total = 0;

	view_init(n, d, with_proposals, &v);
	node_forecast_losses(&v.view, ret);
	for (size_t i = 0; i <= NODES_MAX; i++)
		total += ret->of[i].shortfall_bytes;
	view_free(&v);
	return total;
}

static size_t count_stranded(const struct node_losses *losses)
{
	size_t total = 0;

	for (size_t i = 1; i <= NODES_MAX; i++)
		total += losses->of[i].vms;
	return total;
}

static node_id_t find_stranding(const struct node_losses *before, const struct node_losses *after)
{
	node_id_t node = 1;

	if (count_stranded(after) <= count_stranded(before))
		return 0;
	while (after->of[node].vms <= before->of[node].vms)
		node++;
	return node;
}

/* A cluster that is already short of capacity still accepts the changes that do not make it worse. */
static struct admission check_capacity(struct node *n, const struct draft *d)
{
	struct node_losses before, after;
	uint64_t total = forecast(n, d, true, &after);
	struct admission ret = {0};

	if (total == 0 && count_stranded(&after) == 0)
		return ret;
	if (total > forecast(n, d, false, &before)) {
		while (ret.failed < NODES_MAX &&
		       after.of[ret.failed].shortfall_bytes <= before.of[ret.failed].shortfall_bytes)
			ret.failed++;
		ret.shortfall_bytes = after.of[ret.failed].shortfall_bytes;
	}
	ret.stranding = n->n_nodes > 1 ? find_stranding(&before, &after) : 0;
	return ret;
}

/* Is a VM that can fail over still on a node whose lease is overdue or has expired? */
static bool is_failover_pending(const struct node *n)
{
	for (const struct store_vm *vm = n->vms; vm && vm < n->vms + n->n_vms; vm++)
		if (vm->owner && vm->spec.run && vm->movable && !vm->is_export && !node_lease_is_fresh(n, vm->owner))
			return true;
	return false;
}

/* The check blocks the event loop, and a mere warning must not delay a failover. */
static bool should_check_capacity(const struct node *n)
{
	const char *mode = n->rules.policy->admission;

	return strcmp(mode, "enforce") == 0 || (strcmp(mode, "ignore") != 0 && !is_failover_pending(n));
}

int node_admit(struct node *n, const struct vm_proposal *proposals, size_t count, struct admission *ret, struct err *e)
{
	bool any_runs = false, any_links = n->rules.is_used;
	struct draft d;
	int rc;

	*ret = (struct admission){0};
	if (count == 0)
		return 0;
	for (const struct vm_proposal *p = proposals; p && p < proposals + count; p++) {
		any_runs |= p->run;
		any_links |= p->rules.affinity[0] || p->rules.anti_affinity[0] || p->rules.own.n_after;
	}
	if (!any_runs && !any_links)
		return 0;
	draft_init(n, proposals, count, &d);
	rc = check_rules(&d, e);
	if (rc == 0 && any_runs && should_check_capacity(n))
		*ret = check_capacity(n, &d);
	free(d.named);
	free(d.rules);
	return rc;
}

static struct reserve_verdict judge_growth(struct node *n, const struct draft *d)
{
	struct reserve_scratch *scratch = xrealloc(NULL, sizeof *scratch);
	struct draft_view before, after;
	struct reserve_verdict verdict;

	view_init(n, d, false, &before);
	view_init(n, d, true, &after);
	verdict = reserve_judge(&before.view, &after.view, scratch);
	view_free(&after);
	view_free(&before);
	free(scratch);
	return verdict;
}

int node_admit_growth(struct node *n, const struct vm_proposal *proposals, size_t count, struct err *e)
{
	struct reserve_verdict verdict;
	struct draft d;

	if (count == 0 || strcmp(n->rules.policy->admission, "ignore") == 0)
		return 0;
	draft_init(n, proposals, count, &d);
	verdict = judge_growth(n, &d);
	free(d.named);
	free(d.rules);
	if (verdict.obstacle == RESERVE_NONE)
		return 0;
	return err_set(e, PROTO_E_CONFLICT, "%s; stop or shrink a VM, or add a node",
		       verdict.obstacle == RESERVE_NEEDED ? "the remaining capacity is reserved for a failover"
							  : "no node has enough capacity");
}

node_id_t node_supposed_stranding(struct node *n, const struct node *supposed, const struct vm_proposal *proposals,
				  size_t count)
{
	node_id_t stranding;
	struct draft d;

	if (n->n_vms + count == 0 || !should_check_capacity(n))
		return 0;
	draft_init(supposed, proposals, count, &d);
	d.supposed = supposed;
	stranding = check_capacity(n, &d).stranding;
	free(d.named);
	free(d.rules);
	return stranding;
}
