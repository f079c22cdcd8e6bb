/* SPDX-License-Identifier: Apache-2.0
 * `kedge apply`: make the cluster what a file says. */
#include "base/container_names.h"
#include "cli/objects/apply_check.h"
#include "cli/objects/apply_files.h"
#include "cli/objects/apply_outcome.h"
#include "cli/objects/merge.h"
#include "cli/command.h"
#include "cli/vms/container.h"
#include "cli/feature.h"
#include "cli/client/follow.h"
#include "cli/cluster/placement.h"
#include "cli/arguments/size.h"
#include "cli/client/release.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PULL_TIME  (3600 * USEC_PER_SEC)
#define PULL_EVERY (3 * USEC_PER_SEC)

#define EXIT_DIFFERS 2

static int read_all(FILE *f, const char *name, struct buf *ret, struct err *e)
{
	size_t n;

	do {
		n = fread(buf_reserve(ret, 65536), 1, 65536, f);
		ret->len += n;
	} while (n > 0 && ret->len <= YAML_BYTES_MAX);
	if (ferror(f))
		return err_set(e, PROTO_E_INVALID, "read %s: %s", name, strerror(errno));
	if (ret->len > YAML_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID, "read %s: the file is larger than %d MiB", name,
			       YAML_BYTES_MAX >> 20);
	return 0;
}

/* @ret_folder: what relative paths in it are relative to. */
static int read_file(const char *path, struct buf *ret, char ret_folder[PATH_MAX], struct err *e)
{
	bool is_stdin = strcmp(path, "-") == 0;
	char *slash;
	FILE *f;
	int rc;

	if (!realpath(is_stdin ? "." : path, ret_folder))
		return err_set(e, PROTO_E_INVALID, "read %s: %s", path, strerror(errno));
	slash = strrchr(ret_folder, '/');
	if (!is_stdin && slash)
		*slash = '\0';
	f = is_stdin ? stdin : fopen(path, "re");
	if (!f)
		return err_set(e, PROTO_E_INVALID, "read %s: %s", path, strerror(errno));
	rc = read_all(f, path, ret, e);
	if (!is_stdin)
		(void)fclose(f);
	return rc;
}

/* Guests that ignore what they were sent say nothing of it. */
static void warn_of_user_data(const char *path, const struct buf *text)
{
	struct err why = {0};

	if (text->len > 0 && memmem(text->data, text->len, CONTAINER_FILES_SEED, strlen(CONTAINER_FILES_SEED)))
		return;
	if (user_data_check(path, text, &why) < 0)
		(void)fprintf(stderr, "kedge: warning: %s\n", why.text);
}

struct contents {
	const struct document *doc;
	const struct apply_file *files;
};

static int read_seed(const void *ctx, const char *key, const char *path, struct buf *ret, struct err *e)
{
	const char *text = document_inline_text(((const struct contents *)ctx)->doc, key, path);
	int rc = text ? 0 : apply_read_seed(path, ret, e);

	if (text)
		buf_append(ret, text, strlen(text));
	if (rc == 0 && strcmp(key, "user_data") == 0)
		warn_of_user_data(text ? "cloud-init.user-data" : path, ret);
	return rc;
}

static const char *find_digest(const void *ctx, const char *path)
{
	return apply_files_digest(((const struct contents *)ctx)->files, path);
}

/* The flat shape carries the contents of files. */
static int pack_document(struct pack *p, const struct document *doc, const struct apply_file *files, struct err *e)
{
	const struct shape_files contents = {&(struct contents){doc, files}, find_digest, read_seed};
	int rc = 0;

	pack_map(p);
	pack_kv_str(p, "where", doc->where);
	if (shape_has_flat(doc->kind))
		rc = shape_pack_flat(doc->kind, doc->spec, &contents, p, e);
	else
		shape_pack(doc->kind, doc->spec, true, p);
	pack_end(p);
	if (rc == 0 && document_vm(doc) && cloud_init_check_network(document_vm(doc)->cloud_init.network_config, e) < 0)
		rc = err_wrap(e, PROTO_E_INVALID, "%s", doc->where);
	return rc;
}

