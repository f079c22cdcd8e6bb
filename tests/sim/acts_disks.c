/* SPDX-License-Identifier: Apache-2.0
 * What people do to the VMs' disks, in some seeds: they want fewer replicas while a node is down, and force a volume
 * whose only good replica is gone. */
#include "tests/sim/disks.h"

#include <stdio.h>
#include <string.h>

#define SILENT_FOR (4 * USEC_PER_SEC) /* then the leader knows that a node is down */

static void boot_event(struct world *w, struct event *e)
{
	sim_machine_boot(w, e->node);
}

static void power_off(struct world *w, unsigned node, usec_t how_long)
{
	sim_machine_crash(w, node);
	sim_after(w, how_long, boot_event, OWNER_WORLD, 0)->node = node;
}

static struct host *leader(struct world *w)
{
	for (unsigned n = 1; n <= NODES; n++)
		if (w->hosts[n].agent_up && !w->hosts[n].hung && node_leads(w->hosts[n].node))
			return &w->hosts[n];
	return NULL;
}

/* ---- what engines tell the leader, and what becomes of a replica that is given up ---- */

bool sim_acts_has_new_incarnation(struct world *w, unsigned node)
{
	uint64_t before = w->hosts[node].incarnations;

	w->hosts[node].incarnations = 0;
	for (unsigned i = 0; i < SIM_VMS; i++)
		w->hosts[node].incarnations ^= w->volumes[i].s.nodes[node].disk.state.incarnation;
	return w->hosts[node].incarnations != before;
}

/* In other histories all replicas are said to be open, as by a status that is old: the leader must bear that, too. */
void sim_acts_engines(struct world *w, unsigned node)
{
	struct buf all = {0};

	for (unsigned i = 0; i < SIM_VMS; i++) {
		struct engine_status s = {.incarnation = w->volumes[i].s.nodes[node].disk.state.incarnation};

		if ((w->acts || w->late || w->migrates) && !w->volumes[i].s.nodes[node].up)
			continue;
		memcpy(s.id, w->volumes[i].id, sizeof s.id);
		message_encode(&engine_status_type, &s, &all);
	}
	node_set_volumes(w->hosts[node].node, all.data, all.len);
	buf_free(&all);
}

/* Is a replica besides that of @node whole, on a node that is up, or was until @since? */
static bool is_spared(const struct world *w, const struct store_volume *row, unsigned node, usec_t since)
{
	for (size_t i = 0; i < row->n_members; i++) {
		const struct store_replica *r = &row->members[i];

		if (r->node != node && !r->leaving && store_replica_is_good(r) &&
		    (w->hosts[r->node].up || w->hosts[r->node].down_at >= since))
			return true;
	}
	return false;
}

/* P3: of all that are whole the last one that is up is never given up. Looked at as soon as it is committed. */
void sim_acts_check(struct sim_volume *v, const struct store_volume *row)
{
	struct world *w = v->w;
	unsigned leaving = 0;

	for (size_t i = 0; i < row->n_members; i++)
		leaving |= (unsigned)row->members[i].leaving << row->members[i].node;
	for (unsigned n = 1; n <= NODES; n++)
		if (leaving & ~v->leaving & 1u << n &&
		    !is_spared(w, row, n, w->now > SILENT_FOR ? w->now - SILENT_FOR : 0))
			sim_violate(w, "P3", "%s: node %u gives up its replica, and no other one that is up is whole",
				    v->name, n);
	v->leaving = leaving;
}

/* The agent keeps the files for as long as no other replica is there. */
bool sim_acts_given_up(struct sim_volume *v, unsigned node, const struct store_volume *row)
{
	struct command_volume_erased c = {.node = node};

	if (v->s.nodes[node].is_member && !is_spared(v->w, row, node, v->w->now))
		return false;
	if (v->s.nodes[node].is_member) {
		sim_log(v->w, "%snode %u gives its replica up", v->label, node);
		vs_node_crash(&v->s, node);
		v->s.nodes[node].is_member = v->s.nodes[node].power = false;
	}
	memcpy(c.id, v->id, sizeof c.id);
	sim_ask(v, node, &command_volume_erased_type, &c, 0);
	return true;
}

