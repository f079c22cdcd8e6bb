/* SPDX-License-Identifier: Apache-2.0
 * Converts what a service runs: its image, its command and its environment. */
#include "features/compose/internal.h"

#include "proto/resource/container.h"

#include <string.h>

static void convert_image(const struct service *s)
{
	const char *image = text_at(s->keys, "image"), *platform = text_at(s->keys, "platform");
	size_t first = strcspn(image, "/"), n = strcspn(image, "@");
	bool has_registry =
		image[first] && (strcspn(image, ".:") < first || strncmp(image, "localhost/", first + 1) == 0);

	if (!image[0] && value_at(s->keys, "build"))
		service_refuse(s, "build", "Kedge builds no images: push the image to a registry, and set `image`");
	else if (!image[0])
		service_refuse(s, "image", "it is missing");
	else if (value_at(s->keys, "build"))
		service_note(s, "build", "the image is pulled instead");
	if (platform[0] && !strstr(platform, "amd64") && !strstr(platform, "x86_64") && strcmp(platform, "linux") != 0)
		service_refuse(s, "platform", "only linux/amd64 is supported");
	text_put(s->container, "image",
		 compose_format(s->c, CONTAINER_SCHEME "%s%.*s",
				has_registry   ? ""
				: image[first] ? "docker.io/"
					       : "docker.io/library/",
				(int)n, image));
	if (image[n])
		text_put(s->container, "digest", image + n + 1);
}

/* ---- the command ---- */

/* Returns the end of the word, or NULL if a quote is not closed. As in Compose, a backslash in double quotes always
 * escapes. */
static const char *read_word(const char *at, struct buf *ret)
{
	char quote = 0;

	for (; *at && (quote || !strchr(" \t\r\n;&|<>", *at)); at++) {
		if (*at == '\\' && quote != '\'' && at[1])
			buf_append(ret, ++at, 1);
		else if (*at == quote)
			quote = 0;
		else if (!quote && (*at == '"' || *at == '\''))
			quote = *at;
		else
			buf_append(ret, at, 1);
	}
	return quote ? NULL : at;
}

static json_t *words_of(const struct service *s, const char *key)
{
	json_t *value = value_at(s->keys, key), *words = compose_keep(s->c, json_array());
	const char *at = value_text(value);

	for (size_t i = 0; i < json_array_size(value); i++)
		list_add(words, value_text(json_array_get(value, i)));
	while (at && *(at += strspn(at, " \t\r\n"))) {
		struct buf word = {0};

		if (strchr(";&|<>", *at)) {
			service_note(s, key, "Compose ignores everything from an unquoted '%c'; use sh -c", *at);
			break;
		}
		at = read_word(at, &word);
		buf_append(&word, "", 1);
		list_add(words, (const char *)word.data);
		buf_free(&word);
	}
	if (!at)
		service_refuse(s, key, "a closing quote is missing");
	return words;
}

void service_fit_argument(const struct service *s, const char *key, json_t *words, size_t i, size_t size)
{
	const char *word = value_text(json_array_get(words, i)), *placeholder;

	if (strlen(word) < size)
		return;
	if (strlen(word) > FIELD_LINES_BYTES_MAX)
		service_refuse(s, key, "an argument exceeds %u KiB; mount it as a file", FIELD_LINES_BYTES_MAX >> 10);
	placeholder = compose_format(s->c, CONTAINER_PLACEHOLDER "%s-%zu)", key, i + 1);
	service_add_secret(s, placeholder, word);
	(void)json_array_set_new(words, i, json_string(placeholder));
}

static void convert_command(const struct service *s)
{
	json_t *words = words_of(s, "entrypoint"), *command = words_of(s, "command");
	bool is_replaced = json_array_size(words) > 0;

	if (value_at(s->keys, "entrypoint"))
		text_put(s->container, "entrypoint", value_text(json_array_get(words, 0)));
	(void)json_array_remove(words, 0);
	if (json_array_size(words) > 0)
		text_put(s->container, "entrypoint-words", compose_format(s->c, "%zu", json_array_size(words)));
	(void)json_array_extend(words, command);
	for (size_t i = 0; i < json_array_size(words); i++)
		service_fit_argument(s, "command", words, i, sizeof((struct container_word *)0)->text);
	if (json_array_size(words) > 0)
		(void)json_object_set(s->container, "command", words);
	else if (!is_replaced && (value_at(s->keys, "command") || value_at(s->keys, "entrypoint")))
		service_note(s, "command", "it is empty, so the image's entry point and command run");
}

