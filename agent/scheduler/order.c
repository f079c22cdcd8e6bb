/* SPDX-License-Identifier: Apache-2.0
 * The order of VMs: sorting, and start dependencies. */
#include "agent/scheduler/internal.h"

#include <stdlib.h>

static_assert(VMS_MAX <= UINT16_MAX, "an index has 16 bits");

void order_add(struct vm_order *o, size_t vm, uint64_t key)
{
	o->entries[o->n++] = key << 16 | vm;
}

static int compare(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
}

void order_sort(struct vm_order *o)
{
	qsort(o->entries, o->n, sizeof *o->entries, compare);
}

size_t order_at(const struct vm_order *o, size_t i)
{
	return o->entries[i] & UINT16_MAX;
}

/* A VM that has crashed was running, so it does not wait for health or completion again. */
static bool is_met(const struct scheduler_view *view, const struct scheduler_vm *vm, size_t i)
{
	const struct scheduler_rules *rules = &vm->rules;
	const struct scheduler_vm *first = &view->vms[rules->after[i]];

	if (rules->conditions[i] == AFTER_COMPLETED)
		return vm->failed || (!first->run && !first->has_program_failed);
	if (!first->run)
		return true;
	return first->running_since && !first->ending && view->now >= first->running_since + rules->after_delay &&
	       (rules->conditions[i] == AFTER_STARTED || first->is_healthy || vm->failed);
}

/* The timeout preserves P6 when a dependency cannot start. */
const struct scheduler_vm *scheduler_awaited(const struct scheduler_view *view, const struct scheduler_vm *vm)
{
	if (vm->out == SCHEDULER_LAPSED || !vm->waiting_since ||
	    view->now >= vm->waiting_since + vm->rules.after_timeout)
		return NULL;
	for (size_t i = 0; i < vm->rules.n_after; i++)
		if (!is_met(view, vm, i))
			return &view->vms[vm->rules.after[i]];
	return NULL;
}

const char *order_condition_text(const struct scheduler_view *view, const struct scheduler_vm *vm)
{
	static const char *const texts[AFTER_CONDITIONS] = {"", " is healthy", " has completed successfully"};

	for (size_t i = 0; i < vm->rules.n_after; i++)
		if (!is_met(view, vm, i))
			return texts[vm->rules.conditions[i]];
	return "";
}
