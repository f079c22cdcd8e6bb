/* SPDX-License-Identifier: Apache-2.0
 * Checks whether a restored NIC can keep its address in this cluster. All functions run on the event loop. */
#ifndef KEDGE_BACKUP_CONFLICTS_H
#define KEDGE_BACKUP_CONFLICTS_H

#include "store/store.h"

/* Returns whether @network is a managed network. Sets @ret_is_outside if it is, and @address lies outside its
 * subnet. */
bool conflicts_is_managed(struct store *store, const char *network, const char *address, bool *ret_is_outside);
/* Returns whether a VM other than @vm has a NIC whose field @key is @value, and writes that VM's name to @ret. A
 * non-NULL @network limits the search to NICs in that network. */
bool conflicts_find_user(struct store *store, const char *vm, const char *network, const char *key, const char *value,
			 char ret[NAME_BYTES_MAX]);

#endif
