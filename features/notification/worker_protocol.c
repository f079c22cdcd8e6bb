/* SPDX-License-Identifier: Apache-2.0
 * The format of this feature's request to kedge-worker. */
#include "features/notification/worker/notify.h"

#define F(kind, field) MESSAGE_FIELD(struct worker_notify, kind, field)
static const struct message_field fields[] = {
	F(STR, url),     F(STR, user),          F(STR, secret),    F(STR, from),
	F(STR, to),      F(STR, subject),       F(BOOL, starttls), F(BOOL, needs_all_recipients),
	F(STR, headers), F(BOOL, is_get),       F(STR, token_url), F(STR, client_id),
	F(STR, scope),   F(STR, refresh_token), F(BOOL, is_probe), F(BOOL, accepts_any_status)};
const struct message_type worker_notify_type = {10, "worker_notify", sizeof(struct worker_notify), ARRAY_LEN(fields),
						fields};
