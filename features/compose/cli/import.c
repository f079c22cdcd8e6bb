/* SPDX-License-Identifier: Apache-2.0
 * `kedge import` of a Compose file. */
#include "cli/feature.h"
#include "features/azure/azure.h"
#include "features/compose/cli/rollout.h"
#include "features/compose/cli/stack.h"
#include "features/compose/cli/update.h"
#include "features/compose/internal.h"
#include "proto/call.h"
#include "proto/resource/write.h"

#include <arpa/inet.h>
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define DOCUMENTS_FILE "vms.yaml"

typedef void (*take_file)(struct compose *c, const char *file, const char *text);

/* ---- reading ---- */

static int load(struct compose *c, const char *path, take_file take, struct err *e)
{
	struct buf text = {0};
	int rc = file_read(path, COMPOSE_FILE_BYTES_MAX, &text, e);
	json_t *checked =
		rc == 0 && !memchr(text.data, '\0', text.len) ? json_stringn((char *)text.data, text.len) : NULL;

	if (checked)
		take(c, path, json_string_value(checked));
	else if (rc == 0)
		rc = err_set(e, -EINVAL, "%s: save the file as UTF-8", path);
	json_decref(checked);
	buf_free(&text);
	return rc;
}

/* The first of @names that is a file in @directory. A directory .env belongs to Python. */
static bool find(const char *directory, const char *const *names, char ret[PATH_MAX])
{
	struct stat st;

	for (; *names; names++)
		if (snprintf(ret, PATH_MAX, "%s/%s", directory, *names) < PATH_MAX && stat(ret, &st) == 0 &&
		    !S_ISDIR(st.st_mode))
			return true;
	return false;
}

static int load_variables(struct compose *c, const char *given, struct err *e)
{
	char path[PATH_MAX];

	for (char **entry = environ; *entry; entry++) {
		char *name = xstrdup(*entry), *equals = strchr(name, '=');

		if (equals) {
			*equals = '\0';
			compose_define(c, name, equals + 1);
		}
		free(name);
	}
	if (!given && !find(c->directory, (const char *const[]){".env", NULL}, path))
		return 0;
	return load(c, given ? given : path, compose_define_all, e);
}

/* Relative paths start from @directory, if that is set. */
static int load_list(struct compose *c, const char *list, const char *separator, const char *directory, struct err *e)
{
	char *copy = xstrdup(list), *rest = copy;
	int rc = 0;

	while (rc == 0 && rest) {
		const char *path = strsep(&rest, separator);

		rc = load(c, directory && path[0] != '/' ? compose_format(c, "%s/%s", directory, path) : path,
			  compose_add, e);
	}
	free(copy);
	return rc;
}

/* The directory of the first file becomes that of the stack. */
static int load_named(struct compose *c, const char *list, struct err *e)
{
	const char *own = text_at(c->variables, "COMPOSE_PATH_SEPARATOR"), *separator = own[0] ? own : ":";
	const char *start = c->directory;
	char first[PATH_MAX], directory[PATH_MAX];

	(void)snprintf(first, sizeof first, "%s/%.*s", list[0] == '/' ? "" : start, (int)strcspn(list, separator),
		       list);
	if (realpath(dirname(first), directory))
		c->directory = compose_format(c, "%s", directory);
	return load_list(c, list, separator, start, e) < 0 ? err_wrap(e, e->code, "COMPOSE_FILE") : 0;
}

/* As in Compose, the override file is read only if no file is named. */
static int load_directory(struct compose *c, const char *directory, struct err *e)
{
	static const char *const files[] = {"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml",
					    NULL};
	static const char *const overrides[] = {"compose.override.yml", "compose.override.yaml",
						"docker-compose.override.yml", "docker-compose.override.yaml", NULL};
	char path[PATH_MAX];
	int rc;

	if (text_at(c->variables, "COMPOSE_FILE")[0])
		return load_named(c, text_at(c->variables, "COMPOSE_FILE"), e);
	if (!find(directory, files, path))
		return err_set(e, -ENOENT, "%s has no compose.yaml or docker-compose.yml: name a file", directory);
	rc = load(c, path, compose_add, e);
	return rc == 0 && find(directory, overrides, path) ? load(c, path, compose_add, e) : rc;
}

static int check_options(const struct args *args, struct err *e)
{
	struct in_addr address;

	if (args->network || args->configuration || args->fingerprint || args->image ||
	    option_value(args, "--parameters"))
		return err_set(e, -EINVAL,
			       "a Compose file takes only --name, --address, --override, --env-file, --profile, "
			       "--data, --restart, --overwrite, --unmount, --encrypt, --decrypt, --rollout, --output "
			       "and --force");
	if (args->address && inet_pton(AF_INET, stack_rollout_address(args), &address) != 1)
		return err_set(e, -EINVAL, "--address must be an IPv4 address, such as 192.168.1.80");
	if (args->name && !name_is_valid(args->name))
		return err_set(e, -EINVAL, "--name must have up to 63 letters, digits and hyphens");
	return 0;
}

