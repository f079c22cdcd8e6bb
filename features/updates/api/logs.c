/* SPDX-License-Identifier: Apache-2.0
 * The method node.logs: the end of the host's journal, from kedge-host. */
#include "features/updates/api/updates.h"

#include "agent/api/requests/ctl_internal.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#define LINES_USUAL    200
#define LINES_MAX      5000
#define TEXT_BYTES_MAX (512u << 10) /* more than kedge-host sends */
#define READERS_MAX    4
#define SILENCE_MS_MAX 8000

const struct param params_node_logs[] = {
	{"node", PARAM_STRING, .help = "the node's name; by default, the node that receives the request"},
	{"log", PARAM_STRING, .help = "kedge (the default), updates, kernel or system"},
	{"limit", PARAM_INTEGER, .help = "the number of lines, at most 5000 (200)"},
	{0},
};

struct reader {
	uv_work_t work;
	struct api *api;
	struct request *request;
	int fd;
	bool is_complete;
	size_t length;
	char text[TEXT_BYTES_MAX + 1];
};

static void read_cb(uv_work_t *work)
{
	struct reader *r = work->data;
	ssize_t n = -1;

	while (poll(&(struct pollfd){r->fd, POLLIN, 0}, 1, SILENCE_MS_MAX) > 0 &&
	       (n = read(r->fd, r->text + r->length, TEXT_BYTES_MAX - r->length)) > 0)
		r->length += (size_t)n;
	r->is_complete = n == 0;
	updates_mask(r->text, r->length);
}

#define S struct reader
static const struct result_key updates_log_keys[] = {
	{"node", RESULT_STRING, VIA(api, name)},
	{"text", RESULT_STRING, FROM(text)},
	{0},
};
#undef S
const struct result updates_log_result = {"NodeLog", updates_log_keys};

static void done_cb(uv_work_t *work, int)
{
	struct reader *r = work->data;
	struct buf result = {0};

	result_encode(&updates_log_result, r, &result);
	ctl_answer(r->request, r->is_complete ? 0 : PROTO_E_CONFLICT,
		   "the node's journal did not respond in time; request fewer lines", &result);
	updates_of(r->api)->own.log_readers--;
	(void)close(r->fd);
	buf_free(&result);
	free(r);
}

static int open_log(struct api *api, const struct msgpack_object *params, struct err *e)
{
	static const char *const logs[] = {"kedge", "updates", "kernel", "system"};
	char name[NAME_BYTES_MAX] = "kedge", line[2 * NAME_BYTES_MAX];
	uint64_t limit = LINES_USUAL;
	bool exists = false;

	if (unpack_is_str(unpack_key(params, "log")) && !unpack_str(unpack_key(params, "log"), name, sizeof name))
		name[0] = '\0';
	(void)unpack_u64(unpack_key(params, "limit"), &limit);
	for (size_t i = 0; i < ARRAY_LEN(logs); i++)
		exists |= strcmp(name, logs[i]) == 0;
	if (!exists)
		return err_set(e, PROTO_E_INVALID, "unknown log: use kedge, updates, kernel or system");
	if (limit < 1 || limit > LINES_MAX)
		return err_set(e, PROTO_E_INVALID, "the limit must be from 1 to %d lines", LINES_MAX);
	if (updates_of(api)->own.log_readers == READERS_MAX)
		return err_set(e, PROTO_E_TOO_MANY, "node %s is busy with other requests for logs; try again",
			       api->name);
	(void)snprintf(line, sizeof line, "logs %" PRIu64 " %s\n", limit, name);
	return updates_helper_request(api, line, e);
}

void updates_serve_logs(struct api *api, struct request *request)
{
	struct err e = {0};
	int fd = open_log(api, request->params, &e);
	struct reader *r;

	if (fd < 0) {
		ctl_answer(request, fd, e.text, NULL);
		return;
	}
	r = xcalloc(1, sizeof *r);
	r->work.data = r;
	r->api = api;
	r->request = request;
	r->fd = fd;
	updates_of(api)->own.log_readers++;
	CHECK(service_queue_work(api->loop, &r->work, read_cb, done_cb) == 0);
}
