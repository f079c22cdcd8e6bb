/* SPDX-License-Identifier: Apache-2.0
 * Encrypts commands and snapshots on their way to libraft's files, and decrypts them on their way back.
 *
 * This is the lowest wrapper of raft_io, so the watermark sees plaintext. A payload becomes a magic number followed by
 * the output of the AEAD. Barriers and configurations stay as they are, because libraft writes some of them itself. */
#include "consensus/watermark.h"
#include "base/storage/storage.h"

#include <endian.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MAGIC       "\xc1KL1" /* MessagePack never uses 0xc1, and a database starts with a letter */
#define MAGIC_BYTES (sizeof MAGIC - 1)
#define OVERHEAD    (MAGIC_BYTES + STORAGE_AEAD_OVERHEAD)

static_assert(OVERHEAD % 8 == 0, "libraft requires entries of a multiple of 8 bytes");

/* The authenticated data. raft_io does not tell the index of an entry, so that is 0. */
struct position {
	uint64_t term, index;
};

static struct position position_of(raft_term term, raft_index index)
{
	return (struct position){htole64(term), htole64(index)};
}

static struct log_cipher *cipher_of(struct raft_io *io)
{
	return &CONTAINER_OF(io, struct disk, io)->cipher;
}

static struct raft_buffer encrypt(const struct log_cipher *c, struct position at, struct raft_buffer plain,
				  uint8_t *ret)
{
	memcpy(ret, MAGIC, MAGIC_BYTES);
	storage_encrypt(c->key, &at, sizeof at, plain.base, plain.len, ret + MAGIC_BYTES);
	return (struct raft_buffer){ret, plain.len + OVERHEAD};
}

/* In place. */
static bool decrypt(const struct log_cipher *c, struct position at, struct raft_buffer *payload)
{
	const uint8_t *p = payload->base;
	uint8_t *plain;
	bool is_authentic;

	if (payload->len < OVERHEAD || memcmp(p, MAGIC, MAGIC_BYTES) != 0)
		return c->accepts_plaintext;
	plain = xcalloc(1, payload->len);
	is_authentic = storage_decrypt(c->key, &at, sizeof at, p + MAGIC_BYTES, payload->len - MAGIC_BYTES, plain) == 0;
	if (is_authentic) {
		payload->len -= OVERHEAD;
		memcpy(payload->base, plain, payload->len);
	}
	free(plain);
	return is_authentic;
}

static bool decrypt_snapshot(const struct log_cipher *c, struct raft_snapshot *snapshot)
{
	CHECK(snapshot->n_bufs == 1);
	return decrypt(c, position_of(snapshot->term, snapshot->index), &snapshot->bufs[0]);
}

/* Returns the reason of a failure, or NULL. The key has been verified, so a failure means damage. */
static const char *decrypt_log(const struct log_cipher *c, struct log_content *log)
{
	if (log->snapshot && !decrypt_snapshot(c, log->snapshot))
		return "the snapshot has a wrong checksum";
	for (size_t i = 0; i < log->n; i++) {
		struct raft_entry *entry = &log->entries[i];

		if (entry->type == RAFT_COMMAND && !decrypt(c, position_of(entry->term, 0), &entry->buf))
			return "an entry was not encrypted by this node";
	}
	return NULL;
}

static int load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot, raft_index *start,
		struct raft_entry *entries[], size_t *n)
{
	const struct log_cipher *c = cipher_of(io);
	int rv = c->inner.load(io, term, vote, snapshot, start, entries, n);
	struct log_content log;
	const char *reason;

	if (rv != 0)
		return rv;
	log = (struct log_content){*term, *vote, *snapshot, *start, *entries, *n};
	reason = decrypt_log(c, &log);
	if (!reason)
		return 0;
	log_content_free(&log);
	*snapshot = NULL;
	*entries = NULL;
	*n = 0;
	(void)snprintf(io->errmsg, sizeof io->errmsg, "%s", reason);
	return RAFT_CORRUPT;
}

struct append {
	struct raft_io_append req, *outer;
	raft_io_append_cb cb;
	struct raft_entry entries[]; /* followed by the encrypted payloads */
};

static void append_cb(struct raft_io_append *req, int status)
{
	struct append *a = req->data;

	a->cb(a->outer, status);
	free(a);
}

static int append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[], unsigned n,
		  raft_io_append_cb cb)
{
	const struct log_cipher *c = cipher_of(io);
	size_t bytes = sizeof(struct append) + n * sizeof *entries;
	struct append *a;
	uint8_t *at;
	int rv;

	for (unsigned i = 0; i < n; i++)
		bytes += entries[i].buf.len + OVERHEAD;
	a = xcalloc(1, bytes);
	a->req.data = a;
	a->outer = req;
	a->cb = cb;
	at = (uint8_t *)&a->entries[n];
	for (unsigned i = 0; i < n; i++) {
		a->entries[i] = entries[i];
		if (entries[i].type != RAFT_COMMAND)
			continue;
		a->entries[i].buf = encrypt(c, position_of(entries[i].term, 0), entries[i].buf, at);
		at += a->entries[i].buf.len;
	}
	rv = c->inner.append(io, &a->req, a->entries, n, append_cb);
	if (rv != 0)
		free(a);
	return rv;
}

