/* SPDX-License-Identifier: Apache-2.0
 * Logins over HTTP: by authorization code with PKCE, or with an ID token that the client has obtained.
 *
 * The provider has a session of its own in the browser, which must not undo a logout or the idle timeout. The request
 * therefore has max_age if there is an idle timeout, and prompt=login if the browser asks for it. A login by code also
 * returns the URL that ends the provider's session (OpenID Connect RP-Initiated Logout 1.0). */
#include "agent/api/kinds.h"
#include "agent/api/requests/ctl_internal.h"
#include "base/codec.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/identity_provider.h"
#include "features/identity/api/oidc.h"
#include "features/identity/api/users.h"
#include "features/identity/kinds/login_policy.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define AGE_SLACK_SEC  10   /* between the nodes of a provider */
#define HINT_BYTES_MAX 3500 /* servers refuse long URLs */

struct login {
	struct api *api;
	char provider[NAME_BYTES_MAX]; /* empty unless it exists */
	char from[ADDRESS_BYTES_MAX];
	char redirect_uri[IDENTITY_REDIRECT_BYTES_MAX]; /* empty for a presented token */
	struct buf logout_url;
	reply_fn done;
	void *ctx;
};

/* ---- the steps before a login ---- */

static void pack_client(struct api *api, const struct provider *p, struct pack *out)
{
	const struct identity_oidc *o = &p->applied.spec.oidc;
	struct oidc_metadata m = {0};
	char nonce[DIGEST_BYTES_MAX];

	(void)identity_cache_metadata(&p->cache, clock_cluster(), &m);
	oidc_node_nonce(api, nonce);
	pack_kv_str(out, "issuer", o->issuer);
	pack_kv_str(out, "client_id", o->client_id);
	pack_kv_str(out, "scopes", o->scopes);
	pack_kv_bool(out, "is_confidential", o->secret[0] != '\0');
	pack_kv_str(out, "device_authorization_endpoint", m.device_endpoint[0] ? m.device_endpoint : NULL);
	pack_kv_str(out, "token_endpoint", m.token_endpoint[0] ? m.token_endpoint : NULL);
	pack_kv_str(out, "nonce", nonce);
}

void oidc_list_providers(struct api *api, struct pack *out)
{
	const struct identity_provider *p;

	pack_key(out, "providers");
	pack_array(out);
	for (size_t i = 0; (p = providers_at(api, i)); i++) {
		if (p->spec.disabled)
			continue;
		pack_map(out);
		pack_kv_str(out, "name", p->spec.name);
		pack_kv_str(out, "display_name", p->spec.display_name[0] ? p->spec.display_name : p->spec.name);
		pack_kv_str(out, "type", identity_provider_is_oidc(p) ? "oidc" : "ldap");
		if (identity_provider_is_oidc(p))
			pack_client(api, providers_load(api, p->spec.name), out);
		pack_end(out);
	}
	pack_end(out);
}

/* 0: there is no idle timeout. */
static uint64_t max_age_sec(struct api *api)
{
	struct login_policy_spec policy;

	return kind_load(api, &login_policy_ops, LOGIN_POLICY_NAME, &policy) ? policy.idle_timeout / USEC_PER_SEC : 0;
}

static void pack_url(const struct provider *p, const char *endpoint, const struct identity_ticket *t,
		     bool reauthenticates, struct pack *out)
{
	const struct identity_provider_spec *spec = &p->applied.spec;
	unsigned long long max_age = max_age_sec(p->api);
	char seconds[24];
	struct buf url = {0};

	buf_printf(&url, "%s%cresponse_type=code", endpoint, strchr(endpoint, '?') ? '&' : '?');
	form_add(&url, "client_id", spec->oidc.client_id);
	form_add(&url, "redirect_uri", t->redirect_uri);
	form_add(&url, "scope", spec->oidc.scopes);
	form_add(&url, "state", t->state);
	form_add(&url, "nonce", t->nonce);
	form_add(&url, "code_challenge", t->challenge);
	form_add(&url, "code_challenge_method", "S256");
	if (spec->conditions.mfa && strcmp(spec->oidc.mfa_claim, "acr") == 0)
		form_add(&url, "acr_values", spec->oidc.mfa_values);
	(void)snprintf(seconds, sizeof seconds, "%llu", max_age);
	if (max_age > 0)
		form_add(&url, "max_age", seconds);
	if (reauthenticates)
		form_add(&url, "prompt", "login");
	pack_kv_str(out, "url", (const char *)url.data);
	buf_free(&url);
}

int oidc_authorize(struct api *api, const struct msgpack_object *params, bool is_loopback, struct pack *out,
		   struct err *e)
{
	char name[NAME_BYTES_MAX] = "", redirect_uri[IDENTITY_REDIRECT_BYTES_MAX] = "";
	char ticket[IDENTITY_TICKET_BYTES_MAX];
	usec_t now = clock_boottime();
	bool reauthenticates = false;
	const struct provider *p;
	struct identity_ticket t;
	struct oidc_metadata m;

