/* SPDX-License-Identifier: Apache-2.0
 * `kedge support-bundle`: collects whatever is available, because it is needed when parts of a cluster have failed. */
#include "base/date.h"
#include "cli/convert.h"
#include "cli/feature.h"
#include "cli/support/support.h"
#include "proto/resource/resource.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define EVENTS_LIMIT    1000
#define LOG_LINES       5000
#define MACHINE_TIMEOUT (120 * USEC_PER_SEC)

static const struct cli_report core_reports[] = {
	{"cluster/status.json", "status"},          {"cluster/events.json", "events"},
	{"cluster/jobs.json", "job.list"},          {"cluster/images.json", "image.list"},
	{"cluster/certificates.json", "cert.list"}, {0},
};

/* Frees @response. Returns a negative code only if further requests would fail too. */
static int add_response(struct support_bundle *b, const char *file, int rc, struct rpc_answer *response, struct err *e)
{
	if (rc == 0)
		support_bundle_add_json(b, file, response->result);
	rpc_free(response);
	if (call_is_transient(rc))
		return rc;
	if (rc < 0)
		support_bundle_add_error(b, file, e->text);
	return deadline_passed() ? err_set(e, PROTO_E_TIMED_OUT, "stopped at the timeout") : 0;
}

static int ask_query(const struct args *args, const char *method, struct rpc_answer *ret, struct err *e)
{
	return ask_call(args, ASK_READ, method,
			ARGS(ARG_IF(strcmp(method, "events") == 0, ARG_U64("limit", EVENTS_LIMIT))), ret, e);
}

static int add_reports(struct support_bundle *b, const struct args *args, const struct cli_report *reports,
		       struct err *e)
{
	int rc = 0;

	for (const struct cli_report *r = reports; rc == 0 && r && r->file; r++) {
		struct rpc_answer response = {0};

		rc = ask_query(args, r->method, &response, e);
		rc = add_response(b, r->file, rc, &response, e);
	}
	return rc;
}

/* Fails only if not even the status is available. */
static int add_cluster(struct support_bundle *b, const struct args *given, struct err *e)
{
	struct rpc_answer response = {0};
	struct args args = *given;
	int status_rc = ask_query(&args, "status", &response, e), rc = status_rc;

	args.stale |= flag_of(response.result, "stale") || !flag_of(response.result, "quorum");
	rpc_free(&response);
	if (rc == 0)
		rc = add_reports(b, &args, core_reports, e);
	for (const struct cli_feature *const *f = registered_cli; rc == 0 && *f; f++)
		rc = add_reports(b, &args, (*f)->reports, e);
	for (size_t i = 0; rc == 0 && kind_at(i); i++) {
		char file[2 * NAME_BYTES_MAX];

		(void)snprintf(file, sizeof file, "cluster/resources/%s.json", kind_at(i)->name);
		rc = ask_all_pages(&args, "resource.list", kind_at(i)->name, "resources", &response, e);
		rc = add_response(b, file, rc, &response, e);
	}
	if (rc < 0)
		support_bundle_add_error(b, "cluster", e->text);
	return status_rc;
}

static int add_log(struct support_bundle *b, const struct args *args, const char *node, const char *log)
{
	static char text[FRAME_BYTES_MAX];
	struct rpc_answer response = {0};
	char file[2 * NAME_BYTES_MAX];
	struct err e = {0};
	int rc;

	(void)snprintf(file, sizeof file, "nodes/%s/%s.txt", node, log);
	rc = ask_call(args, ASK_READ, "node.logs",
		      ARGS(ARG_STR("node", node), ARG_STR("log", log), ARG_U64("limit", LOG_LINES)), &response, &e);
	if (rc < 0)
		support_bundle_add_error(b, file, e.text);
	else if (unpack_str(unpack_key(response.result, "text"), text, sizeof text))
		support_bundle_add_text(b, file, &(struct buf){.data = (uint8_t *)text, .len = strlen(text)});
	rpc_free(&response);
	return rc;
}

static void add_logs(struct support_bundle *b, const struct args *args)
{
	const struct msgpack_object *node;
	struct rpc_answer status = {0};
	char name[NAME_BYTES_MAX];
	struct err e = {0};

	if (ask_query(args, "status", &status, &e) < 0)
		support_bundle_add_error(b, "nodes", e.text);
	for (size_t i = 0; (node = unpack_at(unpack_key(status.result, "nodes"), i)); i++)
		if (strcmp(text_of(node, "role", name, sizeof name), "witness") != 0 &&
		    name_is_valid(text_of(node, "name", name, sizeof name)) && add_log(b, args, name, "kedge") == 0)
			(void)add_log(b, args, name, "kernel");
	rpc_free(&status);
}

