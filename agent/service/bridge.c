/* SPDX-License-Identifier: Apache-2.0
 * The life cycle of the bridge, and its messages. */
#include "agent/service/internal.h"

#include <stdlib.h>
#include <string.h>

#define CLAIM_LASTS  (600 * USEC_PER_MS)
#define YIELD_PERIOD USEC_PER_SEC
#define YIELD_MAX    (800 * USEC_PER_MS) /* of each period */

struct bridge *bridge_new(const struct bridge_config *config)
{
	struct bridge *b = xcalloc(1, sizeof *b);

	b->config = *config;
	b->core.needs_image = true;
	b->takes = 1;
	bridge_open_copy(b);
	return b;
}

static void free_messages(struct bridge_message *list)
{
	for (struct bridge_message *m; (m = list); free(m))
		list = m->next;
}

static void free_batch(struct batch *batch)
{
	if (!batch)
		return;
	free(batch->image);
	buf_free(&batch->entries);
	buf_free(&batch->node);
	buf_free(&batch->status);
	free_messages(batch->messages);
	free(batch);
}

struct bridge *bridge_free(struct bridge *b)
{
	if (!b)
		return NULL;
	free_batch(b->core.open);
	free_batch(b->ready);
	free_batch(b->spare);
	free_messages(b->to_core);
	free_messages(b->core.inbox);
	buf_free(&b->core.reads);
	for (struct bridge_proposal *p; (p = b->service.proposals); free(p))
		b->service.proposals = p->next;
	(void)node_free(b->service.copy.node);
	(void)store_close(b->service.copy.store);
	free(b->service.copy.consensus);
	free(b);
	return NULL;
}

void bridge_recycle(struct bridge *b, struct batch *batch)
{
	free(batch->image);
	buf_free(&batch->entries);
	*batch = (struct batch){.node = batch->node, .status = batch->status};
	free_batch(atomic_exchange(&b->spare, batch));
}

struct bridge_message *bridge_message_new(bridge_handler handler, void *recipient, const void *head, size_t head_bytes,
					  struct message_bin body)
{
	struct bridge_message *m = xrealloc(NULL, sizeof *m + head_bytes + body.n);
	uint8_t *copy = (uint8_t *)m->head + head_bytes;

	*m = (struct bridge_message){.handler = handler, .recipient = recipient, .body = {copy, body.n}};
	if (head_bytes > 0)
		memcpy(m->head, head, head_bytes);
	if (body.n > 0)
		memcpy(copy, body.p, body.n);
	return m;
}

struct bridge_message *bridge_messages_reverse(struct bridge_message *list)
{
	struct bridge_message *reversed = NULL;

	for (struct bridge_message *m; (m = list); reversed = m) {
		list = m->next;
		m->next = reversed;
	}
	return reversed;
}

void bridge_messages_handle(struct bridge_message **list)
{
	struct bridge_message *m = *list;

	*list = m->next;
	m->handler(m->recipient, m->head, m->body);
	free(m);
}

void bridge_post(struct bridge *b, enum bridge_side to, bridge_handler handler, const void *head, size_t head_bytes,
		 struct message_bin body)
{
	struct bridge_message *m = bridge_message_new(handler, b->config.recipients[to], head, head_bytes, body);

	if (to == BRIDGE_CORE)
		bridge_send_to_core(b, m);
	else
		bridge_send_to_service(b, m);
}

void bridge_claim_log(struct bridge *b, enum bridge_side side, bool claims)
{
	b->claimed_until[side] = claims ? b->config.now(b->config.ctx) + CLAIM_LASTS : 0;
}

bool bridge_must_yield(const struct bridge *b, enum bridge_side side)
{
	usec_t now = b->config.now(b->config.ctx);

	return now < b->claimed_until[!side] && now % YIELD_PERIOD < YIELD_MAX;
}
