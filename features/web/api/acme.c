/* SPDX-License-Identifier: Apache-2.0
 * The leader orders certificates for web-servers by ACME, one at a time, through kedge-worker. Each outcome is
 * replicated, so every node serves the certificate, and a new leader keeps the account and the back-off. */
#include "features/web/api/web.h"

#include "agent/api/alerts/troubles.h"
#include "base/backoff.h"
#include "features/web/api/feature.h"
#include "features/web/kinds/web_server.h"
#include "features/web/worker/acme.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define LOOK_EVERY  USEC_PER_SEC
#define RETRY_MIN   (5 * USEC_PER_SEC)
#define RETRY_MAX   (USEC_PER_SEC * 6 * 3600)
#define DOUBLINGS   2ULL /* for each failure */
#define CLOCK_SLACK (USEC_PER_SEC * 3600)

static_assert(WEB_SERVER_TEXT_BYTES_MAX == ACME_TEXT_BYTES_MAX && WEB_SERVER_NAMES_MAX == ACME_NAMES_MAX,
	      "the spec is copied");

struct order {
	uv_work_t work;
	struct acme *acme;
	char name[NAME_BYTES_MAX], settings[DIGEST_BYTES_MAX], subject[DIGEST_BYTES_MAX];
	struct worker_acme spec;
	struct worker_settings worker;
	struct job_control control;
	struct buf account_key, output;
	struct message_bin cert, key; /* in @output */
	usec_t expires;
	struct err error;
};

struct acme {
	struct api *api;
	struct order *order; /* in progress */
	bool is_proposing;
	usec_t next_look;
};

/* ---- on a worker thread ---- */

static int sink_cb(void *ctx, const void *p, size_t n, struct err *e)
{
	struct buf *output = ctx;

	if (output->len + n > 2 * ACME_PEM_BYTES_MAX + 1)
		return err_set(e, -EINVAL, "the certificate is too large");
	buf_append(output, p, n);
	return 0;
}

static int read_output(struct order *o)
{
	const uint8_t *end = o->output.len ? memchr(o->output.data, 0, o->output.len) : NULL;
	struct buf cert = {.data = o->output.data}, key = {0};

	if (!end)
		return err_set(&o->error, -EINVAL, "the worker returned no certificate");
	cert.len = (size_t)(end - o->output.data);
	key = (struct buf){.data = cert.data + cert.len + 1, .len = o->output.len - cert.len - 1};
	o->cert = (struct message_bin){cert.data, cert.len};
	o->key = (struct message_bin){key.data, key.len};
	return net_pki_inspect(&cert, &key, &o->expires, &o->error);
}

static void order_cb(uv_work_t *work)
{
	struct order *o = work->data;
	struct job_process process = {
		{WORKER_ACME, .settings = o->worker}, -1, &o->control, sink_cb, .ctx = &o->output};
	struct buf spec = {0}, unused = {0};

	if (o->error.code < 0)
		return;
	if (o->account_key.len == 0 && net_pki_make_request("account", &o->account_key, &unused, &o->error) < 0)
		return;
	o->spec.account_key = (struct message_bin){o->account_key.data, o->account_key.len};
	message_encode(&worker_acme_type, &o->spec, &spec);
	process.request.spec = (struct message_bin){spec.data, spec.len};
	if (job_run_worker(&process, &o->error) == 0)
		(void)read_output(o);
	explicit_bzero(spec.data, spec.len);
	buf_free(&spec);
	buf_free(&unused);
}

/* ---- the outcome ---- */

static void proposed_cb(void *ctx, int, const struct store_result *)
{
	((struct acme *)ctx)->is_proposing = false;
}

/* If it is lost, the next leader orders again. */
static void propose(struct acme *a, const struct command_acme *command)
{
	const struct command_head head = {.wall = clock_cluster(), .actor = "leader", .bodies = 1};
	struct buf entry = {0};

	command_begin(&head, &entry);
	message_encode(&command_acme_type, command, &entry);
	a->is_proposing = consensus_propose(a->api->consensus, entry.data, entry.len, proposed_cb, a) == 0;
	buf_free(&entry);
}

