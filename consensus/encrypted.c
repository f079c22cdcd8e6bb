/* SPDX-License-Identifier: Apache-2.0
 * Encrypts commands and snapshots on their way to a witness, and decrypts them on their way back (L44).
 *
 * A box is a head, a nonce, the ciphertext and a tag. The head is authenticated: the ciphertext's length in 4 bytes,
 * then the index and the term in 8 bytes each, all little-endian. An image has the term 0, and the index that it has
 * applied. */
#include "consensus/internal.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

static_assert(BOX_OVERHEAD % 8 == 0, "libraft requires entries of a multiple of 8 bytes");

struct box {
	uint64_t index, term;
	const uint8_t *p;
	size_t plain_bytes;
};

static uint64_t get_u64(const uint8_t *p)
{
	uint64_t v;

	memcpy(&v, p, sizeof v);
	return le64toh(v);
}

uint64_t encrypted_index(const uint8_t *p)
{
	return get_u64(p + 4);
}

static void box_write(const struct consensus *c, const struct box *box, struct buf *ret)
{
	const uint64_t words[] = {htole64(box->index), htole64(box->term)};
	const uint32_t length = htole32((uint32_t)box->plain_bytes);
	uint8_t *at = buf_reserve(ret, box->plain_bytes + BOX_OVERHEAD);

	CHECK(c->has_cipher);
	memcpy(at, &length, sizeof length);
	memcpy(at + sizeof length, words, sizeof words);
	net_cipher_encrypt(&c->cipher, at, BOX_HEAD_BYTES, box->p, box->plain_bytes, at + BOX_HEAD_BYTES);
	ret->len += box->plain_bytes + BOX_OVERHEAD;
}

/* The box that the @n bytes at @p start with. */
static bool box_find(const uint8_t *p, size_t n, struct box *ret)
{
	uint32_t length;

	if (n < BOX_OVERHEAD)
		return false;
	memcpy(&length, p, sizeof length);
	*ret = (struct box){encrypted_index(p), get_u64(p + 12), p, le32toh(length)};
	return ret->plain_bytes <= n - BOX_OVERHEAD;
}

void consensus_set_keys(struct consensus *c, const struct buf *current, const struct buf *const *others, size_t n)
{
	work_wait(c); /* a thread may be encrypting an image */
	c->has_cipher = net_cipher_init(current, &c->cipher) == 0;
	c->n_others = 0;
	for (size_t i = 0; i < n && i < ARRAY_LEN(c->others); i++)
		c->n_others += net_cipher_init(others[i], &c->others[c->n_others]) == 0;
}

static bool box_decrypt(const struct net_cipher *cipher, const struct box *box, uint8_t *ret)
{
	return net_cipher_decrypt(cipher, box->p, BOX_HEAD_BYTES, box->p + BOX_HEAD_BYTES,
				  box->plain_bytes + NET_CIPHER_OVERHEAD, ret) == 0;
}

/* In libraft's memory; NULL if the box is not authentic. */
static uint8_t *box_open(const struct consensus *c, const struct box *box)
{
	uint8_t *plain = raft_malloc(box->plain_bytes + 1);

	CHECK(plain != NULL);
	if (c->has_cipher && box_decrypt(&c->cipher, box, plain))
		return plain;
	for (size_t i = 0; i < c->n_others; i++)
		if (box_decrypt(&c->others[i], box, plain))
			return plain;
	raft_free(plain);
	return NULL;
}

/* ---- to a witness ---- */

void encrypted_image(const struct consensus *c, const void *p, size_t n, uint64_t applied, struct buf *ret)
{
	box_write(c, &(struct box){.index = applied, .p = p, .plain_bytes = n}, ret);
}

/* The copies of the entries point into @ret_boxes. Barriers are empty, and a witness needs the configurations. */
static struct raft_entry *encrypt_entries(const struct consensus *c, const struct raft_append_entries *a,
					  struct buf *ret_boxes)
{
	struct raft_entry *copies = xcalloc(a->n_entries + 1, sizeof *copies);
	size_t at = 0;

	for (unsigned i = 0; i < a->n_entries; i++) {
		const struct raft_entry *e = &a->entries[i];

		if (e->type == RAFT_COMMAND)
			box_write(c, &(struct box){a->prev_log_index + 1 + i, e->term, e->buf.base, e->buf.len},
				  ret_boxes);
	}
	for (unsigned i = 0; i < a->n_entries; i++) {
		copies[i] = a->entries[i];
		if (copies[i].type != RAFT_COMMAND)
			continue;
		copies[i].buf = (struct raft_buffer){ret_boxes->data + at, copies[i].buf.len + BOX_OVERHEAD};
		at += copies[i].buf.len;
	}
	return copies;
}

