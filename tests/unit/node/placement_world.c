/* SPDX-License-Identifier: Apache-2.0
 * Parses a test cluster, and plays the part of the leader and the nodes in it. */
#include "tests/unit/node/placement_world.h"

#include "proto/resource/resource.h"

#include <stdlib.h>
#include <string.h>

#define GIB        (1ULL << 30)
#define NOW        (1000 * USEC_PER_SEC)
#define ROUNDS_MAX 50

struct word {
	const char *key, *value;
	uint32_t number;
};

static bool next_word(char **rest, struct word *ret)
{
	char *word = strtok_r(*rest, " ", rest);

	if (!word)
		return false;
	ret->key = strsep(&word, "=");
	ret->value = word ? word : "";
	ret->number = (uint32_t)strtoul(ret->value, NULL, 10);
	return true;
}

static bool is(const struct word *w, const char *key)
{
	return strcmp(w->key, key) == 0;
}

static void set(char name[NAME_BYTES_MAX], const char *value)
{
	text_fit(name, NAME_BYTES_MAX, value);
}

static void parse_node(char *text, node_id_t id, struct scheduler_node *node, struct node_profile_spec *profile)
{
	struct word w;

	*node = (struct scheduler_node){.node = id,
					.is_up = true,
					.has_engine = true,
					.memory_bytes = 5 * GIB,
					.cpus = 8,
					.disk_free = GIB,
					.unpromised = GIB};
	profile->name[0] = (char)('0' + id);
	CHECK(next_word(&text, &w));
	set(profile->zone, is(&w, "-") ? "" : w.key);
	while (next_word(&text, &w)) {
		if (is(&w, "down"))
			node->is_up = false;
		else if (is(&w, "unheard")) /* since before the last election */
			*node = (struct scheduler_node){.node = id, .host = SCHEDULER_VOTE_ONLY, .replicas = w.number};
		else if (is(&w, "drained"))
			node->is_draining = true;
		else if (is(&w, "flapping"))
			node->is_flapping = true;
		else if (is(&w, "emulated"))
			node->host = SCHEDULER_EMULATED;
		else if (is(&w, "unplugged"))
			node->doubts = node->unplugged = NETWORK_BIT(0);
		else if (is(&w, "full"))
			node->disk_free = 0;
		else if (is(&w, "label"))
			set(profile->labels[profile->n_labels++].text, w.value);
		else
			CHECK(false);
	}
	node->can_run = node->is_up && !node->is_draining;
}

static void add_replica(struct scheduler_disk *d, node_id_t node)
{
	d->replicas[d->n_replicas++] = (struct scheduler_replica){.node = node, .good = true, .in_sync = true};
}

static bool parse_state(const struct word *w, struct scheduler_vm *vm, struct scheduler_disk *disk)
{
	if (is(w, "on"))
		vm->owner = w->number;
	else if (is(w, "to"))
		vm->target = w->number;
	else if (is(w, "size"))
		vm->memory_bytes = w->number * GIB;
	else if (is(w, "priority"))
		vm->priority = w->number;
	else if (is(w, "stopped"))
		vm->run = false;
	else if (is(w, "restarting"))
		vm->out = SCHEDULER_STOPPED;
	else if (is(w, "healthy"))
		vm->is_healthy = true;
	else if (is(w, "failed"))
		vm->has_program_failed = true;
	else if (is(w, "ran"))
		vm->running_since = NOW - w->number * USEC_PER_SEC;
	else if (is(w, "waited"))
		vm->waiting_since = NOW - w->number * USEC_PER_SEC;
	else if (is(w, "new"))
		vm->first_start_since = NOW - w->number * USEC_PER_SEC;
	else if (is(w, "nic"))
		vm->networks = NETWORK_BIT(0);
	else if (is(w, "broken"))
		vm->cannot_start |= node_set_of(w->number);
	else if (is(w, "untried"))
		vm->unverified |= node_set_of(w->number);
	else if (is(w, "disk"))
		for (const char *digit = w->value; *digit; digit++)
			add_replica(disk, (node_id_t)(*digit - '0'));
	else
		return false;
	return true;
}

static void parse_rule(const struct word *w, struct vm_placement *p, struct vm_group *group)
{
	if (is(w, "nodes"))
		for (const char *digit = w->value; *digit; digit++)
			p->nodes[p->n_nodes++][0] = *digit;
	else if (is(w, "zone"))
		set(p->zones[p->n_zones++], w->value);
	else if (is(w, "label"))
		set(p->node_labels[p->n_node_labels++].text, w->value);
	else if (is(w, "prefer"))
		set(p->prefer_labels[p->n_prefer_labels++].text, w->value);
	else if (is(w, "spread"))
		p->spread_replicas = true;
	else if (is(w, "preemptible"))
		p->preemptible = true;
	else if (is(w, "after"))
		set(p->after[p->n_after++], w->value);
	else if (is(w, "well"))
		set(p->after_healthy[p->n_after_healthy++], w->value);
	else if (is(w, "done"))
		set(p->after_completed[p->n_after_completed++], w->value);
	else if (is(w, "soft"))
		text_fit(group->mode, sizeof group->mode, "soft");
	else if (is(w, "zones"))
		text_fit(group->scope, sizeof group->scope, "zone");
	else
		CHECK(false);
}

