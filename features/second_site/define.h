/* SPDX-License-Identifier: Apache-2.0
 * Declarations shared by the files that build a standby's definition from a backup of the other site. The conventions
 * are those of features/backup/internal.h. */
#ifndef KEDGE_BACKUP_SITE_DEFINE_H
#define KEDGE_BACKUP_SITE_DEFINE_H

#include "features/second_site/internal.h"
#include "features/second_site/objects.h"

/* The context for building a standby's definition: the VM's current state at this site, and the volumes and addresses
 * chosen for the new definition. */
struct local {
	struct standby_sync *pass;
	bool is_test;
	bool is_update; /* the disks are about to be overwritten */
	size_t nodes, n_disks;
	bool can_encrypt;
	bool was_active;              /* the VM has been active here, so it may have local settings */
	bool is_outdated;             /* the other site's configuration is newer than the backup */
	char project[NAME_BYTES_MAX]; /* the VM's project at the other site; "": keep the local one */
	struct store_volume disks[VM_DISKS_MAX];
	char kernel[DIGEST_BYTES_MAX], initrd[DIGEST_BYTES_MAX];
	struct buf stored;
	struct unpack spec;

	const struct msgpack_object *document;    /* the VM's document from definition_restore() */
	struct store_volume chosen[VM_DISKS_MAX]; /* the volume for each disk; no ID: create a new volume */
	struct {
		uint32_t own_disks; /* disks that keep `backup: false`, whatever the backup says (S11) */
		/* NICs that lose their IP address, NICs that lose their MAC address, and NICs that are left out. */
		uint32_t taken_addresses, taken_macs, absent_nics;
		uint32_t confined_nics; /* NICs that stay in their usual networks during a test */
	} bits;
	/* @before is committed first, as a separate log entry. @commands is committed with the definition. */
	struct buf before, commands;
};

/* ---- define.c ---- */

/* [loop] Returns true if @vm is a standby that follows the same peer as @p, or a standby that is in no plan. Stores the
 * row of @vm in @ret. */
bool define_is_sibling(const struct standby_sync *p, const char *vm, struct site_vm *ret);

/* ---- disks.c ---- */

/* [loop] Chooses a volume for each disk of the new definition, and appends the commands that rename volumes whose names
 * are needed (S10). */
[[nodiscard]] int disks_choose(struct local *local);
/* Returns -EINVAL if an encrypted disk would be stored unencrypted here and the plan does not allow that. */
[[nodiscard]] int disks_check_encryption(const struct local *local);
/* Packs the `disks` field of a standby VM, with the chosen volumes. */
void disks_pack(const struct local *local, struct pack *p);
/* Packs the fields of a standby that is a single volume. */
void disks_pack_volume(const struct local *local, struct pack *p);
/* [loop] Returns true if @v has `backup: false` and this site has handed its VM over. The volume holds data that no
 * backup has, so no backup of the other site is written to it (S11). */
bool disks_is_own(struct store *store, const struct site_vm *row, const struct store_volume *v);
/* Deletes the root disks that a container's standby no longer uses. A failure is only logged, because the next update
 * tries again. */
void disks_delete_roots(struct standby_sync *p);

/* ---- nics.c ---- */

/* [loop] Decides which NICs are left out, and which lose their IP or MAC address. Stores the result in local->bits. */
void nics_choose(struct local *local);
/* Packs the `networks` field with this site's networks. Returns true if no NIC was left out. */
bool nics_pack(const struct local *local, struct pack *p);
/* Packs the fields `internal` and `firewall` so that a VM under test cannot leave its networks. Outbound firewall rules
 * are dropped, because they would let the VM reach production. */
void nics_confine(const struct local *local, struct pack *p);

#endif
