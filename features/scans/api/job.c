/* SPDX-License-Identifier: Apache-2.0
 * The job of a scan: collects the package lists in a temporary file, and has the worker assess them. */
#include "features/scans/api/scans.h"

#include "agent/job/attempt.h"
#include "base/backoff.h"
#include "features/policy/policy.h"
#include "features/scans/api/guest.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_EVERY     (10 * USEC_PER_MS)
#define GUEST_PATIENCE (60 * USEC_PER_SEC)
#define ATTEMPTS       3
#define LIST_SCRIPT                                           \
	"cat " PACKAGES_KERNEL_PATH " " PACKAGES_RELEASE_PATH \
	" && grep -E '^(Package|Status|Version|Source): |^$' " PACKAGES_STATUS_PATH

struct scan {
	struct job_attempt *attempt;
	struct scan_mailbox *mailbox;
	struct scan_job job;
	struct unpack response; /* the latest */
	struct buf earlier;     /* the stored records */
	int lists;
};

/* ---- on the loop ---- */

static void responded_cb(void *ctx, const struct reply *reply)
{
	struct scan_mailbox *m = ctx;

	m->response.len = 0;
	buf_append(&m->response, reply->raw.p, reply->raw.n);
	m->state = MAILBOX_IDLE;
}

void scans_serve_mailbox(struct api *api)
{
	static const struct principal scanner = {.role = NET_ROLE_OPERATOR, .name = SCAN_KIND ":" SCAN_NAME};
	struct scan_mailbox *m = &scans_of(api)->mailbox;

	if (m->state != MAILBOX_POSTED)
		return;
	m->state = MAILBOX_SENT;
	if (m->method)
		call_packed(ctl_caller_as(api->ctl, &scanner), m->method, &m->params, responded_cb, m);
	else
		responded_cb(m, &(struct reply){.raw = {scans_view(api)->stored.data, scans_view(api)->stored.len}});
}

/* ---- on the job's thread ---- */

static bool await_idle(const struct scan *s)
{
	while (s->mailbox->state != MAILBOX_IDLE && !s->attempt->control.cancel)
		(void)usleep(POLL_EVERY);
	return !s->attempt->control.cancel;
}

/* False: the job was cancelled. */
static bool exchange(struct scan *s, const char *method, const struct buf *params)
{
	struct scan_mailbox *m = s->mailbox;

	unpack_free(&s->response);
	if (!await_idle(s))
		return false;
	m->method = method;
	m->params.len = 0;
	buf_append(&m->params, params->data, params->len);
	m->state = MAILBOX_POSTED;
	return await_idle(s);
}

/* Ends the map of @p and frees it. The result is valid until the next call; NULL: @e says why. */
static const struct msgpack_object *call(struct scan *s, const char *method, struct pack *p, struct err *e)
{
	struct scan_mailbox *m = s->mailbox;
	struct reply reply;
	bool has_response;

	pack_end(p);
	has_response = exchange(s, method, p->out);
	buf_free(p->out);
	if (has_response) {
		if (call_open(&s->response, m->response.data, m->response.len, &reply) < 0)
			*e = reply.error;
		return reply.result;
	}
	(void)err_set(e, -ECANCELED, "cancelled");
	return NULL;
}

static int read_node(struct scan *s, const char *name, struct buf *ret, struct err *e)
{
	static const char *const keys[] = {"kernel", "release", "packages"};
	struct pack p = {.out = &(struct buf){0}};
	const struct msgpack_object *result;

	pack_map(&p);
	pack_kv_str(&p, "node", name);
	result = call(s, "node.packages", &p, e);
	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		char *end = (char *)buf_reserve(ret, FRAME_BYTES_MAX);

		if (unpack_str(unpack_key(result, keys[i]), end, FRAME_BYTES_MAX))
			ret->len += strlen(end);
	}
	return result ? 0 : e->code;
}

static int read_guest(struct scan *s, const char *name, struct buf *ret, struct err *e)
{
	usec_t end = clock_boottime() + GUEST_PATIENCE;
	int64_t pid = 0;

	for (unsigned i = 2; clock_boottime() < end; i++) {
		struct pack p = {.out = &(struct buf){0}};
		const struct msgpack_object *result;
		int rc;

		pack_map(&p);
		guest_pack_request(name, (const char *const[]){"-c", LIST_SCRIPT, NULL}, pid, &p);
		result = call(s, "vm.agent", &p, e);
		rc = result ? guest_read_result(result, &pid, ret, e) : e->code;
		if (rc != PROTO_E_NOT_YET)
			return rc;
		(void)usleep((useconds_t)backoff_delay(POLL_EVERY, USEC_PER_SEC, i));
	}
	return err_set(e, PROTO_E_TIMED_OUT, "the guest did not list its packages within a minute");
}

static struct scan_record earlier_record(const struct scan *s, const struct msgpack_object *system)
{
	struct message_bin rest = {s->earlier.data, s->earlier.len};
	uint64_t id = 0;

