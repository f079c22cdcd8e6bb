/* SPDX-License-Identifier: Apache-2.0
 * raft's messages on our links: its send contract, pieces of what is too big for a frame, and what is held back. */
#include "consensus/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PARTS_MAX    1024
#define BULK_MSG_MAX ((size_t)SNAPSHOT_BYTES_MAX + FRAME_BYTES_MAX)

_Static_assert(ENTRY_BYTES_MAX + 1024 <= RAFT_FRAME_BYTES * 3 / 2 && RAFT_FRAME_BYTES * 3 / 2 <= FRAME_BYTES_MAX,
	       "an append with the largest entry is one frame");
_Static_assert(PEER_RAFT_FIRST + 16 == PEER_RAFT_LAST, "pieces pass a witness's links");
_Static_assert(APPLY_BYTES_MAX + 4096 <= ENTRY_BYTES_MAX, "the largest apply is one entry");

/* A piece of a big frame. */
struct wire_piece {
	uint64_t total;
	uint64_t at;
	struct message_bin bytes;
};

#define WIRE_PIECE     (PEER_RAFT_FIRST + 16)
#define F(kind, field) MESSAGE_FIELD(struct wire_piece, kind, field)
static const struct message_field piece_fields[] = {F(U64, total), F(U64, at), F(BIN, bytes)};
static const struct message_type piece_type = {WIRE_PIECE, "piece", sizeof(struct wire_piece), ARRAY_LEN(piece_fields),
					       piece_fields};

/* raft is told in the next step: it must never hear of a send from inside it. */
static void sent_add(struct consensus *c, struct raft_io_send *req, raft_io_send_cb cb, int status)
{
	if (!cb)
		return; /* TimeoutNow */
	if (c->sent.n == c->sent.cap) {
		c->sent.cap = c->sent.cap ? c->sent.cap * 2 : 64;
		c->sent.v = xrealloc(c->sent.v, c->sent.cap * sizeof *c->sent.v);
	}
	c->sent.v[c->sent.n++] = (struct send_done){req, cb, status};
}

static void bulk_start(struct consensus *c, node_id_t to, struct buf *frame, struct raft_io_send *req,
		       raft_io_send_cb cb)
{
	struct bulk *b = &c->out[to];

	if (b->bytes.len) { /* one at a time: raft tries again */
		sent_add(c, req, cb, RAFT_NOCONNECTION);
		buf_free(frame);
		return;
	}
	*b = (struct bulk){.node = to, .bytes = *frame, .total = frame->len, .req = req, .cb = cb};
	*frame = (struct buf){0};
}

/* libraft refuses a pre-vote of a lower term with the asker's own term. Where the node with the longest log has the
 * lowest term, it then never learns why, nobody else may win, and the group stands without a leader for good. The true
 * term, which the asker's code is ready to take up (Raft dissertation, 3.3), ends that. */
static void tell_true_term(const struct raft *raft, struct raft_message *m)
{
	struct raft_request_vote_result *r = &m->request_vote_result;

	if (m->type == RAFT_REQUEST_VOTE_RESULT && r->pre_vote && r->vote_granted == 0 && r->term < raft->current_term)
		r->term = raft->current_term;
}

/* libraft chooses index and term of a snapshot before it reads one, and takes over only the index of what it read. A
 * newer one that was written in between would go out with the old term, and its receiver would refuse the log for good.
 */
static void tell_snapshot_term(const struct consensus *c, struct raft_message *m)
{
	if (m->type == RAFT_INSTALL_SNAPSHOT) {
		CHECK(c->got_term != 0);
		m->install_snapshot.last_term = c->got_term;
	}
}

/* libraft refuses entries that follow one which its own snapshot has swallowed, though what is committed is the same on
 * every leader. A leader whose snapshot is older than ours, and that knows no newer entry of us, then sends us that
 * snapshot and we refuse again, for as long as it takes no newer one. What we have for certain ends that (as etcd's
 * raft answers it). */
