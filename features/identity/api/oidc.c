/* SPDX-License-Identifier: Apache-2.0
 * Calls to OpenID Connect providers: prepares the worker's input, and applies its output to the provider's cache. */
#include "features/identity/api/oidc.h"

#include "agent/api/kinds.h"
#include "base/codec.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/identity_provider.h"
#include "features/identity/auth/auth.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REFETCH_EVERY    (60 * USEC_PER_SEC)
#define RETRY_EVERY      (15 * USEC_PER_SEC)
#define CALLS_MAX        4 /* a provider that hangs must leave workers for other logins */
#define SECRET_BYTES_MAX 4096

static_assert(OIDC_TEXT_BYTES_MAX == IDENTITY_TEXT_BYTES_MAX, "settings are copied whole");

struct call {
	struct provider *provider;
	char binding[DIGEST_BYTES_MAX];
	enum oidc_operation op;
	uint64_t max_age_sec;
	oidc_done done; /* NULL: a check */
	void *ctx;
};

static struct message_bin view(const char *text)
{
	return (struct message_bin){(const uint8_t *)text, strlen(text)};
}

/* ---- the input ---- */

static void describe_policy(const struct provider *p, const struct oidc_request *request, struct oidc_policy *ret)
{
	const struct identity_oidc *o = &p->applied.spec.oidc;

	memcpy(ret->issuer, o->issuer, sizeof ret->issuer);
	memcpy(ret->client_id, o->client_id, sizeof ret->client_id);
	memcpy(ret->user_claim, o->user_claim, sizeof ret->user_claim);
	memcpy(ret->groups_claim, o->groups_claim, sizeof ret->groups_claim);
	memcpy(ret->roles_claim, o->roles_claim, sizeof ret->roles_claim);
	memcpy(ret->mfa_claim, o->mfa_claim, sizeof ret->mfa_claim);
	(void)snprintf(ret->nonce, sizeof ret->nonce, "%s", request->nonce ? request->nonce : "");
	ret->needs_nonce = request->needs_nonce;
	ret->now_sec = identity_cache_now(&p->cache, clock_cluster());
}

static void encode_input(const struct provider *p, const struct oidc_request *request, struct buf *ret)
{
	const struct identity_provider_spec *spec = &p->applied.spec;
	struct oidc_input in = {
		.operation = request->op, .ca = view(spec->ca), .may_refetch = clock_boottime() >= p->next_refetch};
	char secret[SECRET_BYTES_MAX] = "";
	struct oidc_metadata cached;
	struct buf form = {0};

	describe_policy(p, request, &in.policy);
	for (size_t i = 0; i < spec->n_rules; i++)
		in.needs_groups |= spec->rules[i].group[0] != '\0';
	if (identity_cache_metadata(&p->cache, clock_cluster(), &cached))
		in.metadata = (struct message_bin){p->cache.metadata.data, p->cache.metadata.len};
	if (spec->oidc.secret[0] && (request->op == OIDC_DEVICE || request->op == OIDC_TOKEN))
		kind_load_secret(p->api, secret_kind.name, spec->oidc.secret, "value", secret, sizeof secret);
	in.secret = (struct message_bin){(const uint8_t *)secret, strcspn(secret, "\r\n")};
	buf_printf(&form, "%s", request->form ? request->form : "");
	if (request->op == OIDC_DEVICE)
		form_add(&form, "scope", spec->oidc.scopes);
	in.argument = request->op == OIDC_VERIFY ? view(request->id_token) : (struct message_bin){form.data, form.len};
	message_encode(&oidc_input_type, &in, ret);
	explicit_bzero(secret, sizeof secret);
	identity_wipe(&form);
}

/* ---- the output ---- */

