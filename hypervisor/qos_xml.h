/* SPDX-License-Identifier: Apache-2.0
 * The parts of a domain's definition for live resizing, free-page reporting and parallel I/O. Everything is [any]. */
#ifndef KEDGE_HYPERVISOR_QOS_XML_H
#define KEDGE_HYPERVISOR_QOS_XML_H

#include "hypervisor/hypervisor.h"
#include "hypervisor/xml.h"

/* Including those that can be hot-plugged. */
uint32_t qos_all_vcpus(const struct hypervisor_vm *vm);

/* Complete a definition that has its CPUs and all other devices. */
void qos_add(xmlNodePtr domain, const struct hypervisor_vm *vm);

#endif