static void tell_committed(const struct raft *raft, struct raft_message *m)
{
	struct raft_append_entries_result *r = &m->append_entries_result;

	if (m->type == RAFT_APPEND_ENTRIES_RESULT && r->rejected > 0 && r->rejected <= raft->commit_index) {
		r->rejected = 0;
		r->last_log_index = raft->commit_index;
	}
}

/* libraft leaves the index unset when it refuses an earlier term, and for a snapshot reports success. A sender that has
 * been elected again meanwhile would count this node for entries that it lacks. */
static void tell_no_match(const struct consensus *c, struct raft_message *m)
{
	if (m->type == RAFT_APPEND_ENTRIES_RESULT && c->answers_old_term)
		m->append_entries_result.last_log_index = 0;
}

/* A peer gets no entry above its level, at which it would exit: it learns no more of the log until it is upgraded. */
static bool is_too_new(struct consensus *c, node_id_t to, const struct raft_message *m)
{
	uint32_t speaks = c->cb.speaks ? c->cb.speaks(c->cb.ctx, to) : CLUSTER_LEVEL;

	if (speaks >= CLUSTER_LEVEL)
		return false;
	if (m->type == RAFT_INSTALL_SNAPSHOT)
		return store_level(c->store) > speaks;
	for (unsigned i = 0; m->type == RAFT_APPEND_ENTRIES && i < m->append_entries.n_entries; i++) {
		const struct raft_entry *e = &m->append_entries.entries[i];

		if (e->type == RAFT_COMMAND && command_level(e->buf.base, e->buf.len) > speaks)
			return true;
	}
	return false;
}

/* A node that forgot something has another server than before. What is for the one does not go to the other. */
static uint64_t server_at(const struct consensus *c, node_id_t node)
{
	return c->cb.server ? c->cb.server(c->cb.ctx, node) : node;
}

static bool is_withheld(struct consensus *c, node_id_t to, const struct raft_message *m)
{
	if (c->is_starting) /* the only voter leads immediately, before the agent has links to its standbys */
		return true;
	/* libraft repeats a snapshot while the first is still being sent. */
	if (m->type == RAFT_INSTALL_SNAPSHOT && (c->out[to].bytes.len || c->out[to].is_encoding))
		return true;
	if (c->is_witness ? witness_holds_back(c, m) : is_too_new(c, to, m))
		return true;
	return server_at(c, to) != m->server_id || (witness_at(c, to) && !c->has_cipher);
}

/* A large snapshot. libraft keeps its data until the callback. */
struct encoding {
	struct raft_message message;
	bool is_for_witness;
	struct buf frame;
	struct raft_io_send *req;
	raft_io_send_cb cb;
};

/* [worker] */
static void encode_cb(struct consensus *c, void *encoding)
{
	struct encoding *e = encoding;
	size_t end;

	(void)(e->is_for_witness ? encrypted_encode(c, &e->message, &e->frame, &end, 1)
				 : wire_encode(&e->message, &e->frame, &end, 1));
}

static void encoded_cb(struct consensus *c, void *encoding)
{
	struct encoding *e = encoding;
	node_id_t to = server_node(e->message.server_id);

	c->out[to].is_encoding = false;
	if (is_withheld(c, to, &e->message) || witness_at(c, to) != e->is_for_witness) /* the link has changed */
		sent_add(c, e->req, e->cb, RAFT_NOCONNECTION);
	else
		bulk_start(c, to, &e->frame, e->req, e->cb);
	buf_free(&e->frame);
	free(e);
}

