/* SPDX-License-Identifier: Apache-2.0
 * The fields for a VM's limits and live resizing, and the named sizes. */
#include "proto/resource/presets.h"
#include "proto/resource/table.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define BANDWIDTH_MIN (128u << 10) /* two of the largest packets */
#define BANDWIDTH_MAX (16ull << 30)

#define S struct vm_qos
static const struct field qos_fields[] = {
	{"cpu-weight", "its share of the CPUs, relative to the other VMs of a busy node", U32(cpu_weight), .min = 10,
	 .max = 1000, .preset = "100"},
	{"cpu-limit", "the percentage of a CPU that each vCPU may use", U32(cpu_limit), .min = 5, .max = 100,
	 .preset = "100"},
	{"cpu-pins", "the node's CPUs on which the vCPUs run; with as many as vCPUs, each gets its own", TEXT(cpu_pins),
	 .example = "2-3,6"},
	{"disk-iops", "requests per second for each disk; 0 is no limit", U32(disk_iops), .max = 10000000,
	 .preset = "0"},
	{"disk-bandwidth", "bytes per second for each disk; 0 is no limit", SIZE(disk_bandwidth), .max = BANDWIDTH_MAX,
	 .preset = "0", .example = "50MiB"},
	{"network-bandwidth", "bytes per second for each NIC and direction; 0 is no limit", SIZE(network_bandwidth),
	 .max = BANDWIDTH_MAX, .preset = "0", .example = "10MiB"},
	{"free-page-reporting", "return the memory that the guest has freed to the node", BOOL(free_page_reporting),
	 .preset = "false", .counts = COUNTS_NEXT_START},
	{"parallel-io", "give NICs one queue per vCPU, and disks one I/O thread per four vCPUs", BOOL(parallel_io),
	 .preset = "false", .counts = COUNTS_NEXT_START},
};
const struct kind qos_kind = {"qos", "qos", "resource limits and I/O tuning", FIELDS(qos_fields)};
#undef S

#define S struct vm_scaling
static const struct field scaling_fields[] = {
	{"max-vcpus", "up to this, vcpus changes while the VM runs", U32(max_vcpus), .max = VCPUS_MAX, .preset = "0",
	 .counts = COUNTS_NEXT_START, .example = "8"},
	{"max-memory", "up to this, memory changes while the VM runs, in steps of 128MiB", SIZE(max_memory),
	 .max = MEMORY_BYTES_MAX, .preset = "0", .counts = COUNTS_NEXT_START, .example = "16GiB"},
	{"automatic", "resize the VM by its load; vcpus and memory are then only the initial size", BOOL(automatic),
	 .preset = "false"},
	{"min-vcpus", "the lower bound of automatic resizing", U32(min_vcpus), .min = 1, .max = VCPUS_MAX,
	 .preset = "1"},
	{"min-memory", "the lower bound of automatic resizing, which requires it with max-memory", SIZE(min_memory),
	 .max = MEMORY_BYTES_MAX, .preset = "0", .example = "1GiB"},
	{"period", "the VM grows after one busy period, and shrinks after five quiet ones", DURATION(period),
	 .min = 2 * USEC_PER_SEC, .max = 86400 * USEC_PER_SEC, .preset = "1m"},
};
const struct kind scaling_kind = {"scaling", "scaling", "resizing while the VM runs", FIELDS(scaling_fields)};
#undef S

bool qos_parse_cpus(const char *text, cpu_set_t *ret)
{
	CPU_ZERO(ret);
	while (isdigit((unsigned char)*text)) {
		char *end;
		unsigned long first = strtoul(text, &end, 10);
		unsigned long last = *end == '-' && isdigit((unsigned char)end[1]) ? strtoul(end + 1, &end, 10) : first;

		if (last < first || last >= CPU_SETSIZE)
			return false;
		for (; first <= last; first++)
			CPU_SET(first, ret);
		text = *end == ',' ? end + 1 + strspn(end + 1, " ") : end;
	}
	return *text == '\0';
}

/* Each size has twice the memory of the previous one, and one vCPU for each 2 GiB. */
static uint64_t memory_of(const char *size)
{
	static const char *const names[] = {VM_SIZE_NAMES};

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (strcmp(names[i], size) == 0)
			return 512ull << 20 << i;
	return 0;
}

static uint32_t vcpus_of(const char *size)
{
	return (uint32_t)((memory_of(size) - 1) >> 31) + 1;
}

uint32_t vm_spec_vcpus(const struct vm_spec *vm)
{
	return vm->size[0] && vm->vcpus == 1 ? vcpus_of(vm->size) : vm->vcpus;
}

uint64_t vm_spec_memory(const struct vm_spec *vm)
{
	if (vm->memory)
		return vm->memory;
	return vm->size[0] ? memory_of(vm->size) : PRESET_MEMORY_BYTES;
}

static const char *memory_mistake(const struct vm_scaling *s, uint64_t memory)
{
	if (!s->max_memory)
		return NULL;
	if (memory > s->max_memory || memory < s->min_memory)
		return "memory must be between scaling.min-memory and scaling.max-memory";
	if ((memory | s->min_memory | s->max_memory) % MEMORY_STEP_BYTES)
		return "with scaling.max-memory, memory and its bounds must be multiples of 128MiB";
	return s->automatic && !s->min_memory ? "scaling.automatic requires min-memory together with max-memory" : NULL;
}

static const char *scaling_mistake(const struct vm_spec *vm, uint32_t vcpus, uint64_t memory)
{
	const struct vm_scaling *s = &vm->scaling;

	if (!s->max_vcpus && !s->max_memory)
		return s->automatic ? "scaling.automatic requires max-vcpus or max-memory" : NULL;
	if (vm->container.image[0])
		return "a container cannot be resized while it runs; remove scaling";
	if (s->max_vcpus && (vcpus > s->max_vcpus || vcpus < s->min_vcpus))
		return "vcpus must be between scaling.min-vcpus and scaling.max-vcpus";
	return memory_mistake(s, memory);
}

int qos_check(const struct vm_spec *vm, uint32_t vcpus, uint64_t memory, const struct msgpack_object *root,
	      struct mistake *m)
{
	const char *text = scaling_mistake(vm, vcpus, memory);
	const struct vm_qos *q = &vm->qos;
	cpu_set_t cpus;

	if (text)
		return mistake_in(m, root, "scaling", "%s", text);
	if (!qos_parse_cpus(q->cpu_pins, &cpus))
		return mistake_in(m, root, "qos.cpu-pins", "qos.cpu-pins must list CPUs below %d, such as 2-3,6",
				  CPU_SETSIZE);
	if ((q->disk_bandwidth && q->disk_bandwidth < BANDWIDTH_MIN) ||
	    (q->network_bandwidth && q->network_bandwidth < BANDWIDTH_MIN))
		return mistake_in(m, root,
				  q->disk_bandwidth && q->disk_bandwidth < BANDWIDTH_MIN ? "qos.disk-bandwidth"
											 : "qos.network-bandwidth",
				  "a bandwidth limit must be at least 128KiB");
	if (vm->size[0] && !vm->scaling.automatic && (vcpus != vcpus_of(vm->size) || memory != memory_of(vm->size)))
		return mistake_set(m, unpack_key(root, "size"),
				   "size %s means vcpus: %u and memory: %uMiB; remove either size or those two",
				   vm->size, vcpus_of(vm->size), (unsigned)(memory_of(vm->size) >> 20));
	return 0;
}
