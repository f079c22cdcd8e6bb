/* SPDX-License-Identifier: Apache-2.0
 * Which passthrough devices VMs need, and which the nodes have: a bit each, in the order of their names. */
#include "agent/node/node_internal.h"

#include <string.h>

static_assert(DEVICES_MAX <= 64, "each has a bit");

void node_devices_refresh(struct node *n)
{
	if (n->n_devices > 0)
		memset(n->vm_devices, 0, sizeof n->vm_devices);
	n->n_devices = store_devices(n->config.store, n->devices);
	for (size_t i = 0; i < n->n_devices; i++) {
		const struct store_device *d = &n->devices[i];
		const struct store_vm *row = node_find_vm(n, d->vm);
		struct scheduler_devices *needs = row ? &n->vm_devices[row - n->vms] : NULL;

		if (!needs)
			continue;
		needs->nodes = needs->all ? needs->nodes & d->nodes : d->nodes;
		needs->all |= 1ULL << i;
		needs->ties |= d->ties;
	}
}

const struct store_device *node_devices(const struct node *n, size_t *ret_n)
{
	*ret_n = n->n_devices;
	return n->devices;
}

const char *node_vm_device(const struct node *n, const char *vm)
{
	for (size_t i = 0; i < n->n_devices; i++)
		if (strcmp(n->devices[i].vm, vm) == 0)
			return n->devices[i].name;
	return NULL;
}

void node_set_devices(struct node *n, const void *p, size_t len)
{
	if (len == n->devices_told.len && (len == 0 || memcmp(p, n->devices_told.data, len) == 0))
		return;
	buf_consume(&n->devices_told, n->devices_told.len);
	buf_append(&n->devices_told, p, len);
	n->next_info = 0;
}

bool node_has_device(const struct node *n, node_id_t node, const char *device, char ret_problem[REASON_BYTES_MAX])
{
	const struct buf *b = node == n->config.self ? &n->devices_told : &n->leader_nodes[node].devices;
	struct peer_wait w;
	size_t at = 0, used;

	ret_problem[0] = '\0';
	for (; at < b->len && message_decode(&peer_wait_type, b->data + at, b->len - at, &w, &used) == 0; at += used)
		if (strcmp(w.object, device) == 0) {
			memcpy(ret_problem, w.text, sizeof w.text);
			return w.text[0] == '\0';
		}
	return false;
}

uint64_t node_ready_devices(const struct node *n, node_id_t node)
{
	char problem[REASON_BYTES_MAX];
	uint64_t ready = 0;

	for (size_t i = 0; i < n->n_devices; i++)
		if (n->devices[i].vm[0] && n->devices[i].nodes & 1ULL << (node - 1) &&
		    node_has_device(n, node, n->devices[i].name, problem))
			ready |= 1ULL << i;
	return ready;
}
