/* SPDX-License-Identifier: Apache-2.0
 * Reports how far standbys lag. */
#include "features/second_site/api/site_lag.h"

#include "features/second_site/api/sites.h"
#include "features/second_site/kinds/recovery_plan.h"

const char *site_lag_error(const struct recovery_plan_spec *plan, const struct site_view *v)
{
	return plan->rpo && v->state == SITE_IS_ACTIVE && v->row.sending.error[0] ? v->row.sending.error : NULL;
}

void site_lag_find_alert(struct trouble_list *l, const struct recovery_plan_spec *plan, const struct site_view *v)
{
	const struct site_lag lag = site_lag(plan->rpo, v, clock_cluster());
	const char *error = site_lag_error(plan, v);

	if (plan->rpo && lag.applies && lag.duration > plan->rpo)
		(void)trouble_add(l, &site_alerts[ALERT_SITE_LAGGING], v->row.vm, "%s %s of recovery plan %s: %s%s%s",
				  v->kind, v->name, plan->name,
				  lag.is_known ? "its standby lags by more than the RPO"
					       : "the lag of its standby is unknown",
				  error ? ": " : "", error ? error : "");
}