int links_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *message, raft_io_send_cb cb)
{
	struct raft *raft = io->data;
	struct consensus *c = raft->data;
	node_id_t to = server_node(message->server_id);
	size_t ends[PARTS_MAX], n, from = 0;
	struct raft_message told = *message;
	struct buf frames = {0};
	int rc = 0;

	CHECK(to >= 1 && to <= NODES_MAX);
	if (is_withheld(c, to, message)) {
		election_sent(c, to, message, false);
		sent_add(c, req, cb, RAFT_NOCONNECTION);
		return 0;
	}
	if (unstored_hold(c, req, message, cb))
		return 0;
	if (quiet_omits(c, to, message)) {
		sent_add(c, req, cb, 0);
		return 0;
	}
	tell_true_term(raft, &told);
	tell_no_match(c, &told);
	tell_committed(raft, &told);
	tell_snapshot_term(c, &told);
	if (told.type == RAFT_INSTALL_SNAPSHOT && told.install_snapshot.data.len > FRAME_BYTES_MAX && c->started) {
		struct encoding *e = xcalloc(1, sizeof *e);

		*e = (struct encoding){told, witness_at(c, to), .req = req, .cb = cb};
		c->out[to].is_encoding = true;
		work_start(c, encode_cb, encoded_cb, e);
		return 0;
	}
	n = witness_at(c, to) ? encrypted_encode(c, &told, &frames, ends, PARTS_MAX)
			      : wire_encode(&told, &frames, ends, PARTS_MAX);
	if (n == 1 && frames.len > RAFT_FRAME_BYTES * 3 / 2) {
		bulk_start(c, to, &frames, req, cb);
		return 0;
	}
	for (size_t i = 0; i < n && rc == 0; from = ends[i++])
		rc = c->cb.send(c->cb.ctx, to, frames.data + from, ends[i] - from);
	buf_free(&frames);
	election_sent(c, to, message, rc == 0);
	if (c->is_witness)
		witness_sent(c, to, message);
	/* A failed send makes raft probe the peer anew: back-pressure, and the way after a lost link. */
	sent_add(c, req, cb, rc == 0 ? 0 : RAFT_NOCONNECTION);
	return 0;
}

static void bulk_end(struct consensus *c, struct bulk *b, int status)
{
	sent_add(c, b->req, b->cb, status);
	work_free(c, b->bytes.data, b->bytes.len);
	*b = (struct bulk){0};
}

/* One piece per step, because each is encrypted on the loop. raft's own small messages pass between them. */
static void bulk_push(struct consensus *c, struct bulk *b)
{
	size_t n = b->total - b->at < SNAPSHOT_CHUNK_BYTES ? b->total - b->at : SNAPSHOT_CHUNK_BYTES;
	struct wire_piece w = {b->total, b->at, {b->bytes.data + b->at, n}};
	struct buf frame = {0};
	int rc;

	message_encode(&piece_type, &w, &frame);
	rc = c->cb.send(c->cb.ctx, b->node, frame.data, frame.len);
	buf_free(&frame);
	if (rc == -EAGAIN)
		return;
	b->at += n;
	if (rc < 0 || b->at == b->total)
		bulk_end(c, b, rc < 0 ? RAFT_NOCONNECTION : 0);
	else if (c->cb.wake)
		c->cb.wake(c->cb.ctx);
}

/* libraft asks whether this was a pre-vote before it asks whether it is a candidate. If it is none, it reads another
 * state's bytes there, and by chance takes up the next term: a leader would step down for an answer that came late. */
static bool is_late_vote(const struct consensus *c, const struct raft_message *m)
{
	return m->type == RAFT_REQUEST_VOTE_RESULT && c->raft.state != RAFT_CANDIDATE;
}

static void deliver(void *ctx, struct raft_message *m)
{
	struct consensus *c = ctx;

	election_received(c, m);
	quiet_received(c, m);
	if (c->is_witness)
		witness_received(c, m);
	c->answers_old_term = (m->type == RAFT_INSTALL_SNAPSHOT && m->install_snapshot.term < c->raft.current_term) ||
			      (m->type == RAFT_APPEND_ENTRIES && m->append_entries.term < c->raft.current_term);
	if (!is_late_vote(c, m) && (!witness_at(c, server_node(m->server_id)) || encrypted_open(c, m)))
		roles_deliver(c, m);
	c->answers_old_term = false;
}

const char *consensus_address(struct consensus *c, node_id_t node)
{
	const struct raft_configuration *conf = &c->raft.configuration;

	for (unsigned i = 0; c->started && i < conf->n; i++)
		if (server_node(conf->servers[i].id) == node)
			return conf->servers[i].address;
	return NULL;
}

