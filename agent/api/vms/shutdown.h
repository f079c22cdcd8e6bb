/* SPDX-License-Identifier: Apache-2.0
 * The timeout of a stop or a restart, and what is shown of a shutdown. Everything is [loop]. */
#ifndef KEDGE_AGENT_API_SHUTDOWN_H
#define KEDGE_AGENT_API_SHUTDOWN_H

#include "agent/api/requests/methods.h"

extern const struct param params_stop[];

/* Add the command for the parameter shutdown_timeout_sec, if it is given. 0 or a PROTO_E_*. */
int shutdown_plan_timeout(const struct msgpack_object *params, struct change *c, struct err *e);
/* Check the parameter if_fenced of a restart of @vm. 0 or a PROTO_E_*. */
int shutdown_check_fenced(struct api *api, const struct msgpack_object *params, const char *vm, struct err *e);
/* Put the row of shutdown_result for the struct shown_vm @row. */
extern const struct result shutdown_result;
void shutdown_put(const void *row, struct result_out *out);

#endif
