/* SPDX-License-Identifier: Apache-2.0
 * Decides what each backup policy covers. Everything is [loop].
 *
 * Besides its VMs, a policy covers what they need (needs.h), and everything of the kinds in its `include`. A policy for
 * all VMs that omits `include` has all kinds. `include: [none]` leaves only the VMs. */
#ifndef KEDGE_BACKUP_DUTIES_H
#define KEDGE_BACKUP_DUTIES_H

#include "features/backup/needs.h"
#include "features/backup/plan.h"

/* Replaces the duties of @plan by those that its policies demand now. */
void duties_load(struct backup_plan *plan, struct store *store, const struct node *node);

/* Returns a bit for each policy that covers everything, because it has no selector and no `include`. */
uint32_t duties_unrestricted(const struct backup_plan *plan);
/* Returns a bit for each policy that covers all of @what: "configuration", "volumes" or "images". */
uint32_t duties_including(const struct backup_plan *plan, const char *what);
/* Returns a bit for each policy that covers what its VMs need. */
uint32_t duties_with_needs(const struct backup_plan *plan);
/* Returns whether any policy covers more than VMs. */
bool duties_exceed_vms(const struct backup_plan *plan);

/* Returns a bit for each policy that selects @vm, even if that is a standby or has no disks. */
uint32_t duties_selecting(const struct backup_plan *plan, struct store *store, const struct store_vm *vm);

/* Returns the earliest time for the first backup of a subject that was @copied then. A restored copy waits for the
 * policy's next regular time, because such a copy is usually a test and is deleted before then. */
usec_t backup_first_run(const struct backup_policy_spec *policy, usec_t copied, usec_t wall);

/* Returns whether a policy backs up the subject with the ID @uuid to a target outside the cluster. */
bool duties_cover(const struct backup_plan *plan, const char *uuid);

#endif
