/* SPDX-License-Identifier: Apache-2.0
 * Exchanges a directory password, an authorization code or a device code (RFC 8628) for a login certificate.
 *
 * The client holds the device code, so any node can serve any step of the flow. */
#include "features/identity/api/logins.h"

#include "base/codec.h"
#include "features/audit/api/audit.h"
#include "features/identity/api/directory.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/oidc.h"
#include "features/identity/api/second_factor.h"
#include "features/identity/api/users.h"
#include "features/identity/auth/auth.h"
#include "features/identity/ticket.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define DEVICE_GRANT         "urn:ietf:params:oauth:grant-type:device_code"
#define TEXT_BYTES_MAX       2048 /* of a certificate request or a device code */
#define DEFAULT_INTERVAL_SEC 5    /* RFC 8628, section 3.2 */

/* Between the PKCE verifier and the provider's device code, which the client holds as one. */
#define VERIFIER_END "~pkce~"

/* Each step of a device flow starts a worker. A client polls every 5 s. */
static const struct throttle_rate per_address = {500 * USEC_PER_MS, 20}, per_node = {100 * USEC_PER_MS, 50};

struct exchange {
	struct api *api;
	struct ctl *ctl;
	reply_fn done;
	void *ctx;
	char from[ADDRESS_BYTES_MAX];
	char request[TEXT_BYTES_MAX];
	usec_t lifetime;
	bool has_totp;
	char provider[NAME_BYTES_MAX], verifier[AUTH_SECRET_BYTES];

	struct principal who;
	char id[LOGIN_ID_BYTES], name[NAME_BYTES_MAX];
	uv_work_t work;
	struct buf ca_cert, ca_key; /* copies, because a rotation may replace them during the signing */
	struct buf certificate;
	struct err error;
};

/* ---- responses ---- */

static void respond(void *ctx, const struct reply *reply)
{
	struct exchange *x = ctx;

	x->done(x->ctx, reply);
	if (x->ca_key.data)
		explicit_bzero(x->ca_key.data, x->ca_key.len);
	buf_free(&x->ca_key);
	buf_free(&x->ca_cert);
	buf_free(&x->certificate);
	free(x);
}

static void audit_and_respond(void *ctx, const struct reply *reply)
{
	struct exchange *x = ctx;

	audit_http_login(x->api, "", x->from, x->who.credential, reply);
	respond(x, reply);
}

/* A refused login, which is audited. */
static void refuse(struct exchange *x, const struct err *e, const char *detail)
{
	users_refuse(e, x->who.name, detail, audit_and_respond, x);
}

/* Any other error. */
static void fail(struct exchange *x, const struct err *e)
{
	struct buf response = {0};

	ctl_pack_error(&response, 0, e->code, e->text);
	call_deliver(&response, respond, x);
	buf_free(&response);
}

static void send_result(struct exchange *x, struct pack *p, bool is_login)
{
	pack_end(p);
	pack_end(p);
	call_deliver(p->out, is_login ? audit_and_respond : respond, x);
	buf_free(p->out);
}

static void pack_pem(struct pack *p, const char *key, const struct buf *pem)
{
	struct buf text = {0};

	buf_append(&text, pem->data, pem->len);
	buf_append(&text, "", 1);
	pack_kv_str(p, key, (const char *)text.data);
	buf_free(&text);
}

/* ---- the certificate ---- */

static void sign_work(uv_work_t *work)
{
	struct exchange *x = work->data;
	const struct buf request = {.data = (uint8_t *)x->request, .len = strlen(x->request)};

	if (net_pki_sign_login(&x->ca_key, &x->ca_cert, &request, x->name, x->api->cluster, clock_wall() + x->lifetime,
			       &x->certificate, &x->error) < 0)
		x->error.code = PROTO_E_INVALID;
}

