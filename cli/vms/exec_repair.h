/* SPDX-License-Identifier: Apache-2.0
 * Boots a stopped or crashing container without its program, for as long as this process needs it. */
#ifndef KEDGE_CLI_EXEC_REPAIR_H
#define KEDGE_CLI_EXEC_REPAIR_H

#include "cli/vms/exec.h"

/* Whether @vm, from vm.show, has no program that stays up long enough for a command. */
bool repair_is_needed(const struct msgpack_object *vm);
/* Returns once the container responds. Call repair_end() in any case. */
[[nodiscard]] int repair_begin(const struct args *args, const struct guest *g, const struct msgpack_object *vm,
			       struct err *e);
/* Call it often. Without a repair, these do nothing. */
void repair_renew(const struct args *args);
void repair_end(const struct args *args);

#endif
