/* SPDX-License-Identifier: Apache-2.0
 * The method, the live status and the alerts of sources. Everything is [loop]. */
#ifndef KEDGE_API_SOURCES_H
#define KEDGE_API_SOURCES_H

#include "agent/api/requests/methods.h"

struct trouble_list;

/* ---- sources.c ---- */

extern const struct param params_source_sync[];
int method_source_sync(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
extern const struct result source_status_result;
void sources_pack_status(struct api *api, const char *name, struct pack *p);

/* ---- kinds/source.c ---- */

void sources_find_alerts(struct trouble_list *l);

/* Is a first or a requested check outstanding? */
bool sources_is_syncing(struct api *api, const char *name);

#endif
