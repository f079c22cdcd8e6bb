/* SPDX-License-Identifier: Apache-2.0
 * Runs debsecan on this machine, for the package lists of nodes and guests. The feed is kept in a temporary directory.
 */
#include "features/policy/cli/compliance.h"
#include "features/policy/policy.h"
#include "net/http/http.h"

#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FEED    "https://security-tracker.debian.org/tracker/debsecan/release/1"
#define TIMEOUT (300 * USEC_PER_SEC)

struct scan {
	const struct args *args;
	char dir[64];
	struct pack *out;
};

static void output_cb(void *ctx, const char *part, size_t n)
{
	buf_append(ctx, part, n);
}

/* Append all that it prints to @ret, as a string. */
static int run(const char *const *argv, struct buf *ret, struct err *e)
{
	struct buf start = {0};
	int rc = child_run(&(struct child){.argv = argv, .patience = TIMEOUT, .told = output_cb, .ctx = ret}, &start);

	buf_free(&start);
	buf_append(ret, "", 1);
	if (rc == 127)
		return err_set(e, PROTO_E_NOT_FOUND, "%s is not installed on this machine: apt install %s", argv[0],
			       argv[0]);
	return rc ? err_set(e, PROTO_E_UNREACHABLE, "%s failed: %.200s", argv[0], text_line((char *)ret->data)) : 0;
}

static int download(const char *url, const char *path, struct err *e)
{
	const struct http_settings settings = {
		.protocols = "all", .connect_sec = 20, .timeout_ms = TIMEOUT / USEC_PER_MS};
	FILE *to = fopen(path, "we");
	int rc;

	if (!to)
		return err_set(e, PROTO_E_INTERNAL, "create %s: %s", path, strerror(errno));
	rc = http_download(url, &settings, to, e);
	(void)fclose(to);
	if (rc == 0)
		return 0;
	(void)unlink(path);
	return err_wrap(e, rc == -ENOENT ? PROTO_E_NOT_FOUND : PROTO_E_UNREACHABLE, "curl failed");
}

static int fetch_feed(const struct scan *s, const char *suite, struct err *e)
{
	const char *source = option_value(s->args, "--source") ? option_value(s->args, "--source") : FEED;
	char path[PATH_BYTES_MAX], url[2 * PATH_BYTES_MAX];
	int rc = 0;

	(void)snprintf(path, sizeof path, "%s/%s", s->dir, suite);
	(void)snprintf(url, sizeof url, "%s%s/%s", source[0] == '/' ? "file://" : "", source, suite);
	if (access(path, F_OK) != 0)
		rc = download(url, path, e);
	return rc < 0 ? err_wrap(e, rc, "no feed for %s (see --source)", suite) : 0;
}

static int run_debsecan(const struct scan *s, const char *release, const char *status, struct buf *ret, struct err *e)
{
	char suite[NAME_BYTES_MAX], path[PATH_BYTES_MAX], source[PATH_BYTES_MAX];
	struct buf packages = {0};
	int rc;

	if (!packages_suite(release, suite) || !strstr(status, "Package: "))
		return err_set(e, PROTO_E_INVALID, "it is not a Debian system");
	(void)snprintf(path, sizeof path, "%s/dpkg-status", s->dir);
	(void)snprintf(source, sizeof source, "file://%s/", s->dir);
	packages_filter(status, &packages);
	rc = fetch_feed(s, suite, e);
	if (rc == 0)
		rc = file_replace(path, packages.data, packages.len - 1, 0600, e);
	if (rc == 0)
		rc = run(
			(const char *const[]){"debsecan", "--suite", suite, "--source", source, "--status", path, NULL},
			ret, e);
	buf_free(&packages);
	return rc;
}

static int scan_node(const struct scan *s, const char *name, struct buf *ret, struct err *e)
{
	char *release = xcalloc(2, FRAME_BYTES_MAX), *packages = release + FRAME_BYTES_MAX;
	struct rpc_answer answer = {0};
	int rc = ask_call(s->args, ASK_READ, "node.packages", PARAMS({"node", name}), &answer, e);

	(void)unpack_str(unpack_key(answer.result, "release"), release, FRAME_BYTES_MAX);
	(void)unpack_str(unpack_key(answer.result, "packages"), packages, FRAME_BYTES_MAX);
	if (rc == 0)
		rc = run_debsecan(s, release, packages, ret, e);
	rpc_free(&answer);
	free(release);
	return rc;
}