static int pack_documents(struct pack *p, const struct document *docs, size_t n, const struct apply_file *files,
			  struct err *e)
{
	int rc = 0;

	pack_key(p, "documents");
	pack_array(p);
	for (size_t i = 0; i < n && rc == 0; i++)
		rc = pack_document(p, &docs[i], files, e);
	pack_end(p);
	return rc;
}

/* What was changed comes before the waiting. */
static int wait_for_all(const struct args *args, const struct msgpack_object *changes, struct err *e)
{
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	int rc = 0;

	(void)fflush(stdout);
	for (size_t i = 0; i < unpack_count(changes) && rc == 0; i++) {
		const struct msgpack_object *c = unpack_at(changes, i);

		if (strcmp(text_of(c, "kind", kind, sizeof kind), "vm") == 0 || strcmp(kind, "volume") == 0 ||
		    cli_kind_of(kind_named(kind))->is_awaited || args->wait)
			rc = wait_until_ready(args, kind, text_of(c, "name", name, sizeof name), e);
	}
	return rc;
}

static bool is_changed(const struct msgpack_object *result)
{
	const struct msgpack_object *changes = unpack_key(result, "changes");
	char action[16];

	for (size_t i = 0; i < unpack_count(changes); i++)
		if (strcmp(text_of(unpack_at(changes, i), "action", action, sizeof action), "none") != 0)
			return true;
	return unpack_count(unpack_key(result, "prunes")) > 0 || flag_of(result, "partial");
}

/* Without @revisions, all objects must be new. */
static void pack_precondition(struct pack *p, const struct document *docs, size_t n, const uint64_t *revisions)
{
	pack_key(p, "preconditions");
	pack_array(p);
	for (size_t i = 0; i < n; i++) {
		pack_map(p);
		pack_kv_str(p, "kind", docs[i].kind->name);
		pack_kv_str(p, "name", document_name(&docs[i]));
		pack_kv_u64(p, "revision", revisions ? revisions[i] : 0);
		pack_end(p);
	}
	pack_end(p);
}

static int report(const struct args *args, const struct msgpack_object *result, struct err *e)
{
	bool waits = !args->dry_run && wait_is_wanted(args);
	int rc;

	if (args->json)
		print_json_with_health(args, result);
	else
		print_plan(result, args->dry_run);
	rc = waits ? wait_for_all(args, unpack_key(result, "changes"), e) : 0;
	if (rc == 0 && !args->json && !args->apply_result)
		warn_of_health(args, result, waits);
	return rc;
}

static int look_at_apply(struct follow *f, struct err *e)
{
	const struct pack *request = f->ctx;
	struct pack copy = *request;
	struct buf params = {0};

	buf_append(&params, request->out->data, request->out->len);
	copy.out = &params;
	return ask_change(f->args, "apply", &copy, f->answer, e);
}

/* The cluster refuses a container until a node has pulled its image. No other failure is repeated, since each request
 * has a new session. */
static int ask_after_pull(const struct args *args, struct pack *p, struct rpc_answer *ret, struct err *e)
{
	struct follow f = {.args = args,
			   .look = look_at_apply,
			   .ctx = p,
			   .answer = ret,
			   .every = PULL_EVERY,
			   .end = wait_end(args, PULL_TIME),
			   .outage_max = FOLLOW_OUTAGE_NONE,
			   .display = FOLLOW_LINES};
	int rc = cli_follow(&f, e);

	buf_free(p->out);
	if (rc == PROTO_E_NOT_YET)
		rc = e->code = PROTO_E_TIMED_OUT; /* the other exit code promises a commit */
	return rc;
}

/* @p stays open. */
static int preview(const struct args *args, const struct pack *p, struct err *e)
{
	struct rpc_answer answer = {0};
	struct buf params = {0};
	struct pack copy = *p;
	int rc;

	buf_append(&params, p->out->data, p->out->len);
	copy.out = &params;
	pack_kv_bool(&copy, "dry_run", true);
	rc = ask_after_pull(args, &copy, &answer, e);
	if (rc == 0)
		rc = confirm_plan(args, answer.result, "yes", e);
	rpc_free(&answer);
	return rc;
}

