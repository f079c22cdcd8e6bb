/* SPDX-License-Identifier: Apache-2.0
 * The symmetric primitives of base/crypto.h. */
#include "base/crypto.h"

#include <nettle/chacha-poly1305.h>
#include <nettle/hkdf.h>
#include <nettle/hmac.h>
#include <nettle/md5.h>
#include <nettle/memops.h>
#include <nettle/nettle-meta.h>
#include <nettle/version.h>
#include <string.h>

/* Nettle 4 no longer takes the size of a digest. */
#if NETTLE_VERSION_MAJOR >= 4
#define SIZED(bytes, next) next
#else
#define SIZED(bytes, next) bytes, next
#endif

void crypto_md5(const void *p, size_t n, uint8_t ret[CRYPTO_MD5_BYTES])
{
	struct md5_ctx md5;

	md5_init(&md5);
	if (n > 0)
		md5_update(&md5, n, p);
	md5_digest(&md5, SIZED(CRYPTO_MD5_BYTES, ret));
}

void crypto_hash_begin(struct crypto_hash *h, enum crypto_algorithm algorithm)
{
	h->algorithm = algorithm;
	if (algorithm == CRYPTO_SHA256)
		sha256_init(&h->sha256);
	else
		sha512_init(&h->sha512);
}

void crypto_hash_add(struct crypto_hash *h, const void *p, size_t n)
{
	if (n == 0) /* @p may be NULL */
		return;
	if (h->algorithm == CRYPTO_SHA256)
		sha256_update(&h->sha256, n, p);
	else
		sha512_update(&h->sha512, n, p);
}

size_t crypto_hash_end(struct crypto_hash *h, uint8_t *ret)
{
	size_t bytes = h->algorithm == CRYPTO_SHA256 ? CRYPTO_SHA256_BYTES : CRYPTO_SHA512_BYTES;

	if (h->algorithm == CRYPTO_SHA256)
		sha256_digest(&h->sha256, SIZED(bytes, ret));
	else
		sha512_digest(&h->sha512, SIZED(bytes, ret));
	explicit_bzero(h, sizeof *h);
	return bytes;
}

void crypto_sha256(const void *p, size_t n, uint8_t ret[CRYPTO_SHA256_BYTES])
{
	struct crypto_hash h;

	crypto_hash_begin(&h, CRYPTO_SHA256);
	crypto_hash_add(&h, p, n);
	(void)crypto_hash_end(&h, ret);
}

void crypto_hmac_sha1(const void *key, size_t key_bytes, const void *p, size_t n, uint8_t ret[CRYPTO_SHA1_BYTES])
{
	struct hmac_sha1_ctx mac;

	hmac_sha1_set_key(&mac, key_bytes, key);
	hmac_sha1_update(&mac, n, p);
	hmac_sha1_digest(&mac, SIZED(CRYPTO_SHA1_BYTES, ret));
	explicit_bzero(&mac, sizeof mac);
}

void crypto_hmac_sha256(const void *key, size_t key_bytes, const void *p, size_t n, uint8_t ret[CRYPTO_SHA256_BYTES])
{
	struct hmac_sha256_ctx mac;

	hmac_sha256_set_key(&mac, key_bytes, key_bytes ? key : "");
	hmac_sha256_update(&mac, n, p);
	hmac_sha256_digest(&mac, SIZED(CRYPTO_SHA256_BYTES, ret));
	explicit_bzero(&mac, sizeof mac);
}

void crypto_derive(const void *secret, size_t secret_bytes, const void *salt, size_t salt_bytes, const char *label,
		   uint8_t *ret, size_t ret_bytes)
{
	uint8_t extracted[CRYPTO_SHA256_BYTES];
	struct hmac_sha256_ctx mac;

	crypto_hmac_sha256(salt, salt_bytes, secret, secret_bytes, extracted);
	hmac_sha256_set_key(&mac, sizeof extracted, extracted);
	hkdf_expand(&mac, nettle_hmac_sha256.update, nettle_hmac_sha256.digest, CRYPTO_SHA256_BYTES, strlen(label),
		    (const uint8_t *)label, ret_bytes, ret);
	explicit_bzero(extracted, sizeof extracted);
	explicit_bzero(&mac, sizeof mac);
}

bool crypto_is_equal(const void *a, const void *b, size_t n)
{
	return memeql_sec(a, b, n);
}

static void begin(struct chacha_poly1305_ctx *ctx, const uint8_t *key, const void *nonce, const void *aad,
		  size_t aad_bytes)
{
	chacha_poly1305_set_key(ctx, key);
	chacha_poly1305_set_nonce(ctx, nonce);
	if (aad_bytes > 0)
		chacha_poly1305_update(ctx, aad_bytes, aad);
}

void crypto_seal(const uint8_t key[CRYPTO_KEY_BYTES], const void *nonce, const void *aad, size_t aad_bytes,
		 const void *p, size_t n, uint8_t *ret)
{
	struct chacha_poly1305_ctx ctx;

	begin(&ctx, key, nonce, aad, aad_bytes);
	chacha_poly1305_encrypt(&ctx, n, ret, p);
	chacha_poly1305_digest(&ctx, SIZED(CRYPTO_TAG_BYTES, ret + n));
	explicit_bzero(&ctx, sizeof ctx);
}

bool crypto_unseal(const uint8_t key[CRYPTO_KEY_BYTES], const void *nonce, const void *aad, size_t aad_bytes,
		   const void *p, size_t n, uint8_t *ret)
{
	struct chacha_poly1305_ctx ctx;
	uint8_t tag[CRYPTO_TAG_BYTES];
	bool is_authentic;

	begin(&ctx, key, nonce, aad, aad_bytes);
	chacha_poly1305_decrypt(&ctx, n, ret, p);
	chacha_poly1305_digest(&ctx, SIZED(sizeof tag, tag));
	explicit_bzero(&ctx, sizeof ctx);
	is_authentic = crypto_is_equal(tag, (const uint8_t *)p + n, sizeof tag);
	if (!is_authentic && n > 0)
		explicit_bzero(ret, n);
	return is_authentic;
}
