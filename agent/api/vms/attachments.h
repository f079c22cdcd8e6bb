/* SPDX-License-Identifier: Apache-2.0
 * Volumes that an owner attaches to a VM, outside its document (store/vms/attachments.h). Everything is [loop]. */
#ifndef KEDGE_API_ATTACHMENTS_H
#define KEDGE_API_ATTACHMENTS_H

#include "agent/api/requests/methods.h"

struct readiness;
struct volume_spec;

extern const struct param params_attach[], params_detach[];
int method_volume_attach(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_volume_detach(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* Check @volume against the policies of @vm, as if it were one of its disks. */
[[nodiscard]] int attachment_admit(struct api *api, const struct change *c, const char *vm,
				   const struct volume_spec *volume, struct err *e);

/* Check that none of the @disks in the document of @vm gets the serial number of one of its attachments. */
[[nodiscard]] int attachments_check_serials(struct api *api, const struct msgpack_object *disks, const char *vm,
					    const char *where, struct err *e);

/* Put the attachment of @v as a row of these results. False: it has none. */
extern const struct result attachment_result, vm_attachment_result;
bool attachment_put(struct api *api, const struct store_volume *v, struct result_out *out);
/* Put those of the struct shown_vm @row. */
void attachments_put(const void *row, struct result_out *out);

/* Append what attachments_put() shows and the store does not hold. */
void attachments_add_live(struct api *api, const struct store_vm *vm, struct buf *ret);

/* Let @r wait while a guest that should have the attached volume @v lacks it. */
void attachment_judge(struct api *api, const struct store_volume *v, struct readiness *r);

#endif
