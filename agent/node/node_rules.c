/* SPDX-License-Identifier: Apache-2.0
 * Reads placement rules, node profiles and the placement policy from the store, when they change. */
#include "agent/node/node_internal.h"

#include "agent/node/profiles.h"
#include "proto/resource/resource.h"
#include "store/database/unreadable.h"
#include "store/vms/drill.h"

#include <stdlib.h>
#include <string.h>

void node_rules_init(struct node *n)
{
	n->rules.policy = xcalloc(1, sizeof *n->rules.policy);
	kind_defaults(&placement_policy_kind, n->rules.policy);
}

static void forget_nodes(struct node_rules *r)
{
	for (size_t i = 0; i <= NODES_MAX; i++) {
		free(r->profiles[i]);
		r->profiles[i] = NULL;
		r->zones[i] = 0;
	}
}

void node_rules_free(struct node *n)
{
	forget_nodes(&n->rules);
	free(n->rules.policy);
	free(n->rules.vms);
	free(n->rules.linked);
}

bool node_has_rules(const struct node *n)
{
	uint32_t limit = n->rules.policy->flap_limit;

	for (size_t i = 0; limit > 0 && i < n->n_nodes; i++)
		if (n->leader_nodes[n->nodes[i].node].flaps.count >= limit)
			return true;
	return n->rules.is_defined;
}

const struct placement_policy_spec *node_policy(const struct node *n)
{
	return n->rules.policy;
}

const struct node_profile_spec *node_profile(const struct node *n, node_id_t node)
{
	return n->rules.profiles[node];
}

node_set_t node_zone(const struct node *n, node_id_t node)
{
	return node_set_of(node) | n->rules.zones[node];
}

/* ---- selectors ---- */

static bool allows(const char (*names)[NAME_BYTES_MAX], size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(names[i], name) == 0)
			return true;
	return n == 0;
}

static bool has_labels(const struct node_profile_spec *node, const struct named_text *wanted, size_t n)
{
	size_t found = 0;

	for (size_t i = 0; i < n && found == i; i++)
		for (size_t k = 0; k < node->n_labels && found == i; k++)
			found += strcmp(node->labels[k].name, wanted[i].name) == 0 &&
				 strcmp(node->labels[k].text, wanted[i].text) == 0;
	return found == n;
}

static struct scheduler_group group_of(const struct vm_group *g)
{
	return (struct scheduler_group){.is_hard = g->group[0] && strcmp(g->mode, "soft") != 0,
					.by_zone = strcmp(g->scope, "zone") == 0};
}

/* A node whose level is unknown gets no VM either, because it has not reported that it can run any. */
static void exclude_by_cpu(const struct node_rules *r, struct vm_rules *vm)
{
	vm->own.excluded &= ~vm->own.lack_cpu;
	vm->own.lack_cpu = 0;
	for (node_id_t node = 1; vm->cpu_level && node <= NODES_MAX; node++)
		if (r->cpu_levels[node] && r->cpu_levels[node] < vm->cpu_level)
			vm->own.lack_cpu |= node_set_of(node) & ~vm->own.excluded;
	vm->own.excluded |= vm->own.lack_cpu;
}

static void add_order(const char (*names)[NAME_BYTES_MAX], size_t n, enum scheduler_condition condition,
		      struct vm_rules *vm)
{
	for (size_t i = 0; i < n; i++) {
		memcpy(vm->after[vm->own.n_after], names[i], NAME_BYTES_MAX);
		vm->own.conditions[vm->own.n_after++] = (uint8_t)condition;
	}
}

void node_resolve_rules(const struct node *n, const struct vm_placement *placement, const char *cpu,
			struct vm_rules *ret)
{
	const struct vm_placement *p = placement;

	ret->own = (struct scheduler_rules){.affinity = group_of(&p->affinity),
					    .anti_affinity = group_of(&p->anti_affinity),
					    .is_preemptible = p->preemptible,
					    .spreads_replicas = p->spread_replicas || n->rules.policy->spread_replicas,
					    .after_delay = p->after_delay,
					    .after_timeout = p->after_timeout};
	memcpy(ret->affinity, p->affinity.group, sizeof ret->affinity);
	memcpy(ret->anti_affinity, p->anti_affinity.group, sizeof ret->anti_affinity);
	add_order(p->after, p->n_after, AFTER_STARTED, ret);
	add_order(p->after_healthy, p->n_after_healthy, AFTER_HEALTHY, ret);
	add_order(p->after_completed, p->n_after_completed, AFTER_COMPLETED, ret);
	for (size_t i = 0; i < n->n_nodes; i++) {
		const struct node_profile_spec *node = n->rules.profiles[n->nodes[i].node];

		if (!allows(p->nodes, p->n_nodes, node->name) || !allows(p->zones, p->n_zones, node->zone) ||
		    !has_labels(node, p->node_labels, p->n_node_labels))
			ret->own.excluded |= node_set_of(n->nodes[i].node);
		if (!has_labels(node, p->prefer_labels, p->n_prefer_labels))
			ret->own.avoided |= node_set_of(n->nodes[i].node);
	}
	ret->cpu_level = vm_cpu_level(cpu);
	exclude_by_cpu(&n->rules, ret);
}

