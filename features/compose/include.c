/* SPDX-License-Identifier: Apache-2.0
 * Reads the files that a Compose file includes. Each has its own directory and its own .env. */
#include "features/compose/internal.h"

#include <string.h>

/* @path, seen from the stack's directory. A path is compared as a text, so it loses its needless "..". */
static const char *from(struct compose *c, const char *directory, const char *path)
{
	struct buf out = {0};
	const char *result;

	if (path[0] == '/' || path[0] == '~')
		return source_normalize(c, path);
	path = source_normalize(c, compose_format(c, "%s/%s", directory, path));
	buf_printf(&out, "%.*s", (int)strcspn(path, "/"), path);
	for (size_t n; (path = strchr(path, '/')); path += n) {
		const char *last = memrchr(out.data, '/', out.len);

		n = 1 + strcspn(path + 1, "/");
		if (n == strlen("/..") && strncmp(path, "/..", n) == 0 && last &&
		    !((const char *)out.data + out.len - last == (ptrdiff_t)n && strncmp(last, "/..", n) == 0))
			out.len = (size_t)(last - (const char *)out.data);
		else
			buf_append(&out, path, n);
	}
	result = compose_format(c, "%.*s", (int)out.len, (const char *)out.data);
	buf_free(&out);
	return result;
}

static void rebase_key(struct compose *c, json_t *object, const char *key, const char *directory)
{
	if (json_is_string(value_at(object, key)))
		text_put(object, key, from(c, directory, text_at(object, key)));
}

static void rebase_service(struct compose *c, json_t *service, const char *directory)
{
	json_t *volumes = value_at(service, "volumes"), *files = value_at(service, "env_file"), *entry;

	for (size_t i = 0; (entry = json_array_get(volumes, i)); i++) {
		const char *text = value_text(entry), *colon = strchr(text, ':');

		if (text[0] == '.' && colon)
			(void)json_array_set_new(
				volumes, i,
				json_string(compose_format(
					c, "%s%s",
					from(c, directory, compose_format(c, "%.*s", (int)(colon - text), text)),
					colon)));
		else if (strcmp(text_at(entry, "type"), "bind") == 0)
			rebase_key(c, entry, "source", directory);
	}
	for (size_t i = 0; (entry = json_array_get(files, i)); i++)
		if (json_is_string(entry))
			(void)json_array_set_new(files, i, json_string(from(c, directory, value_text(entry))));
		else
			rebase_key(c, entry, "path", directory);
}

void compose_rebase(struct compose *c, json_t *document, const char *directory)
{
	const char *name;
	json_t *value;

	(void)json_object_del(document, "name");
	MEMBERS_FOREACH (value_at(document, "services"), name, value)
		rebase_service(c, value, directory);
	MEMBERS_FOREACH (value_at(document, "configs"), name, value)
		rebase_key(c, value, "file", directory);
	MEMBERS_FOREACH (value_at(document, "secrets"), name, value)
		rebase_key(c, value, "file", directory);
}

static json_t *as_list(struct compose *c, json_t *value)
{
	return json_is_array(value) ? value : compose_keep(c, value ? json_pack("[O]", value) : json_array());
}

static const char *read_included(struct compose *c, const char *path)
{
	const char *text = source_read(c, path, COMPOSE_FILE_BYTES_MAX);

	if (!text)
		compose_fail(c, "include: cannot read %s; it must be a UTF-8 text, relative to the Compose file", path);
	return text ? text : "";
}

/* The variables of the including project take precedence. */
static json_t *read_variables(struct compose *c, json_t *entry, const char *directory, const char *project)
{
	json_t *own = compose_keep(c, json_object()), *files = as_list(c, value_at(entry, "env_file"));
	const char *usual = from(c, project, ".env");

	if (json_array_size(files) == 0 && source_type_of(c, usual) == SOURCE_FILE)
		compose_read_variables(c, usual, read_included(c, usual), own);
	for (size_t i = 0; i < json_array_size(files); i++) {
		const char *path = from(c, directory, value_text(json_array_get(files, i)));

		compose_read_variables(c, path, read_included(c, path), own);
	}
	(void)json_object_update(own, c->included_variables);
	return own;
}

static void include_one(struct compose *c, json_t *entry, const char *directory, unsigned depth)
{
	json_t *paths = as_list(c, json_is_object(entry) ? value_at(entry, "path") : entry),
	       *outer = c->included_variables;
	const char *first = value_text(json_array_get(paths, 0));
	const char *project = from(c, directory,
				   value_at(entry, "project_directory") ? text_at(entry, "project_directory")
									: compose_format(c, "%s/..", first));

	if (!first[0] || depth >= COMPOSE_DEPTH_MAX)
		compose_fail(c, "include: each entry needs a path, and no file may include itself");
	c->included_variables = read_variables(c, entry, directory, project);
	for (size_t i = 0; i < json_array_size(paths) && !c->error.code; i++) {
		const char *path = from(c, directory, value_text(json_array_get(paths, i)));

		compose_add_from(c, path, read_included(c, path), project, depth + 1);
	}
	c->included_variables = outer;
}

void compose_include(struct compose *c, json_t *document, const char *directory, unsigned depth)
{
	json_t *entries = as_list(c, value_at(document, "include"));

	for (size_t i = 0; i < json_array_size(entries) && !c->error.code; i++)
		include_one(c, json_array_get(entries, i), directory, depth);
	(void)json_object_del(document, "include");
}
