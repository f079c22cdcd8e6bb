/* SPDX-License-Identifier: Apache-2.0
 * The methods and alerts of the built-in snapshot storage. Everything is [loop]. */
#ifndef KEDGE_SNAPSHOTS_API_SNAPSHOTS_H
#define KEDGE_SNAPSHOTS_API_SNAPSHOTS_H

#include "features/backup/api/backups.h"
#include "features/backup/api/feature.h"

/* The indexes of the alert types in snapshots_alerts[]. */
enum { ALERT_SNAPSHOTS_DEGRADED, ALERT_SNAPSHOTS_ORPHANED };

extern const struct alert_type snapshots_alerts[];
extern const struct result backup_adopt_result;

/* Adds the alerts about built-in snapshots that lack copies, could not be verified, or have outlived their VM. */
void snapshots_find_alerts(struct trouble_list *l);
/* Returns the name of a VM that keeps @node from leaving the cluster, or NULL. Such a VM has snapshots on @node, and
 * too few copies of them on the remaining nodes, the node set @others. */
const char *snapshots_need_node(struct api *api, node_id_t node, uint64_t others);

extern const struct param params_backup_adopt[];

/* Handles backup.adopt: returns a VM's built-in snapshots to an older copy, when the current copies are lost. */
int method_backup_adopt(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

#endif
