/* SPDX-License-Identifier: Apache-2.0
 * Encrypts a files disk in the chunks that kedge-init reads. */
#include "features/container_files/seal.h"

#include "base/crypto.h"

#include <string.h>

uint64_t container_files_sealed_bytes(const struct buf *text)
{
	return BUNDLE_HEADER_BYTES + (text->len / BUNDLE_CHUNK_BYTES + 1) * (BUNDLE_CHUNK_BYTES + BUNDLE_TAG_BYTES);
}

void container_files_seal(const struct buf *text, const uint8_t key[BUNDLE_KEY_BYTES], struct buf *ret)
{
	size_t bytes = container_files_sealed_bytes(text);
	uint8_t *chunk = memset(buf_reserve(ret, bytes), 0, bytes);
	uint64_t nonce[2] = {0};

	memcpy(chunk, BUNDLE_MAGIC, sizeof BUNDLE_MAGIC);
	chunk += BUNDLE_HEADER_BYTES;
	ret->len += bytes;
	for (size_t at = 0; at <= text->len; at += BUNDLE_CHUNK_BYTES, nonce[0]++) {
		memcpy(chunk, text->data + at,
		       text->len - at < BUNDLE_CHUNK_BYTES ? text->len - at : BUNDLE_CHUNK_BYTES);
		crypto_seal(key, nonce, NULL, 0, chunk, BUNDLE_CHUNK_BYTES, chunk);
		chunk += BUNDLE_CHUNK_BYTES + BUNDLE_TAG_BYTES;
	}
	CHECK(chunk == ret->data + ret->len);
}
