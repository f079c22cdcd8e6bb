/* SPDX-License-Identifier: Apache-2.0
 * Turns a mistake into an error that has the path of its field. */
#include "proto/resource/kind.h"

#include "base/mask.h"
#include "proto/resource/internal.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* Append ".KEY" or ".INDEX" for each step from @o to @at, which is a value or a key. False: it is not below @o. */
static bool find_path(const struct msgpack_object *o, const struct msgpack_object *at, struct buf *path)
{
	size_t length = path->len;

	for (size_t i = 0; o != at && i < unpack_count(o); i++) {
		const struct msgpack_object *key = NULL, *value = unpack_at(o, i);
		char name[ERR_FIELD_BYTES];

		if (!unpack_pair(o, i, &key, &value))
			buf_printf(path, ".%zu", i);
		else if (unpack_str(key, name, sizeof name))
			buf_printf(path, ".%.*s", (int)strcspn(name, KEY_JOINTS), name);
		else
			continue;
		if (key == at || find_path(value, at, path))
			return true;
		path->len = length;
	}
	return o == at;
}

int mistake_in(struct mistake *m, const struct msgpack_object *group, const char *path, const char *fmt, ...)
{
	const struct msgpack_object *value = unpack_key(group, path);
	char text[sizeof m->text];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	return mistake_field(m, mistake_set(m, value ? value : group, "%s", text), value ? "" : path);
}

int mistake_field(struct mistake *m, int code, const char *field)
{
	text_fit(m->keys.field, sizeof m->keys.field, field);
	return code;
}

int mistake_reference(struct mistake *m, int code, const char *field)
{
	text_fit(m->keys.detail, sizeof m->keys.detail, DETAIL_REFERENCE);
	return mistake_field(m, code, field);
}

int mistake_from(struct mistake *m, const struct err *e, const char *field)
{
	int rc = mistake_set(m, NULL, "%s", e->text);
	struct err inner = *e;

	(void)err_within(&inner, rc, "%s", field);
	m->keys = inner.keys;
	return e->code == PROTO_E_NOT_FOUND ? mistake_reference(m, rc, inner.keys.field) : rc;
}

struct err_keys mistake_keys(const struct mistake *m, const struct msgpack_object *root)
{
	struct err_keys keys = m->keys;
	struct buf path = {0};
	bool is_found = !m->at || find_path(root, m->at, &path);

	if (m->keys.field[0])
		buf_printf(&path, ".%s", m->keys.field);
	memset(keys.field, 0, sizeof keys.field);
	if (is_found && path.len > 0 && path.len <= sizeof keys.field)
		memcpy(keys.field, path.data + 1, path.len - 1);
	mask_text(keys.field, "");
	buf_free(&path);
	return keys;
}

int mistake_report(const struct mistake *m, const struct msgpack_object *root, int code, struct err *e)
{
	(void)err_set(e, code, "%s", m->text);
	if (e)
		e->keys = mistake_keys(m, root);
	return code;
}

/* @o is a name, or a list of them. */
static const struct msgpack_object *find_name(const struct msgpack_object *o, const char *name)
{
	char text[NAME_BYTES_MAX];

	for (size_t i = 0; unpack_str(unpack_at(o, i), text, sizeof text); i++)
		if (strcmp(text, name) == 0)
			return unpack_at(o, i);
	return unpack_str(o, text, sizeof text) && strcmp(text, name) == 0 ? o : NULL;
}

const struct msgpack_object *kind_find_reference(const struct kind *k, const struct msgpack_object *o, const char *kind,
						 const char *name)
{
	const struct msgpack_object *found = NULL;

	for (size_t i = 0; !found && unpack_at(o, i); i++)
		found = kind_find_reference(k, unpack_at(o, i), kind, name);
	for (const struct field *f = k->fields; !found && f < k->fields + k->n; f++) {
		const struct msgpack_object *value = unpack_key(o, f->name);

		if (f->of)
			found = kind_find_reference(f->of, value, kind, name);
		else if (f->refers_to && strcmp(f->refers_to, kind) == 0)
			found = find_name(value, name);
	}
	return found;
}
