/* SPDX-License-Identifier: Apache-2.0
 * Named contexts: self-contained context files in the user's configuration directory.
 *
 * contexts/NAME.kedge is a context. contexts/current contains the name of the default one. */
#include "base/storage/storage.h"

#include "cli/command.h"
#include "cli/objects/dry_run.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SUFFIX ".kedge"

static int store_path(const char *name, const char *suffix, char ret[PATH_BYTES_MAX], struct err *e)
{
	const char *xdg = getenv("XDG_CONFIG_HOME");
	bool has_xdg = xdg && xdg[0] == '/';
	const char *base = has_xdg ? xdg : getenv("HOME");

	ret[0] = '\0';
	if (!base || !base[0])
		return err_set(e, PROTO_E_INVALID, "named contexts require HOME or XDG_CONFIG_HOME");
	if (snprintf(ret, PATH_BYTES_MAX, "%s%s/kedge/contexts%s%s%s", base, has_xdg ? "" : "/.config",
		     name[0] ? "/" : "", name, suffix) >= PATH_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID, "the path of the configuration directory is too long");
	return 0;
}

static int store_write(const char *name, const char *suffix, const void *data, size_t n, struct err *e)
{
	char path[PATH_BYTES_MAX];

	if (store_path("", "", path, e) < 0 || file_make_folder(path, 0700, e) < 0 ||
	    store_path(name, suffix, path, e) < 0 || file_replace(path, data, n, 0600, e) < 0)
		return PROTO_E_INVALID;
	return 0;
}

int context_store_save(const char *name, const struct buf *text, struct err *e)
{
	return store_write(name, SUFFIX, text->data, text->len, e);
}

int context_store_select(const char *name, struct err *e)
{
	const char *dir = getenv("KEDGE_DIR"), *context = getenv("KEDGE_CONTEXT");
	int rc = store_write("current", "", name, strlen(name), e);

	if (rc == 0 && ((dir && dir[0]) || (context && context[0])))
		print_warning("KEDGE_DIR or KEDGE_CONTEXT is set and takes precedence over the default context");
	return rc;
}

int context_store_find(const char *name, char ret[PATH_BYTES_MAX], struct err *e)
{
	if (name_is_valid(name) && store_path(name, SUFFIX, ret, e) == 0 && access(ret, F_OK) == 0)
		return 0;
	(void)err_set(e, PROTO_E_NOT_FOUND, "context '%.200s' not found (see kedge context ls)", name);
	return PROTO_E_NOT_FOUND;
}

void context_store_default(char ret[NAME_BYTES_MAX])
{
	char path[PATH_BYTES_MAX];
	struct buf text = {0};
	bool found = store_path("current", "", path, NULL) == 0 && file_read(path, CONF_BYTES_MAX, &text, NULL) == 0;

	buf_append(&text, "", 1);
	(void)snprintf(ret, NAME_BYTES_MAX, "%s", found ? text_line((char *)text.data) : CONTEXT_LOCAL);
	buf_free(&text);
}

static int report(const struct args *args, const char *done)
{
	if (args->json)
		(void)printf("{\"context\": \"%s\"}\n", args->words[0]);
	else
		(void)printf("context %s: %s\n", args->words[0], done);
	return 0;
}

static void append_addresses(const struct rpc_target *t, struct buf *ret)
{
	for (size_t i = 0; i < t->n_addresses; i++)
		buf_printf(ret, "%s%s", i ? "," : "", t->addresses[i]);
}

static int append_pem(const char *path, struct buf *ret, struct err *e)
{
	struct buf text = {0};
	int rc = storage_file_read(NULL, path, CONF_BYTES_MAX, &text, e);
	const char *begin;

	buf_append(&text, "", 1);
	begin = strstr((char *)text.data, "-----BEGIN ");
	if (rc == 0 && begin)
		buf_printf(ret, "\n%s", begin);
	else if (rc == 0)
		rc = err_set(e, PROTO_E_INVALID, "%s contains no PEM certificate or key", path);
	buf_free(&text);
	return rc;
}

/* The client certificate must be the first one in the file. */
static int bundle(const char *path, struct buf *ret, struct err *e)
{
	struct rpc_target t = {0};
	int rc = context_read(path, &t, e);

	buf_printf(ret, "address=");
	append_addresses(&t, ret);
	if (rc == 0)
		rc = append_pem(t.cert, ret, e);
	if (rc == 0 && strcmp(t.ca, t.cert) != 0)
		rc = append_pem(t.ca, ret, e);
	if (rc == 0 && strcmp(t.key, t.cert) != 0 && strcmp(t.key, t.ca) != 0)
		rc = append_pem(t.key, ret, e);
	return rc < 0 ? PROTO_E_INVALID : 0;
}

