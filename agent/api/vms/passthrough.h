/* SPDX-License-Identifier: Apache-2.0
 * The rules, the method and the alerts of passthrough devices. Everything is [loop]. */
#ifndef KEDGE_API_PASSTHROUGH_H
#define KEDGE_API_PASSTHROUGH_H

#include "agent/api/requests/methods.h"

struct trouble_list;

/* Check the devices in @spec, which a request with these @documents gives to @vm. */
int passthrough_check(struct api *api, const char *vm, const struct vm_spec *spec,
		      const struct msgpack_object *documents, struct err *e);

void method_node_devices(struct api *api, struct request *r);

bool passthrough_belongs_to(struct api *api, const char *device, const char *vm);

void passthrough_find_alerts(struct trouble_list *l);

#endif
