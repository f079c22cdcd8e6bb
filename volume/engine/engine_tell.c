/* SPDX-License-Identifier: Apache-2.0
 * The engine in cluster mode, what kedged is told: what is open, who leads and serves, which links stand; at once where
 * a failover waits for it, else once a second. And who may use a volume here (L23). */
#include "volume/engine/engine_agent.h"
#include "volume/views/fetch.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define OPENED_EVERY (USEC_PER_SEC)
#define STATUS_EVERY (USEC_PER_SEC)

void tell(struct engine *g, const struct message_type *type, const void *msg)
{
	struct agent_store *a = g->agent_store;
	struct buf b = {0};

	if (!a->caller || !a->is_greeted)
		return;
	message_encode(type, msg, &b);
	CHECK(b.len <= ENGINE_BYTES_MAX);
	caller_send(a->caller, b.data, b.len);
	buf_free(&b);
}

/* ---- who may use it ---- */

/* L23: from the shared page, which nobody has to tell. The name is constant while the generation is. */
static bool is_exported(const struct guard_page *page, const struct vol *v, usec_t now)
{
	for (size_t i = 0; page && v->agent.gen && i < EXPORTS_MAX; i++) {
		const struct export_slot *s = &page->exports[i];
		bool is_it, is_valid;

		if (atomic_load(&s->gen) != v->agent.gen)
			continue;
		is_it = strncmp(s->volume, v->name, sizeof s->volume) == 0;
		is_valid = now < atomic_load(&s->valid_until);
		if (is_it && is_valid && atomic_load(&s->gen) == v->agent.gen)
			return true;
	}
	return false;
}

bool agent_allows(const struct vol *v)
{
	switch (v->agent.serve) {
	case ENGINE_SERVE_VM:
		return true;
	case ENGINE_SERVE_EXPORT:
		return v->seal.is_stored /* V35 */ && is_exported(v->g->agent_store->page, v, clock_boottime());
	default:
		return false;
	}
}

/* ---- status ---- */

static void add_peer(const struct vol *v, const struct volume_peer_status *p, usec_t now, struct buf *ret)
{
	const struct engine_peer msg = {.node = p->node,
					.connected = p->connected,
					.known = p->known,
					.awaited_us = v->traffic.awaited_us[p->node],
					.slow_rate = links_pace(v->g->links, p->node)->current,
					.usual_rate = links_pace(v->g->links, p->node)->usual,
					.need = p->need_blocks * VOLUME_BLOCK_BYTES,
					.need_total = p->need_total * VOLUME_BLOCK_BYTES,
					.busy_us = p->need_blocks && now > p->since ? now - p->since : 0};

	message_encode(&engine_peer_type, &msg, ret);
}

/* What the data takes up. Of a copy that is what has come so far: what was written holds blocks, zeroes do not. */
static void add_part(const struct vol *v, const struct volume_core_status *core, struct engine_status *ret)
{
	struct stat st;

	ret->partial = !ret->leads && core->active.epoch == 0; /* V21: it never was equal to a primary */
	if (fstat(volume_replica_data(v->replica), &st) == 0)
		ret->has = (uint64_t)st.st_blocks * 512;
	ret->shared = v->shadows.shared < ret->has ? v->shadows.shared : ret->has;
}

/* V57. The leader shows only the problem of the primary in its own row, so an outdated row raises no alert. */
static void add_rollback(const struct vol *v, const struct volume_core_status *core, struct engine_status *ret)
{
	uint32_t epoch = core->seen > core->promised.epoch ? core->seen : core->promised.epoch;
	const struct volume_member *me = vol_member(v);

	if (!ret->problem[0] && v->row.primary == v->g->node && me && me->incarnation == v->incarnation &&
	    epoch > v->row.epoch)
		(void)snprintf(ret->problem, sizeof ret->problem,
			       "the cluster state is older than the replicas (epoch %u of %u); if that does not rise, "
			       "reboot all nodes that have one",
			       v->row.epoch, epoch);
}

/* V21: it has obeyed a primary since it last equalled one. It cannot know how much it lacks. */
static bool is_catching_up(const struct volume_core_status *core)
{
	return core->role != VOLUME_LEADING && core->active.epoch < core->promised.epoch;
}