static void record_check(struct provider *p, const struct oidc_output *out)
{
	bool is_ok = out->outcome == OIDC_SUCCEEDED;
	usec_t interval = p->applied.spec.check_interval;

	if (!is_ok && p->failures == 0)
		log_warning("identity provider %s: %s", p->applied.spec.name, out->reason);
	p->was_checked = true;
	p->failures = is_ok ? 0 : p->failures + 1;
	memcpy(p->error, out->reason, sizeof p->error);
	if (p->next_check != 0) /* otherwise the definition has changed meanwhile */
		p->next_check = clock_boottime() + (is_ok || interval < RETRY_EVERY ? interval : RETRY_EVERY);
}

static void update_provider(const struct call *c, const struct oidc_output *out)
{
	struct provider *p = c->provider;

	if (out->metadata.n > 0) {
		identity_cache_set_metadata(&p->cache, clock_cluster(), out->metadata);
		p->is_dirty = true;
	}
	if (!c->done)
		record_check(p, out);
	else if (out->has_fetched)
		p->next_refetch = clock_boottime() + REFETCH_EVERY;
	if (c->done && out->outcome == OIDC_UNREACHABLE && p->failures == 0)
		p->next_check = 0;
}

static char *copy_list(struct message_bin list)
{
	char *copy = xcalloc(1, list.n + 1);

	return list.n ? memcpy(copy, list.p, list.n) : copy;
}

static int read_identity(struct provider *p, const struct oidc_output *out, struct identity *ret, struct err *e)
{
	char *groups, *roles, *methods;

	if (identity_init(&p->applied, out->user, ret, e) < 0)
		return PROTO_E_DENIED;
	if (!identity_cache_use(&p->cache, clock_cluster(), out->signed_part, out->issued_sec))
		return err_set(e, PROTO_E_DENIED, "the ID token was already used: log in again");
	p->is_dirty = true;
	text_fit(ret->subject, sizeof ret->subject, out->subject);
	text_fit(ret->alias, sizeof ret->alias, out->alias);
	groups = copy_list(out->groups);
	roles = copy_list(out->roles);
	methods = copy_list(out->methods);
	identity_set_claims(&p->applied, ret, groups, roles, methods);
	ret->groups_state = out->has_overage    ? IDENTITY_GROUPS_OVERAGE
			    : out->lacks_groups ? IDENTITY_GROUPS_MISSING
						: IDENTITY_GROUPS_LISTED;
	free(groups);
	free(roles);
	free(methods);
	return 0;
}

/* Both times are by the provider's clock. Some providers never send auth_time, and must keep working. */
static bool is_authentication_too_old(const struct call *c, const struct oidc_output *out)
{
	if (c->max_age_sec == 0 || out->outcome != OIDC_SUCCEEDED)
		return false;
	if (out->authenticated_sec == 0)
		log_warning("identity provider %s sends no auth_time, so Kedge cannot verify that it has prompted "
			    "the user: add that claim to its ID tokens",
			    c->provider->applied.spec.name);
	return out->authenticated_sec > 0 && out->issued_sec > out->authenticated_sec + c->max_age_sec;
}

/* Anyone can read an error, so the details of an outage are only in the log and the status. */
static void respond(const struct call *c, const struct oidc_output *out)
{
	const char *name = c->provider->applied.spec.name;
	struct oidc_result result = {0};
	struct unpack response = {0};
	struct identity id;

	if (out->response.n > 0 && unpack_open(&response, out->response.p, out->response.n) == 0)
		result.response = response.root;
	if (out->outcome == OIDC_REFUSED) {
		(void)err_set(&result.error, PROTO_E_DENIED, "%s", out->reason);
	} else if (is_authentication_too_old(c, out)) {
		(void)err_set(&result.error, PROTO_E_DENIED,
			      "the authentication at identity provider '%s' is older than the idle timeout: log out "
			      "there, and log in again",
			      name);
	} else if (out->outcome != OIDC_SUCCEEDED) {
		log_warning("login with identity provider %s: %s", name, out->reason);
		(void)err_set(&result.error, PROTO_E_UNREACHABLE,
			      "identity provider '%s' is unreachable: try again, or use a certificate or a local user",
			      name);
	} else if ((c->op == OIDC_VERIFY || c->op == OIDC_TOKEN) &&
		   read_identity(c->provider, out, &id, &result.error) == 0) {
		result.identity = &id;
		result.id_token = out->id_token;
	}
	c->done(c->ctx, &result);
	unpack_free(&response);
}

