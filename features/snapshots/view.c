/* SPDX-License-Identifier: Apache-2.0
 * Reads from the store which nodes hold a built-in repository, and which others could. */
#include "features/snapshots/builtin.h"

#include <stdio.h>
#include <string.h>

static void load_disk_state(const struct backups_config *config, struct builtin_view *view)
{
	const struct store_vm *vm = node_find_vm(config->node, view->row.vm);
	size_t n = 0;
	const struct store_volume *disks = vm ? node_disks(config->node, vm, &n) : NULL;
	uint32_t skipped = skipped_by_snapshots(config->store, config->node, vm);

	for (size_t i = 0; i < n; i++) {
		if (i < VM_DISKS_MAX && skipped >> i & 1)
			continue;
		view->disk_bytes += disks[i].size;
		for (size_t k = 0; k < view->n_nodes; k++) {
			struct builtin_node *node = &view->nodes[k];
			const struct store_replica *replica = store_volume_on(&disks[i], node->row.node);

			node->has_disk |= replica != NULL;
			node->is_in_sync = (i == 0 || node->is_in_sync) && replica && store_replica_is_good(replica);
		}
	}
}

/* Returns true if the alert @prefix is raised for @node. Only the leader gets node reports, but all get alerts. */
static bool has_alert(struct store *store, const char *prefix, const struct store_node *node)
{
	char key[ALERT_KEY_BYTES_MAX];

	(void)snprintf(key, sizeof key, "%s:%s", prefix, node->name);
	return store_has_alert(store, key);
}

static bool is_known_down(const struct backups *b, const struct store_node *node)
{
	usec_t since = b->builtin->down_since[node->node];

	return (since && clock_boottime() - since >= BUILTIN_PATIENCE) || has_alert(b->config.store, "down", node) ||
	       has_alert(b->config.store, "node-shut-down", node);
}

/* Marks the nodes with a failing disk as leaving, if enough other nodes can take their copies. */
static void avoid_failing_disks(struct store *store, struct builtin_view *view)
{
	size_t others = 0;

	for (struct builtin_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
		node->is_failing = has_alert(store, "disk-failing", &node->row);
		others += !node->is_failing && !node->row.leaving;
	}
	for (size_t i = 0; others >= view->wanted && i < view->n_nodes; i++)
		view->nodes[i].row.leaving |= view->nodes[i].is_failing;
}

void builtin_load_view(const struct backups *b, const char *uuid, struct builtin_view *ret)
{
	const struct backups_config *config = &b->config;
	struct repository_key key = repository_key(BUILTIN_TARGET, uuid);
	struct snapshot_copy copies[SNAPSHOT_COPIES_MAX];
	size_t n_copies = store_snapshot_copies(config->store, uuid, copies);
	struct store_node hosts[NODES_MAX];

	(void)store_repository(config->store, &key, &ret->row);
	ret->n_nodes = store_hosts(config->store, hosts, NODES_MAX);
	ret->wanted = ret->disk_bytes = 0;
	for (size_t i = 0; i < ret->n_nodes; i++) {
		struct builtin_node *node = &ret->nodes[i];

		*node = (struct builtin_node){.row = hosts[i]};
		node->row.leaving = store_node_is_vacated(&hosts[i]);
		node->is_up = hosts[i].node == config->self || net_peer_is_up(config->net, hosts[i].node);
		node->is_gone = !node->is_up && is_known_down(b, &hosts[i]);
		for (size_t k = 0; k < n_copies; k++)
			if (copies[k].number == hosts[i].number)
				node->copy = copies[k].id;
		ret->wanted += !hosts[i].leaving && ret->wanted < SNAPSHOT_COPIES;
	}
	avoid_failing_disks(config->store, ret);
	load_disk_state(config, ret);
	builtin_load_former_copies(config->store, ret);
}

int builtin_load_view_cb(struct task *t, void *view)
{
	builtin_load_view(t->backups, t->spec.source.key.uuid, view);
	return 0;
}

bool builtin_is_suspect(const struct builtin_view *view)
{
	bool ret = view->row.needs_repair || view->row.damage[0];

	for (const struct builtin_node *node = view->nodes; node < view->nodes + view->n_nodes; node++)
		ret |= node->copy && node->is_failing;
	return ret;
}

void builtin_holders(const struct backups *b, const char *uuid, struct builtin_holders *ret)
{
	const struct builtin_node *former;
	struct builtin_view view;

	builtin_load_view(b, uuid, &view);
	*ret = (struct builtin_holders){.wanted = view.wanted};
	former = builtin_find_former(&view);
	if (former) {
		memcpy(ret->former.name, former->row.name, NAME_BYTES_MAX);
		ret->former.copy = (struct snapshot_copy){former->row.number, former->former};
		ret->former.since = former->former_since;
	}
	for (const struct builtin_node *node = view.nodes; node < view.nodes + view.n_nodes; node++) {
		if (!node->copy)
			continue;
		ret->of[ret->n] = (struct builtin_holder){.node = node->row.node, .is_available = node->is_up};
		memcpy(ret->of[ret->n++].name, node->row.name, NAME_BYTES_MAX);
		ret->n_available += node->is_up;
	}
}

static int holders_cb(struct task *t, void *)
{
	builtin_holders(t->backups, t->builtin->holders_of, &t->builtin->holders);
	return 0;
}

const struct builtin_holders *builtin_find_holders(struct task *t, const struct repository_key *key)
{
	struct builtin_task *known = t->builtin;

	if (!store_target_is_builtin(key->target))
		return nullptr;
	if (strcmp(known->holders_of, key->uuid) != 0) {
		memcpy(known->holders_of, key->uuid, sizeof known->holders_of);
		if (task_call(t, holders_cb, NULL) < 0)
			known->holders.n = 0;
	}
	return &known->holders;
}
