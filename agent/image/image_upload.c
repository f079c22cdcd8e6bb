/* SPDX-License-Identifier: Apache-2.0
 * What administrators send: piece by piece on one connection, to which it belongs. One piece is written at a time, on a
 * worker; what ends before its end is removed. */
#include "agent/image/images_internal.h"
#include "proto/result.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define COPIES_USUAL      2
#define UPLOAD_ZEROES_MAX (256u << 20) /* in one request, which must hash them */

struct image_upload {
	struct image_job job;
	struct image_upload *next;
	const void *conn;        /* NULL: closed, it goes when its job is done */
	struct request *request; /* to be answered; NULL: none */
	bool busy;
	struct image_writer *writer;
	/* the piece, or the end */
	const uint8_t *data;
	size_t n;
	uint64_t expected, zeroes;     /* of the whole, and before the piece */
	char digest[DIGEST_BYTES_MAX]; /* "": the client did not hash it */
	char name[NAME_BYTES_MAX];     /* "": a file, not an image */
	char project[NAME_BYTES_MAX];  /* as the request names it, or "" */
	uint32_t copies;
	struct image_info info;
	int rc;
	struct err e;
};

static struct image_upload *find(struct images *im, const void *conn)
{
	for (struct image_upload *u = im->uploads; u; u = u->next)
		if (u->conn == conn)
			return u;
	return NULL;
}

static void release(struct images *im, struct image_upload *u)
{
	struct image_upload **at = &im->uploads;

	while (*at != u)
		at = &(*at)->next;
	*at = u->next;
	im->n_uploads--;
	u->writer = image_writer_free(u->writer);
	free(u);
}

static void answer(struct images *im, struct image_upload *u, int code, const char *text, const struct buf *result)
{
	struct request *r = u->request;

	u->request = NULL;
	im->config.answer(r, code, text, result);
}

/* What the disk says becomes what the administrator is told. */
static int code_of(int rc)
{
	return rc == -EINVAL || rc == -EBADMSG ? PROTO_E_INVALID : rc == -ENOSPC ? PROTO_E_TOO_MANY : PROTO_E_INTERNAL;
}

/* ---- jobs ---- */

static void open_run(struct image_job *j)
{
	struct image_upload *u = (struct image_upload *)(void *)j;

	u->rc = image_writer_open(&j->im->space, &u->writer, &u->e);
	if (u->rc == 0 && u->expected)
		u->rc = image_writer_expect(u->writer, u->expected, &u->e);
}

static void data_run(struct image_job *j)
{
	struct image_upload *u = (struct image_upload *)(void *)j;

	image_writer_skip(u->writer, u->zeroes);
	u->rc = image_writer_add(u->writer, u->data, u->n, &u->e);
}

static void end_run(struct image_job *j)
{
	struct image_upload *u = (struct image_upload *)(void *)j;

	u->rc = image_writer_finish(u->writer, u->digest[0] ? u->digest : NULL, &u->e);
	if (u->rc == 0)
		memcpy(u->digest, image_writer_digest(u->writer), sizeof u->digest);
	if (u->rc == 0 && u->name[0])
		u->rc = image_inspect(image_writer_path(u->writer), &j->im->closing, &u->info, &u->e);
	if (u->rc == 0)
		u->rc = image_writer_keep(u->writer, &u->e);
}

static void begin_job(struct images *im, struct image_upload *u, struct request *r, void (*run)(struct image_job *j),
		      void (*done)(struct image_job *j))
{
	u->request = r;
	u->busy = true;
	u->job.run = run;
	u->job.done = done;
	image_job_begin(im, &u->job);
}

static void finish_piece(struct image_job *j, const struct buf *result)
{
	struct image_upload *u = (struct image_upload *)(void *)j;

	u->busy = false;
	if (u->rc < 0)
		answer(j->im, u, code_of(u->rc), u->e.text, NULL);
	else
		answer(j->im, u, 0, NULL, result);
	if (u->rc < 0 || !u->conn || atomic_load(&j->im->closing))
		release(j->im, u);
}

