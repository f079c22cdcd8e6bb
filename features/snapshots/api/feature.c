/* SPDX-License-Identifier: Apache-2.0
 * Registers the built-in snapshot storage with kedged, and with the backup feature. */
#include "features/snapshots/api/snapshots.h"
#include "features/snapshots/builtin.h"
#include "volume/engine/engine.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
static const struct method methods[] = {
	{"backup.adopt", METHOD_DERIVED, VERB_ADMINISTER, "vm", params_backup_adopt, .is_strict = true,
	 .change = method_backup_adopt, .result = &backup_adopt_result,
	 .after = "backup.release", .summary = "Return a VM's snapshots to an older copy"},
	{0},
};

const struct alert_type snapshots_alerts[] = {
	[ALERT_SNAPSHOTS_DEGRADED] = {
		.code = "snapshots-degraded", .severity = ALERT_WARNING,
		.cause = "Fewer than two nodes with a copy of the VM's [snapshots](../guides/snapshots.md) are up; critical "
			 "if none is. Another node gets a copy after `replace-after`, or when the node is removed. "
			 "The remedy names an [older copy](../guides/snapshots-older-copy.md) if only that is reachable.",
		.remedy = "start or remove a node that is down, free space, or wait for the copy (kedge snapshot ls NAME)",
		.resolved = "has all copies of its snapshots again",
		.object_kind = "vm",
	},
	[ALERT_SNAPSHOTS_ORPHANED] = {
		.code = "snapshots-orphaned", .severity = ALERT_WARNING,
		.cause = "The VM was deleted. Its snapshots stay in the cluster until they are deleted too, "
			 "and may be the only copy of its data.",
		.remedy = "undelete or restore the VM; if its data is no longer needed, "
			  "run `kedge backup rm NAME --target builtin`",
		.resolved = "no longer has snapshots without a VM",
		.object_kind = "vm",
	},
	{0},
};
/* clang-format on */

static const struct backup_job_kind clone_kind = BACKUP_JOB_KIND(BACKUP_JOB_CLONE, builtin_clone, true);
static const struct job_kind *const jobs[] = {&clone_kind.job, nullptr};

static const struct builtin_ops ops = {
	.task_bytes = sizeof(struct builtin_task),
	.step = builtin_step,
	.free = builtin_free,
	.run_job = builtin_run_job,
	.take_scheduled = builtin_take_scheduled,
	.check_quota = builtin_check_quota,
	.place = builtin_place,
	.start = builtin_start,
	.leave_full_nodes = builtin_leave_full_nodes,
	.find_holders = builtin_find_holders,
	.choose_shadows = builtin_choose_shadows,
	.shadow_places = builtin_shadow_places,
	.await_shadows = builtin_await_shadows,
	.shadow_nodes = builtin_shadow_nodes,
	.restore_shadow = builtin_restore_shadow,
};

/* Returns the number in the volume engine's option that begins with @prefix, or @fallback if the option is not set.
 * Built-in snapshots are scrubbed with the same settings as volumes. */
static uint64_t engine_option(const struct api *api, const char *prefix, uint64_t fallback)
{
	for (size_t i = 0; i < api->config->n_engine_options; i++)
		if (strncmp(api->config->engine_options[i], prefix, strlen(prefix)) == 0)
			return strtoull(api->config->engine_options[i] + strlen(prefix), NULL, 10);
	return fallback;
}

static void open_feature(struct api *api)
{
	struct builtin *state = xcalloc(1, sizeof *state);

	state->listen = api->config->listen;
	state->ca_cert = api->config->ca;
	state->cert = api->config->cert;
	state->key = api->config->key;
	state->replace_after = api->config->replace_after;
	state->scrub_every = engine_option(api, "--scrub-every=", ENGINE_SCRUB_DAYS) * 86400 * USEC_PER_SEC;
	state->scrub_bytes_per_sec = engine_option(api, "--scrub-rate=", ENGINE_SCRUB_RATE >> 20) << 20;
	backups_register_builtin(backup_state(api)->backups, &ops, state);
	builtin_open(backup_state(api)->backups);
}

/* Passes the connection to the built-in snapshot storage if the client asks for that protocol. Returns true if it
 * did. */
static bool on_client(struct api *api, const struct feature_client *client)
{
	int fd = client->protocol == CLIENT_SNAPSHOT ? fcntl(client->fd, F_DUPFD_CLOEXEC, 0) : -1;

	if (fd >= 0)
		builtin_accept(backup_state(api)->backups, fd, client->hello.p, client->hello.n);
	return fd >= 0;
}

const struct feature snapshots_feature[] = {{
	.methods = methods,
	.alerts = snapshots_alerts,
	.find_alerts = snapshots_find_alerts,
	.jobs = jobs,
	.open = open_feature,
	.on.client = on_client,
	.nodes.needed_by = snapshots_need_node,
}};