static int read_mount_options(struct compose *c, const struct args *args, struct err *e)
{
	char path[PATH_MAX];

	c->data = compose_keep(c, json_object());
	c->overwrites = compose_keep(c, json_object());
	if (option_flag(args, "--overwrite") && !option_flag(args, "--restart"))
		return err_set(e, -EINVAL, "--overwrite needs --restart");
	for (size_t i = 0; i < args->option_names.n; i++) {
		const char *text = args->option_values.v[i], *equals;

		if (strcmp(args->option_names.v[i], "--overwrite") == 0)
			text_put(c->overwrites, text, "");
		if (strcmp(args->option_names.v[i], "--data") != 0)
			continue;
		equals = strchr(text, '=');
		if (!equals)
			return err_set(e, -EINVAL, "--data must be VOLUME=SOURCE or SERVICE:/PATH=SOURCE");
		if (!realpath(equals + 1, path))
			return err_set(e, -ENOENT, "--data: read '%s': %s", equals + 1, strerror(errno));
		text_put(c->data, compose_format(c, "%.*s", (int)(equals - text), text), path);
	}
	return 0;
}

static int load_stack(struct compose *c, const struct args *args, char directory[PATH_MAX], struct err *e)
{
	const char *path = args->words[0];
	char *copy = xstrdup(path);
	struct stat st;
	bool is_directory = stat(path, &st) == 0 && S_ISDIR(st.st_mode);
	int rc = check_options(args, e);

	c->directory = realpath(is_directory ? copy : dirname(copy), directory);
	if (rc == 0 && !c->directory)
		rc = err_set(e, -ENOENT, "read '%s': %s", path, strerror(errno));
	free(copy);
	if (rc == 0)
		rc = load_variables(c, option_value(args, "--env-file"), e);
	if (rc == 0)
		rc = is_directory ? load_directory(c, path, e) : load(c, path, compose_add, e);
	if (rc == 0 && option_value(args, "--override"))
		rc = load_list(c, option_value(args, "--override"), ",", NULL, e);
	if (!is_directory && text_at(c->variables, "COMPOSE_FILE")[0])
		compose_note(c, "COMPOSE_FILE is ignored, because a file is named; import the directory instead");
	if (rc == 0)
		rc = read_mount_options(c, args, e);
	return rc < 0 ? e->code = PROTO_E_INVALID : 0;
}

static int convert(struct compose *c, struct err *e)
{
	if (compose_convert(c) < 0)
		return err_set(e, PROTO_E_INVALID, "%s", c->error.text);
	if (json_object_size(c->overwrites) > 0)
		return err_set(e, PROTO_E_INVALID,
			       "--overwrite: '%s' is not a writable bind mount; name one as SERVICE:/PATH",
			       json_object_iter_key(json_object_iter(c->overwrites)));
	if (json_object_size(c->data) > 0)
		return err_set(e, PROTO_E_INVALID,
			       "--data: no service has the volume '%s'; name one from `volumes`, or SERVICE:/PATH",
			       json_object_iter_key(json_object_iter(c->data)));
	return 0;
}

/* ---- delivering ---- */

