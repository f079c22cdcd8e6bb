/* SPDX-License-Identifier: Apache-2.0
 * Plans a working copy as the next commit of the source that has applied its objects, for `kedge diff`. */
#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "features/gitops/api/feature.h"
#include "features/gitops/api/source_plan.h"
#include "agent/api/apply/apply_result.h"

#include <stdlib.h>
#include <string.h>

struct diff {
	struct source_spec spec;
	struct source_commit commit;
	struct principal caller;
	struct source_plan plan;
};

static void free_cb(void *ctx)
{
	struct diff *d = ctx;

	source_plan_reset(&d->plan);
	buf_free(&d->commit.params);
	free(d);
}

/* How many of @documents has the source applied? An object that the caller cannot see reveals no source. */
static size_t count_own(struct api *api, const char *source, const struct msgpack_object *documents)
{
	struct inventory *inventory = inventory_load(api, source);
	size_t n = 0;

	qsort(inventory->objects, inventory->n, sizeof *inventory->objects, inventory_compare_keys);
	for (size_t i = 0; i < unpack_count(documents) && i < GITOPS_DOCUMENTS_MAX; i++) {
		const struct resource_key key = inventory_key_of(unpack_at(documents, i));

		n += bsearch(&key, inventory->objects, inventory->n, sizeof key, inventory_compare_keys) &&
		     scope_shows(api, api->caller, key.kind, key.name);
	}
	free(inventory);
	return n;
}

static bool find_source(struct api *api, const struct msgpack_object *documents, char ret[NAME_BYTES_MAX])
{
	char names[SOURCES_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(api->store, SOURCE_KIND, "", names, SOURCES_MAX), most = 0;

	for (size_t i = 0; i < n; i++) {
		size_t own = count_own(api, names[i], documents);

		if (own > most) {
			most = own;
			memcpy(ret, names[i], NAME_BYTES_MAX);
		}
	}
	return most > 0;
}

/* Skips slashes and "." components. */
static const char *next_component(const char *path)
{
	while (path[0] == '/' || (path[0] == '.' && (path[1] == '/' || !path[1])))
		path++;
	return path;
}

static bool is_same_directory(const char *a, const char *b)
{
	for (size_t n; *(a = next_component(a)); a += n, b += n) {
		b = next_component(b);
		n = strcspn(a, "/");
		if (n != strcspn(b, "/") || memcmp(a, b, n) != 0)
			return false;
	}
	return !*next_component(b);
}

/* For a commit that replaces every object. @by_name: the repository's name must match too. Without that, the root of a
 * checkout could be that of any repository. */
static bool find_by_directory(struct api *api, const struct msgpack_object *params, bool by_name,
			      char ret[NAME_BYTES_MAX])
{
	char names[SOURCES_MAX][NAME_BYTES_MAX], directory[SOURCE_TEXT_BYTES_MAX] = "";
	char wanted[PATH_BYTES_MAX] = "", repository[PATH_BYTES_MAX];
	size_t n = store_resource_names(api->store, SOURCE_KIND, "", names, SOURCES_MAX), found = 0;
	struct source_spec *spec;

	(void)unpack_str(unpack_key(params, "repository"), wanted, sizeof wanted);
	if (!unpack_str(unpack_key(params, "directory"), directory, sizeof directory) || !directory[0] ||
	    !*(by_name ? wanted : next_component(directory)))
		return false;
	spec = xcalloc(1, sizeof *spec);
	for (size_t i = 0; i < n; i++) {
		if (!scope_shows(api, api->caller, SOURCE_KIND, names[i]) ||
		    !kind_load(api, &source_ops, names[i], spec) || !is_same_directory(directory, spec->directory))
			continue;
		gitops_repository_name(spec->url, repository);
		if (!by_name || strcmp(repository, wanted) == 0) {
			memcpy(ret, names[i], NAME_BYTES_MAX);
			found++;
		}
	}
	free(spec);
	return found == 1;
}

static struct diff *begin(struct api *api, const char *source, const struct msgpack_object *params)
{
	struct diff *d = xcalloc(1, sizeof *d);
	struct pack p = {.out = &d->commit.params};
	char directory[SOURCE_TEXT_BYTES_MAX] = "";

	CHECK(kind_load(api, &source_ops, source, &d->spec));
	text_fit(d->commit.id, sizeof d->commit.id, "working copy");
	/* A part of the source's directory must not seem to prune the rest. */
	if (unpack_str(unpack_key(params, "directory"), directory, sizeof directory) && directory[0] &&
	    is_same_directory(directory, d->spec.directory))
		memcpy(d->commit.directory, d->spec.directory, sizeof d->commit.directory);
	pack_map(&p);
	pack_key(&p, "documents");
	pack_copy(&p, unpack_key(params, "documents"));
	pack_end(&p);
	d->plan = (struct source_plan){.api = api, .spec = &d->spec, .commit = &d->commit, .is_preview = true};
	/* Only an admin may borrow the source's role. */
	d->caller = *api->caller;
	if (d->caller.project[0] || !authorize(&d->caller, VERB_WRITE, SOURCE_KIND, source))
		d->plan.caller = &d->caller;
	if (!d->caller.project[0])
		memcpy(d->caller.project, d->spec.project, sizeof d->caller.project);
	return d;
}

static void pack_result(const struct diff *d, struct buf *ret)
{
	struct buf prunes = {0};
	const struct apply_summary summary = {.source = d->spec.name,
					      .prunes = d->commit.directory[0] || !d->spec.prune ? &prunes : nullptr,
					      .is_partial = d->plan.hides_prunes,
					      .effects = &d->plan.change.applying->effects};
	struct pack p = {.out = ret};
	struct unpack u;
	const struct msgpack_object *changes = unpack_key(kind_open(&u, &d->plan.change.result), "changes");

	source_plan_name_objects(&d->plan.pruned, &prunes);
	for (unsigned position = 0; !result_pack_until(&p, &apply_result, &summary, &position);)
		for (size_t i = 0; i < unpack_count(changes); i++)
			pack_copy(&p, unpack_at(changes, i));
	unpack_free(&u);
	buf_free(&prunes);
}

static int step_cb(void *ctx, struct change *c, struct err *e)
{
	struct diff *d = ctx;
	const struct principal *caller = d->plan.api->caller;
	int rc = source_plan_step(&d->plan, c->until, e);

	d->plan.api->caller = caller;
	if (rc == 0)
		pack_result(d, &c->result);
	return rc;
}

bool source_diff_begin(struct api *api, const struct msgpack_object *params, struct applying *a)
{
	char source[NAME_BYTES_MAX];

	if (!find_source(api, unpack_key(params, "documents"), source) &&
	    !find_by_directory(api, params, true, source) && !find_by_directory(api, params, false, source))
		return false;
	a->delegate = (struct apply_delegate){begin(api, source, params), step_cb, free_cb};
	return true;
}
