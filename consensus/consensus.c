/* SPDX-License-Identifier: Apache-2.0
 * libraft, opened, driven and asked. */
#include "consensus/consensus.h"

#include "consensus/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SNAPSHOT_THRESHOLD   8192
#define SILENT_LEADER_FACTOR 10 /* election timeouts */
#define WITNESS_THRESHOLD    2048
#define WITNESS_TRAILING     16
#define CAPACITY_MIN_KIB     512 /* of empty log files at most voters. libraft wants more than a cramped node has */
#define INFLIGHT_ENTRIES     512

/* The state is what the log makes of it. One that is ahead of its log, since an older log was put beside it, would skip
 * the next entries and call them applied. */
static int load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot, raft_index *start,
		struct raft_entry *entries[], size_t *n)
{
	struct consensus *c = consensus_of_io(io);
	int rv = c->io_load(io, term, vote, snapshot, start, entries, n);
	raft_index last = rv == 0 && *snapshot ? (*snapshot)->index : 0;

	if (rv == 0) {
		c->election.term = *term;
		c->election.vote = *vote;
	}
	if (rv == 0 && *n > 0)
		last = *start + *n - 1;
	if (rv == 0 && store_applied(c->store) > last)
		store_clear(c->store);
	return rv;
}

struct get {
	struct raft_io_snapshot_get req;
	struct consensus *c;
	struct raft_io_snapshot_get *asked;
	raft_io_snapshot_get_cb cb;
};

/* libraft sends the snapshot from within the callback: links_send() then looks at got_term. */
static void snapshot_got(struct raft_io_snapshot_get *req, struct raft_snapshot *snapshot, int status)
{
	struct get *g = req->data;
	struct consensus *c = g->c;

	c->got_term = status == 0 ? snapshot->term : 0;
	g->cb(g->asked, snapshot, status);
	c->got_term = 0;
	free(g);
}

static int snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
	struct get *g = xcalloc(1, sizeof *g);
	int rv;

	*g = (struct get){.req = {.data = g}, .c = consensus_of_io(io), .asked = req, .cb = cb};
	rv = g->c->io_snapshot_get(io, &g->req, snapshot_got);
	if (rv != 0)
		free(g);
	return rv;
}

static int start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	struct consensus *c = consensus_of_io(io);

	c->recv = recv;
	return c->io_start(io, msecs, tick, recv);
}

int consensus_open_on(const struct consensus_config *config, const struct consensus_callbacks *cb, struct raft_io *io,
		      void (*closed)(struct raft_io *io), struct consensus **ret, struct err *e)
{
	struct consensus *c = xcalloc(1, sizeof *c);
	int rv;

	CHECK(config->self >= 1 && config->self <= NODES_MAX);
	c->cb = *cb;
	c->store = config->store;
	c->self = config->self;
	c->is_witness = config->is_witness;
	c->has_cipher = config->ca_key && net_cipher_init(config->ca_key, &c->cipher) == 0;
	c->io = io;
	c->io_closed = closed;
	c->io_load = io->load;
	c->io_start = io->start;
	c->io_snapshot_get = io->snapshot_get;
	fsm_init(c);
	c->raft.data = c;
	rv = raft_init(&c->raft, io, &c->fsm, config->server ? config->server : config->self, config->address);
	if (rv != 0) {
		(void)err_set(e, -EIO, "open the Raft log in '%s': %s", config->dir ? config->dir : "memory",
			      raft_errmsg(&c->raft));
		free(c);
		return -EIO;
	}
	c->raft.data = c;
	io->load = load;
	io->start = start;
	io->snapshot_get = snapshot_get;
	io->send = links_send;
	watch_writes(c);
	snapshot_attach(c);
	election_attach(c);
	raft_set_pre_vote(&c->raft, true);
	consensus_set_timing(c, config->timing);
	raft_set_max_inflight_entries(&c->raft, INFLIGHT_ENTRIES);
	consensus_set_snapshot_threshold(c, c->is_witness ? WITNESS_THRESHOLD : SNAPSHOT_THRESHOLD,
					 c->is_witness ? WITNESS_TRAILING : LOG_TRAILING_MAX);
	raft_set_capacity_threshold(&c->raft, CAPACITY_MIN_KIB);
	*ret = c;
	return 0;
}

void consensus_set_snapshot_threshold(struct consensus *c, unsigned entries, unsigned trailing)
{
	raft_set_snapshot_threshold(&c->raft, entries);
	raft_set_snapshot_trailing(&c->raft, trailing);
	c->log.entries_max = entries;
	c->log.trailing_max = trailing;
	if (c->is_witness)
		witness_reset(c);
}

