/* SPDX-License-Identifier: Apache-2.0
 * Getting back into a guest: the methods vm.boot and vm.password. */
#ifndef KEDGE_API_RESCUE_H
#define KEDGE_API_RESCUE_H

#include "agent/api/requests/methods.h"

extern const struct param params_boot[], params_password[];
extern const struct result password_result;

int method_vm_boot(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* [core loop] */
void method_vm_password(struct api *api, struct request *r);

/* Puts the name of the image from which the VM of a struct shown_vm boots once, if there is one. */
void rescue_put_image(const void *row, struct result_out *out);

#endif
