/* SPDX-License-Identifier: Apache-2.0
 * A variable is an item NAME=VALUE of `env`, or a line env=NAME=VALUE in the `settings` of a service. */
#include "proto/resource/variables.h"

#include <string.h>

#define HIDDEN      "=(hidden)"
#define LINE_PREFIX "env="

enum place { OUTSIDE, IN_CONTAINER, IN_ENV, IN_SETTINGS };

/* Replace @text. The hidden form can be longer, and is cut to @size. */
static void hide_text(char *text, size_t size, enum place place)
{
	const size_t prefix = place == IN_SETTINGS ? strlen(LINE_PREFIX) : 0;
	struct buf hidden = {0};

	for (const char *line = text, *end; *line; line = end + (*end != '\0')) {
		end = strchrnul(line, place == IN_SETTINGS ? '\n' : '\0');
		if (strncmp(line, LINE_PREFIX, prefix) == 0)
			buf_printf(&hidden, "%.*s" HIDDEN, (int)(prefix + strcspn(line + prefix, "=\n")), line);
		else
			buf_append(&hidden, line, (size_t)(end - line));
		buf_append(&hidden, end, *end != '\0');
	}
	buf_append(&hidden, "", 1);
	text_fit(text, size, (const char *)hidden.data);
	buf_free(&hidden);
}

void variables_hide(struct vm_container *c)
{
	for (uint32_t i = 0; i < c->n_env; i++)
		hide_text(c->env[i].text, sizeof c->env[i].text, IN_ENV);
	for (uint32_t i = 0; i < c->n_services; i++)
		hide_text(c->services[i].settings, sizeof c->services[i].settings, IN_SETTINGS);
}

static enum place place_below(enum place place, const struct msgpack_object *key, const struct msgpack_object *value)
{
	char name[sizeof "container"] = "";

	(void)unpack_str(key, name, sizeof name);
	if (place == OUTSIDE)
		return strcmp(name, "container") == 0 && unpack_is_map(value) ? IN_CONTAINER : OUTSIDE;
	return strcmp(name, "env") == 0 ? IN_ENV : strcmp(name, "settings") == 0 ? IN_SETTINGS : place;
}

static void pack_hidden(const struct msgpack_object *o, enum place place, struct pack *p)
{
	const struct msgpack_object *key, *value;

	if (unpack_is_map(o)) {
		pack_map(p);
		for (size_t i = 0; unpack_pair(o, i, &key, &value); i++) {
			char name[256] = "";

			(void)unpack_str(key, name, sizeof name);
			pack_key(p, name);
			pack_hidden(value, place_below(place, key, value), p);
		}
		pack_end(p);
	} else if (unpack_is_array(o)) {
		pack_array(p);
		for (size_t i = 0; (value = unpack_at(o, i)); i++)
			pack_hidden(value, place, p);
		pack_end(p);
	} else if (place >= IN_ENV && unpack_is_str(o)) {
		char text[sizeof(struct container_service){0}.settings] = "";

		(void)unpack_str(o, text, sizeof text);
		hide_text(text, sizeof text, place);
		pack_str(p, text);
	} else {
		pack_copy(p, o);
	}
}

void variables_pack_hidden(const struct msgpack_object *value, struct pack *p)
{
	pack_hidden(value, OUTSIDE, p);
}

int variables_check(const struct vm_container *c, const struct msgpack_object *group, struct mistake *m)
{
	const char *field = nullptr;

	for (uint32_t i = 0; i < c->n_env; i++)
		field = strcmp(strchrnul(c->env[i].text, '='), HIDDEN) == 0 ? "env" : field;
	for (uint32_t i = 0; i < c->n_services; i++)
		field = strstr(c->services[i].settings, HIDDEN) ? "services" : field;
	if (!field)
		return 0;
	return mistake_set(m, unpack_key(group, field),
			   "container.%s: a viewer read this document without its values: read it again as an operator",
			   field);
}
