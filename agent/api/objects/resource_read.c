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
	const struct result *object, *page;
	uint64_t limit; /* default; 0: everything or an error, for clients that do not paginate */
	bool skips_embedded;
};

struct object {
	struct api *api;
	const struct kind_ops *ops;
	const char *kind, *name;
	const void *spec;
	struct store_resource stored;
};

#define S struct resource_key
static const struct result_key resource_key_keys[] = {
	{"kind", RESULT_STRING, FROM(kind)},
	{"name", RESULT_STRING, FROM(name)},
	{0},
};
#undef S
const struct result resource_key_result = {"Reference", resource_key_keys};

#define S struct object
static const struct result_key metadata_keys[] = {
	{"kind", RESULT_STRING, FROM(kind)},
	{"name", RESULT_STRING, FROM(name)},
	{"project", RESULT_STRING, FROM(stored.project)},
	{"uid", RESULT_INTEGER | OR_NULL, FROM(stored.uid), .help = "distinguishes objects that had the same name"},
	{"revision", RESULT_INTEGER | OR_NULL, FROM(stored.revision), .help = "of the spec"},
	{"owner", RESULT_OBJECT, FROM(stored.owner), KNOWN(stored.owner.kind), .of = &resource_key_result,
	 .help = "the object that manages it"},
	{0},
};
#undef S
static const struct result metadata_result = {"Metadata", metadata_keys};

static void put_users(const void *row, struct result_out *out)
{
	const struct object *o = row;
	struct resource_key users[USERS_SHOWN_MAX];
	size_t n = store_resource_users(o->api->store, o->kind, o->name, users, ARRAY_LEN(users));

	for (size_t i = 0; i < n; i++)
		if (scope_shows(o->api, o->api->caller, users[i].kind, users[i].name))
			result_put_row(out, &users[i]);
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

static void put_spec(const void *row, struct result_out *out)
{
	const struct object *o = row;
	struct pack *p = result_put_value(out);

	pack_map(p);
	shape_pack(o->ops->kind, o->spec, false, p);
	pack_end(p);
}

static void put_status(const void *row, struct result_out *out)
{
	const struct object *o = row;

	resource_pack_status(o->api, o->ops, o->name, result_put_value(out));
}

static void put_health(const void *row, struct result_out *out)
{
	const struct object *o = row;
	const struct readiness r = readiness_of(o->api, o->ops, o->name);

	result_put_row(out, &r);
}

static const struct result_key resource_keys[] = {
	{"", RESULT_KEYS, .of = &metadata_result},
	{"used_by", RESULT_OBJECT | AS_LIST, .put = put_users, .of = &resource_key_result,
	 .help = "the first 64 objects that refer to it"},
	{"spec", RESULT_OBJECT, .put = put_spec, .help = "a document that can be applied again"},
	{"status", RESULT_OBJECT, .put = put_status},
	{"health", RESULT_OBJECT, .put = put_health, .of = &readiness_result},
	{0},
};
const struct result resource_result = {"Resource", resource_keys};

static void put_yaml(const void *row, struct result_out *out)
{
	const struct object *o = row;
	struct buf text = {0};

	kind_write(o->ops->kind, o->spec, &text);
	if (o->ops->amend_yaml)
		o->ops->amend_yaml(o->api, o->spec, &text);
	buf_append(&text, "", 1);
	result_put_text(out, (const char *)text.data);
	buf_free(&text);
}

static const struct result_key document_keys[] = {
	{"", RESULT_KEYS, .of = &metadata_result},
	{"text", RESULT_STRING, .put = put_yaml, .help = "YAML that would create the object again"},
	{0},
};
static const struct result document_result = {"Document", document_keys};

struct page {
	const char *next;
};

#define S struct page
static const struct result_key resource_list_keys[] = {
	{"resources", RESULT_OBJECT | AS_STREAM, .of = &resource_result, .help = "500 per page by default"},
	{"next", RESULT_STRING | OR_NULL, FROM(next), .help = "the parameter `after` for the next page"},
	{0},
};
#undef S
const struct result resource_list_result = {"ResourceList", resource_list_keys};

#define S struct page
static const struct result_key document_list_keys[] = {
	{"documents", RESULT_OBJECT | AS_STREAM, .of = &document_result},
	{"next", RESULT_STRING | OR_NULL, FROM(next), .help = "the parameter `after` for the next page"},
	{0},
};
#undef S
const struct result document_list_result = {"DocumentList", document_list_keys};

static const struct format as_objects = {&resource_result, &resource_list_result, .limit = PAGE_OBJECTS_DEFAULT};
static const struct format as_yaml = {&document_result, &document_list_result, .skips_embedded = true};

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
	struct object o = {.api = api, .ops = ops, .kind = ops->kind->name, .name = name, .spec = spec};
	bool exists = kind_load(api, ops, name, spec);

	if (exists) {
		if (ops->redact)
			ops->redact(api, spec);
		name_project(api, ops->kind, name, spec);
		(void)store_resource(api->store, o.kind, name, &o.stored);
		result_pack(p, format->object, &o);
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
	CHECK(!result_pack_until(&l->p, format->page, nullptr, &l->position));
}

static int end_page(const struct format *format, struct listing *l, const char *next)
{
	CHECK(result_pack_until(&l->p, format->page, &(struct page){next}, &l->position));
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
			return end_page(format, l, l->after);
		if (is_listed(api, ops, names[i], format) &&
		    (!label[0] || has_label(api, ops->kind->name, names[i], label)))
			l->next += pack_listed(api, ops, names[i], format, &l->p);
		memcpy(l->after, names[i], sizeof l->after);
		if (l->p.out->len >= FRAME_BYTES_MAX)
			return err_set(e, PROTO_E_TOO_MANY, "the result is too large: specify a name or a limit");
		if (clock_boottime() >= l->until)
			return METHOD_GOES_ON;
	}
	return end_page(format, l, NULL);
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
	return pack_named(api, params, &as_yaml, &l->p, e) < 0 ? e->code : end_page(&as_yaml, l, NULL);
}