size_t encrypted_encode(const struct consensus *c, const struct raft_message *message, struct buf *ret,
			size_t *ret_ends, size_t max)
{
	struct raft_message m = *message;
	struct raft_entry *copies = NULL;
	struct buf boxes = {0};
	size_t n;

	if (m.type == RAFT_APPEND_ENTRIES) {
		copies = encrypt_entries(c, &m.append_entries, &boxes);
		m.append_entries.entries = copies;
	} else if (m.type == RAFT_INSTALL_SNAPSHOT) {
		struct raft_install_snapshot *s = &m.install_snapshot;

		encrypted_image(c, s->data.base, s->data.len, s->last_index, &boxes);
		s->data = (struct raft_buffer){boxes.data, boxes.len};
	}
	n = wire_encode(&m, ret, ret_ends, max);
	free(copies);
	buf_free(&boxes);
	return n;
}

/* ---- from a witness ---- */

static bool open_entry(const struct consensus *c, uint64_t index, struct raft_entry *e)
{
	struct box box;
	uint8_t *plain;

	if (!box_find(e->buf.base, e->buf.len, &box) || box.index != index || box.term != e->term)
		return false;
	plain = box_open(c, &box);
	if (!plain)
		return false;
	memcpy(e->buf.base, plain, box.plain_bytes);
	e->buf.len = box.plain_bytes;
	raft_free(plain);
	return true;
}

/* libraft expects the payloads of a batch to be contiguous. */
static bool open_entries(const struct consensus *c, struct raft_append_entries *a)
{
	uint8_t *end = a->n_entries ? a->entries[0].batch : NULL;

	for (unsigned i = 0; i < a->n_entries; i++) {
		struct raft_entry *e = &a->entries[i];

		if (e->type == RAFT_COMMAND && !open_entry(c, a->prev_log_index + 1 + i, e)) {
			raft_free(e->batch);
			raft_free(a->entries);
			return false;
		}
		e->buf.base = memmove(end, e->buf.base, e->buf.len);
		end += e->buf.len;
	}
	return true;
}

/* The first box is an image. Commands that it already includes are skipped by the store. */
static bool replay_box(struct consensus *c, struct store *store, const struct box *box, bool is_first)
{
	uint8_t *plain = is_first == (box->term == 0) ? box_open(c, box) : NULL;
	struct store_result ignored;
	int rc;

	if (!plain)
		return false;
	if (is_first)
		rc = store_restore(store, plain, box->plain_bytes);
	else if (c->cb.admit && c->cb.admit(c->cb.ctx, box->index, plain, box->plain_bytes) == CONSENSUS_SKIP)
		rc = store_skip(store, box->index, plain, box->plain_bytes, &ignored);
	else
		rc = store_apply(store, box->index, plain, box->plain_bytes, &ignored);
	raft_free(plain);
	if (rc == -EPROTONOSUPPORT)
		fsm_too_new(c, "a state snapshot");
	return rc == 0;
}

static bool replay(struct consensus *c, const struct raft_install_snapshot *s, struct store *store)
{
	const uint8_t *p = s->data.base;
	struct box box;

	for (size_t at = 0; at < s->data.len; at += box.plain_bytes + BOX_OVERHEAD)
		if (!box_find(p + at, s->data.len - at, &box) || box.index > s->last_index ||
		    !replay_box(c, store, &box, at == 0))
			return false;
	return s->data.len > 0;
}

static bool open_snapshot(struct consensus *c, struct raft_install_snapshot *s)
{
	struct store *store = NULL;
	void *image = NULL;
	size_t n = 0;

	CHECK(store_open(":memory:", &store, NULL) == 0);
	if (replay(c, s, store))
		store_snapshot(store, &image, &n);
	(void)store_close(store);
	raft_free(s->data.base);
	if (!image) {
		raft_configuration_close(&s->conf);
		return false;
	}
	s->data = (struct raft_buffer){raft_malloc(n), n};
	CHECK(s->data.base != NULL);
	memcpy(s->data.base, image, n);
	free(image);
	return true;
}

bool encrypted_open(struct consensus *c, struct raft_message *m)
{
	if (m->type == RAFT_APPEND_ENTRIES)
		return open_entries(c, &m->append_entries);
	return m->type != RAFT_INSTALL_SNAPSHOT || open_snapshot(c, &m->install_snapshot);
}
