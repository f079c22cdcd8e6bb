/* SPDX-License-Identifier: Apache-2.0
 * Reads the kernel's counters. libvirt is not involved: its calls share a queue with the start of a guest, and block
 * on a frozen one. Everything is [worker]. */
#ifndef KEDGE_METRICS_HOST_H
#define KEDGE_METRICS_HOST_H

#include "features/metrics/messages.h"

/* Set the CPU and memory fields of @ret, except for the rate. */
void host_measure_node(struct report *ret);

/* Set @ret->is_saturated, which tolerates short dips. Busy time above 90% of the CPUs accumulates, and idle time beyond
 * the other 10% is deducted. The CPUs are saturated from 30 minutes at 100%, or an hour at 95%, until nothing is left.
 */
void host_judge_cpu(const struct report *before, usec_t elapsed, struct report *ret);

/* Set @ret->lacks_memory: from a pressure of 20% until it is below 10%. */
void host_judge_memory(const struct report *before, struct report *ret);

/* Set the CPU time, the waits of the vCPUs and the memory of @ret. False: the process is gone. */
bool host_measure_process(int32_t pid, struct report_vm *ret);

/* Append the statistics of all interfaces, as a string. */
void host_read_interfaces(struct buf *ret);

/* Add the traffic of the NICs of the VM @ret->name to its totals. @dir is the node's data directory. */
void host_measure_nics(const struct buf *interfaces, const char *dir, struct report_vm *ret);

#endif
