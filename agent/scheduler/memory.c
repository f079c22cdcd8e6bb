/* SPDX-License-Identifier: Apache-2.0
 * How much memory guests need, and how much a node has for them. */
#include "agent/scheduler/scheduler.h"

#define QEMU_BYTES         (64ULL << 20)
#define PAGE_TABLE_RATIO   512            /* 8 bytes for each 4 KiB */
#define HOST_RESERVE_BYTES (512ULL << 20) /* the system, kedged and the volume engine's buffers */

uint64_t scheduler_memory_needed(uint64_t guest_bytes, size_t guests)
{
	return guest_bytes + guest_bytes / PAGE_TABLE_RATIO + guests * QEMU_BYTES;
}

uint64_t scheduler_memory_budget(uint64_t node_bytes)
{
	uint64_t share = node_bytes / 100 * SCHEDULER_MEMORY_PERCENT;
	uint64_t rest = node_bytes > 2 * HOST_RESERVE_BYTES ? node_bytes - HOST_RESERVE_BYTES : node_bytes / 2;

	return share < rest ? share : rest;
}

uint64_t scheduler_node_budget(const struct scheduler_node *node)
{
	uint64_t budget = scheduler_memory_budget(node->memory_bytes);
	uint64_t left = node->memory_bytes > node->foreign_bytes ? node->memory_bytes - node->foreign_bytes : 0;

	return left < budget ? left : budget;
}

static uint64_t excess(uint64_t needed, uint64_t budget)
{
	return needed > budget ? (((needed - budget - 1) >> 20) + 1) << 20 : 0;
}

uint64_t scheduler_memory_excess(uint64_t node_bytes, uint64_t guest_bytes, size_t guests)
{
	return excess(scheduler_memory_needed(guest_bytes, guests), scheduler_memory_budget(node_bytes));
}

uint64_t scheduler_node_excess(const struct scheduler_node *node, uint64_t guest_bytes, size_t guests)
{
	return excess(scheduler_memory_needed(guest_bytes, guests), scheduler_node_budget(node));
}

uint64_t scheduler_memory_free(const struct scheduler_view *view, size_t node)
{
	uint64_t budget = scheduler_node_budget(&view->nodes[node]), used = QEMU_BYTES;

	for (size_t i = 0; i < view->n_vms; i++)
		if (view->vms[i].owner == view->nodes[node].node && !view->vms[i].is_export)
			used += scheduler_memory_needed(view->vms[i].memory_bytes + view->vms[i].excess_memory_bytes,
							1);
	return budget > used ? (budget - used) / (PAGE_TABLE_RATIO + 1) * PAGE_TABLE_RATIO : 0;
}