static void piece_done(struct image_job *j)
{
	finish_piece(j, NULL);
}

static void put_max_zeroes(const void *, struct result_out *out)
{
	result_put_u64(out, UPLOAD_ZEROES_MAX);
}

static const struct result_key upload_begun_keys[] = {
	{"max_zeroes", RESULT_INTEGER, .put = put_max_zeroes, .help = "the limit of `zeroes` in `upload.data`"},
	{0},
};
const struct result upload_begun_result = {"UploadBegun", upload_begun_keys};

static void open_done(struct image_job *j)
{
	struct buf result = {0};

	result_encode(&upload_begun_result, j, &result);
	finish_piece(j, &result);
	buf_free(&result);
}

/* ---- the end ---- */

static void put_bytes(const void *row, struct result_out *out)
{
	const struct image_upload *u = row;

	result_put_u64(out, image_writer_bytes(u->writer));
}

#define S struct image_upload
static const struct result_key image_keys[] = {
	{"name", RESULT_STRING, FROM(name),
	 .help = "this key and the following ones, except `node`, only for an image"},
	{"size", RESULT_INTEGER, FROM(info.size)},
	{"format", RESULT_STRING, FROM(info.format)},
	{"copies", RESULT_INTEGER, FROM(copies)},
	{"needs_uefi", RESULT_BOOLEAN, FROM(info.needs_uefi)},
	{"has_check", RESULT_BOOLEAN, FROM(info.declaration.has_check), WHEN(info.is_container),
	 .help = "a container image has a health check"},
	{"volumes", RESULT_STRING, FROM(info.declaration.volumes), WHEN(info.is_container),
	 .help = "the paths that it declares"},
	{0},
};
#undef S
static const struct result image_result = {"UploadedImage", image_keys};

/* These keys are also the parameters of image.add and image.held. */
#define S struct image_upload
static const struct result_key file_keys[] = {
	{"digest", RESULT_STRING, FROM(digest)},
	{"bytes", RESULT_INTEGER, .put = put_bytes},
	{"", RESULT_KEYS, WHEN(name), .of = &image_result},
	{0},
};
#undef S
static const struct result file_result = {"UploadedFile", file_keys};

#define S struct image_upload
static const struct result_key upload_ended_keys[] = {
	{"", RESULT_KEYS, .of = &file_result},
	{"node", RESULT_STRING, VIA(job.im, config.name), .help = "that has the file"},
	{0},
};
#undef S
const struct result upload_ended_result = {"Upload", upload_ended_keys};

static void logged(void *ctx, const struct reply *reply)
{
	struct image_upload *u = ctx;
	struct buf result = {0};

	result_encode(&upload_ended_result, u, &result);
	u->busy = false;
	answer(u->job.im, u, reply->error.code, reply->error.text, &result);
	buf_free(&result);
	release(u->job.im, u);
}

/* The file is here: now it becomes an image, or this node its holder. */
static void end_done(struct image_job *j)
{
	struct image_upload *u = (struct image_upload *)(void *)j;
	struct images *im = j->im;
	struct buf params = {0};
	struct pack p = {.out = &params};

	if (u->rc < 0 || atomic_load(&im->closing)) {
		u->busy = false;
		answer(im, u, u->rc < 0 && u->rc != -ECANCELED ? code_of(u->rc) : PROTO_E_UNREACHABLE, u->e.text, NULL);
		release(im, u);
		return;
	}
	(void)image_arrived(im, u->digest);
	pack_map(&p);
	result_pack_keys(&p, &file_result, u);
	call_pack(&p, ARGS(ARG_U64("node", im->config.self), ARG_IF(u->project[0], ARG_STR("project", u->project)),
			   ARG_IF(!u->name[0], ARG_BOOL("held", true)), ARG_NEW_SESSION));
	pack_end(&p);
	call_packed(im->config.caller_for(u->request), u->name[0] ? "image.add" : "image.held", &params, logged, u);
	buf_free(&params);
}

/* ---- requests ---- */

