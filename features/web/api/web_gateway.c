/* SPDX-License-Identifier: Apache-2.0
 * Authenticates and runs the calls of kedge-web. Each carries the client's credential, so kedge-web has no rights of
 * its own. */
#include "features/web/api/web.h"

#include "features/audit/api/audit.h"
#include "agent/api/cluster/certs.h"
#include "agent/api/requests/ctl_internal.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/logins.h"
#include "features/identity/api/oidc.h"
#include "features/identity/api/password_rules.h"
#include "features/identity/api/second_factor.h"
#include "features/identity/api/users.h"
#include "features/web/web_link.h"
#include "agent/api/kinds.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CALLS_MAX        256 /* in progress; the control port keeps the remaining places */
#define CERTIFICATES_MAX 32
#define READ_BYTES_MAX   (16U << 10) /* of parameters, which a viewer could send over the links between nodes */

struct pending {
	struct pending *next;
	struct web_gateway *gateway;
	uint64_t id; /* 0: its process is gone */
	char host[ADDRESS_BYTES_MAX];
	char user[NAME_BYTES_MAX]; /* of a login */
	bool has_totp;
};

/* A verified client certificate. */
struct known {
	struct buf der;
	struct net_identity identity;
	usec_t expires;
};

struct web_gateway {
	struct api *api;
	struct ctl *ctl;
	struct web_link *link;
	struct pending *pending;
	size_t n_pending;
	uint64_t uploads[UPLOADS_MAX]; /* 0: free. A slot's address identifies the sender to the image store. */
	struct known known[CERTIFICATES_MAX];
	size_t n_verified;
};

static void reply(struct web_gateway *g, uint64_t id, bool is_unauthenticated, const uint8_t *response, size_t n)
{
	web_link_send(g->link, &web_reply_type, &(struct web_reply){id, is_unauthenticated, {response, n}});
}

static void reply_error(struct web_gateway *g, const struct web_call *call, bool is_unauthenticated, int code,
			const char *text)
{
	struct buf response = {0};

	ctl_pack_error(&response, 0, code, text);
	reply(g, call->id, is_unauthenticated, response.data, response.len);
	buf_free(&response);
}

static void reply_result(struct web_gateway *g, const struct web_call *call, struct pack *p)
{
	pack_end(p);
	pack_end(p);
	reply(g, call->id, false, p->out->data, p->out->len);
	buf_free(p->out);
}

static void done_cb(void *ctx, const struct reply *response)
{
	struct pending *p = ctx, **at = &p->gateway->pending;

	if (p->id)
		reply(p->gateway, p->id, false, response->raw.p, response->raw.n);
	while (*at != p)
		at = &(*at)->next;
	*at = p->next;
	p->gateway->n_pending--;
	free(p);
}

static struct pending *add_pending(struct web_gateway *g, const struct web_call *call)
{
	struct pending *p = xcalloc(1, sizeof *p);

	*p = (struct pending){.next = g->pending, .gateway = g, .id = call->id};
	memcpy(p->host, call->host, sizeof p->host);
	g->pending = p;
	g->n_pending++;
	return p;
}

/* NULL: the call was refused. */
static struct pending *admit(struct web_gateway *g, const struct web_call *call)
{
	struct unpack_progress seen = {.values_max = REQUEST_VALUES_MAX};
	const struct method *m = method_find(call->method);
	size_t used = 0, bytes_max = m && m->verb != VERB_READ ? FRAME_BYTES_MAX : READ_BYTES_MAX;

	if (call->params.n > bytes_max || unpack_scan_on(&seen, call->params.p, call->params.n, &used) < 0 ||
	    used != call->params.n) {
		reply_error(g, call, false, PROTO_E_INVALID, "the request is too large or too deeply nested: split it");
		return NULL;
	}
	if (g->n_pending >= CALLS_MAX) {
		reply_error(g, call, false, PROTO_E_TOO_MANY, "too many concurrent HTTP requests: retry");
		return NULL;
	}
	return add_pending(g, call);
}

/* ---- credentials ---- */

static const struct known *verify(struct web_gateway *g, struct message_bin der)
{
	struct known *k, found = {0};

	for (k = g->known; k < g->known + CERTIFICATES_MAX; k++)
		if (der.n > 0 && k->der.len == der.n && memcmp(k->der.data, der.p, der.n) == 0 &&
		    net_trust_holds(&k->identity))
			return k;
	if (net_pki_identify(g->api->ca_cert, der.p, der.n, &found.identity, &found.expires) < 0)
		return NULL;
	memcpy(found.identity.proof.ca_id, g->api->ca->id, NET_KEY_ID_BYTES);
	k = &g->known[g->n_verified++ % CERTIFICATES_MAX];
	buf_free(&k->der);
	*k = found;
	buf_append(&k->der, der.p, der.n);
	return k;
}

