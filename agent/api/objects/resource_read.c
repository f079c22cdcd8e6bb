/* SPDX-License-Identifier: Apache-2.0
 * Reading objects of any kind. Lists are ordered by name and continue after a name, so an object that exists throughout
 * a paginated read appears exactly once. */
#include "agent/api/kinds.h"

#include "agent/api/objects/list_cache.h"
#include "agent/api/objects/readiness.h"
#include "agent/api/requests/scope.h"
#include "proto/resource/label.h"

#include <stdlib.h>
#include <string.h>

#define PAGE_OBJECTS_DEFAULT 500
#define PAGE_BYTES           (FRAME_BYTES_MAX / 2) /* a page ends with the object that crosses this size */
#define USERS_SHOWN_MAX      64

/* How a method presents objects. */
struct format {
	const char *key;
	void (*pack)(struct api *api, const struct kind_ops *ops, const char *name, const void *spec, struct pack *p);
	uint64_t limit; /* default; 0: everything or an error, for clients that do not paginate */
	bool skips_embedded;
};

static void pack_number_or_nil(struct pack *p, const char *key, uint64_t number)
{
	pack_key(p, key);
	if (number)
		pack_u64(p, number);
	else
		pack_nil(p);
}

static void pack_reference(const struct resource_key *key, struct pack *p)
{
	if (!key->kind[0]) {
		pack_nil(p);
		return;
	}
	pack_map(p);
	pack_kv_str(p, "kind", key->kind);
	pack_kv_str(p, "name", key->name);
	pack_end(p);
}

static void pack_metadata(struct api *api, const char *kind, const char *name, struct pack *p)
{
	struct store_resource row;

	(void)store_resource(api->store, kind, name, &row);
	pack_kv_str(p, "kind", kind);
	pack_kv_str(p, "name", name);
	pack_kv_str(p, "project", row.project);
	pack_number_or_nil(p, "uid", row.uid);
	pack_number_or_nil(p, "revision", row.revision);
	pack_key(p, "owner");
	pack_reference(&row.owner, p);
}

static void pack_users(struct api *api, const char *kind, const char *name, struct pack *p)
{
	struct resource_key users[USERS_SHOWN_MAX];
	size_t n = store_resource_users(api->store, kind, name, users, ARRAY_LEN(users));

	pack_array(p);
	for (size_t i = 0; i < n; i++)
		if (scope_shows(api, api->caller, users[i].kind, users[i].name))
			pack_reference(&users[i], p);
	pack_end(p);
}

void resource_pack_status(struct api *api, const struct kind_ops *ops, const char *name, struct pack *p)
{
	struct buf stored = {0};

	if (ops->status) {
		ops->status(api, name, p);
	} else if (store_resource_part(api->store, ops->kind->name, name, RESOURCE_STATUS, &stored)) {
		pack_raw(p, stored.data, stored.len);
	} else {
		pack_map(p);
		pack_end(p);
	}
	buf_free(&stored);
}

static void pack_object(struct api *api, const struct kind_ops *ops, const char *name, const void *spec, struct pack *p)
{
	pack_key(p, "used_by");
	pack_users(api, ops->kind->name, name, p);
	pack_key(p, "spec");
	pack_map(p);
	shape_pack(ops->kind, spec, false, p);
	pack_end(p);
	pack_key(p, "status");
	resource_pack_status(api, ops, name, p);
	readiness_pack(api, ops, name, p);
}

static void pack_yaml(struct api *api, const struct kind_ops *ops, const char *name, const void *spec, struct pack *p)
{
	struct buf text = {0};

	(void)name;
	kind_write(ops->kind, spec, &text);
	if (ops->amend_yaml)
		ops->amend_yaml(api, spec, &text);
	buf_append(&text, "", 1);
	pack_kv_str(p, "text", (const char *)text.data);
	buf_free(&text);
}

static const struct format as_objects = {"resources", pack_object, .limit = PAGE_OBJECTS_DEFAULT};
static const struct format as_yaml = {"documents", pack_yaml, .skips_embedded = true};

/* Documents of the default project name no project. */
static void name_project(struct api *api, const struct kind *k, const char *name, void *spec)
{
	char *project = kind_spec_project(k, spec);

	if (project && (!store_project_of(api->store, k->name, name, project) || strcmp(project, PROJECT_DEFAULT) == 0))
		project[0] = '\0';
}

static bool pack_one(struct api *api, const struct kind_ops *ops, const char *name, const struct format *format,
		     struct pack *p)
{
	void *spec = xcalloc(1, ops->kind->size);
	bool exists = kind_load(api, ops, name, spec);

	if (exists) {
		if (ops->redact)
			ops->redact(api, spec);
		name_project(api, ops->kind, name, spec);
		pack_map(p);
		pack_metadata(api, ops->kind->name, name, p);
		format->pack(api, ops, name, spec, p);
		pack_end(p);
	}
	free(spec);
	return exists;
}

/* An object with users is not cached, because they are filtered by caller. */
static bool pack_listed(struct api *api, const struct kind_ops *ops, const char *name, const struct format *format,
			struct pack *p)
{
	struct resource_key key = resource_key(ops->kind->name, name), user;
	size_t start = p->out->len;
	struct buf live = {0};
	bool exists = true;