	(void)unpack_str(unpack_key(params, "provider"), name, sizeof name);
	(void)unpack_str(unpack_key(params, "redirect_uri"), redirect_uri, sizeof redirect_uri);
	(void)unpack_bool(unpack_key(params, "reauthenticate"), &reauthenticates);
	p = oidc_load(api, name, e);
	if (!p)
		return PROTO_E_DENIED;
	if (is_loopback != (strncmp(redirect_uri, IDENTITY_LOOPBACK, strlen(IDENTITY_LOOPBACK)) == 0) ||
	    !identity_ticket_new(name, redirect_uri, now, ticket))
		return err_set(e, PROTO_E_INVALID, "redirect_uri must be %s",
			       is_loopback ? IDENTITY_LOOPBACK "PORT/" : "the address of the UI: https://HOST:PORT/");
	if (!identity_cache_metadata(&p->cache, clock_cluster(), &m))
		return err_set(e, PROTO_E_UNREACHABLE,
			       "this node has not reached identity provider '%s': try again, or use a certificate or a "
			       "local user",
			       name);
	CHECK(identity_ticket_open(identity_state(api)->providers->ticket_key, ticket, now, &t));
	pack_url(p, m.authorization_endpoint, &t, reauthenticates, out);
	pack_kv_str(out, "ticket", ticket);
	explicit_bzero(&t, sizeof t);
	return 0;
}

/* ---- the login ---- */

static void refuse(const struct login *l, const struct err *e)
{
	char detail[NAME_BYTES_MAX + sizeof e->text + 16];

	(void)snprintf(detail, sizeof detail, "provider=%s %s", l->provider, e->text);
	if (e->code == PROTO_E_DENIED)
		l->api->refused(l->api->ctx, l->from, "invalid OpenID Connect login");
	users_refuse(e, "", detail, l->done, l->ctx);
}

/* Without the hint, a provider prompts for a confirmation. */
static void build_logout_url(struct login *l, struct message_bin id_token)
{
	const struct provider *p = providers_load(l->api, l->provider);
	char hint[HINT_BYTES_MAX];
	struct buf query = {0};
	struct oidc_metadata m;

	if (!p || !l->redirect_uri[0] || !identity_cache_metadata(&p->cache, clock_cluster(), &m) ||
	    !m.logout_endpoint[0])
		return;
	form_add(&query, "client_id", p->applied.spec.oidc.client_id);
	form_add(&query, "post_logout_redirect_uri", l->redirect_uri);
	if (snprintf(hint, sizeof hint, "%.*s", (int)id_token.n, id_token.p) < HINT_BYTES_MAX)
		form_add(&query, "id_token_hint", hint);
	buf_printf(&l->logout_url, "%s%c%s%c", m.logout_endpoint, strchr(m.logout_endpoint, '?') ? '&' : '?',
		   (const char *)query.data, '\0');
	buf_free(&query);
}

static void admitted_cb(void *ctx, const struct reply *reply)
{
	const struct msgpack_object *key, *value;
	struct buf response = {0};
	struct pack p = {.out = &response};
	char name[NAME_BYTES_MAX];
	struct login *l = ctx;

	if (reply->error.code == 0)
		users_refund(l->api, l->from, NULL);
	if (reply->error.code == 0 && l->logout_url.len > 0) {
		ctl_begin_result(&p);
		for (size_t i = 0; unpack_pair(reply->result, i, &key, &value) && unpack_str(key, name, sizeof name);
		     i++) {
			pack_key(&p, name);
			pack_copy(&p, value);
		}
		pack_kv_str(&p, "logout_url", (const char *)l->logout_url.data);
		pack_end(&p);
		pack_end(&p);
		call_deliver(&response, l->done, l->ctx);
	} else {
		l->done(l->ctx, reply);
	}
	buf_free(&response);
	buf_free(&l->logout_url);
	free(l);
}

/* An outage is not refunded, or one address could use up the node's limit and block password logins. */
static void verified_cb(void *ctx, const struct oidc_result *result)
{
	struct login *l = ctx;

	if (result->identity) {
		build_logout_url(l, result->id_token);
		(void)users_admit_identity(l->api, result->identity, l->from, admitted_cb, l);
	} else {
		refuse(l, &result->error);
		free(l);
	}
}

