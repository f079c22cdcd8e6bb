/* SPDX-License-Identifier: Apache-2.0
 * The methods that set a host up: its disks and its self-test. They need root, so each is passed to kedge-host. */
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/requests/dry_run.h"
#include "agent/api/feature.h"
#include "agent/api/requests/params.h"
#include "agent/devices/devices.h"
#include "agent/service/service.h"
#include "features/hosts/api/results.h"
#include "features/updates/api/updates.h"

#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#define CALLS_MAX          8
#define SILENCE_MS_MAX     8000 /* less than a request may take */
#define RESPONSE_BYTES_MAX (512u << 10)
#define DEVICES_PAGE       16

extern const struct feature hosts_feature[];

struct call {
	uv_work_t work;
	struct api *api;
	struct request *request;
	int (*conclude)(const struct buf *response, struct buf *ret, struct err *e);
	int fd;
	bool is_complete;
	struct buf response;
};

static void read_cb(uv_work_t *work)
{
	struct call *c = work->data;
	char part[4096];
	ssize_t n = -1;

	while (c->response.len < RESPONSE_BYTES_MAX &&
	       poll(&(struct pollfd){c->fd, POLLIN, 0}, 1, SILENCE_MS_MAX) > 0 &&
	       (n = read(c->fd, part, sizeof part)) > 0)
		buf_append(&c->response, part, (size_t)n);
	c->is_complete = n == 0 && c->response.len > 0;
}

static void done_cb(uv_work_t *work, int)
{
	struct call *c = work->data;
	struct buf result = {0};
	struct err e = {0};
	int rc = c->is_complete ? c->conclude(&c->response, &result, &e)
				: err_set(&e, PROTO_E_CONFLICT,
					  "no response from its host, where a disk may hang; try again, or see `kedge "
					  "node logs`");

	if (rc < 0)
		ctl_fail_with(c->request, err_wrap(&e, rc, "node %s", c->api->name), e.text, &e.keys);
	else
		ctl_answer(c->request, 0, nullptr, &result);
	--*(unsigned *)feature_state(c->api, hosts_feature);
	(void)close(c->fd);
	buf_free(&c->response);
	buf_free(&result);
	free(c);
}

/* @body follows the @line, and is far smaller than a socket's buffer. */
static void begin(const struct call *call, const char *line, const struct buf *body)
{
	unsigned *calls = feature_state(call->api, hosts_feature);
	struct err e = {0};
	int fd = *calls < CALLS_MAX ? updates_helper_request(call->api, line, &e)
				    : err_set(&e, PROTO_E_TOO_MANY, "node %s is busy with other requests; try again",
					      call->api->name);
	struct call *c;

	if (fd < 0) {
		ctl_answer(call->request, fd, e.text, NULL);
		return;
	}
	if (body)
		(void)send(fd, body->data, body->len, MSG_NOSIGNAL);
	(void)shutdown(fd, SHUT_WR);
	c = xcalloc(1, sizeof *c);
	*c = *call;
	c->work.data = c;
	c->fd = fd;
	++*calls;
	CHECK(service_queue_work(c->api->loop, &c->work, read_cb, done_cb) == 0);
}

/* ---- disks ---- */

static int read_refusal(const struct msgpack_object *response, int code, const char *text, struct err *e)
{
	uint64_t advice_bytes = 0;

	(void)err_set(e, code, "%s", text);
	(void)unpack_str(unpack_key(response, "consent"), e->keys.remedy.param, sizeof e->keys.remedy.param);
	(void)unpack_u64(unpack_key(response, "advice_bytes"), &advice_bytes);
	e->keys.advice_bytes = (uint32_t)advice_bytes;
	return code;
}

