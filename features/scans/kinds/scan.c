/* SPDX-License-Identifier: Apache-2.0
 * The fields of the vulnerability scan. */
#include "features/scans/kinds/scan.h"

#include "proto/resource/kinds.h"
#include "proto/resource/table.h"

#include <string.h>

static bool is_url(const char *text)
{
	return (strncmp(text, "https://", 8) == 0 || strncmp(text, "http://", 7) == 0) && !strpbrk(text, "@?# ");
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct scan_spec *s = spec;
	struct calendar schedule;
	struct err e = {0};

	if (strcmp(s->name, SCAN_NAME) != 0)
		return mistake_set(m, unpack_key(root, "name"), "a cluster has one " SCAN_KIND ": name it " SCAN_NAME);
	if (s->feed[0] != '/' && !is_url(s->feed))
		return mistake_set(
			m, unpack_key(root, "feed"),
			"feed must be an absolute directory, or an HTTP or HTTPS URL without credentials or a query");
	if (calendar_parse_schedule(s->schedule, &schedule, &e) < 0)
		return mistake_set(m, unpack_key(root, "schedule"), "%s", e.text);
	return 0;
}

#define S struct scan_spec
static const struct field fields[] = {
	{"kind", SCAN_KIND, .type = FIELD_KIND, .required = true},
	{"name", "always " SCAN_NAME, NAME(name), .required = true, .counts = COUNTS_NEVER, .example = SCAN_NAME},
	{"feed",
	 "https://security-tracker.debian.org/tracker/debsecan/release/1, or a URL or a directory on the nodes with a "
	 "copy",
	 TEXT(feed), .required = true, .in_specs = true, .is_column = true, .example = "/srv/debsecan"},
	{"schedule", "days, times and a time zone (UTC if omitted)", TEXT(schedule), .preset = "daily at 04:00",
	 .in_specs = true, .is_column = true},
	{"match-labels", "scan only the VMs with all these labels; nodes are always scanned", MAP(match_labels),
	 .in_specs = true, .example = "{os: debian}"},
	{"alert-from", "the lowest severity that raises an alert; unrated counts as medium",
	 ENUM(alert_from, "high", "medium", "low"), .preset = "medium", .in_specs = true},
	{"max-age", "results become unknown at this age; 0s means twice the longest pause of the schedule",
	 DURATION(max_age), .max = USEC_PER_SEC * 366 * 86400, .preset = "0s", .in_specs = true},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true,
	 .example = "for the yearly audit"},
};
const struct kind scan_kind = {SCAN_KIND, "a vulnerability scan", "scheduled scans of the nodes and Debian guests",
			       FIELDS(fields), .check = check};

const struct kind_row scans_kinds[] = {{&scan_kind, NULL}, {0}};
