/* SPDX-License-Identifier: Apache-2.0
 * Builds the model of a stack: interpolates its files, merges them, and applies `extends` and the profiles. */
#include "features/compose/internal.h"

#include <string.h>

#define VALUE_BYTES 64 /* the work for one value */

/* A copy, so that the uses of an anchor can change independently. */
static json_t *interpolate(struct compose *c, const char *where, json_t *value, unsigned depth)
{
	json_t *copy, *member;
	const char *key;

	if (depth > COMPOSE_DEPTH_MAX)
		compose_fail(c, "%s: nested too deeply", where);
	if (!compose_spend(c, VALUE_BYTES) || json_is_null(value))
		return json_null();
	if (json_is_string(value))
		return compose_keep(c, json_string_nocheck(compose_interpolate(c, where, value_text(value),
									       c->included_variables)));
	copy = compose_keep(c, json_is_array(value) ? json_array() : json_object());
	for (size_t i = 0; i < json_array_size(value) && !c->error.code; i++)
		(void)json_array_append(copy, interpolate(c, where, json_array_get(value, i), depth + 1));
	MEMBERS_FOREACH (value, key, member)
		if (!c->error.code)
			(void)json_object_set(copy, key,
					      interpolate(c,
							  compose_format(c, "%s%s%s", where, depth ? "." : ": ", key),
							  member, depth + 1));
	return copy;
}

/* [NAME=VALUE, NAME] becomes {NAME: VALUE, NAME: null}. */
static void make_mapping(struct compose *c, json_t *service, const char *key)
{
	json_t *list = json_object_get(service, key), *mapping;

	if (!json_is_array(list))
		return;
	mapping = json_object();
	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *entry = value_text(json_array_get(list, i));
		size_t n = strcspn(entry, "=");

		if (n == 0)
			compose_fail(c, "%s: entry %zu must be a text such as NAME or NAME=VALUE", key, i + 1);
		(void)json_object_setn_new(mapping, entry, n, entry[n] ? json_string(entry + n + 1) : json_null());
	}
	(void)json_object_set_new(service, key, mapping);
}

/* {NAME: ADDRESS} and {NAME: [ADDRESS]} become [NAME=ADDRESS]. */
static void list_hosts(struct compose *c, json_t *service)
{
	json_t *hosts = value_at(service, "extra_hosts"), *list, *value;
	const char *name;

	if (!json_is_object(hosts))
		return;
	list = json_array();
	MEMBERS_FOREACH (hosts, name, value) {
		if (json_is_string(value))
			list_add(list, compose_format(c, "%s=%s", name, value_text(value)));
		for (size_t i = 0; i < json_array_size(value); i++)
			list_add(list, compose_format(c, "%s=%s", name, value_text(json_array_get(value, i))));
	}
	(void)json_object_set_new(service, "extra_hosts", list);
}

/* Give each key one form, so that files can be merged. */
static void normalize(struct compose *c, const char *name, json_t *service)
{
	static const char *const mappings[] = {"environment", "depends_on", "networks", "sysctls"};
	static const char *const texts_or_lists[] = {"env_file", "tmpfs", "dns"};
	static const char *const lists[] = {"env_file", "ports",   "expose",   "volumes", "secrets",
					    "configs",  "devices", "profiles", "links",   "extra_hosts",
					    "tmpfs",    "dns",     "group_add"};

	for (size_t i = 0; i < ARRAY_LEN(mappings); i++) {
		make_mapping(c, service, mappings[i]);
		if (json_is_string(value_at(service, mappings[i])))
			compose_fail(c, "service '%s': %s: expected a list or a mapping", name, mappings[i]);
	}
	list_hosts(c, service);
	password_remember_all(c, value_at(service, "environment"));
	for (size_t i = 0; i < ARRAY_LEN(texts_or_lists); i++)
		if (json_is_string(value_at(service, texts_or_lists[i])))
			(void)json_object_set_new(service, texts_or_lists[i],
						  json_pack("[O]", value_at(service, texts_or_lists[i])));
	for (size_t i = 0; i < ARRAY_LEN(lists); i++)
		if (value_at(service, lists[i]) && !json_is_array(value_at(service, lists[i])))
			compose_fail(c, "service '%s': %s: expected a list", name, lists[i]);
}

