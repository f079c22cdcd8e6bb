/* SPDX-License-Identifier: Apache-2.0
 * Explains why a member's sync pass *stalls*: it makes no progress, because its node is down or a write waits. Such a
 * pass does not fail, so the member's row shows no error. */
#ifndef KEDGE_BACKUP_SITE_STALL_H
#define KEDGE_BACKUP_SITE_STALL_H

#include "features/second_site/site.h"

struct site_stall {
	char text[BACKUP_TEXT_BYTES_MAX]; /* the cause and the remedy; "": no stall */
	bool is_certain;                  /* writes already wait; false: a disk is only full so far */
};

/* [loop] Finds out whether the sync pass of the member @v is stalled. On any node but the leader, the result is empty.
 * An active member stalls only if its node is down. */
void site_find_stall(struct store *store, struct node *node, const struct site_view *v, struct site_stall *ret);

#endif
