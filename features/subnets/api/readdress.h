/* SPDX-License-Identifier: Apache-2.0
 * The method site.readdress, which moves every address of one IPv4 subnet in the site's objects to another. [loop] */
#ifndef KEDGE_SUBNETS_READDRESS_H
#define KEDGE_SUBNETS_READDRESS_H

#include "agent/api/requests/methods.h"

extern const struct method readdress_methods[];

/* The hook objects.amend: deletes an object whose address is immutable, so that the same entry creates it again. */
int readdress_amend(struct api *api, struct change *c, const struct msgpack_object *doc, struct buf *ret,
		    struct err *e);

#endif