/* ---- the environment ---- */

static void read_env_file(const struct service *s, json_t *entry, json_t *ret)
{
	const char *path = source_normalize(s->c, json_is_string(entry) ? value_text(entry) : text_at(entry, "path"));
	const char *text = source_read(s->c, path, COMPOSE_FILE_BYTES_MAX);

	if (value_at(entry, "format"))
		service_refuse(s, "env_file", "`format` is not supported; put the values in single quotes");
	else if (text)
		compose_read_variables(s->c, path, text, ret);
	else if (strcmp(text_at(entry, "required"), "false") != 0)
		service_refuse(s, "env_file", "cannot read %s; it must be a UTF-8 text, relative to the Compose file",
			       path);
}

static void add_variable(const struct service *s, const char *name, const char *value)
{
	const char *entry = compose_format(s->c, "%s=%s", name, value);

	if (name[0] == '/' || strchr(name, '='))
		service_refuse(s, "environment", "invalid name '%s'", name);
	if (strlen(value) > FIELD_LINES_BYTES_MAX)
		service_refuse(s, "environment", "%s exceeds %u KiB; mount it as a file", name,
			       FIELD_LINES_BYTES_MAX >> 10);
	if (!password_is(name, value) && !password_within(s->c, value) &&
	    strlen(entry) < sizeof((struct container_word *)0)->text &&
	    (s->host || json_array_size(value_at(s->container, "env")) < ARRAY_LEN(((struct vm_container *)0)->env))) {
		list_add(list_at(s->container, "env"), entry);
		return;
	}
	if (!value[0]) { /* a secret cannot be empty */
		service_refuse(s, "environment", "too many variables are empty; remove some");
		return;
	}
	service_add_secret(s, name, value);
}

/* Makes a secret of each argument that has a password, or follows an option such as --requirepass. A short password
 * is only looked for in the command of its own service. */
static void hide_passwords_in_command(const struct service *s, json_t *variables)
{
	json_t *command = value_at(s->container, "command"), *value;
	const char *name, *option = "";

	for (size_t i = 0; i < json_array_size(command); i++) {
		const char *word = compose_format(s->c, "%s", value_text(json_array_get(command, i)));
		const char *assigned = word[0] == '-' ? strchr(word, '=') : NULL;
		bool is_secret = password_within(s->c, word) || password_is(word[0] == '-' ? "" : option, word) ||
				 (assigned && password_is(compose_format(s->c, "%.*s", (int)(assigned - word), word),
							  assigned + 1));

		MEMBERS_FOREACH (variables, name, value)
			is_secret |= compose_spend(s->c, 1) && strstr(word, value_text(value)) &&
				     password_is(name, value_text(value));
		if (is_secret &&
		    strncmp(word, CONTAINER_PLACEHOLDER "command-", strlen(CONTAINER_PLACEHOLDER "command-")) != 0)
			service_fit_argument(s, "command", command, i, 0);
		option = word[0] == '-' && !assigned ? word : "";
	}
}

/* The empty ones come first, because variables beyond the limit of `env` become secrets. */
static void convert_environment(const struct service *s)
{
	json_t *all = compose_keep(s->c, json_object()), *files = value_at(s->keys, "env_file"), *value;
	const char *name;

	for (size_t i = 0; i < json_array_size(files); i++)
		read_env_file(s, json_array_get(files, i), all);
	MEMBERS_FOREACH (value_at(s->keys, "environment"), name, value) {
		if (json_is_null(value))
			value = json_object_get(s->c->variables, name);
		if (value && !json_is_string(value))
			service_refuse(s, "environment", "the value of %s must be a text", name);
		if (json_object_set(all, name, value) < 0)
			(void)json_object_del(all, name);
	}
	password_remember_all(s->c, all);
	hide_passwords_in_command(s, all);
	for (int is_empty = 1; is_empty >= 0; is_empty--)
		MEMBERS_FOREACH (all, name, value)
			if ((json_string_length(value) == 0) == is_empty)
				add_variable(s, name, value_text(value));
}

void service_convert_program(const struct service *s)
{
	convert_image(s);
	convert_command(s);
	convert_environment(s);
	if (text_at(s->keys, "user")[0])
		text_put(s->container, "user", text_at(s->keys, "user"));
	if (text_at(s->keys, "working_dir")[0])
		text_put(s->container, "workdir", text_at(s->keys, "working_dir"));
}
