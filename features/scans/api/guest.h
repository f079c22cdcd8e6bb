/* SPDX-License-Identifier: Apache-2.0
 * Selects guests, and runs shell scripts in them through the method vm.agent. All that a guest returns is untrusted. */
#ifndef KEDGE_FEATURES_SCANS_API_GUEST_H
#define KEDGE_FEATURES_SCANS_API_GUEST_H

#include "agent/api/kinds.h"

/* [loop] */
bool guest_has_labels(struct store *store, const char *vm, const struct named_text *labels, size_t n);
/* [loop] Why no script should run in @vm, to follow "the VM is"; or NULL. */
const char *guest_obstacle(struct store *store, const struct store_vm *vm);

/* [any] The parameter `command` that starts `/bin/sh @args`, or, given its @pid, asks for its outcome. free() it. */
char *guest_command(const char *const *args, int64_t pid);
/* [any] Read the result of that command. 0: the script has succeeded, and its output is appended as a string.
 * PROTO_E_NOT_YET: ask again with *@pid. */
[[nodiscard]] int guest_read_result(const struct msgpack_object *result, int64_t *pid, struct buf *ret, struct err *e);

/* [any] Reduce @text to one line of printable ASCII, in place. */
char *guest_printable(char *text);

#endif
