/* SPDX-License-Identifier: Apache-2.0
 * What a witness does instead of applying the log: it hands the leadership over (L45), and it shortens its log with
 * encrypted images that it fetches from the leader (L48). */
#include "consensus/internal.h"
#include "store/database/background.h"

#include <limits.h>
#include <stdlib.h>

#define LOG_BYTES_MAX  (512u << 10) /* or twice the image; libraft keeps the log in memory */
#define PART_BYTES     (8u << 10)   /* one at a time, so that lease frames do not wait on a slow link */
#define PATIENCE       4            /* election timeouts */
#define RETRY_MS       5000
#define OFFER_EVERY_MS 1000

enum { WIRE_IMAGE_ASK = 70, WIRE_IMAGE_PART };

/* An ASK names the part that is wanted; @at 0 asks for a new image that includes the index @after. */
struct wire_image {
	uint64_t after, tag, at, total;
	struct message_bin bytes;
};

#define F(kind, field) MESSAGE_FIELD(struct wire_image, kind, field)
static const struct message_field fields[] = {F(U64, after), F(U64, tag), F(U64, at), F(U64, total), F(BIN, bytes)};
static const struct message_type ask_type = {WIRE_IMAGE_ASK, "image_ask", sizeof(struct wire_image), ARRAY_LEN(fields),
					     fields};
static const struct message_type part_type = {WIRE_IMAGE_PART, "image_part", sizeof(struct wire_image),
					      ARRAY_LEN(fields), fields};

bool witness_at(const struct consensus *c, node_id_t node)
{
	return node == c->self ? c->is_witness : c->cb.is_witness && c->cb.is_witness(c->cb.ctx, node);
}

/* A witness that campaigns beside a node splits the vote. It is needed only if the node's log is behind, or if the node
 * does not campaign because it does not know yet that it is a voter. */
void witness_received(struct consensus *c, const struct raft_message *m)
{
	if (m->type == RAFT_REQUEST_VOTE && m->request_vote.last_log_index < raft_last_index(&c->raft))
		c->campaign_from = 0;
	else if (m->type == RAFT_APPEND_ENTRIES)
		c->campaign_from = c->io->time(c->io) + (raft_time)PATIENCE * c->raft.election_timeout;
}

bool witness_holds_back(const struct consensus *c, const struct raft_message *m)
{
	return m->type == RAFT_REQUEST_VOTE && c->io->time(c->io) < c->campaign_from;
}

/* A heartbeat that follows the last entry is followed by TimeoutNow. The receiver acts on that only if it is a voter
 * and has stored the whole log. */
void witness_sent(struct consensus *c, node_id_t to, const struct raft_message *m)
{
	const struct raft_append_entries *a = &m->append_entries;
	struct raft_message now = {.type = RAFT_TIMEOUT_NOW};
	struct buf frame = {0};
	size_t end;

	if (m->type != RAFT_APPEND_ENTRIES || a->n_entries > 0 || a->prev_log_index != raft_last_index(&c->raft))
		return;
	now.timeout_now.term = a->term;
	now.timeout_now.last_log_index = a->prev_log_index;
	now.timeout_now.last_log_term = a->prev_log_term;
	(void)wire_encode(&now, &frame, &end, 1);
	(void)c->cb.send(c->cb.ctx, to, frame.data, frame.len); /* the next heartbeat repeats it */
	buf_free(&frame);
}

static void send_image(struct consensus *c, node_id_t to, const struct message_type *type, const struct wire_image *w)
{
	struct buf frame = {0};

	message_encode(type, w, &frame);
	(void)c->cb.send(c->cb.ctx, to, frame.data, frame.len); /* the witness asks again */
	buf_free(&frame);
}

/* ---- on the leader ---- */

struct offer_work {
	node_id_t witness;
	uint64_t after, applied;
	struct store_pin *pin; /* NULL: not begun */
	struct buf image;
};

static void drop_offer(struct consensus *c)
{
	work_free(c, c->offer.image.data, c->offer.image.len);
	c->offer.image = (struct buf){0};
}

static void send_part(struct consensus *c, node_id_t to, uint64_t after, uint64_t at)
{
	struct wire_image part = {.after = after, .tag = c->offer.tag, .total = c->offer.image.len, .at = at};

	part.bytes = (struct message_bin){c->offer.image.data + at, part.total - at};
	if (part.bytes.n > PART_BYTES)
		part.bytes.n = PART_BYTES;
	send_image(c, to, &part_type, &part);
	if (at + part.bytes.n == part.total)
		drop_offer(c);
}

/* [worker] */
static void prepare_cb(struct consensus *c, void *work)
{
	struct offer_work *w = work;
	void *image;
	size_t n;

	store_pin_image(w->pin, &image, &n);
	encrypted_image(c, image, n, w->applied, &w->image);
	free(image);
}

