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

struct assessment {
	struct scan_job job;
	struct debsecan debsecan;
	struct message_bin input;
	size_t text_bytes_max; /* of one record */
};

static int collect_cb(void *feed, const void *p, size_t n, struct err *e)
{
	buf_append(feed, p, n);
	return ((struct buf *)feed)->len > DEBSECAN_FEED_BYTES_MAX ? err_set(e, -EINVAL, "the file exceeds 64 MiB") : 0;
}

static int download(const void *worker, const char *url, const char *path, struct err *e)
{
	struct utimbuf times = {0};
	struct buf feed = {0};
	size_t n = strlen(DEBSECAN_FILE_SCHEME);
	int rc = strncmp(url, DEBSECAN_FILE_SCHEME, n) == 0
			 ? file_read(url + n, DEBSECAN_FEED_BYTES_MAX, &feed, e)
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

/* Count all findings, and list as many of the worst as fit. Of those without a fix, only the high ones are listed. */
static void summarize(const struct assessment *a, char *output, struct scan_record *r, struct buf *ret)
{
	const char *worst[SEVERITIES][SCAN_FINDINGS_MAX] = {0};
	size_t listed = 0, n[SEVERITIES] = {0};

	for (char *line; (line = debsecan_next(&output));) {
		enum severity s = severity_of(strchrnul(line, '('));

		if (strstr(line, DEBSECAN_FIXABLE)) {
			r->fixable[s]++;
		} else {
			r->unfixed++;
			if (s != SEVERITY_HIGH || !a->job.rates_unfixed)
				continue;
			r->unfixed_high++;
		}
		if (n[s] < SCAN_FINDINGS_MAX)
			worst[s][n[s]++] = line;
	}
	for (enum severity s = 0; s < SEVERITIES; s++)
		for (size_t i = 0; i < n[s] && worst[s][i] && listed++ < SCAN_FINDINGS_MAX; i++) {
			const char *line = worst[s][i];

			buf_printf(ret, "%s %.*s%s\n", severity_names[s], (int)strcspn(line, "(") - 1, line,
				   strstr(line, DEBSECAN_FIXABLE) ? "" : " (no fix yet)");
			if (ret->len <= a->text_bytes_max)
				r->text.n = ret->len;
		}
	r->text.p = ret->data;
}

/* Debian's feed changes daily, so one that an earlier scan has used is no newer than it was then. */
static void date_feed(struct message_bin earlier, struct debsecan_version *feed)
{
	for (struct scan_record r; scan_record_next(&earlier, &r);)
		if (r.feed.digest == feed->digest && r.feed.made_by < feed->made_by)
			feed->made_by = r.feed.made_by;
}

static void check_age(const struct debsecan *d, struct scan_record *r)
{
	struct err e = {0};

	for (enum severity s = 0; s < SEVERITIES; s++)
		if (r->fixable[s] > 0)
			return;
	if (debsecan_check_age(d, &r->feed, &e) < 0)
		text_fit(r->error, sizeof r->error, e.text);
}

/* False: debsecan has no result for the system, and @r keeps its earlier counts. */
static bool assess(struct assessment *a, struct scan_record *r, struct buf *findings, struct err *e)
{
	struct buf text = {0}, output = {0};
	int rc;

	buf_append(&text, r->text.p, r->text.n);
	buf_append(&text, "", 1);
	r->text.n = 0;
	rc = r->error[0] ? err_set(e, -EAGAIN, "%s", r->error)
			 : debsecan_run(&a->debsecan, (char *)text.data, (char *)text.data, &output, e);
	if (rc < 0) {
		text_fit(r->error, sizeof r->error, e->text);
	} else {
		*r = (struct scan_record){.id = r->id, .time = a->job.time, .feed = a->debsecan.feed};
		summarize(a, (char *)output.data, r, findings);
		date_feed(a->input, &r->feed);
		check_age(&a->debsecan, r);
	}
	buf_free(&text);
	buf_free(&output);
	return rc == 0;
}

/* It fails if no system can be assessed, because another node may reach the feed. */
static int assess_all(struct assessment *a, struct err *e)
{
	struct message_bin rest = a->input;
	bool has_any = false;

	for (struct scan_record r; scan_record_next(&rest, &r);) {
		struct buf findings = {0}, packed = {0};

		worker_progress(0, 0);
		if (!r.is_skipped)
			has_any |= assess(a, &r, &findings, e->code ? &(struct err){0} : e);
		else if (r.text.n > a->text_bytes_max)
			r.text.n = 0;
		message_encode(&scan_record_type, &r, &packed);
		CHECK(fwrite(packed.data, packed.len, 1, stdout) == 1 && fflush(stdout) == 0);
		buf_free(&findings);
		buf_free(&packed);
	}
	return has_any ? 0 : -EAGAIN;
}

static int run(const struct worker *w, struct err *e)
{
	struct assessment a = {.debsecan = {.source = a.job.source, .download = download, .ctx = w}};
	struct stat st;
	int rc;

	if (message_decode(&scan_job_type, w->request.spec.p, w->request.spec.n, &a.job, NULL) < 0 ||
	    !a.job.n_systems || fstat(WORKER_INPUT_FD, &st) < 0)
		return err_set(e, -EINVAL, "malformed job spec");
	a.text_bytes_max = SCAN_RESULTS_BYTES_MAX / a.job.n_systems - SCAN_RECORD_BYTES_MAX;
	a.input.n = (size_t)st.st_size;
	a.input.p = mmap(NULL, a.input.n, PROT_READ, MAP_PRIVATE, WORKER_INPUT_FD, 0);
	if (a.input.p == MAP_FAILED)
		return err_set(e, -EIO, "read the package lists: %s", strerror(errno));
	if (debsecan_open(&a.debsecan, e) < 0)
		return -EAGAIN;
	rc = assess_all(&a, e);
	debsecan_close(&a.debsecan);
	return rc;
}

const struct worker_task scans_tasks[] = {{SCAN_KIND, run}, {0}};