/* ---- reading ---- */

static void resolve_stored(const struct node *n, const struct msgpack_object *spec, struct vm_rules *ret)
{
	struct vm_placement placement;
	char cpu[NAME_BYTES_MAX] = "", repair[NAME_BYTES_MAX];

	placement_read(spec, &placement);
	(void)unpack_str(unpack_key(spec, "cpu"), cpu, sizeof cpu);
	node_resolve_rules(n, &placement, cpu, ret);
	ret->takeover_wait = placement_read_takeover_wait(spec);
	if (unpack_str(unpack_key(unpack_key(spec, "container"), "repair"), repair, sizeof repair) &&
	    strcmp(repair, "no") != 0)
		ret->own.n_after = 0; /* no program runs, so it needs nothing */
}

/* For a VM, @ret is its struct vm_rules. A missing object yields the defaults. */
static void read_spec(const struct node *n, const struct kind *k, const char *name, void *ret)
{
	struct buf packed = {0};
	struct unpack u = {0};
	bool is_stored = store_resource_part(n->config.store, k->name, name, RESOURCE_SPEC, &packed) &&
			 store_unpack(&u, &packed);

	if (k == &vm_kind)
		resolve_stored(n, is_stored ? u.root : NULL, ret);
	else
		note_read(k, is_stored ? u.root : NULL, ret);
	unpack_free(&u);
	buf_free(&packed);
}

static void read_cluster(struct node *n, const struct node_profile_spec *supposed, size_t n_supposed)
{
	struct node_rules *r = &n->rules;
	struct store_resource row;

	r->has_policy = store_resource(n->config.store, placement_policy_kind.name, PLACEMENT_POLICY_NAME, &row);
	read_spec(n, &placement_policy_kind, PLACEMENT_POLICY_NAME, r->policy);
	forget_nodes(r);
	for (const struct store_node *node = n->nodes; node < n->nodes + n->n_nodes; node++) {
		struct node_profile_spec *profile = xcalloc(1, sizeof *profile);

		r->profiles[node->node] = profile;
		read_spec(n, &node_profile_kind, node->name, profile);
		for (size_t i = 0; i < n_supposed; i++)
			if (strcmp(supposed[i].name, node->name) == 0)
				*profile = supposed[i];
		memcpy(profile->name, node->name, sizeof profile->name);
		if (!profile->zone[0])
			memcpy(profile->zone, node->zone, sizeof profile->zone);
		for (const struct store_node *other = n->nodes; other < node && profile->zone[0]; other++)
			if (strcmp(r->profiles[other->node]->zone, profile->zone) == 0) {
				r->zones[node->node] |= node_set_of(other->node);
				r->zones[other->node] |= node_set_of(node->node);
			}
	}
}

/* The VM of a drill is preemptible: it has the priority 0, so it yields to a failover, and no verdict counts it. */
static void mark_drill(const struct node *n, struct vm_rules *vm)
{
	vm->own.is_preemptible |= store_is_drill(n->config.store, vm_kind.name, vm->name);
}

static void read_vm(const struct node *n, const char name[NAME_BYTES_MAX], struct vm_rules *ret)
{
	struct store_resource row;

	(void)store_resource(n->config.store, vm_kind.name, name, &row);
	memcpy(ret->name, name, sizeof ret->name);
	memcpy(ret->project, row.project, sizeof ret->project);
	read_spec(n, &vm_kind, name, ret);
	mark_drill(n, ret);
}

static void visit_vm_cb(void *node, const struct resource_key *key, const struct store_resource *row,
			struct message_bin spec)
{
	struct node *n = node;
	const struct store_vm *vm = node_find_vm(n, key->name);
	struct unpack u = {0};

	if (vm && (spec.n == 0 || unpack_open(&u, spec.p, spec.n) == 0)) {
		struct vm_rules *rules = &n->rules.vms[vm - n->vms];

		memcpy(rules->name, vm->spec.name, sizeof rules->name);
		memcpy(rules->project, row->project, sizeof rules->project);
		resolve_stored(n, u.root, rules);
		mark_drill(n, rules);
	}
	unpack_free(&u);
}

