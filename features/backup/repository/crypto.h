/* SPDX-License-Identifier: Apache-2.0
 * Identifiers, encryption and compression as restic's format defines them. Everything is [any]. */
#ifndef KEDGE_REPOSITORY_CRYPTO_H
#define KEDGE_REPOSITORY_CRYPTO_H

#include "base/base.h"
#include "base/codec.h"

#define SEAL_BYTES      32 /* the nonce before a ciphertext and the MAC behind it */
#define PLAIN_BYTES_MAX (64u << 20)

/* The SHA-256 of a blob's plaintext, or of a file as it is stored. */
struct id {
	uint8_t bytes[32];
};

struct id_text {
	char text[DIGEST_BYTES_MAX];
};

struct id id_of(const void *p, size_t n);
struct id_text id_format(const struct id *id);
bool id_parse(const char *text, struct id *ret) KEDGE_MUST_CHECK; /* @text may be NULL */
bool id_equal(const struct id *a, const struct id *b);

/* In the order in which scrypt derives them. */
struct key {
	uint8_t encrypt[32], mac_k[16], mac_r[16];
};

/* -EBADMSG: the parameters are invalid or need too much memory. */
int key_derive(const char *password, const struct buf *salt, uint64_t n, uint64_t r, uint64_t p,
	       struct key *ret) KEDGE_MUST_CHECK;

/* Both append to @ret. -EBADMSG: wrong key or damaged. */
void key_seal(const struct key *key, const void *p, size_t n, struct buf *ret);
int key_unseal(const struct key *key, const uint8_t *p, size_t n, struct buf *ret) KEDGE_MUST_CHECK;

/* The working memory of one thread. Zero-initialize. */
struct codec {
	struct ZSTD_CCtx_s *compressor;
	struct ZSTD_DCtx_s *decompressor;
	struct buf scratch;
};

void codec_free(struct codec *c);
void codec_compress(struct codec *c, const void *p, size_t n, struct buf *ret);
/* -EBADMSG: invalid, or more than @bytes_max. */
int codec_decompress(struct codec *c, const void *p, size_t n, size_t bytes_max, struct buf *ret) KEDGE_MUST_CHECK;

/* Appends terminated text. */
bool base64_parse(const char *text, struct buf *ret) KEDGE_MUST_CHECK; /* @text may be NULL */

void hmac_sha256(const struct buf *key, const struct buf *text, uint8_t ret[32]);

#endif
