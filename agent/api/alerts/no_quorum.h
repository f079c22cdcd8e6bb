/* SPDX-License-Identifier: Apache-2.0
 * The alert of a node without a quorum, from what that node knows for certain: its own guests and its own links. */
#ifndef KEDGE_API_NO_QUORUM_H
#define KEDGE_API_NO_QUORUM_H

#include "agent/api/alerts/troubles.h"

/* [loop] */
void no_quorum_add_alert(struct trouble_list *l);

/* [loop] The remedy if this node's address is gone, or has changed without the cluster's knowledge; otherwise NULL. */
const char *no_quorum_address_remedy(struct api *api);

/* Checks whether this node has links to a majority of the voters. `kedge recover` then refuses (M19): they may follow a
 * leader that it does not reach. */
bool no_quorum_reaches_majority(struct api *api);

#endif
