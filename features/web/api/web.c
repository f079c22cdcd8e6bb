/* SPDX-License-Identifier: Apache-2.0
 * Decides whether this node serves HTTP, and gives kedge-web its certificates and the description of the API. */
#include "features/web/api/web.h"

#include "agent/api/requests/results.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/shared_sessions.h"
#include "features/identity/api/users.h"
#include "base/storage/storage.h"
#include "features/identity/kinds/identity_provider.h"
#include "features/web/api/feature.h"
#include "features/web/api/management.h"
#include "features/web/kinds/web_server.h"
#include "features/web/web_link.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#define REFRESH_EVERY (100 * USEC_PER_MS)
#define RENEW_EVERY   (USEC_PER_SEC * 3600)
#define CLOCK_STEP    (USEC_PER_SEC * 3600)
#define OUTAGE_AFTER  (5 * USEC_PER_SEC) /* longer than one restart */
#define PEM_BYTES_MAX (32U << 10)
#define NAMES_MAX     (WEB_SERVER_NAMES_MAX + 3) /* with the node's address, name and host name */

/* Loads the cluster-issued certificate, or replaces it, on a worker. */
struct renewal {
	uv_work_t work;
	struct web *web;
	char names[NAMES_MAX][ADDRESS_BYTES_MAX];
	size_t n_names;
	struct buf ca_key, ca_cert; /* copies, because a rotation may replace them meanwhile */
	struct buf key, cert;
	struct err error;
};

struct web {
	struct api *api;
	const char *dir;
	struct web_link *link;
	struct web_gateway *gateway;

	uint64_t changes; /* store_changes() at the last refresh */
	usec_t next_refresh;
	uint64_t revision;             /* of the object that applies; 0: none */
	char settings[NAME_BYTES_MAX]; /* its name */
	struct web_server_spec *spec;  /* NULL: none */
	bool is_enabled;

	struct web_management management;
	struct acme *acme;
	uint64_t order_revision;
	struct store_acme order; /* of that object, if it uses ACME */
	struct buf order_bytes;

	struct buf key, cert;
	char issuer[DIGEST_BYTES_MAX]; /* the fingerprint of the CA whose key the last renewal had */
	bool is_renewing;
	usec_t next_renewal; /* 0: the setup is out of date */
	usec_t booted;       /* by the wall clock; it changes when the clock is set */
	uint64_t version;    /* of the setup */
	char problem[REASON_BYTES_MAX];
	usec_t failing_since; /* 0: it is not failing */
};

/* ---- settings ---- */

static void refresh_order(struct web *w)
{
	struct store_resource row = {0};

	if (w->spec && w->spec->acme.directory[0])
		(void)store_resource(w->api->store, STORE_ACME_KIND, w->settings, &row);
	if (row.revision == w->order_revision)
		return;
	w->order_revision = row.revision;
	store_acme(w->api->store, row.revision ? w->settings : "", &w->order, &w->order_bytes);
	w->next_renewal = 0;
}

