/* SPDX-License-Identifier: Apache-2.0
 * What a node has itself, for those who measure it. */
#include "agent/node/node_internal.h"

#include <string.h>

const struct peer_node_info *node_own_info(const struct node *n)
{
	return &n->info;
}

const struct buf *node_own_volumes(const struct node *n)
{
	return &n->volumes_told;
}

bool node_own_guest(const struct node *n, size_t i, struct node_guest *ret)
{
	char state[16];

	if (i >= n->n_instances)
		return false;
	node_instance_state(n, &n->instances[i], state);
	*ret = (struct node_guest){.gen = n->instances[i].gen};
	memcpy(ret->vm, n->instances[i].vm, sizeof ret->vm);
	if (n->instances[i].state == INSTANCE_WATCHED && n->instances[i].resumed) {
		ret->pid = n->instances[i].pid;
		ret->is_running = strcmp(state, "running") == 0 || strcmp(state, "stopping") == 0;
	}
	return true;
}
