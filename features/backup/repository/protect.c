/* SPDX-License-Identifier: Apache-2.0
 * Extends S3 Object Lock. A bucket's default retention runs from each upload, but a new point needs old files.
 *
 * `config` is extended last, so no other file's lock expires before its own. */
#include "features/backup/repository/lookup.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define DAY            (86400 * USEC_PER_SEC)
#define DAYS_MAX       36500
#define RENEWALS       10 /* per retention period; each costs one request per file */
#define SECONDS_LENGTH 19 /* of "2026-03-01T14:30:00" */

struct protection {
	struct target *target;
	char mode[16], until[32];
	struct buf request, response;
};

static uint64_t default_number(const struct buf *xml, const char *unit)
{
	char text[8];

	listing_text(xml, (const char *const[]){"Rule", "DefaultRetention", unit, NULL}, text, sizeof text);
	return strtoull(text, NULL, 10);
}

/* Returns the days. Servers refuse in many ways if the bucket has no lock, so only an outage is an error. */
static int read_default(struct protection *p, struct err *e)
{
	int rc = target_subresource(p->target, NULL, "object-lock", NULL, &p->response, e);
	uint64_t days;

	if (rc < 0)
		return rc == -EAGAIN ? rc : 0;
	listing_text(&p->response, (const char *const[]){"Rule", "DefaultRetention", "Mode", NULL}, p->mode,
		     sizeof p->mode);
	days = default_number(&p->response, "Days") + 365 * default_number(&p->response, "Years");
	return days > DAYS_MAX ? err_set(e, -EIO, "the bucket has an invalid default retention") : (int)days;
}

static bool is_locked(struct protection *p, const char *name, const char *until)
{
	struct err ignored = {0};
	char date[40];

	if (target_subresource(p->target, name, "retention", NULL, &p->response, &ignored) < 0)
		return false;
	listing_text(&p->response, (const char *const[]){"RetainUntilDate", NULL}, date, sizeof date);
	return strncmp(date, until, SECONDS_LENGTH) >= 0;
}

/* A lock that is already longer cannot be shortened. */
static int extend(struct protection *p, const char *name, struct err *e)
{
	int rc = target_subresource(p->target, name, "retention", &p->request, &p->response, e);

	return rc < 0 && is_locked(p, name, p->until) ? 0 : rc;
}

static int extend_all(struct protection *p, struct err *e)
{
	static const char *const directories[] = {"keys", "data", "index", LOOKUP_DIRECTORY, "snapshots"};
	struct buf files = {0};
	int rc = 0;

	buf_printf(&p->request,
		   "<Retention xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">"
		   "<Mode>%s</Mode><RetainUntilDate>%.*sZ</RetainUntilDate></Retention>",
		   p->mode, SECONDS_LENGTH, p->until);
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(directories); i++) {
		rc = target_list(p->target, directories[i], &files, e);
		for (size_t k = 0; rc == 0 && k < COUNT(struct target_file, &files); k++)
			rc = extend(p, target_name(directories[i], &ITEMS(struct target_file, &files)[k].id).text, e);
	}
	buf_free(&files);
	return rc < 0 ? rc : extend(p, "config", e);
}

/* S3 refuses the requests of a clock that is wrong by more than minutes. */
int protect_run(struct repository *r, struct err *e)
{
	struct protection p = {.target = &r->target};
	int rc = r->location.target == REPOSITORY_S3 ? read_default(&p, e) : 0;

	if (rc > 0) {
		usec_t period = (usec_t)rc * DAY, end = clock_wall() + period;
		char enough[32];

		clock_format(end, p.until, sizeof p.until);
		clock_format(end - period / RENEWALS, enough, sizeof enough);
		rc = is_locked(&p, "config", enough) ? 0 : extend_all(&p, e);
	}
	buf_free(&p.request);
	buf_free(&p.response);
	return rc;
}