/* Reads only the VMs that are not among the first @n_kept of the previous list. Both lists are sorted by name. */
static void relist(struct node *n, size_t n_kept)
{
	struct node_rules *r = &n->rules;
	struct vm_rules *old = r->vms;
	size_t at = 0;

	r->losses_until = 0; /* they hold indexes */
	r->n_vms = n->n_vms;
	r->vms = xcalloc(n->n_vms + 1, sizeof *r->vms);
	r->linked = xrealloc(r->linked, (n->n_vms + 1) * sizeof *r->linked);
	if (n->n_vms > 2 * n_kept) /* one scan is cheaper */
		store_resources_since(n->config.store, vm_kind.name, 0, visit_vm_cb, n);
	for (size_t i = 0; i < n->n_vms; i++) {
		const char *name = n->vms[i].spec.name;

		while (at < n_kept && strcmp(old[at].name, name) < 0)
			at++;
		if (at < n_kept && strcmp(old[at].name, name) == 0)
			r->vms[i] = old[at];
		else if (!r->vms[i].name[0])
			read_vm(n, name, &r->vms[i]);
	}
	free(old);
}

static bool has_rule(const struct vm_rules *vm)
{
	return vm->affinity[0] || vm->anti_affinity[0] || vm->own.excluded || vm->own.avoided || vm->own.n_after ||
	       vm->own.is_preemptible || vm->own.spreads_replicas;
}

static void relink(struct node *n)
{
	struct node_rules *r = &n->rules;

	r->is_used = r->is_defined = r->has_policy;
	for (size_t i = 0; i < r->n_vms; i++)
		if (has_rule(&r->vms[i])) {
			r->is_used = true;
			r->is_defined |= !store_is_drill(n->config.store, vm_kind.name, r->vms[i].name);
		}
	if (r->is_used)
		node_rules_link(r->vms, r->n_vms, r->linked);
}

void node_rules_follow_cpu(struct node *n, node_id_t node)
{
	uint32_t level = n->leader_nodes[node].info.cpu_level;
	struct node_rules *r = &n->rules;
	bool has_changed = false;

	if (level == 0 || level == r->cpu_levels[node])
		return;
	r->cpu_levels[node] = level;
	for (struct vm_rules *vm = r->vms; r->vms && vm < r->vms + r->n_vms; vm++) {
		node_set_t before = vm->own.excluded;

		exclude_by_cpu(r, vm);
		has_changed |= vm->own.excluded != before;
	}
	if (has_changed)
		relink(n);
}

void node_rules_refresh(struct node *n, bool is_first, bool vms_are_new)
{
	struct node_rules *r = &n->rules;
	struct store_touched t;

	store_take_touched(n->config.store, STORE_RULES, &t);
	t.all |= is_first;
	if (t.all)
		read_cluster(n, NULL, 0);
	if (t.all || vms_are_new)
		relist(n, t.all ? 0 : r->n_vms);
	else if (t.n == 0)
		return;
	for (size_t i = 0; i < t.n; i++) {
		const struct store_vm *row = node_find_vm(n, t.keys[i]);

		if (row)
			read_vm(n, row->spec.name, &r->vms[row - n->vms]);
	}
	relink(n);
}

void node_view_awaited(const struct node *n, const struct store_vm *row, struct scheduler_vm *vm)
{
	vm->has_program_failed = strncmp(row->reason, REASON_PROGRAM, strlen(REASON_PROGRAM)) == 0 &&
				 strcmp(row->reason, REASON_COMPLETED) != 0;
	if (row->owner) {
		const struct peer_wait report = node_report_of(n, row->owner, row->spec.name);

		vm->is_healthy = !vm->ending && report.gen == row->gen && report.check == NODE_CHECK_PASSED;
	}
}

/* ---- predictions ---- */

static bool selects_alike(const struct node_profile_spec *a, const struct node_profile_spec *b)
{
	return strcmp(a->zone, b->zone) == 0 && a->n_labels == b->n_labels && has_labels(a, b->labels, b->n_labels);
}

struct node *node_suppose_profiles(const struct node *n, const struct node_profile_spec *profiles, size_t count)
{
	struct node *supposed = memcpy(xcalloc(1, sizeof *supposed), n, sizeof *n);

	supposed->rules = (struct node_rules){0};
	memcpy(supposed->rules.cpu_levels, n->rules.cpu_levels, sizeof n->rules.cpu_levels);
	node_rules_init(supposed);
	read_cluster(supposed, profiles, count);
	for (const struct store_node *node = n->nodes; node < n->nodes + n->n_nodes; node++)
		if (!selects_alike(node_profile(n, node->node), node_profile(supposed, node->node))) {
			relist(supposed, 0);
			return supposed;
		}
	node_supposed_free(supposed);
	return NULL;
}

void node_supposed_free(struct node *supposed)
{
	if (supposed)
		node_rules_free(supposed);
	free(supposed);
}