/* The address is copied: a frame can become several messages, and a membership change in one frees the original. */
static int decode(struct consensus *c, node_id_t from, const uint8_t *p, size_t n)
{
	const char *known = consensus_address(c, from);
	char address[ADDRESS_BYTES_MAX];

	(void)snprintf(address, sizeof address, "%s", known ? known : "unknown");
	return wire_decode(server_at(c, from), address, p, n, deliver, c);
}

static int receive_whole(struct consensus *c, node_id_t from, const uint8_t *p, size_t n)
{
	/* libraft 0.22 ignores a snapshot that comes while it installs one, and never frees it. */
	if (c->raft.snapshot.installing && wire_is_snapshot(p, n))
		return 0;
	/* libraft dereferences NULL when a snapshot arrives while it writes its own. */
	if (c->snapshotting && wire_is_snapshot(p, n)) {
		c->held.from = from;
		buf_free(&c->held.frame);
		buf_append(&c->held.frame, p, n);
		return 0;
	}
	return decode(c, from, p, n);
}

static int receive_piece(struct consensus *c, node_id_t from, const uint8_t *p, size_t n)
{
	struct bulk *b = &c->in[from];
	struct wire_piece w;
	int rc = 0;

	if (message_decode(&piece_type, p, n, &w, NULL) < 0 || w.total > BULK_MSG_MAX || w.at > w.total ||
	    w.bytes.n > w.total - w.at)
		return -EBADMSG;
	if (w.at == 0) {
		buf_free(&b->bytes);
		b->total = w.total;
	}
	if (w.at != b->bytes.len || w.total != b->total)
		return -EBADMSG;
	buf_append(&b->bytes, w.bytes.p, w.bytes.n);
	if (b->bytes.len == b->total) {
		rc = receive_whole(c, from, b->bytes.data, b->bytes.len);
		buf_free(&b->bytes);
	}
	return rc;
}

int consensus_receive(struct consensus *c, node_id_t from, const uint8_t *p, size_t n)
{
	uint32_t id;

	CHECK(from >= 1 && from <= NODES_MAX);
	if (!c->recv)
		return 0; /* not started yet: as if lost */
	c->heard_at[from] = c->io->time(c->io);
	if (witness_receive(c, from, p, n))
		return 0;
	if (message_id(p, n, &id) == 0 && id == WIRE_PIECE)
		return receive_piece(c, from, p, n);
	return receive_whole(c, from, p, n);
}

void consensus_link_down(struct consensus *c, node_id_t node)
{
	CHECK(node >= 1 && node <= NODES_MAX);
	if (c->out[node].bytes.len)
		bulk_end(c, &c->out[node], RAFT_NOCONNECTION);
	buf_free(&c->in[node].bytes);
	c->election.is_lost[node] = true;
	c->quiet.peers[node] = (struct quiet_peer){0};
	if (witness_at(c, node))
		buf_free(&c->offer.image);
}

static void deliver_held(struct consensus *c)
{
	struct buf frame = c->held.frame;

	if (c->snapshotting || frame.len == 0)
		return;
	c->held.frame = (struct buf){0};
	(void)decode(c, c->held.from, frame.data, frame.len);
	buf_free(&frame);
}

void links_step(struct consensus *c)
{
	struct send_done *v = c->sent.v;
	size_t n = c->sent.n;

	deliver_held(c);
	unstored_step(c);
	for (size_t i = 1; i <= NODES_MAX; i++)
		if (c->out[i].bytes.len)
			bulk_push(c, &c->out[i]);
	v = c->sent.v;
	n = c->sent.n;
	c->sent.v = NULL; /* callbacks may send again */
	c->sent.n = c->sent.cap = 0;
	for (size_t i = 0; i < n; i++)
		if (v[i].cb)
			v[i].cb(v[i].req, v[i].status);
	free(v);
}

void links_free(struct consensus *c)
{
	for (size_t i = 0; i <= NODES_MAX; i++) {
		if (c->out[i].bytes.len)
			bulk_end(c, &c->out[i], RAFT_CANCELED);
		buf_free(&c->in[i].bytes);
	}
	buf_free(&c->held.frame);
	do
		links_step(c);
	while (c->sent.n > 0); /* a callback may have sent again: each has its answer before raft goes */
}
