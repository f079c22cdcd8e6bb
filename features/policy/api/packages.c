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

struct packages_row {
	const char *release, *packages;
};

/* As in PACKAGES_KERNEL_PATH, which a sandbox may hide. */
static void put_kernel(const void *, struct result_out *out)
{
	struct utsname system = {0};
	char line[sizeof system];

	(void)uname(&system);
	(void)snprintf(line, sizeof line, "Linux version %s %s\n", system.release, system.version);
	result_put_text(out, line);
}

#define S struct packages_row
static const struct result_key node_packages_keys[] = {
	{"release", RESULT_STRING, FROM(release), .help = "its `os-release`"},
	{"packages", RESULT_STRING, FROM(packages), .help = "four fields of dpkg's status"},
	{"kernel", RESULT_STRING, .put = put_kernel, .help = "the one that runs"},
	{0},
};
#undef S
const struct result node_packages_result = {"NodePackages", node_packages_keys};

static void read_cb(uv_work_t *work)
{
	struct reading *r = CONTAINER_OF(work, struct reading, work);
	struct buf release = {0}, status = {0}, packages = {0};

	packages_filter(read_text(PACKAGES_STATUS_PATH, &status, &r->error), &packages);
	result_encode(&node_packages_result,
		      &(struct packages_row){read_text(PACKAGES_RELEASE_PATH, &release, &r->error),
					     (const char *)packages.data},
		      &r->result);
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
