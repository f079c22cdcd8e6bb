/* SPDX-License-Identifier: Apache-2.0
 * Continuing without a node that has the only in-sync replicas of some volumes. Everything is [loop]. */
#ifndef KEDGE_FEATURES_DISKS_API_ABANDON_H
#define KEDGE_FEATURES_DISKS_API_ABANDON_H

#include "agent/api/feature.h"

extern const struct param abandon_params[];
extern const struct result abandonment_result;
int abandon_method(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Add an alert of @code if volumes wait for @node, although outdated replicas are reachable. */
void abandon_find_alert(struct trouble_list *l, const struct alert_type *code, const struct store_node *node);

#endif
