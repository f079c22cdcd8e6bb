/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about the table `specs`: what decides nothing in the cluster. */
#ifndef KEDGE_API_APPLY_SPEC_H
#define KEDGE_API_APPLY_SPEC_H

#include "agent/api/requests/methods.h"

#include "proto/resource/resource.h"

/* [loop] Refuse what only @level knows while the cluster is below it: @field of the "vm" or "volume" @name, or a
 * network. 0: it may be said. */
int apply_check_level(struct api *api, uint32_t level, const char *kind, const char *name, const char *field,
		      const char *where, struct err *e);

/* [loop] The fields of @doc, a @k, that stand in the table. The body goes to @c, behind that of the VM or volume @name
 * itself. @ret_changed: is there anything to do? 0 or a PROTO_E_*. */
int apply_spec(struct api *api, const struct kind *k, const char *name, const struct msgpack_object *doc,
	       const char *where, struct change *c, bool *ret_changed, struct err *e);

#endif
