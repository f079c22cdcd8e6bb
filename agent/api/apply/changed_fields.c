/* SPDX-License-Identifier: Apache-2.0
 * Takes the changed fields from the result of an apply. */
#include "agent/api/apply/changed_fields.h"

#include "agent/api/requests/authorize.h"
#include "base/shorten.h"

#include <stdio.h>
#include <string.h>

#define PATH_BYTES 256

/* The length of @path up to its first field that is no group. What follows may be a value, such as a variable. */
static size_t name_length(const struct kind *k, const char *path)
{
	size_t n = strcspn(path, ".");
	char name[NAME_BYTES_MAX];
	const struct field *f;

	(void)snprintf(name, sizeof name, "%.*s", (int)n, path);
	f = k ? kind_field(k, name) : NULL;
	return f && f->type == FIELD_GROUP && path[n] ? n + 1 + name_length(f->of, path + n + 1) : n;
}

static bool is_listed(const char *list, const char *name)
{
	for (size_t n; *list; list += n + (list[n] == ',')) {
		n = strcspn(list, ",");
		if (n == strlen(name) && memcmp(list, name, n) == 0)
			return true;
	}
	return false;
}

void changed_fields_add(const struct msgpack_object *change, char *list, size_t size)
{
	const struct msgpack_object *field;
	char kind[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(change, "kind"), kind, sizeof kind);
	for (size_t i = 0; (field = unpack_at(unpack_key(change, "fields"), i)); i++) {
		size_t used = strlen(list);
		char path[PATH_BYTES];

		if (!unpack_str(unpack_key(field, "field"), path, sizeof path))
			continue;
		path[name_length(kind_named(kind), path)] = '\0';
		if (is_listed(list, path))
			continue;
		if (used > 0 && used + 1 < size)
			list[used++] = ',';
		(void)snprintf(list + used, size - used, "%s", path);
	}
}

/* Free text, URLs, paths and maps may contain a credential, and so may the key of a list's item unless it is a name. */
static bool is_public(const struct kind *k, const char *path)
{
	static const unsigned types = 1U << FIELD_U32 | 1U << FIELD_SIZE | 1U << FIELD_BOOL | 1U << FIELD_ENUM |
				      1U << FIELD_DURATION | 1U << FIELD_NAME | 1U << FIELD_NAMES;
	const char *rest = strchr(path, '.');
	char name[NAME_BYTES_MAX];
	const struct field *f;

	(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(path, "."), path);
	f = kind_field(k, name);
	if (!f || f->is_secret)
		return false;
	if (!rest)
		return (types & 1U << f->type) != 0;
	if (f->type == FIELD_LIST && f->of->fields[0].type == FIELD_NAME)
		rest = strchr(rest + 1, '.');
	else if (f->type != FIELD_GROUP)
		return false;
	return rest && is_public(f->of, rest + 1);
}

/* Appends "; FIELD: OLD -> NEW" if all of it fits. */
static void add_value(const struct kind *k, const struct msgpack_object *field, char *text, size_t size)
{
	char path[PATH_BYTES], from[ANSWER_BYTES_MAX], to[ANSWER_BYTES_MAX];
	const char *old = unpack_str(unpack_key(field, "from"), from, sizeof from) ? from : "none";
	const char *now = unpack_str(unpack_key(field, "to"), to, sizeof to) ? to : "none";
	size_t used = strlen(text);

	if (used >= size || !unpack_str(unpack_key(field, "field"), path, sizeof path) || !is_public(k, path))
		return;
	if (old[0] == '{' || now[0] == '{') /* a complete item, with a name such as "a.size" */
		return;
	if (snprintf(text + used, size - used, "; %s: %s -> %s", path, old, now) >= (int)(size - used))
		text[used] = '\0';
}

/* Viewers read events. After a move, they are those of another project. @text has the names of the fields. */
static void add_values(const struct msgpack_object *change, char *text, size_t size)
{
	const struct msgpack_object *fields = unpack_key(change, "fields");
	char kind[NAME_BYTES_MAX];
	const struct kind *k = unpack_str(unpack_key(change, "kind"), kind, sizeof kind) ? kind_named(kind) : NULL;

	if (!k || authorize_weakest_role(VERB_READ, kind) != NET_ROLE_VIEWER || is_listed(text, "project"))
		return;
	for (size_t i = 0; i < unpack_count(fields); i++)
		add_value(k, unpack_at(fields, i), text, size);
}

static void add_event(const struct msgpack_object *object, const char *title, const char *text, struct change *c,
		      size_t bytes_max)
{
	struct command_resource_event event = {0};
	size_t used = (size_t)snprintf(event.text, sizeof event.text, "%s: ", title);

	if (!text[0] || c->bodies.len > bytes_max)
		return;
	text_shorten(event.text + used, sizeof event.text - used, text);
	(void)unpack_str(unpack_key(object, "kind"), event.key.kind, sizeof event.key.kind);
	(void)unpack_str(unpack_key(object, "name"), event.key.name, sizeof event.key.name);
	change_add(c, &command_resource_event_type, &event);
}

/* Nobody reads the result of a source or a rollout, so warnings become events too. */
void changed_fields_record(struct change *c, size_t bytes_max)
{
	const struct msgpack_object *item;
	char text[ANSWER_BYTES_MAX];
	struct unpack u = {0};

	if (c->n_bodies == 0 || unpack_open(&u, c->result.data, c->result.len) < 0)
		return;
	for (size_t i = 0; (item = unpack_at(unpack_key(u.root, "changes"), i)); i++) {
		text[0] = '\0';
		changed_fields_add(item, text, sizeof text);
		add_values(item, text, EVENT_BYTES_MAX - strlen("changed fields: "));
		add_event(item, "changed fields", text, c, bytes_max);
	}
	for (size_t i = 0; (item = unpack_at(unpack_key(u.root, "effects"), i)); i++)
		if (unpack_str(unpack_key(item, "effect"), text, sizeof text) && strcmp(text, "warning") == 0 &&
		    unpack_str(unpack_key(item, "text"), text, sizeof text))
			add_event(item, "warning", text, c, bytes_max);
	unpack_free(&u);
}
