/* SPDX-License-Identifier: Apache-2.0
 * Server operations for metrics targets. */
#include "agent/api/kinds.h"
#include "features/metrics/api/feature.h"
#include "features/metrics/kinds/metrics_target.h"
#include "features/metrics/metrics.h"

#include <string.h>

struct status_row {
	const struct metrics_push_status *push; /* NULL on a follower */
};

#define S struct status_row
static const struct result_key status_keys[] = {
	{"last_success", RESULT_TIME | OR_NULL, VIA(push, succeeded_wall), WHEN(push)},
	{"failures", RESULT_INTEGER, VIA(push, failures), WHEN(push), .help = "in a row"},
	{"error", RESULT_STRING | OR_NULL, VIA(push, error), WHEN(push)},
	{0},
};
#undef S
static const struct result status_result = {"MetricsTargetStatus", status_keys};

static void status(struct api *api, const char *name, struct pack *p)
{
	const struct metrics_push_status *s;

	for (size_t i = 0; (s = metrics_push_status(metrics_state(api)->metrics, i)) && strcmp(s->name, name) != 0; i++)
		;
	result_pack(p, &status_result, &(struct status_row){node_leads(api->node) ? s : nullptr});
}

/* A target makes the leader connect to any address, so only administrators may define one. */
const struct kind_ops metrics_target_ops = {
	.kind = &metrics_target_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = METRICS_TARGETS_MAX,
	.status = status,
	.status_result = &status_result,
};
