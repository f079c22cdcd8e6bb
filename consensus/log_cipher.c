/* SPDX-License-Identifier: Apache-2.0
 * Encrypts commands and snapshots on their way to libraft's files, and decrypts them on their way back.
 *
 * This is the lowest wrapper of raft_io, so the watermark sees plaintext. A payload becomes a magic number followed by
 * the output of the AEAD. Barriers and configurations stay as they are, because libraft writes some of them itself. */
#include "consensus/watermark.h"
#include "storage/storage.h"

#include <endian.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MAGIC       "\xc1KL1" /* MessagePack never uses 0xc1, and a database starts with a letter */
#define MAGIC_BYTES (sizeof MAGIC - 1)
#define OVERHEAD    (MAGIC_BYTES + STORAGE_AEAD_OVERHEAD)

_Static_assert(OVERHEAD % 8 == 0, "libraft requires entries of a multiple of 8 bytes");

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

struct put {
	struct raft_io_snapshot_put req, *outer;
	raft_io_snapshot_put_cb cb;
	struct raft_snapshot snapshot;
	struct raft_buffer payload;
	uint8_t bytes[];
};

static void put_cb(struct raft_io_snapshot_put *req, int status)
{
	struct put *p = req->data;

	p->cb(p->outer, status);
	free(p);
}

static int put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
	       const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	const struct log_cipher *c = cipher_of(io);
	struct put *p = xcalloc(1, sizeof *p + snapshot->bufs[0].len + OVERHEAD);
	int rv;

	CHECK(snapshot->n_bufs == 1);
	p->req.data = p;
	p->outer = req;
	p->cb = cb;
	p->payload = encrypt(c, position_of(snapshot->term, snapshot->index), snapshot->bufs[0], p->bytes);
	p->snapshot = *snapshot;
	p->snapshot.bufs = &p->payload;
	rv = c->inner.snapshot_put(io, trailing, &p->req, &p->snapshot, put_cb);
	if (rv != 0)
		free(p);
	return rv;
}

struct get {
	struct raft_io_snapshot_get req, *outer;
	raft_io_snapshot_get_cb cb;
	const struct log_cipher *cipher;
};

static void get_cb(struct raft_io_snapshot_get *req, struct raft_snapshot *snapshot, int status)
{
	struct get *g = req->data;

	if (status == 0 && !decrypt_snapshot(g->cipher, snapshot)) {
		log_content_free(&(struct log_content){.snapshot = snapshot});
		snapshot = NULL;
		status = RAFT_CORRUPT;
	}
	g->cb(g->outer, snapshot, status);
	free(g);
}

static int get(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
	struct get *g = xcalloc(1, sizeof *g);
	int rv;

	*g = (struct get){{.data = g}, req, cb, cipher_of(io)};
	rv = g->cipher->inner.snapshot_get(io, &g->req, get_cb);
	if (rv != 0)
		free(g);
	return rv;
}

void log_cipher_attach(struct disk *d, const uint8_t *storage_key)
{
	d->cipher = (struct log_cipher){.inner = d->io};
	storage_derive(storage_key, "kedge raft log 1", NULL, 0, d->cipher.key, sizeof d->cipher.key);
	d->io.load = load;
	d->io.append = append;
	d->io.snapshot_put = put;
	d->io.snapshot_get = get;
}
