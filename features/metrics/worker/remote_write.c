/* SPDX-License-Identifier: Apache-2.0
 * Sends samples by Prometheus remote write 1.0: a protobuf WriteRequest, compressed in Snappy's block format.
 *
 *   WriteRequest { repeated TimeSeries timeseries = 1; }
 *   TimeSeries   { repeated Label labels = 1; repeated Sample samples = 2; }   labels sorted by name
 *   Label        { string name = 1; string value = 2; }
 *   Sample       { double value = 1; int64 timestamp = 2; }                    milliseconds */
#include "agent/worker/task.h"
#include "features/metrics/worker/push.h"
#include "net/http/http.h"

#include <ctype.h>
#include <endian.h>
#include <errno.h>
#include <snappy-c.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define REQUEST_BYTES    (512u << 10) /* before compression; receivers limit requests, some to 1 MB */
#define REASON_CHARS_MAX 140
#define STALE_MARKER     0x7ff0000000000002u

enum wire_type { WIRE_VARINT, WIRE_FIXED64, WIRE_BYTES };

struct sender {
	const struct worker *w;
	struct push_input in;
	struct push_label labels[PUSH_EXTERNAL_MAX];
	size_t n_labels;
	char *secret;
	struct buf token;
	uint64_t lifetime_sec;
	bool is_token_new;
	struct buf request;
};

/* ---- protobuf ---- */

static void put_varint(struct buf *ret, uint64_t value)
{
	for (; value > 0x7f; value >>= 7)
		buf_append(ret, &(uint8_t){(uint8_t)(value | 0x80)}, 1);
	buf_append(ret, &(uint8_t){(uint8_t)value}, 1);
}

static void put_tag(struct buf *ret, unsigned field, enum wire_type type)
{
	put_varint(ret, field << 3 | type);
}

static void put_bytes(struct buf *ret, unsigned field, const void *p, size_t n)
{
	put_tag(ret, field, WIRE_BYTES);
	put_varint(ret, n);
	buf_append(ret, p, n);
}

/* Empties @inner. */
static void put_message(struct buf *ret, unsigned field, struct buf *inner)
{
	put_bytes(ret, field, inner->data, inner->len);
	inner->len = 0;
}

/* Keeps @labels sorted. The first label of a name takes precedence. */
static size_t insert_label(const struct push_label **labels, size_t n, const struct push_label *label)
{
	size_t at = 0;

	while (at < n && strcmp(labels[at]->name, label->name) < 0)
		at++;
	if (!label->name[0] || (at < n && strcmp(labels[at]->name, label->name) == 0))
		return n;
	for (size_t i = n; i > at; i--)
		labels[i] = labels[i - 1];
	labels[at] = label;
	return n + 1;
}

static void put_series(struct sender *s, const struct push_sample *sample, uint64_t bits)
{
	const struct push_label *labels[1 + PUSH_LABELS_MAX + PUSH_EXTERNAL_MAX];
	struct push_label name = {.name = "__name__"};
	struct buf series = {0}, inner = {0};
	size_t n;

	memcpy(name.value, sample->name, sizeof name.value);
	n = insert_label(labels, 0, &name);
	for (size_t i = 0; i < PUSH_LABELS_MAX; i++)
		n = insert_label(labels, n, &sample->labels[i]);
	for (size_t i = 0; i < s->n_labels; i++)
		n = insert_label(labels, n, &s->labels[i]);
	for (size_t i = 0; i < n; i++) {
		if (!labels[i]->value[0])
			continue;
		put_bytes(&inner, 1, labels[i]->name, strlen(labels[i]->name));
		put_bytes(&inner, 2, labels[i]->value, strlen(labels[i]->value));
		put_message(&series, 1, &inner);
	}
	put_tag(&inner, 1, WIRE_FIXED64);
	buf_append(&inner, &(uint64_t){htole64(bits)}, sizeof bits);
	put_tag(&inner, 2, WIRE_VARINT);
	put_varint(&inner, s->in.wall_ms);
	put_message(&series, 2, &inner);
	put_message(&s->request, 1, &series);
	buf_free(&series);
	buf_free(&inner);
}

/* ---- sending ---- */

static int post(struct sender *s, const struct buf *body, long *ret_status, struct err *e)
{
	const char *headers[] = {"Content-Type: application/x-protobuf", "Content-Encoding: snappy",
				 "X-Prometheus-Remote-Write-Version: 0.1.0", NULL, NULL};
	struct buf authorization = {0}, response = {0};
	struct http_post request = {.url = s->in.url,
				    .headers = headers,
				    .body = body->data,
				    .body_bytes = body->len,
				    .response = &response};
	int rc;

	if (s->token.len > 0) {
		buf_printf(&authorization, "Authorization: Bearer %.*s", (int)s->token.len,
			   (const char *)s->token.data);
		buf_append(&authorization, "", 1);
		headers[ARRAY_LEN(headers) - 2] = (const char *)authorization.data;
	} else if (s->in.user[0]) {
		request.user = s->in.user;
		request.password = s->secret;
	}
	rc = http_post(s->w, &request, e);
	if (rc < 0 && request.status != 401 && request.status != 403) /* these may quote the credentials */
		http_quote(response.data, response.len, (const char *[]){s->secret, NULL}, e);
	*ret_status = request.status;
	buf_free(&authorization);
	buf_free(&response);
	return rc;
}