	(void)unpack_u64(unpack_key(system, "id"), &id);
	for (struct scan_record r; scan_record_next(&rest, &r);)
		if (r.id == id)
			return r;
	return (struct scan_record){.id = id};
}

static int add_system(struct scan *s, const struct msgpack_object *system, struct err *e)
{
	char kind[NAME_BYTES_MAX] = "", name[NAME_BYTES_MAX] = "";
	struct buf text = {0}, packed = {0};
	struct scan_record r = earlier_record(s, system);
	struct err problem = {0};
	int rc = 0;

	(void)unpack_str(unpack_key(system, "kind"), kind, sizeof kind);
	(void)unpack_str(unpack_key(system, "name"), name, sizeof name);
	r.is_skipped = unpack_is_str(unpack_key(system, "skipped"));
	if (!r.is_skipped) {
		bool is_read = (strcmp(kind, "node") == 0 ? read_node : read_guest)(s, name, &text, &problem) == 0;

		text_fit(r.error, sizeof r.error, is_read ? "" : guest_printable(problem.text));
		r.text = (struct message_bin){text.data, is_read ? text.len : 0};
	}
	message_encode(&scan_record_type, &r, &packed);
	if (write(s->lists, packed.data, packed.len) != (ssize_t)packed.len)
		rc = err_set(e, -EIO, "cannot write the package lists: free space in the node's data directory");
	s->job.n_systems++;
	buf_free(&text);
	buf_free(&packed);
	return rc;
}

static int collect(struct scan *s, struct err *e)
{
	const struct msgpack_object *result, *systems, *system;
	struct pack p = {.out = &(struct buf){0}};
	struct buf copy = {0};
	struct unpack u;
	int rc = 0;

	if (exchange(s, NULL, p.out))
		buf_append(&s->earlier, s->mailbox->response.data, s->mailbox->response.len);
	pack_map(&p);
	result = call(s, "compliance.vulnerabilities", &p, e);
	if (!result)
		return -EAGAIN;
	unpack_copy(result, &copy);
	systems = unpack_key(kind_open(&u, &copy), "systems");
	for (size_t i = 0; rc == 0 && (system = unpack_at(systems, i)); i++)
		rc = add_system(s, system, e);
	unpack_free(&u);
	buf_free(&copy);
	return rc;
}

static int output_cb(void *records, const void *p, size_t n, struct err *e)
{
	buf_append(records, p, n);
	return ((struct buf *)records)->len > SCAN_RESULTS_BYTES_MAX ? err_set(e, -EINVAL, "the results are too large")
								     : 0;
}

static int assess(const struct scan *s, struct err *e)
{
	struct job_attempt *a = s->attempt;
	struct command_resource_put put = {resource_key(SCAN_RESULTS_KIND, SCAN_NAME), .project = PROJECT_DEFAULT};
	struct buf spec = {0}, records = {0}, results = {0};
	struct job_process worker = {
		{SCAN_KIND, .settings = *a->config->settings}, s->lists, &a->control, output_cb, &records};
	struct pack p = {.out = &results};
	int rc;

	message_encode(&scan_job_type, &s->job, &spec);
	worker.request.spec = (struct message_bin){spec.data, spec.len};
	rc = job_run_worker(&worker, e);
	pack_map(&p);
	pack_kv_u64(&p, "uid", s->job.uid);
	pack_kv_u64(&p, "time", s->job.time);
	pack_key(&p, "records");
	pack_bin(&p, records.data, records.len);
	pack_end(&p);
	put.spec = (struct message_bin){results.data, results.len};
	message_encode(&command_resource_put_type, &put, &a->effect);
	buf_free(&spec);
	buf_free(&records);
	buf_free(&results);
	return rc;
}

static int run(struct job_attempt *a, struct err *e)
{
	struct scan s = {.attempt = a, .mailbox = &scans_of(a->config->ctx)->mailbox};
	int rc;

	if (message_decode(&scan_job_type, a->spec.data, a->spec.len, &s.job, NULL) < 0)
		return err_set(e, -EINVAL, "malformed job spec");
	s.job.time = a->job.updated;
	if (atomic_exchange(&s.mailbox->is_taken, true))
		return err_set(e, -EAGAIN, "an earlier scan is still stopping");
	s.lists = open(images_folder(a->config->core->images), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	rc = s.lists < 0 ? err_set(e, -EIO, "create a temporary file: %s", strerror(errno)) : collect(&s, e);
	unpack_free(&s.response);
	buf_free(&s.earlier);
	s.mailbox->is_taken = false;
	if (rc == 0)
		rc = assess(&s, e);
	if (s.lists >= 0)
		(void)close(s.lists);
	return rc < 0 && a->job.attempt >= ATTEMPTS ? -EINVAL : rc;
}

const struct job_kind scan_job_kind = {SCAN_KIND, run};