static bool has_enabled_provider(struct api *api)
{
	char names[IDENTITY_PROVIDERS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(api->store, identity_provider_kind.name, "", names, ARRAY_LEN(names));
	struct identity_provider_spec *spec = n > 0 ? xcalloc(1, sizeof *spec) : NULL;
	bool is_found = false;

	for (size_t i = 0; i < n && !is_found; i++)
		is_found = kind_load(api, &identity_provider_ops, names[i], spec) && !spec->disabled;
	free(spec);
	return is_found;
}

static void refresh(struct web *w)
{
	const char *name = w->api->name;
	bool was_enabled = w->is_enabled;
	struct store_resource row;

	if (!store_resource(w->api->store, web_server_kind.name, name, &row)) {
		name = WEB_SERVER_DEFAULT;
		(void)store_resource(w->api->store, web_server_kind.name, name, &row);
	}
	if (row.revision != w->revision || strcmp(name, w->settings) != 0) {
		free(w->spec);
		w->spec = row.revision ? xcalloc(1, sizeof *w->spec) : NULL;
		if (w->spec)
			(void)kind_load(w->api, &web_server_ops, name, w->spec);
		w->revision = row.revision;
		text_fit(w->settings, sizeof w->settings, name);
		w->next_renewal = 0;
	}
	refresh_order(w);
	if (web_management_refresh(&w->management, w->api)) {
		shared_sessions_enable(w->api, w->management.spec.address[0] != '\0');
		w->next_renewal = 0;
	}
	w->is_enabled = w->spec ? w->spec->enabled : users_exist(w->api) || has_enabled_provider(w->api);
	if (was_enabled && !w->is_enabled)
		users_end_sessions(w->api);
	w->changes = store_changes(w->api->store);
}

/* A wildcard listener is reached at the address that the cluster has recorded. */
static void find_address(const struct api *api, char ret[ADDRESS_BYTES_MAX])
{
	struct store_node node;
	bool is_recorded = net_address_is_all(api->listen) && store_node(api->store, api->self, &node);

	text_fit(ret, ADDRESS_BYTES_MAX, is_recorded ? node.address : api->listen);
}

static struct buf own_certificate(const struct web *w)
{
	if (w->order.cert.n > 0)
		return (struct buf){.data = (uint8_t *)w->order.cert.p, .len = w->order.cert.n};
	return w->spec ? (struct buf){.data = (uint8_t *)w->spec->certificate, .len = strlen(w->spec->certificate)}
		       : (struct buf){0};
}

/* ---- setup ---- */

static void describe(struct api *api, struct pack *p)
{
	char cookie[NAME_BYTES_MAX];

	/* Cookies ignore ports, and several nodes can be tunnelled to one host. */
	(void)snprintf(cookie, sizeof cookie, "__Host-kedge-%.8s-%u", api->cluster, api->self);
	pack_map(p);
	pack_kv_str(p, "cookie", cookie);
	*strrchr(cookie, '-') = '\0';
	pack_kv_str(p, "shared_cookie", cookie);
	pack_key(p, "api");
	CHECK(method_describe(api, NULL, p, NULL) == 0);
	results_describe(p);
	pack_key(p, "kinds");
	pack_map(p);
	for (size_t i = 0; kind_at(i); i++) {
		pack_key(p, kind_at(i)->name);
		pack_map(p);
		pack_kv_str(p, "read", role_name(authorize_weakest_role(VERB_READ, kind_at(i)->name)));
		pack_kv_str(p, "write", role_name(authorize_weakest_role(VERB_WRITE, kind_at(i)->name)));
		pack_kv_bool(p, "project_read", authorize_grants_count(VERB_READ, kind_at(i)->name));
		pack_kv_bool(p, "project_write", authorize_grants_count(VERB_WRITE, kind_at(i)->name));
		pack_end(p);
	}
	pack_end(p);
	pack_end(p);
}

static struct message_bin bin_of(const struct buf *b)
{
	return (struct message_bin){b->data, b->len};
}

static void send_setup(void *ctx)
{
	struct web *w = ctx;
	struct buf description = {0}, stored = {0}, own_key = {0}, own_cert = own_certificate(w);

	describe(w->api, &(struct pack){.out = &description});
	(void)store_resource_part(w->api->store, web_server_kind.name, w->settings, RESOURCE_SECRET, &stored);
	if (w->order.cert.n > 0)
		buf_append(&own_key, w->order.key.p, w->order.key.n);
	else
		web_server_key(&stored, &own_key);
	web_link_send(w->link, &web_setup_type,
		      &(struct web_setup){++w->version, bin_of(&description), bin_of(w->api->ca_cert), bin_of(&w->cert),
					  bin_of(&w->key), bin_of(&own_cert), bin_of(&own_key),
					  bin_of(&w->management.cert), bin_of(&w->management.key)});
	buf_free(&description);
	buf_free(&stored);
	buf_free(&own_key);
}

static void add_name(struct renewal *r, const char *name)
{
	for (size_t i = 0; i < r->n_names; i++)
		if (strcmp(r->names[i], name) == 0)
			return;
	text_fit(r->names[r->n_names++], ADDRESS_BYTES_MAX, name);
}

/* The files only keep the fingerprint stable, so a failure to read or write them is not fatal. */
static void renew_cb(uv_work_t *work)
{
	struct renewal *r = work->data;
	const struct api *api = r->web->api;
	const char *names[NAMES_MAX + 1] = {NULL};
	char key_path[PATH_BYTES_MAX + 16], cert_path[PATH_BYTES_MAX + 16];
	struct err e = {0};

	for (size_t i = 0; i < r->n_names; i++)
		names[i] = r->names[i];
	(void)snprintf(key_path, sizeof key_path, "%s/pki/web.key", r->web->dir);
	(void)snprintf(cert_path, sizeof cert_path, "%s/pki/web.crt", r->web->dir);
	if (r->cert.len == 0 && (storage_file_read(r->web->dir, key_path, PEM_BYTES_MAX, &r->key, NULL) < 0 ||
				 file_read(cert_path, PEM_BYTES_MAX, &r->cert, NULL) < 0))
		r->cert.len = 0;
	if (net_pki_renew_web(&r->ca_key, &r->ca_cert, &(struct net_web_subject){api->self, api->cluster, names},
			      &r->key, &r->cert, &r->error) <= 0)
		return;
	if (storage_file_write(r->web->dir, key_path, r->key.data, r->key.len, &e) < 0 ||
	    file_replace(cert_path, r->cert.data, r->cert.len, 0644, &e) < 0)
		log_warning("%s; the web certificate will change at the next start", e.text);
}

static void renewed_cb(uv_work_t *work, int status)
{
	struct renewal *r = work->data;
	struct web *w = r->web;

	(void)status;
	w->is_renewing = false;
	if (r->ca_key.data)
		explicit_bzero(r->ca_key.data, r->ca_key.len);
	buf_free(&r->ca_key);
	buf_free(&r->ca_cert);
	text_fit(w->problem, sizeof w->problem, r->error.text);
	buf_free(&w->key);
	buf_free(&w->cert);
	w->key = r->key;
	w->cert = r->cert;
	if (r->error.code < 0)
		log_error("%s", r->error.text);
	else if (w->next_renewal)
		send_setup(w);
	free(r);
}

static void renew(struct web *w, usec_t now)
{
	struct renewal *r = xcalloc(1, sizeof *r);
	char address[ADDRESS_BYTES_MAX], host[NAME_BYTES_MAX] = "";

	find_address(w->api, address);
	*(address[0] == '[' ? strchrnul(address, ']') : strchrnul(address, ':')) = '\0';
	add_name(r, address + (address[0] == '['));
	add_name(r, w->api->name);
	if (gethostname(host, sizeof host - 1) == 0 && name_is_valid(host))
		add_name(r, host);
	for (size_t i = 0; w->spec && i < w->spec->n_names; i++)
		add_name(r, w->spec->names[i]);
	if (w->cert.len > 0) {
		buf_append(&r->key, w->key.data, w->key.len);
		buf_append(&r->cert, w->cert.data, w->cert.len);
	}
	buf_append(&r->ca_key, w->api->ca_key->data, w->api->ca_key->len);
	buf_append(&r->ca_cert, w->api->ca_cert->data, w->api->ca_cert->len);
	text_fit(w->issuer, sizeof w->issuer, r->ca_key.len > 0 ? w->api->ca_fingerprint : "");
	r->work.data = r;
	r->web = w;
	w->is_renewing = true;
	w->next_renewal = now + RENEW_EVERY;
	CHECK(service_queue_work(w->api->loop, &r->work, renew_cb, renewed_cb) == 0);
}

/* ---- the status ---- */

static const char *problem_of(const struct web *w)
{
	return w->problem[0] ? w->problem : web_link_problem(w->link);
}

const char *web_outage(const struct web *w)
{
	return w->failing_since && clock_boottime() - w->failing_since >= OUTAGE_AFTER ? problem_of(w) : "";
}

struct certificate_row {
	char fingerprint[DIGEST_BYTES_MAX];
	usec_t expires;
	bool is_known, is_own;
};

#define S struct certificate_row
static const struct result_key certificate_keys[] = {
	{"sha256", RESULT_STRING, FROM(fingerprint)},
	{"expires", RESULT_TIME, FROM(expires)},
	{"own", RESULT_BOOLEAN, FROM(is_own), .help = "it was supplied or ordered, not issued by the cluster"},
	{0},
};
#undef S
static const struct result certificate_result = {"WebCertificate", certificate_keys};

struct server_row {
	const struct web *w;
	const char *node, *settings, *problem;
	bool is_ready;
	char address[ADDRESS_BYTES_MAX], management_address[ADDRESS_BYTES_MAX];
	struct certificate_row certificate, management;
};

#define S struct server_row
static const struct result_key web_show_keys[] = {
	{"node", RESULT_STRING, FROM(node)},
	{"address", RESULT_STRING, FROM(address)},
	{"settings", RESULT_STRING | OR_NULL, FROM(settings), .help = "the `web-server` that applies"},
	{"enabled", RESULT_BOOLEAN, VIA(w, is_enabled)},
	{"ready", RESULT_BOOLEAN, FROM(is_ready)},
	{"problem", RESULT_STRING | OR_NULL, FROM(problem)},
	{"certificate", RESULT_OBJECT, FROM(certificate), KNOWN(certificate.is_known), .of = &certificate_result},
	{"management_address", RESULT_STRING | OR_ABSENT, FROM(management_address)},
	{"management_certificate", RESULT_OBJECT, FROM(management), WHEN(management_address),
	 KNOWN(management.is_known), .of = &certificate_result},
	{0},
};
#undef S
const struct result web_show_result = {"NodeWebServer", web_show_keys};

static void describe_certificate(const struct web *w, const struct buf *issued, struct certificate_row *ret)
{
	struct buf own = own_certificate(w);
	const struct buf *cert = own.len > 0 ? &own : issued;

	ret->is_own = own.len > 0;
	ret->is_known = w->is_enabled && net_pki_inspect(cert, NULL, &ret->expires, NULL) >= 0 &&
			net_pki_fingerprint(cert, ret->fingerprint, NULL) >= 0;
}

int method_web_show(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	struct web *w = web_state(api)->web;
	struct server_row row = {w, api->name, .problem = problem_of(w)};

	refresh(w);
	find_address(api, row.address);
	row.settings = w->spec ? w->settings : nullptr;
	row.is_ready = w->is_enabled && w->next_renewal && !w->is_renewing && web_link_setup(w->link) == w->version &&
		       w->version;
	describe_certificate(w, &w->cert, &row.certificate);
	if (w->management.spec.address[0]) {
		(void)snprintf(row.management_address, sizeof row.management_address, "%s:%u",
			       w->management.spec.address, w->management.spec.port);
		describe_certificate(w, &w->management.cert, &row.management);
	}
	result_pack(out, &web_show_result, &row);
	return 0;
}

/* ---- life ---- */

/* Checks the certificates again when the clock has been set, because they may have been issued for the wrong time. */
static void follow_clock(struct web *w, usec_t now)
{
	usec_t booted = clock_wall() - now;

	if (llabs((int64_t)(booted - w->booted)) < (int64_t)CLOCK_STEP)
		return;
	w->booted = booted;
	if (w->next_renewal)
		w->next_renewal = now;
	web_management_check_soon(&w->management, now);
}

bool web_step(struct web *w)
{
	usec_t now = clock_boottime();

	follow_clock(w, now);
	if (w->changes != store_changes(w->api->store) && now >= w->next_refresh) {
		w->next_refresh = now + REFRESH_EVERY;
		refresh(w);
	}
	if (w->api->ca_key->len > 0 && strcmp(w->issuer, w->api->ca_fingerprint) != 0)
		w->next_renewal = 0;
	if (w->is_enabled && !w->is_renewing && now >= w->next_renewal)
		renew(w, now);
	if (!w->is_enabled || web_link_setup(w->link))
		w->failing_since = 0;
	else if (!w->failing_since && problem_of(w)[0])
		w->failing_since = now;
	acme_step(w->acme, now);
	web_management_step(&w->management, w->api, now);
	return web_link_step(w->link, w->is_enabled && w->cert.len > 0);
}

void web_flush(struct web *w)
{
	web_link_flush(w->link);
}

bool web_accept(struct web *w, int fd, const char *host, const uint8_t *hello, size_t n)
{
	return web_link_accept(w->link, fd, host, hello, n);
}

static void closed_cb(void *ctx)
{
	web_gateway_reset(((struct web *)ctx)->gateway);
}

static void call_cb(void *ctx, const struct web_call *call)
{
	web_gateway_call(((struct web *)ctx)->gateway, call);
}

struct web *web_new(struct api *api, struct ctl *ctl, const char *dir)
{
	struct web *w = xcalloc(1, sizeof *w);

	w->api = api;
	w->dir = dir;
	w->acme = acme_new(api);
	w->link = web_link_new(api->loop, dir, api->self,
			       &(struct web_link_callbacks){w, send_setup, closed_cb, call_cb});
	w->gateway = web_gateway_new(api, ctl, w->link);
	refresh(w);
	return w;
}

void web_close(struct web *w)
{
	w->next_renewal = 0;
	acme_close(w->acme);
	web_link_close(w->link);
}

struct web *web_free(struct web *w)
{
	if (!w)
		return NULL;
	w->gateway = web_gateway_free(w->gateway);
	w->link = web_link_free(w->link);
	buf_free(&w->key);
	buf_free(&w->cert);
	buf_free(&w->order_bytes);
	web_management_free(&w->management);
	free(w->acme);
	free(w->spec);
	free(w);
	return NULL;
}
