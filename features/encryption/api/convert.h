/* SPDX-License-Identifier: Apache-2.0
 * Encrypting existing volumes: the methods, and their job. The job's spec is a map of `volume`, the ID of
 * the plain volume, and its `stamp` (store/volumes/successor.h). */
#ifndef KEDGE_FEATURES_ENCRYPTION_API_CONVERT_H
#define KEDGE_FEATURES_ENCRYPTION_API_CONVERT_H

#include "agent/api/requests/methods.h"
#include "agent/job/attempt.h"

#define CONVERT_JOB "volume-encrypt"

extern const struct param params_vm_encrypt[], params_volume_encrypt[];
extern const struct job_kind convert_job;

int method_vm_encrypt(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_volume_encrypt(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

#endif