/* A failure keeps the previous certificate. */
static void record_outcome(struct order *o)
{
	struct command_acme command = {0};
	struct store_acme *last = &command.order;
	usec_t now = clock_cluster();
	struct buf bytes = {0};

	memcpy(command.name, o->name, sizeof command.name);
	store_acme(o->acme->api->store, o->name, last, &bytes);
	if (o->error.code == 0 && o->expires <= now)
		(void)err_set(&o->error, -EINVAL, "the new certificate has already expired: check the nodes' clocks");
	if (o->error.code < 0) {
		log_warning("web-server %s: ACME: %s", o->name, o->error.text);
		last->failures = strcmp(last->settings, o->settings) == 0 ? last->failures + 1 : 1;
		text_fit(last->error, sizeof last->error, o->error.text);
	} else {
		*last = (struct store_acme){.issued = now, .expires = o->expires, .cert = o->cert, .key = o->key};
		memcpy(last->subject, o->subject, sizeof last->subject);
	}
	memcpy(last->settings, o->settings, sizeof last->settings);
	last->attempted = now;
	last->account_key = (struct message_bin){o->account_key.data, o->account_key.len};
	propose(o->acme, &command);
	buf_free(&bytes);
}

static void order_free(struct order *o)
{
	buf_free(&o->account_key);
	buf_free(&o->output);
	explicit_bzero(o, sizeof *o);
	free(o);
}

static void ordered_cb(uv_work_t *work, int)
{
	struct order *o = work->data;

	o->acme->order = NULL;
	if (!o->control.cancel && node_leads(o->acme->api->node))
		record_outcome(o);
	order_free(o);
}

/* ---- deciding ---- */

static void digest_of(const char *text, char ret[DIGEST_BYTES_MAX])
{
	struct net_digest *digest = net_digest_new();

	net_digest_add(digest, text, strlen(text));
	net_digest_end(digest, ret);
	(void)net_digest_free(digest);
}

static struct order *order_new(struct acme *a, const struct web_server_spec *spec)
{
	struct order *o = xcalloc(1, sizeof *o);
	char text[sizeof o->spec.names + ACME_TEXT_BYTES_MAX + 64], *at = o->spec.names;
	struct store_resource server, secret;

	o->work.data = o;
	o->acme = a;
	o->worker = *jobs_settings(a->api->jobs);
	memcpy(o->name, spec->name, sizeof o->name);
	memcpy(o->spec.directory, spec->acme.directory, sizeof o->spec.directory);
	memcpy(o->spec.email, spec->acme.email, sizeof o->spec.email);
	memcpy(o->spec.resolver, spec->acme.resolver, sizeof o->spec.resolver);
	memcpy(o->spec.provider, spec->acme.dns_provider, sizeof o->spec.provider);
	for (size_t i = 0; i < spec->n_names; i++)
		if (web_server_is_dns_name(spec->names[i]))
			at += snprintf(at, NAME_BYTES_MAX + 1, "%s ", spec->names[i]);
	(void)snprintf(text, sizeof text, "%s %s", o->spec.directory, o->spec.names);
	digest_of(text, o->subject);
	(void)store_resource(a->api->store, web_server_kind.name, spec->name, &server);
	(void)store_resource(a->api->store, secret_kind.name, spec->acme.secret, &secret);
	(void)snprintf(o->settings, sizeof o->settings, "%llu %llu", (unsigned long long)server.revision,
		       (unsigned long long)secret.revision);
	return o;
}

static usec_t retry_delay(uint32_t failures)
{
	return backoff_delay(RETRY_MIN, RETRY_MAX, failures ? DOUBLINGS * (failures - 1) : 0);
}

/* A certificate is renewed after two thirds of its lifetime. Changed settings end a back-off. */
static bool is_due(const struct order *o, const struct store_acme *last)
{
	usec_t now = clock_cluster();

	if (last->failures > 0)
		return strcmp(last->settings, o->settings) != 0 ||
		       now >= last->attempted + retry_delay(last->failures) || now + CLOCK_SLACK < last->attempted;
	return strcmp(last->subject, o->subject) != 0 || now >= last->issued + (last->expires - last->issued) / 3 * 2;
}

