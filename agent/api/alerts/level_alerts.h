/* SPDX-License-Identifier: Apache-2.0
 * Alerts about releases that are too old, and about a state that awaits the lowest level. Everything is [loop]. */
#ifndef KEDGE_AGENT_API_LEVEL_ALERTS_H
#define KEDGE_AGENT_API_LEVEL_ALERTS_H

#include "agent/api/alerts/troubles.h"

/* For printf, with the level of the state. */
#define TROUBLE_LOW_LEVEL \
	"the cluster state has feature level %u, and is raised once a quorum runs release " RELEASE_LOWEST " or newer"

#define OUTDATED_REMEDY "install the other nodes' release on this node, or stop and upgrade them too"

/* Whether a member is running, but gets no link because of its release. */
bool level_alerts_has_outdated(const struct api *api);

/* Adds an alert if @node gets no link because of its release. Returns whether it did. */
bool level_alerts_add_outdated(struct trouble_list *l, const struct store_node *node);

/* Adds the alert that the state is below the lowest level. */
void level_alerts_add_awaited(struct trouble_list *l);

/* Adds what keeps such a state from rising. Other alerts would read tables that it may lack. */
void level_alerts_find_obstacles(struct trouble_list *l);

#endif
