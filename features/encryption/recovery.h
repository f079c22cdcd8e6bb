/* SPDX-License-Identifier: Apache-2.0
 * The recovery key: 160 random bits that people write down, from which an X25519 key pair is derived. Nodes know only
 * the public key. Everything is [any]. */
#ifndef KEDGE_ENCRYPTION_RECOVERY_H
#define KEDGE_ENCRYPTION_RECOVERY_H

#include "proto/resource/resource.h"
#include "features/encryption/kinds/encryption_policy.h"

#define RECOVERY_TEXT_BYTES 48 /* eight groups of five characters */

/* Wipe it after use. */
struct recovery_key {
	uint8_t seed[20];
};

void recovery_generate(struct recovery_key *ret);
void recovery_format(const struct recovery_key *key, char ret[RECOVERY_TEXT_BYTES]);
void recovery_public(const struct recovery_key *key, char ret[RECOVERY_PUBLIC_TEXT_BYTES]);

/* Find the next key in @text from *@at on, and advance *@at. Its checksum identifies it, so case, separators, encoding
 * and surrounding text do not matter, and O, I and L are read as 0, 1 and 1. */
bool recovery_find(const uint8_t *text, size_t n, size_t *at, struct recovery_key *ret);

/* Append @secret, encrypted for the holder of the key. False: @public_key is invalid. */
bool recovery_seal(const char *public_key, const uint8_t secret[32], struct buf *ret);
bool recovery_unseal(const struct recovery_key *key, const uint8_t *sealed, size_t n, uint8_t ret[32]);

#endif