static void signed_cb(uv_work_t *work, int)
{
	struct exchange *x = work->data;
	struct login_addresses addresses;
	char expires[USER_TIME_BYTES];
	struct buf response = {0};
	struct pack p = {.out = &response};

	if (x->error.code < 0) {
		fail(x, &x->error);
		return;
	}
	log_info("user %s logged in from %s", x->who.name, x->from);
	users_format_time(x->lifetime, expires);
	ctl_begin_result(&p);
	pack_kv_str(&p, "id", x->id);
	pack_kv_str(&p, "user", x->who.name);
	pack_kv_str(&p, "role", principal_role_name(&x->who));
	pack_key(&p, "projects");
	pack_map(&p);
	for (size_t i = 0; i < x->who.n_grants; i++)
		pack_kv_str(&p, x->who.grants[i].project, role_name(x->who.grants[i].role));
	pack_end(&p);
	pack_kv_str(&p, "expires", expires);
	pack_pem(&p, "certificate", &x->certificate);
	pack_pem(&p, "ca", &x->ca_cert);
	logins_find_addresses(x->api, &addresses);
	pack_key(&p, "addresses");
	pack_array(&p);
	for (size_t i = 0; i < addresses.n; i++)
		pack_str(&p, addresses.v[i]);
	pack_end(&p);
	send_result(x, &p, true);
}

static void added_cb(void *ctx, const struct reply *reply)
{
	struct exchange *x = ctx;
	uint64_t index = 0;

	x->error = reply->error;
	if (unpack_u64(unpack_key(reply->result, "index"), &index)) {
		(void)snprintf(x->name, sizeof x->name, "%s.%llu", x->id, (unsigned long long)index);
		buf_append(&x->ca_cert, x->api->ca_cert->data, x->api->ca_cert->len);
		buf_append(&x->ca_key, x->api->ca_key->data, x->api->ca_key->len);
		x->work.data = x;
		CHECK(service_queue_work(x->api->loop, &x->work, sign_work, signed_cb) == 0);
	} else {
		/* A client would poll again after PROTO_E_TOO_MANY, but its device code is used up. */
		(void)err_wrap(&x->error, x->error.code, "the cluster cannot record the login");
		if (x->error.code == PROTO_E_TOO_MANY)
			x->error.code = PROTO_E_CONFLICT;
		fail(x, &x->error);
	}
}

static void issue(struct exchange *x, const struct identity *identity)
{
	struct err e = {0};
	usec_t longest;

	identity_name(identity, x->who.name);
	if (identity_principal(x->api, identity, x->from, &x->who, &e) < 0) {
		refuse(x, &e, e.text);
		return;
	}
	longest = providers_find(x->api, identity->provider)->spec.session_lifetime;
	if (x->lifetime == 0 || x->lifetime > longest)
		x->lifetime = longest;
	(void)snprintf(x->id, sizeof x->id, "%016llx", (unsigned long long)random_u64());
	principal_set_credential(&x->who, LOGIN_KIND, x->id);
	logins_add(x->ctl, &x->who, x->id, identity, x->lifetime, added_cb, x);
}

/* ---- Active Directory ---- */

static void password_cb(void *ctx, const struct directory_result *result)
{
	struct exchange *x = ctx;

	text_fit(x->who.name, sizeof x->who.name, result->user);
	if (result->identity)
		issue(x, result->identity);
	else if (!x->has_totp && second_factor_is_wanted(&result->error))
		users_refuse(&result->error, "", "", respond, x);
	else
		refuse(x, &result->error, result->detail);
}

/* ---- the device flow ---- */

static void copy_text(struct pack *p, const struct msgpack_object *from, const char *key)
{
	if (unpack_is_str(unpack_key(from, key))) {
		pack_key(p, key);
		pack_copy(p, unpack_key(from, key));
	}
}

/* Some providers send numbers as strings. */
static void copy_seconds(struct pack *p, const struct msgpack_object *from, const char *key, uint64_t seconds)
{
	char text[16];

	if (unpack_str(unpack_key(from, key), text, sizeof text))
		seconds = strtoul(text, NULL, 10);
	(void)unpack_u64(unpack_key(from, key), &seconds);
	pack_kv_u64(p, key, seconds);
}

static void started_cb(void *ctx, const struct oidc_result *result);

/* Keycloak can require PKCE here. RFC 8628 does not define it, so other providers do not get it. */
static bool retry_with_pkce(struct exchange *x, const struct oidc_result *result)
{
	char error[NAME_BYTES_MAX] = "", challenge[IDENTITY_DERIVED_BYTES], form[128];

	(void)unpack_str(unpack_key(result->response, "error"), error, sizeof error);
	if (x->verifier[0] || strcmp(error, "invalid_request") != 0)
		return false;
	auth_secret_new(x->verifier);
	identity_challenge(x->verifier, challenge);
	(void)snprintf(form, sizeof form, "code_challenge_method=S256&code_challenge=%s", challenge);
	return oidc_call(x->api, x->provider, &(struct oidc_request){OIDC_DEVICE, .form = form}, started_cb, x, NULL) ==
	       0;
}

