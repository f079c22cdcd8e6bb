/* SPDX-License-Identifier: Apache-2.0
 * Asks a provider for the key of a slot. */
#ifndef KEDGE_ENCRYPTION_SLOT_H
#define KEDGE_ENCRYPTION_SLOT_H

#include "features/encryption/unlock_file.h"
#include "features/encryption/keys/keys.h"

/* [worker] As keys_unwrap(), but after a rejection the slot is not tried for 20 minutes, or with a PIN during this boot
 * (U4). */
[[nodiscard]] int slot_ask(const char *dir, const struct unlock_slot *slot, const struct keys_options *o,
			   uint8_t ret[UNLOCK_KEY_BYTES], struct err *e);

#endif
