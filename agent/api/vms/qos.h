/* SPDX-License-Identifier: Apache-2.0
 * The limits and the automatic resizing of VMs. Everything is [loop]. */
#ifndef KEDGE_API_QOS_H
#define KEDGE_API_QOS_H

#include "agent/api/requests/methods.h"

struct trouble_list;

/* For the node that runs the VM. */
struct hypervisor_qos qos_of(const struct vm_spec *spec);
/* As struct hypervisor_card has them. */
uint32_t qos_nic_queues(const struct vm_spec *spec, uint32_t vcpus);

/* Check @v against the resulting @spec of its document. A VM that resizes itself keeps its size, within its bounds. */
[[nodiscard]] int qos_plan_size(struct api *api, const struct vm_spec *spec, struct command_vm_put *v, struct err *e);

int method_vm_resize(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* clang-format off */
#define QOS_METHODS {"vm.resize", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_vm_resize}
/* clang-format on */

void qos_find_alerts(struct trouble_list *l);

#endif
