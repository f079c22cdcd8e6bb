/* SPDX-License-Identifier: Apache-2.0
 * Warns before a secret or a trusted certificate expires. An object is read once for each of its revisions. */
#include "agent/api/feature.h"

#include "base/codec.h"
#include "base/date.h"
#include "net/validity.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WARN_BEFORE (USEC_PER_SEC * 21 * 24 * 3600)
#define TEXT_BYTES  (FIELD_LINES_BYTES_MAX + 1)

/* Secrets, and the kinds with a field `ca`. */
static const char *const watched[] = {"secret", "audit-target", "identity-provider", "key-provider", "source"};

struct dated {
	struct resource_key key;
	uint64_t revision;
	usec_t end; /* 0: it has none */
};

struct expiry {
	uint64_t changes;                       /* store_changes() at the last search */
	uint64_t revisions[ARRAY_LEN(watched)]; /* the highest that was read */
	struct dated *v;
	size_t n, cap;
};

extern const struct feature expiry_feature[];

enum { ALERT_SECRET_EXPIRES, ALERT_TRUSTED_CA_EXPIRES };

static const struct alert_type alerts[] = {
	{.code = "secret-expires",
	 .severity = ALERT_WARNING,
	 .is_advisory = true,
	 .cause = "A secret that is in use [expires](../guides/secrets.md#expiry) within 21 days, or has expired.",
	 .remedy = "store a new value with `kedge secret set NAME value=-`, and update `expires` if it is set",
	 .object_kind = "secret"},
	{.code = "trusted-ca-expires",
	 .severity = ALERT_WARNING,
	 .is_advisory = true,
	 .cause = "All certificates in the `ca` of an audit target, identity provider, key provider or source expire "
		  "within 21 days, or have expired.",
	 .remedy = "add the server's next CA certificate to `ca`"},
	{0},
};

static bool is_secret(const struct resource_key *key)
{
	return strcmp(key->kind, "secret") == 0;
}

/* The day in `se` of an Azure SAS token, which may lack its question mark. 0 for any other value. */
static usec_t sas_end(const char *value)
{
	struct buf query = {0}, end = {0};
	char day[sizeof "2040-01-31"] = "";

	if (!strchr(value, '?'))
		buf_append(&query, "?", 1);
	buf_append(&query, value, strlen(value) + 1);
	if (strstr(value, "sig=") && url_parameter((const char *)query.data, "se", &end) && end.len >= sizeof day)
		memcpy(day, end.data, sizeof day - 1);
	buf_free(&query);
	buf_free(&end);
	return date_parse(day, DATE_DAY);
}

static void read_field(struct store *store, const struct resource_key *key, const char *field, char ret[TEXT_BYTES])
{
	struct buf stored = {0};
	struct unpack u;

	ret[0] = '\0';
	(void)store_resource_part(store, key->kind, key->name, RESOURCE_SPEC, &stored);
	(void)unpack_str(unpack_key(kind_open(&u, &stored), field), ret, TEXT_BYTES);
	unpack_free(&u);
	buf_free(&stored);
}

static usec_t read_end(struct api *api, const struct resource_key *key)
{
	char *text = xcalloc(1, TEXT_BYTES);
	usec_t end;

	if (is_secret(key)) {
		usec_t own;

		read_field(api->store, key, "expires", text);
		end = date_parse(text, DATE_DAY);
		kind_load_secret(api, key->kind, key->name, "value", text, TEXT_BYTES);
		own = sas_end(text);
		if (own && (!end || own < end))
			end = own;
	} else {
		read_field(api->store, key, "ca", text);
		end = net_validity_of(text).last_end;
	}
	explicit_bzero(text, strlen(text));
	free(text);
	return end;
}

static void changed_cb(void *ctx, const struct resource_key *key, const struct store_resource *row, struct message_bin)
{
	struct expiry *x = ctx;

	if (x->n == x->cap) {
		x->cap = x->cap ? 2 * x->cap : 16;
		x->v = xrealloc(x->v, x->cap * sizeof *x->v);
	}
	x->v[x->n++] = (struct dated){.key = *key, .revision = row->revision};
}

/* Append the objects that have changed. False: there are none. */
static bool read_changed(struct api *api, struct expiry *x)
{
	size_t before = x->n;

	for (size_t k = 0; k < ARRAY_LEN(watched); k++) {
		size_t first = x->n;

		store_resources_since(api->store, watched[k], x->revisions[k], changed_cb, x);
		for (size_t i = first; i < x->n; i++) {
			x->v[i].end = read_end(api, &x->v[i].key);
			if (x->v[i].revision > x->revisions[k])
				x->revisions[k] = x->v[i].revision;
		}
	}
	return x->n > before;
}

static bool is_current(struct store *store, const struct dated *d)
{
	struct store_resource row;

	return store_resource(store, d->key.kind, d->key.name, &row) && row.revision == d->revision;
}

static void prune(struct store *store, struct expiry *x)
{
	size_t kept = 0;

	for (size_t i = 0; i < x->n; i++)
		if (x->v[i].end && is_current(store, &x->v[i]))
			x->v[kept++] = x->v[i];
	x->n = kept;
}

static void report(struct trouble_list *l, const struct dated *d)
{
	char day[32] = "", instance[2 * NAME_BYTES_MAX];
	struct resource_key user;

	(void)date_format(d->end, DATE_DAY, day, sizeof day);
	if (!is_secret(&d->key)) {
		struct trouble *t = trouble_add(l, &alerts[ALERT_TRUSTED_CA_EXPIRES], d->key.name,
						"%s %s: its ca is only valid until %s", d->key.kind, d->key.name, day);

		/* Objects of different kinds may share a name. */
		(void)snprintf(instance, sizeof instance, "%.3s.%.63s", d->key.kind, d->key.name);
		alert_key(t->code, instance, t->key);
	} else if (store_resource_users(l->api->store, d->key.kind, d->key.name, &user, 1) > 0) {
		(void)trouble_add(l, &alerts[ALERT_SECRET_EXPIRES], d->key.name, "secret %s is only valid until %s",
				  d->key.name, day);
	}
}

static void find_alerts(struct trouble_list *l)
{
	struct expiry *x = feature_state(l->api, expiry_feature);
	struct store *store = l->api->store;
	usec_t soon = clock_cluster() + WARN_BEFORE;

	if (x->changes != store_changes(store)) {
		x->changes = store_changes(store);
		if (read_changed(l->api, x))
			prune(store, x);
	}
	for (size_t i = 0; i < x->n; i++)
		if (x->v[i].end <= soon && is_current(store, &x->v[i]))
			report(l, &x->v[i]);
}

static void free_state(struct api *api)
{
	struct expiry *x = feature_state(api, expiry_feature);

	free(x->v);
}

const struct feature expiry_feature[] = {
	{.state_bytes = sizeof(struct expiry), .alerts = alerts, .find_alerts = find_alerts, .free = free_state}};
