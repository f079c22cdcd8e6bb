/* SPDX-License-Identifier: Apache-2.0
 * Sectors that become unreadable, and check U: a read fails only if no in-sync replica can read the block. */
#include "tests/volume_sim/vsim.h"

bool vs_disk_has_any(const struct vs_node *n, const bool flags[HOT], uint64_t offset, uint64_t length)
{
	for (uint64_t i = 0; n->sim->decays && i < length / SECTOR; i++) {
		int hot = vs_disk_hot(offset / SECTOR + i);

		if (hot >= 0 && flags[hot])
			return true;
	}
	return false;
}

bool vs_disk_can_read(const struct vs_node *n, uint64_t offset, uint64_t length)
{
	return !vs_disk_has_any(n, n->disk.unreadable, offset, length) &&
	       !vs_disk_has_any(n, n->disk.rotten, offset, length);
}

void vs_decay_event(struct vsim *s, struct vs_event *e)
{
	struct vs_node *n = &s->nodes[vs_chance(s, 700) ? s->row.primary : 1 + vs_random(s, NODES)];
	unsigned hot = (unsigned)vs_random(s, HOT);

	(void)e;
	if (s->healing)
		return;
	vs_log(s, "node %u cannot read sector %llu", n->id, (unsigned long long)vs_disk_sector(hot));
	if (!s->has_sums || vs_chance(s, 300) || !vs_sums_rot(n, hot))
		n->disk.unreadable[hot] = true;
	vs_after(s, vs_random(s, 200 * USEC_PER_MS), vs_decay_event, 0);
}

static void check_lost(struct vsim *s, const struct vs_node *n, const struct volume_finding *f)
{
	struct volume_core_status st;

	volume_core_status(n->core, &st);
	for (size_t i = 0; i < st.n_peers && st.lead.epoch == s->row.epoch; i++) {
		node_id_t x = st.peers[i].node;

		if (st.peers[i].in_sync && !volume_core_needs(n->core, x, f->offset / VOLUME_BLOCK_BYTES) &&
		    vs_disk_can_read(&s->nodes[x], f->offset, f->length))
			vs_violate(s, "U", "%u gives up the block at %llu, which %u can read", n->id,
				   (unsigned long long)f->offset, x);
	}
}

/* A lost block may become readable on the primary again. While healing it always does, so that all replicas can join.
 */
void vs_decay_found(struct vsim *s, const struct vs_node *n, const struct volume_finding *f)
{
	bool recovers = s->healing || vs_chance(s, 500);

	vs_log(s, "node %u finds block %llu unreadable at %u: verdict %d", n->id,
	       (unsigned long long)(f->offset / VOLUME_BLOCK_BYTES), f->node, (int)f->verdict);
	if (f->verdict == VOLUME_LOST)
		check_lost(s, n, f);
	for (uint64_t i = 0; f->verdict == VOLUME_LOST && i < f->length / SECTOR; i++) {
		int hot = vs_disk_hot(f->offset / SECTOR + i);

		CHECK(hot >= 0);
		s->lost[hot] = true;
		s->nodes[n->id].disk.unreadable[hot] &= !recovers;
		s->nodes[n->id].disk.rotten[hot] &= !recovers;
	}
}

bool vs_decay_excuses(const struct vsim *s, const struct vs_op *op)
{
	for (unsigned i = 0; op->r.kind == VOLUME_READ && i < op->n; i++)
		if (s->lost[op->first + i])
			return true;
	return false;
}
