/* SPDX-License-Identifier: Apache-2.0
 * When the content of each volume was last replaced by that of a point. VM generation IDs derive from this. */
#ifndef KEDGE_STORE_REWINDS_H
#define KEDGE_STORE_REWINDS_H

#include "store/store.h"

/* [loop] Append a text that changes when the disks of @vm are copies, or have gone back in time by a restore, a
 * rollback or a FORCE. Restarts, failovers, renames, encryption and blank disks leave it unchanged. */
void store_vm_history(struct store *s, const struct store_vm *vm, struct buf *ret);

/* [loop] The wall time at which a restore or rollback of the volume with the ID @volume last began; 0: never. */
uint64_t store_volume_rewound_at(struct store *s, const char *volume);

/* [loop] Likewise, when `kedge restore --as` created it; 0: it is no such copy. */
uint64_t store_volume_copied_at(struct store *s, const char *volume);

/* [loop] Likewise, when it became a disk of its VM or, without a VM, when it was last used; 0: unknown. */
uint64_t store_volume_user_changed_at(struct store *s, const char *volume);

/* For commands. */
void store_rewind_note(struct store *s, const char *volume);
void store_copy_note(struct store *s, const char *volume);

#endif
