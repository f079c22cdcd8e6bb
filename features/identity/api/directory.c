/* SPDX-License-Identifier: Apache-2.0
 * Sends passwords and health checks to domain controllers through kedge-worker, one controller at a time. */
#include "features/identity/api/directory.h"

#include "agent/api/alerts/troubles.h"
#include "base/crc32c.h"
#include "features/identity/api/directory_users.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/users.h"
#include "features/identity/auth/auth.h"
#include "features/identity/worker/ldap.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define CONFIRM_AFTER  (2 * USEC_PER_SEC)  /* a first failure is checked again */
#define RETRY_EVERY    (30 * USEC_PER_SEC) /* while it lasts */
#define AVOID_TIME     (60 * USEC_PER_SEC) /* a controller that failed is tried last */
#define ALERT_FAILURES 2
#define NAMES_KNOWN    1024
#define REFUSAL "wrong user name or password, or the account is disabled, locked or expired, or in Protected Users"

struct controller {
	unsigned failures; /* in a row */
	usec_t checked_at; /* 0: never */
	char error[REASON_BYTES_MAX];
};

/* What this node knows about one revision of a provider. */
struct directory {
	uint64_t revision; /* 0: the slot is free */
	char name[NAME_BYTES_MAX];
	struct controller controllers[IDENTITY_LDAP_URLS_MAX];
};

struct directories {
	struct directory v[IDENTITY_PROVIDERS_MAX];
	bool is_checking;            /* one check at a time leaves the other workers to logins */
	uint32_t known[NAMES_KNOWN]; /* checksums of the last names that were an account's */
	size_t n_known;
};

/* A login, or a health check if @user is empty. */
struct query {
	struct api *api;
	char provider[NAME_BYTES_MAX];
	uint64_t revision;
	size_t controller;
	unsigned tried; /* a bit for each controller */
	char user[IDENTITY_USER_BYTES_MAX], password[PASSWORD_BYTES_MAX];
	char from[ADDRESS_BYTES_MAX], limit_key[PRINCIPAL_BYTES_MAX];
	struct second_factor_claim offered;
	struct directory_result result;
	void (*done)(void *ctx, const struct directory_result *result);
	void *ctx;
};

static bool is_directory(const struct identity_provider *p)
{
	return !identity_provider_is_oidc(p) && !p->spec.disabled;
}

static bool is_current(struct api *api, const struct directory *d)
{
	const struct identity_provider *p = d->revision ? providers_find(api, d->name) : NULL;

	return p && p->revision == d->revision;
}

static struct directory *directory_of(struct api *api, const struct identity_provider *p)
{
	struct directory *d, *end;

	if (!identity_state(api)->directories)
		identity_state(api)->directories = xcalloc(1, sizeof *identity_state(api)->directories);
	end = identity_state(api)->directories->v + IDENTITY_PROVIDERS_MAX;
	for (d = identity_state(api)->directories->v; d < end; d++)
		if (d->revision == p->revision && strcmp(d->name, p->spec.name) == 0)
			return d;
	for (d = identity_state(api)->directories->v; d + 1 < end && is_current(api, d);)
		d++;
	*d = (struct directory){.revision = p->revision};
	memcpy(d->name, p->spec.name, sizeof d->name);
	return d;
}

void directory_free(struct api *api)
{
	free(identity_state(api)->directories);
	identity_state(api)->directories = NULL;
}

/* ---- queries ---- */

static struct query *query_new(struct api *api, const struct identity_provider *p)
{
	struct query *q = xcalloc(1, sizeof *q);

	q->api = api;
	q->revision = p->revision;
	memcpy(q->provider, p->spec.name, sizeof q->provider);
	return q;
}

static int run(struct query *q, const struct identity_provider *p,
	       void (*done)(void *ctx, const struct buf *output, const struct err *error), struct err *e)
{
	struct buf input = {0};
	struct pack out = {.out = &input};

	pack_map(&out);
	pack_kv_str(&out, "url", p->spec.ldap.urls[q->controller].url);
	pack_kv_str(&out, "ca", p->spec.ca);
	pack_kv_str(&out, "domain", p->spec.ldap.domain);
	pack_kv_str(&out, "search_base", p->spec.ldap.search_base);
	pack_kv_str(&out, "user", q->user);
	pack_kv_str(&out, "password", q->password); /* last, so that the growing buffer leaves no copy */
	pack_end(&out);
	return providers_run(q->api, WORKER_LDAP, &input, done, q, e);
}

