/* SPDX-License-Identifier: Apache-2.0
 * The volumes of this node, between the applied state and the engine. */
#include "agent/host/disk_room.h"
#include "agent/host/volumes_internal.h"

#include "agent/node/links.h"
#include "agent/node/pools.h"
#include "agent/node/shutdown.h"
#include "base/storage/storage.h"
#include "store/volumes/absent.h"
#include "store/volumes/rollback.h"
#include "store/volumes/volume_tuning.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TELL_EVERY USEC_PER_SEC
#define SPARED_FOR (3 * USEC_PER_SEC) /* longer than a link needs to notice that its other end is dead */

/* ---- what the engine says of itself ---- */

static void status_cb(void *ctx, const struct engine_status *m)
{
	struct volumes *v = ctx;
	struct local *l = volumes_local(v, m->id);

	if (!l)
		return;
	if (!l->has_status || l->status.serves != m->serves || l->status.leads != m->leads)
		v->next_tell = 0;
	if (m->serves && (m->traffic.writes != l->status.traffic.writes || m->traffic.stalled_at))
		node_volume_is_busy(v->config.node, m->id);
	l->has_status = true;
	l->served_at = m->serves ? clock_boottime() : 0;
	l->was_open |= m->incarnation != 0;
	l->status = *m;
	volumes_note_health(v, m);
	buf_consume(&l->peers, l->peers.len);
	buf_append(&l->peers, m->peers.p, m->peers.n);
	l->status.peers = (struct message_bin){l->peers.data, l->peers.len};
	volumes_submit_seal(v, l);
	volumes_submit_findings(v, l);
}

static void finding_cb(void *ctx, const struct engine_finding *m)
{
	static const char *const verdicts[] = {"corrupt, repaired", "undecidable", "lost", "not repairable"};
	struct store_volume row;
	struct volumes *v = ctx;

	if (m->verdict < ARRAY_LEN(verdicts) && store_volume_by_id(v->config.store, m->id, &row))
		log_warning("volume %s: %llu bytes at %llu are %s (node %u%s)", row.name, (unsigned long long)m->length,
			    (unsigned long long)m->offset, verdicts[m->verdict], m->node,
			    m->unreadable ? ", unreadable" : "");
}

static void connected_cb(void *ctx)
{
	struct volumes *v = ctx;

	for (size_t i = 0; i < v->n_locals; i++) {
		v->locals[i]->is_told = v->locals[i]->has_status = false;
		v->locals[i]->reported_at = 0;
		v->locals[i]->deferred.report = v->locals[i]->deferred.seal = false;
	}
	buf_consume(&v->pools, v->pools.len);
	v->knows_owner = false;
	v->behind = true;
}

static bool peer_known_cb(void *ctx, uint32_t number)
{
	const struct volumes_config *config = &((struct volumes *)ctx)->config;

	return store_node_is_member(config->store, number) &&
	       !(config->excludes && config->excludes(config->ctx, number));
}

/* ---- down: rows ---- */

/* Who may use it here: its VM or its export, where that is placed on this node; before it is filled, what fills it, on
 * the node that leads it. */
static uint32_t serve_of(struct volumes *v, const struct store_volume *row, uint64_t *ret_gen)
{
	const struct store_vm *vm = node_find_vm(v->config.node, row->vm);

	*ret_gen = 0;
	if (row->filling)
		return row->primary == v->config.self ? ENGINE_SERVE_VM : ENGINE_SERVE_NOBODY;
	if (!vm || vm->owner != v->config.self)
		return ENGINE_SERVE_NOBODY;
	if (!vm->is_export)
		return ENGINE_SERVE_VM;
	*ret_gen = vm->gen;
	return ENGINE_SERVE_EXPORT;
}

static bool is_standby(struct volumes *v, const struct store_volume *row)
{
	const struct store_vm *vm = node_find_vm(v->config.node, row->vm);

	return vm && ((vm->migration.state == MIGRATION_COPYING && vm->migration.target == v->config.self) ||
		      node_prepares(v->config.node, vm));
}

/* V79 */
static uint64_t aside_of(const struct volumes *v, const struct store_volume *row)
{
	return row->primary == v->config.self ? v->aside : 0;
}

