/* SPDX-License-Identifier: Apache-2.0
 * Keeps responses to an earlier kedged's monitor commands away from libvirt. */
#ifndef KEDGE_HYPERVISOR_MONITOR_DRAIN_H
#define KEDGE_HYPERVISOR_MONITOR_DRAIN_H

/* [loop] Call it before the embedded driver opens @root. It does not block: libvirt gets the monitor of each running
 * guest as soon as that QEMU has finished its current command. */
void monitor_drain_all(const char *root);

#endif