static int scan_guest(const struct scan *s, const char *name, struct buf *ret, struct err *e)
{
	struct buf release = {0}, status = {0};
	int rc = guest_read_file(s->args, name, PACKAGES_RELEASE_PATH, PACKAGES_FILE_BYTES_MAX, &release, e);

	if (rc == 0)
		rc = guest_read_file(s->args, name, PACKAGES_STATUS_PATH, PACKAGES_FILE_BYTES_MAX, &status, e);
	if (rc == 0)
		rc = run_debsecan(s, (char *)release.data, (char *)status.data, ret, e);
	buf_free(&release);
	buf_free(&status);
	return rc;
}

/* A line is "CVE-2030-1234 PACKAGE (fixed, high urgency)", where "fixed" means that a fix can be installed. */
static void pack_findings(char *lines, struct pack *p)
{
	size_t fixable = 0, all = 0;
	char text[CELL_BYTES];

	pack_key(p, "vulnerabilities");
	pack_array(p);
	while (lines) {
		char *line = strsep(&lines, "\n"), *fixed = strstr(line, " (fixed");

		if (strncmp(line, "CVE-", 4) != 0 && strncmp(line, "TEMP-", 5) != 0)
			continue;
		all++;
		fixable += fixed != NULL;
		if (fixed)
			(void)snprintf(text, sizeof text, "%.*s (fix available%s", (int)(fixed - line), line,
				       fixed + strlen(" (fixed"));
		pack_str(p, text_line(fixed ? text : line));
	}
	pack_end(p);
	(void)snprintf(text, sizeof text, "known vulnerabilities: %zu, with an available fix: %zu", all, fixable);
	pack_kv_str(p, "result", fixable ? "violated" : "passed");
	pack_kv_str(p, "evidence", text);
}

static void scan_one(const struct scan *s, const char *kind, const struct msgpack_object *object)
{
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	struct buf output = {0};
	struct err e = {0};

	pack_map(s->out);
	pack_kv_str(s->out, "kind", kind);
	pack_kv_str(s->out, "name", text_of(object, "name", name, sizeof name));
	pack_kv_str(s->out, "project", text_of(object, "project", project, sizeof project));
	if (isatty(STDERR_FILENO))
		(void)fprintf(stderr, "Checking %s %s\n", kind, name);
	if ((strcmp(kind, "node") == 0 ? scan_node : scan_guest)(s, name, &output, &e) == 0) {
		pack_findings((char *)output.data, s->out);
	} else {
		pack_kv_str(s->out, "result", "unchecked");
		pack_kv_str(s->out, "evidence", text_line(e.text));
	}
	pack_end(s->out);
	buf_free(&output);
}

static int remove_cb(const char *path, const struct stat *st KEDGE_UNUSED, int type KEDGE_UNUSED,
		     struct FTW *at KEDGE_UNUSED)
{
	return remove(path);
}

int vulnerabilities_scan(const struct args *args, const struct msgpack_object *status, struct pack *p, struct err *e)
{
	struct scan s = {args, "/tmp/kedge-debsecan-XXXXXX", p};
	const struct msgpack_object *object;
	struct buf help = {0};
	int rc = run((const char *const[]){"debsecan", "--help", NULL}, &help, e);

	buf_free(&help);
	if (rc < 0)
		return rc;
	if (!mkdtemp(s.dir))
		return err_set(e, -errno, "create %s: %s", s.dir, strerror(errno));
	for (size_t i = 0; (object = unpack_at(unpack_key(status, "nodes"), i)); i++)
		scan_one(&s, "node", object);
	for (size_t i = 0; (object = unpack_at(unpack_key(status, "vms"), i)); i++)
		scan_one(&s, "vm", object);
	(void)nftw(s.dir, remove_cb, 2, FTW_DEPTH | FTW_PHYS);
	return 0;
}
