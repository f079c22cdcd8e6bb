/* SPDX-License-Identifier: Apache-2.0
 * Encrypts a files disk in the chunks that kedge-init reads. */
#include "features/carried/seal.h"

#include <mbedtls/chachapoly.h>
#include <string.h>

uint64_t carried_sealed_bytes(const struct buf *text)
{
	return BUNDLE_HEADER_BYTES + (text->len / BUNDLE_CHUNK_BYTES + 1) * (BUNDLE_CHUNK_BYTES + BUNDLE_TAG_BYTES);
}

void carried_seal(const struct buf *text, const uint8_t key[BUNDLE_KEY_BYTES], struct buf *ret)
{
	size_t bytes = carried_sealed_bytes(text);
	uint8_t *chunk = memset(buf_reserve(ret, bytes), 0, bytes);
	mbedtls_chachapoly_context cipher;
	uint64_t nonce[2] = {0};

	memcpy(chunk, BUNDLE_MAGIC, sizeof BUNDLE_MAGIC);
	chunk += BUNDLE_HEADER_BYTES;
	ret->len += bytes;
	mbedtls_chachapoly_init(&cipher);
	CHECK(mbedtls_chachapoly_setkey(&cipher, key) == 0);
	for (size_t at = 0; at <= text->len; at += BUNDLE_CHUNK_BYTES, nonce[0]++) {
		memcpy(chunk, text->data + at,
		       text->len - at < BUNDLE_CHUNK_BYTES ? text->len - at : BUNDLE_CHUNK_BYTES);
		CHECK(mbedtls_chachapoly_encrypt_and_tag(&cipher, BUNDLE_CHUNK_BYTES, (const uint8_t *)nonce, NULL, 0,
							 chunk, chunk, chunk + BUNDLE_CHUNK_BYTES) == 0);
		chunk += BUNDLE_CHUNK_BYTES + BUNDLE_TAG_BYTES;
	}
	mbedtls_chachapoly_free(&cipher);
	CHECK(chunk == ret->data + ret->len);
}
