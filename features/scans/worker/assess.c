/* SPDX-License-Identifier: Apache-2.0
 * The worker's part of a scan: turns package lists into findings. */
#include "agent/worker/task.h"
#include "features/policy/debsecan.h"
#include "features/scans/protocol.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <utime.h>

#define FEED_DAYS_MAX 30
#define FILE_SCHEME   "file://"

static int collect_cb(void *feed, const void *p, size_t n, struct err *e)
{
	buf_append(feed, p, n);
	return ((struct buf *)feed)->len > DEBSECAN_FEED_BYTES_MAX ? err_set(e, -EINVAL, "the file exceeds 64 MiB") : 0;
}

static int read_local(const char *path, struct buf *ret, time_t *ret_modified, struct err *e)
{
	struct stat st;

	*ret_modified = stat(path, &st) == 0 ? st.st_mtime : 0;
	return file_read(path, DEBSECAN_FEED_BYTES_MAX, ret, e);
}

static int download(const void *worker, const char *url, const char *path, struct err *e)
{
	struct utimbuf times = {0};
	struct buf feed = {0};
	int rc = strncmp(url, FILE_SCHEME, strlen(FILE_SCHEME)) == 0
			 ? read_local(url + strlen(FILE_SCHEME), &feed, &times.modtime, e)
			 : http_get_trusted(worker, url, collect_cb, &feed, &times.modtime, e);

	if (rc == 0)
		rc = file_replace(path, feed.data, feed.len, 0600, e);
	if (rc == 0 && times.modtime && utime(path, &times) < 0)
		rc = err_set(e, -EIO, "set the time of %s: %s", path, strerror(errno));
	buf_free(&feed);
	return rc;
}

static enum severity severity_of(const char *notes)
{
	for (enum severity s = 0; s < SEVERITIES; s++)
		if (strstr(notes, severity_names[s]))
			return s;
	return SEVERITY_UNRATED;
}

/* Count all findings, and list as many of the worst as fit. */
static void summarize(char *output, size_t bytes_max, struct scan_record *r, struct buf *ret)
{
	const char *worst[SEVERITIES][SCAN_FINDINGS_MAX] = {0};
	size_t listed = 0;

	for (char *line; (line = debsecan_next(&output));) {
		char *notes = strstr(line, DEBSECAN_FIXABLE);
		enum severity s;

		if (!notes) {
			r->unfixed++;
			continue;
		}
		s = severity_of(notes);
		*notes = '\0';
		if (r->fixable[s] < SCAN_FINDINGS_MAX)
			worst[s][r->fixable[s]] = line;
		r->fixable[s]++;
	}
	for (enum severity s = 0; s < SEVERITIES; s++)
		for (size_t i = 0; i < r->fixable[s] && listed++ < SCAN_FINDINGS_MAX; i++) {
			buf_printf(ret, "%s %.100s\n", severity_names[s], worst[s][i]);
			if (ret->len <= bytes_max)
				r->text.n = ret->len;
		}
	r->text.p = ret->data;
}

/* An old feed proves a finding, but not that there is none. */
static void check_age(const struct debsecan *d, struct scan_record *r)
{
	long long days = ((time_t)(clock_wall() / USEC_PER_SEC) - d->modified) / 86400;

	for (enum severity s = 0; s < SEVERITIES; s++)
		if (r->fixable[s] > 0)
			return;
	if (days > FEED_DAYS_MAX)
		(void)snprintf(r->error, sizeof r->error, "the feed is %lld days old: update its copy", days);
}

/* False: debsecan has no result for the system. */
static bool assess(struct debsecan *d, struct scan_record r, size_t bytes_max, struct err *e)
{
	struct buf text = {0}, output = {0}, findings = {0}, packed = {0};
	bool has_result;

	buf_append(&text, r.text.p, r.text.n);
	buf_append(&text, "", 1);
	r.text.n = 0;
	if (r.error[0])
		(void)err_set(e, -EAGAIN, "%s", r.error);
	else if (debsecan_run(d, (char *)text.data, (char *)text.data, &output, e) < 0)
		text_fit(r.error, sizeof r.error, e->text);
	else
		summarize((char *)output.data, bytes_max, &r, &findings);
	has_result = !r.error[0];
	if (has_result)
		check_age(d, &r);
	message_encode(&scan_record_type, &r, &packed);
	CHECK(fwrite(packed.data, packed.len, 1, stdout) == 1 && fflush(stdout) == 0);
	buf_free(&text);
	buf_free(&output);
	buf_free(&findings);
	buf_free(&packed);
	return has_result;
}

/* It fails if no system can be assessed, because another node may reach the feed. */
static int run(const struct worker *w, struct err *e)
{
	struct scan_job job = {0};
	struct debsecan d = {.source = job.source, .download = download, .ctx = w};
	struct message_bin rest;
	struct scan_record r;
	bool has_any = false;
	struct stat st;

	if (message_decode(&scan_job_type, w->request.spec.p, w->request.spec.n, &job, NULL) < 0 || !job.n_systems ||
	    fstat(WORKER_INPUT_FD, &st) < 0)
		return err_set(e, -EINVAL, "malformed job spec");
	rest.n = (size_t)st.st_size;
	rest.p = mmap(NULL, rest.n, PROT_READ, MAP_PRIVATE, WORKER_INPUT_FD, 0);
	if (rest.p == MAP_FAILED)
		return err_set(e, -EIO, "read the package lists: %s", strerror(errno));
	if (debsecan_open(&d, e) < 0)
		return -EAGAIN;
	while (scan_record_next(&rest, &r)) {
		worker_progress(0, 0);
		has_any |= assess(&d, r, SCAN_RESULTS_BYTES_MAX / job.n_systems - SCAN_RECORD_BYTES_MAX,
				  e->code ? &(struct err){0} : e);
	}
	debsecan_close(&d);
	return has_any ? 0 : -EAGAIN;
}

const struct worker_task scans_tasks[] = {{SCAN_KIND, run}, {0}};
