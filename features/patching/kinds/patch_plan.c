/* SPDX-License-Identifier: Apache-2.0
 * The fields of a patch plan. */
#include "features/patching/kinds/patch_plan.h"

#include "base/features.h"
#include "proto/resource/kinds.h"
#include "proto/resource/recurring.h"
#include "proto/resource/table.h"

#define DAY (86400 * USEC_PER_SEC)

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct patch_plan_spec *s = spec;
	struct calendar schedule;
	struct err e = {0};

	if (s->n_vms == 0 && s->n_match_labels == 0)
		return mistake_in(m, root, "vms", "a patch plan needs vms or match-labels");
	if (s->rollback && !s->snapshot)
		return mistake_set(m, unpack_key(root, "rollback"), "rollback requires a snapshot");
	if (s->schedule[0] && !schedule_is_by_rollout(s->schedule) &&
	    calendar_parse_schedule(s->schedule, &schedule, &e) < 0)
		return mistake_set(m, unpack_key(root, "schedule"), "%s", e.text);
	if (calendar_parse_window(s->window, &schedule, &e) < 0)
		return mistake_set(m, unpack_key(root, "window"), "%s", e.text);
	return 0;
}

#define S struct patch_plan_spec
static const struct field fields[] = {
	{"kind", PATCH_PLAN_KIND, .type = FIELD_KIND, .required = true},
	{"name", "unique among the patch plans", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "weekly"},
	PROJECT_FIELD,
	{"vms", "VMs of the project to patch", NAMES(vms), .in_specs = true, .example = "[web, db]"},
	{"match-labels", "also patch the VMs of the project that have all these labels", MAP(match_labels),
	 .in_specs = true, .example = "{patch: weekly}"},
	{"schedule",
	 "days, times and a time zone, or `rollout` if a hub starts its runs; if omitted, the plan runs only on "
	 "request",
	 TEXT(schedule), .in_specs = true, .is_column = true, .example = "Sun 03:00 Europe/Berlin"},
	{"window", "installations begin only between these times; the remaining VMs wait for the next window",
	 TEXT(window), .in_specs = true, .example = "Sun 03:00-05:00 Europe/Berlin"},
	{"reboot", "whether a guest reboots after its update", ENUM(reboot, "if-needed", "always", "never"),
	 .preset = "if-needed", .in_specs = true},
	{"snapshot", "take a snapshot before the update", BOOL(snapshot), .shows_default = true, .preset = "true",
	 .in_specs = true},
	{"rollback", "return a VM that fails to its snapshot, which discards its writes since", BOOL(rollback),
	 .shows_default = true, .preset = "false", .in_specs = true},
	{"soak", "how long a VM must stay healthy afterwards; at least two probes of its ha.check", DURATION(soak),
	 .min = USEC_PER_SEC, .max = DAY, .preset = "30s", .in_specs = true},
	{"health-timeout", "time for a VM to reboot, and to become healthy", DURATION(health_timeout),
	 .min = USEC_PER_SEC, .max = DAY, .preset = "10m", .in_specs = true},
	{"step-timeout", "time for each download, snapshot, installation and rollback", DURATION(step_timeout),
	 .min = USEC_PER_SEC, .max = DAY, .preset = "1h", .in_specs = true},
	{"attempt", "with the schedule `rollout`, a higher one starts a run", U32(attempt), .min = 1, .max = 99999999,
	 .preset = "1", .in_specs = true, .level = FEATURE_FLEET_RUNS},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true,
	 .example = "all web servers"},
};
const struct kind patch_plan_kind = {PATCH_PLAN_KIND, "a patch plan", "package updates in Debian guests, VM by VM",
				     FIELDS(fields), .check = check};

const struct kind_row patching_kinds[] = {{&patch_plan_kind, NULL}, {0}};
