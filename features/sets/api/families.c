/* SPDX-License-Identifier: Apache-2.0
 * The metrics of VM sets. */
#include "features/sets/api/feature.h"
#include "features/sets/kinds/vm_set.h"

enum { M_vm_set_desired_members, M_vm_set_ready_members, M_vm_set_updated_members };

const struct metric sets_metrics[] = {
	[M_vm_set_desired_members] = {"kedge_vm_set_desired_members", "gauge", "Members that the VM set should have.",
				      .labels = {"vm_set"}, .object_kind = VM_SET_KIND, .after = "kedge_ca_rotation"},
	[M_vm_set_ready_members] = {"kedge_vm_set_ready_members", "gauge", "Members that run and pass their checks.",
				    .labels = {"vm_set"}, .object_kind = VM_SET_KIND},
	[M_vm_set_updated_members] = {"kedge_vm_set_updated_members", "gauge", "Members with the current template.",
				      .labels = {"vm_set"}, .object_kind = VM_SET_KIND},
	{0},
};

void sets_collect(struct api *api, struct buf *out)
{
	char names[VM_SETS_MAX][NAME_BYTES_MAX];
	struct vm_set_status s;

	for (size_t i = 0, n = store_resource_names(api->store, VM_SET_KIND, "", names, ARRAY_LEN(names)); i < n; i++) {
		store_status_load(api->store, VM_SET_KIND, names[i], &vm_set_status_type, &s);
		metric_put(out, &sets_metrics[M_vm_set_desired_members], names[i], "", (double)s.desired);
		metric_put(out, &sets_metrics[M_vm_set_ready_members], names[i], "", (double)s.ready);
		metric_put(out, &sets_metrics[M_vm_set_updated_members], names[i], "", (double)s.updated);
	}
}
