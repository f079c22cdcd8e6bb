/* SPDX-License-Identifier: Apache-2.0
 * The definition of a domain that receives a running guest. */
#ifndef KEDGE_HYPERVISOR_INCOMING_XML_H
#define KEDGE_HYPERVISOR_INCOMING_XML_H

#include "hypervisor/hypervisor.h"

/* [any] The hardware of @running, the guest's definition on the source, with the paths and devices of @local, which is
 * domain_xml() of @vm on this node. To be freed. NULL: @vm no longer has something that the guest uses; see @e. */
char *incoming_xml(const char *running, const char *local, const struct hypervisor_vm *vm, struct err *e);

#endif
