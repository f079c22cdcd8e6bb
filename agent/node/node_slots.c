/* SPDX-License-Identifier: Apache-2.0
 * The slots of the guard page, one for each QEMU. */
#include "agent/node/node_internal.h"

#include <stdio.h>
#include <string.h>

static bool find_free_slot(const struct node *n, size_t *ret)
{
	for (size_t i = 0; i < SLOTS_MAX; i++) {
		const struct guard_slot *s = guard_slot(n->config.page, i);

		if (s->vm[0] == '\0' && atomic_load(&s->state) == GUARD_FREE) {
			*ret = i;
			return true;
		}
	}
	return false;
}

static void name_slot(struct guard_slot *s, const char *vm, int32_t pid, uint64_t start_time, uint64_t gen)
{
	atomic_store(&s->pid, (uint64_t)pid);
	atomic_store(&s->start_time, start_time);
	atomic_store(&s->gen, gen);
	atomic_store(&s->guarded, 1);
	atomic_store(&s->gver, 0);
	atomic_store(&s->order, 0);
	(void)snprintf(s->vm, sizeof s->vm, "%s", vm); /* last: a guard that starts now looks at named ones only */
}

bool node_slot_take(struct node *n, const char *vm, int32_t pid, uint64_t start_time, uint64_t gen, size_t *ret)
{
	if (!find_free_slot(n, ret))
		return false;
	name_slot(guard_slot(n->config.page, *ret), vm, pid, start_time, gen);
	return true;
}

void node_slot_release(struct node *n, size_t slot)
{
	struct guard_slot *s = guard_slot(n->config.page, slot);

	n->env.guard_drop(n->env.ctx, slot);
	atomic_store(&s->order, 0);
	memset(s->vm, 0, sizeof s->vm);
}

static bool is_named(const struct node *n, const char *vm)
{
	for (size_t i = 0; i < SLOTS_MAX; i++)
		if (strcmp(guard_slot(n->config.page, i)->vm, vm) == 0)
			return true;
	return false;
}

/* L17 ends what has no slot, since its generation is not known. `started` knows it: it is saved before the start, when
 * no older instance is here (L13). So this is a completed start, held until L12 lets it run (L14). */
bool node_recall(struct node *n, const char *vm, int32_t pid, uint64_t start_time)
{
	uint64_t gen = node_started_gen(n, vm);
	size_t slot;

	if (gen == 0 || is_named(n, vm) || !node_slot_take(n, vm, pid, start_time, gen, &slot))
		return false;
	atomic_store(&guard_slot(n->config.page, slot)->gver, GVER_LOST);
	return true;
}
