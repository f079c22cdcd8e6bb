/* SPDX-License-Identifier: Apache-2.0
 * The fields of a host update. */
#include "features/updates/kinds/host_update.h"

#include "proto/resource/kinds.h"
#include "proto/resource/recurring.h"
#include "proto/resource/table.h"
#include "proto/resource/write.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

bool host_update_release(const char *version, struct release *ret)
{
	char *rest;
	unsigned long major = strtoul(version, &rest, 10);

	for (const char *c = version; *c; c++)
		if (!isalnum((unsigned char)*c) && !strchr(".+~-", *c))
			return false;
	if (!isdigit((unsigned char)version[0]) || rest[0] != '.' || !isdigit((unsigned char)rest[1]))
		return false;
	*ret = (struct release){major, strtoul(rest + 1, NULL, 10)};
	return true;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct host_update_spec *s = spec;
	struct calendar window;
	struct err e = {0};

	if (s->version[0] && !host_update_release(s->version, &(struct release){0}))
		return mistake_set(m, unpack_key(root, "version"),
				   "invalid version '%s': use one such as 0.8.1 (kedge node versions)", s->version);
	if (calendar_parse_window(s->window, &window, &e) < 0)
		return mistake_set(m, unpack_key(root, "window"), "%s", e.text);
	if (s->schedule[0] && !schedule_is_by_rollout(s->schedule) &&
	    calendar_parse_schedule(s->schedule, &window, &e) < 0)
		return mistake_set(m, unpack_key(root, "schedule"), "%s", e.text);
	return 0;
}

#define S struct host_update_spec
static const struct field fields[] = {
	{"kind", HOST_UPDATE_KIND, .type = FIELD_KIND, .required = true},
	{"name", "unique among the host updates", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "hosts"},
	{"version",
	 "of Kedge's package or image, or a release for its newest build; if omitted, the newest in the nodes' "
	 "repository",
	 TEXT(version), .in_specs = true, .is_column = true, .example = "0.8.1"},
	{"window", "when the update of a node may begin; at any time if omitted", TEXT(window), .in_specs = true,
	 .is_column = true, .example = "Sun 02:00-05:00 Europe/Berlin"},
	{"node", "only this node; if omitted, all but a witness", NAME(node), .in_specs = true, .example = "n1"},
	{"allow-restart", "proceed although VMs, exports or the quorum are interrupted", BOOL(allow_restart),
	 .shows_default = true, .preset = "false", .in_specs = true},
	{"deadline", "the time for each node to be drained, updated and in sync", DURATION(deadline),
	 .min = USEC_PER_SEC, .max = 7 * 86400 * USEC_PER_SEC, .preset = "2h", .in_specs = true},
	{"attempt", "raise it to run the update again, or ahead of its schedule", U32(attempt), .min = 1,
	 .max = 99999999, .preset = "1", .in_specs = true},
	{"schedule",
	 "days, times and a time zone at which it recurs, or `rollout` if a hub starts its runs; if omitted, it runs "
	 "once",
	 TEXT(schedule), .in_specs = true, .example = "Sun 02:00 Europe/Berlin"},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true,
	 .example = "the fixes of March"},
};
const struct kind host_update_kind = {HOST_UPDATE_KIND, "a host update",
				      "an update of the operating system and Kedge, node by node", FIELDS(fields),
				      .check = check};

const struct kind_row updates_kinds[] = {{&host_update_kind, NULL}, {0}};
