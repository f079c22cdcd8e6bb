/* SPDX-License-Identifier: Apache-2.0
 * Web sessions that every node accepts. Their secret is "RANDOM.INDEX": by the index of the log entry that created
 * it, a node tells a session that it has not received yet from one that has ended. Everything is [loop]. */
#ifndef KEDGE_FEATURES_IDENTITY_API_SHARED_SESSIONS_H
#define KEDGE_FEATURES_IDENTITY_API_SHARED_SESSIONS_H

#include "features/identity/api/session_rows.h"

/* Called exactly once, possibly at once, and after a few seconds at the latest. */
typedef void (*shared_sessions_done)(void *ctx, const char *secret);

/* The name that the row of the session with @secret has. */
void shared_sessions_id(const char *secret, char ret[NAME_BYTES_MAX]);

/* Whether new sessions are shared. Existing ones stay valid. */
void shared_sessions_enable(struct api *api, bool is_enabled);

/* @done gets NULL if the session has no row, as without a quorum. A secret without a dot is that of a session that is
 * only listed (listed_sessions.h). In both cases, the caller keeps the session in memory. */
void shared_sessions_add(struct api *api, struct auth_session s, usec_t lifetime, shared_sessions_done done, void *ctx);

/* As session_row_load(). PROTO_E_NO_LEADER: this node cannot tell yet. PROTO_E_DENIED: unknown, ended or expired. */
[[nodiscard]] int shared_sessions_find(struct api *api, const char *secret, struct auth_session *ret,
				       struct identity *room);

/* A session that was found ends on this node at once, and on the others as soon as there is a quorum. */
void shared_sessions_end(struct api *api, const char *secret, shared_sessions_done done, void *ctx);
/* The same for the row @id, unless it is being added. */
void shared_sessions_delete(struct api *api, const char *id);
void shared_sessions_end_all(struct api *api);

void shared_sessions_step(struct api *api);
/* Call the outstanding callbacks, and free everything. */
void shared_sessions_close(struct api *api);

#endif