/* Record the controller's health. Returns the provider, or NULL if it has changed meanwhile. */
static const struct identity_provider *note_outcome(const struct query *q, const struct err *error)
{
	const struct identity_provider *p = providers_find(q->api, q->provider);
	struct controller *c;

	if (!p || p->revision != q->revision)
		return NULL;
	c = &directory_of(q->api, p)->controllers[q->controller];
	if (error && c->failures == 0)
		log_warning("identity provider %s: %s: %s", q->provider, p->spec.ldap.urls[q->controller].url,
			    error->text);
	c->failures = error ? c->failures + 1 : 0;
	c->checked_at = clock_boottime();
	text_fit(c->error, sizeof c->error, error ? error->text : "");
	return p;
}

/* ---- names in the audit trail ----
 *
 * What was typed as the name may be a password. Even with the provider's domain after it, it is recorded only if
 * the directory has shown this node that an account has it. */

/* PROVIDER/USER in lower case, without the provider's domain. */
static void spell_name(const struct identity_provider *p, const char *user, char ret[PRINCIPAL_BYTES_MAX])
{
	const char *at = strchr(user, '@');
	bool has_domain = at && strcasecmp(at + 1, p->spec.ldap.domain) == 0;

	(void)snprintf(ret, PRINCIPAL_BYTES_MAX, "%s/%.*s", p->spec.name,
		       (int)(has_domain ? (size_t)(at - user) : strlen(user)), user);
	for (char *c = ret + strlen(p->spec.name); *c; c++)
		*c = (char)tolower((unsigned char)*c);
}

static bool is_known(const struct directories *all, const char *name)
{
	uint32_t sum = crc32c(0, name, strlen(name));

	for (size_t i = 0; all && i < all->n_known && i < NAMES_KNOWN; i++)
		if (all->known[i] == sum)
			return true;
	return false;
}

static void learn_name(struct api *api, const struct identity_provider *p, const char *user)
{
	struct directories *all = identity_state(api)->directories;
	char name[PRINCIPAL_BYTES_MAX];

	spell_name(p, user, name);
	if (user[0] && !is_known(all, name))
		all->known[all->n_known++ % NAMES_KNOWN] = crc32c(0, name, strlen(name));
}

static void name_attempt(struct query *q, const struct identity_provider *p)
{
	spell_name(p, q->user, q->result.user);
	if (!is_known(identity_state(q->api)->directories, q->result.user))
		explicit_bzero(q->result.user, sizeof q->result.user);
}

/* ---- logins ---- */

static void finish(struct query *q)
{
	q->done(q->ctx, &q->result);
	explicit_bzero(q, sizeof *q);
	free(q);
}

static void deny(struct query *q, const char *reason)
{
	(void)snprintf(q->result.detail, sizeof q->result.detail, "%s: %.90s", q->provider, reason);
	q->api->refused(q->api->ctx, q->from, q->result.detail);
	(void)err_set(&q->result.error, PROTO_E_DENIED, REFUSAL);
	finish(q);
}

static void second_factor_cb(void *ctx, const struct identity *id, const struct err *e, const char *detail)
{
	struct query *q = ctx;

	if (id || !q->offered.code[0])
		users_refund(q->api, q->from, q->limit_key);
	q->result.identity = id;
	q->result.error = *e;
	text_fit(q->result.detail, sizeof q->result.detail, detail);
	finish(q);
}

static void admit(struct query *q, const struct identity_provider *p, const struct msgpack_object *account)
{
	const struct msgpack_object *names = unpack_key(account, "groups");
	char text[IDENTITY_TEXT_BYTES_MAX] = "";
	struct identity identity;
	struct buf groups = {0};

	(void)unpack_str(unpack_key(account, "user"), text, sizeof text);
	if (identity_init(p, text, &identity, NULL) < 0) {
		deny(q, "the account's name is not usable");
		return;
	}
	(void)unpack_str(unpack_key(account, "sid"), identity.subject, sizeof identity.subject);
	(void)unpack_str(unpack_key(account, "alias"), identity.alias, sizeof identity.alias);
	learn_name(q->api, p, text);
	learn_name(q->api, p, identity.alias);
	for (size_t i = 0; i < unpack_count(names); i++)
		if (unpack_str(unpack_at(names, i), text, sizeof text))
			buf_printf(&groups, "%s\n", text);
	buf_append(&groups, "", 1);
	identity_set_claims(p, &identity, (const char *)groups.data, "", "pwd");
	buf_free(&groups);
	identity_name(&identity, q->result.user);
	directory_users_login(q->api, &identity, &q->offered, q->from, second_factor_cb, q);
}

