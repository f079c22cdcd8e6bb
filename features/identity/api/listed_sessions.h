/* SPDX-License-Identifier: Apache-2.0
 * Keeps a row for each session in this node's memory, so that any node can list and end it. Everything is [loop].
 *
 * Such a row names the node, and admits nobody. A session that began without a quorum gets its row later. Once it has
 * had a row, it ends with that row; a row whose session is gone, as after a restart, is deleted. */
#ifndef KEDGE_FEATURES_IDENTITY_API_LISTED_SESSIONS_H
#define KEDGE_FEATURES_IDENTITY_API_LISTED_SESSIONS_H

#include "features/identity/api/session_rows.h"

/* Has the row of @s, which is in memory, been deleted? */
bool listed_sessions_has_ended(struct api *api, const struct auth_session *s);

void listed_sessions_step(struct api *api, struct auth_sessions *all);

#endif
