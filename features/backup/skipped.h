/* SPDX-License-Identifier: Apache-2.0
 * Disks with `backup: false`. A point has zeroes in their place, and records which they are. */
#ifndef KEDGE_BACKUP_SKIPPED_H
#define KEDGE_BACKUP_SKIPPED_H

#include "agent/node/node.h"
#include "features/backup/kinds/skipped_disks.h"
#include "features/backup/spec.h"

#define SKIPPED_ALL UINT32_MAX

/* [loop] */
bool skipped_volume(struct store *store, const struct store_volume *v);

/* [loop] The disks of @vm that backups leave out, as far as they are in the bit set @among. @vm may be NULL. */
void skipped_find(struct store *store, const struct node *node, const struct store_vm *vm, uint32_t among,
		  struct skipped_disks *ret);

/* [loop] The bit set of those that snapshots inside the cluster leave out too, because they would have to be copied
 * from a named pool to the default one. The first disk is never among them. @vm may be NULL. */
uint32_t skipped_by_snapshots(struct store *store, const struct node *node, const struct store_vm *vm);

/* [loop] The disks that backups leave out, and the ones that the newest point has left out. @vm may be NULL. */
void skipped_find_gap(struct store *store, const struct node *node, const struct store_vm *vm,
		      struct skipped_disks *ret);

/* [loop] The same for the VM and the newest point of a repository, unless its points have all disks. */
void skipped_find_in(struct store *store, const struct node *node, const struct store_repository *row,
		     struct skipped_disks *ret);

#endif