static int authenticate_certificate(struct web_gateway *g, const struct web_call *call, struct principal *ret,
				    struct err *e)
{
	const struct known *k = call->secret.n <= WEB_SECRET_BYTES_MAX ? verify(g, call->secret) : NULL;

	if (!k || k->identity.node != 0 || strcmp(k->identity.cluster, g->api->cluster) != 0 ||
	    clock_wall() > k->expires || !certs_is_valid(g->api, k->identity.name, &k->identity.proof))
		return err_set(e, PROTO_E_DENIED,
			       "the client certificate has expired, is revoked, or is not a user's of this cluster "
			       "(kedge cert issue)");
	if (net_identity_is_login(&k->identity))
		return logins_authenticate(g->api, &k->identity, call->host, ret, e);
	*ret = principal_of(&k->identity);
	return 0;
}

/* Anything that cannot be a token or a session becomes the empty string. */
static const char *secret_of(const struct web_call *call, char ret[USERS_SECRET_BYTES_MAX])
{
	memset(ret, 0, USERS_SECRET_BYTES_MAX);
	if (call->secret.n > 0 && call->secret.n < USERS_SECRET_BYTES_MAX)
		memcpy(ret, call->secret.p, call->secret.n);
	return ret;
}

/* What the session must do before it may call @method, or NULL. A call without one describes the caller or the API. */
static const char *duty_before(const struct users_use *use, const char *method)
{
	if (!method[0] || strcmp(method, "user.activity") == 0)
		return NULL;
	if (use->must_change_password)
		return strcmp(method, "user.change_password") == 0
			       ? NULL
			       : "this cluster requires a new password: change it in the web UI first";
	if (!use->must_enrol || strcmp(method, "user.new_totp") == 0 || strcmp(method, "user.enrol_totp") == 0)
		return NULL;
	return "this cluster requires two-factor login: set it up in the web UI first";
}

static bool authenticate(struct web_gateway *g, const struct web_call *call, struct users_use *use,
			 struct principal *ret)
{
	char secret[USERS_SECRET_BYTES_MAX];
	struct err e = {0};
	int rc = call->credential == WEB_CERTIFICATE
			 ? authenticate_certificate(g, call, ret, &e)
			 : users_authenticate(g->api, secret_of(call, secret), call->host, use, ret, &e);

	memcpy(ret->source, call->host, sizeof ret->source);
	if (rc == 0 && duty_before(use, call->method)) {
		reply_error(g, call, false, PROTO_E_DENIED, duty_before(use, call->method));
		return false;
	}
	if (rc == 0)
		return true;
	if (rc == PROTO_E_NO_LEADER) {
		reply_error(g, call, false, rc, e.text);
		return false;
	}
	g->api->refused(g->api->ctx, call->host, "invalid HTTP credentials");
	audit_http_invalid(g->api, call);
	reply_error(g, call, true, PROTO_E_DENIED, e.text);
	return false;
}

/* ---- operations ---- */

static uint64_t *find_upload(struct web_gateway *g, uint64_t id)
{
	for (size_t i = 0; i < UPLOADS_MAX; i++)
		if (g->uploads[i] == id)
			return &g->uploads[i];
	return NULL;
}

static void drop_upload(struct web_gateway *g, uint64_t *slot)
{
	if (slot && *slot) {
		ctl_end_upload(g->api, slot);
		*slot = 0;
	}
}

static bool is_authorized(struct web_gateway *g, const struct web_call *call, const struct principal *who)
{
	const struct method *m = method_find(call->method);
	char what[NAME_BYTES_MAX + 96];
	struct err e = {0};

	if (!m || method_authorize(m, who, NULL, &e) == 0)
		return true;
	(void)snprintf(what, sizeof what, "%s:%.63s requested %s", principal_role_name(who), who->name, m->name);
	g->api->refused(g->api->ctx, call->host, what);
	audit_http_denied(g->api, who, m);
	reply_error(g, call, false, PROTO_E_DENIED, e.text);
	return false;
}

