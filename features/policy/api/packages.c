/* SPDX-License-Identifier: Apache-2.0
 * Answers node.packages from a worker thread. */
#include "features/policy/api/policies.h"
#include "features/policy/api/feature.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/utsname.h>
#include <uv.h>

struct reading {
	uv_work_t work;
	struct api *api;
	struct request *request;
	struct buf result;
	struct err error;
};

static const char *read_text(const char *path, struct buf *text, struct err *e)
{
	if (file_read(path, PACKAGES_FILE_BYTES_MAX, text, e) < 0)
		e->code = PROTO_E_NOT_FOUND;
	buf_append(text, "", 1);
	return (const char *)text->data;
}

/* As in PACKAGES_KERNEL_PATH, which a sandbox may hide. */
static void pack_kernel(struct pack *p)
{
	struct utsname system = {0};
	char line[sizeof system];

	(void)uname(&system);
	(void)snprintf(line, sizeof line, "Linux version %s %s\n", system.release, system.version);
	pack_kv_str(p, "kernel", line);
}

static void read_cb(uv_work_t *work)
{
	struct reading *r = CONTAINER_OF(work, struct reading, work);
	struct buf release = {0}, status = {0}, packages = {0};
	struct pack p = {.out = &r->result};

	packages_filter(read_text(PACKAGES_STATUS_PATH, &status, &r->error), &packages);
	pack_map(&p);
	pack_kv_str(&p, "release", read_text(PACKAGES_RELEASE_PATH, &release, &r->error));
	pack_kv_str(&p, "packages", (const char *)packages.data);
	pack_kernel(&p);
	pack_end(&p);
	if (r->result.len > FRAME_BYTES_MAX / 2)
		(void)err_set(&r->error, PROTO_E_INVALID,
			      "the package list is too long; run debsecan on the node itself");
	buf_free(&release);
	buf_free(&status);
	buf_free(&packages);
}

static void done_cb(uv_work_t *work, int)
{
	struct reading *r = CONTAINER_OF(work, struct reading, work);

	policy_state(r->api)->policies->is_reading_packages = false;
	ctl_answer(r->request, r->error.code, r->error.text, &r->result);
	buf_free(&r->result);
	free(r);
}

/* One at a time, so that a hung disk cannot use up the worker threads. */
void method_node_packages(struct api *api, struct request *request)
{
	struct reading *r;

	if (policies_of(api)->is_reading_packages) {
		ctl_answer(request, PROTO_E_TOO_MANY, "the package list is being read: try again", NULL);
		return;
	}
	policy_state(api)->policies->is_reading_packages = true;
	r = xcalloc(1, sizeof *r);
	r->api = api;
	r->request = request;
	CHECK(service_queue_work(api->loop, &r->work, read_cb, done_cb) == 0);
}
