/* SPDX-License-Identifier: Apache-2.0
 * The hardware clock and the timers of a domain. */
#ifndef KEDGE_HYPERVISOR_CLOCK_XML_H
#define KEDGE_HYPERVISOR_CLOCK_XML_H

#include "hypervisor/hypervisor.h"
#include "hypervisor/xml.h"

/* Adds the element `clock` to @domain, and returns it. */
xmlNodePtr clock_add(xmlNodePtr domain, const struct hypervisor_platform *platform);

/* Keeps the hardware clock of a migrating @domain from following this node's time, if that is wrong. */
void clock_adapt(xmlNodePtr domain, const struct hypervisor_platform *platform);

#endif
