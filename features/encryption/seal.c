/* SPDX-License-Identifier: Apache-2.0
 * Authenticated encryption of small values. */
#include "features/encryption/seal.h"

#include <stdio.h>
#include <string.h>

void seal_derive(const uint8_t key[SEAL_KEY_BYTES], const char *purpose, const void *context, size_t n,
		 uint8_t ret[SEAL_KEY_BYTES])
{
	char label[64];

	(void)snprintf(label, sizeof label, "kedge unlock %s", purpose);
	storage_derive(key, label, context, n, ret, SEAL_KEY_BYTES);
}

static void cipher_key(const uint8_t key[SEAL_KEY_BYTES], const char *purpose, uint8_t ret[SEAL_KEY_BYTES])
{
	seal_derive(key, "cipher", purpose, strlen(purpose), ret);
}

void seal(const uint8_t key[SEAL_KEY_BYTES], const char *purpose, const void *plain, size_t n, struct buf *ret)
{
	uint8_t derived[SEAL_KEY_BYTES];

	cipher_key(key, purpose, derived);
	storage_encrypt(derived, "", 0, plain, n, buf_reserve(ret, n + STORAGE_AEAD_OVERHEAD));
	ret->len += n + STORAGE_AEAD_OVERHEAD;
	explicit_bzero(derived, sizeof derived);
}

bool unseal(const uint8_t key[SEAL_KEY_BYTES], const char *purpose, const uint8_t *sealed, size_t n, struct buf *ret)
{
	uint8_t derived[SEAL_KEY_BYTES];
	bool ok;

	if (n < STORAGE_AEAD_OVERHEAD)
		return false;
	cipher_key(key, purpose, derived);
	ok = storage_decrypt(derived, "", 0, sealed, n, buf_reserve(ret, n)) == 0;
	if (ok)
		ret->len += n - STORAGE_AEAD_OVERHEAD;
	explicit_bzero(derived, sizeof derived);
	return ok;
}

bool unseal_key(const uint8_t key[SEAL_KEY_BYTES], const char *purpose, const uint8_t *sealed, size_t n,
		uint8_t ret[SEAL_KEY_BYTES])
{
	struct buf plain = {0};
	bool ok = unseal(key, purpose, sealed, n, &plain) && plain.len == SEAL_KEY_BYTES;

	if (ok)
		memcpy(ret, plain.data, plain.len);
	storage_wipe(&plain);
	return ok;
}
