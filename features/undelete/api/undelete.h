/* SPDX-License-Identifier: Apache-2.0
 * Brings deleted VMs back, and erases their data after a delay. Everything is [loop].
 * See docs/internals/deleted-vms.md. */
#ifndef KEDGE_FEATURES_UNDELETE_API_UNDELETE_H
#define KEDGE_FEATURES_UNDELETE_API_UNDELETE_H

#include "agent/api/feature.h"
#include "store/vms/deleted.h"

struct eraser {
	usec_t next_look, clock_set;
	int64_t clock_offset;
	bool is_closed;
};

extern const struct feature undelete_feature[];
extern const struct result deleted_list_result, undelete_result;

/* ---- records.c ---- */

/* Find the deleted VM with the name or UUID @name that the caller sees. PROTO_E_NOT_FOUND without a text, or
 * PROTO_E_INVALID if there are several. */
[[nodiscard]] int deleted_find(struct api *api, const char *name, struct deleted_vm *ret, struct err *e);
/* Make @c an entry that the store refuses, unless it repeats a request that has succeeded. */
void deleted_add_not_found(const char *name, struct change *c);
/* Is @disk still @vm's to show and to erase? Not if it is in use elsewhere, or in another project. */
bool deleted_has_volume(struct api *api, const struct deleted_vm *vm, const struct deleted_disk *disk,
			struct store_volume *ret);
int method_vm_deleted(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e);

/* ---- undelete.c, erase.c and eraser.c ---- */

int method_vm_undelete(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_vm_erase(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
bool eraser_step(struct api *api);

#endif
