/* SPDX-License-Identifier: Apache-2.0
 * When a replica that the scheduler finds superfluous may go. It can have the only intact copy of a sector, so the
 * others are read first (V47). */
#include "agent/node/node_internal.h"

#include <string.h>

#define EVIDENCE_FOR (600 * USEC_PER_SEC)
#define ASK_AGAIN    (3 * USEC_PER_SEC)

static void request_scrub(struct node *n, const struct store_volume *v)
{
	struct engine_verify request = {0};
	struct buf frame = {0};

	memcpy(request.id, v->id, sizeof request.id);
	message_encode(&peer_volume_verify_type, &request, &frame);
	n->env.send(n->env.ctx, v->primary, frame.data, frame.len);
	buf_free(&frame);
}

/* The scheduler goes by the damage in the store. */
static bool is_recorded(const struct store_volume *v, const struct engine_status *s)
{
	struct store_findings merged = v->findings;

	(void)store_findings_merge(&merged, &s->findings);
	return memcmp(&merged.damage, &v->findings.damage, sizeof merged.damage) == 0;
}

/* Each node gets one request at a time, because these scrubs run at full speed. */
static bool is_scrubbed(struct node *n, const struct store_volume *v, struct leader_volume *m, usec_t now)
{
	usec_t *ask_at = &n->leader_nodes[v->primary].scrub_at;
	struct engine_status s = {0};

	if (!node_told_find(n, v->primary, v->id, &s))
		return false;
	if (!s.has_checksums)
		return true;
	if (m->scrub.primary != v->primary || s.scrub_passes < m->scrub.passes) {
		m->scrub.primary = v->primary;
		m->scrub.passes = s.scrub_passes;
	}
	if (s.scrub_passes > m->scrub.passes)
		return is_recorded(v, &s);
	if (s.scrubbing) {
		*ask_at = now + ASK_AGAIN;
	} else if (s.leads && now >= *ask_at) {
		*ask_at = now + ASK_AGAIN;
		request_scrub(n, v);
	}
	return false;
}

bool node_drop_is_verified(struct node *n, const struct store_volume *v, struct leader_volume *m, usec_t now)
{
	node_set_t never_synced = 0, in_sync = 0;
	size_t members = 0;

	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++) {
		members += !r->leaving && !store_replica_is_kept(r);
		never_synced |= r->incarnation ? 0 : node_set_of(r->node);
		in_sync |= r->in_sync ? node_set_of(r->node) : 0;
	}
	if (in_sync & m->scrub.new_nodes) /* it has just received every block, verified */
		m->scrub.valid_until = now + EVIDENCE_FOR;
	m->scrub.new_nodes = never_synced;
	if (members <= v->replicas)
		m->scrub.valid_until = 0;
	if (m->drop && (in_sync & node_set_of(m->drop)))
		return now < m->scrub.valid_until || is_scrubbed(n, v, m, now);
	m->scrub.primary = 0;
	return true;
}

uint32_t node_add_drop(const struct store_volume *v, node_id_t node, struct buf *bodies)
{
	struct command_volume_change out = {.from = v->primary, .epoch = v->epoch, .node = node};
	struct command_volume_member leave = {.node = node, .reason = "enough other replicas exist"};
	bool in_sync = store_volume_on(v, node)->in_sync;

	memcpy(out.id, v->id, sizeof out.id);
	memcpy(leave.id, v->id, sizeof leave.id);
	if (in_sync)
		message_encode(&command_volume_change_type, &out, bodies);
	message_encode(&command_volume_member_type, &leave, bodies);
	return 1 + in_sync;
}
