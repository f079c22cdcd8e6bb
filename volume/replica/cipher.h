/* SPDX-License-Identifier: Apache-2.0
 * AES-256-XTS for the data of a volume (docs/internals/disk-format.md, "Encryption"). One thread at a time per cipher.
 */
#ifndef KEDGE_VOLUME_CIPHER_H
#define KEDGE_VOLUME_CIPHER_H

#include "volume/replica/format.h"

#define CIPHER_KEY_BYTES 64

struct cipher;

/* NULL: GnuTLS refuses @key, for example because its halves are equal. */
struct cipher *cipher_new(const uint8_t key[CIPHER_KEY_BYTES]);
/* Wipes the key. Returns NULL. */
struct cipher *cipher_free(struct cipher *c);

/* The public value by which a replica of the volume @id recognizes @key. */
void cipher_key_check(const uint8_t key[CIPHER_KEY_BYTES], const uint8_t id[VOLUME_ID_BYTES],
		      uint8_t ret[VOLUME_KEY_CHECK_BYTES]);

/* In place. @offset in the volume and @length are whole sectors. */
void cipher_encrypt(struct cipher *c, uint64_t offset, void *data, uint64_t length);
/* Likewise. Stored zeroes remain zeroes. */
void cipher_decrypt(struct cipher *c, uint64_t offset, void *data, uint64_t length);

/* Blocks. Read a file that holds exactly one raw key. */
[[nodiscard]] int cipher_read_key(const char *path, uint8_t ret[CIPHER_KEY_BYTES], struct err *e);

#endif
