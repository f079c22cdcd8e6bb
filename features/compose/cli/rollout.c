/* SPDX-License-Identifier: Apache-2.0
 * Wraps the documents of a stack in a rollout. Mounted files become documents of kind file, and each password becomes a
 * secret of the hub, also where it is only a part of a value or a file. The settings of an existing rollout stay. */
#include "features/compose/cli/rollout.h"

#include "base/codec.h"
#include "base/derive.h"
#include "features/azure/azure.h"
#include "features/compose/internal.h"
#include "features/fleet/files/rollout.h"
#include "features/fleet/kinds/fleet.h"
#include "proto/resource/write.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ROLLOUT_FILE "rollout.yaml"
#define ANY_ADDRESS  "192.0.2.1"

struct wrapping {
	struct compose *c;
	const char *name;
	json_t *files, *secrets; /* documents */
	size_t bytes;
};

static const char *member(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

const char *stack_rollout_address(const struct args *args)
{
	bool is_placeholder = args->address && strncmp(args->address, "${values.", strlen("${values.")) == 0;

	return is_placeholder && option_value(args, "--rollout") ? ANY_ADDRESS : args->address;
}

/* ---- passwords ---- */

/* Returns the length of the placeholder at @text that a site can fill, with the dollar signs that may escape it, or 0.
 */
static size_t placeholder_length(const char *text)
{
	static const char *const prefixes[] = {"{values.", "{site.secrets."};
	const size_t dollars = fleet_count_dollars(text);
	const char *name = text + dollars;

	if (dollars > 0 && strncmp(name, "{site.name}", strlen("{site.name}")) == 0)
		return dollars + strlen("{site.name}");
	for (size_t i = 0; dollars > 0 && i < ARRAY_LEN(prefixes); i++) {
		size_t n = strlen(prefixes[i]);

		if (strncmp(name, prefixes[i], n) != 0)
			continue;
		n += strspn(name + n, LETTERS DIGITS "._-");
		return name[n] == '}' ? dollars + n + 1 : 0;
	}
	return 0;
}

/* Returns the first such placeholder in @text, or the end. */
static const char *find_placeholder(const char *text)
{
	while (*(text = strchrnul(text, '$')) && placeholder_length(text) == 0)
		text += strspn(text, "$");
	return text;
}

/* Makes @value a secret of the hub, and returns its placeholder. */
static const char *hide(struct wrapping *w, const char *use, const char *value)
{
	char name[NAME_BYTES_MAX];
	json_t *doc;

	(void)name_derive(name, sizeof name, "%s.%s", w->name, use);
	for (size_t i = 0; (doc = json_array_get(w->secrets, i)) && strcmp(member(doc, "name"), name) != 0; i++)
		continue;
	if (doc && strcmp(member(doc, "value"), value) != 0)
		return hide(w, compose_format(w->c, "%s-again", use), value);
	if (!doc)
		(void)json_array_append_new(w->secrets,
					    json_pack("{ss ss ss}", "kind", "secret", "name", name, "value", value));
	return compose_format(w->c, "${values.%s}", name);
}

/* A site fills placeholders only once, so each part between them becomes a secret of its own. */
static const char *hide_all_but_placeholders(struct wrapping *w, const char *use, const char *text)
{
	const char *result = "";

	for (unsigned part = 1; *text;) {
		const char *at = find_placeholder(text), *end = *at ? strchr(at, '}') + 1 : at;

		if (at > text)
			result = compose_format(w->c, "%s%s", result,
						hide(w, part == 1 ? use : compose_format(w->c, "%s.%u", use, part),
						     compose_format(w->c, "%.*s", (int)(at - text), text)));
		part += at > text;
		result = compose_format(w->c, "%s%.*s", result, (int)(end - at), at);
		text = end;
	}
	return result;
}

/* Returns the longest of the stack's passwords with which @text begins, or NULL. */
static const char *password_at(const struct compose *c, const char *text)
{
	const char *password, *longest = nullptr;
	json_t *unused;

	MEMBERS_FOREACH (c->passwords, password, unused)
		if (strncmp(text, password, strlen(password)) == 0 && !*find_placeholder(password) &&
		    (!longest || strlen(password) > strlen(longest)))
			longest = password;
	return longest;
}

/* Appends the @placeholder of a password. The dollar signs before it are doubled, so that they do not escape it. */
static void add_placeholder(const char *placeholder, struct buf *ret)
{
	size_t dollars = 0;

	while (dollars < ret->len && ret->data[ret->len - 1 - dollars] == '$')
		dollars++;
	while (dollars-- > 0)
		buf_append(ret, "$", 1);
	buf_printf(ret, "%s", placeholder);
}

/* Appends the text of a mounted file, with a placeholder for each of the stack's passwords, or for a private key. What
 * only resembles a placeholder is escaped, and with @is_literal so is every placeholder. Returns whether a site has to
 * expand the result. */
static bool hide_passwords(struct wrapping *w, const char *file, const char *text, bool is_literal, struct buf *ret)
{
	bool expands = false;

	if (strstr(text, "PRIVATE KEY-----") && strlen(text) <= FIELD_LINES_BYTES_MAX) {
		const char *name = compose_name(w->c, NAME_BYTES_MAX, file);

		buf_printf(ret, "%s", is_literal ? hide(w, name, text) : hide_all_but_placeholders(w, name, text));
		return true;
	}
	for (size_t n; *text; text += n) {
		const size_t dollars = fleet_count_dollars(text), kept = is_literal ? 0 : placeholder_length(text);
		const char *password = kept ? nullptr : password_at(w->c, text);

		n = password ? strlen(password) : kept ? kept : dollars ? dollars : 1;
		expands |= password || dollars > 0;
		if (password)
			add_placeholder(hide(w,
					     compose_name(w->c, NAME_BYTES_MAX,
							  value_text(json_object_get(w->c->passwords, password))),
					     password),
					ret);
		else
			buf_append(ret, text, n);
		if (!password && !kept)
			buf_append(ret, text, dollars);
	}
	return expands;
}

/* Whether the top-level x-kedge.literal lists @path, or a directory above it. */
static bool is_literal(struct compose *c, const char *path)
{
	json_t *entry;

	for (size_t i = 0; (entry = json_array_get(value_at(c->model, "x-kedge.literal"), i)); i++)
		if (path_is_below(source_normalize(c, path), source_normalize(c, value_text(entry))))
			return true;
	return false;
}

static bool has_password(const struct compose *c, const struct buf *content)
{
	for (size_t i = 0; i < content->len; i++)
		if (password_at(c, (const char *)content->data + i))
			return true;
	return false;
}

/* ---- files ---- */

static int too_large(struct err *e)
{
	return err_set(e, PROTO_E_TOO_MANY, "a rollout holds %u KiB with its files: put the large ones into an image",
		       FLEET_DOCUMENTS_BYTES_MAX >> 10);
}

static int add_content(struct wrapping *w, const char *path, json_t *doc, struct err *e)
{
	struct buf content = {0}, encoded = {0};
	bool expands = false;
	json_t *text;
	int rc = 0;

	if (file_read(path, FLEET_DOCUMENTS_BYTES_MAX, &content, e) < 0)
		return e->code;
	w->bytes += content.len;
	buf_append(&content, "", 1);
	text = strlen((char *)content.data) == content.len - 1 ? json_string((char *)content.data) : NULL;
	if (text)
		expands =
			hide_passwords(w, member(doc, "name"), (char *)content.data, is_literal(w->c, path), &encoded);
	else if (has_password(w->c, &content))
		rc = err_set(
			e, PROTO_E_INVALID,
			"%.200s has a password, but is not UTF-8 text, so the rollout would show it: remove it there",
			path);
	else
		base64_append(content.data, content.len - 1, &encoded);
	buf_append(&encoded, "", 1);
	if (expands)
		(void)json_object_set_new(doc, "expand", json_true());
	text_put(doc, text ? "text" : "base64", (char *)encoded.data);
	json_decref(text);
	buf_free(&content);
	buf_free(&encoded);
	return rc;
}

static int add_path(struct wrapping *w, const char *path, const char *name, bool follows, struct err *e);

static int add_children(struct wrapping *w, const char *path, const char *name, struct err *e)
{
	struct dirent **entries;
	int n = scandir(path, &entries, NULL, alphasort), rc = 0;

	if (n < 0)
		return err_set(e, PROTO_E_INVALID, "read %.200s: %s", path, strerror(errno));
	for (int i = 0; i < n; i++) {
		struct buf child = {0}, child_name = {0};

		buf_printf(&child, "%s/%s%c", path, entries[i]->d_name, '\0');
		buf_printf(&child_name, "%s/%s%c", name, entries[i]->d_name, '\0');
		if (rc == 0 && strcmp(entries[i]->d_name, ".") != 0 && strcmp(entries[i]->d_name, "..") != 0)
			rc = add_path(w, (char *)child.data, (char *)child_name.data, false, e);
		buf_free(&child);
		buf_free(&child_name);
		free(entries[i]);
	}
	free(entries);
	return rc;
}

static int add_path(struct wrapping *w, const char *path, const char *name, bool follows, struct err *e)
{
	char mode[8], target[PATH_MAX] = "";
	struct stat st;
	json_t *doc;

	if ((follows ? stat(path, &st) : lstat(path, &st)) < 0)
		return err_set(e, PROTO_E_INVALID, "read %.200s: %s", path, strerror(errno));
	w->bytes += strlen(name);
	if (w->bytes + (S_ISREG(st.st_mode) ? (size_t)st.st_size : 0) >= FLEET_DOCUMENTS_BYTES_MAX)
		return too_large(e);
	(void)snprintf(mode, sizeof mode, "%04o", st.st_mode & 07777);
	doc = json_pack("{ss ss ss}", "kind", "file", "name", name, "mode", mode);
	if (json_array_append_new(w->files, doc) < 0)
		return err_set(e, PROTO_E_INVALID, "a name in a mounted directory is not UTF-8: rename the file");
	if (st.st_uid || st.st_gid)
		(void)json_object_update_new(
			doc, json_pack("{sI sI}", "uid", (json_int_t)st.st_uid, "gid", (json_int_t)st.st_gid));
	if (S_ISREG(st.st_mode))
		return add_content(w, path, doc, e);
	if (S_ISDIR(st.st_mode)) {
		(void)json_object_set_new(doc, "directory", json_true());
		return add_children(w, path, name, e);
	}
	if (readlink(path, target, sizeof target - 1) < 0 || json_object_set_new(doc, "link", json_string(target)) < 0)
		return err_set(e, PROTO_E_INVALID, "%.200s is not a file, a directory or a link: remove it", path);
	return 0;
}

/* ---- documents ---- */

static int wrap_container(struct wrapping *w, json_t *doc, struct err *e)
{
	json_t *container = json_object_get(doc, "container"), *files = json_object_get(container, "files");
	int rc = 0;

	if (json_object_get(container, "build"))
		return err_set(e, PROTO_E_INVALID,
			       "%s is built here, but sites pull images: push it to a registry, and use `image`",
			       member(doc, "name"));
	for (size_t i = 0; rc == 0 && i < json_array_size(files); i++) {
		json_t *file = json_array_get(files, i), *name;

		if (!member(file, "source")[0])
			continue;
		name = json_sprintf("%s/%zu%s", member(doc, "name"), i + 1, strrchr(member(file, "path"), '/'));
		rc = add_path(w, member(file, "source"), json_string_value(name), true, e);
		(void)json_object_set_new(file, "source", name);
	}
	return rc;
}

/* The first document is the stack's network, which would occupy a subnet at every site. */
static void drop_unused_network(json_t *documents)
{
	for (size_t i = 0; i < json_array_size(documents); i++)
		if (json_array_size(json_object_get(json_array_get(documents, i), "networks")) > 0)
			return;
	if (strcmp(member(json_array_get(documents, 0), "kind"), "network") == 0)
		(void)json_array_remove(documents, 0);
}

static int wrap(struct wrapping *w, struct compose *c, const char *address, struct err *e)
{
	int rc = 0;

	drop_unused_network(c->documents);
	for (size_t i = 0; rc == 0 && i < json_array_size(c->documents); i++) {
		json_t *doc = json_array_get(c->documents, i);
		const char *value = member(doc, "value");

		if (value[0])
			text_put(doc, "value", hide_all_but_placeholders(w, member(doc, "name"), value));
		if (address != c->address && strcmp(member(doc, "address"), ANY_ADDRESS) == 0)
			(void)json_object_set_new(doc, "address", json_string(address));
		rc = wrap_container(w, doc, e);
	}
	return rc;
}

/* Copy the fields of a rollout's YAML, except those that the stack decides. */
static void copy_settings(const struct buf *old, struct buf *ret)
{
	static const char *const replaced[] = {"documents:", "secrets:", "revert:"};
	bool skips = false;

	for (size_t at = 0, n; at < old->len; at += n) {
		const char *line = (const char *)old->data + at, *end = memchr(line, '\n', old->len - at);

		n = end ? (size_t)(end - line) + 1 : old->len - at;
		skips &= strchr(" -\n", line[0]) != NULL;
		for (size_t i = 0; i < ARRAY_LEN(replaced); i++)
			skips |= n >= strlen(replaced[i]) && memcmp(line, replaced[i], strlen(replaced[i])) == 0;
		if (!skips)
			buf_printf(ret, "%.*s\n", (int)n - (end != NULL), line);
	}
}

static int write_rollout(const struct wrapping *w, json_t *documents, const struct buf *old, struct buf *ret,
			 struct err *e)
{
	struct buf inner = {0};
	bool fits;

	if (old->len > 0)
		copy_settings(old, ret);
	else
		buf_printf(ret, "kind: " FLEET_ROLLOUT_KIND "\nname: %s\nrestart: true\nprune: true\n", w->name);
	for (size_t i = 0; i < json_array_size(w->secrets); i++)
		buf_printf(ret, "%s  - %s\n", i ? "" : "secrets:\n", member(json_array_get(w->secrets, i), "name"));
	(void)json_array_extend(documents, w->files);
	azure_write_yaml(documents, &inner);
	buf_printf(ret, "documents: |\n");
	for (size_t i = 0; i < inner.len; i++)
		buf_printf(ret, i == 0 || inner.data[i - 1] == '\n' ? "  %c" : "%c", inner.data[i]);
	fits = inner.len < FLEET_DOCUMENTS_BYTES_MAX;
	buf_free(&inner);
	return fits ? 0 : too_large(e);
}

/* ---- delivering ---- */

static int write_file(const char *directory, const char *name, const struct buf *text, mode_t mode, struct err *e)
{
	char path[PATH_MAX];

	(void)snprintf(path, sizeof path, "%s/%s", directory, name);
	return file_make_folder(directory, 0755, e) < 0 ? e->code : file_replace(path, text->data, text->len, mode, e);
}

/* A .gitignore that exists is the user's. */
int stack_write_files(const char *directory, const char *name, const struct buf *text, json_t *secrets, struct err *e)
{
	struct buf hidden = {0}, ignored = {0};
	char path[PATH_MAX];
	int rc = write_file(directory, name, text, 0644, e);

	azure_write_yaml(secrets, &hidden);
	buf_printf(&ignored, "/" SECRETS_FILE "\n");
	(void)snprintf(path, sizeof path, "%s/.gitignore", directory);
	if (rc == 0 && hidden.len > 0 && access(path, F_OK) < 0)
		rc = write_file(directory, ".gitignore", &ignored, 0644, e);
	if (rc == 0 && hidden.len > 0)
		rc = write_file(directory, SECRETS_FILE, &hidden, 0600, e);
	buf_free(&hidden);
	buf_free(&ignored);
	return rc;
}

int stack_read_rollout(struct compose *c, const struct args *args, struct buf *ret, struct err *e)
{
	const char *name = option_value(args, "--rollout");
	const char *path = args->output ? compose_format(c, "%s/" ROLLOUT_FILE, args->output) : name;
	int rc = 0;

	if (!name_is_valid(name))
		return err_set(e, PROTO_E_INVALID, "--rollout: invalid name '%.64s'", name);
	if (args->output && access(path, F_OK) == 0)
		rc = file_read(path, YAML_BYTES_MAX, ret, e);
	else if (!args->output && !args->dry_run)
		rc = edit_fetch((struct args[]){*args}, FLEET_ROLLOUT_KIND, name, ret, e);
	if (rc == 0 && ret->len > 0)
		compose_use_documents(c, path, compose_format(c, "%.*s", (int)ret->len, (const char *)ret->data));
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

static int deliver(const struct args *args, const struct buf *rollout, json_t *secrets, struct err *e)
{
	bool has_secrets = json_array_size(secrets) > 0;
	struct args applying = *args;
	struct buf text = {0};
	int rc;

	if (args->dry_run)
		return fwrite(rollout->data, 1, rollout->len, stdout) == rollout->len
			       ? 0
			       : err_set(e, -EIO, "write the standard output");
	if (!args->output) {
		azure_write_yaml(secrets, &text);
		buf_printf(&text, "%s", has_secrets ? "---\n" : "");
		buf_append(&text, rollout->data, rollout->len);
		applying.address = NULL;
		rc = edit_apply(&applying, "<rollout>", &text, e);
		buf_free(&text);
		return rc;
	}
	if (stack_write_files(args->output, ROLLOUT_FILE, rollout, secrets, e) < 0)
		return e->code;
	if (args->json)
		(void)printf("{\"has_secrets\": %s}\n", has_secrets ? "true" : "false");
	else
		(void)printf("wrote %s/" ROLLOUT_FILE "%s\n", args->output,
			     has_secrets ? "; apply " SECRETS_FILE " first, and keep it out of git" : "");
	return 0;
}

int stack_to_rollout(struct compose *c, const struct args *args, const struct buf *old, struct err *e)
{
	struct wrapping w = {c, option_value(args, "--rollout"), json_array(), json_array(), 0};
	struct buf rollout = {0};
	int rc = wrap(&w, c, args->address, e);

	if (rc == 0 && option_value(args, "--data"))
		rc = err_set(e, PROTO_E_INVALID, "--data does not work with --rollout: each site has its own data");
	for (void *at = json_object_iter(c->notes); rc == 0 && at; at = json_object_iter_next(c->notes, at))
		print_warning("%s", json_object_iter_key(at));
	if (rc == 0)
		rc = write_rollout(&w, c->documents, old, &rollout, e);
	if (rc == 0)
		rc = deliver(args, &rollout, w.secrets, e);
	json_decref(w.files);
	json_decref(w.secrets);
	buf_free(&rollout);
	return rc;
}
