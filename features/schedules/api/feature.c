/* SPDX-License-Identifier: Apache-2.0
 * Reports time zones that this node lacks, as after an upgrade of tzdata, and keeps the zone of guests. */
#include "agent/api/feature.h"

#include "features/backup/kinds/backup_policy.h"
#include "features/fleet/kinds/fleet.h"
#include "features/maintenance/kinds/window.h"
#include "features/notification/kinds/notification.h"
#include "features/patching/kinds/patch_plan.h"
#include "features/scans/kinds/scan.h"
#include "features/schedules/api/guest_zone.h"
#include "features/sets/kinds/vm_set.h"
#include "features/updates/kinds/host_update.h"
#include "proto/resource/resource.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SEARCH_EVERY (10 * USEC_PER_SEC)

struct schedules {
	usec_t next_search;
	size_t n_unknown;
	struct resource_key first;
	char text[CALENDAR_BYTES_MAX];
	struct guest_zone guests;
};

extern const struct feature schedules_feature[];

static const struct alert_type alerts[] = {
	{.code = "time-zone-unknown",
	 .severity = ALERT_WARNING,
	 .cause = "The node lacks the time zone of a schedule or window. Patch plans, host updates and the restarts of "
		  "rollouts wait. Backups, drills and scans run at their longest interval, at any hour, and no backup "
		  "expires. A VM set keeps the period's minimum, and a maintenance window stays closed. A guest with "
		  "`clock: local` "
		  "gets the node's zone.",
	 .remedy = "install tzdata-legacy on all nodes, or use the zone's current name, such as America/Los_Angeles"},
	{.code = "time-zone-differs",
	 .severity = ALERT_WARNING,
	 .is_advisory = true,
	 .cause = "VMs with `clock: local` run on nodes with different time zones, so Kedge cannot choose [the "
		  "site's](nodes.md#guest-clocks). A failover would shift their clocks.",
	 .remedy = "set `time-zone` in the placement policy, or give all nodes one zone with `timedatectl "
		   "set-timezone`"},
	{0},
};

static const struct user {
	const struct kind *kind;
	size_t texts[3]; /* offsets in its spec */
} users[] = {
	{&backup_policy_kind,
	 {offsetof(struct backup_policy_spec, schedule), offsetof(struct backup_policy_spec, window),
	  offsetof(struct backup_policy_spec, drill.schedule)}},
	{&patch_plan_kind, {offsetof(struct patch_plan_spec, schedule), offsetof(struct patch_plan_spec, window)}},
	{&scan_kind, {offsetof(struct scan_spec, schedule)}},
	{&host_update_kind, {offsetof(struct host_update_spec, window), offsetof(struct host_update_spec, schedule)}},
	{&fleet_site_kind, {offsetof(struct fleet_site_spec, window)}},
	{&fleet_rollout_kind, {offsetof(struct fleet_rollout_spec, window)}},
	{&window_kind, {offsetof(struct window_spec, window)}},
	{&notification_kind, {offsetof(struct notification_spec, summary)}},
	{&vm_set_kind, {0}},
};

static void add_unknown(struct schedules *s, struct resource_key key, const char *text)
{
	if (s->n_unknown++ > 0)
		return;
	s->first = key;
	text_fit(s->text, sizeof s->text, text);
}

static void check_text(struct schedules *s, struct resource_key key, const char *text)
{
	struct calendar c;

	if (calendar_parse_schedule(text, &c, NULL) == -ENOENT || calendar_parse_window(text, &c, NULL) == -ENOENT)
		add_unknown(s, key, text);
}

static void search(struct api *api, const struct user *user, struct schedules *s)
{
	struct resource_key key = resource_key(user->kind->name, "");
	void *spec = xcalloc(1, user->kind->size);
	const struct vm_set_spec *set = user->kind == &vm_set_kind ? spec : NULL;
	char next[1][NAME_BYTES_MAX];

	while (store_resource_names(api->store, key.kind, key.name, next, 1) > 0) {
		key = resource_key(user->kind->name, next[0]);
		if (!kind_load(api, kind_ops_named(key.kind), key.name, spec))
			continue;
		for (size_t i = 0; i < ARRAY_LEN(user->texts) && user->texts[i]; i++)
			check_text(s, key, (const char *)spec + user->texts[i]);
		for (size_t i = 0; set && i < set->scale.n_schedule; i++)
			check_text(s, key, set->scale.schedule[i].window);
	}
	free(spec);
}

static void find_alerts(struct trouble_list *l)
{
	struct schedules *s = feature_state(l->api, schedules_feature);

	if (clock_boottime() >= s->next_search) {
		const struct site_zone zone = site_zone_of(l->api->store, l->api->node);

		*s = (struct schedules){.next_search = clock_boottime() + SEARCH_EVERY, .guests = s->guests};
		if (zone.name[0] && !calendar_zone_find(zone.name))
			add_unknown(s, resource_key(placement_policy_kind.name, PLACEMENT_POLICY_NAME), zone.name);
		for (size_t i = 0; i < ARRAY_LEN(users); i++)
			search(l->api, &users[i], s);
	}
	if (s->n_unknown > 0)
		(void)trouble_add(l, alerts, "",
				  "node %s lacks the time zone of %s %s, '%s'; schedules and windows affected: %zu",
				  l->api->name, s->first.kind, s->first.name, s->text, s->n_unknown);
	if (s->guests.conflict[0])
		(void)trouble_add(l, &alerts[1], "", "guests with clock: local get %s", s->guests.conflict);
}

static bool step(struct api *api)
{
	guest_zone_step(api, &((struct schedules *)feature_state(api, schedules_feature))->guests);
	return false;
}

const struct feature schedules_feature[] = {
	{.state_bytes = sizeof(struct schedules), .alerts = alerts, .find_alerts = find_alerts, .step = step}};
