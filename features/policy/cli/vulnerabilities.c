/* SPDX-License-Identifier: Apache-2.0
 * Runs debsecan on this machine, for the package lists of nodes and guests. */
#include "features/policy/cli/compliance.h"
#include "features/policy/debsecan.h"
#include "features/policy/policy.h"
#include "net/http/http.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FEED    "https://security-tracker.debian.org/tracker/debsecan/release/1"
#define TIMEOUT (300 * USEC_PER_SEC)

struct scan {
	const struct args *args;
	struct debsecan debsecan;
	struct pack *out;
};

static int download(const void *, const char *url, const char *path, struct err *e)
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
	return err_wrap(e, rc == -ENOENT ? PROTO_E_NOT_FOUND : PROTO_E_UNREACHABLE, "curl failed (see --source)");
}

static int scan_node(struct scan *s, const char *name, struct buf *ret, struct err *e)
{
	char *release = xcalloc(2, FRAME_BYTES_MAX), *packages = release + FRAME_BYTES_MAX;
	struct rpc_answer answer = {0};
	int rc = ask_call(s->args, ASK_READ, "node.packages", ARGS(ARG_STR("node", name)), &answer, e);

	(void)unpack_str(unpack_key(answer.result, "kernel"), release, FRAME_BYTES_MAX);
	(void)unpack_str(unpack_key(answer.result, "release"), release + strlen(release),
			 FRAME_BYTES_MAX - strlen(release));
	(void)unpack_str(unpack_key(answer.result, "packages"), packages, FRAME_BYTES_MAX);
	if (rc == 0)
		rc = debsecan_run(&s->debsecan, release, packages, ret, e);
	rpc_free(&answer);
	free(release);
	return rc;
}

static int scan_guest(struct scan *s, const char *name, struct buf *ret, struct err *e)
{
	struct buf release = {0}, status = {0};
	int rc = guest_read_file(s->args, name, PACKAGES_RELEASE_PATH, PACKAGES_FILE_BYTES_MAX, &release, e);

	if (rc == 0) {
		release.data[release.len - 1] = '\n';
		rc = guest_read_file(s->args, name, PACKAGES_KERNEL_PATH, PACKAGES_FILE_BYTES_MAX, &release, e);
	}
	if (rc == 0)
		rc = guest_read_file(s->args, name, PACKAGES_STATUS_PATH, PACKAGES_FILE_BYTES_MAX, &status, e);
	if (rc == 0)
		rc = debsecan_run(&s->debsecan, (char *)release.data, (char *)status.data, ret, e);
	buf_free(&release);
	buf_free(&status);
	return rc;
}

static bool is_vulnerable(const char *output)
{
	return strstr(output, DEBSECAN_FIXABLE) || strstr(output, DEBSECAN_URGENT);
}

static void pack_findings(char *lines, struct pack *p)
{
	const char *result = is_vulnerable(lines) ? "violated" : "passed";
	size_t fixable = 0, all = 0;
	char text[CELL_BYTES];

	pack_key(p, "vulnerabilities");
	pack_array(p);
	for (char *line; (line = debsecan_next(&lines));) {
		const char *fixed = strstr(line, DEBSECAN_FIXABLE);

		all++;
		fixable += fixed != NULL;
		if (fixed)
			(void)snprintf(text, sizeof text, "%.*s (fix available%s", (int)(fixed - line), line,
				       fixed + strlen(DEBSECAN_FIXABLE));
		pack_str(p, text_line(fixed ? text : line));
	}
	pack_end(p);
	(void)snprintf(text, sizeof text, "known vulnerabilities: %zu, with an available fix: %zu", all, fixable);
	pack_kv_str(p, "result", result);
	pack_kv_str(p, "evidence", text);
}

static void scan_one(struct scan *s, const char *kind, const struct msgpack_object *object)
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
	if ((strcmp(kind, "node") == 0 ? scan_node : scan_guest)(s, name, &output, &e) == 0 &&
	    (is_vulnerable((char *)output.data) || debsecan_check_age(&s->debsecan, &s->debsecan.feed, &e) == 0)) {
		pack_findings((char *)output.data, s->out);
	} else {
		pack_kv_str(s->out, "result", "unchecked");
		pack_kv_str(s->out, "evidence", text_line(e.text));
	}
	pack_end(s->out);
	buf_free(&output);
}

int vulnerabilities_scan(const struct args *args, const struct msgpack_object *status, struct pack *p, struct err *e)
{
	const char *source = option_value(args, "--source");
	struct scan s = {args, {.source = source ? source : FEED, .download = download}, p};
	const struct msgpack_object *object;

	if (debsecan_open(&s.debsecan, e) < 0)
		return e->code;
	for (size_t i = 0; (object = unpack_at(unpack_key(status, "nodes"), i)); i++)
		scan_one(&s, "node", object);
	for (size_t i = 0; (object = unpack_at(unpack_key(status, "vms"), i)); i++)
		scan_one(&s, "vm", object);
	debsecan_close(&s.debsecan);
	return 0;
}
