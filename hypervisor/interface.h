/* SPDX-License-Identifier: Apache-2.0
 * The number by which kedged recognizes a module of its own release. */
#ifndef KEDGE_HYPERVISOR_INTERFACE_H
#define KEDGE_HYPERVISOR_INTERFACE_H

#include "hypervisor/hypervisor.h"

/* It includes the sizes of the shared structs, because these also grow by changes in other headers. */
constexpr int HYPERVISOR_INTERFACE =
	HYPERVISOR_VERSION +
	256 * (int)(sizeof(struct err) + sizeof(struct hypervisor_config) + sizeof(struct hypervisor_vm) +
		    sizeof(struct hypervisor_event) + sizeof(struct hypervisor_found) + sizeof(struct hypervisor_ops));

#endif
