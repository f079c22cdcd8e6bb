/* SPDX-License-Identifier: Apache-2.0
 * The documents of a fleet rollout. [any] */
#ifndef KEDGE_RESOURCE_ROLLOUT_H
#define KEDGE_RESOURCE_ROLLOUT_H

#include "proto/proto.h"

/* Part of the error for a missing value. Hubs recognize it in the refusals of sites of any release. */
#define FLEET_VALUE_MISSING "} is not set for this site"

/* Pack `documents` and `files` for resource.apply into an open map. Placeholders are replaced in the parsed strings,
 * once, so a value cannot change the structure. @values can be NULL, as in fleet_check_documents(). */
int fleet_render(struct message_bin yaml, const struct msgpack_object *values, struct pack *p, struct err *e);

/* Check what does not depend on a site: the syntax, the kinds and the names of fields. @ret, which may be NULL, gets
 * the same map with the placeholders. */
int fleet_check_documents(const char *yaml, struct buf *ret, struct err *e);

#endif
