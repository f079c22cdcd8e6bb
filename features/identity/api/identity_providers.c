/* SPDX-License-Identifier: Apache-2.0
 * This node's view of the identity providers: their definitions, caches and health. Every node checks each provider,
 * because any node may have to verify a login while it is cut off. */
#include "features/identity/api/identity_provider.h"

#include "agent/api/kinds.h"
#include "agent/api/alerts/troubles.h"
#include "features/identity/api/directory.h"
#include "features/identity/api/feature.h"
#include "features/identity/worker/oidc.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#define LOOK_EVERY      USEC_PER_SEC
#define RUNS_MAX        8 /* for logins; each is a process and a thread */
#define FILE_BYTES_MAX  (1u << 20)
#define FAILURES_TOLD   2
#define CACHE_DIRECTORY "identity"

struct save {
	uv_work_t work;
	struct providers *all;
	char directory[PATH_BYTES_MAX], path[PATH_BYTES_MAX];
	struct buf content; /* empty: remove the file */
	struct err error;
};

/* ---- the cache files ---- */

static void cache_path(const struct api *api, const char *name, char ret[PATH_BYTES_MAX])
{
	(void)snprintf(ret, PATH_BYTES_MAX, "%s/" CACHE_DIRECTORY "/%s.cache", api->dir, name);
}

static void open_cache(struct provider *p)
{
	char path[PATH_BYTES_MAX];
	struct buf content = {0};

	identity_cache_free(&p->cache);
	p->cache = (struct identity_cache){.uid = p->applied.uid};
	memcpy(p->cache.issuer, p->applied.spec.oidc.issuer, sizeof p->cache.issuer);
	cache_path(p->api, p->applied.spec.name, path);
	if (file_read(path, FILE_BYTES_MAX, &content, NULL) == 0)
		identity_cache_decode(&p->cache, &content);
	buf_free(&content);
}

static void save_work(uv_work_t *work)
{
	struct save *s = work->data;

	if (s->content.len == 0)
		(void)unlink(s->path);
	else if (file_make_folder(s->directory, 0700, &s->error) == 0)
		s->error.code = file_replace(s->path, s->content.data, s->content.len, 0600, &s->error);
}

static void saved_cb(uv_work_t *work, int)
{
	struct save *s = work->data;

	if (s->error.code < 0)
		log_warning("save the cache of an identity provider, ignoring: %s", s->error.text);
	s->all->is_saving = false;
	buf_free(&s->content);
	free(s);
}

static void save(struct provider *p, bool is_removed)
{
	struct save *s = xcalloc(1, sizeof *s);

	*s = (struct save){.work.data = s, .all = identity_state(p->api)->providers};
	(void)snprintf(s->directory, sizeof s->directory, "%s/" CACHE_DIRECTORY, p->api->dir);
	cache_path(p->api, p->applied.spec.name, s->path);
	if (!is_removed)
		identity_cache_encode(&p->cache, &s->content);
	p->is_dirty = false;
	s->all->is_saving = true;
	CHECK(service_queue_work(p->api->loop, &s->work, save_work, saved_cb) == 0);
}

/* ---- definitions ---- */

static struct providers *providers_of(struct api *api)
{
	if (!identity_state(api)->providers) {
		identity_state(api)->providers = xcalloc(1, sizeof *identity_state(api)->providers);
		identity_state(api)->providers->runs =
			(struct identity_runs){.loop = api->loop, .settings = jobs_settings(api->jobs)};
		random_bytes(identity_state(api)->providers->ticket_key,
			     sizeof identity_state(api)->providers->ticket_key);
	}
	return identity_state(api)->providers;
}

/* A changed definition may be the remedy, so it is checked immediately. */
static void reload(struct provider *p, const char *name, const struct store_resource *row)
{
	char copy[NAME_BYTES_MAX]; /* @name may point into the spec that is replaced */

	text_fit(copy, sizeof copy, name);
	CHECK(kind_load(p->api, &identity_provider_ops, copy, &p->applied.spec));
	p->applied.uid = row->uid;
	p->applied.revision = row->revision;
	identity_provider_bind(&p->applied);
	if (p->cache.uid != row->uid || strcmp(p->cache.issuer, p->applied.spec.oidc.issuer) != 0) {
		open_cache(p);
		p->was_checked = false;
		p->failures = 0;
		p->error[0] = '\0';
	}
	p->next_check = 0;
}

struct provider *providers_load(struct api *api, const char *name)
{
	struct store_resource row;
	struct provider *p;

