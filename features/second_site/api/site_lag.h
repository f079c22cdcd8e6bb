/* SPDX-License-Identifier: Apache-2.0
 * Reports the lag of standbys in API results and alerts. All functions run on the event loop. */
#ifndef KEDGE_BACKUP_API_SITE_LAG_H
#define KEDGE_BACKUP_API_SITE_LAG_H

#include "agent/api/alerts/troubles.h"
#include "features/second_site/lag.h"

/* Packs the RPO, the lag and the replication error of the member @v into the map that is open in @p. */
void site_lag_pack(const struct recovery_plan_spec *plan, const struct site_view *v, struct pack *p);
/* Raises the alert `site-lagging` if the member @v lags by more than the plan's RPO. The alert's text does not include
 * the lag, because each change of the text would be recorded. */
void site_lag_find_alert(struct trouble_list *l, const struct recovery_plan_spec *plan, const struct site_view *v);

#endif