static const char *member(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

static void write_notes(const json_t *result, struct buf *ret)
{
	const json_t *notes = json_object_get(result, "left_out");

	buf_printf(ret, "%s", json_array_size(notes) > 0 ? "# Left out or changed:\n" : "");
	for (size_t i = 0; i < json_array_size(notes); i++)
		buf_printf(ret, "#   %s\n", json_string_value(json_array_get(notes, i)));
}

static void hide_secrets(json_t *documents)
{
	for (size_t i = 0; i < json_array_size(documents); i++)
		if (member(json_array_get(documents, i), "value"))
			(void)json_object_set_new(json_array_get(documents, i), "value", json_string(VALUE_KEPT));
}

/* The secrets get a file of their own, so that the other one can be committed. */
static int write_documents(const struct compose *c, const char *directory, struct buf *text, bool *ret_has_secrets,
			   struct err *e)
{
	json_t *secrets = json_array(), *others = json_array(), *document;
	int rc;

	for (size_t i = 0; (document = json_array_get(c->documents, i)); i++)
		(void)json_array_append(member(document, "value") ? secrets : others, document);
	azure_write_yaml(others, text);
	rc = stack_write_files(directory, DOCUMENTS_FILE, text, secrets, e);
	*ret_has_secrets = json_array_size(secrets) > 0;
	json_decref(secrets);
	json_decref(others);
	return rc;
}

/* With --force, the VMs keep the names that they have in the file that is replaced. */
static int read_earlier_documents(struct compose *c, const struct args *args, struct err *e)
{
	const char *path = compose_format(c, "%s/" DOCUMENTS_FILE, args->output ? args->output : "");
	int rc;

	if (!args->output || access(path, F_OK) < 0)
		return 0;
	if (!args->force && !args->dry_run)
		return err_set(e, PROTO_E_EXISTS,
			       "%s already exists: replace it with --force, or choose another directory", path);
	rc = load(c, path, compose_use_documents, e);
	c->address = c->address ? c->address : c->former_address;
	return rc;
}

/* Needs no cluster. Only their file has the values of the secrets. */
static int deliver(struct compose *c, const struct args *args, struct err *e)
{
	json_t *result = compose_result(c);
	struct buf text = {0};
	bool has_secrets = false;
	size_t comments;
	int rc = 0;

	write_notes(result, &text);
	comments = text.len;
	if (!args->dry_run) {
		rc = write_documents(c, args->output, &text, &has_secrets, e);
		text.len = comments;
	}
	hide_secrets(c->documents);
	if (args->dry_run)
		azure_write_yaml(c->documents, &text);
	else if (has_secrets)
		buf_printf(&text,
			   "Review the documents, and run: kedge apply -f %s/" SECRETS_FILE
			   " && kedge apply -f %s/" DOCUMENTS_FILE "\n",
			   args->output, args->output);
	else
		buf_printf(&text, "Review the documents, and run: kedge apply -f %s/" DOCUMENTS_FILE "\n",
			   args->output);
	if (rc == 0 && args->json) {
		(void)json_dumpf(result, stdout, JSON_INDENT(2));
		(void)putchar('\n');
	} else if (rc == 0) {
		(void)fwrite(text.data, 1, text.len, stdout);
	}
	if (rc == 0 && (fflush(stdout) != 0 || ferror(stdout)))
		rc = err_set(e, -EIO, "write the standard output: %s", strerror(errno));
	buf_free(&text);
	return rc;
}

static int apply(struct compose *c, const struct args *args, struct err *e)
{
	struct args plain = *args;
	struct buf text = {0};
	int rc;

	plain.name = plain.address = NULL;
	plain.encrypt = false;
	(void)option_set(&plain, "--leftover-disks", "reuse"); /* the cluster checks their label */
	compose_choose_name(c);
	if ((!c->error.code && stack_read_inventory(c, &plain, e) < 0) || convert(c, e) < 0)
		return e->code;
	write_notes(compose_result(c), &text);
	if (text.len > 0)
		(void)fwrite(text.data, 1, text.len, stderr);
	rc = text.len > 0 ? confirm_on_terminal(args, c->name, e) : 0;
	buf_free(&text);
	return rc < 0 ? rc : stack_apply(c, &plain, e);
}

static int write_rollout(struct compose *c, const struct args *args, struct err *e)
{
	struct buf old = {0};
	int rc = stack_read_rollout(c, args, &old, e);

	if (rc == 0)
		rc = convert(c, e);
	if (rc == 0)
		rc = stack_to_rollout(c, args, &old, e);
	buf_free(&old);
	return rc;
}

static int import_stack(const struct args *args, struct err *e)
{
	struct compose c = {.name = args->name,
			    .address = stack_rollout_address(args),
			    .profiles = option_value(args, "--profile"),
			    .encrypts = args->encrypt,
			    .decrypts = args->decrypt,
			    .is_for_rollout = option_value(args, "--rollout") != nullptr,
			    .unmounts = option_flag(args, "--unmount")};
	char directory[PATH_MAX];
	int rc = load_stack(&c, args, directory, e);

	if (rc == 0 && option_value(args, "--rollout"))
		rc = write_rollout(&c, args, e);
	else if (rc == 0 && (args->output || args->dry_run))
		rc = read_earlier_documents(&c, args, e) < 0 || convert(&c, e) < 0 ? e->code : deliver(&c, args, e);
	else if (rc == 0)
		rc = apply(&c, args, e);
	compose_free(&c);
	return rc;
}

static const struct cli_option options[] = {{.name = "--override", .has_value = true},
					    {.name = "--env-file", .has_value = true},
					    {.name = "--profile", .has_value = true},
					    {.name = "--data", .has_value = true},
					    {.name = "--restart"},
					    {.name = "--unmount"},
					    {.name = "--rollout", .has_value = true},
					    {.name = "--overwrite", .has_value = true},
					    {.name = "--volumes"},
					    {0}};

const struct cli_feature compose_cli[] = {
	{.groups = stack_groups, .sections = stack_sections, .options = options, .import_stack = import_stack}};