static int collect(struct support_bundle *b, const struct args *args, struct err *e)
{
	const char *dir = context_dir(args);

	if (args->site || context_is_remote(args)) {
		int rc = add_cluster(b, args, e);

		if (rc == 0)
			add_logs(b, args);
		return rc;
	}
	if (access(dir, R_OK) < 0)
		return err_set(e, PROTO_E_INVALID,
			       "read %.200s: %s (run this as root on a node, or specify --dir or --context)", dir,
			       strerror(errno));
	support_bundle_add_machine(b, dir, deadline_or(MACHINE_TIMEOUT));
	(void)add_cluster(b, args, e);
	return 0;
}

static bool is_stdout(const char *path)
{
	return strcmp(path, "-") == 0;
}

static int check_output(const struct args *args, const char *path, struct err *e)
{
	struct stat st;

	if (!is_stdout(path) && lstat(path, &st) == 0)
		return err_set(e, PROTO_E_EXISTS, "%.200s already exists: specify a new file with --output", path);
	if (is_stdout(path) && (args->json || isatty(STDOUT_FILENO)))
		return err_set(e, PROTO_E_INVALID,
			       "--output - prints the archive: redirect the output, and omit --json");
	return 0;
}

static int write_output(const char *path, const struct buf *archive, struct err *e)
{
	bool is_written;
	FILE *f;

	(void)umask(0077);
	f = is_stdout(path) ? stdout : fopen(path, "wxe");
	if (!f)
		return err_set(e, -errno, "create %.200s: %s (specify another file with --output)", path,
			       strerror(errno));
	is_written = fwrite(archive->data, 1, archive->len, f) == archive->len;
	if (fclose(f) == 0 && is_written)
		return 0;
	(void)err_set(e, -errno, "write %.200s: %s (specify another file with --output)", path, strerror(errno));
	if (!is_stdout(path))
		(void)unlink(path);
	return e->code;
}

static void report(const struct args *args, const char *path, size_t bytes, const struct buf *errors)
{
	char name[PATH_BYTES_MAX], text[PATH_BYTES_MAX];
	const struct msgpack_object *error;
	struct unpack result = {0};
	struct buf packed = {0};
	struct pack p = {.out = &packed};

	pack_map(&p);
	pack_kv_str(&p, "file", path);
	pack_kv_u64(&p, "bytes", bytes);
	pack_key(&p, "errors");
	pack_raw(&p, errors->data, errors->len);
	pack_end(&p);
	CHECK(unpack_open(&result, packed.data, packed.len) == 0);
	for (size_t i = 0; !args->json && (error = unpack_at(unpack_key(result.root, "errors"), i)); i++)
		print_warning("%s: %s", text_of(error, "name", name, sizeof name),
			      text_of(error, "error", text, sizeof text));
	if (args->json)
		print_json(result.root, 0);
	else if (!is_stdout(path))
		(void)printf("wrote %s (%zu KiB); it contains names and addresses, so review it before you share it\n",
			     path, (bytes + 1023) >> 10);
	unpack_free(&result);
	buf_free(&packed);
}

int command_support_bundle(const struct args *args, struct err *e)
{
	char directory[NAME_BYTES_MAX], default_path[2 * NAME_BYTES_MAX];
	const char *path = args->output ? args->output : default_path;
	struct buf archive = {0}, errors = {0};
	struct support_bundle *b;
	int rc;

	CHECK(date_format(clock_wall(), "kedge-support-%Y%m%d-%H%M%S", directory, sizeof directory) > 0);
	(void)snprintf(default_path, sizeof default_path, "%s.tar.gz", directory);
	rc = check_output(args, path, e);
	if (rc < 0)
		return rc;
	if (isatty(STDERR_FILENO))
		(void)fprintf(stderr, "collecting logs and cluster state...\n");
	deadline_disarm(); /* a timeout ends the collection, and keeps what it has */
	b = support_bundle_open(directory);
	rc = collect(b, args, e);
	support_bundle_close(b, &archive, &errors);
	if (rc == 0)
		rc = write_output(path, &archive, e);
	if (rc == 0)
		report(args, path, archive.len, &errors);
	buf_free(&archive);
	buf_free(&errors);
	return rc;
}
