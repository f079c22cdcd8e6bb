/* SPDX-License-Identifier: Apache-2.0
 * The fields of a backup policy. */
#include "features/backup/kinds/backup_policy.h"
#include "features/backup/kinds/backup_target.h"
#include "proto/resource/table.h"

#include <string.h>

#define DAY      (86400 * USEC_PER_SEC)
#define KEEP_MAX 10000

bool backup_policy_includes(const struct backup_policy_spec *p, const char *what)
{
	for (size_t i = 0; i < p->n_include; i++)
		if (strcmp(p->include[i], what) == 0)
			return true;
	return false;
}

/* Validates `include`, which a policy for snapshots can only set to none. */
static int check_include(const struct backup_policy_spec *p, const struct msgpack_object *root, struct mistake *m)
{
	uint32_t known = (uint32_t)backup_policy_includes(p, "configuration") + backup_policy_includes(p, "volumes") +
			 backup_policy_includes(p, "images");

	if (known != p->n_include && !(p->n_include == 1 && backup_policy_includes(p, "none")))
		return mistake_set(m, unpack_key(root, "include"),
				   "include may list configuration, volumes and images, each once, or only none");
	if (known > 0 && strcmp(p->target, BACKUP_TARGET_BUILTIN) == 0)
		return mistake_set(m, unpack_key(root, "include"),
				   "only VMs have snapshots; omit include, or use another target");
	return 0;
}

/* Validates the fields of a policy that depend on each other, and parses its window and schedules. */
static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct backup_policy_spec *p = spec;
	int rc = check_include(p, root, m);
	struct calendar calendar;
	struct err e = {0};

	if (rc < 0)
		return rc;
	if (p->freeze && p->crash_consistent)
		return mistake_set(m, unpack_key(root, "crash-consistent"),
				   "freeze and crash-consistent exclude each other; omit one");
	if (calendar_parse_window(p->window, &calendar, &e) < 0)
		return mistake_set(m, unpack_key(root, "window"), "%s", e.text);
	if (p->drill.schedule[0] && calendar_parse_schedule(p->drill.schedule, &calendar, &e) < 0)
		return mistake_set(m, unpack_key(root, "drill"), "%s", e.text);
	if (p->schedule[0] && calendar_parse_schedule(p->schedule, &calendar, &e) < 0)
		return mistake_set(m, unpack_key(root, "schedule"), "%s", e.text);
	if (p->max_age && p->max_age <= (p->schedule[0] ? calendar_longest_gap(&calendar) : p->interval))
		return mistake_set(m, unpack_key(root, "max-age"), "max-age must be longer than %s",
				   p->schedule[0] ? "the longest pause of the schedule" : "interval");
	return 0;
}

#define S struct backup_keep
static const struct field keep_fields[] = {
	{"last", "the newest points", U32(last), .max = KEEP_MAX, .preset = "0"},
	{"hourly", "hours of which the last point is kept", U32(hourly), .max = KEEP_MAX, .preset = "0"},
	{"daily", "days of which the last point is kept", U32(daily), .max = KEEP_MAX, .preset = "0"},
	{"weekly", "weeks of which the last point is kept", U32(weekly), .max = KEEP_MAX, .preset = "0"},
	{"monthly", "months of which the last point is kept", U32(monthly), .max = KEEP_MAX, .preset = "0"},
	{"yearly", "years of which the last point is kept", U32(yearly), .max = KEEP_MAX, .preset = "0"},
};
static const struct kind keep_kind = {"keep", "a retention", "how many points to keep", FIELDS(keep_fields)};
#undef S

#define S struct backup_drill
static const struct field drill_fields[] = {
	{"interval", "time between drills of each VM", DURATION(interval), .required = true, .instead = "schedule",
	 .min = 60 * USEC_PER_SEC, .max = 366 * DAY, .example = "7d"},
	{"schedule", "days, times and a time zone, instead of interval", TEXT(schedule),
	 .example = "Sun 04:00 Europe/Berlin"},
	{"console", "text that must appear on the serial console; if omitted, the guest agent must respond",
	 TEXT(console), .example = "login"},
	{"timeout", "time for the guest to boot", DURATION(timeout), .min = USEC_PER_SEC, .max = DAY, .preset = "10m"},
	{"goal",
	 "time to restore and boot the VM, beyond which an alert is raised; if omitted, a drill only warns after 15 "
	 "minutes",
	 DURATION(goal), .min = USEC_PER_SEC, .max = 30 * DAY, .example = "15m"},
};
static const struct kind drill_kind = {"drill", "a drill", "test restores", FIELDS(drill_fields)};
#undef S

