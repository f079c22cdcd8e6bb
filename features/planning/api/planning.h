/* SPDX-License-Identifier: Apache-2.0
 * The methods and the alerts of planning and balancing. Everything is [loop]. */
#ifndef KEDGE_API_PLANNING_H
#define KEDGE_API_PLANNING_H

#include "agent/api/requests/methods.h"

struct trouble_list;

extern const struct param params_usage[], params_balance_apply[];

void method_capacity_forecast(struct api *api, struct request *r);
void method_advice_list(struct api *api, struct request *r);
void method_usage_report(struct api *api, struct request *r);
void method_balance_show(struct api *api, struct request *r);
int method_balance_apply(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_vm_balance(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

void planning_find_alerts(struct trouble_list *l);

#endif