int command_context_add(const struct args *args, struct err *e)
{
	const char *name = args->words[0];
	char path[PATH_BYTES_MAX];
	struct buf text = {0};
	int rc;

	if (!name_is_valid(name) || strcmp(name, CONTEXT_LOCAL) == 0)
		return err_set(
			e, PROTO_E_INVALID,
			"invalid context name '%.80s': use letters, digits, '.', '_' and '-'; 'local' is reserved",
			name);
	if (!args->force && context_store_find(name, path, NULL) == 0)
		return err_set(e, PROTO_E_EXISTS, "context '%s' already exists (--force replaces it)", name);
	rc = bundle(args->words[1], &text, e);
	if (rc == 0)
		rc = context_store_save(name, &text, e);
	buf_free(&text);
	return rc < 0 ? rc : report(args, "added (select it with --context or kedge context use)");
}

int command_context_use(const struct args *args, struct err *e)
{
	const char *name = args->words[0];
	char path[PATH_BYTES_MAX];
	int rc = strcmp(name, CONTEXT_LOCAL) == 0 ? 0 : context_store_find(name, path, e);

	if (rc == 0)
		rc = context_store_select(name, e);
	return rc < 0 ? rc : report(args, "is now the default");
}

int command_context_rm(const struct args *args, struct err *e)
{
	char path[PATH_BYTES_MAX], current[NAME_BYTES_MAX];
	int rc = context_store_find(args->words[0], path, e);

	if (rc < 0)
		return rc;
	if (args->previews)
		return dry_run_report_one(args, "erase", "context", args->words[0], "is erased, with its key", e);
	if (unlink(path) < 0)
		return err_set(e, PROTO_E_INVALID, "remove %s: %s", path, strerror(errno));
	context_store_default(current);
	if (strcmp(current, args->words[0]) != 0)
		return report(args, "removed");
	rc = store_write("current", "", CONTEXT_LOCAL, strlen(CONTEXT_LOCAL), e);
	return rc < 0 ? rc : report(args, "removed; the default is now " CONTEXT_LOCAL);
}

static void pack_context(struct pack *p, const char *name, const char *current)
{
	struct rpc_target t = {0};
	struct buf address = {0};
	char path[PATH_BYTES_MAX];

	if (context_store_find(name, path, NULL) == 0 && context_read(path, &t, NULL) == 0)
		append_addresses(&t, &address);
	buf_append(&address, "", 1);
	pack_map(p);
	pack_kv_str(p, "name", name);
	pack_kv_bool(p, "default", strcmp(name, current) == 0);
	pack_kv_str(p, "address", (char *)address.data);
	pack_end(p);
	buf_free(&address);
}

static void pack_contexts(struct pack *p)
{
	char path[PATH_BYTES_MAX], current[NAME_BYTES_MAX];
	struct dirent **entries = NULL;
	int n = store_path("", "", path, NULL) == 0 ? scandir(path, &entries, NULL, alphasort) : 0;

	context_store_default(current);
	pack_key(p, "contexts");
	pack_array(p);
	pack_context(p, CONTEXT_LOCAL, current);
	for (int i = 0; i < n; i++) {
		char *suffix = strrchr(entries[i]->d_name, '.');

		if (suffix && strcmp(suffix, SUFFIX) == 0) {
			*suffix = '\0';
			pack_context(p, entries[i]->d_name, current);
		}
		free(entries[i]);
	}
	pack_end(p);
	free(entries);
}

static void print_contexts(const struct msgpack_object *contexts)
{
	static const char *const titles[] = {"CONTEXT", "DEFAULT", "ADDRESS"};
	char text[CELL_BYTES];
	struct table t;

	table_begin(&t, ARRAY_LEN(titles), titles);
	for (size_t i = 0; i < unpack_count(contexts); i++) {
		const struct msgpack_object *c = unpack_at(contexts, i);

		table_cell(&t, "%s", text_of(c, "name", text, sizeof text));
		table_cell(&t, "%s", flag_of(c, "default") ? "*" : "");
		table_cell(&t, "%s", text_of(c, "address", text, sizeof text)[0] ? text : "-");
	}
	table_print(&t, "");
}

int command_context_ls(const struct args *args, struct err *)
{
	struct buf packed = {0};
	struct unpack u;
	struct pack p = {.out = &packed};

	pack_map(&p);
	pack_contexts(&p);
	pack_end(&p);
	CHECK(unpack_open(&u, packed.data, packed.len) == 0);
	if (args->json)
		print_json(u.root, 0);
	else
		print_contexts(unpack_key(u.root, "contexts"));
	unpack_free(&u);
	buf_free(&packed);
	return 0;
}
