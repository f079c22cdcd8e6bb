/* SPDX-License-Identifier: Apache-2.0
 * Runs debsecan on package lists. */
#include "features/policy/debsecan.h"

#include "base/codec.h"
#include "features/policy/policy.h"
#include "features/policy/versions.h"

#include <errno.h>
#include <ftw.h>
#include <glob.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <zlib.h>

#define DIR_PREFIX    "/tmp/kedge-debsecan-"
#define ABANDONED_SEC (12 * 3600L)
#define FEED_DAYS_MAX 30
#define TIMEOUT       (150 * USEC_PER_SEC) /* less than a job's worker may be silent */

struct debsecan_feed {
	char suite[NAME_BYTES_MAX];
	struct debsecan_version version;
	json_t *listed;
	struct err problem;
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

static int remove_cb(const char *path, const struct stat *, int, struct FTW *)
{
	return remove(path);
}

static void remove_dir(const char *path)
{
	(void)nftw(path, remove_cb, 2, FTW_DEPTH | FTW_PHYS);
}

/* A cancelled scan is killed, so it cannot clean up. */
static void remove_abandoned(void)
{
	struct stat st;
	glob_t found;

	if (glob(DIR_PREFIX "*", 0, NULL, &found) != 0)
		return;
	for (char **path = found.gl_pathv; *path; path++)
		if (lstat(*path, &st) == 0 && st.st_uid == geteuid() &&
		    st.st_mtime < (time_t)(clock_wall() / USEC_PER_SEC) - ABANDONED_SEC)
			remove_dir(*path);
	globfree(&found);
}

int debsecan_open(struct debsecan *d, struct err *e)
{
	struct buf help = {0};
	int rc = run((const char *const[]){"debsecan", "--help", NULL}, &help, e);

	buf_free(&help);
	remove_abandoned();
	text_fit(d->dir, sizeof d->dir, DIR_PREFIX "XXXXXX");
	if (rc == 0 && !mkdtemp(d->dir))
		return err_set(e, -errno, "create %s: %s", d->dir, strerror(errno));
	return rc;
}

void debsecan_close(struct debsecan *d)
{
	const struct debsecan_feed *feeds = (const void *)d->feeds.data;

	for (size_t i = 0; i < d->feeds.len / sizeof *feeds; i++)
		json_decref(feeds[i].listed);
	remove_dir(d->dir);
	buf_free(&d->feeds);
}

/* The end of the year of its newest CVE. Unlike the time of the file, that survives copying. */
static time_t latest_time(const char *names, const char *end)
{
	long newest = 0;

	for (const char *at = names; (at = memmem(at, (size_t)(end - at), "\nCVE-", 5)); at++) {
		long year = strtol(at + 5, NULL, 10);

		newest = year > newest && year <= 9999 ? year : newest;
	}
	return timegm(&(struct tm){.tm_year = (int)newest + 1 - 1900, .tm_mday = 1});
}

/* An empty line ends each section. The second lists the affected packages: without any, every system would pass. */
static int check_feed(const char *path, time_t modified, struct debsecan_feed *ret, struct err *e)
{
	char *text = xcalloc(1, DEBSECAN_FEED_BYTES_MAX + 1);
	uLongf n = DEBSECAN_FEED_BYTES_MAX;
	char *gap = NULL;
	struct buf packed = {0};
	int rc = file_read(path, DEBSECAN_FEED_BYTES_MAX, &packed, e);

	if (rc == 0 && uncompress((Bytef *)text, &n, packed.data, packed.len) == Z_OK)
		gap = strstr(text, "\n\n");
	if (rc == 0 && (!gap || strcspn(gap + 2, "\n") == 0))
		rc = err_set(e, PROTO_E_INVALID, "the file is empty or damaged: copy it again");
	if (rc == 0 && gap) {
		time_t latest = latest_time(text, gap), made_by = modified < latest ? modified : latest;

		ret->version.digest = fnv64(FNV64_START, text, n);
		ret->version.made_by = made_by > 0 ? (usec_t)made_by * USEC_PER_SEC : 0;
		ret->listed = versions_index(gap + 2);
	}
	buf_free(&packed);
	free(text);
	return rc;
}

static time_t time_of(const char *url, const char *copy)
{
	size_t n = strlen(DEBSECAN_FILE_SCHEME);
	struct stat st;

	if (strncmp(url, DEBSECAN_FILE_SCHEME, n) == 0 && stat(url + n, &st) == 0)
		return st.st_mtime;
	return stat(copy, &st) == 0 ? st.st_mtime : 0;
}

/* Each release is tried once, because an unreachable server would cost a timeout for each system. */
static struct debsecan_feed feed_of(struct debsecan *d, const char *suite)
{
	char path[PATH_BYTES_MAX], url[2 * PATH_BYTES_MAX];
	struct debsecan_feed feed;

