/* SPDX-License-Identifier: Apache-2.0
 * The method `events`. */
#ifndef KEDGE_AGENT_API_EVENTS_H
#define KEDGE_AGENT_API_EVENTS_H

#include "agent/api/requests/methods.h"

extern const struct result events_result;

/* [loop] PROTO_E_NOT_FOUND: neither the state nor the log has the object, as far as the caller may see them. */
int method_events(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

/* [any] The optional parameter @key: a UTC time, or its beginning from the day on. */
[[nodiscard]] int events_read_time(const struct msgpack_object *params, const char *key, usec_t *ret, struct err *e);

#endif