/* The secret can change after the web-server was applied, so each order checks its size. */
static void load_environment(struct order *o, const char *secret)
{
	char *value = xcalloc(1, FIELD_LINES_BYTES_MAX + 1);

	kind_load_secret(o->acme->api, secret_kind.name, secret, "value", value, FIELD_LINES_BYTES_MAX + 1);
	if (strlen(value) < sizeof o->spec.environment)
		memcpy(o->spec.environment, value, strlen(value) + 1);
	else
		(void)err_set(&o->error, -E2BIG, "secret %s is too large: shorten it to less than %zu KiB", secret,
			      sizeof o->spec.environment >> 10);
	explicit_bzero(value, FIELD_LINES_BYTES_MAX + 1);
	free(value);
}

static void consider(struct acme *a, const struct web_server_spec *spec)
{
	struct order *o = order_new(a, spec);
	struct store_acme last;
	struct buf bytes = {0};

	store_acme(a->api->store, spec->name, &last, &bytes);
	if (is_due(o, &last)) {
		buf_append(&o->account_key, last.account_key.p, last.account_key.n);
		load_environment(o, spec->acme.secret);
		a->order = o;
		CHECK(service_queue_work(a->api->loop, &o->work, order_cb, ordered_cb) == 0);
	} else {
		order_free(o);
	}
	buf_free(&bytes);
}

static void look(struct acme *a)
{
	char names[NODES_MAX + 1][NAME_BYTES_MAX];
	struct store *store = a->api->store;
	struct web_server_spec *spec = xcalloc(1, sizeof *spec);
	size_t n = store_resource_names(store, STORE_ACME_KIND, "", names, ARRAY_LEN(names));

	for (size_t i = 0; i < n && !a->is_proposing; i++) {
		struct command_acme obsolete = {.deletes = true};

		memcpy(obsolete.name, names[i], sizeof obsolete.name);
		if (!kind_load(a->api, &web_server_ops, names[i], spec) || !spec->acme.directory[0])
			propose(a, &obsolete);
	}
	n = store_resource_names(store, web_server_kind.name, "", names, ARRAY_LEN(names));
	for (size_t i = 0; i < n && !a->is_proposing && !a->order; i++)
		if (kind_load(a->api, &web_server_ops, names[i], spec) && spec->enabled && spec->acme.directory[0])
			consider(a, spec);
	free(spec);
}

void acme_step(struct acme *a, usec_t now)
{
	if (now < a->next_look || a->order || a->is_proposing || !node_leads(a->api->node))
		return;
	a->next_look = now + LOOK_EVERY;
	look(a);
}

struct acme *acme_new(struct api *api)
{
	struct acme *a = xcalloc(1, sizeof *a);

	a->api = api;
	return a;
}

void acme_close(struct acme *a)
{
	if (a->order)
		a->order->control.cancel = true;
}

/* ---- shown ---- */

#define S struct store_acme
static const struct result_key acme_status_keys[] = {
	{"acme_attempted", RESULT_TIME, FROM(attempted), WHEN(attempted)},
	{"acme_expires", RESULT_TIME | OR_NULL, FROM(expires), WHEN(attempted)},
	{"acme_failures", RESULT_INTEGER, FROM(failures), WHEN(attempted)},
	{"acme_error", RESULT_STRING, FROM(error), WHEN(attempted), KNOWN(failures)},
	{0},
};
#undef S
const struct result acme_status_result = {"WebServerStatus", acme_status_keys};

void acme_pack_status(struct api *api, const char *name, struct pack *p)
{
	struct store_acme last;
	struct buf bytes = {0};

	store_acme(api->store, name, &last, &bytes);
	result_pack(p, &acme_status_result, &last);
	buf_free(&bytes);
}

void acme_find_alert(struct trouble_list *l, const char *name)
{
	struct store_acme last;
	struct buf bytes = {0};

	store_acme(l->api->store, name, &last, &bytes);
	if (last.failures > 0)
		(void)trouble_add(l, &web_alerts[ALERT_ACME_FAILING], name,
				  "web-server %s: cannot obtain a certificate: %s", name, last.error);
	buf_free(&bytes);
}
