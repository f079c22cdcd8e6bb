/* SPDX-License-Identifier: Apache-2.0
 * Keeps the values of secrets up to date with Vault's KV engine.
 *
 * The leader fetches one secret at a time. It logs a value only if it differs from the stored one, and only if the
 * secret has not changed since the fetch began. The schedule is in memory, so a new leader fetches every secret. */
#include "features/encryption/api/vault_secrets.h"

#include "agent/api/kinds.h"
#include "agent/api/alerts/troubles.h"
#include "features/encryption/api/feature.h"
#include "agent/api/kinds/secret.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SCAN_EVERY     (250 * USEC_PER_MS)
#define SCAN_BATCH     64
#define RETRY_FIRST    USEC_PER_SEC
#define RETRY_MAX      (300 * USEC_PER_SEC)
#define REJECTED_PAUSE (3600 * USEC_PER_SEC) /* Vault forgets failed logins after 15 minutes by default */
#define FAILURES_TOLD  3
#define ALERTS_SHOWN   8

struct entry {
	struct entry *next;
	char name[NAME_BYTES_MAX];
	struct secret_vault from;
	uint64_t revision, pass;
	usec_t not_before, last_success;
	unsigned failures;
	char error[sizeof((struct err){0}.text)];
};

/* A credential that is not sent again: five failed logins lock a role. It outlasts this node's leadership. */
struct rejection {
	struct rejection *next;
	struct keys_provider provider;
	usec_t until;
	struct err error;
};

struct fetch {
	uv_work_t work;
	struct api *api;
	char name[NAME_BYTES_MAX];
	uint64_t revision;
	struct secret_vault from;
	struct keys_provider provider;
	struct keys_options options;
	struct buf value;
	struct err error;
};

struct vault_secrets {
	struct entry *entries;
	struct rejection *rejections;
	char cursor[NAME_BYTES_MAX];
	uint64_t pass;
	usec_t next_scan;
	bool is_fetching;
	_Atomic bool is_closing;
};

static struct entry *find_entry(struct api *api, const char *name)
{
	struct entry *e = encryption_state(api)->vault_secrets ? encryption_state(api)->vault_secrets->entries : NULL;

	while (e && strcmp(e->name, name) != 0)
		e = e->next;
	return e;
}

static bool is_current(struct api *api, const char *name, uint64_t revision)
{
	struct store_resource row;

	return store_resource(api->store, secret_kind.name, name, &row) && row.revision == revision;
}

/* False: the secret does not come from Vault. */
static bool read_source(struct api *api, const char *name, struct secret_vault *ret)
{
	struct buf stored = {0};
	struct unpack u;
	bool found;

	(void)store_resource_part(api->store, secret_kind.name, name, RESOURCE_SPEC, &stored);
	found = unpack_key(kind_open(&u, &stored), "vault") != NULL;
	if (found && ret) {
		struct secret_spec *spec = xcalloc(1, sizeof *spec);

		note_read(&secret_kind, u.root, spec);
		*ret = spec->vault;
		free(spec);
	}
	unpack_free(&u);
	buf_free(&stored);
	return found;
}

/* ---- rejected credentials ---- */

/* Remove those that have expired, and those of @provider unless it is NULL. */
static void forget_rejections(struct vault_secrets *v, const char *provider, usec_t now)
{
	for (struct rejection **at = &v->rejections, *r; (r = *at);) {
		if (now < r->until && (!provider || strcmp(r->provider.name, provider) != 0)) {
			at = &r->next;
			continue;
		}
		*at = r->next;
		explicit_bzero(r, sizeof *r);
		free(r);
	}
}

static void add_rejection(struct vault_secrets *v, const struct fetch *f)
{
	struct rejection *r = xcalloc(1, sizeof *r);

	forget_rejections(v, f->provider.name, clock_boottime());
	memcpy(&r->provider, &f->provider, sizeof r->provider);
	r->until = clock_boottime() + REJECTED_PAUSE;
	r->error = f->error;
	r->next = v->rejections;
	v->rejections = r;
}

static bool has_same_login(const struct keys_provider *a, const struct keys_provider *b)
{
	return strcmp(a->credential, b->credential) == 0 && strcmp(a->role_id, b->role_id) == 0 &&
	       strcmp(a->url, b->url) == 0 && strcmp(a->auth_mount, b->auth_mount) == 0 &&
	       strcmp(a->vault_namespace, b->vault_namespace) == 0;
}

static int check_rejections(const struct vault_secrets *v, const struct keys_provider *p, struct err *e)
{
	for (const struct rejection *r = v->rejections; r; r = r->next)
		if (has_same_login(&r->provider, p))
			return err_set(e, -EKEYREJECTED, "%s", r->error.text);
	return 0;
}

void vault_secrets_retry(struct api *api, const char *provider)
{
	if (!encryption_state(api)->vault_secrets)
		return;
	forget_rejections(encryption_state(api)->vault_secrets, provider, clock_boottime());
	for (struct entry *e = encryption_state(api)->vault_secrets->entries; e; e = e->next)
		if (strcmp(e->from.provider, provider) == 0)
			e->not_before = 0;
}

