/* SPDX-License-Identifier: Apache-2.0
 * Passes an uploaded body to kedged one chunk at a time, while the next chunk arrives. */
#include "features/web/internal.h"

#include "base/codec.h"

#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FINISH_TIME    (USEC_PER_SEC * 30 * 60) /* kedged flushes and inspects the file */
#define FINISH_PER_GIB (2 * USEC_PER_SEC)
#define HEADERS_EVERY  (60 * USEC_PER_SEC)

struct upload {
	uint64_t id, sent;
	EVP_MD_CTX *digest;
	bool is_waiting; /* for kedged */
	usec_t headers_until;
};

static void send_step(struct request *r, const char *method, const struct arg *args, link_reply_fn done)
{
	struct upload *u = r->state;
	struct buf params = {0};

	call_params(args, &params);
	u->is_waiting = true;
	link_call(&r->credential, &(struct call){WEB_INVOKE, method, &params, u->id}, done, r);
	buf_free(&params);
}

static void finished_cb(void *ctx, const struct link_reply *reply)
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

	CHECK(EVP_DigestFinal_ex(u->digest, hash, NULL) == 1);
	hex_encode(hash, DIGEST_BYTES_MAX / 2, digest);
	conn_extend(r, FINISH_TIME + (u->sent >> 30) * FINISH_PER_GIB);
	send_step(r, "upload.end",
		  ARGS(ARG_STR("digest", json_object_get(r->params, "digest") ? expected : digest),
		       ARG_IF(r->name[0], ARG_STR("name", r->name)),
		       ARG_IF(json_object_get(r->params, "project"),
			      ARG_STR("project", member_text(r->params, "project"))),
		       ARG_IF(copies, ARG_U64("copies", (uint64_t)json_integer_value(copies)))),
		  finished_cb);
}

static void stored_cb(void *ctx, const struct link_reply *reply);

static void send_chunk(struct request *r)
{
	size_t n = r->body.len < UPLOAD_CHUNK_BYTES ? r->body.len : UPLOAD_CHUNK_BYTES;
	struct upload *u = r->state;

	CHECK(EVP_DigestUpdate(u->digest, r->body.data, n) == 1);
	send_step(r, "upload.data", ARGS(ARG_U64("offset", u->sent), ARG_BIN("data", r->body.data, n)), stored_cb);
	buf_consume(&r->body, n);
	u->sent += n;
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

static void stored_cb(void *ctx, const struct link_reply *reply)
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
	send_step(r, "upload.begin", NULL, stored_cb);
}
