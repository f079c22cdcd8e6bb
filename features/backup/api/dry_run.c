/* SPDX-License-Identifier: Apache-2.0
 * The dry runs of jobs that delete restore points. Only the repository shows which points a job would delete. So the
 * node that receives the request plans the job from its own state, and then reads the repository. */
#include "features/backup/api/backups.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/requests/dry_run.h"
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"

/* Answers the dry run @r. It first checks that the real method @create would succeed, and then lists the restore points
 * that the job from @plan would delete. */
static void answer_dry_run(struct api *api, struct request *r, method_change create, job_planner plan)
{
	const struct principal *caller = api->caller;
	struct backup_job job = {0};
	struct change change = {0};
	struct err e = {0};
	int rc;

	api->caller = &r->who;
	rc = create(api, r->params, &change, &e);
	if (rc == 0)
		rc = ctl_try(r, &change, &e);
	if (rc == 0)
		rc = plan(api, r->params, &job, &e);
	api->caller = caller;
	change_free(&change);
	if (rc < 0)
		ctl_fail_with(r, rc, e.text, &e.keys);
	else
		backups_dry_run_deletion(backup_state(api)->backups, r, &job);
}

void method_backup_prune_dry_run(struct api *api, struct request *r)
{
	answer_dry_run(api, r, backup_try_prune, backup_plan_prune);
}

void method_backup_forget_dry_run(struct api *api, struct request *r)
{
	answer_dry_run(api, r, method_backup_forget, backup_plan_forget);
}
