/* SPDX-License-Identifier: Apache-2.0
 * Guests during a live migration: nothing else touches them, and the source takes its guest back only by L30. */
#include "agent/host/guests_internal.h"

#include "agent/host/cards.h"

#include <stdlib.h>

void guests_on_migration(struct guests *g, guests_migration_cb cb, void *ctx)
{
	g->migration_cb = cb;
	g->migration_ctx = ctx;
}

bool guests_migrate(struct guests *g, const char *vm, uint64_t gen, const struct hypervisor_migration *request)
{
	if (!g->ops || !g->ops->migrate || !guests_is_running(g, vm, gen))
		return false;
	if (request->step == HYPERVISOR_DESCRIBE && guest_find(g, vm, gen)->is_pinned)
		return false;
	if (request->step == HYPERVISOR_DESCRIBE)
		guest_find(g, vm, gen)->outgoing = request->id;
	g->ops->migrate(g->hypervisor, vm, request, gen);
	return true;
}

bool guests_has_resumed(struct guests *g, const char *vm, uint64_t gen)
{
	const struct guest *guest = guest_find(g, vm, gen);

	return guest && guest->resumed;
}

bool guest_is_incoming(const struct guests *g, const struct guest *guest)
{
	const struct store_vm *row = node_find_vm(g->node, guest->vm);

	return row && row->gen < guest->gen && row->migration.id >= guest->gen;
}

void guest_migration_event(struct guests *g, const struct hypervisor_event *ev)
{
	if (g->migration_cb)
		g->migration_cb(g->migration_ctx, ev);
	free(ev->answer);
}

static bool may_reclaim(struct guests *g, const struct guest *guest)
{
	const struct store_vm *row = node_find_vm(g->node, guest->vm);

	if (!row || row->gen != guest->gen || !node_knows(g->node) || !guest_is_running(g, guest))
		return false;
	return row->migration.state != MIGRATION_COPYING ||
	       (guest->outgoing != row->migration.id && guest->outgoing != OUTGOING_UNKNOWN);
}

void guest_migration_step(struct guests *g, struct guest *guest)
{
	const struct hypervisor_migration reclaim = {.step = HYPERVISOR_RECLAIM, .fd = -1};

	if (!guest->has_cards && !guest_is_incoming(g, guest)) { /* they are brought up once they are watched */
		guest->has_cards = true;
		cards_watch(g->cards, guest->vm, guest->gen);
	}
	if (!guest->outgoing || !may_reclaim(g, guest))
		return;
	guest->outgoing = 0; /* later requests queue behind this one */
	g->ops->migrate(g->hypervisor, guest->vm, &reclaim, guest->gen);
}
