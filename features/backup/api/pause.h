/* SPDX-License-Identifier: Apache-2.0
 * Declares the methods that pause and resume backup policies, and what shows a pause. Everything is [loop]. */
#ifndef KEDGE_BACKUP_API_PAUSE_H
#define KEDGE_BACKUP_API_PAUSE_H

#include "agent/api/requests/methods.h"
#include "features/backup/api/feature.h"

extern const struct param params_backup_pause[], params_backup_resume[];
extern const struct result backup_pause_result, backup_policy_status_result;

/* Handles backup.pause: stops the schedules of policies until a time. */
int method_backup_pause(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* Handles backup.resume: ends their pauses now. A policy that is not paused is left alone. */
int method_backup_resume(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* Packs the status of @policy: its pause, if that lasts. */
void backup_policy_pack_status(struct api *api, const char *policy, struct pack *p);
/* Adds an alert for each paused policy. */
void pauses_find_alerts(struct trouble_list *l);
/* Appends the metric @until for each paused policy. */
void pauses_collect(struct api *api, struct buf *out, const struct metric *until);

#endif
