/* SPDX-License-Identifier: Apache-2.0
 * Which agent a command asks: that of a node's folder, or one over the network by a context file. */
#include "base/storage/storage.h"

#include "cli/command.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int set_path(char *ret, size_t size, const char *folder, const char *value, struct err *e)
{
	int n = value[0] == '/' ? snprintf(ret, size, "%s", value) : snprintf(ret, size, "%s/%s", folder, value);

	return n > 0 && (size_t)n < size ? 0 : err_set(e, PROTO_E_INVALID, "a path in the context file is too long");
}

/* One or more, with commas: whichever answers first is asked. */
static int set_addresses(struct rpc_target *t, char *value, struct err *e)
{
	char *save = NULL;

	for (char *one = strtok_r(value, ", ", &save); one; one = strtok_r(NULL, ", ", &save)) {
		if (t->n_addresses == ARRAY_LEN(t->addresses))
			break;
		if (strlen(one) >= ADDRESS_BYTES_MAX)
			return err_set(e, PROTO_E_INVALID, "the address in the context file is too long");
		(void)snprintf(t->addresses[t->n_addresses++], ADDRESS_BYTES_MAX, "%s", one);
	}
	return 0;
}

static int read_line(struct rpc_target *t, const char *folder, char *line, struct err *e)
{
	char *value;

	line = text_line(line);
	value = strchr(line, '=');
	if (line[0] == '\0' || line[0] == '#' || line[0] == ';' || line[0] == '[')
		return 0;
	if (!value)
		return err_set(e, PROTO_E_INVALID, "the context file has a line without '=': %.60s", line);
	*value++ = '\0';
	line = text_line(line);
	value = text_line(value);
	if (strcmp(line, "address") == 0)
		return set_addresses(t, value, e);
	if (strcmp(line, "ca") == 0)
		return set_path(t->ca, sizeof t->ca, folder, value, e);
	if (strcmp(line, "cert") == 0)
		return set_path(t->cert, sizeof t->cert, folder, value, e);
	if (strcmp(line, "key") == 0)
		return set_path(t->key, sizeof t->key, folder, value, e);
	return err_set(e, PROTO_E_INVALID, "unknown key '%.40s' in the context file: expected address, ca, cert or key",
		       line);
}

/* Lines KEY=VALUE; paths are relative to the file. Certificates and key may follow in the file itself instead. */
int context_read(const char *path, struct rpc_target *t, struct err *e)
{
	char copy[PATH_MAX], *line, *save = NULL;
	const char *directory;
	struct buf text = {0};
	int rc = storage_file_read(NULL, path, CONF_BYTES_MAX, &text, e);

	if (rc < 0)
		return rc;
	buf_append(&text, "", 1);
	if (text.data[0] >= 0xfe) /* its certificates are read from the same file */
		rc = err_set(e, PROTO_E_INVALID, "%.300s is in UTF-16; save it as UTF-8", path);
	(void)snprintf(copy, sizeof copy, "%s", path);
	directory = dirname(copy);
	for (line = strtok_r((char *)text.data, "\r\n", &save); rc == 0 && line; line = strtok_r(NULL, "\r\n", &save)) {
		if (strncmp(line, "-----BEGIN ", strlen("-----BEGIN ")) == 0) {
			for (char *of = t->ca; of; of = of == t->ca ? t->cert : of == t->cert ? t->key : NULL)
				if (!of[0])
					(void)snprintf(of, PATH_BYTES_MAX, "%s", path);
			break;
		}
		rc = read_line(t, directory, line, e);
	}
	buf_free(&text);
	if (rc == 0 && (!t->n_addresses || !t->ca[0] || !t->cert[0] || !t->key[0]))
		rc = err_set(e, PROTO_E_INVALID, "the context file %s must have address, ca, cert and key", path);
	return rc;
}

const char *context_dir(const struct args *args)
{
	const char *dir = args->dir ? args->dir : getenv("KEDGE_DIR");

	return dir && (dir[0] || args->dir) ? dir : NODE_DIR; /* KEDGE_DIR= is none */
}

const char *context_selected(const struct args *args, char saved[NAME_BYTES_MAX])
{
	const char *dir = getenv("KEDGE_DIR"), *name = args->context;

	if (!name && (args->dir || (dir && dir[0])))
		return NULL;
	if (!name)
		name = getenv("KEDGE_CONTEXT");
	if (!args->context && (!name || !name[0])) {
		context_store_default(saved);
		name = saved;
	}
	return strcmp(name, CONTEXT_LOCAL) == 0 ? NULL : name;
}

bool context_is_remote(const struct args *args)
{
	char saved[NAME_BYTES_MAX];

	return args->site || context_selected(args, saved) != NULL;
}

/* A saved name takes precedence over a file, so that the current directory cannot redirect a command. */
static int find_remote(const char *context, bool may_be_file, struct rpc_target *t, struct err *e)
{
	char path[PATH_BYTES_MAX];

	if (context_store_find(context, path, NULL) == 0)
		return context_read(path, t, e);
	if (may_be_file && (!name_is_valid(context) || access(context, F_OK) == 0))
		return context_read(context, t, e);
	return err_set(e, -ENOENT, "context '%s' not found: no such file or saved context (see kedge context ls)",
		       context);
}

int context_find(const struct args *args, struct rpc_target *t, struct err *e)
{
	char saved[NAME_BYTES_MAX];
	const char *dir = context_dir(args), *context = context_selected(args, saved);

	if (context)
		return find_remote(context, context != saved, t, e);
	if (strcmp(dir, NODE_DIR) == 0 && access(NODE_DIR "/kedge.conf", F_OK) < 0 && errno == ENOENT)
		return err_detail(
			e,
			err_set(e, PROTO_E_INVALID,
				"this machine is not a node yet: run kedge init or kedge join TOKEN. For a remote "
				"cluster use --context; for another data directory use --dir or KEDGE_DIR"),
			DETAIL_REFERENCE);
	if (snprintf(t->dir, sizeof t->dir, "%s", dir) >= (int)sizeof t->dir)
		return err_set(e, PROTO_E_INVALID, "the path of the data directory is too long");
	(void)snprintf(t->sock, sizeof t->sock, "%s/run/ctl.sock", t->dir);
	return 0;
}
