/* SPDX-License-Identifier: Apache-2.0
 * The spec of a VM set. Everything is [any]. */
#ifndef KEDGE_RESOURCE_KINDS_VM_SET_H
#define KEDGE_RESOURCE_KINDS_VM_SET_H

#include "proto/resource/spec.h"
#include "base/calendar.h"

#define VM_SET_KIND        "vm-set" /* also the label that names the set of a member */
#define VM_SETS_MAX        64
#define VM_SET_SURGE_MAX   4
#define VM_SET_COUNT_MAX   (GROUP_VMS_MAX - VM_SET_SURGE_MAX)
#define VM_SET_NAME_MAX    32
#define VM_SET_PERIODS_MAX 8
#define VM_SET_NUMBER_MAX  9999999u

struct vm_set_period {
	uint64_t said;
	char window[CALENDAR_BYTES_MAX];
	uint32_t n_days, min;
	char days[7][NAME_BYTES_MAX];
};

struct vm_set_scale {
	uint64_t said;
	uint32_t min, max; /* 0: the set has a fixed count */
	uint32_t cpu;
	usec_t out_after, in_after;
	bool forecast;
	uint32_t n_schedule;
	struct vm_set_period schedule[VM_SET_PERIODS_MAX];
};

struct vm_set_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	uint32_t count, surge;
	struct vm_set_scale scale;
	usec_t min_ready, ready_timeout, drain_timeout;
	bool keep_disks, paused;
	struct vm_spec template; /* its `said` belongs to vm_template_kind */
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

/* The spec of the member with this @number. free() it. */
struct vm_spec *vm_set_member(const struct vm_set_spec *set, uint32_t number, uint64_t version);

/* As calendar_parse_window(), with the days of the period. */
int vm_set_period_parse(const struct vm_set_period *period, struct calendar *ret, struct err *e);

extern const struct kind vm_set_kind;

#endif
