/* SPDX-License-Identifier: Apache-2.0
 * What speaks against a failover of a member, at this site or the other (docs/internals/sites.md, H4). Everything is
 * [loop], and complete only on the leader. */
#ifndef KEDGE_BACKUP_SITE_HEALTH_H
#define KEDGE_BACKUP_SITE_HEALTH_H

#include "features/second_site/kinds/recovery_plan.h"
#include "features/second_site/stall.h"
#include "store/backups/site_report.h"

struct backups;

/* Why each member of a plan would not start after a failover; "": it would, or is no standby. */
struct site_obstacles {
	char of[RECOVERY_MEMBERS_MAX][REASON_BYTES_MAX];
	bool is_unverified[RECOVERY_MEMBERS_MAX]; /* the node that would start it has not rehearsed that yet */
};

struct site_health {
	char problem[BACKUP_TEXT_BYTES_MAX]; /* to show */
	char shared[BACKUP_TEXT_BYTES_MAX];  /* to report to the other site */
	bool is_alert;
	bool is_unconfirmed; /* it is active, and the other site has never reported */
	bool is_blocked;     /* the disks are complete, but a failover would fail */
	struct site_stall stall;
	struct site_reports reports;
};

void site_find_obstacles(const struct backups *b, const struct recovery_plan_spec *plan, struct site_obstacles *ret);
void site_find_health(const struct backups *b, const struct recovery_plan_spec *plan, const struct site_view *v,
		      const char *obstacle, struct site_health *ret);
/* [any] Whether the other site's heartbeats still arrive. */
bool site_is_reporting(const struct site_reports *reports);

#endif