static void invoke(struct web_gateway *g, const struct web_call *call, const struct principal *who)
{
	const struct buf params = {.data = (uint8_t *)call->params.p, .len = call->params.n};
	uint64_t *upload = call->upload ? find_upload(g, call->upload) : NULL;
	char actor[NAME_BYTES_MAX];
	struct pending *p;
	struct request *r;

	if (call->upload && !upload && !(upload = find_upload(g, 0))) {
		reply_error(g, call, false, PROTO_E_TOO_MANY, "too many concurrent uploads");
		return;
	}
	p = admit(g, call);
	if (!p)
		return;
	if (upload)
		*upload = call->upload;
	ctl_name_actor(who->name, call->host, actor);
	r = ctl_request_new(g->ctl, who, actor);
	r->host = p->host;
	r->uploader = upload;
	r->is_raw = true;
	ctl_request_submit(r, call->method, &params, done_cb, p);
}

static void pack_consoles(struct api *api, const struct principal *who, struct pack *p)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	pack_key(p, "consoles");
	pack_array(p);
	for (const struct store_vm *vm = vms; vm < vms + n; vm++)
		if (principal_has_console(who, vm->spec.uuid))
			pack_str(p, vm->spec.name);
	pack_end(p);
}

static void describe_caller(struct web_gateway *g, const struct web_call *call, const struct users_use *use,
			    const struct principal *who)
{
	struct store_cluster cluster = {0};
	struct login_policy_spec policy;
	char rule[PASSWORD_RULE_BYTES];
	struct buf response = {0};
	struct pack p = {.out = &response};

	store_cluster(g->api->store, &cluster);
	ctl_begin_result(&p);
	pack_kv_str(&p, "user", who->name);
	pack_kv_str(&p, "role", principal_role_name(who));
	if (who->is_auditor)
		pack_kv_bool(&p, "auditor", true);
	pack_key(&p, "projects");
	pack_map(&p);
	for (size_t i = 0; i < who->n_grants; i++)
		pack_kv_str(&p, who->grants[i].project, role_name(who->grants[i].role));
	pack_end(&p);
	if (who->n_consoles > 0)
		pack_consoles(g->api, who, &p);
	pack_kv_str(&p, "cluster", cluster.name);
	pack_kv_str(&p, "node", g->api->name);
	if (use->has_password)
		pack_kv_str(&p, "totp", use->has_totp ? "on" : use->must_enrol ? "required" : "off");
	if (use->must_change_password)
		pack_kv_bool(&p, "must_change_password", true);
	accounts_policy(g->api, &policy);
	if (password_rule_is_strict(&policy))
		pack_kv_str(&p, "password_rule", password_rule(&policy, rule));
	if (use->idle_timeout)
		pack_kv_u64(&p, "idle_timeout_sec", use->idle_timeout / USEC_PER_SEC);
	reply_result(g, call, &p);
}

static void logged_in_cb(void *ctx, const struct reply *response)
{
	struct pending *p = ctx;
	char secret[USERS_SECRET_BYTES_MAX];
	struct principal who = {0};

	if (unpack_str(unpack_key(response->result, "session"), secret, sizeof secret))
		users_name_session(secret, &who);
	explicit_bzero(secret, sizeof secret);
	if (p->has_totp || !second_factor_is_wanted(&response->error))
		audit_http_login(p->gateway->api, p->user, p->host, who.credential, response);
	done_cb(p, response);
}

static void login(struct web_gateway *g, const struct web_call *call)
{
	struct pending *p = admit(g, call);
	const struct msgpack_object *params;
	struct unpack u;

	if (!p)
		return;
	params = unpack_open(&u, call->params.p, call->params.n) == 0 ? u.root : NULL;
	audit_login_user(g->api, params, p->user);
	p->has_totp = unpack_key(params, SECOND_FACTOR_PARAM) != NULL;
	(oidc_is_login(params) ? oidc_login : users_login)(g->api, params, call->host, logged_in_cb, p);
	unpack_free(&u);
}

static void exchange(struct web_gateway *g, const struct web_call *call)
{
	struct pending *p = admit(g, call);
	struct unpack u;

	if (!p)
		return;
	logins_exchange(g->api, g->ctl, unpack_open(&u, call->params.p, call->params.n) == 0 ? u.root : NULL,
			call->host, done_cb, p);
	unpack_free(&u);
}