/* The first untried controller, preferably one without a recent failure. False: there is none. */
static bool choose_controller(struct query *q, const struct identity_provider *p)
{
	const struct controller *all = directory_of(q->api, p)->controllers;

	for (int pass = 0; pass < 2; pass++)
		for (size_t i = 0; i < p->spec.ldap.n_urls; i++) {
			bool is_avoided = all[i].failures > 0 && clock_boottime() < all[i].checked_at + AVOID_TIME;

			if (q->tried & 1U << i || (is_avoided && pass == 0))
				continue;
			q->tried |= 1U << i;
			q->controller = i;
			return true;
		}
	return false;
}

static void answered_cb(void *ctx, const struct buf *output, const struct err *error);

/* An outage is not refunded: the directory may have seen the password. */
static void try_next(struct query *q, const struct identity_provider *p)
{
	if (!choose_controller(q, p))
		(void)err_set(&q->result.error, PROTO_E_UNREACHABLE,
			      "no domain controller of '%s' is available: try again later; an administrator finds the "
			      "reason with kedge identity-provider show %s",
			      q->provider, q->provider);
	else if (run(q, p, answered_cb, &q->result.error) == 0)
		return;
	finish(q);
}

/* A refusal is final. Asking the next controller would count twice towards the account's lockout. */
static void answered_cb(void *ctx, const struct buf *output, const struct err *error)
{
	struct query *q = ctx;
	const struct identity_provider *p = note_outcome(q, error);
	char reason[REASON_BYTES_MAX];
	struct unpack u = {0};

	if (!p) {
		(void)err_set(&q->result.error, PROTO_E_UNREACHABLE, "the identity provider has changed: try again");
		finish(q);
	} else if (error) {
		(void)snprintf(q->result.detail, sizeof q->result.detail, "%s: %.90s", q->provider, error->text);
		try_next(q, p);
	} else if (unpack_open(&u, output->data, output->len) < 0) {
		deny(q, "invalid output from " WORKER_PROGRAM);
	} else if (unpack_str(unpack_key(u.root, "refusal"), reason, sizeof reason)) {
		if (unpack_key(u.root, "is_account"))
			learn_name(q->api, p, q->user);
		name_attempt(q, p);
		deny(q, reason);
	} else {
		admit(q, p, u.root);
	}
	unpack_free(&u);
}

/* NAME or NAME@SUFFIX. A controller also accepts DOMAIN\NAME, which would evade the limit per user name. */
static bool is_user_name(const char *user)
{
	return user[0] && user[0] != '@' && user[0] != ' ' && !text_mistake(user) && !strpbrk(user, "\\\t\r\n") &&
	       strchr(user, '@') == strrchr(user, '@');
}

