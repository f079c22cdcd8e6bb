/* SPDX-License-Identifier: Apache-2.0
 * Passes an uploaded body to kedged one chunk at a time, while the next chunk arrives. */
#include "features/web/internal.h"

#include "base/codec.h"

#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FINISH_TIME   (USEC_PER_SEC * 30 * 60) /* kedged flushes and inspects the file */
#define HEADERS_EVERY (60 * USEC_PER_SEC)

struct upload {
	uint64_t id, sent;
	EVP_MD_CTX *digest;
	bool is_waiting; /* for kedged */
	usec_t headers_until;
};

static void send_step(struct request *r, const char *method, struct pack *p, reply_fn done)
{
	struct upload *u = r->state;

	pack_end(p);
	u->is_waiting = true;
	link_call(&r->credential, &(struct call){WEB_INVOKE, method, p->out, u->id}, done, r);
	buf_free(p->out);
}

static void finished_cb(void *ctx, const struct reply *reply)
{
	if (!request_failed(ctx, reply))
		request_succeed(ctx, 201, "", reply->result);
}

/* kedged compares the digest with what it has stored, so the client's own covers the whole path. */
static void finish(struct request *r)
{
	const json_t *copies = json_object_get(r->params, "copies");
	const char *expected = member_text(r->params, "digest");
	unsigned char hash[EVP_MAX_MD_SIZE];
	struct upload *u = r->state;
	char digest[DIGEST_BYTES_MAX];
	struct buf params = {0};
	struct pack p = {.out = &params};

	CHECK(EVP_DigestFinal_ex(u->digest, hash, NULL) == 1);
	hex_encode(hash, DIGEST_BYTES_MAX / 2, digest);
	pack_map(&p);
	pack_kv_str(&p, "digest", json_object_get(r->params, "digest") ? expected : digest);
	if (r->name[0])
		pack_kv_str(&p, "name", r->name);
	if (json_object_get(r->params, "project"))
		pack_kv_str(&p, "project", member_text(r->params, "project"));
	if (copies)
		pack_kv_u64(&p, "copies", (uint64_t)json_integer_value(copies));
	conn_extend(r, FINISH_TIME);
	send_step(r, "upload.end", &p, finished_cb);
}

static void stored_cb(void *ctx, const struct reply *reply);

static void send_chunk(struct request *r)
{
	size_t n = r->body.len < UPLOAD_CHUNK_BYTES ? r->body.len : UPLOAD_CHUNK_BYTES;
	struct upload *u = r->state;
	struct buf params = {0};
	struct pack p = {.out = &params};

	CHECK(EVP_DigestUpdate(u->digest, r->body.data, n) == 1);
	pack_map(&p);
	pack_kv_u64(&p, "offset", u->sent);
	pack_key(&p, "data");
	pack_bin(&p, r->body.data, n);
	buf_consume(&r->body, n);
	u->sent += n;
	send_step(r, "upload.data", &p, stored_cb);
}

static void advance(struct request *r)
{
	const struct upload *u = r->state;
	bool is_complete = r->received == r->expected;

	conn_extend(r, IDLE_TIME);
	if (!u->is_waiting && u->sent == r->expected)
		finish(r);
	else if (!u->is_waiting && (is_complete || r->body.len >= UPLOAD_CHUNK_BYTES))
		send_chunk(r);
	conn_pause(r, is_complete || !r->is_admitted || r->body.len >= UPLOAD_CHUNK_BYTES);
}

static void stored_cb(void *ctx, const struct reply *reply)
{
	struct request *r = ctx;

	if (request_failed(r, reply))
		return;
	((struct upload *)r->state)->is_waiting = false;
	r->is_admitted = true;
	conn_continue(r);
	advance(r);
}

static void tick(struct request *r, usec_t now)
{
	struct upload *u = r->state;

	if (now < u->headers_until)
		return;
	u->headers_until = now + HEADERS_EVERY; /* lws takes new ones with the next read */
	conn_drop_headers(r);
}

static void end(struct request *r)
{
	struct upload *u = r->state;

	link_call(&r->credential, &(struct call){WEB_UPLOAD_ABORT, .upload = u->id}, NULL, NULL);
	EVP_MD_CTX_free(u->digest);
	free(u);
}

void upload_start(struct request *r)
{
	static const struct request_ops ops = {.input = advance, .tick = tick, .end = end};
	static uint64_t ids;
	struct buf params = {0};
	struct pack p = {.out = &params};
	struct upload *u;

	if (r->headers.if_match[0] || r->headers.if_none_match[0]) {
		request_fail(r, 400, PROTO_E_INVALID, "uploads take no preconditions; an image is never replaced");
		return;
	}
	u = xcalloc(1, sizeof *u);
	*u = (struct upload){
		.id = ++ids, .digest = EVP_MD_CTX_new(), .headers_until = clock_boottime() + HEADERS_EVERY};
	CHECK(u->digest && EVP_DigestInit_ex(u->digest, EVP_sha256(), NULL) == 1);
	r->ops = &ops;
	r->state = u;
	pack_map(&p);
	send_step(r, "upload.begin", &p, stored_cb);
}