/* ---- fetching ---- */

static void record(struct entry *e, const struct err *error)
{
	usec_t pause = e->from.refresh;

	e->failures = error->code < 0 ? e->failures + 1 : 0;
	text_fit(e->error, sizeof e->error, error->code < 0 ? error->text : "");
	if (error->code < 0) {
		usec_t retry = e->failures > 8 ? RETRY_MAX : RETRY_FIRST << (e->failures - 1);

		pause = retry < pause ? retry : pause;
	} else {
		e->last_success = clock_cluster();
	}
	e->not_before = clock_boottime() + pause;
}

static void finish(struct fetch *f)
{
	struct entry *e = find_entry(f->api, f->name);

	if (e && e->revision == f->revision)
		record(e, &f->error);
	encryption_state(f->api)->vault_secrets->is_fetching = false;
	keys_buf_wipe(&f->value);
	explicit_bzero(&f->provider, sizeof f->provider);
	free(f);
}

static void stored_cb(void *ctx, int status, const struct store_result *result)
{
	struct fetch *f = ctx;

	if (status < 0 || result->code < 0)
		(void)err_set(&f->error, -EAGAIN, "store the value: %s", status < 0 ? "not the leader" : result->text);
	finish(f);
}

static void encode_change(const struct fetch *f, const struct buf *secret, struct buf *ret)
{
	struct command_head head = {.wall = clock_cluster(), .actor = "vault", .bodies = 2};
	struct command_resource_expect expect = {resource_key(secret_kind.name, f->name), f->revision};
	struct command_resource_put put = {.key = expect.key, .secret = {secret->data, secret->len}};
	struct secret_spec *spec = xcalloc(1, sizeof *spec);
	struct buf packed = {0}, refs = {0};
	struct pack p = {.out = &refs};
	struct store_resource row;

	CHECK(store_resource(f->api->store, secret_kind.name, f->name, &row) &&
	      store_resource_part(f->api->store, secret_kind.name, f->name, RESOURCE_SPEC, &packed) &&
	      kind_load(f->api, &secret_ops, f->name, spec));
	pack_array(&p);
	shape_pack_references(&secret_kind, spec, &p);
	pack_end(&p);
	memcpy(put.project, row.project, sizeof put.project);
	put.owner = row.owner;
	put.spec = (struct message_bin){packed.data, packed.len};
	put.refs = (struct message_bin){refs.data, refs.len};
	put.limit = secret_ops.limit;
	command_begin(&head, ret);
	message_encode(&command_resource_expect_type, &expect, ret);
	message_encode(&command_resource_put_type, &put, ret);
	buf_free(&packed);
	buf_free(&refs);
	free(spec);
}

/* True: the value is on its way into the log, and stored_cb() finishes the fetch. */
static bool store_value(struct fetch *f)
{
	char *old = xcalloc(1, FIELD_LINES_BYTES_MAX + 1);
	struct buf secret = {0}, entry = {0};
	struct pack p = {.out = &secret};
	bool is_proposed = false;

	kind_load_secret(f->api, secret_kind.name, f->name, "value", old, FIELD_LINES_BYTES_MAX + 1);
	if (strcmp(old, (const char *)f->value.data) != 0) {
		pack_map(&p);
		pack_kv_str(&p, "value", (const char *)f->value.data);
		pack_end(&p);
		encode_change(f, &secret, &entry);
		is_proposed = consensus_propose(f->api->consensus, entry.data, entry.len, stored_cb, f) == 0;
		if (!is_proposed)
			(void)err_set(&f->error, -EAGAIN, "store the value: the log accepts no changes at the moment");
	}
	explicit_bzero(old, strlen(old));
	free(old);
	keys_buf_wipe(&secret);
	keys_buf_wipe(&entry);
	return is_proposed;
}

static void fetch_work(uv_work_t *work)
{
	struct fetch *f = work->data;

	f->error.code = keys_fetch(&f->provider, &f->from, &f->options, &f->value, &f->error);
}

static void fetched_cb(uv_work_t *work, int status)
{
	struct fetch *f = work->data;
	struct api *api = f->api;

	(void)status;
	if (f->error.code == -EKEYREJECTED)
		add_rejection(encryption_state(api)->vault_secrets, f);
	if (f->error.code < 0 || encryption_state(api)->vault_secrets->is_closing || !node_leads(api->node) ||
	    !is_current(api, f->name, f->revision) || !store_value(f))
		finish(f);
}

static void start_fetch(struct api *api, const struct entry *e)
{
	struct vault_secrets *v = encryption_state(api)->vault_secrets;
	struct fetch *f = xcalloc(1, sizeof *f);

	f->api = api;
	memcpy(f->name, e->name, sizeof f->name);
	f->revision = e->revision;
	f->from = e->from;
	v->is_fetching = true;
	if (keys_provider_load(api->store, e->from.provider, api->name, &f->provider, &f->error) < 0 ||
	    check_rejections(v, &f->provider, &f->error) < 0) {
		finish(f);
		return;
	}
	f->options = key_options(api, &v->is_closing);
	f->work.data = f;
	CHECK(service_queue_work(api->loop, &f->work, fetch_work, fetched_cb) == 0);
}

