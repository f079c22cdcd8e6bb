/* SPDX-License-Identifier: Apache-2.0
 * Stores the site's time zone as an internal object, and computes the offset of a guest's hardware clock. A guest whose
 * node has the right time and the right offset from UTC gets that node's clock unchanged. */
#include "agent/api/vms/site_zone.h"

#include "agent/api/objects/controller.h"
#include "agent/node/cluster_time.h"
#include "proto/resource/resource.h"

#include <stdlib.h>
#include <string.h>

#define KIND "site-time-zone"
#define NAME "default"

#define F(kind, field) MESSAGE_FIELD(struct site_zone, kind, field)
static const struct message_field fields[] = {F(STR, name), F(U64, source)};
static const struct message_type zone_type = {0, "site_zone", sizeof(struct site_zone), ARRAY_LEN(fields), fields};

struct site_zone site_zone_recorded(struct store *store)
{
	struct site_zone zone = {};

	store_status_load(store, KIND, NAME, &zone_type, &zone);
	return zone;
}

/* The leader looks again if the entry is lost. */
static void recorded_cb(void *, int, const struct store_result *)
{
}

void site_zone_record(struct api *api, const struct site_zone *zone, const char *source_name)
{
	const struct command_resource_put put = {resource_key(KIND, NAME), .project = PROJECT_DEFAULT};
	struct change c = {.level = FEATURE_GUEST_CLOCKS};
	struct buf status = {};

	store_status_pack(&zone_type, zone, &status);
	change_add(&c, &command_resource_put_type, &put);
	change_add(&c, &command_resource_own_type,
		   &(struct command_resource_own){put.key, .status = {status.data, status.len}});
	buf_free(&status);
	controller_add_event(&c, &put.key, "guests with clock: local get %s, the time zone of node %s", zone->name,
			     source_name);
	(void)controller_propose(api, &put.key, &c, recorded_cb, nullptr);
}

struct site_zone site_zone_of(struct store *store, const struct node *node)
{
	struct site_zone zone = {};

	text_fit(zone.name, sizeof zone.name, node_policy(node)->time_zone);
	return zone.name[0] ? zone : site_zone_recorded(store);
}

void site_zone_set_clock(struct store *store, const struct node *node, struct hypervisor_platform *platform)
{
	usec_t own = clock_wall(), time = node_guest_time(node, own);
	int64_t behind = (int64_t)(time - own), utc = (int64_t)(time / USEC_PER_SEC);
	const struct calendar_zone *own_zone, *zone;
	char own_name[CALENDAR_ZONE_BYTES_MAX];

	if (store_level(store) < FEATURE_GUEST_CLOCKS)
		return;
	platform->has_cluster_time = llabs(behind) > (int64_t)CLOCK_DIFFERS;
	platform->clock_shift = platform->has_cluster_time ? behind / (int64_t)USEC_PER_SEC : 0;
	if (!platform->has_local_clock)
		return;
	calendar_zone_own(own_name);
	own_zone = calendar_zone_find(own_name);
	zone = calendar_zone_find(site_zone_of(store, node).name);
	platform->has_site_zone =
		zone && (!own_zone || calendar_zone_offset(zone, utc) != calendar_zone_offset(own_zone, utc));
	platform->clock_shift += calendar_zone_offset(zone ? zone : own_zone, utc);
}
