/* SPDX-License-Identifier: Apache-2.0
 * The method notification.test: the receiving node sends a test message, then a heartbeat, and reports the outcome.
 * After the message, it has each other host probe the receiver. */
#include "features/notification/api/notifier.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/kinds.h"
#include "agent/node/evidence.h"
#include "features/notification/api/feature.h"
#include "features/notification/kinds/notification.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEST_TIME (20 * USEC_PER_SEC) /* less than a client waits */

struct other_host {
	struct notifier_test *test;
	struct store_node row;
	struct sending *probe; /* in progress */
	bool is_tested;
	char error[ANSWER_BYTES_MAX];
};

struct notifier_test {
	struct api *api;
	struct request *request;
	struct notification_spec spec;
	uint64_t revision; /* that the leader has, and this node waits for; 0: not known yet */
	usec_t deadline;
	struct sending *delivery;
	bool is_heartbeat;
	struct other_host others[NODES_MAX];
	size_t n_others, n_probing;
};

#define S struct other_host
static const struct result_key other_keys[] = {
	{"node", RESULT_STRING, FROM(row.name)},
	{"tested", RESULT_BOOLEAN, FROM(is_tested)},
	{"error", RESULT_STRING | OR_NULL, FROM(error)},
	{0},
};
#undef S
static const struct result other_result = {"NotificationProbe", other_keys};

#define S struct notifier_test
static const struct result_key notification_test_keys[] = {
	{"node", RESULT_STRING, VIA(api, name)},
	{"message", RESULT_BOOLEAN, FROM(spec.url), .help = "that node has delivered one"},
	{"heartbeat", RESULT_BOOLEAN, FROM(spec.heartbeat), .help = "that node has delivered one"},
	{"other_nodes", RESULT_OBJECT | AS_LIST, EACH(others, n_others), .of = &other_result,
	 .help = "whether the other hosts could"},
	{0},
};
#undef S
const struct result notification_test_result = {"NotificationTest", notification_test_keys};

static void finish(struct notifier_test *t, int code, const char *text)
{
	struct buf result = {0};

	result_encode(&notification_test_result, t, &result);
	ctl_answer(t->request, code, text, &result);
	buf_free(&result);
	notification_state(t->api)->notifier_test = NULL;
	free(t);
}

static void other_probed_cb(void *ctx, const char *error)
{
	struct other_host *host = ctx;

	host->probe = NULL;
	host->is_tested = !error || clock_boottime() < host->test->deadline;
	text_fit(host->error, sizeof host->error, error && host->is_tested ? error : "");
	if (--host->test->n_probing == 0)
		finish(host->test, 0, "");
}

/* If the webhook refuses the probe of a node that has just delivered, a refusal says nothing about the others. */
static void own_probed_cb(void *ctx, const char *error)
{
	const struct notice probe = {.status = error ? NOTICE_CONTACT : NOTICE_PROBE};
	struct notifier_test *t = ctx;

	t->delivery = NULL;
	for (struct other_host *host = t->others; host < t->others + t->n_others; host++) {
		if (clock_boottime() >= t->deadline || !net_peer_is_up(t->api->net, host->row.node))
			continue;
		host->probe = relay_send(t->api, host->row.node, &t->spec, probe, other_probed_cb, host);
		t->n_probing++;
	}
	if (t->n_probing == 0)
		finish(t, 0, "");
}

/* False: there are none to test. */
static bool probe_others(struct notifier_test *t)
{
	struct store_node hosts[NODES_MAX];
	size_t n = t->spec.url[0] ? store_hosts(t->api->store, hosts, NODES_MAX) : 0;

	for (size_t i = 0; i < n; i++)
		if (hosts[i].node != t->api->self)
			t->others[t->n_others++] = (struct other_host){.test = t, .row = hosts[i]};
	if (t->n_others == 0 || clock_boottime() >= t->deadline)
		return false;
	t->delivery = relay_send(t->api, 0, &t->spec, (struct notice){.status = NOTICE_PROBE}, own_probed_cb, t);
	return true;
}

static void send_next(struct notifier_test *t, bool is_heartbeat);

static void sent_cb(void *ctx, const char *error)
{
	struct notifier_test *t = ctx;
	char text[2 * ANSWER_BYTES_MAX];

	if (!error && !t->is_heartbeat && t->spec.heartbeat[0] && clock_boottime() < t->deadline) {
		send_next(t, true);
		return;
	}
	if (!error && probe_others(t))
		return;
	(void)snprintf(text, sizeof text, "notification %s: node %s cannot deliver the %s: %.400s", t->spec.name,
		       t->api->name, t->is_heartbeat ? "heartbeat" : "message",
		       error && clock_boottime() < t->deadline ? error : "no response within 20 s");
	finish(t, error ? PROTO_E_CONFLICT : 0, text);
}

static void send_next(struct notifier_test *t, bool is_heartbeat)
{
	struct notice notice = {.status = is_heartbeat ? NOTICE_HEARTBEAT : NOTICE_TEST};

	t->is_heartbeat = is_heartbeat;
	t->delivery = relay_send(t->api, 0, &t->spec, notice, sent_cb, t);
}

void notifier_test_step(struct api *api, bool is_closing)
{
	struct notifier_test *t = notification_state(api)->notifier_test;
	struct store_resource row;
	char name[NAME_BYTES_MAX];

	if (!t || t->revision == 0)
		return;
	if (is_closing)
		t->deadline = 0;
	memcpy(name, t->spec.name, sizeof name);
	if (t->delivery || t->n_probing > 0) {
		if (clock_boottime() < t->deadline)
			return;
		relay_cancel(t->delivery);
		for (size_t i = 0; i < t->n_others; i++)
			relay_cancel(t->others[i].probe);
	} else if (clock_boottime() >= t->deadline) {
		finish(t, PROTO_E_CONFLICT,
		       "this node has not received the notification's definition: use another node");
	} else if (store_resource(api->store, notification_kind.name, name, &row) && row.revision >= t->revision) {
		CHECK(kind_load(api, &notification_ops, name, &t->spec));
		send_next(t, !t->spec.url[0]);
	}
}

static void read_cb(void *ctx, const struct reply *reply)
{
	struct notifier_test *t = ctx;

	if (!unpack_u64(unpack_key(reply->result, "revision"), &t->revision))
		finish(t, reply->error.code ? reply->error.code : PROTO_E_INTERNAL, reply->error.text);
}

void method_notification_test(struct api *api, struct request *r)
{
	struct notifier_test *t;

	if (notification_state(api)->notifier_test) {
		ctl_answer(r, PROTO_E_TOO_MANY, "this node is already testing a notification: try again", NULL);
		return;
	}
	t = notification_state(api)->notifier_test = xcalloc(1, sizeof *t);
	t->api = api;
	t->request = r;
	t->deadline = clock_boottime() + TEST_TIME;
	(void)unpack_str(unpack_key(r->params, "name"), t->spec.name, sizeof t->spec.name);
	call_send(ctl_caller_as(r->ctl, &r->who), "resource.get",
		  ARGS(ARG_STR("kind", notification_kind.name), ARG_STR("name", t->spec.name)), read_cb, t);
}
