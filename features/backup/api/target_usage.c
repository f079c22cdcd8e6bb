/* SPDX-License-Identifier: Apache-2.0
 * The health, the free space and the rules of backup targets: their status, forecasts, alerts and metrics. */
#include "agent/api/alerts/troubles.h"
#include "features/backup/api/feature.h"
#include "features/backup/internal.h"
#include "features/metrics/api/feature.h"
#include "features/metrics/history.h"
#include "features/planning/planning.h"
#include "features/backup/results.h"
#include "features/backup/target_rules.h"

#include <math.h>

/* Returns the usage of the target in slot @i, or NULL unless its space is known and was measured recently. */
static const struct target_usage *recent_at(struct api *api, size_t i)
{
	const struct target_usage *usage = backups_usage_at(backup_state(api)->backups, i);

	return usage && usage->space.total_bytes && clock_boottime() < usage->expires ? usage : NULL;
}

/* Returns the key of the history of @target's space. The key derives from the URL or path, so a target that moves to
 * other storage starts a new history. */
static uint64_t key_of(struct api *api, const char *target)
{
	char location[PATH_BYTES_MAX] = "";
	struct buf stored = {0};
	struct unpack u = {0};
	const struct msgpack_object *spec = definition_open_spec(api->store, BACKUP_TARGET_KIND, target, &stored, &u);

	if (!unpack_str(unpack_key(spec, "url"), location, sizeof location) || !location[0])
		(void)unpack_str(unpack_key(spec, "path"), location, sizeof location);
	unpack_free(&u);
	buf_free(&stored);
	return history_key(BACKUP_TARGET_KIND, location);
}

void target_usage_list(struct api *api, struct buf *ret)
{
	for (size_t i = 0; i < BACKUP_TARGETS_MAX; i++) {
		const struct target_usage *usage = recent_at(api, i);
		struct pool_outlook outlook = {.full_in_hours = NAN};

		if (!usage)
			continue;
		text_fit(outlook.name, sizeof outlook.name, usage->name);
		outlook.key = key_of(api, usage->name);
		outlook.share = backup_used_share(&usage->space);
		buf_append(ret, &outlook, sizeof outlook);
	}
}

struct status_row {
	bool is_key_saved, has_forecast;
	const char *problem;
	const struct target_usage *usage;
	uint64_t hours;
};

#define S struct status_row
static const struct result_key target_status_keys[] = {
	{"key_saved", RESULT_BOOLEAN, FROM(is_key_saved)},
	{"problem", RESULT_STRING | OR_NULL, FROM(problem)},
	{"measured", RESULT_TIME, VIA(usage, measured), WHEN(usage), .help = "when the following keys were read"},
	{"", RESULT_KEYS, VIA(usage, space), WHEN(usage), .of = &target_space_result},
	{"limit_in_hours", RESULT_INTEGER, FROM(hours), WHEN(has_forecast),
	 .help = "until it is full, by the forecast"},
	{0},
};
#undef S
const struct result target_status_result = {"BackupTargetStatus", target_status_keys};

void target_pack_status(struct api *api, const char *target, struct pack *p)
{
	float hours = planning_target_full_in(metrics_state(api)->metrics, target);
	struct status_row row = {.is_key_saved = !store_target_key_is_unsaved(api->store, target),
				 .problem = backups_target_error(backup_state(api)->backups, target),
				 .usage = backups_usage_of(backup_state(api)->backups, target)};

	row.has_forecast = row.usage && hours >= 0;
	row.hours = row.has_forecast ? (uint64_t)hours : 0;
	result_pack(p, &target_status_result, &row);
}

/* Adds the alerts of one target. Their texts contain no changing figures, so that each is logged only once. */
static void find_alerts_of(struct trouble_list *l, const struct target_usage *usage)
{
	const struct alert_type *filling = &backup_alerts[ALERT_BACKUP_TARGET_FILLING];
	const char *name = usage->name;
	char bin[BACKUP_TEXT_BYTES_MAX];

	if (bucket_describe_risk(&usage->space.bucket, bin))
		(void)trouble_add(l, &backup_alerts[ALERT_BACKUP_TARGET_AT_RISK], name, "backup target %s: %s", name,
				  bin);
	if (backup_describe_bin(&usage->space, bin) || bucket_describe_waste(&usage->space.bucket, bin))
		(void)trouble_add(l, &backup_alerts[ALERT_BACKUP_TARGET_RECYCLING], name, "backup target %s: %s", name,
				  bin);
	if (backup_used_share(&usage->space) >= DISK_LIMIT)
		(void)trouble_add(l, filling, name, "backup target %s is at least 90%% full", name);
	else if (planning_target_full_in(metrics_state(l->api)->metrics, name) >= 0)
		(void)trouble_add(l, filling, name, "backup target %s is expected to be 90%% full within %d days", name,
				  FILLING_HOURS / 24);
}

/* Adds the alert of a @target that has failed its test. */
static void find_failure(struct trouble_list *l, const char *target)
{
	const struct backups *backups = backup_state(l->api)->backups;
	const struct target_usage *usage = backups_usage_of(backups, target);
	const char *error = backups_target_error(backups, target);
	bool erases = usage && usage->space.bucket.expiry_rule[0];

	if (error)
		(void)trouble_add(l, &backup_alerts[erases ? ALERT_BACKUP_TARGET_ERASING : ALERT_BACKUP_TARGET_FAILING],
				  target, "backup target %s: %s", target, error);
}

void target_usage_find_alerts(struct trouble_list *l)
{
	char targets[BACKUP_TARGETS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(l->api->store, BACKUP_TARGET_KIND, "", targets, BACKUP_TARGETS_MAX);

	for (size_t i = 0; i < n; i++)
		find_failure(l, targets[i]);
	for (size_t i = 0; i < BACKUP_TARGETS_MAX; i++) {
		const struct target_usage *usage = backups_usage_at(backup_state(l->api)->backups, i);

		if (usage)
			find_alerts_of(l, usage);
	}
}

void target_usage_collect(struct api *api, struct buf *out, const struct metric *total, const struct metric *available)
{
	for (size_t i = 0; i < BACKUP_TARGETS_MAX; i++) {
		const struct target_usage *usage = recent_at(api, i);

		if (!usage)
			continue;
		metric_put(out, total, usage->name, "", (double)usage->space.total_bytes);
		metric_put(out, available, usage->name, "", (double)usage->space.free_bytes);
	}
}
