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
	struct job_client client;
	struct scan_job job;
	struct buf earlier; /* the stored records */
	int lists;
};

static int read_node(struct scan *s, const char *name, struct buf *ret, struct err *e)
{
	static const char *const keys[] = {"kernel", "release", "packages"};
	const struct msgpack_object *result;
	int rc = job_call(&s->client, "node.packages", ARGS(ARG_STR("node", name)), &result, e);

	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		char *end = (char *)buf_reserve(ret, FRAME_BYTES_MAX);

		if (unpack_str(unpack_key(result, keys[i]), end, FRAME_BYTES_MAX))
			ret->len += strlen(end);
	}
	return rc;
}

static int read_guest(struct scan *s, const char *name, struct buf *ret, struct err *e)
{
	usec_t end = clock_boottime() + GUEST_PATIENCE;
	int64_t pid = 0;

	for (unsigned i = 2; clock_boottime() < end; i++) {
		char *command = guest_command((const char *const[]){"-c", LIST_SCRIPT, NULL}, pid);
		const struct msgpack_object *result;
		int rc = job_call(&s->client, "vm.agent", ARGS(ARG_STR("name", name), ARG_STR("command", command)),
				  &result, e);

		free(command);
		if (rc == 0)
			rc = guest_read_result(result, &pid, ret, e);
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

/* [loop] */
static int load_earlier_cb(void *arg)
{
	struct scan *s = arg;
	const struct buf *stored = &scans_view(s->attempt->config->ctx)->stored;

	buf_append(&s->earlier, stored->data, stored->len);
	return 0;
}

static int collect(struct scan *s, struct err *e)
{
	const struct msgpack_object *result, *systems, *system;
	struct buf copy = {0};
	struct unpack u;
	int rc = 0;

	if (job_on_loop(s->client.gate, load_earlier_cb, s, e) < 0 ||
	    job_call(&s->client, "compliance.vulnerabilities", NULL, &result, e) < 0)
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
		{SCAN_KIND, .settings = *a->config->settings}, s->lists, &a->control, output_cb, .ctx = &records};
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
	static const struct principal scanner = {.role = NET_ROLE_OPERATOR, .name = SCAN_KIND ":" SCAN_NAME};
	struct api *api = a->config->ctx;
	struct scans *all = scans_of(api);
	struct scan s = {.attempt = a,
			 .client = {a->gate, ctl_caller_as(api->ctl, &scanner), &all->call, &a->control.cancel}};
	int rc;

	if (message_decode(&scan_job_type, a->spec.data, a->spec.len, &s.job, NULL) < 0)
		return err_set(e, -EINVAL, "malformed job spec");
	s.job.time = a->job.updated;
	if (atomic_exchange(&all->is_collecting, true))
		return err_set(e, -EAGAIN, "an earlier scan is still stopping");
	s.lists = open(images_folder(a->config->core->images), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	rc = s.lists < 0 ? err_set(e, -EIO, "create a temporary file: %s", strerror(errno)) : collect(&s, e);
	buf_free(&s.earlier);
	all->is_collecting = false;
	if (rc == 0)
		rc = assess(&s, e);
	if (s.lists >= 0)
		(void)close(s.lists);
	return rc < 0 && a->job.attempt >= ATTEMPTS ? -EINVAL : rc;
}

const struct job_kind scan_job_kind = {.name = SCAN_KIND, .run = run};
