/* SPDX-License-Identifier: Apache-2.0
 * Incidents and availability in kedged. Everything is [loop]. */
#ifndef KEDGE_INCIDENTS_API_INCIDENTS_H
#define KEDGE_INCIDENTS_API_INCIDENTS_H

#include "agent/api/feature.h"
#include "store/history/interruptions.h"

/* The UUID for the parameter `vm`, which is a name or a UUID, or "" without it. */
[[nodiscard]] int incidents_read_vm(struct api *api, const struct msgpack_object *params, char ret[UUID_BYTES],
				    struct err *e);

extern const struct result incident_list_result, availability_result;

int method_incident_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_incident_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_incident_annotate(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_availability(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

/* In percent, rounded down; NaN if nothing was expected. */
double availability_of(const struct downtime *d);
/* That of the price list, or the default. */
double availability_target(struct api *api);

#endif