/* Copy the keys of the offer into the open map of @p. */
static int offer_totp(struct api *api, const struct msgpack_object *params, const char *host, struct pack *p,
		      struct err *e)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX];
	struct buf offer = {0};
	struct unpack u;
	int rc = second_factor_offer(api, params, host, &(struct pack){.out = &offer}, e);
	const struct msgpack_object *root = kind_open(&u, &offer);

	for (size_t i = 0; unpack_pair(root, i, &key, &value) && unpack_str(key, name, sizeof name); i++) {
		pack_key(p, name);
		pack_copy(p, value);
	}
	unpack_free(&u);
	buf_free(&offer);
	return rc;
}

/* These steps keep no state and contact no server. */
static void prepare_login(struct web_gateway *g, const struct web_call *call)
{
	struct buf response = {0};
	struct pack p = {.out = &response};
	struct unpack u = {0};
	struct err e = {0};

	ctl_begin_result(&p);
	if (strcmp(call->method, "providers") == 0)
		oidc_list_providers(g->api, &p);
	else if (call->params.n > READ_BYTES_MAX || unpack_open(&u, call->params.p, call->params.n) < 0)
		(void)err_set(&e, PROTO_E_INVALID, "the request is too large or too deeply nested");
	else if (strcmp(call->method, "totp") == 0)
		e.code = offer_totp(g->api, u.root, call->host, &p, &e);
	else
		e.code = oidc_authorize(g->api, u.root, false, &p, &e);
	if (e.code == 0)
		reply_result(g, call, &p);
	else
		reply_error(g, call, false, e.code, e.text);
	buf_free(&response);
	unpack_free(&u);
}

/* CALLS_MAX does not apply: only the first logout of an existing session waits. */
static void log_out(struct web_gateway *g, const struct web_call *call)
{
	char secret[USERS_SECRET_BYTES_MAX];
	struct principal who = {0};

	if (users_authenticate(g->api, secret_of(call, secret), call->host, &(struct users_use){0}, &who, NULL) == 0) {
		text_fit(who.source, sizeof who.source, call->host);
		audit_http_logout(g->api, &who);
	}
	users_logout(g->api, secret, done_cb, add_pending(g, call));
}

static void serve_anonymous(struct web_gateway *g, const struct web_call *call)
{
	struct buf response = {0};
	struct pack p = {.out = &response};

	ctl_begin_result(&p);
	if (call->operation == WEB_UPLOAD_ABORT)
		drop_upload(g, find_upload(g, call->upload));
	else
		pack_kv_bool(&p, "ready", node_lease_valid(g->api->node) && node_knows(g->api->node));
	reply_result(g, call, &p);
}

void web_gateway_call(struct web_gateway *g, const struct web_call *call)
{
	struct users_use use = {.is_activity = call->upload || strcmp(call->method, "user.activity") == 0};
	struct principal who = {0};

	if (call->host[strspn(call->host, "0123456789abcdef.:")] != '\0')
		reply_error(g, call, false, PROTO_E_INVALID, "invalid client address");
	else if (call->operation == WEB_LOGIN && strcmp(call->method, "certificate") == 0)
		exchange(g, call);
	else if (call->operation == WEB_LOGIN)
		(call->method[0] ? prepare_login : login)(g, call);
	else if (call->operation == WEB_LOGOUT)
		log_out(g, call);
	else if (call->operation != WEB_INVOKE && call->operation != WEB_AUTHORIZE)
		serve_anonymous(g, call);
	else if (!authenticate(g, call, &use, &who) || !is_authorized(g, call, &who))
		return;
	else if (call->operation == WEB_INVOKE)
		invoke(g, call, &who);
	else
		describe_caller(g, call, &use, &who);
}

void web_gateway_reset(struct web_gateway *g)
{
	for (struct pending *p = g->pending; p; p = p->next)
		p->id = 0;
	for (size_t i = 0; i < UPLOADS_MAX; i++)
		drop_upload(g, &g->uploads[i]);
}

struct web_gateway *web_gateway_new(struct api *api, struct ctl *ctl, struct web_link *link)
{
	struct web_gateway *g = xcalloc(1, sizeof *g);

	g->api = api;
	g->ctl = ctl;
	g->link = link;
	return g;
}

struct web_gateway *web_gateway_free(struct web_gateway *g)
{
	if (!g)
		return NULL;
	while (g->pending) {
		struct pending *p = g->pending;

		g->pending = p->next;
		free(p);
	}
	for (size_t i = 0; i < CERTIFICATES_MAX; i++)
		buf_free(&g->known[i].der);
	free(g);
	return NULL;
}
