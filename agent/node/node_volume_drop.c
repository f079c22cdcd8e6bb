/* SPDX-License-Identifier: Apache-2.0
 * When a replica that the scheduler finds superfluous may go. It can have the only intact copy of a sector, so the
 * others are read first (V47). */
#include "agent/node/node_internal.h"

#include <string.h>

#define ASK_AGAIN (3 * USEC_PER_SEC)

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

static bool is_scrubbed(struct node *n, const struct store_volume *v, struct leader_volume *m, usec_t now)
{
	struct engine_status s = {0};

	if (!node_volume_status(n, v, &s))
		return false;
	if (!s.has_checksums)
		return true;
	if (m->scrub.primary != v->primary || s.scrub_passes + 2 < m->scrub.passes) {
		m->scrub.primary = v->primary;
		m->scrub.passes = s.scrub_passes + 1 + s.scrubbing; /* one that runs may have begun days ago */
	}
	if (s.scrub_passes >= m->scrub.passes)
		return is_recorded(v, &s);
	if (s.leads && !s.scrubbing && now >= m->scrub.ask_at) {
		m->scrub.ask_at = now + ASK_AGAIN;
		request_scrub(n, v);
	}
	return false;
}

/* A replica that has just joined for the first time has received every block, verified. */
bool node_drop_is_verified(struct node *n, const struct store_volume *v, struct leader_volume *m, usec_t now)
{
	bool has_surplus = v->n_members > v->replicas, was_copied = false;

	if (!has_surplus)
		memset(&m->scrub, 0, sizeof m->scrub);
	for (const struct store_replica *r = v->members; has_surplus && r < v->members + v->n_members; r++) {
		if (r->incarnation == 0)
			m->scrub.new_nodes |= node_set_of(r->node);
		was_copied |= r->in_sync && (m->scrub.new_nodes & node_set_of(r->node));
	}
	return !m->drop || !store_volume_on(v, m->drop)->in_sync || was_copied || is_scrubbed(n, v, m, now);
}
