/* SPDX-License-Identifier: Apache-2.0
 * The limits, the live resizing and the named sizes of a VM. */
#ifndef KEDGE_RESOURCE_QOS_H
#define KEDGE_RESOURCE_QOS_H

#include "proto/resource/kind.h"

#include <sched.h>

#define VM_SIZE_NAMES "nano", "micro", "small", "medium", "large", "xlarge", "2xlarge"

struct vm_spec;

/* 0 is no limit. */
struct vm_qos {
	uint64_t said;
	uint32_t cpu_weight, cpu_limit, disk_iops;
	uint64_t disk_bandwidth, network_bandwidth;
	char cpu_pins[64];
	bool free_page_reporting, parallel_io;
};

/* A maximum of 0: that resource changes at the next start. */
struct vm_scaling {
	uint64_t said;
	uint32_t min_vcpus, max_vcpus;
	uint64_t min_memory, max_memory;
	bool automatic;
	usec_t period;
};

extern const struct kind qos_kind, scaling_kind;

/* [any] Parse a list such as "2-3,6". */
bool qos_parse_cpus(const char *text, cpu_set_t *ret);

/* [any] The vCPUs and the memory that a document gives directly, or else by its named size. */
uint32_t vm_spec_vcpus(const struct vm_spec *vm);
uint64_t vm_spec_memory(const struct vm_spec *vm);

/* [any] Check these fields of @vm against its size. @root may be NULL. 0 or mistake_set(). */
int qos_check(const struct vm_spec *vm, uint32_t vcpus, uint64_t memory, const struct msgpack_object *root,
	      struct mistake *m);

#endif