static void pack_members(const struct store_volume *row, node_id_t self, struct buf *ret)
{
	for (size_t i = 0; i < row->n_members; i++) {
		const struct store_replica *r = &row->members[i];
		struct engine_member m = {.node = r->node,
					  .in_sync = r->in_sync,
					  .incarnation = r->incarnation,
					  .reported = r->reported,
					  .size = r->room,
					  .unproven = store_replica_unproven_epoch(r)};

		/* A primary that does not know of it greets, compares and overwrites nothing there. */
		if ((r->leaving || node_replica_is_kept(r)) && r->node != self)
			continue;
		memcpy(m.replica, r->replica, sizeof m.replica);
		message_encode(&engine_member_type, &m, ret);
	}
}

/* Existing volumes depend on every detail of this (docs/internals/disk-format.md, "Encryption"). */
bool volumes_derive_key(struct store *store, const char *id, uint8_t ret[ENGINE_KEY_BYTES])
{
	uint8_t data_key[STORE_DATA_KEY_BYTES];
	char key_id[VOLUME_NAME_ID];

	if (!store_data_key(store, data_key))
		return false;
	store_volume_key_id(store, id, key_id);
	storage_derive(data_key, "kedge volume key 1", key_id, strlen(key_id), ret, ENGINE_KEY_BYTES);
	explicit_bzero(data_key, sizeof data_key);
	return true;
}

static bool tell_row(struct volumes *v, const struct store_volume *row, uint32_t serve, uint64_t gen)
{
	const struct local *l = volumes_local(v, row->id);
	const struct store_seal *seal = &store_volume_on(row, v->config.self)->seal;
	struct engine_row m = {.size = row->size,
			       .version = row->version,
			       .epoch = row->epoch,
			       .primary = row->primary,
			       .primary_since = row->primary_since,
			       .fork = row->fork,
			       .cold = row->cold,
			       .vm_epoch = row->vm_epoch,
			       .serve = serve,
			       .gen = gen,
			       .grow_to = row->grow_to,
			       .has_seals = true,
			       .has_checksums = true,
			       .seal = seal->name,
			       .seal_state = seal->state,
			       .standby = is_standby(v, row),
			       .disputed = row->findings.damage.undecided > 0,
			       .damaged = row->findings.damage.nodes,
			       .forgotten_from = l->was_open ? 0 : l->start_epoch + 1,
			       .awaits_cold = store_volume_awaits_cold(row),
			       .aside = aside_of(v, row),
			       .fetch = row->fetch,
			       .is_firmware = row->disk == VM_FIRMWARE_DISK,
			       .active_size = store_volume_tuning(v->config.store, row->name).active_size,
			       .is_adaptive = store_volume_is_adaptive(v->config.store, row->id),
			       .encrypted = row->encrypted};
	uint8_t key[ENGINE_KEY_BYTES];
	const struct replica_label own = store_replica_label(v->config.store, row, v->config.self);
	struct buf members = {0}, label = {0};
	bool sent;

	if (row->encrypted && !volumes_derive_key(v->config.store, row->id, key))
		return false;
	if (row->fetch != FETCH_NEVER && row->size < fetch_map_end(row->fetch_size)) { /* R1 */
		m.size = fetch_map_end(row->fetch_size);
		m.client_size = row->size;
	}
	m.key = (struct message_bin){key, row->encrypted ? sizeof key : 0};
	memcpy(m.id, row->id, sizeof m.id);
	memcpy(m.name, row->name, sizeof m.name);
	memcpy(m.pool, store_volume_on(row, v->config.self)->pool, sizeof m.pool);
	memcpy(m.wanted_pool, row->pool, sizeof m.wanted_pool);
	if (serve == ENGINE_SERVE_VM || m.standby)
		memcpy(m.vm, row->vm, sizeof m.vm);
	pack_members(row, v->config.self, &members);
	m.members = (struct message_bin){members.data, members.len};
	if (own.cluster[0])
		replica_label_encode(&own, &label);
	m.label = (struct message_bin){label.data, label.len};
	sent = engine_link_row(v->link, &m);
	explicit_bzero(key, sizeof key);
	buf_free(&members);
	buf_free(&label);
	return sent;
}

/* P3: that others are whole was so when this one was given up. They may have died since, or in that very moment: then
 * what is here is the last copy, and stays. */