static struct engine_active active_of(const struct vol *v, const struct volume_core_status *core)
{
	uint64_t bytes = core->intents * VOLUME_EXTENT_BYTES;

	return (struct engine_active){.bytes = bytes < vol_size(v) ? bytes : vol_size(v),
				      .size = (uint64_t)core->active_size * VOLUME_EXTENT_BYTES,
				      .limit = (uint64_t)core->active_limit * VOLUME_EXTENT_BYTES,
				      .is_limited = core->is_limited};
}

static void add_core(const struct vol *v, usec_t now, struct engine_status *ret, struct buf *peers)
{
	struct volume_core_status st;

	volume_core_status(v->core, &st);
	ret->incarnation = v->incarnation;
	add_part(v, &st, ret);
	add_rollback(v, &st, ret);
	ret->epoch = ret->leads ? st.lead.epoch : 0;
	ret->need = is_catching_up(&st) ? vol_size(v) : st.need_blocks * VOLUME_BLOCK_BYTES;
	ret->has_checksums = v->checksums.sums != NULL;
	ret->unchecked = checksums_missing(v);
	ret->waiting = st.waiting;
	ret->fetch = fetch_status(v, now);
	if (ret->leads)
		ret->active = active_of(v, &st);
	if (ret->leads && !ret->problem[0] && v->health.full_at && now < v->health.full_at + 2 * STATUS_EVERY)
		text_fit(ret->problem, sizeof ret->problem, "a write is waiting for disk space; free some on its node");
	if (!ret->problem[0] && fetch_is_stalled(v, now))
		text_fit(ret->problem, sizeof ret->problem,
			 "a request is waiting for the backup target of its restore (kedge job ls)");
	ret->scrubbing = st.scrub.on;
	ret->scrub_at = st.scrub.block * VOLUME_BLOCK_BYTES;
	ret->scrub_bad = st.scrub.wrong + st.scrub.undecided + st.scrub.lost;
	ret->scrub_passes = st.scrub.passes;
	ret->findings = (struct engine_findings){.damage = {st.damage.undecided, st.damage.unreadable, st.damage.nodes},
						 .is_complete = st.damage.is_complete,
						 .counter = v->scrub.counter,
						 .repaired = v->scrub.repaired,
						 .repaired_node = v->scrub.repaired_node};
	for (size_t i = 0; ret->leads && i < st.n_peers; i++)
		add_peer(v, &st.peers[i], now, peers);
}

static bool leads(const struct vol *v)
{
	return v->step == VOL_OPEN && volume_core_role(v->core) == VOLUME_LEADING;
}

static bool has_moved(const struct vol *v)
{
	return v->agent.leads != leads(v) || v->agent.serves != vol_serves(v) ||
	       (v->traffic.totals.stalled_at && !traffic_stalled_at(&v->traffic, clock_boottime())) ||
	       (v->step == VOL_OPEN && v->agent.size != vol_size(v)) || strcmp(v->agent.problem, v->problem) != 0;
}

static void tell_status(struct vol *v, usec_t now)
{
	struct engine_status msg = {.leads = leads(v),
				    .serves = vol_serves(v),
				    .size = vol_size(v),
				    .broken = v->fails >= VOL_FAILS,
				    .seal = v->seal.name,
				    .seal_state = v->seal.state,
				    .copy_epoch = v->seal.copy.epoch,
				    .copy_wall = v->seal.copy.wall,
				    .standby = v->agent.standby};
	struct buf peers = {0};

	volume_id_text(v->id, msg.id);
	memcpy(msg.problem, v->problem, sizeof msg.problem);
	if (v->step == VOL_OPEN)
		add_core(v, now, &msg, &peers);
	if (v->g->nbd)
		msg.clients = nbd_server_clients(v->g->nbd, v);
	if (!msg.leads)
		v->traffic = (struct traffic){0};
	traffic_count_stalls(&v->traffic, now);
	msg.traffic = v->traffic.totals;
	msg.traffic.is_timed = true;
	msg.traffic.awaited_us = v->traffic.awaited_us[v->g->node];
	msg.errors = v->health.errors;
	if (v->step == VOL_OPEN)
		v->place.has = msg.has;
	memcpy(msg.pool, (v->place.newer ? v->place.newer : v->place.pool)->name, sizeof msg.pool);
	msg.moved = move_bytes(v, NULL);
	memcpy(msg.move_problem, v->place.move_problem, sizeof msg.move_problem);
	msg.fastest_sync_us = v->health.fastest_sync;
	msg.slow_flush_us = v->place.pool->disk.pace.verdict.current;
	msg.usual_flush_us = v->place.pool->disk.pace.verdict.usual;
	v->health.errors = 0;
	v->health.fastest_sync = 0;
	msg.peers = (struct message_bin){peers.data, peers.len};
	v->agent.leads = msg.leads;
	v->agent.serves = msg.serves;
	v->agent.size = msg.size;
	memcpy(v->agent.problem, v->problem, sizeof v->problem);
	v->agent.next_status = now + STATUS_EVERY;
	tell(v->g, &engine_status_type, &msg);
	buf_free(&peers);
}

