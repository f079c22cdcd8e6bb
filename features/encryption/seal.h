/* SPDX-License-Identifier: Apache-2.0
 * Authenticated encryption of small values, with a separate key for each purpose. Everything is [any]. */
#ifndef KEDGE_ENCRYPTION_SEAL_H
#define KEDGE_ENCRYPTION_SEAL_H

#include "base/storage/storage.h"

#define SEAL_KEY_BYTES STORAGE_KEY_BYTES

/* Derive a key for @purpose, bound to the @n bytes of @context. */
void seal_derive(const uint8_t key[SEAL_KEY_BYTES], const char *purpose, const void *context, size_t n,
		 uint8_t ret[SEAL_KEY_BYTES]);

/* Append the ciphertext or the plaintext. False: the key or the purpose differs, or the value is damaged. */
void seal(const uint8_t key[SEAL_KEY_BYTES], const char *purpose, const void *plain, size_t n, struct buf *ret);
bool unseal(const uint8_t key[SEAL_KEY_BYTES], const char *purpose, const uint8_t *sealed, size_t n, struct buf *ret);
bool unseal_key(const uint8_t key[SEAL_KEY_BYTES], const char *purpose, const uint8_t *sealed, size_t n,
		uint8_t ret[SEAL_KEY_BYTES]);

#endif
