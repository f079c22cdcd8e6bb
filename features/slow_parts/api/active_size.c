/* SPDX-License-Identifier: Apache-2.0
 * The alert and the metrics of a volume's active size (V80). */
#include "agent/api/cluster/members.h"
#include "features/slow_parts/api/slow_parts.h"
#include "proto/resource/resource.h"

#include <stdio.h>

static bool active_of(struct api *api, const struct store_volume *v, struct engine_active *ret)
{
	struct engine_status s;

	if (!node_volume_status(api->node, v, &s) || !s.leads || !s.active.limit)
		return false;
	*ret = s.active;
	return true;
}

static void find_of_volume(struct trouble_list *l, const struct store_volume *v)
{
	char limit[32], enough[32];
	struct engine_active a;
	struct trouble *t;
	uint64_t size;

	if (!active_of(l->api, v, &a) || !a.is_limited || a.limit >= v->size || a.limit >= VOLUME_ACTIVE_MAX)
		return;
	size = (v->size + (1U << 30) - 1) >> 30 << 30;
	size_format(a.limit, limit, sizeof limit);
	size_write(size < VOLUME_ACTIVE_MAX ? size : VOLUME_ACTIVE_MAX, enough, sizeof enough);
	t = trouble_add(l, &slow_parts_alerts[SLOW_PARTS_ACTIVE_SIZE], v->name,
			"volume %s: scattered writes are slowed by its active size of %s", v->name, limit);
	(void)snprintf(t->remedy, sizeof t->remedy,
		       "run `kedge volume set %s active-size=%s`; more is then compared after a crash", v->name,
		       enough);
}

void active_size_find_alerts(struct trouble_list *l)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(l->api->node, &n);

	for (size_t i = 0; l->quorum && i < n; i++)
		if (method_node_is_up(l->api, volumes[i].primary))
			find_of_volume(l, &volumes[i]);
}

void active_size_collect(struct api *api, struct buf *out)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(api->node, &n);
	struct engine_active a;

	for (size_t i = 0; node_leads(api->node) && i < n; i++)
		if (active_of(api, &volumes[i], &a))
			metric_put(out, &slow_parts_metrics[SLOW_PARTS_ACTIVE_BYTES], volumes[i].name, "",
				   (double)a.bytes);
}
