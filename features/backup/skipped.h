/* SPDX-License-Identifier: Apache-2.0
 * Finds the skipped disks of a VM: those with `backup: false`. A restore point has zeroes in their place, and records
 * which disks they are. */
#ifndef KEDGE_BACKUP_SKIPPED_H
#define KEDGE_BACKUP_SKIPPED_H

#include "agent/node/node.h"
#include "features/backup/kinds/skipped_disks.h"
#include "features/backup/spec.h"

#define SKIPPED_ALL UINT32_MAX

/* [loop] Returns whether @v is the root disk of a container. */
bool skipped_is_container_root(struct store *store, const struct store_volume *v);

/* [loop] Returns whether backups leave out the volume @v. They never leave out a container's root disk. */
bool skipped_volume(struct store *store, const struct store_volume *v);

/* [loop] Finds the disks of @vm that backups leave out. Only the disks in the bit set @among are considered. @vm may be
 * NULL. */
void skipped_find(struct store *store, const struct node *node, const struct store_vm *vm, uint32_t among,
		  struct skipped_disks *ret);

/* [loop] Returns a bit for each skipped disk that built-in snapshots leave out too, because it would have to be copied
 * from a named pool to the default pool. The first disk is never among them. @vm may be NULL. */
uint32_t skipped_by_snapshots(struct store *store, const struct node *node, const struct store_vm *vm);

/* [loop] Finds the disks of @vm that have no current backup: those that backups leave out now, and those that the
 * newest point has left out. @vm may be NULL. */
void skipped_find_unprotected(struct store *store, const struct node *node, const struct store_vm *vm,
			      struct skipped_disks *ret);

/* [loop] Like skipped_find_unprotected(), but for the VM and the newest point of the repository @row. The result is
 * empty for a built-in repository. */
void skipped_find_in(struct store *store, const struct node *node, const struct store_repository *row,
		     struct skipped_disks *ret);

#endif
