/* SPDX-License-Identifier: Apache-2.0
 * Live migrations and drains among the other faults. The leader's, the store's and the node's rules are the real ones;
 * this file stands in for migration/ and for QEMU's stream. */
#include "tests/sim/world.h"

#include <string.h>

#define TICK        (25 * USEC_PER_MS)
#define GIVE_UP     (8 * USEC_PER_SEC)
#define DRAIN_EVERY 32 /* requests */

static const struct store_vm *find_row(const struct host *h, bool is_source)
{
	size_t n;
	const struct store_vm *rows = node_vms(h->node, &n);

	for (const struct store_vm *row = rows; row < rows + n; row++)
		if ((row->migration.state == MIGRATION_COPYING && row->migration.source == h->id && is_source) ||
		    (migration_is_active(&row->migration) && row->migration.state != MIGRATION_QUEUED &&
		     row->migration.target == h->id && !is_source))
			return row;
	return NULL;
}

static void report(struct host *h, const struct store_vm *row, uint32_t phase)
{
	struct peer_migration_report r = {.id = row->migration.id, .phase = phase, .reason = "simulated"};

	memcpy(r.vm, row->spec.name, sizeof r.vm);
	node_migration_report(h->node, &r);
}

static void target_tick(struct host *h, const struct store_vm *row)
{
	struct process *p = sim_process(h, row->spec.name, row->migration.id);
	char reason[REASON_BYTES_MAX];

	if (row->migration.state == MIGRATION_SWITCHED) {
		if (p && p->cont)
			report(h, row, PEER_MIGRATION_RESUMED);
		return;
	}
	switch (node_incoming(h->node, row, reason)) {
	case NODE_INCOMING_GONE:
		report(h, row, PEER_MIGRATION_FAILED);
		break;
	case NODE_INCOMING_READY:
		if (p && p->copy == COPY_EMPTY)
			p->copy = COPY_LISTENING;
		if (p && p->copy > COPY_LISTENING)
			report(h, row, PEER_MIGRATION_READY);
		break;
	default:
		break;
	}
}

/* The stream may break after the target has loaded everything: then the source runs on. */
static void transfer(struct world *w, struct host *h, struct process *p, const struct store_migration *m)
{
	struct host *target = &w->hosts[m->target];
	struct process *copy = target->up ? sim_process(target, p->vm, m->id) : NULL;

	if (!copy || copy->copy != COPY_LISTENING || copy->stopped || !sim_executes(h, p) || !sim_chance(w, 200))
		return;
	copy->copy = COPY_LOADED;
	if (sim_chance(w, 200))
		return;
	p->cont = false;
	p->sent = m->id;
	p->sent_by = h->agent_life;
}

static void source_tick(struct world *w, struct host *h, const struct store_vm *row)
{
	struct process *p = sim_process(h, row->spec.name, row->gen);

	if (h->migration != row->migration.id) {
		h->migration = row->migration.id;
		h->migration_since = w->now;
	}
	if (p && !p->sent)
		transfer(w, h, p, &row->migration);
	if (w->now > h->migration_since + GIVE_UP)
		report(h, row, PEER_MIGRATION_FAILED);
	else if (p && p->sent == row->migration.id && p->sent_by == h->agent_life)
		report(h, row, PEER_MIGRATION_HANDED);
}

/* L30 */
static void reclaim(struct host *h, struct process *p)
{
	const struct store_vm *row = node_find_vm(h->node, p->vm);

	if (!row || row->gen != p->gen || p->stopped ||
	    (row->migration.state == MIGRATION_COPYING &&
	     (row->migration.id == p->sent || p->sent_by != h->agent_life)))
		return;
	p->sent = 0;
	p->cont = true;
}

void sim_migrations_turn(struct world *w, struct host *h)
{
	const struct store_vm *row;

	if (!w->migrates || w->now < h->next_migration_tick || !node_knows(h->node))
		return;
	h->next_migration_tick = w->now + TICK;
	for (struct process *p = h->processes; p < h->processes + SIM_PROCESSES; p++)
		if (p->exists && p->sent)
			reclaim(h, p);
	row = find_row(h, true);
	if (row)
		source_tick(w, h, row);
	row = find_row(h, false);
	if (row)
		target_tick(h, row);
}

/* A copy is outdated as soon as its guest executes anywhere else. */
void sim_migrations_check(struct world *w)
{
	for (struct host *h = &w->hosts[1]; w->migrates && h <= &w->hosts[SIM_NODES]; h++)
		for (struct process *p = h->processes; p < h->processes + SIM_PROCESSES; p++) {
			if (!sim_executes(h, p))
				continue;
			if (p->copy != COPY_NONE && p->copy != COPY_LOADED)
				sim_violate(w, "P1", "%s continues on %u with outdated memory", p->vm, h->id);
			w->migrated += p->copy == COPY_LOADED;
			p->copy = COPY_NONE;
			for (struct host *o = &w->hosts[1]; o <= &w->hosts[SIM_NODES]; o++)
				for (struct process *q = o->processes; q < o->processes + SIM_PROCESSES; q++)
					if (q->exists && (q->copy == COPY_LOADED || q->sent) && q != p &&
					    strcmp(q->vm, p->vm) == 0)
						q->copy = COPY_OUTDATED;
		}
}

static void request(struct world *w, struct host *h)
{
	struct command_head head = {.bodies = 1};
	struct command_migration_begin begin = {.target = 1 + (uint32_t)sim_random(w, SIM_NODES)};
	size_t n;
	const struct store_vm *rows = node_vms(h->node, &n),
			      *row = n ? &rows[n - 1 - sim_random(w, SIM_VMS) % n] : NULL;
	struct buf entry = {0};

	if (!row)
		return;
	memcpy(begin.vm, row->spec.name, sizeof begin.vm);
	begin.gen = row->gen;
	command_begin(&head, &entry);
	message_encode(&command_migration_begin_type, &begin, &entry);
	if (consensus_propose(h->consensus, entry.data, entry.len, sim_ignore, NULL) < 0)
		sim_log(w, "node %u cannot propose a migration", h->id);
	buf_free(&entry);
}

static void undrain_event(struct world *w, struct event *e)
{
	node_drain(w->hosts[e->node].node, false);
}

static void request_event(struct world *w, struct event *e)
{
	if (w->healing)
		return;
	for (struct host *h = &w->hosts[1]; h <= &w->hosts[SIM_NODES]; h++) {
		if (!h->agent_up || h->hung || !node_leads(h->node))
			continue;
		request(w, h);
		if (sim_random(w, DRAIN_EVERY) == 0) { /* for the transfer of the leadership */
			node_drain(h->node, true);
			sim_after(w, sim_random(w, USEC_PER_SEC), undrain_event, OWNER_AGENT, h->id);
		}
	}
	sim_after(w, sim_random(w, 500 * USEC_PER_MS), request_event, OWNER_WORLD, e->node);
}

void sim_migrations_start(struct world *w)
{
	if (w->migrates && (!w->prepares || w->seed % 3 == 0)) /* a VM that migrates is not prepared */
		sim_after(w, 3 * USEC_PER_SEC, request_event, OWNER_WORLD, 0);
}
