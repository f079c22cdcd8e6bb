/* SPDX-License-Identifier: Apache-2.0
 * Obtains the storage key of a locked node from its providers. Each provider of the next group has a thread that
 * retries without end. The functions must be called from one thread. */
#ifndef KEDGE_ENCRYPTION_OPENER_H
#define KEDGE_ENCRYPTION_OPENER_H

#include "features/encryption/unlock_file.h"
#include "features/encryption/keys/keys.h"

struct opener;

/* The arguments must outlive the opener. */
struct opener *opener_new(const char *dir, const struct keys_options *options);

/* Does not wait for providers. True: @ret is the storage key. A missing or damaged file is read again. */
bool opener_poll(struct opener *o, uint8_t ret[UNLOCK_KEY_BYTES]);

/* Append what the node is waiting for. False: no attempt has failed yet. */
bool opener_describe(struct opener *o, struct buf *ret);

#define OPENER_FILE_REMEDY "Restore the file 'unlock' from a copy of this node, or replace the node"

/* What an administrator can do about it. */
const char *opener_remedy(const struct opener *o);

/* Cancels the attempts. Returns NULL. */
struct opener *opener_free(struct opener *o);

#endif
