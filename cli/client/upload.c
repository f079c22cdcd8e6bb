/* SPDX-License-Identifier: Apache-2.0
 * Sending files to the cluster: piece by piece on one connection. */
#include "cli/client/upload.h"

#include "cli/client/follow.h"
#include "cli/arguments/size.h"
#include "cli/client/release.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PIECE_MAX_TIME (60 * USEC_PER_SEC)
#define END_MAX_TIME   (900 * USEC_PER_SEC) /* it is synced, and a large image is checked */
#define END_PER_GIB    (2 * USEC_PER_SEC)
#define BLOCK_BYTES    4096
#define TELL_EVERY     (200 * USEC_PER_MS)
#define COPIES_MAX     (10 * USEC_PER_SEC)
#define LOOK_EVERY     (200 * USEC_PER_MS)

struct progress {
	const char *label;
	uint64_t done, total; /* total 0: not known */
	usec_t next;
	bool shown;
};

static void tell(struct progress *p, const char *more)
{
	usec_t now = clock_boottime();
	char done[32], total[32], label[CELL_BYTES];

	if (!isatty(STDERR_FILENO) || (now < p->next && !more))
		return;
	p->next = now + TELL_EVERY;
	p->shown = true;
	text_fit(label, sizeof label, p->label);
	size_format(p->done, done, sizeof done);
	size_format(p->total, total, sizeof total);
	(void)fprintf(stderr, "\r\033[K%s: %s%s%s%s", text_plain(label), done, p->total ? " of " : "",
		      p->total ? total : "", more ? more : "");
}

static void tell_end(const struct progress *p)
{
	if (p->shown)
		(void)fprintf(stderr, "\r\033[K");
}

int upload_open(const char *path, FILE **ret, struct err *e)
{
	FILE *f = fopen(path, "re");
	struct stat st;

	if (!f)
		return err_set(e, PROTO_E_INVALID, "read %s: %s", path, strerror(errno));
	if (fstat(fileno(f), &st) < 0 || S_ISDIR(st.st_mode)) {
		(void)fclose(f);
		return err_set(e, PROTO_E_INVALID, "read %s: not a regular file", path);
	}
	*ret = f;
	return 0;
}

int upload_digest(const char *path, char ret[DIGEST_BYTES_MAX], struct err *e)
{
	struct net_digest *sum;
	uint8_t *room;
	FILE *f;
	size_t n;
	int rc = upload_open(path, &f, e);

	if (rc < 0)
		return rc;
	sum = net_digest_new();
	room = xcalloc(1, UPLOAD_CHUNK_BYTES);
	while ((n = fread(room, 1, UPLOAD_CHUNK_BYTES, f)) > 0)
		net_digest_add(sum, room, n);
	if (ferror(f))
		rc = err_set(e, PROTO_E_INVALID, "read %s: %s", path, strerror(errno));
	net_digest_end(sum, ret);
	(void)net_digest_free(sum);
	free(room);
	(void)fclose(f);
	return rc;
}

static int exchange(struct net_client *client, const char *method, const struct arg *params, usec_t patience,
		    struct rpc_answer *ret, struct err *e)
{
	if (deadline_passed())
		return err_set(e, PROTO_E_TIMED_OUT, "the upload timed out (see --timeout)");
	return rpc_exchange(client, method, params, clock_boottime() + deadline_request(patience), ret, e);
}

struct sending {
	struct net_client *client;
	const struct upload *upload;
	struct progress progress;
	struct rpc_answer *answer;
	uint64_t max_zeroes; /* in one request */
	uint64_t zeroes;     /* read, and not sent yet */
	uint8_t chunk[UPLOAD_CHUNK_BYTES];
};

static bool is_zero(const uint8_t *p, size_t n)
{
	return p[0] == 0 && memcmp(p, p + 1, n - 1) == 0;
}

/* The node stores no block of zeroes. */
static uint64_t count_data(struct sending *s)
{
	uint64_t bytes = 0;
	ssize_t n;

	for (off_t at = 0; (n = pread(fileno(s->upload->file), s->chunk, sizeof s->chunk, at)) > 0; at += n)
		for (size_t i = 0; i + BLOCK_BYTES <= (size_t)n; i += BLOCK_BYTES)
			bytes += is_zero(s->chunk + i, BLOCK_BYTES) ? 0 : BLOCK_BYTES;
	return bytes;
}

static int begin_with(struct sending *s, uint64_t expected, struct err *e)
{
	return exchange(s->client, "upload.begin", ARGS(ARG_IF(expected > 0, ARG_U64("expected_bytes", expected))),
			PIECE_MAX_TIME, s->answer, e);
}

/* A file may take less space there than here, so a refusal is checked against its content. */
static int send_begin(struct sending *s, struct err *e)
{
	uint64_t allocated = 0;
	struct stat st;
	int rc;

	if (fstat(fileno(s->upload->file), &st) == 0 && S_ISREG(st.st_mode)) {
		s->progress.total = (uint64_t)st.st_size;
		allocated = (uint64_t)(st.st_blocks * 512 < st.st_size ? st.st_blocks * 512 : st.st_size);
	}
	rc = begin_with(s, allocated, e);
	if (rc == PROTO_E_TOO_MANY && allocated > 0) {
		tell(&s->progress, ", measuring");
		rc = begin_with(s, count_data(s), e);
	}
	s->max_zeroes = rc == 0 ? number_of(s->answer->result, "max_zeroes") : 0;
	return rc == 0 && s->max_zeroes == 0 ? release_refuse(e) : rc;
}

