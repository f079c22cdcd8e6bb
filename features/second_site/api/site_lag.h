/* SPDX-License-Identifier: Apache-2.0
 * Reports the lag of standbys in API results and alerts. All functions run on the event loop. */
#ifndef KEDGE_BACKUP_API_SITE_LAG_H
#define KEDGE_BACKUP_API_SITE_LAG_H

#include "agent/api/alerts/troubles.h"
#include "features/second_site/lag.h"

/* Returns the last error of an active member's delta sender, or NULL. */
const char *site_lag_error(const struct recovery_plan_spec *plan, const struct site_view *v);
/* Raises the alert `site-lagging` if the member @v lags by more than the plan's RPO. The alert's text does not include
 * the lag, because each change of the text would be recorded. */
void site_lag_find_alert(struct trouble_list *l, const struct recovery_plan_spec *plan, const struct site_view *v);

#endif
