/* SPDX-License-Identifier: Apache-2.0
 * Inspects a bucket or container for the target's test.
 *
 * The headers of the test file show what is in effect: its version, its lock and its expiry. They need no further
 * permission. S3's settings add what one small file cannot show, such as a rule for large files or for old versions.
 * Azure offers its settings only through its management API. */
#include "features/backup/repository/bucket.h"

#include "base/date.h"
#include "base/mask.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static constexpr usec_t DAY = 86400 * USEC_PER_SEC;
static constexpr uint64_t DAYS_MAX = 36500;

/* Returns the bucket's default retention in @unit, "Days" or "Years", from the response @xml, or 0. */
static uint64_t default_number(const struct buf *xml, const char *unit)
{
	char text[8];

	listing_text(xml, (const char *const[]){"Rule", "DefaultRetention", unit, nullptr}, text, sizeof text);
	return strtoull(text, nullptr, 10);
}

int bucket_read_lock(struct target *t, struct bucket_rules *ret, struct err *e)
{
	struct buf xml = {0};
	int rc = target_subresource(t, nullptr, "object-lock", nullptr, &xml, e);
	uint64_t days = default_number(&xml, "Days") + 365 * default_number(&xml, "Years");
	char enabled[16];

	listing_text(&xml, (const char *const[]){"ObjectLockEnabled", nullptr}, enabled, sizeof enabled);
	ret->is_lock_enabled = strcmp(enabled, "Enabled") == 0;
	if (days > DAYS_MAX) {
		rc = err_set(e, -EIO, "the bucket has an invalid default retention");
	} else if (days > 0) {
		listing_text(&xml, (const char *const[]){"Rule", "DefaultRetention", "Mode", nullptr}, ret->lock_mode,
			     sizeof ret->lock_mode);
		ret->lock_days = (uint32_t)days;
		ret->extends_lock = true;
	}
	buf_free(&xml);
	return days > DAYS_MAX || rc == -EAGAIN ? rc : 0;
}

/* Reads the lifecycle rules that apply to this cluster's directory, which is next to that of the probe. */
static int read_lifecycle(struct target *t, struct bucket_rules *ret, struct err *e)
{
	const char *probe = t->location->path, *slash = strrchr(probe, '/');
	char path[PATH_BYTES_MAX + NAME_BYTES_MAX + 1];
	struct buf xml = {0};
	int rc = target_subresource(t, nullptr, "lifecycle", nullptr, &xml, e);

	(void)snprintf(path, sizeof path, "%.*s%s/", slash ? (int)(slash + 1 - probe) : 0, probe, t->location->cluster);
	listing_parse_lifecycle(&xml, path, ret);
	ret->has_read_lifecycle |= rc == -ENODATA;
	buf_free(&xml);
	return rc == -EAGAIN ? rc : 0;
}

/* Returns the number of days from now until @time, to the nearest day, and at least 1. */
static uint32_t days_until(usec_t time)
{
	return time > clock_wall() + DAY ? (uint32_t)((time - clock_wall() + DAY / 2) / DAY) : 1;
}

/* Copies the value of @key, as in `key="value"`, from the text of a @header to @ret, or "". */
static void copy_quoted(const char *header, const char *key, char *ret, size_t size)
{
	const char *value = strstr(header, key);

	value = value ? value + strlen(key) : "";
	(void)snprintf(ret, size, "%.*s", (int)strcspn(value, "\""), value);
}

/* Adds what the test file's @headers say to @ret, unless the bucket's settings have already said it. */
static void add_headers(const struct target_headers *headers, struct bucket_rules *ret)
{
	usec_t until = date_parse(headers->locked_until, DATE_RFC5322 " GMT");
	char date[40];

	ret->has_versions = headers->version[0] && strcmp(headers->version, "null") != 0;
	if (!ret->lock_days && (until || date_parse_rfc3339(headers->locked_until, &until))) {
		text_fit(ret->lock_mode, sizeof ret->lock_mode, headers->lock_mode);
		ret->lock_days = days_until(until);
	}
	copy_quoted(headers->expiration, "expiry-date=\"", date, sizeof date);
	if (date[0] && !ret->has_read_lifecycle) {
		copy_quoted(headers->expiration, "rule-id=\"", ret->expiry_rule, sizeof ret->expiry_rule);
		if (!ret->expiry_rule[0])
			text_fit(ret->expiry_rule, sizeof ret->expiry_rule, "?");
		/* S3 adds the rule's days, and rounds up to midnight. */
		until = date_parse(date, DATE_RFC5322 " GMT");
		ret->expiry_days = until > clock_wall() ? (uint32_t)((until - clock_wall()) / DAY) : 0;
	}
}

int bucket_inspect_and_remove(struct target *t, const char *name, struct bucket_rules *ret, struct err *e)
{
	struct target_headers headers = {0};
	struct target_retry retry = {0};
	struct bucket_rules found = {.is_known = true, .credentials_expire = azure_token_expiry(t->location)};
	int rc, removed;

	do
		rc = target_read_headers(t, name, &headers, e);
	while (target_wait_to_retry(t, &retry, rc));
	if (rc == 0 && t->location->target == REPOSITORY_S3)
		rc = bucket_read_lock(t, &found, e);
	if (rc == 0 && t->location->target == REPOSITORY_S3)
		rc = read_lifecycle(t, &found, e);
	removed = target_remove(t, name, rc == 0 ? e : nullptr);
	if (rc < 0 || removed < 0)
		return rc < 0 ? rc : removed;
	add_headers(&headers, &found);
	found.is_lock_enabled |= found.lock_days && t->location->target == REPOSITORY_S3;
	/* Whoever controls the cluster can do to the backups what the test can do to its own file. */
	found.can_erase_versions = found.has_versions && target_remove_version(t, name, headers.version, nullptr) == 0;
	mask_text(found.expiry_rule, "");
	mask_text(found.lock_mode, "");
	*ret = found;
	return 0;
}
