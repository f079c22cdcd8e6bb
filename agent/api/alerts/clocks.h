/* SPDX-License-Identifier: Apache-2.0
 * The alerts about the members' clocks. [loop] */
#ifndef KEDGE_API_CLOCKS_H
#define KEDGE_API_CLOCKS_H

#include "agent/api/alerts/troubles.h"

/* Only the leader has the reports; another node finds nothing. */
void clocks_find_alerts(struct trouble_list *l, const struct store_node *nodes, size_t n);

#endif
