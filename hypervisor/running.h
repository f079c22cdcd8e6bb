/* SPDX-License-Identifier: Apache-2.0
 * Queries of a running domain's definition, and the removal of its devices. Everything is [worker]. */
#ifndef KEDGE_HYPERVISOR_RUNNING_H
#define KEDGE_HYPERVISOR_RUNNING_H

#include "hypervisor/internal.h"

#include <libxml/tree.h>

#define RUNNING_TEXT_BYTES 64

/* The definition of @dom, for xmlFreeDoc(). NULL without @dom, or with the reason in @ev. */
xmlDocPtr running_load(virDomainPtr dom, struct hypervisor_event *ev);

/* The text of the first node that an XPath selects, relative to <devices>. False if it is empty or missing. @ret may be
 * NULL. */
bool running_text(xmlDocPtr doc, char ret[RUNNING_TEXT_BYTES], const char *fmt, ...) KEDGE_PRINTF(3, 4);

/* Ask the guest to release the device @alias, without waiting. It leaves the definition once QEMU has removed it.
 * Repeating the request is harmless. False: @ev has the reason. */
bool running_unplug(virDomainPtr dom, const char *alias, struct hypervisor_event *ev);

/* Record libvirt's last error in @ev. */
void running_failed(struct hypervisor_event *ev);

#endif