/* ---- snapshots, which are too large for the loop ---- */

/* May free @d. */
static void close_step(struct disk *d)
{
	if (d->cipher.is_closed && d->cipher.n_working == 0 && d->cipher.close_cb)
		d->cipher.close_cb(&d->io);
}

static void closed_cb(struct raft_io *io)
{
	cipher_of(io)->is_closed = true;
	close_step(CONTAINER_OF(io, struct disk, io));
}

static void close_log(struct raft_io *io, raft_io_close_cb cb)
{
	struct log_cipher *c = cipher_of(io);

	c->is_closing = true;
	c->close_cb = cb;
	c->inner.close(io, closed_cb);
}

static void begin_work(struct raft_io *io, uv_work_t *work, uv_work_cb run, uv_after_work_cb done)
{
	cipher_of(io)->n_working++;
	CHECK(uv_queue_work(cipher_of(io)->loop, work, run, done) == 0);
}

static void end_work(struct raft_io *io)
{
	cipher_of(io)->n_working--;
	close_step(CONTAINER_OF(io, struct disk, io));
}

struct put {
	struct raft_io_snapshot_put req, *outer;
	raft_io_snapshot_put_cb cb;
	struct raft_io *io;
	uv_work_t work;
	unsigned trailing;
	struct raft_snapshot snapshot;
	struct raft_buffer payload;
};

static void put_cb(struct raft_io_snapshot_put *req, int status)
{
	struct put *p = CONTAINER_OF(req, struct put, req);

	p->cb(p->outer, status);
	free(p->payload.base);
	free(p);
}

/* [worker] */
static void encrypt_cb(uv_work_t *work)
{
	struct put *p = CONTAINER_OF(work, struct put, work);
	const struct raft_buffer plain = p->snapshot.bufs[0];

	p->payload = encrypt(cipher_of(p->io), position_of(p->snapshot.term, p->snapshot.index), plain,
			     xcalloc(1, plain.len + OVERHEAD));
	p->snapshot.bufs = &p->payload;
}

/* libraft's own put also waits for a worker before it orders itself with appends. */
static void encrypted_cb(uv_work_t *work, int)
{
	struct put *p = CONTAINER_OF(work, struct put, work);
	struct raft_io *io = p->io;
	const struct log_cipher *c = cipher_of(io);
	int rv = c->is_closing ? RAFT_CANCELED : c->inner.snapshot_put(io, p->trailing, &p->req, &p->snapshot, put_cb);

	if (rv != 0)
		put_cb(&p->req, rv);
	end_work(io);
}

static int put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
	       const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct put *p;

	CHECK(snapshot->n_bufs == 1);
	if (cipher_of(io)->is_closing)
		return RAFT_CANCELED;
	p = xcalloc(1, sizeof *p);
	*p = (struct put){.outer = req, .cb = cb, .io = io, .trailing = trailing, .snapshot = *snapshot};
	begin_work(io, &p->work, encrypt_cb, encrypted_cb);
	return 0;
}

struct get {
	struct raft_io_snapshot_get req, *outer;
	raft_io_snapshot_get_cb cb;
	struct raft_io *io;
	uv_work_t work;
	struct raft_snapshot *snapshot;
	int status;
};

/* [worker] */
static void decrypt_cb(uv_work_t *work)
{
	struct get *g = CONTAINER_OF(work, struct get, work);

	if (g->status != 0 || decrypt_snapshot(cipher_of(g->io), g->snapshot))
		return;
	log_content_free(&(struct log_content){.snapshot = g->snapshot});
	g->snapshot = NULL;
	g->status = RAFT_CORRUPT;
}

static void decrypted_cb(uv_work_t *work, int)
{
	struct get *g = CONTAINER_OF(work, struct get, work);
	struct raft_io *io = g->io;

	g->cb(g->outer, g->snapshot, g->status);
	free(g);
	end_work(io);
}

static void get_cb(struct raft_io_snapshot_get *req, struct raft_snapshot *snapshot, int status)
{
	struct get *g = CONTAINER_OF(req, struct get, req);

	g->snapshot = snapshot;
	g->status = status;
	begin_work(g->io, &g->work, decrypt_cb, decrypted_cb);
}

static int get(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
	struct get *g = xcalloc(1, sizeof *g);
	int rv;

	*g = (struct get){.outer = req, .cb = cb, .io = io};
	rv = cipher_of(io)->inner.snapshot_get(io, &g->req, get_cb);
	if (rv != 0)
		free(g);
	return rv;
}

void log_cipher_attach(struct disk *d, uv_loop_t *loop, const uint8_t *storage_key)
{
	d->cipher = (struct log_cipher){.inner = d->io, .loop = loop};
	storage_derive(storage_key, "kedge raft log 1", NULL, 0, d->cipher.key, sizeof d->cipher.key);
	d->io.close = close_log;
	d->io.load = load;
	d->io.append = append;
	d->io.snapshot_put = put;
	d->io.snapshot_get = get;
}
