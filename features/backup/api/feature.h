/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of backups and recovery sites in kedged. [loop] */
#ifndef KEDGE_FEATURES_BACKUP_API_FEATURE_H
#define KEDGE_FEATURES_BACKUP_API_FEATURE_H

#include "agent/api/feature.h"
#include "agent/api/standby/checks.h"

struct backup_feature_state {
	struct backups *backups;
};

/* Indexes into backup_alerts. */
enum {
	ALERT_SNAPSHOTS_DEGRADED,
	ALERT_SNAPSHOTS_ORPHANED,
	ALERT_BACKUP_OVERDUE,
	ALERT_BACKUP_DAMAGED,
	ALERT_BACKUP_UNUSUAL,
	ALERT_BACKUP_AT_RISK,
	ALERT_BACKUP_TARGET_FAILING,
	ALERT_BACKUP_TARGET_FILLING,
	ALERT_BACKUP_TARGET_RECYCLING,
	ALERT_BACKUP_POLICY_UNMATCHED,
	ALERT_BACKUP_ORPHANED,
	ALERT_BACKUP_PRUNE_FAILING,
	ALERT_BACKUP_THAW_FAILING,
	ALERT_BACKUP_KEY_NOT_EXPORTED,
	ALERT_SITE_CONFLICT,
	ALERT_SITE_NOT_READY,
	ALERT_SITE_UNCONFIRMED,
	ALERT_SITE_LAGGING,
	ALERT_RESTORE_UNFINISHED,
	ALERT_RESTORE_STALLED,
	ALERT_RESTORE_DAMAGED
};

extern const struct feature backup_feature[];
extern const struct kind_ops backup_target_ops, backup_policy_ops, recovery_plan_ops;
extern const struct alert_type backup_alerts[];
extern const struct standby_check backup_checks[];
extern const struct metric backup_metrics[];

void backup_collect(struct api *api, struct buf *out);

/* restoring.c */
void restoring_find_alerts(struct trouble_list *l);
void restoring_collect(struct api *api, struct buf *out, const struct metric *absent);

/* target_usage.c */
void target_usage_list(struct api *api, struct buf *ret); /* for planning_watch_targets() */
void target_usage_pack(struct api *api, const char *target, struct pack *p);
void target_usage_find_alerts(struct trouble_list *l);
void target_usage_collect(struct api *api, struct buf *out, const struct metric *total, const struct metric *available);

static inline struct backup_feature_state *backup_state(struct api *api)
{
	return feature_state(api, backup_feature);
}

#endif