static int conclude_disks(const struct buf *response, struct buf *ret, struct err *e)
{
	char text[sizeof e->text];
	struct unpack u = {0};
	int64_t code = 0;
	int rc = 0;

	if (unpack_open(&u, response->data, response->len) < 0 || !unpack_is_map(u.root))
		rc = err_set(e, PROTO_E_INTERNAL, "kedge-disks sent a malformed response");
	else if (unpack_i64(unpack_key(u.root, "status"), &code) &&
		 unpack_str(unpack_key(u.root, "refusal"), text, sizeof text))
		rc = read_refusal(u.root, (int)code, text, e);
	else
		unpack_copy(u.root, ret);
	unpack_free(&u);
	return rc;
}

static void pack_usb(struct api *api, struct pack *p)
{
	char names[DEVICES_PAGE][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "";
	struct device_spec *spec = xcalloc(1, sizeof *spec);

	pack_array(p);
	for (size_t n; (n = store_resource_names(api->store, "device", after, names, DEVICES_PAGE)) > 0;) {
		for (size_t i = 0; i < n; i++) {
			const struct device_node *entry =
				devices_load(api->store, names[i], spec) && strcmp(spec->type, "usb") == 0
					? device_spec_on(spec, api->name)
					: NULL;

			if (!entry)
				continue;
			pack_map(p);
			pack_kv_str(p, "name", names[i]);
			pack_kv_str(p, "id", strcmp(entry->id, DEVICE_ID_ANY) == 0 ? "" : entry->id);
			pack_kv_str(p, "serial", entry->serial);
			pack_kv_str(p, "port", entry->port);
			pack_end(p);
		}
		memcpy(after, names[n - 1], sizeof after);
	}
	pack_end(p);
	free(spec);
}

static void ask_disks(struct api *api, struct request *r, const char *verb)
{
	struct buf body = {0};
	struct pack p = {.out = &body};

	pack_map(&p);
	pack_kv_str(&p, "verb", verb);
	pack_kv_bool(&p, "dry_run", method_real(r->method) != r->method);
	pack_key(&p, "usb");
	pack_usb(api, &p);
	if (r->params) {
		pack_key(&p, "params");
		pack_copy(&p, r->params);
	}
	pack_end(&p);
	begin(&(struct call){.api = api, .request = r, .conclude = conclude_disks}, "disks 0\n", &body);
	buf_free(&body);
}

static void method_list_disks(struct api *api, struct request *r)
{
	ask_disks(api, r, "list");
}

static void method_create_pool(struct api *api, struct request *r)
{
	ask_disks(api, r, "create");
}

static void method_mount_pool(struct api *api, struct request *r)
{
	ask_disks(api, r, "mount");
}

/* ---- the self-test ---- */

struct check_row {
	const char *node, *check, *result, *detail, *remedy;
};

#define S struct check_row
static const struct result_key check_keys[] = {
	{"node", RESULT_STRING, FROM(node)},
	{"check", RESULT_STRING, FROM(check)},
	{"result", RESULT_STRING, FROM(result), .values = "ok|unknown|warning|failed"},
	{"detail", RESULT_STRING, FROM(detail)},
	{"remedy", RESULT_STRING | OR_NULL, FROM(remedy)},
	{0},
};
#undef S
static const struct result check_result = {"SelftestFinding", check_keys};

struct selftest_row {
	const char *state, *output;
	usec_t finished;
	bool has_failed;
	const json_t *checks;
};

static const char *get_text(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

static void put_checks(const void *row, struct result_out *out)
{
	const json_t *checks = ((const struct selftest_row *)row)->checks, *c;

	for (size_t i = 0; (c = json_array_get(checks, i)); i++)
		result_put_row(out,
			       &(struct check_row){get_text(c, "node"), get_text(c, "check"), get_text(c, "result"),
						   get_text(c, "detail"), get_text(c, "remedy")});
}

#define S struct selftest_row
static const struct result_key selftest_keys[] = {
	{"state", RESULT_STRING, FROM(state), .values = "none|running|done|failed"},
	{"finished", RESULT_TIME | OR_NULL, FROM(finished)},
	{"error", RESULT_STRING, FROM(output), KNOWN(has_failed)},
	{"checks", RESULT_OBJECT | AS_LIST, .put = put_checks, .of = &check_result},
	{0},
};
#undef S
static const struct result selftest_result = {"SelftestReport", selftest_keys};

/* "running", "none", or a line with the time at which `kedge selftest --json` ended, and then its output. */
static int conclude_selftest(const struct buf *response, struct buf *ret, struct err *)
{
	char *text = xcalloc(1, response->len + 1), *output;
	const char *state;
	json_t *report, *checks;
	uint64_t seconds;

	memcpy(text, response->data, response->len);
	updates_mask(text, response->len);
	seconds = strtoull(text, &output, 10);
	report = json_loads(output, JSON_DISABLE_EOF_CHECK, NULL);
	checks = json_object_get(report, "checks");
	state = text[0] == 'r' ? "running" : !seconds ? "none" : checks ? "done" : "failed";
	result_encode(&selftest_result,
		      &(struct selftest_row){state, output + strspn(output, "\n"), seconds * USEC_PER_SEC,
					     seconds && !checks, checks},
		      ret);
	json_decref(report);
	free(text);
	return 0;
}

static void method_start_selftest(struct api *api, struct request *r)
{
	char line[2 * NAME_BYTES_MAX];

	(void)snprintf(line, sizeof line, "selftest 1 %s\n", api->name);
	begin(&(struct call){.api = api, .request = r, .conclude = conclude_selftest}, line, NULL);
}

static void method_last_selftest(struct api *api, struct request *r)
{
	begin(&(struct call){.api = api, .request = r, .conclude = conclude_selftest}, "selftest 0\n", NULL);
}

#define NODE "node", PARAM_STRING, .help = "the node's name; by default, the node that receives the request"
#define DISK "disk", PARAM_STRING, .help = "its ID from node.block_devices", .required = true

static const struct param params_create[] = {
	{NODE},
	{DISK},
	{"pool", PARAM_STRING, .help = "the pool's name", .required = true},
	{"filesystem", PARAM_STRING, .help = "xfs (the default) or ext4"},
	{"erase", PARAM_BOOLEAN, .help = "also accept a disk that is not blank (loses its data)"},
	{0},
};

static const struct param params_mount[] = {
	{NODE},
	{DISK},
	{"pool", PARAM_STRING, .help = "refuse a disk whose pool has another name"},
	{0},
};

static const struct method methods[] = {
	{"node.block_devices", METHOD_NODE, VERB_READ, "node", params_node, .is_strict = true,
	 .local = method_list_disks, .summary = "List the node's disks, their content and their use",
	 .result = &block_list_result},
	{"node.create_pool", METHOD_NODE, VERB_ADMINISTER, "node", params_create, .is_strict = true,
	 .local = method_create_pool, .summary = "Format one of the node's disks as a storage pool",
	 .result = &disk_change_result},
	{DRY_RUN "node.create_pool", METHOD_NODE, VERB_ADMINISTER, "node", params_create, .is_strict = true,
	 .local = method_create_pool},
	{"node.mount_pool", METHOD_NODE, VERB_ADMINISTER, "node", params_mount, .is_strict = true,
	 .local = method_mount_pool, .summary = "Mount the storage pool on one of the node's disks",
	 .result = &disk_change_result},
	{DRY_RUN "node.mount_pool", METHOD_NODE, VERB_ADMINISTER, "node", params_mount, .is_strict = true,
	 .local = method_mount_pool},
	{"node.start_selftest", METHOD_NODE, VERB_ADMINISTER, "node", params_node, .is_strict = true,
	 .local = method_start_selftest, .summary = "Start the node's self-test, including its trial VM",
	 .result = &selftest_result},
	{"node.last_selftest", METHOD_NODE, VERB_READ, "node", params_node, .is_strict = true,
	 .local = method_last_selftest, .summary = "Read the report of the self-test that was started last",
	 .result = &selftest_result},
	{0},
};

const struct feature hosts_feature[] = {{.state_bytes = sizeof(unsigned), .methods = methods}};
