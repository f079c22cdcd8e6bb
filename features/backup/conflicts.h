/* SPDX-License-Identifier: Apache-2.0
 * What keeps a NIC from having its address in this cluster. Everything is [loop]. */
#ifndef KEDGE_BACKUP_CONFLICTS_H
#define KEDGE_BACKUP_CONFLICTS_H

#include "store/store.h"

/* @ret_is_outside: of the network's subnet. */
bool conflicts_is_managed(struct store *store, const char *network, const char *address, bool *ret_is_outside);
/* A VM other than @vm with a NIC whose @key has this @value, in @network unless that is NULL. */
bool conflicts_find_user(struct store *store, const char *vm, const char *network, const char *key, const char *value,
			 char ret[NAME_BYTES_MAX]);

#endif
