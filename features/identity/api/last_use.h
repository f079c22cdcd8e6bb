/* SPDX-License-Identifier: Apache-2.0
 * When each web session and CLI login was last used, by clock_cluster(). Everything is [loop].
 *
 * A node remembers what it has seen. The status of the row follows within five minutes, for the list of who has access,
 * and within a tenth of the idle timeout, for the node that takes over the management address. */
#ifndef KEDGE_FEATURES_IDENTITY_API_LAST_USE_H
#define KEDGE_FEATURES_IDENTITY_API_LAST_USE_H

#include "features/identity/api/session_rows.h"

/* Has the session with @secret, which began at @created, been unused for @timeout? If not and @is_activity, it is used
 * now. Without a timeout, every request counts, so that setting one does not end the sessions of open pages. */
bool idle_has_expired(struct api *api, const char *secret, usec_t created, usec_t timeout, bool is_activity);

/* The login @id, which began at @created, is used now. */
void last_use_note_login(struct api *api, const char *id, usec_t created);

/* What the row @id of @kind has recorded, or else @created. */
usec_t last_use_stored(struct api *api, const char *kind, const char *id, usec_t created);

int method_session_touch(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* The HTTP gateway has already noted the activity. */
void method_user_activity(struct api *api, struct request *r);

#endif
