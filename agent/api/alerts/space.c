/* SPDX-License-Identifier: Apache-2.0
 * Finds the most urgent lack of bytes or inodes on a member. */
#include "agent/api/alerts/space.h"

#include "agent/node/risk.h"

#define ROOM_LOW (256ULL << 20) /* bytes, in the data directory: the log and the state need some */

static void find_of_room(struct trouble_list *l, const struct store_node *node, const struct node_peer_status *s)
{
	uint64_t home = s->info.disk_room ? s->info.home_free : s->info.disk_free, lacking;

	lacking = s->info.disk_room && s->promised > s->info.disk_room ? s->promised - s->info.disk_room : 0;
	if (node_disk_is_full(s)) {
		struct trouble *t =
			trouble_add(l, &core_alerts[ALERT_DISK_SPACE_LOW], node->name,
				    "node %s: disk is nearly full (%llu MiB free); writes to its volumes may wait",
				    node->name, (unsigned long long)(s->info.disk_free >> 20));

		t->severity = ALERT_CRITICAL;
	} else if (home < ROOM_LOW) {
		struct trouble *t = trouble_add(l, &core_alerts[ALERT_DISK_SPACE_LOW], node->name,
						"node %s: disk is nearly full (%llu MiB free)", node->name,
						(unsigned long long)(home >> 20));

		if (home < NODE_ROOM_NONE)
			t->severity = ALERT_CRITICAL;
	} else if (lacking && s->info.disk_free < s->info.disk_room / 10) {
		trouble_add(l, &core_alerts[ALERT_DISK_SPACE_LOW], node->name,
			    "node %s: disk is nearly full (%llu MiB free) and overprovisioned by %llu MiB", node->name,
			    (unsigned long long)(s->info.disk_free >> 20), (unsigned long long)(lacking >> 20));
	} else if (s->info.disk_free < NODE_ROOM_NONE) {
		trouble_add(l, &core_alerts[ALERT_DISK_SPACE_LOW], node->name,
			    "node %s: the disk for replicas and snapshots is nearly full (%llu MiB free)", node->name,
			    (unsigned long long)(s->info.disk_free >> 20));
	}
}

/* XFS and ZFS also run out of inodes when they are full, which is then the better explanation. */
void space_find_alerts(struct trouble_list *l, const struct store_node *node, const struct node_peer_status *s)
{
	size_t before = l->n;
	struct trouble *t;

	if (s->info.has_engine)
		find_of_room(l, node, s);
	if (l->n > before || !s->info.lacks_inodes)
		return;
	t = trouble_add(l, &core_alerts[ALERT_DISK_SPACE_LOW], node->name,
			"node %s: the file system of its %s has almost no free inodes, so new files may fail",
			node->name, s->info.lacks_inodes & FILE_SYSTEM_HOME ? "data directory" : "volumes");
	t->severity = ALERT_CRITICAL;
	text_fit(t->remedy, sizeof t->remedy, "delete unneeded files there; `du --inodes -x` finds them");
}
