/* SPDX-License-Identifier: Apache-2.0
 * The methods and the view of live migrations. */
#ifndef KEDGE_API_MIGRATION_H
#define KEDGE_API_MIGRATION_H

#include "agent/api/requests/methods.h"

extern const struct param params_move[];

int method_vm_move(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_vm_moving(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_vm_cancel_move(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_vm_evacuate(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

extern const struct result migration_result;

/* clang-format off */
#define MIGRATION_METHODS \
	{"vm.move", METHOD_DERIVED, VERB_OPERATE, "vm", params_move, .is_strict = true, .change = method_vm_move, \
	 .applied = method_vm_moving, .scope = SCOPE_NAMED, .result = &migration_result, \
	 .summary = "Migrate the VM to another node"}, \
	{"vm.cancel_move", METHOD_DERIVED, VERB_OPERATE, "vm", params_name, .is_strict = true, \
	 .change = method_vm_cancel_move, .scope = SCOPE_NAMED, .summary = "Cancel the migration"}, \
	{"vm.evacuate", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_vm_evacuate, \
	 .on_core = true}
/* clang-format on */

/* Leader only: could a drain of its node migrate @vm live now? If not, @ret_reason says why. */
bool migration_can_evacuate(struct api *api, const struct store_vm *vm, char ret_reason[ANSWER_BYTES_MAX]);

/* Put the last migration of the struct shown_vm @row, if it has one. */
void migration_put(const void *row, struct result_out *out);

#endif