static void prepared_cb(struct consensus *c, void *work)
{
	struct offer_work *w = work;

	drop_offer(c);
	c->offer.image = w->image;
	c->offer.tag = random_u64();
	c->offer.not_before = c->io->time(c->io) + OFFER_EVERY_MS;
	c->offer.work = NULL;
	send_part(c, w->witness, w->after, 0);
	free(w);
}

void witness_prepare_offer(struct consensus *c)
{
	struct offer_work *w = c->offer.work;

	if (!w || w->pin || !c->has_cipher)
		return;
	w->pin = store_pin(c->store);
	w->applied = store_applied(c->store);
	work_start(c, prepare_cb, prepared_cb, w);
}

static void receive_ask(struct consensus *c, node_id_t from, const struct wire_image *ask)
{
	if (ask->tag == c->offer.tag && ask->at > 0 && ask->at < c->offer.image.len) {
		send_part(c, from, ask->after, ask->at);
	} else if (!c->offer.work && backlog_applied(c) >= ask->after && c->io->time(c->io) >= c->offer.not_before) {
		c->offer.work = xcalloc(1, sizeof *c->offer.work);
		*c->offer.work = (struct offer_work){.witness = from, .after = ask->after};
	}
}

/* ---- on the witness ---- */

static bool has_image(const struct compaction *k)
{
	return k->total > 0 && k->image.len == k->total;
}

static void receive_part(struct consensus *c, const struct wire_image *part)
{
	struct compaction *k = &c->compaction;

	if (k->after == 0 || part->after != k->after || part->total < BOX_OVERHEAD ||
	    part->total > SNAPSHOT_BYTES_MAX + BOX_OVERHEAD)
		return;
	if (part->at == 0) {
		k->image.len = 0;
		k->tag = part->tag;
		k->total = part->total;
	}
	if (part->tag != k->tag || part->at != k->image.len || part->bytes.n > k->total - k->image.len)
		return;
	buf_append(&k->image, part->bytes.p, part->bytes.n);
	k->ask_at = 0;
	if (has_image(k)) /* libraft calls witness_snapshot() with its next event */
		raft_set_snapshot_threshold(&c->raft, 1);
}

bool witness_receive(struct consensus *c, node_id_t from, const uint8_t *p, size_t n)
{
	const struct message_type *type = c->is_witness ? &part_type : &ask_type;
	struct wire_image w;

	if ((!c->is_witness && !witness_at(c, from)) || message_decode(type, p, n, &w, NULL) < 0)
		return false;
	if (c->is_witness)
		receive_part(c, &w);
	else
		receive_ask(c, from, &w);
	return true;
}

void witness_apply(struct consensus *c, const struct raft_buffer *box)
{
	struct compaction *k = &c->compaction;

	k->entries++;
	k->bytes += box->len;
	if (k->after)
		buf_append(&k->tail, box->base, box->len);
}

/* Returns whether the log should be replaced. Large commands cause an image to be fetched only once they outweigh it.
 */
static bool is_log_long(const struct consensus *c)
{
	const struct compaction *k = &c->compaction;

	return k->entries >= c->log.entries_max || (k->bytes >= LOG_BYTES_MAX && k->bytes >= 2 * c->log.image_bytes);
}

void witness_step(struct consensus *c)
{
	struct compaction *k = &c->compaction;
	struct consensus_view raft;
	raft_time now;

	if (!c->started || has_image(k) || !is_log_long(c))
		return;
	consensus_view(c, &raft);
	now = c->io->time(c->io);
	if (!raft.leader || now < k->ask_at)
		return;
	if (k->after == 0)
		k->after = raft.applied;
	k->ask_at = now + RETRY_MS;
	send_image(c, raft.leader, &ask_type,
		   &(struct wire_image){.after = k->after, .tag = k->tag, .at = k->image.len});
}

/* The image includes every command up to @after, and the tail has all later ones. */
bool witness_snapshot(struct consensus *c, struct raft_buffer *ret)
{
	struct compaction *k = &c->compaction;

	if (!has_image(k) || encrypted_index(k->image.data) > raft_last_applied(&c->raft))
		return false;
	buf_append(&k->image, k->tail.data, k->tail.len);
	*ret = (struct raft_buffer){k->image.data, k->image.len};
	k->image = (struct buf){0};
	witness_reset(c);
	return true;
}

void witness_reset(struct consensus *c)
{
	struct compaction *k = &c->compaction;

	buf_free(&k->image);
	buf_free(&k->tail);
	*k = (struct compaction){0};
	raft_set_snapshot_threshold(&c->raft, UINT_MAX);
}
