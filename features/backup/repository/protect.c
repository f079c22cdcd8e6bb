/* SPDX-License-Identifier: Apache-2.0
 * Extends the S3 Object Lock of a repository's files. A bucket's default retention period starts at each file's upload,
 * but a new restore point also depends on old files, whose locks would expire too early.
 *
 * `config` is extended last. So the lock of `config` is the first to expire, and shows when to extend again. */
#include "features/backup/repository/bucket.h"
#include "features/backup/repository/lookup.h"

#include <string.h>

#define DAY            (86400 * USEC_PER_SEC)
#define RENEWALS       10 /* extensions per retention period; each costs one request per file */
#define SECONDS_LENGTH 19 /* the length of a time such as "2026-03-01T14:30:00" */

struct protection {
	struct target *target;
	struct bucket_rules rules;
	char until[32];
	struct buf request, response;
};

/* Returns whether the file @name is locked at least until the time @until. */
static bool is_locked(struct protection *p, const char *name, const char *until)
{
	struct err ignored = {0};
	char date[40];

	if (target_subresource(p->target, name, "retention", NULL, &p->response, &ignored) < 0)
		return false;
	listing_text(&p->response, (const char *const[]){"RetainUntilDate", NULL}, date, sizeof date);
	return strncmp(date, until, SECONDS_LENGTH) >= 0;
}

/* Extends the lock of the file @name. The server refuses to shorten a lock, so a refusal is ignored if the existing
 * lock lasts long enough. */
static int extend(struct protection *p, const char *name, struct err *e)
{
	int rc = target_subresource(p->target, name, "retention", &p->request, &p->response, e);

	return rc < 0 && is_locked(p, name, p->until) ? 0 : rc;
}

static int extend_all(struct protection *p, struct err *e)
{
	static const char *const directories[] = {"keys",      "data",       "index",     LOOKUP_DIRECTORY,
						  "snapshots", LEDGER_PAGES, LEDGER_HEADS};
	struct buf files = {0};
	int rc = 0;

	buf_printf(&p->request,
		   "<Retention xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">"
		   "<Mode>%s</Mode><RetainUntilDate>%.*sZ</RetainUntilDate></Retention>",
		   p->rules.lock_mode, SECONDS_LENGTH, p->until);
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(directories); i++) {
		rc = target_list(p->target, directories[i], &files, e);
		for (size_t k = 0; rc == 0 && k < COUNT(struct target_file, &files); k++)
			rc = extend(p, target_name(directories[i], &ITEMS(struct target_file, &files)[k].id).text, e);
	}
	buf_free(&files);
	return rc < 0 ? rc : extend(p, "config", e);
}

/* The local clock can be trusted here, because S3 refuses all requests if it is wrong by more than minutes. */
int protect_run(struct repository *r, struct err *e)
{
	struct protection p = {.target = &r->target};
	int rc = r->location.target == REPOSITORY_S3 ? bucket_read_lock(&r->target, &p.rules, e) : 0;

	if (rc == 0 && p.rules.lock_days) {
		usec_t period = p.rules.lock_days * DAY, end = clock_wall() + period;
		char enough[32];

		clock_format(end, p.until, sizeof p.until);
		clock_format(end - period / RENEWALS, enough, sizeof enough);
		rc = is_locked(&p, "config", enough) ? 0 : extend_all(&p, e);
	}
	buf_free(&p.request);
	buf_free(&p.response);
	return rc;
}