static void pack_device_code(const struct exchange *x, const struct msgpack_object *from, struct pack *p)
{
	char code[TEXT_BYTES_MAX];
	size_t n = (size_t)snprintf(code, sizeof code, "%s%s", x->verifier, x->verifier[0] ? VERIFIER_END : "");

	(void)unpack_str(unpack_key(from, "device_code"), code + n, sizeof code - n);
	pack_kv_str(p, "device_code", code);
}

static void started_cb(void *ctx, const struct oidc_result *result)
{
	static const char *const texts[] = {"device_code", "user_code", "verification_uri",
					    "verification_uri_complete"};
	struct buf response = {0};
	struct pack p = {.out = &response};
	struct err e = result->error;

	if (retry_with_pkce(ctx, result))
		return;
	for (size_t i = 0; e.code == 0 && i + 1 < ARRAY_LEN(texts); i++)
		if (!unpack_is_str(unpack_key(result->response, texts[i])))
			(void)err_set(&e, PROTO_E_CONFLICT, "the provider's response has no %s", texts[i]);
	if (e.code < 0) {
		(void)err_wrap(&e, e.code, "cannot start the device flow");
		fail(ctx, &e);
		return;
	}
	ctl_begin_result(&p);
	pack_device_code(ctx, result->response, &p);
	for (size_t i = 1; i < ARRAY_LEN(texts); i++)
		copy_text(&p, result->response, texts[i]);
	copy_seconds(&p, result->response, "interval", DEFAULT_INTERVAL_SEC);
	copy_seconds(&p, result->response, "expires_in", 600);
	send_result(ctx, &p, false);
}

static void send_pending(struct exchange *x, bool must_slow_down)
{
	struct buf response = {0};
	struct pack p = {.out = &response};

	ctl_begin_result(&p);
	pack_kv_bool(&p, "pending", true);
	pack_kv_bool(&p, "slow_down", must_slow_down);
	send_result(x, &p, false);
}

static void polled_cb(void *ctx, const struct oidc_result *result)
{
	struct err e = result->error;
	char code[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(result->response, "error"), code, sizeof code);
	/* Entra ID says authorization_declined. */
	if (strcmp(code, "access_denied") == 0 || strcmp(code, "authorization_declined") == 0)
		(void)err_set(&e, PROTO_E_DENIED, "the login was denied at the identity provider");
	else if (strcmp(code, "expired_token") == 0)
		(void)err_set(&e, PROTO_E_DENIED, "the code has expired: run kedge login again");
	if (result->identity)
		issue(ctx, result->identity);
	else if (strcmp(code, "authorization_pending") == 0 || strcmp(code, "slow_down") == 0)
		send_pending(ctx, strcmp(code, "slow_down") == 0);
	else if (e.code == PROTO_E_DENIED)
		refuse(ctx, &e, e.text);
	else
		fail(ctx, &e);
}

static int charge_device_step(struct api *api, const char *from, struct err *e)
{
	usec_t now = clock_boottime();
	struct throttle *t;

	if (!identity_state(api)->device_throttles) {
		identity_state(api)->device_throttles = xcalloc(2, sizeof *t);
		identity_state(api)->device_throttles->seed = random_u64();
	}
	t = identity_state(api)->device_throttles;
	if (throttle_delay(&t[0], per_address, from, now) > 0 || throttle_delay(&t[1], per_node, "", now) > 0)
		return err_set(e, PROTO_E_TOO_MANY, "too many login requests: try again in a few seconds");
	throttle_charge(&t[0], per_address, from, now);
	throttle_charge(&t[1], per_node, "", now);
	return 0;
}

void logins_free(struct api *api)
{
	free(identity_state(api)->device_throttles);
	identity_state(api)->device_throttles = NULL;
}

static int call_provider(struct exchange *x, const char *provider, const struct msgpack_object *device_code,
			 struct err *e)
{
	struct oidc_request request = {.op = device_code ? OIDC_TOKEN : OIDC_DEVICE};
	char code[TEXT_BYTES_MAX];
	struct buf form = {0};
	int rc;