/* Lists are joined. Their users take the last entry for each target. */
static void merge(struct compose *c, json_t *base, json_t *over)
{
	const char *key;
	json_t *value;

	MEMBERS_FOREACH (over, key, value) {
		json_t *old = json_object_get(base, key);

		if (!compose_spend(c, VALUE_BYTES * (1 + json_array_size(value))))
			return;
		if (key[0] == REPLACE_MARK) {
			(void)json_object_del(base, key + 1);
		} else if (json_is_object(value)) {
			if (!json_is_object(old))
				(void)json_object_set_new(base, key, old = json_object());
			merge(c, old, value);
		} else if (json_is_array(value) && json_is_array(old) && !is_one_of(key, " command entrypoint test ")) {
			(void)json_array_extend(old, value);
		} else if (!json_is_null(value) || !json_is_object(old)) {
			(void)json_object_set_new(base, key, json_copy(value));
		}
	}
}

static json_t *extend(struct compose *c, json_t *services, const char *name, unsigned depth)
{
	json_t *service = json_object_get(services, name), *extends = value_at(service, "extends"), *result;
	const char *base = json_is_string(extends) ? value_text(extends) : text_at(extends, "service");

	if (!extends || c->error.code)
		return service;
	if (value_at(extends, "file"))
		compose_fail(c,
			     "service '%s': extends: another file is not supported; import the output of `docker "
			     "compose config`",
			     name);
	else if (!json_object_get(services, base) || depth > COMPOSE_DEPTH_MAX)
		compose_fail(c, "service '%s': extends: '%s' is not a service, or extends itself", name, base);
	result = compose_keep(c, json_object());
	merge(c, result, extend(c, services, base, depth + 1));
	merge(c, result, service);
	(void)json_object_del(result, "extends");
	return result;
}

/* The first file decides the name, which is a variable for all files. */
static void define_name(struct compose *c, const char *file, json_t *document)
{
	const char *name = c->name ? c->name : text_at(c->variables, "COMPOSE_PROJECT_NAME");

	if (name[0]) {
		c->name = name;
	} else if (value_at(document, "name")) {
		c->name = compose_interpolate(c, file, text_at(document, "name"), NULL);
	} else if (c->directory) {
		c->name = strrchr(c->directory, '/') + 1;
		c->is_named_by_directory = true;
	}
	if (c->name)
		compose_define(c, "COMPOSE_PROJECT_NAME", c->name);
}

static void add_document(struct compose *c, const char *file, json_t *document, const char *directory, unsigned depth)
{
	json_t *services, *service, *extended = compose_keep(c, json_object());
	const char *name;

	if (!json_is_object(document) && !json_is_null(document))
		compose_fail(c, "%s: expected a mapping with the key `services`", file);
	if (depth == 0)
		define_name(c, file, document);
	document = interpolate(c, file, document, 0);
	services = value_at(document, "services");
	MEMBERS_FOREACH (services, name, service)
		normalize(c, name, service);
	compose_include(c, document, directory, depth);
	if (depth > 0)
		compose_rebase(c, document, directory);
	MEMBERS_FOREACH (services, name, service)
		(void)json_object_set(extended, name, extend(c, services, name, 0));
	(void)json_object_set(document, "services", extended);
	merge(c, c->model, document);
}

void compose_add_from(struct compose *c, const char *file, const char *text, const char *directory, unsigned depth)
{
	json_t *documents = compose_parse(c, file, text);

	if (!c->model)
		c->model = compose_keep(c, json_object());
	for (size_t i = 0; i < json_array_size(documents); i++)
		add_document(c, file, json_array_get(documents, i), directory, depth);
}

void compose_add(struct compose *c, const char *file, const char *text)
{
	compose_add_from(c, file, text, ".", 0);
}

static bool is_enabled(struct compose *c, const json_t *profiles)
{
	const char *wanted =
		compose_format(c, ",%s,", c->profiles ? c->profiles : text_at(c->variables, "COMPOSE_PROFILES"));

	for (size_t i = 0; i < json_array_size(profiles); i++)
		if (strstr(wanted, compose_format(c, ",%s,", value_text(json_array_get(profiles, i)))))
			return true;
	return json_array_size(profiles) == 0 || strstr(wanted, ",*,");
}

json_t *compose_services(struct compose *c)
{
	json_t *enabled = compose_keep(c, json_object()), *service;
	const char *name;

	MEMBERS_FOREACH (value_at(c->model, "services"), name, service) {
		if (is_enabled(c, value_at(service, "profiles")))
			(void)json_object_set(enabled, name, service);
		else
			compose_note(c, compose_format(c, "service '%s': none of its profiles is enabled (--profile)",
						       name));
	}
	return enabled;
}
