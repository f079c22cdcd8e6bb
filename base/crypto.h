/* SPDX-License-Identifier: Apache-2.0
 * Hashes, key derivation, ChaCha20-Poly1305 and X25519, from Nettle. They have no shared state, so they need no
 * initialization, take no lock, and work after fork(). [any] */
#ifndef KEDGE_BASE_CRYPTO_H
#define KEDGE_BASE_CRYPTO_H

#include <nettle/sha2.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CRYPTO_KEY_BYTES    32
#define CRYPTO_NONCE_BYTES  12
#define CRYPTO_TAG_BYTES    16
#define CRYPTO_MD5_BYTES    16
#define CRYPTO_SHA1_BYTES   20
#define CRYPTO_SHA256_BYTES 32
#define CRYPTO_SHA512_BYTES 64

enum crypto_algorithm { CRYPTO_SHA256, CRYPTO_SHA512 };

struct crypto_hash {
	enum crypto_algorithm algorithm;
	union {
		struct sha256_ctx sha256;
		struct sha512_ctx sha512;
	};
};

void crypto_hash_begin(struct crypto_hash *h, enum crypto_algorithm algorithm);
void crypto_hash_add(struct crypto_hash *h, const void *p, size_t n);
/* Returns the number of bytes written. */
size_t crypto_hash_end(struct crypto_hash *h, uint8_t *ret);

void crypto_sha256(const void *p, size_t n, uint8_t ret[CRYPTO_SHA256_BYTES]);
/* Only for checksums that others have chosen, such as those of dpkg. */
void crypto_md5(const void *p, size_t n, uint8_t ret[CRYPTO_MD5_BYTES]);
void crypto_hmac_sha1(const void *key, size_t key_bytes, const void *p, size_t n, uint8_t ret[CRYPTO_SHA1_BYTES]);
void crypto_hmac_sha256(const void *key, size_t key_bytes, const void *p, size_t n, uint8_t ret[CRYPTO_SHA256_BYTES]);

/* HKDF-SHA256 (RFC 5869), with @label as its info. */
void crypto_derive(const void *secret, size_t secret_bytes, const void *salt, size_t salt_bytes, const char *label,
		   uint8_t *ret, size_t ret_bytes);

/* Compares in constant time. */
bool crypto_is_equal(const void *a, const void *b, size_t n);

/* ChaCha20-Poly1305 (RFC 8439). Writes @n bytes and the tag to @ret, which may be @p. */
void crypto_seal(const uint8_t key[CRYPTO_KEY_BYTES], const void *nonce, const void *aad, size_t aad_bytes,
		 const void *p, size_t n, uint8_t *ret);

/* @p has @n bytes and the tag. False: wrong key, or damage; the @n bytes of @ret are then zero. */
[[nodiscard]] bool crypto_unseal(const uint8_t key[CRYPTO_KEY_BYTES], const void *nonce, const void *aad,
				 size_t aad_bytes, const void *p, size_t n, uint8_t *ret);

/* X25519 (RFC 7748). @ret may be @secret. */
void crypto_x25519_public(const uint8_t secret[CRYPTO_KEY_BYTES], uint8_t ret[CRYPTO_KEY_BYTES]);

/* False: @point has a low order. */
[[nodiscard]] bool crypto_x25519(const uint8_t secret[CRYPTO_KEY_BYTES], const uint8_t point[CRYPTO_KEY_BYTES],
				 uint8_t ret[CRYPTO_KEY_BYTES]);

#endif
