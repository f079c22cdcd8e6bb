/* SPDX-License-Identifier: Apache-2.0
 * Decides what becomes an entry. The first of a series of equal events does; a second entry then counts the others.
 * Refusals beyond a rate limit are only counted, once a minute. */
#include "features/audit/internal.h"

#include <string.h>

#define SERIES_IDLE    (15 * USEC_PER_SEC) /* a console polls more often */
#define SERIES_MAX     (300 * USEC_PER_SEC)
#define FLOOD_EVERY    (60 * USEC_PER_SEC)
#define CLASS_INTERVAL (30 * USEC_PER_SEC)
#define CLASS_BURST    200
#define MINUTE         (60 * USEC_PER_SEC)

static const struct throttle_rate per_source = {120 * USEC_PER_SEC, 40};

static const char *const flood_details[] = {"further refused connections", "further invalid credentials",
					    "further denied requests"};
static_assert(ARRAY_LEN(flood_details) == AUDIT_CLASSES - AUDIT_CONNECTION, "one for each class of refusals");

static void write_count(struct audit *a, struct repeat *r)
{
	if (r->count > 0)
		audit_enqueue(a, r->stream, &r->description, r->last_wall, r->count);
	r->count = 0;
	r->first = r->last;
}

static void end_series(struct audit *a, struct repeat *r)
{
	write_count(a, r);
	buf_free(&r->description);
}

static struct repeat *find_series(struct audit *a, const struct buf *description)
{
	for (struct repeat *r = a->recorder.repeats; r < a->recorder.repeats + REPEATS_MAX; r++)
		if (r->description.len == description->len &&
		    memcmp(r->description.data, description->data, description->len) == 0)
			return r;
	return NULL;
}

/* Takes @description. Without a free slot, the series that has been idle longest ends. */
static void begin_series(struct audit *a, enum stream stream, struct buf *description, usec_t now)
{
	struct repeat *slot = a->recorder.repeats;

	for (struct repeat *r = slot; r < a->recorder.repeats + REPEATS_MAX && slot->description.len > 0; r++)
		if (r->description.len == 0 || r->last < slot->last)
			slot = r;
	end_series(a, slot);
	*slot = (struct repeat){.description = *description, .stream = stream, .first = now, .last = now};
	*description = (struct buf){0};
}

static bool admit_refusal(struct flood *f, const char *source, usec_t now)
{
	if (f->clear_at >= now + CLASS_BURST * CLASS_INTERVAL || throttle_delay(&f->sources, per_source, source, now)) {
		if (f->count++ == 0)
			f->since = now;
		return false;
	}
	f->clear_at = (f->clear_at > now ? f->clear_at : now) + CLASS_INTERVAL;
	throttle_charge(&f->sources, per_source, source, now);
	return true;
}

void audit_record(struct audit *a, enum audit_class class, const struct audit_event *event)
{
	enum stream stream = class >= AUDIT_CONNECTION ? STREAM_REFUSALS : STREAM_ACTIONS;
	const char *source = event->text[AUDIT_SOURCE] ? event->text[AUDIT_SOURCE] : "";
	usec_t now = clock_boottime();
	struct buf description = {0};
	struct repeat *series;

	if (!a || a->is_closed)
		return;
	a->status.refusals += stream == STREAM_REFUSALS;
	entry_describe(event, &description);
	series = class == AUDIT_CHANGE ? NULL : find_series(a, &description);
	if (series) {
		series->count++;
		series->last = now;
		series->last_wall = clock_cluster();
	} else if (stream == STREAM_ACTIONS ||
		   admit_refusal(&a->recorder.floods[class - AUDIT_CONNECTION], source, now)) {
		audit_enqueue(a, stream, &description, clock_cluster(), 0);
		if (class != AUDIT_CHANGE)
			begin_series(a, stream, &description, now);
	}
	buf_free(&description);
}

void audit_count_failed_login(struct audit *a, const char *source)
{
	uint64_t minute = clock_boottime() / MINUTE;
	size_t i = minute % AUDIT_LOGIN_WINDOW_MINUTES;

	if (!a)
		return;
	if (a->recorder.failed_logins[i].minute != minute)
		a->recorder.failed_logins[i].count = 0;
	a->recorder.failed_logins[i].minute = minute;
	a->recorder.failed_logins[i].count++;
	a->status.failed_logins++;
	text_fit(a->status.failed_login_source, sizeof a->status.failed_login_source, source);
}

void recorder_step(struct audit *a, usec_t now)
{
	struct recorder *all = &a->recorder;

	for (struct repeat *r = all->repeats; r < all->repeats + REPEATS_MAX; r++)
		if (r->description.len > 0 && now >= r->last + SERIES_IDLE)
			end_series(a, r);
		else if (r->description.len > 0 && now >= r->first + SERIES_MAX)
			write_count(a, r);
	for (size_t i = 0; i < ARRAY_LEN(all->floods); i++) {
		struct flood *f = &all->floods[i];

		if (f->count > 0 && now >= f->since + FLOOD_EVERY) {
			audit_enqueue_note(a, STREAM_REFUSALS, "audit.flood", flood_details[i], f->count);
			f->count = 0;
		}
	}
	a->status.recent_failed_logins = 0;
	for (size_t i = 0; i < AUDIT_LOGIN_WINDOW_MINUTES; i++)
		if (now / MINUTE < all->failed_logins[i].minute + AUDIT_LOGIN_WINDOW_MINUTES)
			a->status.recent_failed_logins += all->failed_logins[i].count;
}
