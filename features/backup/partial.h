/* SPDX-License-Identifier: Apache-2.0
 * Limits the configuration on a target to what the policies for that target need. Everything is [loop].
 *
 * Whoever has a target's key can read its configuration. So unless a policy for the target includes all of it, the
 * configuration there is partial, and has no secrets of other VMs. */
#ifndef KEDGE_BACKUP_PARTIAL_H
#define KEDGE_BACKUP_PARTIAL_H

#include "features/backup/duties.h"

struct backups;

/* Returns whether the configuration on @target is partial. If so, its objects are added to the empty @ret. */
bool partial_find(const struct backups *b, const char *target, struct needed *ret);

/* Returns whether policies back up the configuration, but only without what @vm needs. */
bool partial_omits(const struct backup_plan *plan, struct store *store, const struct store_vm *vm);

/* Like configuration_pack(), but packs only what belongs on @target. */
void partial_pack(const struct backups *b, const char *target, struct pack *p);

#endif
