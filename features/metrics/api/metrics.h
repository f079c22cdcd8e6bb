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

/* The rows of the method table. */
/* clang-format off */
#define METRICS_METHODS \
	{"metrics", METHOD_LOCAL, VERB_READ, "cluster", .is_strict = true, \
	 .local = method_metrics, .scope = SCOPE_FILTERED}, \
	{"metrics.top", METHOD_LOCAL, VERB_READ, "cluster", .is_strict = true, \
	 .local = method_metrics_top, .scope = SCOPE_FILTERED}, \
	{"metrics.history", METHOD_LOCAL, VERB_READ, "cluster", params_history, .is_strict = true, \
	 .local = method_metrics_history, .scope = SCOPE_FILTERED}, \
	{"failover.list", METHOD_LOCAL, VERB_READ, "event", params_failovers, .is_strict = true, \
	 .local = method_failover_list, .scope = SCOPE_FILTERED}
/* clang-format on */

void metrics_find_alerts(struct trouble_list *l);

#endif