static void begin(struct images *im, struct request *r, const void *conn, const struct msgpack_object *params)
{
	struct image_upload *u = find(im, conn);

	if (u || im->n_uploads >= UPLOADS_MAX) {
		im->config.answer(r, PROTO_E_TOO_MANY,
				  u ? "an upload is already in progress on this connection"
				    : "too many concurrent uploads",
				  NULL);
		return;
	}
	u = xcalloc(1, sizeof *u);
	u->conn = conn;
	u->next = im->uploads;
	im->uploads = u;
	im->n_uploads++;
	(void)unpack_u64(unpack_key(params, "expected_bytes"), &u->expected);
	image_reserve(im);
	begin_job(im, u, r, open_run, open_done);
}

static void data(struct images *im, struct image_upload *u, struct request *r, const struct msgpack_object *params)
{
	uint64_t offset = UINT64_MAX;

	(void)unpack_u64(unpack_key(params, "offset"), &offset);
	if (offset != image_writer_bytes(u->writer) || !unpack_bin(unpack_key(params, "data"), &u->data, &u->n) ||
	    u->n > UPLOAD_CHUNK_BYTES) {
		im->config.answer(r, PROTO_E_INVALID, "upload: chunks must be sent in order", NULL);
		return;
	}
	u->zeroes = 0;
	(void)unpack_u64(unpack_key(params, "zeroes"), &u->zeroes);
	if (u->zeroes > UPLOAD_ZEROES_MAX || offset + u->zeroes > VOLUME_BYTES_MAX) {
		im->config.answer(r, PROTO_E_INVALID, "upload: too many zeroes", NULL);
		return;
	}
	begin_job(im, u, r, data_run, piece_done);
}

static void end(struct images *im, struct image_upload *u, struct request *r, const struct msgpack_object *params)
{
	const struct msgpack_object *name = unpack_key(params, "name"), *digest = unpack_key(params, "digest");
	uint64_t copies = COPIES_USUAL;

	(void)unpack_u64(unpack_key(params, "copies"), &copies);
	(void)unpack_str(unpack_key(params, "project"), u->project, sizeof u->project);
	u->digest[0] = '\0';
	if (digest && (!unpack_str(digest, u->digest, sizeof u->digest) || !image_is_digest(u->digest)))
		im->config.answer(r, PROTO_E_INVALID, "upload: the digest must have 64 hexadecimal digits", NULL);
	else if (name && (!unpack_str(name, u->name, sizeof u->name) || !name_is_valid(u->name)))
		im->config.answer(r, PROTO_E_INVALID,
				  "invalid name: use at most 63 letters, digits, '.', '_' and '-', beginning with a "
				  "letter or digit",
				  NULL);
	else if (copies < 1 || copies > NODES_MAX)
		im->config.answer(r, PROTO_E_INVALID, "copies must be from 1 to 64", NULL);
	else
		begin_job(im, u, r, end_run, end_done);
	u->copies = (uint32_t)copies;
}

void images_request(struct images *im, struct request *r, const void *conn, const char *method,
		    const struct msgpack_object *params)
{
	struct image_upload *u = find(im, conn);

	if (atomic_load(&im->closing))
		im->config.answer(r, PROTO_E_UNREACHABLE, "kedged is stopping", NULL);
	else if (strcmp(method, "upload.begin") == 0)
		begin(im, r, conn, params);
	else if (!u || u->busy)
		im->config.answer(r, PROTO_E_INVALID,
				  u ? "upload: the previous request is still in progress"
				    : "upload: no upload is in progress",
				  NULL);
	else if (strcmp(method, "upload.data") == 0)
		data(im, u, r, params);
	else
		end(im, u, r, params);
}

void images_conn_closed(struct images *im, const void *conn)
{
	struct image_upload *u = find(im, conn);

	if (!u)
		return;
	u->conn = NULL;
	if (!u->busy)
		release(im, u);
}

void image_uploads_free(struct images *im)
{
	while (im->uploads)
		release(im, im->uploads);
}
