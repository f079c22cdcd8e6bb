/* SPDX-License-Identifier: Apache-2.0
 * Registers VM sets with kedged. */
#include "features/sets/api/feature.h"
#include "features/sets/api/vm_sets.h"

#include <stdlib.h>

static const struct kind_ops *const kinds[] = {&vm_set_ops, NULL};

static bool has_sets(struct api *api)
{
	struct sets_feature_state *s = sets_state(api);

	if (s->sets_sought != store_changes(api->store))
		s->has_sets = vm_sets_exist(api);
	s->sets_sought = store_changes(api->store);
	return s->has_sets;
}

static bool step(struct api *api)
{
	if (controller_is_informed(api) && has_sets(api))
		vm_sets_step(api);
	return false;
}

static void release(struct api *api)
{
	free(sets_state(api)->sets);
}

static bool core_report(struct api *api, struct pack *p)
{
	if (!has_sets(api))
		return false;
	pack_key(p, "vm");
	guests_pack_health(api->guests, p);
	return true;
}

const struct feature sets_feature[] = {{
	.state_bytes = sizeof(struct sets_feature_state),
	.kinds = kinds,
	.methods = sets_methods,
	.alerts = sets_alerts,
	.find_alerts = vm_sets_find_alerts,
	.metrics = sets_metrics,
	.collect = sets_collect,
	.step = step,
	.free = release,
	.core.report = core_report,
}};
