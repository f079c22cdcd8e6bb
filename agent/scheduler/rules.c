/* SPDX-License-Identifier: Apache-2.0
 * Evaluates selectors, affinity and anti-affinity for one VM. */
#include "agent/scheduler/internal.h"

/* The soft rules, least important first. The numbers of rivals take eight bits each. */
enum {
	PENALTY_LABELS = 1,
	PENALTY_AFFINITY = 1 << 1,
	PENALTY_RIVAL = 1 << 2,
	PENALTY_ZONE_RIVAL = 1 << 10,
	PENALTY_AVOIDED = 1 << 18,
};

const struct scheduler_vm *rules_next_partner(const struct scheduler_view *view, const struct scheduler_vm *vm,
					      const struct scheduler_vm *member)
{
	const struct scheduler_vm *next = &view->vms[member->rules.affinity.next];

	return vm->rules.affinity.id && next != vm ? next : NULL;
}

/* The node to which @member draws its affinity group, or 0. A group leaves a draining node one VM at a time. */
static node_id_t anchor_of(const struct layout *l, const struct scheduler_vm *member)
{
	const struct scheduler_node *owner = l->nodes[member->owner];
	node_id_t bound_for = l->bound_for[member - l->view->vms];

	if (bound_for)
		return bound_for;
	if (!owner || !member->run || member->out != SCHEDULER_IN)
		return 0;
	return owner->is_draining || (member->busy && member->target) ? member->target : member->owner;
}

static void add_rival(const struct layout *l, const struct scheduler_group *group, node_id_t node, struct choice *c)
{
	node_set_t domain = layout_domain(l, node, group->by_zone);

	if (group->is_hard) {
		c->repelled |= domain;
		return;
	}
	c->rivals[node]++;
	for (; domain; domain &= domain - 1)
		c->zone_rivals[__builtin_ctzll(domain) + 1]++;
}

/* A member whose lease has expired still counts, because it is thawed if its node returns first. The command in flight
 * for a migrating member may be its switchover. */
static void add_rivals(const struct layout *l, const struct scheduler_vm *vm, enum purpose purpose, struct choice *c)
{
	const struct scheduler_group *group = &vm->rules.anti_affinity;
	const struct scheduler_vm *vms = l->view->vms;

	for (size_t i = group->next; group->id && &vms[i] != vm; i = vms[i].rules.anti_affinity.next) {
		if (l->bound_for[i])
			add_rival(l, group, l->bound_for[i], c);
		else if (vms[i].owner && vms[i].out != SCHEDULER_STOPPED)
			add_rival(l, group, vms[i].owner, c);
		if (vms[i].target && (purpose == FOR_MIGRATION || vms[i].busy))
			add_rival(l, group, vms[i].target, c);
	}
}

void rules_choice(const struct layout *l, const struct scheduler_vm *vm, enum purpose purpose, struct choice *ret)
{
	*ret = (struct choice){0};
	add_rivals(l, vm, purpose, ret);
	for (const struct scheduler_vm *m = vm; (m = rules_next_partner(l->view, vm, m));)
		ret->anchored |= layout_domain(l, anchor_of(l, m), vm->rules.affinity.by_zone);
}

static size_t count_domains(const struct layout *l, node_set_t nodes, bool by_zone)
{
	size_t n = 0;

	for (; nodes; n++)
		nodes &= ~layout_domain(l, (node_id_t)__builtin_ctzll(nodes) + 1, by_zone);
	return n;
}

/* The nodes, or whole zones, that are left for @member if it waits and has a selector. */
static node_set_t options_of(const struct layout *l, const struct choice *c, const struct scheduler_vm *member)
{
	node_set_t found = 0;

	if (!member->rules.excluded || !member->run || l->bound_for[member - l->view->vms] ||
	    (member->owner && member->out == SCHEDULER_IN))
		return 0;
	for (const struct scheduler_node *node = l->view->nodes; node < l->view->nodes + l->view->n_nodes; node++)
		if (node->can_run && !((member->rules.excluded | c->repelled) & node_set_of(node->node)))
			found |= layout_domain(l, node->node, member->rules.anti_affinity.by_zone);
	return found;
}

