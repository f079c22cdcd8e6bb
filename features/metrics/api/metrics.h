/* SPDX-License-Identifier: Apache-2.0
 * The methods and the alert of the metrics. Everything is [loop]. */
#ifndef KEDGE_API_METRICS_H
#define KEDGE_API_METRICS_H

#include "agent/api/methods.h"

struct trouble_list;

extern const struct param params_history[], params_failovers[];

void method_metrics(struct api *api, struct request *r);
void method_metrics_top(struct api *api, struct request *r);
void method_metrics_history(struct api *api, struct request *r);
void method_failover_list(struct api *api, struct request *r);

void metrics_find_alerts(struct trouble_list *l);

#endif