/* An earlier release ignores the parameter, and reuses the disks. */
static int pack_leftover_disks(const struct args *args, struct pack *p, struct err *e)
{
	const char *choice = option_value(args, "--leftover-disks");
	int level = choice ? release_check(args, e) : 0;

	if (level >= FEATURE_SERVER_RULES)
		pack_kv_str(p, "leftover_disks", choice);
	else if (level > 0 && strcmp(choice, "reuse") != 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "--leftover-disks requires cluster feature level %d; use kedge volume set-aside",
			       FEATURE_SERVER_RULES);
	return level < 0 ? level : 0;
}

static int send_request(const struct args *args, struct pack *p, bool *ret_changed, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = pack_leftover_disks(args, p, e);

	if (rc == 0 && confirm_is_wanted(args))
		rc = preview(args, p, e);
	if (rc < 0) {
		buf_free(p->out);
		return rc;
	}
	pack_kv_bool(p, "dry_run", args->dry_run);
	rc = ask_after_pull(args, p, &answer, e);
	*ret_changed = rc == 0 && is_changed(answer.result);
	print_admission_warning(args, answer.result);
	if (rc == 0 && args->apply_result)
		unpack_copy(answer.result, args->apply_result);
	if (rc == 0 && !args->is_quiet)
		rc = report(args, answer.result, e);
	rpc_free(&answer);
	return rc;
}

static int send_documents(const struct args *args, const struct document *docs, size_t n,
			  const struct apply_file *files, bool *ret_changed, struct err *e)
{
	struct buf params = {0};
	struct pack p;
	int rc;

	ask_begin(&p, &params);
	rc = pack_documents(&p, docs, n, files, e);
	if (rc < 0) {
		buf_free(&params);
		return rc;
	}
	call_pack(&p, args->apply_params);
	if (args->revision)
		pack_precondition(&p, docs, 1, &args->revision);
	else if (args->revisions || args->must_be_new)
		pack_precondition(&p, docs, n, args->revisions);
	return send_request(args, &p, ret_changed, e);
}

/* The level of a kind's name is that of the kind itself. */
static bool is_introduced_at(const struct kind *k, uint32_t level)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (strcmp(f->name, "name") == 0)
			return f->level == level;
	return false;
}

/* An older release would silently ignore the fields that it does not support. */
static int check_level(const struct args *args, const struct document *docs, size_t n, struct err *e)
{
	int known = release_check(args, e), rc = known < 0 ? known : 0;

	for (size_t i = 0; i < n && rc == 0; i++) {
		const char *field = "";
		uint32_t level = kind_level(docs[i].kind, docs[i].spec, &field);
		bool is_new_kind = is_introduced_at(docs[i].kind, level);

		if ((uint32_t)known < level)
			rc = err_set(e, PROTO_E_CONFLICT,
				     "%s: %s cannot be %s yet: it requires cluster feature level %u; upgrade all nodes "
				     "and wait for the rollback window to close (kedge status)",
				     docs[i].where, is_new_kind ? docs[i].kind->article : field,
				     is_new_kind ? "defined" : "set", level);
	}
	return rc;
}

int apply_text(const struct args *args, const char *file, const char *folder, const struct buf *text, bool *ret_changed,
	       struct err *e)
{
	struct document *docs = NULL;
	struct apply_file *files = NULL;
	size_t n = 0;
	int rc = documents_read(file, folder, text, apply_check_files, &docs, &n, e);

	if (rc < 0)
		return PROTO_E_INVALID;
	*ret_changed = false;
	rc = check_level(args, docs, n, e);
	if (rc == 0)
		rc = cli_containers()->complete(args, docs, n, e);
	if (rc == 0)
		rc = apply_files_send(args, docs, n, &files, e);
	if (rc == 0)
		rc = send_documents(args, docs, n, files, ret_changed, e);
	if (!args->dry_run)
		cli_containers()->finish(args, *ret_changed);
	if (rc == 0 && !args->dry_run)
		apply_files_wait(args, files);
	free(files);
	free(docs);
	return rc;
}

static bool is_directory(const char *path)
{
	struct stat st;

	return strcmp(path, "-") != 0 && stat(path, &st) == 0 && S_ISDIR(st.st_mode);
}