/* The options of a member are reserved if at least as many members are confined to them. */
node_set_t rules_reserved(const struct layout *l, const struct choice *c, const struct scheduler_vm *vm)
{
	const struct scheduler_group *group = &vm->rules.anti_affinity;
	const struct scheduler_vm *vms = l->view->vms;
	node_set_t options[GROUP_VMS_MAX], reserved = 0;
	size_t n = 0;

	for (size_t i = group->next; group->id && &vms[i] != vm && n < GROUP_VMS_MAX;
	     i = vms[i].rules.anti_affinity.next) {
		options[n] = options_of(l, c, &vms[i]);
		n += options[n] != 0;
	}
	for (size_t i = 0; i < n; i++) {
		size_t confined = 0;

		for (size_t k = 0; k < n; k++)
			confined += (options[k] & ~options[i]) == 0;
		if (confined >= count_domains(l, options[i], group->by_zone))
			reserved |= options[i];
	}
	return reserved;
}

static bool is_apart(const struct choice *c, node_id_t node)
{
	return c->anchored && !(c->anchored & node_set_of(node));
}

enum scheduler_obstacle rules_obstacle(const struct choice *c, const struct scheduler_vm *vm, node_id_t node)
{
	if (vm->rules.excluded & node_set_of(node))
		return vm->rules.lack_cpu & node_set_of(node) ? OBSTACLE_CPU : OBSTACLE_SELECTOR;
	if (c->repelled & node_set_of(node))
		return OBSTACLE_ANTI_AFFINITY;
	return vm->rules.affinity.is_hard && is_apart(c, node) ? OBSTACLE_AFFINITY : OBSTACLE_NONE;
}

/* L68: a failing node recovers only by running a VM, so one that an administrator starts may try it. */
static const char *avoidance(const struct scheduler_vm *vm, const struct scheduler_node *node)
{
	struct scheduler_node otherwise;

	if (vm->owner || !node->is_failing)
		return scheduler_avoids(node);
	otherwise = *node;
	otherwise.is_failing = false;
	return scheduler_avoids(&otherwise);
}

uint32_t rules_penalty(const struct choice *c, const struct scheduler_vm *vm, const struct scheduler_node *node)
{
	int zone_rivals = c->zone_rivals[node->node] + ((c->reserved & node_set_of(node->node)) != 0);

	return (uint32_t)(PENALTY_AVOIDED * (avoidance(vm, node) != NULL) + PENALTY_ZONE_RIVAL * zone_rivals +
			  PENALTY_RIVAL * c->rivals[node->node] + PENALTY_AFFINITY * is_apart(c, node->node) +
			  PENALTY_LABELS * ((vm->rules.avoided & node_set_of(node->node)) != 0));
}

/* The nodes, or whole zones, that can run @member on top of @uses. Adds it to @uses for node scope. */
static node_set_t nodes_for(const struct layout *l, const struct scheduler_vm *member, struct use *uses)
{
	bool by_zone = member->rules.affinity.by_zone;
	node_set_t found = 0;
	struct choice c;

	rules_choice(l, member, FOR_START, &c);
	c.anchored = 0;
	c.awaitable = first_start_nodes(l->view, member);
	for (size_t i = 0; i < l->view->n_nodes; i++) {
		const struct scheduler_node *node = &l->view->nodes[i];

		if (layout_obstacle(l, &c, member, node) == OBSTACLE_NONE && use_fits(l->view, node, &uses[i], member))
			found |= layout_domain(l, node->node, by_zone);
		if (!by_zone && member->owner != node->node)
			use_add(&uses[i], member);
	}
	return found;
}

