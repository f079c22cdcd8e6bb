/* SPDX-License-Identifier: Apache-2.0
 * The list of pools, and their alerts and metrics. Everything is [loop]. */
#ifndef KEDGE_FEATURES_DISKS_API_POOLS_H
#define KEDGE_FEATURES_DISKS_API_POOLS_H

#include "agent/api/feature.h"

extern const struct result pool_list_result, own_pools_result;

int pools_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int pools_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

/* Put own_pools_result: the keys of this node's report, if it has named pools or unused files. */
void pools_put_own(struct api *api, struct result_out *out);

/* Each named pool of each node, with the used share of its space. */
void pools_visit(struct api *api, void (*visit)(void *ctx, const char *name, float share), void *ctx);

#endif