static int apply_directory(const struct args *args, bool as_source, bool *ret_changed, struct err *e)
{
	char below[PATH_BYTES_MAX], repository[PATH_BYTES_MAX];
	struct buf bundle = {0}, params = {0};
	struct pack p;

	if (release_check(args, e) < 0)
		return e->code;
	if (cli_read_directory(args->file, &bundle, below, e) < 0)
		return PROTO_E_INVALID;
	ask_begin(&p, &params);
	if (as_source) {
		cli_name_checkout(args->file, repository);
		pack_kv_str(&p, "directory", below);
		pack_kv_str(&p, "repository", repository);
	}
	pack_key(&p, "documents");
	pack_raw(&p, bundle.data, bundle.len);
	buf_free(&bundle);
	return send_request(args, &p, ret_changed, e);
}

static int apply(const struct args *args, bool as_source, bool *ret_changed, struct err *e)
{
	char folder[PATH_MAX];
	struct buf text = {0};
	int rc;

	if (!args->file)
		return err_set(e, PROTO_E_INVALID, "-f FILE is missing (- for standard input)");
	if (is_directory(args->file) && args->merge)
		return err_set(e, PROTO_E_INVALID, "--merge requires a file, not a directory");
	if (is_directory(args->file))
		return apply_directory(args, as_source, ret_changed, e);
	rc = read_file(args->file, &text, folder, e);
	if (rc == 0)
		rc = (args->merge ? merge_text : apply_text)(
			args, strcmp(args->file, "-") == 0 ? "<stdin>" : args->file, folder, &text, ret_changed, e);
	buf_free(&text);
	return rc;
}

int command_apply(const struct args *args, struct err *e)
{
	bool changed;

	return apply(args, false, &changed, e);
}

int command_diff(const struct args *args, struct err *e)
{
	struct args dry = *args;
	bool changed;
	int rc;

	dry.dry_run = true;
	rc = apply(&dry, true, &changed, e);
	return rc < 0 ? rc : changed ? EXIT_DIFFERS : 0;
}

/* Returns the number of documents. */
static int validate_file(const char *path, struct buf *ret, struct err *e)
{
	struct document *docs = NULL;
	struct pack p = {.out = ret};
	char directory[PATH_MAX];
	struct buf text = {0};
	size_t n = 0;
	int rc = read_file(path, &text, directory, e);

	if (rc == 0)
		rc = documents_read(strcmp(path, "-") == 0 ? "<stdin>" : path, directory, &text, apply_check_files,
				    &docs, &n, e);
	pack_array(&p);
	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = pack_document(&p, &docs[i], &(struct apply_file){0}, e);
	pack_end(&p);
	free(docs);
	buf_free(&text);
	return rc < 0 ? rc : (int)n;
}

/* Names need no escaping. */
static void print_objects(const struct buf *packed)
{
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	struct unpack u = {0};

	CHECK(unpack_open(&u, packed->data, packed->len) == 0);
	(void)printf("{\"documents\": %zu, \"objects\": [", unpack_count(u.root));
	for (size_t i = 0; i < unpack_count(u.root); i++)
		(void)printf("%s{\"kind\": \"%s\", \"name\": \"%s\"}", i ? ", " : "",
			     text_of(unpack_at(u.root, i), "kind", kind, sizeof kind),
			     text_of(unpack_at(u.root, i), "name", name, sizeof name));
	(void)puts("]}");
	unpack_free(&u);
}

int command_validate(const struct args *args, struct err *e)
{
	char below[PATH_BYTES_MAX];
	struct buf packed = {0};
	int n;

	if (!args->file)
		return err_set(e, PROTO_E_INVALID, "-f FILE is missing (- for standard input)");
	n = is_directory(args->file) ? cli_read_directory(args->file, &packed, below, e)
				     : validate_file(args->file, &packed, e);
	if (n >= 0 && args->json)
		print_objects(&packed);
	else if (n >= 0)
		(void)printf("%d valid document%s\n", n, n == 1 ? "" : "s");
	buf_free(&packed);
	return n < 0 ? PROTO_E_INVALID : 0;
}