static bool is_spared(struct volumes *v, struct local *l, const struct store_volume *row)
{
	usec_t now = clock_boottime();
	bool is_there = row->deleting;

	for (size_t i = 0; i < row->n_members && !is_there; i++)
		is_there = row->members[i].node != v->config.self && store_replica_is_good(&row->members[i]) &&
			   net_peer_is_up(v->config.net, row->members[i].node);
	if (!is_there)
		l->spared_since = 0;
	else if (l->spared_since == 0)
		l->spared_since = now;
	return row->deleting || (l->spared_since && now - l->spared_since >= SPARED_FOR);
}

static bool is_current(struct volumes *v, const struct local *l, const struct store_volume *row)
{
	return l->is_told && l->version == row->version && l->standby == is_standby(v, row) &&
	       l->aside == aside_of(v, row) && l->filling == row->filling;
}

/* V25: with such a row, the engine may create, blank or erase the files, or accept a copy. A node that replays its log
 * passes through old rows of these kinds, so they wait for a current state, as starts do (L6). */
static bool can_replace_files(const struct store_replica *mine)
{
	return !mine->in_sync || !mine->replica[0] || mine->leaving || mine->seal.state == ENGINE_SEAL_ACCEPTED;
}

/* V56: a node that was rolled back may have the original of a moved replica, to which any old row would lead. */
static bool must_wait(const struct volumes *v, const struct store_volume *row, const struct store_replica *mine)
{
	return (can_replace_files(mine) || row->filling || (v->config.history && !v->was_current)) &&
	       !node_knows(v->config.node);
}

/* A new engine learns from the row which pool has the files, and whose they must be. */
static bool tell_drop(struct volumes *v, const struct store_volume *row, const struct store_replica *mine)
{
	if (!tell_row(v, row, ENGINE_SERVE_NOBODY, 0))
		return false;
	return engine_link_drop(v->link, row->id, mine->reported == STORE_SET_ASIDE);
}

static void tell(struct volumes *v, const struct store_volume *row, const struct store_replica *mine)
{
	struct local *l = volumes_add_local(v, row->id);
	bool drop = mine->leaving && is_spared(v, l, row);
	uint64_t gen;
	uint32_t serve = serve_of(v, row, &gen);

	l->wanted = true;
	l->seal = mine->seal;
	l->findings = row->findings;
	l->reported = mine->reported;
	l->is_apart = mine->leaving || node_replica_is_kept(mine);
	if (mine->leaving && !drop)
		v->again_at = clock_boottime() + AGAIN_AFTER;
	if (drop && l->drop && l->is_told)
		return; /* a newer row would make the engine create the files again, and a crash would leave them */
	if (is_current(v, l, row) && l->serve == serve && l->gen == gen && l->drop == drop)
		return;
	if (must_wait(v, row, mine))
		l->is_told = false;
	else
		l->is_told = drop ? tell_drop(v, row, mine) : tell_row(v, row, serve, gen);
	if (l->version != row->version)
		l->refusals = 0;
	l->version = row->version;
	l->serve = serve;
	l->gen = gen;
	l->standby = is_standby(v, row);
	l->filling = row->filling;
	l->aside = aside_of(v, row);
	l->drop = drop;
	v->behind |= !l->is_told;
}

/* With whom a volume is shared. */
static void keep_links(struct volumes *v, uint64_t shared)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_nodes(v->config.store, nodes, NODES_MAX);

	for (node_id_t node = 1, i = 0; node <= NODES_MAX; node++) {
		if (node == v->config.self)
			continue;
		while (i < n && nodes[i].node < node)
			i++;
		engine_link_peer(v->link, node,
				 i < n && nodes[i].node == node && shared & 1ULL << (node - 1) ? nodes[i].address
											       : NULL);
	}
	free(nodes);
}

static void tell_all(struct volumes *v)
{
	size_t n;
	const struct store_volume *rows = node_volumes(v->config.node, &n);
	uint64_t shared = 0;

	v->behind = false;
	for (size_t i = 0; i < v->n_locals; i++)
		v->locals[i]->wanted = false;
	for (size_t i = 0; i < n; i++) {
		const struct store_replica *mine = store_volume_on(&rows[i], v->config.self);

		if (!mine)
			continue;
		tell(v, &rows[i], mine);
		for (size_t k = 0; k < rows[i].n_members; k++)
			shared |= 1ULL << (rows[i].members[k].node - 1);
	}
	volumes_forget_unwanted(v);
	keep_links(v, shared);
}

