/* SPDX-License-Identifier: Apache-2.0
 * The method key-provider.test: the receiving node wraps and unwraps a random key, and reports the outcome. */
#include "features/encryption/api/vault_secrets.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/kinds.h"
#include "features/encryption/api/feature.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CATCH_UP_TIME (4 * USEC_PER_SEC)
#define CALL_TIME     (10 * USEC_PER_SEC) /* two calls and the catch-up take less than a client waits */

struct key_test {
	uv_work_t work;
	struct api *api;
	struct request *request;
	char name[NAME_BYTES_MAX];
	uint64_t applied; /* by the leader, which this node waits for; 0: not known yet */
	usec_t deadline;
	bool is_running;
	_Atomic bool cancel;
	struct keys_provider provider;
	struct keys_options options;
	struct err error;
};

struct keys_options key_options(struct api *api, const _Atomic bool *cancel)
{
	const struct worker_settings *s = jobs_settings(api->jobs);

	return (struct keys_options){
		.cancel = cancel, .proxy = s->proxy, .no_proxy = s->no_proxy, .ca_file = s->ca_file};
}

struct test_row {
	const char *node;
	bool has_wrapped;
};

#define S struct test_row
static const struct result_key test_keys[] = {
	{"node", RESULT_STRING, FROM(node)},
	{"wrapped", RESULT_BOOLEAN, FROM(has_wrapped), .help = "false if the node only logged in"},
	{0},
};
#undef S
const struct result key_test_result = {"KeyProviderTest", test_keys};

static void finish(struct key_test *t, int code)
{
	const struct test_row row = {t->api->name,
				     strcmp(t->provider.type, KEY_PROVIDER_VAULT) != 0 || t->provider.key[0]};
	char text[2 * ANSWER_BYTES_MAX];
	struct buf result = {0};

	result_encode(&key_test_result, &row, &result);
	(void)snprintf(text, sizeof text, "node %s: %.400s", t->api->name, t->error.text);
	ctl_answer(t->request, code, text, &result);
	buf_free(&result);
	encryption_state(t->api)->key_test = NULL;
	explicit_bzero(&t->provider, sizeof t->provider);
	free(t);
}

static void test_work(uv_work_t *work)
{
	struct key_test *t = work->data;

	t->error.code = keys_test(&t->provider, &t->options, &t->error);
}

static void tested_cb(uv_work_t *work, int status)
{
	struct key_test *t = work->data;

	(void)status;
	if (t->error.code == 0)
		vault_secrets_retry(t->api, t->name);
	finish(t, t->error.code < 0 ? PROTO_E_CONFLICT : 0);
}

static void start(struct key_test *t)
{
	int rc = keys_provider_load(t->api->store, t->name, t->api->name, &t->provider, &t->error);

	if (rc < 0) {
		finish(t, rc == -ENOENT ? PROTO_E_NOT_FOUND : PROTO_E_CONFLICT);
		return;
	}
	t->options = key_options(t->api, &t->cancel);
	t->options.timeout = CALL_TIME;
	t->is_running = true;
	t->work.data = t;
	CHECK(service_queue_work(t->api->loop, &t->work, test_work, tested_cb) == 0);
}

/* An outdated credential would count as a failed login, so the node first catches up with the leader. */
void key_test_step(struct api *api, bool is_closing)
{
	struct key_test *t = encryption_state(api)->key_test;

	if (t && is_closing)
		t->cancel = true;
	if (!t || t->is_running || t->applied == 0)
		return;
	if (!t->cancel && store_applied(api->store) >= t->applied)
		start(t);
	else if (t->cancel || clock_boottime() >= t->deadline)
		finish(t, err_set(&t->error, PROTO_E_CONFLICT, "has not received the latest changes: try again"));
}

static void status_cb(void *ctx, const struct reply *reply)
{
	struct key_test *t = ctx;

	t->error = reply->error;
	t->deadline = clock_boottime() + CATCH_UP_TIME;
	if (!unpack_u64(unpack_key(reply->result, "applied"), &t->applied) || t->applied == 0)
		finish(t, t->error.code ? t->error.code : PROTO_E_INTERNAL);
}

void method_key_provider_test(struct api *api, struct request *r)
{
	struct key_test *t;

	if (encryption_state(api)->key_test) {
		ctl_answer(r, PROTO_E_TOO_MANY, "this node is already testing a key provider: try again", NULL);
		return;
	}
	t = encryption_state(api)->key_test = xcalloc(1, sizeof *t);
	t->api = api;
	t->request = r;
	(void)unpack_str(unpack_key(r->params, "name"), t->name, sizeof t->name);
	call_send(ctl_caller_as(r->ctl, &r->who), "status", NULL, status_cb, t);
}
