/* SPDX-License-Identifier: Apache-2.0
 * The dry run of an apply with the parameter `replaces`. */
#ifndef KEDGE_API_APPLY_SUCCESSOR_H
#define KEDGE_API_APPLY_SUCCESSOR_H

#include "agent/api/requests/methods.h"

/* [loop] Returns a PROTO_E_* if the document of @params could not be created once that object is deleted. */
int apply_check_successor(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

#endif