static void tell_opened(struct vol *v, usec_t now)
{
	struct engine_opened msg = {
		.incarnation = v->incarnation, .size = v->room, .found = v->found, .is_forgotten = v->is_forgotten};

	volume_id_text(v->id, msg.id);
	volume_id_text(v->replica_id, msg.replica);
	memcpy(msg.pool, v->place.pool->name, sizeof msg.pool);
	v->agent.next_opened = now + OPENED_EVERY;
	tell(v->g, &engine_opened_type, &msg);
}

void tell_due(struct vol *v, usec_t now)
{
	const struct agent_store *a = v->g->agent_store;
	bool is_slow;

	if (!a->is_greeted || v->agent.dropping)
		return;
	is_slow = caller_is_slow(a->caller); /* then what is new only */
	if (v->step == VOL_OPEN && !v->is_reported && now >= v->agent.next_opened && !is_slow)
		tell_opened(v, now);
	if (a->is_greeted && (has_moved(v) || ((v->step == VOL_OPEN || v->step == VOL_FAILED) &&
					       now >= v->agent.next_status && !is_slow)))
		tell_status(v, now);
}

void agent_moved(struct vol *v)
{
	if (v->g->agent_store->is_greeted && !v->agent.dropping && has_moved(v))
		tell_status(v, clock_boottime());
}

void tell_about(struct engine *g, bool leaving)
{
	struct engine_about msg = {.leaving = leaving, .has_views = true, .has_encryption = true, .has_fetch = true};

	(void)snprintf(msg.version, sizeof msg.version, "%s", version_own());
	tell(g, &engine_about_type, &msg);
}

static void tell_door(struct engine *g)
{
	const struct engine_door msg = {.pid = (uint64_t)getpid()};
	struct caller *caller = g->agent_store->caller;
	struct buf b = {0};

	if (!caller || !g->nbd) /* kedged may be gone again */
		return;
	message_encode(&engine_door_type, &msg, &b);
	if (caller_send_fd(caller, b.data, b.len, nbd_server_door(g->nbd)) < 0)
		log_debug("cannot pass the NBD socket to kedged; reconnecting guests may wait for a second");
	buf_free(&b);
}

void tell_all(struct engine *g, usec_t now)
{
	bool worn;

	tell_about(g, false);
	tell_door(g);
	pools_tell(g);
	for (node_id_t n = 1; n <= NODES_MAX; n++)
		if (links_has(g->links, n, &worn))
			agent_linked(g, n, true, worn);
	for (struct vol *v = g->vols; v; v = v->next) {
		if (v->agent.dropping || (v->step != VOL_OPEN && v->step != VOL_FAILED))
			continue;
		if (v->step == VOL_OPEN)
			tell_opened(v, now);
		tell_status(v, now);
	}
}

/* ---- the rest ---- */

void agent_linked(struct engine *g, node_id_t node, bool up, bool worn)
{
	const struct engine_link_state msg = {.node = node, .up = up, .worn = worn};

	tell(g, &engine_link_state_type, &msg);
}

void agent_found(struct vol *v, const struct volume_finding *f)
{
	struct engine_finding msg = {.verdict = f->verdict,
				     .node = f->node,
				     .unreadable = f->unreadable,
				     .offset = f->offset,
				     .length = f->length};

	volume_id_text(v->id, msg.id);
	tell(v->g, &engine_finding_type, &msg);
}