/* ---- fewer replicas, while a node is down ---- */

static void lower_event(struct world *w, struct event *e)
{
	struct sim_volume *v = &w->volumes[e->a];
	struct command_volume_set c = {.replicas = 1};
	struct host *h = leader(w);

	memcpy(c.name, v->name, sizeof c.name);
	if (h && !w->healing)
		sim_ask(v, h->id, &command_volume_set_type, &c, 0);
}

/* ---- FORCE, where the only good replica is on a node that is off ---- */

static void submit(struct host *h, const struct message_type *type, const void *body)
{
	struct command_head head = {.actor = "person", .bodies = 1};
	struct buf entry = {0};

	command_begin(&head, &entry);
	message_encode(type, body, &entry);
	(void)!consensus_propose(h->consensus, entry.data, entry.len, sim_ignore, NULL);
	buf_free(&entry);
}

/* As `kedge volume force` does it: only where nobody that is up has all. */
static void force_event(struct world *w, struct event *e)
{
	struct sim_volume *v = &w->volumes[e->a];
	struct host *h = leader(w);
	struct command_volume_takeover c = {.kind = VOLUME_FORCE, .reason = "forced"};
	struct command_node_fence fence = {0};
	struct store_volume row;

	if (!h || w->healing || !store_volume(h->store, v->name, &row))
		return;
	for (size_t i = 0; i < row.n_members; i++) {
		const struct store_replica *r = &row.members[i];

		if (store_replica_is_good(r) && w->hosts[r->node].up)
			return;
		if (!r->in_sync && !r->leaving && r->reported && w->hosts[r->node].up)
			c.node = r->node;
	}
	if (c.node == 0 || w->hosts[row.primary].up)
		return;
	sim_log(w, "%sforced on %u", v->label, c.node);
	(void)snprintf(fence.name, sizeof fence.name, "n%u", row.primary);
	submit(h, &command_node_fence_type, &fence);
	memcpy(c.id, v->id, sizeof c.id);
	c.epoch = row.epoch;
	submit(h, &command_volume_takeover_type, &c);
}

/* Its other replicas part from the primary, which then loses power before they are back. */
static void part_event(struct world *w, struct event *e)
{
	struct sim_volume *v = &w->volumes[e->a];
	unsigned p = v->s.row.primary;

	if (w->healing || !w->hosts[p].up)
		return;
	power_off(w, p, 9 * USEC_PER_SEC);
	sim_after(w, 5 * USEC_PER_SEC, force_event, OWNER_WORLD, 0)->a = e->a;
}

static void disk_event(struct world *w, struct event *e)
{
	unsigned vm = (unsigned)sim_random(w, SIM_VMS);
	struct sim_volume *v = &w->volumes[vm];
	unsigned p = v->s.row.primary;

	if (w->healing)
		return;
	if (sim_chance(w, 400)) {
		power_off(w, 1 + (unsigned)sim_random(w, SIM_NODES), 8 * USEC_PER_SEC);
		sim_after(w, sim_random(w, 6 * USEC_PER_SEC), lower_event, OWNER_WORLD, 0)->a = vm;
	} else if (p) {
		for (unsigned n = 1; n <= NODES; n++)
			v->s.cut_until[p][n] = v->s.cut_until[n][p] = w->now + 4 * USEC_PER_SEC;
		sim_after(w, 3 * USEC_PER_SEC, part_event, OWNER_WORLD, 0)->a = vm;
	}
	sim_after(w, 12 * USEC_PER_SEC + sim_random(w, 6 * USEC_PER_SEC), disk_event, OWNER_WORLD, e->node);
}

void sim_acts_disks_start(struct world *w)
{
	sim_after(w, 22 * USEC_PER_SEC, disk_event, OWNER_WORLD, 0);
}