static int send_chunk(struct sending *s, size_t n, struct err *e)
{
	uint64_t zeroes = s->zeroes;

	s->zeroes = 0;
	return exchange(s->client, "upload.data",
			ARGS(ARG_U64("offset", s->progress.done - zeroes), ARG_BIN("data", s->chunk, n),
			     ARG_IF(zeroes > 0, ARG_U64("zeroes", zeroes))),
			PIECE_MAX_TIME, s->answer, e);
}

static int send_all(struct sending *s, struct err *e)
{
	size_t n;
	int rc = 0;

	while (rc == 0 && (n = fread(s->chunk, 1, sizeof s->chunk, s->upload->file)) > 0) {
		if (s->zeroes + n <= s->max_zeroes && is_zero(s->chunk, n))
			s->zeroes += n;
		else
			rc = send_chunk(s, n, e);
		s->progress.done += n;
		tell(&s->progress, NULL);
	}
	if (rc == 0 && ferror(s->upload->file))
		return err_set(e, PROTO_E_INVALID, "read %s: %s", s->upload->label, strerror(errno));
	return rc == 0 && s->zeroes > 0 ? send_chunk(s, 0, e) : rc;
}

static int send_end(struct sending *s, const char *project, struct err *e)
{
	const struct upload *u = s->upload;

	return exchange(s->client, "upload.end",
			ARGS(ARG_STR("project", project), ARG_STR("name", u->image),
			     ARG_IF(u->image, ARG_U64("copies", u->copies))),
			END_MAX_TIME + (s->progress.done >> 30) * END_PER_GIB, s->answer, e);
}

int upload_send(const struct args *args, const struct upload *u, struct rpc_answer *ret, struct err *e)
{
	struct net_client *client;
	struct sending *s;
	int rc = ask_connect_bulk(args, &client, e);

	if (rc < 0)
		return rc;
	s = xcalloc(1, sizeof *s);
	s->client = client;
	s->upload = u;
	s->progress.label = u->label;
	s->answer = ret;
	rc = release_explain(args, send_begin(s, e), e);
	if (rc == 0)
		rc = send_all(s, e);
	if (rc == 0 && u->source)
		rc = source_check(u->source, e);
	if (rc == 0) {
		tell(&s->progress, ", verifying");
		rc = send_end(s, args->project, e);
	}
	tell_end(&s->progress);
	(void)net_client_close(client);
	free(s);
	return rc;
}

/* ---- copies ---- */

static int count_copies(const struct args *args, const char *const *digests, size_t n, uint64_t *ret,
			uint64_t *ret_nodes, uint64_t *ret_down, struct err *e)
{
	struct rpc_answer answer = {0};
	struct buf params = {0};
	struct pack p;
	int rc;

	ask_begin(&p, &params);
	pack_key(&p, "digests");
	pack_array(&p);
	for (size_t i = 0; i < n; i++)
		pack_str(&p, digests[i]);
	pack_end(&p);
	rc = ask_read(args, "image.have", &p, &answer, e);
	for (size_t i = 0; i < n && rc == 0; i++)
		if (!unpack_u64(unpack_at(unpack_key(answer.result, "copies"), i), &ret[i]))
			rc = err_set(e, PROTO_E_INTERNAL, "invalid response from kedged");
	if (rc == 0) {
		*ret_nodes = number_of(answer.result, "nodes");
		*ret_down = number_of(answer.result, "nodes_down");
	}
	rpc_free(&answer);
	return rc;
}

int upload_copies(const struct args *args, const char *const *digests, size_t n, uint64_t *ret, uint64_t *ret_nodes,
		  struct err *e)
{
	return count_copies(args, digests, n, ret, ret_nodes, &(uint64_t){0}, e);
}

struct wanted_copies {
	const char *const *digests;
	size_t n;
	uint64_t count, *found;
	bool is_short; /* the rest must wait for a node that is down */
};

static int look_for_copies(struct follow *f, struct err *e)
{
	struct wanted_copies *w = f->ctx;
	uint64_t nodes = 0, down = 0;

	if (count_copies(f->args, w->digests, w->n, w->found, &nodes, &down, e) < 0)
		return PROTO_E_NOT_YET;
	w->is_short = false;
	for (size_t i = 0; i < w->n; i++) {
		if (w->found[i] < w->count && w->found[i] + down < nodes)
			return PROTO_E_NOT_YET;
		w->is_short |= w->found[i] < w->count && w->found[i] < nodes;
	}
	return 0;
}

bool upload_wait(const struct args *args, const char *const *digests, size_t n, uint64_t wanted)
{
	struct wanted_copies w = {digests, n, wanted, xcalloc(n, sizeof *w.found), false};
	struct follow f =
		FOLLOW(args, look_for_copies, .ctx = &w, .every = LOOK_EVERY, .end = clock_boottime() + COPIES_MAX);
	bool enough = cli_follow(&f, &(struct err){0}) == 0;

	free(w.found);
	return enough && !w.is_short;
}