	if (!store_resource(api->store, identity_provider_kind.name, name, &row))
		return NULL;
	p = providers_of(api)->first;
	while (p && strcmp(p->applied.spec.name, name) != 0)
		p = p->next;
	if (!p) {
		p = xcalloc(1, sizeof *p);
		p->api = api;
		p->next = identity_state(api)->providers->first;
		identity_state(api)->providers->first = p;
	}
	if (p->applied.revision != row.revision)
		reload(p, name, &row);
	return p;
}

const struct identity_provider *providers_find(struct api *api, const char *name)
{
	const struct provider *p = providers_load(api, name);

	return p ? &p->applied : NULL;
}

const struct identity_provider *providers_at(struct api *api, size_t i)
{
	char names[IDENTITY_PROVIDERS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(api->store, identity_provider_kind.name, "", names, ARRAY_LEN(names));

	return i < n ? providers_find(api, names[i]) : NULL;
}

int providers_run(struct api *api, const char *kind, struct buf *input, identity_run_done done, void *ctx,
		  struct err *e)
{
	struct providers *all = providers_of(api);
	size_t n_checks = 0;

	for (const struct provider *p = all->first; p; p = p->next)
		n_checks += p->is_checking;
	if (!all->is_closed && all->runs.n < RUNS_MAX + n_checks)
		return identity_run(&all->runs, kind, input, done, ctx, e);
	identity_wipe(input);
	return err_set(e, PROTO_E_UNREACHABLE, "this node is busy with other logins: try again");
}

/* ---- upkeep ---- */

static void drop(struct provider **at)
{
	struct provider *p = *at;

	*at = p->next;
	identity_cache_free(&p->cache);
	free(p);
}

static void drop_removed(struct api *api)
{
	struct store_resource row;

	for (struct provider **at = &identity_state(api)->providers->first;
	     *at && !identity_state(api)->providers->is_saving;) {
		if ((*at)->n_users > 0 ||
		    store_resource(api->store, identity_provider_kind.name, (*at)->applied.spec.name, &row)) {
			at = &(*at)->next;
		} else {
			save(*at, true);
			drop(at);
		}
	}
}

static bool is_checked(const struct provider *p)
{
	return identity_provider_is_oidc(&p->applied) && !p->applied.spec.disabled;
}

void providers_step(struct api *api)
{
	struct providers *all = providers_of(api);
	const struct identity_provider *applied;
	usec_t now = clock_boottime();

	for (struct provider *p = all->first; p && !all->is_saving; p = p->next)
		if (p->is_dirty)
			save(p, false);
	if (now < all->next_look)
		return;
	all->next_look = now + LOOK_EVERY;
	drop_removed(api);
	directory_step(api);
	for (size_t i = 0; (applied = providers_at(api, i)); i++) {
		struct provider *p = providers_load(api, applied->spec.name);

		if (is_checked(p) && !p->is_checking && now >= p->next_check)
			oidc_check(p);
	}
}

void providers_close(struct api *api)
{
	providers_of(api)->is_closed = true;
	identity_runs_cancel(&identity_state(api)->providers->runs);
}

void providers_free(struct api *api)
{
	directory_free(api);
	if (!identity_state(api)->providers)
		return;
	while (identity_state(api)->providers->first)
		drop(&identity_state(api)->providers->first);
	explicit_bzero(identity_state(api)->providers, sizeof *identity_state(api)->providers);
	free(identity_state(api)->providers);
	identity_state(api)->providers = NULL;
}

/* ---- status ---- */

void providers_view_oidc(struct api *api, const char *name, struct provider_view *ret)
{
	const struct provider *p = providers_load(api, name);
	struct oidc_metadata m = {0};

	if (identity_cache_metadata(&p->cache, clock_cluster(), &m))
		ret->keys_fetched = p->cache.fetched_sec * USEC_PER_SEC;
	ret->state = !is_checked(p) ? "disabled" : !p->was_checked ? "checking" : p->failures ? "failing" : "ready";
	ret->error = is_checked(p) && p->failures ? p->error : NULL;
	ret->n_keys = m.n_keys;
	ret->has_device_flow = m.device_endpoint[0] != '\0';
}

/* The error is not quoted, because viewers read alerts. */
void providers_find_alerts(struct trouble_list *l)
{
	const struct identity_provider *applied;

	for (size_t i = 0; node_leads(l->api->node) && (applied = providers_at(l->api, i)); i++) {
		const struct provider *p = providers_load(l->api, applied->spec.name);

		if (is_checked(p) && p->failures >= FAILURES_TOLD)
			(void)trouble_add(
				l, &identity_alerts[ALERT_IDENTITY_PROVIDER_FAILING], applied->spec.name,
				"identity provider %s is unreachable or misconfigured, so new logins may fail",
				applied->spec.name);
	}
}
