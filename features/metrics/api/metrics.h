/* SPDX-License-Identifier: Apache-2.0
 * The methods and the alerts of the metrics. Everything is [loop]. */
#ifndef KEDGE_API_METRICS_H
#define KEDGE_API_METRICS_H

#include "agent/api/requests/methods.h"

struct trouble_list;

extern const struct param params_top[], params_history[], params_failovers[], params_tasks[];
extern const struct result task_list_result;

void method_metrics(struct api *api, struct request *r);
void method_metrics_top(struct api *api, struct request *r);
void method_metrics_history(struct api *api, struct request *r);
void method_failover_list(struct api *api, struct request *r);
void method_node_hardware(struct api *api, struct request *r);
int method_task_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

void metrics_find_alerts(struct trouble_list *l);

#endif