void directory_check(struct api *api, const struct identity_provider *provider, const struct msgpack_object *params,
		     const char *from, void (*done)(void *ctx, const struct directory_result *result), void *ctx)
{
	struct query *q = query_new(api, provider);
	bool is_valid = unpack_str(unpack_key(params, "user"), q->user, sizeof q->user) &&
			unpack_str(unpack_key(params, "password"), q->password, sizeof q->password);

	second_factor_read(params, &q->offered);
	(void)unpack_str(unpack_key(params, SECOND_FACTOR_SECRET_PARAM), q->offered.secret, sizeof q->offered.secret);
	q->done = done;
	q->ctx = ctx;
	text_fit(q->from, sizeof q->from, from);
	(void)snprintf(q->limit_key, sizeof q->limit_key, "%s/%.*s", q->provider, (int)strcspn(q->user, "@"), q->user);
	for (char *c = q->limit_key; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	if (is_valid && is_user_name(q->user))
		name_attempt(q, provider);
	if (!is_valid) {
		(void)err_set(&q->result.error, PROTO_E_INVALID,
			      "expected a user of at most %zu bytes and a password of at most %zu", sizeof q->user - 1,
			      sizeof q->password - 1);
		finish(q);
	} else if (users_charge(api, from, q->limit_key, &q->result.error) < 0) {
		finish(q);
	} else if (!q->password[0]) { /* Windows accepts such a bind as anonymous */
		deny(q, "empty password");
	} else if (!is_user_name(q->user)) {
		deny(q, "invalid user name");
	} else {
		try_next(q, provider);
	}
}

/* ---- sessions ---- */

struct session_request {
	struct api *api;
	char from[ADDRESS_BYTES_MAX];
	reply_fn done;
	void *ctx;
};

static void checked_cb(void *ctx, const struct directory_result *result)
{
	struct session_request *s = ctx;

	if (result->identity)
		(void)users_admit_identity(s->api, result->identity, s->from, s->done, s->ctx);
	else
		users_refuse(&result->error, result->user, result->detail, s->done, s->ctx);
	free(s);
}

/* Local user names have no '@'. A suffix that is no provider's domain selects the only directory, if there is one. */
static const struct identity_provider *find_provider(struct api *api, const struct msgpack_object *params)
{
	const struct identity_provider *p, *last = NULL;
	char name[PRINCIPAL_BYTES_MAX];
	size_t n = 0;

	if (unpack_str(unpack_key(params, "provider"), name, sizeof name)) {
		p = providers_find(api, name);
		return p && is_directory(p) ? p : NULL;
	}
	if (!unpack_str(unpack_key(params, "user"), name, sizeof name) || !strchr(name, '@'))
		return NULL;
	for (size_t i = 0; (p = providers_at(api, i)); i++) {
		if (!is_directory(p))
			continue;
		if (strcasecmp(strchr(name, '@') + 1, p->spec.ldap.domain) == 0)
			return p;
		last = p;
		n++;
	}
	return n == 1 ? last : NULL;
}

bool directory_login(struct api *api, const struct msgpack_object *params, const char *from, reply_fn done, void *ctx)
{
	const struct identity_provider *p = find_provider(api, params);
	struct session_request *s;

	if (!p)
		return false;
	s = xcalloc(1, sizeof *s);
	*s = (struct session_request){.api = api, .done = done, .ctx = ctx};
	text_fit(s->from, sizeof s->from, from);
	directory_check(api, p, params, from, checked_cb, s);
	return true;
}

/* ---- health ---- */

static void probed_cb(void *ctx, const struct buf *, const struct err *error)
{
	struct query *q = ctx;

	identity_state(q->api)->directories->is_checking = false;
	(void)note_outcome(q, error);
	free(q);
}

static usec_t next_check(const struct identity_provider *p, const struct controller *c)
{
	usec_t wait = c->failures == 0 ? USEC_INFINITY : c->failures < ALERT_FAILURES ? CONFIRM_AFTER : RETRY_EVERY;

	if (c->checked_at == 0)
		return 0;
	return c->checked_at + (wait < p->spec.check_interval ? wait : p->spec.check_interval);
}

/* Checks the controller that is most overdue. */
void directory_step(struct api *api)
{
	const struct identity_provider *p, *chosen = NULL;
	usec_t earliest = clock_boottime();
	size_t controller = 0;
	struct query *q;

	if (!node_leads(api->node) ||
	    (identity_state(api)->directories && identity_state(api)->directories->is_checking))
		return;
	for (size_t i = 0; (p = providers_at(api, i)); i++)
		for (size_t k = 0; is_directory(p) && k < p->spec.ldap.n_urls; k++) {
			usec_t due = next_check(p, &directory_of(api, p)->controllers[k]);

			if (due >= earliest)
				continue;
			earliest = due;
			chosen = p;
			controller = k;
		}
	if (!chosen)
		return;
	q = query_new(api, chosen);
	q->controller = controller;
	identity_state(api)->directories->is_checking = run(q, chosen, probed_cb, NULL) == 0;
	if (!identity_state(api)->directories->is_checking)
		free(q);
}

static const char *state_of(const struct controller *c)
{
	return c->checked_at == 0 ? "checking" : c->failures > 0 ? "failing" : "ready";
}

void directory_view(struct api *api, const struct identity_provider *provider, struct provider_view *ret)
{
	const struct controller *all = directory_of(api, provider)->controllers;
	size_t best = 0;

	for (size_t i = 0; i < provider->spec.ldap.n_urls; i++)
		if (all[best].failures > 0 || (all[i].checked_at > 0 && all[i].failures == 0))
			best = i;
	ret->state = provider->spec.disabled ? "disabled" : state_of(&all[best]);
	ret->n_controllers = provider->spec.ldap.n_urls;
	for (size_t i = 0; i < ret->n_controllers; i++)
		ret->controllers[i] =
			(struct controller_view){provider->spec.ldap.urls[i].url, state_of(&all[i]), all[i].error};
}

/* The error is not quoted, because viewers read alerts. */
void directory_find_alerts(struct trouble_list *l)
{
	const struct identity_provider *p;

	for (size_t i = 0;
	     identity_state(l->api)->directories && node_leads(l->api->node) && (p = providers_at(l->api, i)); i++) {
		const struct controller *all;
		size_t n_failing = 0;

		if (!is_directory(p))
			continue;
		all = directory_of(l->api, p)->controllers;
		for (size_t k = 0; k < p->spec.ldap.n_urls; k++)
			n_failing += all[k].failures >= ALERT_FAILURES;
		if (n_failing == p->spec.ldap.n_urls)
			(void)trouble_add(l, &identity_alerts[ALERT_IDENTITY_PROVIDER_FAILING], p->spec.name,
					  "identity provider %s: no domain controller is available, so new logins fail",
					  p->spec.name);
	}
}