	if (format == &as_objects && ops->live)
		ops->live(api, name, &live);
	if (live.len == 0 || !list_cache_get(api, &key, &live, p)) {
		exists = pack_one(api, ops, name, format, p);
		if (exists && live.len > 0 && store_resource_users(api->store, key.kind, name, &user, 1) == 0)
			list_cache_put(api, &key, &live, p->out->data + start, p->out->len - start);
	}
	buf_free(&live);
	return exists;
}

static int pack_named(struct api *api, const struct msgpack_object *params, const struct format *format, struct pack *p,
		      struct err *e)
{
	const struct kind_ops *ops = kind_ops_of(params, e);
	char name[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	if (!ops || scope_check(api, api->caller, VERB_READ, ops->kind->name, name, e) < 0)
		return e->code;
	if (pack_one(api, ops, name, format, p))
		return 0;
	return err_set(e, PROTO_E_NOT_FOUND, "%s '%s' not found (kedge %s ls)", ops->kind->name, name, ops->kind->name);
}

static bool is_listed(struct api *api, const struct kind_ops *ops, const char *name, const struct format *format)
{
	if (format->skips_embedded && ops->is_embedded && ops->is_embedded(api, name))
		return false;
	return scope_shows(api, api->caller, ops->kind->name, name);
}

/* Much cheaper than loading the object. */
static bool has_label(struct api *api, const char *kind, const char *name, const char *label)
{
	struct buf stored = {0};
	struct unpack u = {0};
	bool has = store_spec(api->store, kind, name, &stored) && label_selects(label, kind_open(&u, &stored));

	unpack_free(&u);
	buf_free(&stored);
	return has;
}

static void begin_page(const struct format *format, struct listing *l)
{
	pack_map(&l->p);
	pack_key(&l->p, format->key);
	pack_array(&l->p);
}

static int end_page(struct listing *l, const char *next)
{
	pack_end(&l->p);
	pack_kv_str(&l->p, "next", next);
	pack_end(&l->p);
	return 0;
}

static int fill_page(struct api *api, const struct kind_ops *ops, const struct format *format, uint64_t limit,
		     const char *label, struct listing *l, struct err *e)
{
	char names[32][NAME_BYTES_MAX];

	for (size_t i = 0, n = 0;; i++) {
		if (i == n) {
			n = store_resource_names(api->store, ops->kind->name, l->after, names, ARRAY_LEN(names));
			i = 0;
		}
		if (n == 0)
			break;
		/* A full page ends right after its last object, so `next` is never a hidden name. */
		if (limit && (l->next >= limit || l->p.out->len >= PAGE_BYTES))
			return end_page(l, l->after);
		if (is_listed(api, ops, names[i], format) &&
		    (!label[0] || has_label(api, ops->kind->name, names[i], label)))
			l->next += pack_listed(api, ops, names[i], format, &l->p);
		memcpy(l->after, names[i], sizeof l->after);
		if (l->p.out->len >= FRAME_BYTES_MAX)
			return err_set(e, PROTO_E_TOO_MANY, "the result is too large: specify a name or a limit");
		if (clock_boottime() >= l->until)
			return METHOD_GOES_ON;
	}
	return end_page(l, NULL);
}

static int list(struct api *api, const struct msgpack_object *params, const struct format *format, struct listing *l,
		struct err *e)
{
	const struct msgpack_object *after = unpack_key(params, "after");
	const struct kind_ops *ops = kind_ops_of(params, e);
	uint64_t limit = format->limit;
	char label[2 * NAME_BYTES_MAX] = "";

	if (!ops || scope_check_in(api->caller, VERB_READ, ops->kind->name, NULL, e) < 0)
		return e->code;
	if (unpack_u64(unpack_key(params, "limit"), &limit) && limit == 0)
		return err_set(e, PROTO_E_INVALID, "limit must be at least 1");
	if (unpack_key(params, "label") && !unpack_str(unpack_key(params, "label"), label, sizeof label))
		return err_set(e, PROTO_E_INVALID, "label must be NAME or NAME=VALUE");
	if (l->p.out->len == 0) {
		if (after && !unpack_str(after, l->after, sizeof l->after))
			return err_set(e, PROTO_E_INVALID, "after must be the value of 'next' from the previous page");
		begin_page(format, l);
	}
	return fill_page(api, ops, format, limit, label, l, e);
}

int resource_get(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	return pack_named(api, params, &as_objects, out, e);
}

int resource_list(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e)
{
	return list(api, params, &as_objects, l, e);
}

int resource_get_yaml(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e)
{
	const struct msgpack_object *name = unpack_key(params, "name");
	char empty[1];

	if (!unpack_is_str(name) || unpack_str(name, empty, sizeof empty))
		return list(api, params, &as_yaml, l, e);
	begin_page(&as_yaml, l);
	return pack_named(api, params, &as_yaml, &l->p, e) < 0 ? e->code : end_page(l, NULL);
}
