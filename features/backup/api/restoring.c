/* SPDX-License-Identifier: Apache-2.0
 * The alerts and metrics of instant restores, whose volumes are in use while their data is still being fetched. */
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/alerts/troubles.h"
#include "features/backup/api/backups.h"
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"

#include <stdio.h>
#include <string.h>

/* A restore whose job reports an error counts as stalled when no block has arrived for this long. */
#define STALLED_AFTER (20 * USEC_PER_SEC)

/* Adds up the progress of the volumes that @job is still fetching in @ret, and copies one of them to @ret_volume.
 * @ret_is_blocked tells whether an incomplete volume reports a problem. Returns the name of that one volume's VM, or
 * the volume's own name if it has no VM, or "" if no volume is being fetched. */
static const char *sum_progress(struct api *api, const struct store_job *job, struct engine_fetch *ret,
				bool *ret_is_blocked, struct store_volume *ret_volume)
{
	struct store_restoring rows[VM_DISKS_MAX];
	struct store_volume v;

	*ret = (struct engine_fetch){.is_known = true, .idle_us = UINT64_MAX};
	*ret_volume = (struct store_volume){0};
	*ret_is_blocked = false;
	for (size_t n = store_restoring(api->store, job->id, rows); n-- > 0;) {
		struct engine_status s = {0};

		if (!store_volume_by_id(api->store, rows[n].volume, &v) || !store_volume_is_fetching(&v))
			continue;
		*ret_volume = v;
		ret->is_known &= node_volume_status(api->node, &v, &s) && s.fetch.is_known;
		ret->absent += s.fetch.absent;
		ret->damaged += s.fetch.damaged;
		ret->bytes_per_sec += s.fetch.bytes_per_sec;
		ret->idle_us = s.fetch.idle_us < ret->idle_us ? s.fetch.idle_us : ret->idle_us;
		*ret_is_blocked |= s.fetch.absent > 0 && s.problem[0];
	}
	return name_is_valid(ret_volume->vm) ? ret_volume->vm : ret_volume->name;
}

/* Adds the alerts of one instant restore. The name of its target is the last word of the job's summary. */
static void find_alerts_of(struct trouble_list *l, const struct store_job *job)
{
	const char *last_word = strrchr(job->summary, ' '), *target = last_word ? last_word + 1 : "";
	struct engine_fetch sum;
	struct store_volume v;
	bool is_blocked;
	const char *name = sum_progress(l->api, job, &sum, &is_blocked, &v), *noun = name == v.vm ? "vm" : "volume";
	char left[80] = "";

	if (!name[0])
		return;
	if (sum.is_known && sum.bytes_per_sec && sum.idle_us < STALLED_AFTER)
		(void)snprintf(left, sizeof left, "; %llu MiB are left, about %llu min",
			       (unsigned long long)(sum.absent >> 20),
			       (unsigned long long)sum.absent / sum.bytes_per_sec / 60 + 1);
	(void)trouble_add(l, &backup_alerts[ALERT_RESTORE_UNFINISHED], name,
			  "%s %s depends on backup target %s, and gets no backups, until it is restored%s", noun, name,
			  target, left);
	if (sum.damaged)
		(void)trouble_add(l, &backup_alerts[ALERT_RESTORE_DAMAGED], name,
				  "%s %s: %llu KiB of its disks are damaged on backup target %s", noun, name,
				  (unsigned long long)(sum.damaged >> 10), target);
	else if (sum.is_known && (is_blocked || (job->error[0] && sum.idle_us >= STALLED_AFTER)))
		(void)trouble_add(l, &backup_alerts[ALERT_RESTORE_STALLED], name,
				  "%s %s: its restore gets no data from backup target %s%s%s", noun, name, target,
				  job->error[0] ? ": " : "", job->error);
}

void restoring_find_alerts(struct trouble_list *l)
{
	size_t n;
	const struct store_job *jobs = jobs_all(l->api->jobs, &n);

	for (size_t i = 0; i < n; i++)
		if (jobs[i].state <= JOB_RUNNING && backup_job_restores(jobs[i].kind))
			find_alerts_of(l, &jobs[i]);
}

void restoring_collect(struct api *api, struct buf *out, const struct metric *absent)
{
	size_t n;
	const struct store_volume *v = node_volumes(api->node, &n);
	struct engine_status s;

	for (size_t i = 0; i < n; i++)
		if (store_volume_is_fetching(&v[i]) && node_volume_status(api->node, &v[i], &s) && s.fetch.is_known)
			metric_put(out, absent, v[i].name, "", (double)s.fetch.absent);
}