static int present_token(struct login *l, const struct msgpack_object *params, char *token, struct err *e)
{
	char name[NAME_BYTES_MAX];

	if (!unpack_str(unpack_key(params, "provider"), name, sizeof name) ||
	    !unpack_str(unpack_key(params, "id_token"), token, OIDC_TOKEN_BYTES_MAX))
		return err_set(e, PROTO_E_INVALID, "expected a provider and an id_token");
	if (!oidc_load(l->api, name, e))
		return PROTO_E_DENIED;
	text_fit(l->provider, sizeof l->provider, name);
	return oidc_verify_presented(l->api, name, token, verified_cb, l, e);
}

/* All providers share the redirect URI, so one could pass off another's response as its own (RFC 9207). */
static bool is_from_issuer(const struct provider *p, const struct msgpack_object *issuer)
{
	char text[IDENTITY_TEXT_BYTES_MAX];
	struct oidc_metadata m;

	if (issuer)
		return unpack_str(issuer, text, sizeof text) && strcmp(text, p->applied.spec.oidc.issuer) == 0;
	return identity_cache_metadata(&p->cache, clock_cluster(), &m) && !m.sends_issuer;
}

static int check_response(struct login *l, const struct msgpack_object *params, struct identity_ticket *ret,
			  struct err *e)
{
	char ticket[IDENTITY_TICKET_BYTES_MAX], state[IDENTITY_DERIVED_BYTES];
	const struct provider *p;

	if (!unpack_str(unpack_key(params, "ticket"), ticket, sizeof ticket) ||
	    !unpack_str(unpack_key(params, "state"), state, sizeof state) || !identity_state(l->api)->providers ||
	    !identity_ticket_open(identity_state(l->api)->providers->ticket_key, ticket, clock_boottime(), ret) ||
	    !identity_ticket_has_state(ret, state))
		return err_set(e, PROTO_E_DENIED,
			       "the login has expired, or began in another browser or on another node: log in again");
	p = oidc_load(l->api, ret->provider, e);
	if (!p)
		return PROTO_E_DENIED;
	memcpy(l->provider, ret->provider, sizeof l->provider);
	if (!is_from_issuer(p, unpack_key(params, "iss")))
		return err_set(e, PROTO_E_DENIED, "the response is from another issuer: log in again");
	return 0;
}

static int redeem(struct login *l, const struct msgpack_object *params, char *code, oidc_done done, void *ctx,
		  struct err *e)
{
	struct identity_ticket t = {0};
	struct buf form = {0};
	int rc = unpack_str(unpack_key(params, "authorization_code"), code, OIDC_TOKEN_BYTES_MAX)
			 ? check_response(l, params, &t, e)
			 : err_set(e, PROTO_E_INVALID, "authorization_code must be a string");

	if (rc == 0) {
		struct oidc_request request = {OIDC_TOKEN, .nonce = t.nonce, .needs_nonce = true};

		if (max_age_sec(l->api) > 0)
			request.max_age_sec = max_age_sec(l->api) + t.age / USEC_PER_SEC + AGE_SLACK_SEC;
		memcpy(l->redirect_uri, t.redirect_uri, sizeof l->redirect_uri);
		form_add(&form, "grant_type", "authorization_code");
		form_add(&form, "code", code);
		form_add(&form, "redirect_uri", t.redirect_uri);
		form_add(&form, "code_verifier", t.verifier);
		request.form = (const char *)form.data;
		rc = oidc_call(l->api, t.provider, &request, done, ctx, e);
	}
	explicit_bzero(&t, sizeof t);
	identity_wipe(&form);
	return rc;
}

static int redeem_code(struct login *l, const struct msgpack_object *params, char *code, struct err *e)
{
	return redeem(l, params, code, verified_cb, l, e);
}

int oidc_redeem(struct api *api, const struct msgpack_object *params, oidc_done done, void *ctx, struct err *e)
{
	char *code = xcalloc(1, OIDC_TOKEN_BYTES_MAX);
	int rc = redeem(&(struct login){.api = api}, params, code, done, ctx, e);

	explicit_bzero(code, OIDC_TOKEN_BYTES_MAX);
	free(code);
	return rc;
}

bool oidc_is_login(const struct msgpack_object *params)
{
	return unpack_key(params, "id_token") || unpack_key(params, "authorization_code");
}

void oidc_login(struct api *api, const struct msgpack_object *params, const char *from, reply_fn done, void *ctx)
{
	char *credential = xcalloc(1, OIDC_TOKEN_BYTES_MAX);
	struct login *l = xcalloc(1, sizeof *l);
	struct err e = {0};

	*l = (struct login){.api = api, .done = done, .ctx = ctx};
	text_fit(l->from, sizeof l->from, from);
	if (users_charge(api, from, NULL, &e) < 0 ||
	    (unpack_key(params, "id_token") ? present_token : redeem_code)(l, params, credential, &e) < 0) {
		refuse(l, &e);
		free(l);
	}
	explicit_bzero(credential, OIDC_TOKEN_BYTES_MAX);
	free(credential);
}
