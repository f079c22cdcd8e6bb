/* SPDX-License-Identifier: Apache-2.0
 * Server operations for metrics targets. */
#include "agent/api/kinds.h"
#include "features/metrics/api/feature.h"
#include "features/metrics/kinds/metrics_target.h"
#include "features/metrics/metrics.h"

#include <string.h>

static void status(struct api *api, const char *name, struct pack *p)
{
	const struct metrics_push_status *s;
	char succeeded[32];

	pack_map(p);
	for (size_t i = 0; (s = metrics_push_status(metrics_state(api)->metrics, i)) && node_leads(api->node); i++) {
		if (strcmp(s->name, name) != 0)
			continue;
		clock_format(s->succeeded_wall, succeeded, sizeof succeeded);
		pack_kv_str(p, "last_success", s->succeeded_wall ? succeeded : NULL);
		pack_kv_u64(p, "failures", s->failures);
		pack_kv_str(p, "error", s->error[0] ? s->error : NULL);
	}
	pack_end(p);
}

/* A target makes the leader connect to any address, so only administrators may define one. */
const struct kind_ops metrics_target_ops = {
	.kind = &metrics_target_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = METRICS_TARGETS_MAX,
	.status = status,
};
