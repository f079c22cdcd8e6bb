/* SPDX-License-Identifier: Apache-2.0
 * Computes how far a standby lags behind the active member, at either site (D5). */
#ifndef KEDGE_BACKUP_SITE_LAG_H
#define KEDGE_BACKUP_SITE_LAG_H

#include "features/second_site/site.h"

#define SITE_LOSS_BYTES 96

struct site_lag {
	bool applies; /* lag is meaningful: a standby that follows the other site, or an active member with an RPO */
	bool is_known;
	bool is_estimate; /* the value relies on both sites' clocks; otherwise it is an upper bound */
	usec_t duration;  /* the lag; if unknown, the time since the role changed or the lag was last known */
};

/* [any] Returns the lag of the member @v at the cluster time @now. @rpo is the plan's RPO, or 0. */
struct site_lag site_lag(usec_t rpo, const struct site_view *v, usec_t now);
/* [any] Describes what an unplanned failover would lose, such as "at most the last 2.1 s of writes". Returns @ret, or
 * NULL if the lag is unknown. */
const char *site_loss(const struct site_view *v, usec_t now, char ret[SITE_LOSS_BYTES]);
/* [any] Returns true if the standby's disks are incomplete only because a delta is being written. */
bool site_is_applying(const struct site_view *v);

#endif
