/* SPDX-License-Identifier: Apache-2.0
 * The methods that reset a backup target, and that copy its backups. [loop] */
#ifndef KEDGE_BACKUP_API_TARGET_CHANGES_H
#define KEDGE_BACKUP_API_TARGET_CHANGES_H

#include "agent/api/requests/methods.h"

extern const struct param params_backup_target_copy[];

int method_backup_target_reset(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_backup_target_copy(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

#endif
