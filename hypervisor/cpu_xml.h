/* SPDX-License-Identifier: Apache-2.0
 * The CPU of a domain, and the models that this node can provide. */
#ifndef KEDGE_HYPERVISOR_CPU_XML_H
#define KEDGE_HYPERVISOR_CPU_XML_H

#include "hypervisor/hypervisor.h"
#include "hypervisor/xml.h"

/* [any] The highest x86-64 level that a guest can have here, and at least 2. */
uint32_t cpu_host_level(bool is_kvm);

/* [any] */
void cpu_add(xmlNodePtr domain, const struct hypervisor_vm *vm, bool is_kvm);

#endif
