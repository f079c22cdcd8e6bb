/* SPDX-License-Identifier: Apache-2.0
 * Finds the project that owns a backup or its alert. The VM's name is not enough: backups outlive their VM, and another
 * project may reuse the name. All functions run on the event loop. */
#ifndef KEDGE_FEATURES_BACKUP_API_OWNERSHIP_H
#define KEDGE_FEATURES_BACKUP_API_OWNERSHIP_H

#include "agent/api/alerts/troubles.h"

/* Copies the project of the VM or volume @name, whose repository is @key, to @ret; "" if there is none. For a deleted
 * VM or volume, the repository has recorded the project. The repository need not exist yet. */
void backup_project_of(struct api *api, const struct repository_key *key, const char *name, char ret[NAME_BYTES_MAX]);

/* Assigns the last alert in @l to the VM or volume of the repository @key. Removes that alert instead if the same VM or
 * volume already has an alert with the same code, at the index @first or later. */
void backup_set_alert_owner(struct trouble_list *l, size_t first, const struct repository_key *key);

#endif
