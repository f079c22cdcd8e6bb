/* SPDX-License-Identifier: Apache-2.0
 * Prometheus remote write and its authentication. Errors are as in agent/worker/task.h. */
#ifndef KEDGE_WORKER_REMOTE_WRITE_H
#define KEDGE_WORKER_REMOTE_WRITE_H

#include "agent/worker/task.h"
#include "features/metrics/worker/push.h"

/* remote_write.c: append the first line of a server's explanation to @e, in printable ASCII. */
void remote_write_add_reason(const char *reason, size_t n, struct err *e);

/* oauth2.c: replace @ret with a new access token. */
int oauth2_get_token(const struct worker *w, const struct push_input *in, const char *secret, struct buf *ret,
		     uint64_t *ret_lifetime_sec, struct err *e) KEDGE_MUST_CHECK;
/* Can it be sent in a header? */
bool oauth2_is_token(const char *text);

#endif