node_set_t rules_group_nodes(const struct layout *l, const struct choice *c, const struct scheduler_vm *vm)
{
	node_set_t common = NODE_SET_ALL, selected = NODE_SET_ALL;
	struct use uses[NODES_MAX];

	if (!vm->rules.affinity.id || c->anchored)
		return 0;
	for (size_t i = 0; i < l->view->n_nodes; i++)
		uses[i] = l->uses[l->view->nodes[i].node];
	for (const struct scheduler_vm *m = vm; m; m = rules_next_partner(l->view, vm, m)) {
		if (m->run && common)
			common &= nodes_for(l, m, uses);
		selected &= ~m->rules.excluded;
	}
	/* A member may only be waiting for its disks, which follow the group. Its selector does not. */
	return common ? common : selected;
}

enum scheduler_obstacle rules_blame(const struct layout *l, const struct scheduler_vm *vm)
{
	enum scheduler_obstacle blamed = OBSTACLE_NONE;
	struct scheduler_vm unruled = *vm;
	struct choice c, none = {0};

	unruled.rules = (struct scheduler_rules){0};
	rules_choice(l, vm, FOR_START, &c);
	for (size_t i = 0; i < l->view->n_nodes; i++) {
		const struct scheduler_node *node = &l->view->nodes[i];
		enum scheduler_obstacle rule = rules_obstacle(&c, vm, node->node);

		if (rule > blamed && layout_obstacle(l, &none, &unruled, node) == OBSTACLE_NONE)
			blamed = rule;
	}
	return blamed;
}

const struct scheduler_vm *rules_blocker(const struct layout *l, const struct scheduler_vm *vm,
					 enum scheduler_obstacle rule)
{
	const struct scheduler_group *group = &vm->rules.anti_affinity;
	const struct scheduler_vm *vms = l->view->vms;

	for (const struct scheduler_vm *m = vm; rule == OBSTACLE_AFFINITY && (m = rules_next_partner(l->view, vm, m));)
		if (anchor_of(l, m))
			return m;
	for (size_t i = group->next; rule == OBSTACLE_ANTI_AFFINITY && &vms[i] != vm;
	     i = vms[i].rules.anti_affinity.next)
		if (vms[i].out != SCHEDULER_STOPPED &&
		    layout_domain(l, vms[i].owner, group->by_zone) & ~vm->rules.excluded)
			return &vms[i];
	return NULL;
}

static const char *drawback_of(const struct scheduler_node *node, uint32_t penalty)
{
	if (penalty >= PENALTY_AVOIDED)
		return scheduler_avoids(node);
	if (penalty >= PENALTY_RIVAL)
		return "is shared with another VM of the anti-affinity group";
	if (penalty >= PENALTY_AFFINITY)
		return scheduler_obstacle_text(OBSTACLE_AFFINITY);
	return penalty ? "lacks the VM's preferred labels" : NULL;
}

void scheduler_judge(const struct scheduler_view *view, size_t vm, struct scheduler_verdict ret[NODES_MAX])
{
	struct layout l;
	struct choice c;

	layout_init(view, &l);
	rules_choice(&l, &view->vms[vm], FOR_START, &c);
	for (size_t i = 0; i < view->n_nodes; i++) {
		ret[i].obstacle = layout_obstacle(&l, &c, &view->vms[vm], &view->nodes[i]);
		ret[i].drawback = drawback_of(&view->nodes[i], rules_penalty(&c, &view->vms[vm], &view->nodes[i]));
		if (view->nodes[i].is_failing)
			ret[i].drawback = "has failed to run a VM, so a failover tries it last";
		if (view->vms[vm].cannot_start & node_set_of(view->nodes[i].node))
			ret[i].drawback = "has failed its rehearsal, so a failover tries it last";
	}
}

void scheduler_violations(const struct scheduler_view *view, enum scheduler_obstacle ret[VMS_MAX])
{
	struct layout l;
	struct choice c;

	layout_init(view, &l);
	for (size_t i = 0; i < view->n_vms; i++) {
		const struct scheduler_vm *vm = &view->vms[i];

		ret[i] = OBSTACLE_NONE;
		if (!vm->owner || anchor_of(&l, vm) != vm->owner)
			continue;
		rules_choice(&l, vm, FOR_START, &c);
		ret[i] = rules_obstacle(&c, vm, vm->owner);
	}
}