/* ---- the schedule ---- */

/* Remove the entries that the passes since @oldest have not seen. */
static void drop_entries(struct vault_secrets *v, uint64_t oldest)
{
	for (struct entry **at = &v->entries, *e; (e = *at);) {
		if (e->pass >= oldest) {
			at = &e->next;
			continue;
		}
		*at = e->next;
		free(e);
	}
}

static bool is_same_source(const struct secret_vault *a, const struct secret_vault *b)
{
	return strcmp(a->provider, b->provider) == 0 && strcmp(a->mount, b->mount) == 0 &&
	       strcmp(a->path, b->path) == 0 && strcmp(a->key, b->key) == 0 && a->refresh == b->refresh;
}

static void track(struct api *api, const char *name)
{
	struct vault_secrets *v = encryption_state(api)->vault_secrets;
	struct entry *e = find_entry(api, name);
	struct secret_vault from;
	struct store_resource row;

	CHECK(store_resource(api->store, secret_kind.name, name, &row));
	if (!e || e->revision != row.revision) {
		if (!read_source(api, name, &from))
			return;
		if (!e) {
			e = xcalloc(1, sizeof *e);
			e->next = v->entries;
			v->entries = e;
		}
		if (!is_same_source(&e->from, &from) ||
		    !store_resource_part(api->store, secret_kind.name, name, RESOURCE_SECRET, NULL))
			*e = (struct entry){.next = e->next, .from = from};
		text_fit(e->name, sizeof e->name, name);
		e->revision = row.revision;
	}
	e->pass = v->pass;
}

/* Each scan looks at the next few secrets. */
static void scan(struct api *api)
{
	struct vault_secrets *v = encryption_state(api)->vault_secrets;
	char names[SCAN_BATCH][NAME_BYTES_MAX];
	size_t n = 0;

	if (store_resource_names(api->store, KEY_PROVIDER_KIND, "", names, 1) > 0)
		n = store_resource_names(api->store, secret_kind.name, v->cursor, names, SCAN_BATCH);
	for (size_t i = 0; i < n; i++)
		track(api, names[i]);
	text_fit(v->cursor, sizeof v->cursor, n == SCAN_BATCH ? names[n - 1] : "");
	if (n < SCAN_BATCH)
		drop_entries(v, v->pass++);
}

static void fetch_next(struct api *api, usec_t now)
{
	struct entry *first = NULL;

	for (struct entry *e = encryption_state(api)->vault_secrets->entries; e; e = e->next)
		if (e->not_before <= now && (!first || e->not_before < first->not_before))
			first = e;
	if (first)
		start_fetch(api, first);
}

void key_providers_step(struct api *api)
{
	struct vault_secrets *v = encryption_state(api)->vault_secrets;
	usec_t now = clock_boottime();

	key_test_step(api, false);
	if (!v)
		v = encryption_state(api)->vault_secrets = xcalloc(1, sizeof *v);
	if (now < v->next_scan || v->is_closing)
		return;
	v->next_scan = now + SCAN_EVERY;
	forget_rejections(v, NULL, now);
	if (!node_leads(api->node)) {
		drop_entries(v, UINT64_MAX);
		return;
	}
	scan(api);
	if (!v->is_fetching)
		fetch_next(api, now);
}

void key_providers_close(struct api *api)
{
	key_test_step(api, true);
	if (encryption_state(api)->vault_secrets)
		encryption_state(api)->vault_secrets->is_closing = true;
}

void key_providers_free(struct api *api)
{
	if (encryption_state(api)->vault_secrets) {
		drop_entries(encryption_state(api)->vault_secrets, UINT64_MAX);
		forget_rejections(encryption_state(api)->vault_secrets, NULL, UINT64_MAX);
	}
	free(encryption_state(api)->vault_secrets);
	encryption_state(api)->vault_secrets = NULL;
}

/* ---- status ---- */

void vault_secrets_pack_status(struct api *api, const char *name, struct pack *p)
{
	static const struct entry unknown;
	const struct entry *e = find_entry(api, name);

	if (!read_source(api, name, NULL))
		return;
	e = e ? e : &unknown;
	result_pack_keys(
		p, &secret_fetch_result,
		&(struct secret_fetch){store_resource_part(api->store, secret_kind.name, name, RESOURCE_SECRET, NULL),
				       e->last_success, e->failures, e->error});
}

void vault_secrets_find_alerts(struct trouble_list *l)
{
	const struct vault_secrets *v = encryption_state(l->api)->vault_secrets;
	size_t n = 0;

	for (const struct entry *e = v ? v->entries : NULL; e && n < ALERTS_SHOWN; e = e->next) {
		if (e->failures < FAILURES_TOLD)
			continue;
		(void)trouble_add(l, &encryption_alerts[ALERT_SECRET_FETCH_FAILING], e->name,
				  "secret %s: node %s cannot read it from Vault", e->name, l->api->name);
		n++;
	}
}