/* ---- what others are told ---- */

static void tell_leader(struct volumes *v, usec_t now)
{
	struct buf all = {0};

	if (now < v->next_tell)
		return;
	v->next_tell = now + TELL_EVERY;
	for (size_t i = 0; i < v->n_locals; i++)
		if (v->locals[i]->has_status)
			message_encode(&engine_status_type, &v->locals[i]->status, &all);
	volumes_pack_pools(v, &all);
	node_set_volumes(v->config.node, all.data, all.len);
	buf_free(&all);
}

void volumes_step(struct volumes *v)
{
	const struct store *s = v->config.store;
	uint64_t changes = store_list_stamp(s, STORE_VOLUMES) + store_list_stamp(s, STORE_VMS) +
			   store_list_stamp(s, STORE_RULES) + node_prepared_changes(v->config.node);

	v->behind |= v->aside != node_aside_nodes(v->config.node);
	v->aside = node_aside_nodes(v->config.node);
	engine_link_step(v->link);
	v->was_current = v->was_current || node_knows(v->config.node);
	if (v->again_at && clock_boottime() >= v->again_at) {
		v->again_at = 0;
		v->behind = true;
	}
	if (engine_link_is_connected(v->link) && (v->behind || v->changes != changes)) {
		v->changes = changes;
		tell_all(v);
	}
	volumes_submit_deferred(v);
	tell_leader(v, clock_boottime());
}

bool volumes_serve_one(const struct volumes *v, const struct store_volume *row)
{
	const struct local *l = volumes_local(v, row->id);

	if (!v->link || !engine_link_is_connected(v->link))
		return false; /* what an engine said that is gone counts no more */
	return l && l->has_status && l->status.serves && l->status.epoch >= row->vm_epoch;
}

usec_t volumes_stalled_at(const struct volumes *v, const struct store_volume *row)
{
	const struct local *l = volumes_local(v, row->id);

	if (l && v->link && (!l->has_status || !engine_link_is_connected(v->link)))
		return l->served_at; /* an engine is replaced only after it has hung for a while */
	return l && volumes_serve_one(v, row) ? l->status.traffic.stalled_at : 0;
}

uint64_t volumes_size(const struct volumes *v, const struct store_volume *row)
{
	const struct local *l = volumes_local(v, row->id);

	return l && l->has_status ? l->status.size : 0;
}

bool volumes_serve(const struct volumes *v, const struct store_vm *vm)
{
	size_t n;
	const struct store_volume *disks = node_guest_disks(v->config.node, vm, &n);

	for (size_t i = 0; i < n; i++)
		if (!volumes_leave_out(v, vm, &disks[i]) && !volumes_serve_one(v, &disks[i]))
			return false;
	return true;
}

bool volumes_stand_by(const struct volumes *v, const struct store_vm *vm)
{
	size_t n;
	const struct store_volume *disks = node_guest_disks(v->config.node, vm, &n);

	for (size_t i = 0; i < n; i++) {
		const struct local *l = volumes_local(v, disks[i].id);

		if (!volumes_leave_out(v, vm, &disks[i]) && (!l || !l->has_status || !l->status.standby))
			return false;
	}
	return true;
}

bool volumes_seal_is_stored(const struct volumes *v, const struct store_volume *row)
{
	const struct local *l = volumes_local(v, row->id);

	return l && l->seal.name == l->status.seal;
}

bool volumes_seals_are_stored(const struct volumes *v, const struct store_vm *vm)
{
	size_t n;
	const struct store_volume *disks = node_guest_disks(v->config.node, vm, &n);

	for (size_t i = 0; i < n; i++)
		if (!volumes_leave_out(v, vm, &disks[i]) && !volumes_seal_is_stored(v, &disks[i]))
			return false;
	return true;
}

/* Replicas are sparse: what they take up already is part of what they were promised. False: not all have told yet. */
static bool is_held(const struct volumes *v, uint64_t *ret)
{
	size_t i = 0;

	for (*ret = 0; i < v->n_locals && v->locals[i]->has_status; i++)
		if (!v->locals[i]->status.pool[0])
			*ret += v->locals[i]->status.has - v->locals[i]->status.shared;
	return i == v->n_locals;
}

