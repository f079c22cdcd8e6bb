/* SPDX-License-Identifier: Apache-2.0
 * The methods, the admission check and the alerts of placement. Everything is [loop]. */
#ifndef KEDGE_API_PLACEMENT_H
#define KEDGE_API_PLACEMENT_H

#include "agent/api/requests/methods.h"

struct trouble_list;

/* ---- placement.c ---- */

extern const struct param params_simulate[];

int method_vm_explain(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_capacity_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_capacity_simulate(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

extern const struct result explanation_result, capacity_result, simulation_result;

/* clang-format off */
#define PLACEMENT_METHODS \
	{"vm.explain", METHOD_READ, VERB_READ, "vm", params_name, .is_strict = true, .read = method_vm_explain, \
	 .scope = SCOPE_NAMED, .result = &explanation_result, .summary = "Explain which nodes can run the VM"}, \
	{"capacity.show", METHOD_READ, VERB_READ, "node", .is_strict = true, .read = method_capacity_show, \
	 .route = "GET /v1/capacity", .result = &capacity_result, \
	 .summary = "Read the capacity, and what each failure would cost"}, \
	{"capacity.simulate", METHOD_READ, VERB_READ, "node", params_simulate, .is_strict = true, \
	 .read = method_capacity_simulate, .route = "GET /v1/capacity/simulate", \
	 .result = &simulation_result, .summary = "Predict a failure of nodes or zones"}
/* clang-format on */

/* ---- placement_admission.c ---- */

/* Refuse the proposals, or accept them; then @ret_warning gets a terminated text, which may be empty.
 * @documents: of the request, or NULL. If they change node profiles, the rules of @proposals are resolved again. */
[[nodiscard]] int placement_admit(struct api *api, struct vm_proposal *proposals, size_t n,
				  const struct msgpack_object *documents, struct buf *ret_warning, struct buf *effects,
				  struct err *e);
extern const struct result vm_started_result;
[[nodiscard]] int placement_admit_start(struct api *api, const struct msgpack_object *params, struct change *c,
					struct err *e);
/* Then starts are serialized, so that two are not admitted to the same capacity. */
bool placement_is_enforced(struct api *api);
/* Is a change refused now because it leaves too little capacity for the failure of a node? */
bool placement_enforces_reserve(struct api *api);

/* ---- placement_alerts.c ---- */

void placement_find_alerts(struct trouble_list *l);

/* Add the effect of a verdict of node_admit(), if it has one. */
void placement_add_effect(struct api *api, const struct admission *a, struct buf *effects);

#endif