	if (device_code && !unpack_str(device_code, code, sizeof code))
		return err_set(e, PROTO_E_INVALID, "device_code must be a string of less than %d bytes",
			       TEXT_BYTES_MAX);
	if (charge_device_step(x->api, x->from, e) < 0)
		return PROTO_E_TOO_MANY;
	if (device_code) {
		char *end = strstr(code, VERIFIER_END);

		form_add(&form, "grant_type", DEVICE_GRANT);
		form_add(&form, "device_code", end ? end + strlen(VERIFIER_END) : code);
		if (end) {
			*end = '\0';
			form_add(&form, "code_verifier", code);
		}
	}
	buf_append(&form, "", 1);
	request.form = (const char *)form.data;
	rc = oidc_call(x->api, provider, &request, device_code ? polled_cb : started_cb, x, e);
	buf_free(&form);
	return rc;
}

/* ---- a browser on the client's computer (RFC 8252) ---- */

static int begin_redirect(struct exchange *x, const struct msgpack_object *params, struct err *e)
{
	struct buf response = {0};
	struct pack p = {.out = &response};
	int rc;

	ctl_begin_result(&p);
	rc = oidc_authorize(x->api, params, true, &p, e);
	if (rc == 0)
		send_result(x, &p, false);
	else
		buf_free(&response);
	return rc;
}

static int step_oidc(struct exchange *x, const struct msgpack_object *params, struct err *e)
{
	if (unpack_key(params, "authorization_code"))
		return charge_device_step(x->api, x->from, e) < 0 ? PROTO_E_TOO_MANY
								  : oidc_redeem(x->api, params, polled_cb, x, e);
	if (unpack_key(params, "redirect_uri"))
		return begin_redirect(x, params, e);
	return call_provider(x, x->provider, unpack_key(params, "device_code"), e);
}

/* ---- dispatch ---- */

static void describe_cluster(struct exchange *x)
{
	const struct identity_provider *provider;
	struct store_cluster cluster = {0};
	struct buf response = {0};
	struct pack p = {.out = &response};

	store_cluster(x->api->store, &cluster);
	ctl_begin_result(&p);
	pack_kv_str(&p, "cluster", cluster.name);
	pack_kv_str(&p, "id", x->api->cluster);
	pack_pem(&p, "ca", x->api->ca_cert);
	pack_key(&p, "providers");
	pack_array(&p);
	for (size_t i = 0; (provider = providers_at(x->api, i)); i++) {
		if (provider->spec.disabled)
			continue;
		pack_map(&p);
		pack_kv_str(&p, "name", provider->spec.name);
		pack_kv_str(&p, "type", identity_provider_is_oidc(provider) ? "oidc" : "ldap");
		pack_end(&p);
	}
	pack_end(&p);
	send_result(x, &p, false);
}

static int begin(struct exchange *x, const struct msgpack_object *params, struct err *e)
{
	const struct identity_provider *provider = NULL;
	uint64_t seconds = 0;

	if (unpack_str(unpack_key(params, "provider"), x->provider, sizeof x->provider))
		provider = providers_find(x->api, x->provider);
	if (!provider || provider->spec.disabled)
		return err_set(e, PROTO_E_NOT_FOUND, "the identity provider does not exist or is disabled");
	if (!unpack_str(unpack_key(params, "request"), x->request, sizeof x->request))
		return err_set(e, PROTO_E_INVALID, "request must be a PEM certificate request for a P-256 key");
	if (x->api->ca_key->len == 0)
		return err_set(e, PROTO_E_CONFLICT, "this node has no CA key: log in through another node");
	(void)unpack_u64(unpack_key(params, "expires_sec"), &seconds);
	x->lifetime = seconds < UINT32_MAX ? seconds * USEC_PER_SEC : 0;
	if (identity_provider_is_oidc(provider))
		return step_oidc(x, params, e);
	x->has_totp = unpack_key(params, SECOND_FACTOR_PARAM) != NULL;
	directory_check(x->api, provider, params, x->from, password_cb, x);
	return 0;
}

void logins_exchange(struct api *api, struct ctl *ctl, const struct msgpack_object *params, const char *from,
		     reply_fn done, void *ctx)
{
	struct exchange *x = xcalloc(1, sizeof *x);
	struct err e = {0};

	*x = (struct exchange){.api = api, .ctl = ctl, .done = done, .ctx = ctx};
	text_fit(x->from, sizeof x->from, from);
	if (!unpack_key(params, "provider"))
		describe_cluster(x);
	else if (begin(x, params, &e) < 0)
		fail(x, &e);
}