uint64_t volumes_reserved(const struct volumes *v)
{
	size_t n;
	const struct store_volume *rows = node_volumes(v->config.node, &n);
	uint64_t promised = 0, held;

	for (const struct store_volume *row = rows; row < rows + n; row++)
		for (size_t i = 0; i < row->n_members; i++)
			if (row->members[i].node == v->config.self && replica_is_in_pool(row, &row->members[i], ""))
				promised += row->grow_to > row->size ? row->grow_to : row->size;
	if (v->config.overcommit > 100)
		promised = promised / v->config.overcommit * 100;
	(void)is_held(v, &held);
	return promised > held ? promised - held : 0;
}

void volumes_info(struct volumes *v, struct peer_node_info *ret)
{
	uint64_t held;

	ret->has_engine = v->link && engine_link_is_connected(v->link);
	ret->engine_unsound = v->link && engine_link_is_unsound(v->link);
	if (v->link)
		(void)snprintf(ret->engine_version, sizeof ret->engine_version, "%s", engine_link_version(v->link));
	ret->disk_fails = v->verdict.pools[0].is_failing;
	ret->overcommit = v->config.overcommit;
	disk_room_info(v->config.dir, is_held(v, &held) ? &held : NULL, ret);
}

struct engine_link *volumes_engine(const struct volumes *v)
{
	return v->link;
}

void volumes_socket(const char *dir, char ret[PATH_BYTES_MAX])
{
	(void)snprintf(ret, PATH_BYTES_MAX, "%.1000s/run/nbd.sock", dir);
}

void volumes_verify(struct volumes *v, const struct store_volume *row, bool primary_wins, bool zero_lost)
{
	struct engine_verify m = {.primary_wins = primary_wins, .zero_lost = zero_lost};
	struct buf frame = {0};
	int rc;

	memcpy(m.id, row->id, sizeof m.id);
	if (row->primary == v->config.self && v->link) {
		(void)engine_link_verify(v->link, m.id, m.primary_wins, m.zero_lost);
		return;
	}
	message_encode(&peer_volume_verify_type, &m, &frame);
	rc = net_peer_send(v->config.net, row->primary, frame.data, frame.len);
	(void)rc;
	buf_free(&frame);
}

bool volumes_frame(struct volumes *v, const uint8_t *p, size_t n)
{
	struct engine_verify m;
	uint32_t id;

	if (message_id(p, n, &id) < 0 || id != PEER_VOLUME_VERIFY)
		return false;
	if (v->link && message_decode(&peer_volume_verify_type, p, n, &m, NULL) == 0)
		(void)engine_link_verify(v->link, m.id, m.primary_wins, m.zero_lost);
	return true;
}

void volumes_accept(struct volumes *v, int fd, const uint8_t *first, size_t n)
{
	if (v->link)
		engine_link_accept(v->link, fd, first, n);
	else
		(void)close(fd);
}

/* ---- life ---- */

int volumes_open(const struct volumes_config *config, struct volumes **ret, struct err *e)
{
	struct volumes *v = xcalloc(1, sizeof *v);
	const struct engine_link_callbacks cb = {.ctx = v,
						 .connected = connected_cb,
						 .opened = volumes_opened_cb,
						 .propose = volumes_propose_cb,
						 .status = status_cb,
						 .dropped = volumes_dropped_cb,
						 .finding = finding_cb,
						 .pools = volumes_pools_cb,
						 .peer_known = peer_known_cb};
	const struct engine_link_config link = {.loop = config->loop,
						.dir = config->dir,
						.options = v->config.options,
						.self = config->self,
						.listen = config->listen,
						.ca_cert = config->ca_cert,
						.cert = config->cert,
						.key = config->key,
						.memfd = config->memfd,
						.history = config->history};
	int rc;

	v->config = *config;
	rc = engine_link_open(&link, &cb, &v->link, e);
	if (rc < 0) {
		free(v);
		return rc;
	}
	volumes_note_start(v);
	*ret = v;
	return 0;
}

void volumes_close(struct volumes *v)
{
	v->link = engine_link_close(v->link);
}

struct volumes *volumes_free(struct volumes *v)
{
	if (!v)
		return NULL;
	for (size_t i = 0; i < v->n_locals; i++) {
		buf_free(&v->locals[i]->peers);
		free(v->locals[i]);
	}
	buf_free(&v->pools);
	free(v->locals);
	free(v);
	return NULL;
}
