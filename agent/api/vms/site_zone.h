/* SPDX-License-Identifier: Apache-2.0
 * The site's time zone, and the hardware clock that a guest gets from it and from the cluster's time. [loop] */
#ifndef KEDGE_API_SITE_ZONE_H
#define KEDGE_API_SITE_ZONE_H

#include "agent/api/api.h"
#include "base/calendar_zone.h"
#include "hypervisor/hypervisor.h"

/* The zone that the leader has taken from a node, for a site whose placement policy names none. */
struct site_zone {
	char name[CALENDAR_ZONE_BYTES_MAX]; /* "": none yet */
	uint64_t source;                    /* that node */
};

struct site_zone site_zone_recorded(struct store *store);
/* As leader: proposes @zone as the record. */
void site_zone_record(struct api *api, const struct site_zone *zone, const char *source_name);

/* Returns the zone that is in effect. Without a name, each node uses its own. */
struct site_zone site_zone_of(struct store *store, const struct node *node);

/* On the core loop: sets the members of @platform that shift its clock, as far as this node's own zone or time differs.
 */
void site_zone_set_clock(struct store *store, const struct node *node, struct hypervisor_platform *platform);

#endif
