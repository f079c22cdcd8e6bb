/* SPDX-License-Identifier: Apache-2.0
 * Identifiers, encryption and compression as restic's format defines them. All functions are [any]. */
#ifndef KEDGE_REPOSITORY_CRYPTO_H
#define KEDGE_REPOSITORY_CRYPTO_H

#include "base/base.h"
#include "base/codec.h"

#define SEAL_BYTES      32 /* what encryption adds: a nonce before the ciphertext, and a MAC after it */
#define PLAIN_BYTES_MAX (64u << 20)

/* The SHA-256 of a blob's plaintext, or of a file as it is stored. */
struct id {
	uint8_t bytes[32];
};

struct id_text {
	char text[DIGEST_BYTES_MAX];
};

/* Returns the SHA-256 of the @n bytes at @p. */
struct id id_of(const void *p, size_t n);
/* Returns @id in hexadecimal. */
struct id_text id_format(const struct id *id);
/* Parses a hexadecimal ID. Returns false if @text is NULL or invalid. */
[[nodiscard]] bool id_parse(const char *text, struct id *ret);
/* Returns whether two IDs are equal. */
bool id_equal(const struct id *a, const struct id *b);

/* An AES-256 key, and the two halves of a Poly1305-AES key. The fields are in the order of scrypt's output. */
struct key {
	uint8_t encrypt[32], mac_k[16], mac_r[16];
};

/* Derives a key from @password with scrypt. -EBADMSG: the parameters @n, @r and @p are invalid or too costly. */
[[nodiscard]] int key_derive(const char *password, const struct buf *salt, uint64_t n, uint64_t r, uint64_t p,
			     struct key *ret);

/* Encrypts and authenticates the @n bytes at @p with a random nonce, and appends the result to @ret. */
void key_seal(const struct key *key, const void *p, size_t n, struct buf *ret);
/* Authenticates and decrypts the @n bytes at @p, and appends the plaintext to @ret. -EBADMSG: the key is wrong, or the
 * data is damaged. */
[[nodiscard]] int key_unseal(const struct key *key, const uint8_t *p, size_t n, struct buf *ret);

/* The zstd contexts and the scratch buffer of one thread. Zero-initialize. */
struct codec {
	struct ZSTD_CCtx_s *compressor;
	struct ZSTD_DCtx_s *decompressor;
	struct buf scratch;
};

/* Frees the memory of @c, which can then be used again. */
void codec_free(struct codec *c);
/* Compresses the @n bytes at @p with zstd, and appends the result to @ret. */
void codec_compress(struct codec *c, const void *p, size_t n, struct buf *ret);
/* Decompresses the @n bytes at @p, and appends the result to @ret. -EBADMSG: the input is invalid, or the result would
 * exceed @bytes_max. */
[[nodiscard]] int codec_decompress(struct codec *c, const void *p, size_t n, size_t bytes_max, struct buf *ret);

/* Decodes the base64 string @text, and appends the bytes to @ret. Returns false if @text is NULL, empty or invalid. */
[[nodiscard]] bool base64_parse(const char *text, struct buf *ret);

/* Computes the HMAC-SHA-256 of @text with @key. */
void hmac_sha256(const struct buf *key, const struct buf *text, uint8_t ret[32]);

#endif
