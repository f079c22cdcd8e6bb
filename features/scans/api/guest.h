/* SPDX-License-Identifier: Apache-2.0
 * Selects guests, and runs shell scripts in them through the method vm.agent. All that a guest returns is untrusted. */
#ifndef KEDGE_FEATURES_SCANS_API_GUEST_H
#define KEDGE_FEATURES_SCANS_API_GUEST_H

#include "agent/api/kinds.h"

/* [loop] */
bool guest_has_labels(struct store *store, const char *vm, const struct named_text *labels, size_t n);
/* [loop] Why no script should run in @vm, to follow "the VM is"; or NULL. */
const char *guest_obstacle(struct store *store, const struct store_vm *vm);

/* [any] Pack the parameters that start `/bin/sh @args` into an open map, or, given its @pid, ask for its outcome. */
void guest_pack_request(const char *vm, const char *const *args, int64_t pid, struct pack *p);
/* [any] Read the result of that request. 0: the script has succeeded, and its output is appended as a string.
 * PROTO_E_NOT_YET: ask again with *@pid. */
int guest_read_result(const struct msgpack_object *result, int64_t *pid, struct buf *ret,
		      struct err *e) KEDGE_MUST_CHECK;

/* [any] Reduce @text to one line of printable ASCII, in place. */
char *guest_printable(char *text);

#endif
