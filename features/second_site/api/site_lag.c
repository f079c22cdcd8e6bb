/* SPDX-License-Identifier: Apache-2.0
 * Reports how far standbys lag. */
#include "features/second_site/api/site_lag.h"

#include "features/backup/api/feature.h"
#include "features/second_site/kinds/recovery_plan.h"

/* Packs @duration under @key in milliseconds, rounded up, or nil unless @is_set. */
static void pack_ms(struct pack *p, const char *key, bool is_set, usec_t duration)
{
	pack_key(p, key);
	if (is_set)
		pack_u64(p, (duration + USEC_PER_MS - 1) / USEC_PER_MS);
	else
		pack_nil(p);
}

/* Returns the last error of an active member's delta sender, or NULL. */
static const char *error_of(const struct recovery_plan_spec *plan, const struct site_view *v)
{
	return plan->rpo && v->state == SITE_IS_ACTIVE && v->row.sending.error[0] ? v->row.sending.error : NULL;
}

void site_lag_pack(const struct recovery_plan_spec *plan, const struct site_view *v, struct pack *p)
{
	const struct site_lag lag = site_lag(plan->rpo, v, clock_cluster());
	char loss[SITE_LOSS_BYTES];

	pack_ms(p, "rpo_ms", plan->rpo > 0, plan->rpo);
	pack_ms(p, "lag_ms", lag.is_known, lag.duration);
	pack_kv_bool(p, "lag_is_estimate", lag.is_known && lag.is_estimate);
	pack_kv_str(p, "loss", site_loss(v, clock_cluster(), loss));
	pack_kv_str(p, "delta_error", error_of(plan, v));
}

void site_lag_find_alert(struct trouble_list *l, const struct recovery_plan_spec *plan, const struct site_view *v)
{
	const struct site_lag lag = site_lag(plan->rpo, v, clock_cluster());
	const char *error = error_of(plan, v);

	if (plan->rpo && lag.applies && lag.duration > plan->rpo)
		(void)trouble_add(l, &backup_alerts[ALERT_SITE_LAGGING], v->row.vm, "%s %s of recovery plan %s: %s%s%s",
				  v->kind, v->name, plan->name,
				  lag.is_known ? "its standby lags by more than the RPO"
					       : "the lag of its standby is unknown",
				  error ? ": " : "", error ? error : "");
}