#define S struct backup_policy_spec
static const struct field fields[] = {
	{"kind", "backup-policy", .type = FIELD_KIND, .required = true},
	{"name", "unique among the backup policies of the cluster", NAME(name), .required = true,
	 .counts = COUNTS_NEVER, .example = "hourly"},
	{"target", "where the backups are stored; builtin schedules snapshots inside the cluster", NAME(target),
	 .required = true, .refers_to = "backup-target", .builtin = BACKUP_TARGET_BUILTIN, .in_specs = true,
	 .is_column = true, .example = "nas"},
	{"vms", "VMs to back up; without this and match-labels, all VMs that have disks", NAMES(vms), .in_specs = true,
	 .example = "[web, db]"},
	{"match-labels", "also back up the VMs that have all of these labels", MAP(match_labels), .in_specs = true,
	 .example = "{tier: gold}"},
	{"include",
	 "back up all of these, besides what the VMs need: configuration, volumes (those without a VM), images; if "
	 "omitted, a policy for all VMs has all three; [none] backs up only the VMs",
	 NAMES(include), .in_specs = true, .example = "[configuration, volumes]"},
	{"interval", "time between points, unless there is a schedule", DURATION(interval), .min = USEC_PER_SEC,
	 .max = 366 * DAY, .preset = "1h", .instead = "schedule", .in_specs = true, .is_column = true},
	{"schedule", "days, times and a time zone (UTC if omitted), instead of interval", TEXT(schedule),
	 .in_specs = true, .is_column = true, .example = "daily at 02:00 Europe/Berlin"},
	{"max-age",
	 "the age of the newest point that raises an alert; 0s means twice the interval, at least a minute more than "
	 "it, plus the time outside the window",
	 DURATION(max_age), .max = 1000 * DAY, .preset = "0s", .in_specs = true},
	{"window",
	 "backups, verifications and drills start only between these times; days and a time zone are optional",
	 TEXT(window), .in_specs = true, .is_column = true, .example = "22:00-06:00"},
	{"bandwidth", "bytes per second for each backup; 0 means unlimited", SIZE(bandwidth), .max = 1ULL << 40,
	 .preset = "0", .in_specs = true},
	/* False cannot mean "never": earlier releases stored it for every policy that omitted the field. */
	{"freeze",
	 "insist on a freeze: also use VSS on Windows, freeze at intervals below a minute, and raise an alert if the "
	 "guest has no agent; other guests are frozen without it",
	 BOOL(freeze), .shows_default = true, .preset = "false", .in_specs = true},
	{"crash-consistent",
	 "do not freeze or flush guests, and so leave out what they have not yet written to their disks",
	 BOOL(crash_consistent), .preset = "false", .in_specs = true, .level = FEATURE_DEFAULT_FREEZE},
	{"keep", "the points to keep, besides the newest one and snapshots; if omitted, all are kept",
	 GROUP(keep, keep_kind), .in_specs = true},
	{"keep-erased",
	 "how long the backups of deleted volumes, removed images and erased members of VM sets stay; 0s means forever",
	 DURATION(keep_erased), .max = 3660 * DAY, .preset = "0s", .in_specs = true},
	{"hold-unusual",
	 "after a backup that looks like ransomware, raise an alert and keep all earlier points; snapshots inside the "
	 "cluster are not checked",
	 BOOL(hold_unusual), .shows_default = true, .preset = "true", .in_specs = true},
	{"prune-interval", "time between runs that apply the retention; each follows a backup",
	 DURATION(prune_interval), .min = USEC_PER_SEC, .max = 366 * DAY, .preset = "1d", .in_specs = true},
	{"verify-interval", "time between verifications of each VM's backups; 0s means never",
	 DURATION(verify_interval), .max = 366 * DAY, .preset = "7d", .in_specs = true},
	{"verify-percent",
	 "the share of the data that a verification reads, least recently verified first, besides all metadata",
	 U32(verify_percent), .max = 100, .preset = "25", .in_specs = true},
	{"drill", "regularly restore the newest point, boot it without a network, and remove it",
	 GROUP(drill, drill_kind), .in_specs = true},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true,
	 .example = "all checkout terminals"},
	{"labels", "for filtering lists: kedge backup-policy ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind backup_policy_kind = {"backup-policy", "a backup policy", "a schedule and retention for backups",
					FIELDS(fields), .check = check};
