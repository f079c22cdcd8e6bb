/* SPDX-License-Identifier: Apache-2.0
 * Runs debsecan on package lists. */
#include "features/policy/debsecan.h"

#include "features/policy/policy.h"

#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TIMEOUT (150 * USEC_PER_SEC) /* less than a job's worker may be silent */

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

static int remove_cb(const char *path, const struct stat *st KEDGE_UNUSED, int type KEDGE_UNUSED,
		     struct FTW *at KEDGE_UNUSED)
{
	return remove(path);
}

int debsecan_open(struct debsecan *d, struct err *e)
{
	struct buf help = {0};
	int rc = run((const char *const[]){"debsecan", "--help", NULL}, &help, e);

	buf_free(&help);
	text_fit(d->dir, sizeof d->dir, "/tmp/kedge-debsecan-XXXXXX");
	if (rc == 0 && !mkdtemp(d->dir))
		return err_set(e, -errno, "create %s: %s", d->dir, strerror(errno));
	return rc;
}

void debsecan_close(const struct debsecan *d)
{
	(void)nftw(d->dir, remove_cb, 2, FTW_DEPTH | FTW_PHYS);
}

static int fetch_feed(const struct debsecan *d, const char *suite, struct err *e)
{
	char path[PATH_BYTES_MAX], url[2 * PATH_BYTES_MAX];
	int rc = 0;

	(void)snprintf(path, sizeof path, "%s/%s", d->dir, suite);
	(void)snprintf(url, sizeof url, "%s%s/%s", d->source[0] == '/' ? "file://" : "", d->source, suite);
	if (access(path, F_OK) != 0)
		rc = d->download(d->ctx, url, path, e);
	return rc < 0 ? err_wrap(e, rc, "no feed for %s", suite) : 0;
}

int debsecan_run(const struct debsecan *d, const char *release, const char *status, struct buf *ret, struct err *e)
{
	char suite[NAME_BYTES_MAX], path[PATH_BYTES_MAX], source[PATH_BYTES_MAX];
	struct buf packages = {0};
	int rc;

	if (!packages_suite(release, suite) || !strstr(status, "Package: "))
		return err_set(e, PROTO_E_INVALID, "it is not a Debian system");
	(void)snprintf(path, sizeof path, "%s/dpkg-status", d->dir);
	(void)snprintf(source, sizeof source, "file://%s/", d->dir);
	packages_filter(status, &packages);
	rc = fetch_feed(d, suite, e);
	if (rc == 0)
		rc = file_replace(path, packages.data, packages.len - 1, 0600, e);
	if (rc == 0)
		rc = run(
			(const char *const[]){"debsecan", "--suite", suite, "--source", source, "--status", path, NULL},
			ret, e);
	buf_free(&packages);
	return rc;
}

char *debsecan_next(char **output)
{
	while (*output) {
		char *line = strsep(output, "\n");

		if (strncmp(line, "CVE-", 4) == 0 || strncmp(line, "TEMP-", 5) == 0)
			return line;
	}
	return NULL;
}
