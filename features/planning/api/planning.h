/* SPDX-License-Identifier: Apache-2.0
 * The methods and the alerts of planning and balancing. Everything is [loop]. */
#ifndef KEDGE_API_PLANNING_H
#define KEDGE_API_PLANNING_H

#include "agent/api/methods.h"

struct trouble_list;

extern const struct param params_usage[];

void method_capacity_forecast(struct api *api, struct request *r);
void method_advice_list(struct api *api, struct request *r);
void method_usage_report(struct api *api, struct request *r);
void method_balance_show(struct api *api, struct request *r);
int method_vm_balance(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* clang-format off */
#define PLANNING_METHODS \
	{"capacity.forecast", METHOD_LOCAL, VERB_READ, "node", .is_strict = true, .local = method_capacity_forecast}, \
	{"advice.list", METHOD_LOCAL, VERB_READ, "cluster", .is_strict = true, .local = method_advice_list, \
	 .scope = SCOPE_FILTERED}, \
	{"usage.report", METHOD_LOCAL, VERB_READ, "cluster", params_usage, .is_strict = true, \
	 .local = method_usage_report, .scope = SCOPE_FILTERED}, \
	{"vm.balance", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_vm_balance}, \
	{"balance.show", METHOD_READ, VERB_READ, "node", .is_strict = true, .local = method_balance_show}
/* clang-format on */

void planning_find_alerts(struct trouble_list *l);

#endif