static void ran_cb(void *ctx, const struct buf *output, const struct err *error)
{
	struct call *c = ctx;
	struct provider *p = c->provider;
	struct oidc_output out;

	if (error || output->len == 0 || message_decode(&oidc_output_type, output->data, output->len, &out, NULL) < 0) {
		out = (struct oidc_output){.outcome = OIDC_UNREACHABLE};
		text_fit(out.reason, sizeof out.reason, error ? error->text : "invalid output of " WORKER_PROGRAM);
	}
	if (providers_load(p->api, p->applied.spec.name) && strcmp(p->applied.binding, c->binding) == 0)
		update_provider(c, &out);
	else
		out = (struct oidc_output){.outcome = OIDC_REFUSED, .reason = "the provider has changed: log in again"};
	if (c->done)
		respond(c, &out);
	else
		p->is_checking = false;
	p->n_users--;
	free(c);
}

/* ---- calls ---- */

static int start(struct provider *p, const struct oidc_request *request, oidc_done done, void *ctx, struct err *e)
{
	struct call *c = xcalloc(1, sizeof *c);
	struct buf input = {0};
	int rc;

	*c = (struct call){
		.provider = p, .op = request->op, .max_age_sec = request->max_age_sec, .done = done, .ctx = ctx};
	memcpy(c->binding, p->applied.binding, sizeof c->binding);
	encode_input(p, request, &input);
	rc = done ? providers_run(p->api, WORKER_OIDC, &input, ran_cb, c, e)
		  : identity_run(&identity_state(p->api)->providers->runs, WORKER_OIDC, &input, ran_cb, c, e);
	if (rc < 0)
		free(c);
	else
		p->n_users++;
	return rc;
}

void oidc_check(struct provider *p)
{
	p->next_check = clock_boottime() + RETRY_EVERY;
	p->is_checking = start(p, &(struct oidc_request){.op = OIDC_DISCOVER}, NULL, NULL, NULL) == 0;
}

struct provider *oidc_load(struct api *api, const char *name, struct err *e)
{
	struct provider *p = providers_load(api, name);

	if (p && identity_provider_is_oidc(&p->applied) && !p->applied.spec.disabled)
		return p;
	(void)err_set(e, PROTO_E_DENIED, "no OpenID Connect provider of that name is enabled");
	return NULL;
}

int oidc_call(struct api *api, const char *provider, const struct oidc_request *request, oidc_done done, void *ctx,
	      struct err *e)
{
	struct provider *p = oidc_load(api, provider, e);

	if (p && request->op != OIDC_VERIFY && p->n_users >= CALLS_MAX)
		return err_set(e, PROTO_E_UNREACHABLE, "identity provider '%s' is slow or busy: try again", provider);
	return p ? start(p, request, done, ctx, e) : PROTO_E_DENIED;
}

void oidc_node_nonce(const struct api *api, char ret[DIGEST_BYTES_MAX])
{
	char text[256];

	(void)snprintf(text, sizeof text, "nonce %.128s %s", api->cluster, api->name);
	auth_digest(text, ret);
}

int oidc_verify_presented(struct api *api, const char *provider, const char *id_token, oidc_done done, void *ctx,
			  struct err *e)
{
	char nonce[DIGEST_BYTES_MAX];

	oidc_node_nonce(api, nonce);
	return oidc_call(api, provider, &(struct oidc_request){OIDC_VERIFY, .id_token = id_token, .nonce = nonce}, done,
			 ctx, e);
}