static void only_self(struct consensus *c, struct raft_configuration *ret)
{
	raft_configuration_init(ret);
	CHECK(raft_configuration_add(ret, c->raft.id, c->raft.address, RAFT_VOTER) == 0);
}

int consensus_bootstrap(struct consensus *c, struct err *e)
{
	struct raft_configuration conf;
	int rv;

	only_self(c, &conf);
	rv = raft_bootstrap(&c->raft, &conf);
	raft_configuration_close(&conf);
	if (rv == RAFT_CANTBOOTSTRAP)
		return -EEXIST;
	return rv == 0 ? 0 : err_set(e, -EIO, "bootstrap the cluster: %s", raft_errmsg(&c->raft));
}

int consensus_found_anew(struct consensus *c, struct err *e)
{
	struct raft_configuration conf;
	int rv;

	only_self(c, &conf);
	rv = raft_recover(&c->raft, &conf);
	raft_configuration_close(&conf);
	return rv == 0 ? 0 : err_set(e, -EIO, "recover the cluster: %s", raft_errmsg(&c->raft));
}

/* Without a callback, because only libraft's libuv backend would call it, and the simulator has another. */
bool consensus_transfer(struct consensus *c, uint64_t server)
{
	return !c->raft.transfer && raft_transfer(&c->raft, &c->transfer, server, NULL) == 0;
}

int consensus_start(struct consensus *c, struct err *e)
{
	int rv;

	c->is_starting = true;
	rv = raft_start(&c->raft);
	c->is_starting = false;
	if (rv == RAFT_CORRUPT)
		return err_set(e, -EUCLEAN, "the log is damaged: %s", raft_errmsg(&c->raft));
	if (rv != 0)
		return err_set(e, -EIO, "load the Raft log: %s", raft_errmsg(&c->raft));
	store_commit(c->store);
	c->started = true;
	return 0;
}

/* ---- proposals ---- */

static struct proposal *proposal_add(struct consensus *c, size_t bytes, consensus_done done, void *ctx)
{
	struct proposal *p = xcalloc(1, sizeof *p);

	p->term = raft_current_term(&c->raft);
	p->bytes = bytes;
	p->since = c->cb.committed ? clock_boottime() : 0;
	p->done = done;
	p->ctx = ctx;
	p->next = c->proposals;
	c->proposals = p;
	c->bytes_in_flight += bytes;
	return p;
}

static int proposal_drop(struct consensus *c, struct proposal *p, int rv)
{
	CHECK(c->proposals == p);
	c->proposals = p->next;
	c->bytes_in_flight -= p->bytes;
	free(p);
	return rv == RAFT_NOTLEADER ? PROTO_E_NO_LEADER : -EAGAIN;
}

int consensus_propose(struct consensus *c, const void *entry, size_t n, consensus_done done, void *ctx)
{
	size_t padded = (n + 7) / 8 * 8; /* libraft wants a multiple of 8; zeroes after the bodies are not read */
	struct raft_buffer buf;
	struct proposal *p;
	int rv;

	CHECK(n > 0 && n <= ENTRY_BYTES_MAX);
	if (c->proxy)
		return c->proxy->propose(c->proxy->ctx, (struct message_bin){entry, n}, false, done, ctx);
	if (raft_state(&c->raft) != RAFT_LEADER || raft_transferee(&c->raft) != 0) /* libraft would leak the entry */
		return PROTO_E_NO_LEADER;
	if (c->bytes_in_flight + padded > APPLY_IN_FLIGHT_BYTES)
		return -EAGAIN;
	buf = (struct raft_buffer){raft_calloc(1, padded), padded};
	CHECK(buf.base != NULL);
	memcpy(buf.base, entry, n);
	p = proposal_add(c, padded, done, ctx);
	rv = raft_apply(&c->raft, &p->req.apply, &buf, 1, NULL);
	if (rv != 0) /* buf: on most errors libraft has freed it, on the others a small leak is the safe side */
		return proposal_drop(c, p, rv);
	return 0;
}

bool consensus_is_idle(const struct consensus *c)
{
	return c->proxy ? c->proxy->is_idle : c->proposals == NULL;
}

int consensus_barrier(struct consensus *c, consensus_done done, void *ctx)
{
	struct proposal *p;
	int rv;

	if (raft_state(&c->raft) != RAFT_LEADER)
		return PROTO_E_NO_LEADER;
	p = proposal_add(c, 0, done, ctx);
	p->is_barrier = true;
	rv = raft_barrier(&c->raft, &p->req.barrier, NULL);
	return rv == 0 ? 0 : proposal_drop(c, p, rv);
}

