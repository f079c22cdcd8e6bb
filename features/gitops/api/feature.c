/* SPDX-License-Identifier: Apache-2.0
 * Registers sources with kedged. */
#include "features/gitops/api/feature.h"
#include "features/gitops/api/sources.h"
#include "features/gitops/kinds/source.h"

static const struct kind_ops *const kinds[] = {&source_ops, NULL};

/* clang-format off */
static const struct method methods[] = {
	{"source.sync", METHOD_READ, VERB_OPERATE, SOURCE_KIND, params_source_sync, .is_strict = true,
	 .read = method_source_sync,
	 .after = "site.define", .summary = "Check the repository now"},
	{0},
};
/* clang-format on */

const struct feature gitops_feature[] = {{
	.state_bytes = sizeof(struct gitops_feature_state),
	.kinds = kinds,
	.methods = methods,
	.alerts = gitops_alerts,
	.find_alerts = sources_find_alerts,
	.metrics = gitops_metrics,
	.collect = gitops_collect,
	.objects.preview_directory = source_diff_begin,
	.step = sources_step,
	.close = sources_close,
	.free = sources_free,
}};
