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

#define FEED_BYTES_MAX (64U << 20)
#define FILE_SCHEME    "file://"

static int collect_cb(void *feed, const void *p, size_t n, struct err *e)
{
	buf_append(feed, p, n);
	return ((struct buf *)feed)->len > FEED_BYTES_MAX ? err_set(e, -EINVAL, "the file exceeds 64 MiB") : 0;
}

static int download(const void *worker, const char *url, const char *path, struct err *e)
{
	struct buf feed = {0};
	int rc = strncmp(url, FILE_SCHEME, strlen(FILE_SCHEME)) == 0
			 ? file_read(url + strlen(FILE_SCHEME), FEED_BYTES_MAX, &feed, e)
			 : http_get_trusted(worker, url, collect_cb, &feed, e);

	if (rc == 0)
		rc = file_replace(path, feed.data, feed.len, 0600, e);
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

/* False: the system remains unknown. */
static bool assess(const struct debsecan *d, struct scan_record r, size_t bytes_max, struct err *e)
{
	struct buf text = {0}, output = {0}, findings = {0}, packed = {0};

	buf_append(&text, r.text.p, r.text.n);
	buf_append(&text, "", 1);
	r.text.n = 0;
	if (r.error[0])
		(void)err_set(e, -EAGAIN, "%s", r.error);
	else if (debsecan_run(d, (char *)text.data, (char *)text.data, &output, e) < 0)
		text_fit(r.error, sizeof r.error, e->text);
	else
		summarize((char *)output.data, bytes_max, &r, &findings);
	message_encode(&scan_record_type, &r, &packed);
	CHECK(fwrite(packed.data, packed.len, 1, stdout) == 1 && fflush(stdout) == 0);
	buf_free(&text);
	buf_free(&output);
	buf_free(&findings);
	buf_free(&packed);
	return !r.error[0];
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
