/* SPDX-License-Identifier: Apache-2.0
 * Determines why a member's sync pass is stalled, from the status reports of the node with its disks. */
#include "features/second_site/stall.h"

#include "agent/node/risk.h"

#include <stdio.h>

static void explain_space(const char *verb, const char *node, const char *pool, struct site_stall *ret)
{
	(void)snprintf(ret->text, sizeof ret->text, "its update %s for disk space on node %.63s; free some%s%.63s",
		       verb, node, pool[0] ? " in pool " : "", pool);
}

/* Describes in @ret why @host, the primary of @disk, cannot write to it, if that is so. A full disk on another node
 * does not stall the write: that node's replica just falls out of sync. */
static void find_in_disk(const struct node *node, const struct store_volume *disk, const char *host,
			 struct site_stall *ret)
{
	const struct store_replica *replica = store_volume_on(disk, disk->primary);
	const char *name = replica ? replica->pool : disk->pool;
	struct engine_status status = {0};
	struct node_pool pool = {0};
	bool is_usable = node_pool(node, disk->primary, name, &pool) && pool_is_usable(pool.report.state);

	(void)node_volume_status(node, disk, &status);
	ret->is_certain = !is_usable || status.problem[0];
	if (!is_usable)
		(void)snprintf(ret->text, sizeof ret->text,
			       "node %.63s cannot use pool %.63s; repair or mount its disk (kedge pool ls)", host,
			       pool_shown(name));
	else if (status.problem[0] && (status.broken || pool.report.free >= NODE_ROOM_NONE))
		(void)snprintf(ret->text, sizeof ret->text, "node %.63s cannot write to it: %.159s", host,
			       status.problem);
	else if (status.problem[0] || node_pool_is_full(&pool))
		explain_space(ret->is_certain ? "waits" : "may wait", host, name, ret);
}

void site_find_stall(struct store *store, struct node *node, const struct site_view *v, struct site_stall *ret)
{
	bool is_standby = v->row.role >= SITE_STANDBY;
	struct node_peer_status status;
	struct store_node host;
	size_t n;
	const struct store_volume *disks = site_disks(store, node, v->row.vm, &n);

	*ret = (struct site_stall){0};
	if (!node_leads(node) || !store_node(store, site_node(store, node, v->row.vm), &host))
		return;
	node_peer_status(node, host.node, &status);
	ret->is_certain = !status.lease || (is_standby && status.heard && !status.info.has_engine);
	if (!status.lease)
		(void)snprintf(ret->text, sizeof ret->text,
			       "node %s, which has its data, is down; start it, or remove the %.6s from the plan",
			       host.name, v->noun);
	else if (ret->is_certain)
		(void)snprintf(ret->text, sizeof ret->text,
			       "node %s, which has its data, has no volume engine; see kedge node logs %s", host.name,
			       host.name);
	for (size_t i = 0; is_standby && status.heard && i < n && !ret->is_certain; i++)
		find_in_disk(node, &disks[i], host.name, ret);
}
