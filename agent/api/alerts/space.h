/* SPDX-License-Identifier: Apache-2.0
 * The alert disk-space-low. [loop] */
#ifndef KEDGE_API_SPACE_H
#define KEDGE_API_SPACE_H

#include "agent/api/alerts/troubles.h"

void space_find_alerts(struct trouble_list *l, const struct store_node *node, const struct node_peer_status *s);

#endif