/* Applied in the term in which it was logged: it is ours. Another leader may have put its own entry at the index. */
static bool is_over(struct consensus *c, const struct proposal *p, int *ret_status)
{
	uint64_t index = p->is_barrier ? p->req.barrier.index : p->req.apply.index;
	bool leads = c->started && raft_state(&c->raft) == RAFT_LEADER && raft_current_term(&c->raft) == p->term;

	*ret_status = leads ? 0 : PROTO_E_UNKNOWN_OUTCOME;
	return !leads || backlog_applied(c) >= index;
}

/* Call back for those that are over, oldest first. */
static void proposals_step(struct consensus *c)
{
	struct proposal *over = NULL, **at = &c->proposals;
	int status;

	while (*at) { /* the list is newest first: moving to the front of `over` turns it round */
		struct proposal *p = *at;

		if (!is_over(c, p, &status)) {
			at = &p->next;
			continue;
		}
		*at = p->next;
		p->next = over;
		over = p;
	}
	while (over) {
		struct proposal *p = over;

		over = p->next;
		(void)is_over(c, p, &status);
		CHECK(c->bytes_in_flight >= p->bytes);
		c->bytes_in_flight -= p->bytes;
		if (status == 0 && c->cb.committed)
			c->cb.committed(c->cb.ctx, clock_boottime() - p->since);
		p->done(p->ctx, status, &p->result);
		free(p);
	}
}

void consensus_step(struct consensus *c)
{
	election_step(c);
	quiet_step(c);
	links_step(c);
	proposals_step(c);
	if (c->is_witness)
		witness_step(c);
	links_step(c);
}

/* ---- asking ---- */

static enum consensus_role role_of(int raft_role)
{
	switch (raft_role) {
	case RAFT_VOTER:
		return CONSENSUS_VOTER;
	case RAFT_STANDBY:
		return CONSENSUS_STANDBY;
	default:
		return CONSENSUS_SPARE;
	}
}

static struct consensus_member *member(struct consensus_view *v, uint64_t server)
{
	node_id_t node = server_node(server);

	for (size_t i = 0; i < v->n_members; i++)
		if (v->members[i].node == node)
			return &v->members[i];
	CHECK(v->n_members < NODES_MAX);
	v->members[v->n_members] = (struct consensus_member){.node = node, .server = server};
	return &v->members[v->n_members++];
}

static void view_members(struct consensus *c, struct consensus_view *v)
{
	const struct raft_configuration *now = &c->raft.configuration, *old = &c->raft.configuration_committed;

	for (unsigned i = 0; i < now->n; i++)
		member(v, now->servers[i].id)->role = role_of(now->servers[i].role);
	v->changing = c->raft.configuration_uncommitted_index != 0;
	if (!v->changing)
		old = now;
	for (unsigned i = 0; i < old->n; i++)
		if (old->servers[i].role == RAFT_VOTER)
			member(v, old->servers[i].id)->was_voter = true;
}

/* libraft forgets a leader only by starting an election, which a standby never does. */
static bool is_silent_leader(struct consensus *c, node_id_t leader)
{
	return leader != c->self &&
	       c->io->time(c->io) > c->heard_at[leader] + (raft_time)SILENT_LEADER_FACTOR * c->election.timeout_ms;
}

void consensus_view(struct consensus *c, struct consensus_view *ret)
{
	raft_id leader = 0;
	const char *address;

	if (c->proxy) {
		*ret = c->proxy->view;
		return;
	}
	memset(ret, 0, sizeof *ret);
	if (!c->started) /* raft's memory may be gone: the last proposals call back while it closes */
		return;
	raft_leader(&c->raft, &leader, &address);
	ret->term = raft_current_term(&c->raft);
	ret->is_leader = raft_state(&c->raft) == RAFT_LEADER;
	ret->leader = leader && !witness_at(c, server_node(leader)) ? server_node(leader) : 0;
	if (ret->leader && is_silent_leader(c, ret->leader))
		ret->leader = 0;
	ret->last_index = raft_last_index(&c->raft);
	ret->commit = raft_commit_index(&c->raft);
	ret->applied = backlog_applied(c);
	view_members(c, ret);
}

/* ---- closing ---- */

static void closed(struct raft *raft)
{
	struct consensus *c = raft->data;

	links_free(c);
	proposals_step(c);
	CHECK(c->proposals == NULL);
	c->io_closed(c->io);
	c->close_cb(c->close_ctx);
	buf_free(&c->compaction.image);
	buf_free(&c->compaction.tail);
	buf_free(&c->offer.image);
	free(c->offer.work);
	free(c);
}

void consensus_close(struct consensus *c, void (*cb)(void *ctx), void *ctx)
{
	c->close_cb = cb;
	c->close_ctx = ctx;
	c->recv = NULL;
	c->started = false;
	backlog_clear(c);
	links_free(c); /* sends that wait for an answer hold requests of raft */
	raft_close(&c->raft, closed);
}
