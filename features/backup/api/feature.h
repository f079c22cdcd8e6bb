/* SPDX-License-Identifier: Apache-2.0
 * Declares the state and the tables with which backups register with kedged. Everything is [loop]. */
#ifndef KEDGE_FEATURES_BACKUP_API_FEATURE_H
#define KEDGE_FEATURES_BACKUP_API_FEATURE_H

#include "agent/api/feature.h"
#include "agent/api/standby/checks.h"

struct backup_feature_state {
	struct backups *backups;
	struct {
		struct buf items;
		uint64_t changes; /* of the plan from which they were found */
		usec_t found_at;
	} uncovered; /* the cache of uncovered.c */
};

/* The indexes of the alert types in backup_alerts[]. */
enum {
	ALERT_BACKUP_UNCOVERED,
	ALERT_BACKUP_OVERDUE,
	ALERT_BACKUP_PAUSED,
	ALERT_BACKUP_DAMAGED,
	ALERT_BACKUP_UNUSUAL,
	ALERT_BACKUP_AT_RISK,
	ALERT_BACKUP_TARGET_FAILING,
	ALERT_BACKUP_TARGET_FILLING,
	ALERT_BACKUP_TARGET_RECYCLING,
	ALERT_BACKUP_TARGET_ERASING,
	ALERT_BACKUP_TARGET_AT_RISK,
	ALERT_BACKUP_POLICY_UNMATCHED,
	ALERT_BACKUP_ORPHANED,
	ALERT_BACKUP_PRUNE_FAILING,
	ALERT_BACKUP_RETENTION_SHORTENED,
	ALERT_BACKUP_THAW_FAILING,
	ALERT_BACKUP_KEY_NOT_EXPORTED,
	ALERT_RESTORE_UNFINISHED,
	ALERT_RESTORE_STALLED,
	ALERT_RESTORE_DAMAGED
};

extern const struct feature backup_feature[];
extern const struct kind_ops backup_target_ops, backup_policy_ops;
extern const struct alert_type backup_alerts[];
extern const struct job_kind *const backup_jobs[];
extern const struct standby_check backup_checks[];
extern const struct metric backup_metrics[];

/* Appends the metrics of backups, backup targets and instant restores to @out. */
void backup_collect(struct api *api, struct buf *out);

/* ---- restoring.c: instant restores ---- */
/* Adds the alerts about instant restores that are unfinished, stalled, or have found damaged data. */
void restoring_find_alerts(struct trouble_list *l);
/* Appends the metric @absent for each volume in an instant restore: the bytes that it has yet to fetch. */
void restoring_collect(struct api *api, struct buf *out, const struct metric *absent);

/* ---- uncovered.c: data that no policy backs up ---- */
/* Adds one alert for all data that has been without a backup and without a policy for a day. */
void uncovered_find_alerts(struct trouble_list *l);
/* Puts the keys of all data without a policy in the caller's projects, however new it is. @row is the struct api. */
void uncovered_put(const void *row, struct result_out *out);

/* ---- target_usage.c: the free space of backup targets ---- */
/* Appends a struct pool_outlook to @ret for each target whose space was measured recently. This is the callback for
 * planning_watch_targets(), which forecasts when a target will be full. */
void target_usage_list(struct api *api, struct buf *ret);
/* Packs the status of @target: whether its key is saved outside the cluster, its last test's error, and its space. */
void target_pack_status(struct api *api, const char *target, struct pack *p);
extern const struct result target_status_result;
/* Adds the alerts about targets that are filling up, or that have a recycle bin. */
void target_usage_find_alerts(struct trouble_list *l);
/* Appends the metrics @total and @available, in bytes, for each target whose space was measured recently. */
void target_usage_collect(struct api *api, struct buf *out, const struct metric *total, const struct metric *available);

static inline struct backup_feature_state *backup_state(struct api *api)
{
	return feature_state(api, backup_feature);
}

#endif
