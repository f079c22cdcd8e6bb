/* SPDX-License-Identifier: Apache-2.0
 * Finds the problems, at this site or the other, that would hinder the failover of a plan's member
 * (docs/internals/sites.md, H4). All functions run on the event loop, and the results are complete only on the leader.
 */
#ifndef KEDGE_BACKUP_SITE_HEALTH_H
#define KEDGE_BACKUP_SITE_HEALTH_H

#include "features/second_site/kinds/recovery_plan.h"
#include "features/second_site/stall.h"
#include "store/backups/site_report.h"

#define SITE_SILENT_PERIODS 4 /* a heartbeat that is this many periods old proves nothing */

struct backups;

/* For each member of a plan, the reason why it would not start after a failover. The text is empty if the member would
 * start, or is not a standby. */
struct site_obstacles {
	char of[RECOVERY_MEMBERS_MAX][REASON_BYTES_MAX];
	bool is_unverified[RECOVERY_MEMBERS_MAX]; /* the start has not been rehearsed on the chosen node */
};

struct site_health {
	char problem[BACKUP_TEXT_BYTES_MAX]; /* shown to users at this site */
	char shared[BACKUP_TEXT_BYTES_MAX];  /* sent to the other site in heartbeats */
	bool is_alert;
	bool is_unconfirmed; /* the member is active, and the other site has never reported its standby */
	bool is_blocked;     /* a stall, an error or an obstacle would make a failover fail */
	struct site_stall stall;
	struct site_reports reports;
};

/* Finds out why standbys of @plan would not start here. All standbys are placed in one scheduler forecast, because they
 * compete for capacity. */
void site_find_obstacles(const struct backups *b, const struct recovery_plan_spec *plan, struct site_obstacles *ret);
/* Collects the problems of the member @v at both sites. @obstacle is its text from site_find_obstacles(). */
void site_find_health(const struct backups *b, const struct recovery_plan_spec *plan, const struct site_view *v,
		      const char *obstacle, struct site_health *ret);
/* [any] Returns true if a heartbeat of the other site has arrived within the last few periods. */
bool site_is_reporting(const struct site_reports *reports);

#endif