	for (size_t at = 0; at < d->feeds.len; at += sizeof feed) {
		memcpy(&feed, d->feeds.data + at, sizeof feed);
		if (strcmp(feed.suite, suite) == 0)
			return feed;
	}
	feed = (struct debsecan_feed){0};
	text_fit(feed.suite, sizeof feed.suite, suite);
	(void)snprintf(path, sizeof path, "%s/%s", d->dir, suite);
	(void)snprintf(url, sizeof url, "%s%s/%s", d->source[0] == '/' ? DEBSECAN_FILE_SCHEME : "", d->source, suite);
	if (d->download(d->ctx, url, path, &feed.problem) == 0)
		(void)check_feed(path, time_of(url, path), &feed, &feed.problem);
	buf_append(&d->feeds, &feed, sizeof feed);
	return feed;
}

/* The end of long-term support, as in Debian's distro-info-data. */
static int check_support(const char *suite, struct err *e)
{
	static const char *const ends[][2] = {{"stretch", "2022-06-30"},
					      {"buster", "2024-06-30"},
					      {"bullseye", "2026-08-31"},
					      {"bookworm", "2028-06-30"},
					      {"trixie", "2030-06-30"}};
	char today[32];

	clock_format(clock_wall(), today, sizeof today);
	for (size_t i = 0; i < ARRAY_LEN(ends); i++)
		if (strcmp(suite, ends[i][0]) == 0 && strncmp(today, ends[i][1], strlen(ends[i][1])) > 0)
			return err_set(e, PROTO_E_INVALID,
				       "security support for Debian %s ended on %s: upgrade to a newer release", suite,
				       ends[i][1]);
	return 0;
}

static int fetch_feed(struct debsecan *d, const char *suite, const json_t **ret_listed, struct err *e)
{
	const struct debsecan_feed feed = feed_of(d, suite);

	d->feed = feed.version;
	text_fit(d->suite, sizeof d->suite, suite);
	*ret_listed = feed.listed;
	if (feed.problem.code && check_support(suite, e) < 0)
		return e->code;
	return feed.problem.code ? err_set(e, feed.problem.code, "no feed for %s: %s", suite, feed.problem.text) : 0;
}

int debsecan_run(struct debsecan *d, const char *release, const char *status, struct buf *ret, struct err *e)
{
	char suite[NAME_BYTES_MAX], path[PATH_BYTES_MAX], source[PATH_BYTES_MAX];
	struct buf packages = {0};
	const json_t *listed;
	int rc;

	if (!packages_suite(release, suite) || !strstr(status, "Package: "))
		return err_set(e, PROTO_E_INVALID, "it is not a Debian system");
	(void)snprintf(path, sizeof path, "%s/dpkg-status", d->dir);
	(void)snprintf(source, sizeof source, "file://%s/", d->dir);
	rc = fetch_feed(d, suite, &listed, e);
	packages_normalize(release, status, listed, &packages);
	if (rc == 0)
		rc = file_replace(path, packages.data, packages.len - 1, 0600, e);
	if (rc == 0)
		rc = run(
			(const char *const[]){"debsecan", "--suite", suite, "--source", source, "--status", path, NULL},
			ret, e);
	buf_free(&packages);
	return rc;
}

int debsecan_check_age(const struct debsecan *d, const struct debsecan_version *feed, struct err *e)
{
	usec_t now = clock_wall();
	unsigned days = now > feed->made_by ? (unsigned)((now - feed->made_by) / USEC_PER_SEC / 86400) : 0;

	return days > FEED_DAYS_MAX
		       ? err_set(e, PROTO_E_INVALID, "the feed is at least %u days old: download a current one", days)
		       : check_support(d->suite, e);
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
