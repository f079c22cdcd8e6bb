/* SPDX-License-Identifier: Apache-2.0
 * Registers the samples of guests with kedged. */
#include "features/guest_metrics/api/internal.h"

static const struct param params_inside[] = {
	{"name", PARAM_STRING, "the name of a running VM", .required = true},
	{"fresh", PARAM_BOOLEAN, .help = "wait for a new sample"},
	{0},
};

static const struct method methods[] = {
	{"vm.inside", METHOD_GUEST, VERB_READ, "vm", params_inside, .is_strict = true, .scope = SCOPE_NAMED,
	 .local = method_vm_inside, .summary = "Read the guest's operating system, memory and file systems",
	 .result = &vm_inside_result},
	{0},
};

const struct feature guest_metrics_feature[] = {{
	.state_bytes = sizeof(struct guest_metrics),
	.methods = methods,
	.alerts = guest_metrics_alerts,
	.metrics = guest_metrics_table,
	.find_alerts = guest_metrics_find_alerts,
	.collect = guest_metrics_collect,
	.step = guest_metrics_step,
	.close = guest_metrics_close,
	.free = samples_free,
	.on.frame = samples_frame,
	.core.close = probes_close,
}};
