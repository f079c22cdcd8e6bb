/* SPDX-License-Identifier: Apache-2.0
 * Fills the omitted fields of a document. */
#include "features/policy/policy.h"
#include "features/policy/kinds/policy.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct filling {
	struct buf packed;
	bool replaces_builtin; /* a field with its built-in default counts as omitted */
	bool is_used;
};

static void fill_map(const struct kind *k, const struct msgpack_object *map, const char *path, struct filling *value,
		     struct pack *p);

/* A disk that names an existing volume has that volume's settings. */
static void fill_list(const struct kind *k, const struct msgpack_object *list, const char *path, struct filling *value,
		      struct pack *p)
{
	const struct msgpack_object *item;

	pack_array(p);
	for (size_t i = 0; (item = unpack_at(list, i)); i++)
		if (unpack_is_map(item) && !unpack_key(item, "volume"))
			fill_map(k, item, path, value, p);
		else
			pack_copy(p, item);
	pack_end(p);
}

/* Pack the pair for @name, whose value so far is @old. @f is NULL for the entry of a map. */
static void fill_pair(const struct field *f, const char *name, const struct msgpack_object *old, const char *rest,
		      struct filling *value, struct pack *p)
{
	bool is_omitted = !old || unpack_is_nil(old), is_list = f && f->type == FIELD_LIST;

	if (is_list && !old)
		return;
	pack_key(p, name);
	if (is_list && unpack_is_array(old))
		fill_list(f->of, old, rest, value, p);
	else if (f && rest[0] && !is_list && (is_omitted || unpack_is_map(old)))
		fill_map(f->of, old, rest, value, p);
	else if (!rest[0] && is_omitted)
		pack_raw(p, value->packed.data, value->packed.len);
	else
		pack_copy(p, old);
}

static bool is_builtin(const struct kind *k, const char *name, const struct msgpack_object *value)
{
	struct buf builtin = {0}, given = {0};
	void *spec = xcalloc(1, k->size);
	bool is_same;

	kind_defaults(k, spec);
	field_pack(kind_field(k, name), spec, &(struct pack){.out = &builtin});
	unpack_copy(value, &given);
	is_same = builtin.len == given.len && memcmp(builtin.data, given.data, given.len) == 0;
	buf_free(&builtin);
	buf_free(&given);
	free(spec);
	return is_same;
}

/* Without @k, it is a map such as the labels, and all of @path is the key. */
static void fill_map(const struct kind *k, const struct msgpack_object *map, const char *path, struct filling *value,
		     struct pack *p)
{
	size_t n = k ? strcspn(path, ".") : strlen(path);
	const struct msgpack_object *key, *other, *old;
	char name[CONDITION_TEXT_BYTES];

	(void)snprintf(name, sizeof name, "%.*s", (int)n, path);
	old = unpack_key(map, name);
	pack_map(p);
	for (size_t i = 0; unpack_pair(map, i, &key, &other); i++)
		if (other != old) {
			pack_copy(p, key);
			pack_copy(p, other);
		}
	if (value->replaces_builtin && k && old && !path[n] && is_builtin(k, name, old))
		old = NULL;
	value->is_used |= !old && !path[n];
	fill_pair(k ? kind_field(k, name) : NULL, name, old, path + n + (path[n] != '\0'), value, p);
	pack_end(p);
}

static bool is_due(const struct condition *c, const struct kind *k, const void *old)
{
	struct buf failed = {0};
	bool has_it;

	if (!condition_spec_path(c) || condition_check(c, k, NULL, &(struct mistake){0}) < 0)
		return false;
	if (old)
		condition_test(c, k, old, NULL, NULL, &failed);
	has_it = failed.len == 0;
	buf_free(&failed);
	return has_it;
}

/* A field that an existing object keeps, because the flat document lacks its key, must not be replaced in part. */
static bool is_kept(const struct msgpack_object *doc, const char *path)
{
	char name[CONDITION_TEXT_BYTES];

	(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(path, "."), path);
	return !unpack_key(doc, name);
}

static bool fill(const struct condition *c, const struct kind *k, const void *old, bool replaces_builtin,
		 struct buf *doc)
{
	struct filling value = {.replaces_builtin = replaces_builtin};
	struct buf filled = {0};
	struct unpack u = {0};

	if (is_due(c, k, old) && unpack_open(&u, doc->data, doc->len) == 0 &&
	    !(old && is_kept(u.root, condition_spec_path(c)))) {
		condition_pack_value(c, k, &(struct pack){.out = &value.packed});
		fill_map(k, u.root, condition_spec_path(c), &value, &(struct pack){.out = &filled});
		buf_free(doc);
		*doc = filled;
	}
	unpack_free(&u);
	buf_free(&value.packed);
	return value.is_used;
}

void policy_fill_defaults(const struct policy_spec *p, const struct kind *k, const void *old, struct buf *doc)
{
	for (size_t i = 0; i < p->n_conditions; i++)
		(void)fill(&p->conditions[i], k, old, false, doc);
}

static bool is_changeable(const char *path)
{
	static const char *const fixed[] = {"hardware",    "devices",         "firmware",    "secure-boot", "tpm",
					    "find-loader", "bios-uuid",       "bios-serial", "com1",        "login",
					    "encrypted",   "disks.encrypted", "smbios",      "disks.serial"};

	for (size_t i = 0; path && i < ARRAY_LEN(fixed); i++)
		if (strncmp(path, fixed[i], strlen(fixed[i])) == 0)
			return false;
	return true;
}

void policy_fill_changeable(const struct policy_spec *p, const struct kind *k, struct buf *doc)
{
	for (size_t i = 0; i < p->n_conditions; i++)
		if (is_changeable(condition_spec_path(&p->conditions[i])))
			(void)fill(&p->conditions[i], k, NULL, false, doc);
}

enum policy_fix policy_fix(const struct condition *c, const struct policy_object *o, struct buf *doc)
{
	if (!is_due(c, o->kind, NULL) || is_due(c, o->kind, o->spec))
		return FIX_NEEDLESS;
	if (!is_changeable(condition_spec_path(c)))
		return FIX_IMPOSSIBLE;
	return fill(c, o->kind, NULL, true, doc) ? FIX_FILLED : FIX_NEEDLESS;
}