static int renew_token(struct sender *s, struct err *e)
{
	const struct oauth2_client client = {s->in.token_url, s->in.user, s->secret, s->in.scope, NULL};

	s->is_token_new = true;
	return oauth2_get_token(s->w, &client, &s->token, &s->lifetime_sec, e);
}

static int flush(struct sender *s, struct err *e)
{
	size_t length = snappy_max_compressed_length(s->request.len);
	struct buf body = {0};
	long status;
	int rc;

	CHECK(snappy_compress((const char *)s->request.data, s->request.len, (char *)buf_reserve(&body, length),
			      &length) == SNAPPY_OK);
	body.len = length;
	s->request.len = 0;
	rc = post(s, &body, &status, e);
	if (status == 401 && s->in.token_url[0] && !s->is_token_new) { /* it was revoked */
		rc = renew_token(s, e);
		if (rc == 0)
			rc = post(s, &body, &status, e);
	}
	buf_free(&body);
	return rc;
}

static int add_series(struct sender *s, const struct push_sample *sample, uint64_t bits, struct err *e)
{
	put_series(s, sample, bits);
	return s->request.len >= REQUEST_BYTES ? flush(s, e) : 0;
}

static int compare_series(const void *a, const void *b)
{
	const struct push_sample *x = a, *y = b;
	int order = strcmp(x->name, y->name);

	for (size_t i = 0; order == 0 && i < PUSH_LABELS_MAX; i++)
		order = strcmp(x->labels[i].value, y->labels[i].value);
	return order;
}

static bool next(const struct message_type *type, struct message_bin *rest, void *ret)
{
	size_t used;

	if (rest->n == 0 || message_decode(type, rest->p, rest->n, ret, &used) < 0)
		return false;
	*rest = (struct message_bin){rest->p + used, rest->n - used};
	return true;
}

static int send_samples(struct sender *s, struct err *e)
{
	struct push_sample sample, *all;
	struct buf decoded = {0};
	size_t n = 0;
	int rc = 0;

	for (; next(&push_sample_type, &s->in.samples, &sample); n++)
		buf_append(&decoded, &sample, sizeof sample);
	if (n == 0)
		return 0;
	all = (struct push_sample *)decoded.data;
	qsort(all, n, sizeof *all, compare_series);
	for (size_t i = 0; i < n && rc == 0; i++)
		rc = add_series(s, &all[i], all[i].bits, e);
	while (rc == 0 && next(&push_sample_type, &s->in.previous, &sample))
		if (!bsearch(&sample, all, n, sizeof *all, compare_series))
			rc = add_series(s, &sample, STALE_MARKER, e);
	buf_free(&decoded);
	return rc == 0 && s->request.len > 0 ? flush(s, e) : rc;
}

/* A secret that was written as a YAML block ends with a line break. */
static int authenticate(struct sender *s, struct err *e)
{
	size_t length = s->in.secret.n;

	while (length > 0 && (s->in.secret.p[length - 1] == '\n' || s->in.secret.p[length - 1] == '\r'))
		length--;
	s->secret = xcalloc(1, length + 1);
	if (length > 0)
		memcpy(s->secret, s->in.secret.p, length);
	if (s->in.token_url[0]) {
		buf_append(&s->token, s->in.token.p, s->in.token.n);
		return s->token.len > 0 ? 0 : renew_token(s, e);
	}
	if (s->in.user[0] || length == 0)
		return 0;
	if (!oauth2_is_token(s->secret))
		return err_set(e, -EINVAL, "the secret is not a bearer token; for a password, set the field user");
	buf_append(&s->token, s->secret, length);
	return 0;
}

/* Without it, the next run requests another token. */
static void return_token(const struct sender *s)
{
	const struct push_token token = {{s->token.data, s->token.len}, s->lifetime_sec};
	struct buf message = {0};

	message_encode(&push_token_type, &token, &message);
	if (write(STDOUT_FILENO, message.data, message.len) < 0)
		log_debug("cannot return the access token, ignoring: %s", strerror(errno));
	buf_free(&message);
}

static int remote_write_run(const struct worker *w, struct err *e)
{
	struct sender s = {.w = w};
	struct stat st = {0};
	void *input = fstat(WORKER_INPUT_FD, &st) < 0
			      ? MAP_FAILED
			      : mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, WORKER_INPUT_FD, 0);
	int rc;

	if (input == MAP_FAILED || message_decode(&push_input_type, input, (size_t)st.st_size, &s.in, NULL) < 0)
		return err_set(e, -EINVAL, "the worker cannot read its input");
	while (s.n_labels < PUSH_EXTERNAL_MAX && next(&push_label_type, &s.in.labels, &s.labels[s.n_labels]))
		s.n_labels++;
	rc = authenticate(&s, e);
	if (rc == 0)
		rc = send_samples(&s, e);
	if (rc == 0 && s.is_token_new)
		return_token(&s);
	buf_free(&s.request);
	buf_free(&s.token);
	free(s.secret);
	(void)munmap(input, (size_t)st.st_size);
	return rc;
}

const struct worker_task metrics_tasks[] = {{WORKER_REMOTE_WRITE, remote_write_run}, {0}};
