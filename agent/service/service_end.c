/* SPDX-License-Identifier: Apache-2.0
 * The service's end of the bridge: it keeps the copy of the store and of the node, and sends proposals. */
#include "agent/service/internal.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SETTLED_AGE_MAX (250 * USEC_PER_MS) /* below the election timeout */
#define CHECK_EVERY     (60 * USEC_PER_SEC)
#define RETRY_AFTER_US  200

void bridge_send_to_core(struct bridge *b, struct bridge_message *m)
{
	struct bridge_message *newest = b->to_core;

	do
		m->next = newest;
	while (!atomic_compare_exchange_weak(&b->to_core, &newest, m));
	b->config.wake(b->config.ctx, BRIDGE_CORE);
}

/* ---- proposals ---- */

static int propose_cb(void *ctx, struct message_bin entry, bool is_derived, consensus_done done, void *done_ctx)
{
	struct bridge *b = ctx;
	struct bridge_proposal *p;

	if (!b->service.proxy.view.is_leader)
		return PROTO_E_NO_LEADER;
	p = xcalloc(1, sizeof *p);
	*p = (struct bridge_proposal){.next = b->service.proposals,
				      .previous = &b->service.proposals,
				      .bridge = b,
				      .term = b->service.proxy.view.term,
				      .changes = b->service.changes,
				      .absences = node_absences(b->service.copy.node),
				      .is_derived = is_derived,
				      .done = done,
				      .ctx = done_ctx};
	if (p->next)
		p->next->previous = &p->next;
	b->service.proposals = p;
	b->service.proxy.is_idle = false;
	bridge_send_to_core(b, bridge_message_new(bridge_propose_cb, b, &(void *){p}, sizeof(void *), entry));
	return 0;
}

void bridge_outcome_cb(void *, const void *head, struct message_bin)
{
	const struct bridge_outcome *outcome = head;
	struct bridge_proposal *p = outcome->proposal;

	*p->previous = p->next;
	if (p->next)
		p->next->previous = p->previous;
	p->done(p->ctx, outcome->status, &outcome->result);
	free(p);
}

/* The core may still refer to the proposals, so they are freed with the bridge. */
void bridge_close(struct bridge *b)
{
	b->service.is_closed = true;
	b->service.proxy.view = (struct consensus_view){0};
	for (const struct bridge_proposal *p = b->service.proposals; p; p = p->next)
		p->done(p->ctx, PROTO_E_UNKNOWN_OUTCOME, &(struct store_result){0});
}

/* ---- the copy (T1) ---- */

void bridge_open_copy(struct bridge *b)
{
	struct bridge_state *copy = &b->service.copy;

	b->service.proxy = (struct consensus_proxy){.propose = propose_cb, .ctx = b};
	CHECK(store_open(":memory:", &copy->store, &(struct err){0}) == 0);
	copy->consensus = consensus_new_proxy(&b->service.proxy);
	copy->node = node_mirror_new(b->config.core.node, copy->store, copy->consensus, &b->service.reads);
}

const struct bridge_state *bridge_copy(const struct bridge *b)
{
	return &b->service.copy;
}

static void update_store(struct store *store, const struct batch *batch)
{
	struct batch_entry entry;

	if (batch->image)
		CHECK(store_restore(store, batch->image, batch->image_bytes) == 0);
	for (size_t at = 0; at < batch->entries.len; at += sizeof entry + entry.bytes) {
		memcpy(&entry, batch->entries.data + at, sizeof entry);
		store_replay(store, &entry.verdict, batch->entries.data + at + sizeof entry, entry.bytes);
	}
	store_commit_paced(store, batch->at);
}

/* Nodes compare the hash of the core's store, which vouches for the copy only if that is compared too. */
static void adopt_hash(struct bridge *b, const struct batch *batch)
{
	struct store *store = b->service.copy.store;

	if (batch->at >= b->service.next_check) {
		b->service.next_check = batch->at + CHECK_EVERY;
		store_know_hash(store, 0, 0);
		if (store_hash(store) != batch->hash) {
			log_warning("the copy of the state in memory differs from state.db; reloading it");
			b->wants_image = true;
		}
	}
	store_know_hash(store, store_applied(store), batch->hash);
}

static void adopt(struct bridge *b, struct batch *batch)
{
	struct bridge_message *messages = bridge_messages_reverse(batch->messages);

	while (messages && PLANTED(mirror_early))
		bridge_messages_handle(&messages);
	update_store(b->service.copy.store, batch);
	if (batch->has_hash)
		adopt_hash(b, batch);
	b->service.proxy.view = batch->view;
	b->service.proxy.is_idle = false;
	b->service.core_is_idle = batch->is_idle;
	b->service.changes = batch->changes;
	b->service.at = batch->at;
	b->service.reads.confirmed = batch->reads_confirmed;
	node_mirror_load(b->service.copy.node, &batch->node);
	b->config.adopt(b->config.ctx, &batch->status);
	bridge_recycle(b, batch);
	while (messages)
		bridge_messages_handle(&messages);
}

void bridge_take(struct bridge *b)
{
	struct batch *batch = atomic_exchange(&b->ready, NULL);

	CHECK(!b->service.is_closed);
	b->takes++;
	if (batch)
		adopt(b, batch);
	b->service.proxy.is_idle = b->service.core_is_idle && !b->service.proposals &&
				   b->config.now(b->config.ctx) - b->service.at < SETTLED_AGE_MAX;
}

void bridge_catch_up(struct bridge *b)
{
	uint64_t changes = b->changes;

	for (bridge_take(b); b->service.changes < changes; bridge_take(b))
		(void)usleep(RETRY_AFTER_US); /* the core is adding to the batch, or preparing an image */
}

void bridge_flush(struct bridge *b)
{
	if (atomic_exchange(&b->reads_begun, b->service.reads.begun) != b->service.reads.begun)
		b->config.wake(b->config.ctx, BRIDGE_CORE);
}
