/* SPDX-License-Identifier: Apache-2.0
 * Registers recovery plans with kedged, and with the backup feature. */
#include "agent/api/objects/jobs.h"
#include "features/backup/api/backups.h"
#include "features/backup/api/feature.h"
#include "features/second_site/api/sites.h"
#include "features/second_site/deltas.h"
#include "features/second_site/internal.h"
#include "features/second_site/selection.h"

static const struct kind_ops *const kinds[] = {&recovery_plan_ops, nullptr};

/* clang-format off */
#define SITE_JOB_METHOD(name, params, text) \
	{"site." #name, METHOD_CHANGE, VERB_ADMINISTER, "recovery-plan", params, .is_strict = true, \
	 .change = method_site_##name, .result = &job_id_result, .summary = (text)}
static const struct method methods[] = {
	{"site.vms", METHOD_READ, VERB_READ, "recovery-plan", .is_strict = true, .read = method_site_vms,
	 .result = &site_members_result, .after = "vm.resize", .summary = "List the standby VMs"},
	SITE_JOB_METHOD(handover, params_site_handover, "Hand a recovery plan's VMs to the other site"),
	SITE_JOB_METHOD(failover, params_site_failover, "Start a recovery plan's VMs at this site"),
	SITE_JOB_METHOD(test, params_site_test, "Test a recovery plan in isolation"),
	SITE_JOB_METHOD(end_test, params_site_plan, "End the test of a recovery plan"),
	SITE_JOB_METHOD(sync, params_site_sync, "Update the standbys of a recovery plan"),
	{"site.define", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_site_define,
	 .applied = method_backup_applied, .result = &backup_applied_result, .after = "site.rebuild"},
	{0},
};

const struct alert_type site_alerts[] = {
	[ALERT_SITE_CONFLICT] = {
		.code = "site-conflict", .severity = ALERT_CRITICAL,
		.cause = "The other site of a recovery plan has taken the VM over without a handover, so both may be "
			 "running it. See [failback](../guides/second-site-failback.md).",
		.remedy = "choose a version with `kedge site failback PLAN` or `kedge site failover PLAN --keep-local`",
		.resolved = "is no longer in conflict with the other site",
	},
	[ALERT_SITE_NOT_READY] = {
		.code = "site-not-ready", .severity = ALERT_WARNING,
		.cause = "A standby is missing or incomplete, cannot be updated, would not start, or is older than the `max-age` "
			 "of its recovery plan; an active VM is not backed up to the plan's target; or the other site no "
			 "longer reports. Both sites raise it, and the text gives the reason.",
		.remedy = "correct the cause, then check with `kedge site sync PLAN`",
		.resolved = "is ready for a failover between sites again",
	},
	[ALERT_SITE_UNCONFIRMED] = {
		.code = "site-unconfirmed", .severity = ALERT_WARNING,
		.cause = "The peer of a recovery plan has never reported, so it may have no standbys. It lacks the plan, or runs "
			 "a release that is too old.",
		.remedy = "run `kedge site vms` at the other site; define the plan there, or upgrade that site",
		.resolved = "no longer lacks reports from the other site",
	},
	[ALERT_SITE_LAGGING] = {
		.code = "site-lagging", .severity = ALERT_WARNING,
		.cause = "A standby lags by more than the `rpo` of its recovery plan, or its lag is unknown. Both sites raise it.",
		.remedy = "run `kedge site vms` at both sites; check their links to the target, and that both plans have an `rpo`",
		.resolved = "is within the RPO of its recovery plan again",
	},
	{0},
};
/* clang-format on */

static const struct backup_job_kind site_kind = BACKUP_JOB_KIND(BACKUP_JOB_SITE, site_job_run, false);
static const struct job_kind *const jobs[] = {&site_kind.job, nullptr};

static const struct site_ops ops = {
	.task_bytes = sizeof(struct site_task),
	.step = sites_step,
	.tidy = sites_tidy,
	.free = sites_free,
	.needs_snapshot = sites_need_snapshot,
	.add_needs = selection_add_needs,
	.find_vms = selection_find_vms,
	.must_share_link = sites_must_share_link,
	.wants_point = senders_want_point,
	.first_chain = senders_first_chain,
	.place_point = senders_place_point,
	.compare_skipped = senders_compare_skipped,
	.await_delta = senders_await,
};

static void open_feature(struct api *api)
{
	backups_register_site(backup_state(api)->backups, &ops, sites_new());
}

const struct feature second_site_feature[] = {{
	.kinds = kinds,
	.methods = methods,
	.alerts = site_alerts,
	.find_alerts = sites_find_alerts,
	.metrics = site_metrics,
	.collect = sites_collect,
	.jobs = jobs,
	.open = open_feature,
}};