static void parse_vm(char *text, const struct node *resolver, struct world *world, size_t i)
{
	struct vm_placement p = {.after_delay = 10 * USEC_PER_SEC, .after_timeout = 60 * USEC_PER_SEC};
	struct scheduler_disk *disk = &world->disks[i];
	struct scheduler_vm *vm = &world->vms[i];
	struct vm_rules *named = &world->named[i];
	struct vm_group *group = &p.affinity;
	struct word w;

	CHECK(i < WORLD_VMS && next_word(&text, &w));
	set(named->name, w.key);
	*vm = (struct scheduler_vm){.name = named->name,
				    .run = true,
				    .memory_bytes = GIB,
				    .vcpus = 1,
				    .disks = disk,
				    .waiting_since = NOW - 5 * USEC_PER_SEC};
	while (next_word(&text, &w)) {
		if (is(&w, "with") || is(&w, "apart")) {
			group = is(&w, "with") ? &p.affinity : &p.anti_affinity;
			set(group->group, w.value);
		} else if (is(&w, "project")) {
			set(named->project, w.value);
		} else if (!parse_state(&w, vm, disk)) {
			parse_rule(&w, &p, group);
		}
	}
	vm->n_disks = disk->n_replicas > 0;
	disk->name = named->name;
	disk->size = 1;
	disk->wanted = (uint32_t)disk->n_replicas;
	disk->primary = vm->owner ? vm->owner : disk->replicas[0].node;
	node_resolve_rules(resolver, &p, "host", named);
}

void world_parse(const char *nodes, const char *vms, struct world *ret)
{
	struct node *resolver = xcalloc(1, sizeof *resolver);
	struct node_profile_spec **profiles = resolver->rules.profiles + 1;
	char *node_text = xstrdup(nodes), *vm_text = xstrdup(vms);
	struct scheduler_rules linked[WORLD_VMS];
	struct store_node rows[WORLD_NODES];
	size_t n = 0;

	*ret = (struct world){.view = {.now = NOW, .guests_max = SLOTS_MAX, .nodes = ret->nodes, .vms = ret->vms}};
	node_rules_init(resolver);
	for (char *rest = node_text; rest; n++) {
		CHECK(n < WORLD_NODES);
		rows[n].node = (node_id_t)n + 1;
		profiles[n] = xcalloc(1, sizeof **profiles);
		parse_node(strsep(&rest, ","), rows[n].node, &ret->nodes[n], profiles[n]);
	}
	resolver->nodes = rows;
	resolver->n_nodes = ret->view.n_nodes = n;
	for (char *rest = vm_text; rest;)
		parse_vm(strsep(&rest, ","), resolver, ret, ret->view.n_vms++);
	node_rules_link(ret->named, ret->view.n_vms, linked);
	for (size_t i = 0; i < ret->view.n_vms; i++)
		ret->vms[i].rules = linked[i];
	for (size_t i = 0; i < n; i++) {
		for (size_t k = 0; k < n; k++)
			if (profiles[i]->zone[0] && strcmp(profiles[i]->zone, profiles[k]->zone) == 0)
				ret->nodes[i].zone |= node_set_of(rows[k].node);
		if (!ret->nodes[i].is_up)
			world_fail(ret, rows[i].node);
	}
	node_rules_free(resolver);
	free(resolver);
	free(node_text);
	free(vm_text);
}

void world_fail(struct world *w, node_id_t node)
{
	w->nodes[node - 1].is_up = w->nodes[node - 1].can_run = false;
	for (size_t i = 0; i < w->view.n_vms; i++)
		if (w->vms[i].owner == node && w->vms[i].out == SCHEDULER_IN)
			w->vms[i].out = SCHEDULER_LAPSED;
}

void world_apply(struct world *w, const struct scheduler_move *move)
{
	struct scheduler_vm *vm = &w->vms[move->vm];

	vm->busy = false;
	vm->bound_for = 0;
	vm->out = move->is_preemption ? SCHEDULER_STOPPED : SCHEDULER_IN;
	if (!move->is_preemption)
		vm->owner = move->to;
	if (move->to)
		w->disks[move->vm].primary = move->to;
}

void world_settle(struct world *w)
{
	struct scheduler_move moves[MOVES_PER_STEP];

	for (size_t round = 0, n = 1; n > 0; round++) {
		CHECK(round < ROUNDS_MAX);
		n = scheduler_plan(&w->view, moves, MOVES_PER_STEP);
		for (size_t i = 0; i < n; i++)
			world_apply(w, &moves[i]);
	}
}

static bool change_replicas(const struct world *w, struct scheduler_disk *d)
{
	node_id_t node;
	enum scheduler_replicas what = scheduler_replicas(&w->view, d, &node);

	if (what == SCHEDULER_ADD)
		add_replica(d, node);
	for (size_t i = 0; what == SCHEDULER_DROP && i < d->n_replicas; i++)
		if (d->replicas[i].node == node)
			d->replicas[i] = d->replicas[--d->n_replicas];
	return what != SCHEDULER_KEEP;
}

void world_settle_replicas(struct world *w)
{
	for (size_t round = 0, changes = 1; changes > 0; round++) {
		CHECK(round < ROUNDS_MAX);
		changes = 0;
		for (size_t i = 0; i < w->view.n_nodes; i++)
			w->nodes[i].replicas = 0;
		for (struct scheduler_disk *d = w->disks; d < w->disks + w->view.n_vms; d++) {
			memset(d->nodes, 0, sizeof d->nodes);
			for (size_t i = 0; i < d->n_replicas; i++)
				w->nodes[d->replicas[i].node - 1].replicas++;
		}
		scheduler_follow_rules(&w->view, w->disks);
		for (size_t i = 0; i < w->view.n_vms; i++)
			changes += change_replicas(w, &w->disks[i]);
	}
}

node_id_t world_node_of(const struct world *w, size_t vm)
{
	return w->vms[vm].out == SCHEDULER_IN ? w->vms[vm].owner : 0;
}
