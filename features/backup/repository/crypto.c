/* SPDX-License-Identifier: Apache-2.0
 * SHA-256, AES-256-CTR with Poly1305-AES, and scrypt from OpenSSL; compression from libzstd. */
#include "features/backup/repository/crypto.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <pthread.h>
#include <string.h>
#include <zstd.h>

#define NONCE_BYTES       16
#define MAC_BYTES         16
#define SCRYPT_BYTES_MAX  (160u << 20)
#define SCRYPT_PASSES_MAX 1024
#define COMPRESSION_LEVEL 1

static pthread_once_t once = PTHREAD_ONCE_INIT;
static EVP_MD *sha256;
static EVP_CIPHER *aes_ctr, *aes_block;
static EVP_MAC *poly1305;

static void fetch_algorithms(void)
{
	sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
	aes_ctr = EVP_CIPHER_fetch(NULL, "AES-256-CTR", NULL);
	aes_block = EVP_CIPHER_fetch(NULL, "AES-128-ECB", NULL);
	poly1305 = EVP_MAC_fetch(NULL, "POLY1305", NULL);
	CHECK(sha256 && aes_ctr && aes_block && poly1305);
}

struct id id_of(const void *p, size_t n)
{
	struct id id;

	CHECK(pthread_once(&once, fetch_algorithms) == 0);
	CHECK(EVP_Digest(p, n, id.bytes, NULL, sha256, NULL) == 1);
	return id;
}

struct id_text id_format(const struct id *id)
{
	struct id_text ret = {{0}};

	hex_encode(id->bytes, sizeof id->bytes, ret.text);
	return ret;
}

bool id_parse(const char *text, struct id *ret)
{
	return text && hex_decode(text, sizeof ret->bytes, ret->bytes);
}

bool id_equal(const struct id *a, const struct id *b)
{
	return memcmp(a, b, sizeof *a) == 0;
}

int key_derive(const char *password, const struct buf *salt, uint64_t n, uint64_t r, uint64_t p, struct key *ret)
{
	if (p > SCRYPT_PASSES_MAX || EVP_PBE_scrypt(password, strlen(password), salt->data, salt->len, n, r, p,
						    SCRYPT_BYTES_MAX, (uint8_t *)ret, sizeof *ret) != 1)
		return -EBADMSG;
	return 0;
}

/* Encrypts the @n bytes at @p into @ret. In CTR mode, the same call also decrypts. */
static void encrypt_with(const EVP_CIPHER *cipher, const uint8_t *key, const uint8_t *iv, const uint8_t *p, size_t n,
			 uint8_t *ret)
{
	EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
	int written = 0;

	CHECK(ctx && n <= INT32_MAX && EVP_EncryptInit_ex2(ctx, cipher, key, iv, NULL) == 1);
	CHECK(EVP_EncryptUpdate(ctx, ret, &written, p, (int)n) == 1 && (size_t)written == n);
	EVP_CIPHER_CTX_free(ctx);
}

/* Computes the Poly1305-AES MAC of the @n bytes of ciphertext that follow the nonce at @sealed. That is Poly1305 with a
 * one-time key: mac_r, followed by the nonce encrypted with mac_k. */
static void authenticate(const struct key *key, const uint8_t *sealed, size_t n, uint8_t ret[MAC_BYTES])
{
	EVP_MAC_CTX *ctx = EVP_MAC_CTX_new(poly1305);
	uint8_t one_time[sizeof key->mac_r + NONCE_BYTES];
	size_t written;

	memcpy(one_time, key->mac_r, sizeof key->mac_r);
	encrypt_with(aes_block, key->mac_k, NULL, sealed, NONCE_BYTES, one_time + sizeof key->mac_r);
	CHECK(ctx && EVP_MAC_init(ctx, one_time, sizeof one_time, NULL) == 1);
	CHECK(EVP_MAC_update(ctx, sealed + NONCE_BYTES, n) == 1 && EVP_MAC_final(ctx, ret, &written, MAC_BYTES) == 1);
	EVP_MAC_CTX_free(ctx);
}

void key_seal(const struct key *key, const void *p, size_t n, struct buf *ret)
{
	uint8_t *sealed = buf_reserve(ret, n + SEAL_BYTES);

	CHECK(pthread_once(&once, fetch_algorithms) == 0);
	random_bytes(sealed, NONCE_BYTES);
	encrypt_with(aes_ctr, key->encrypt, sealed, p, n, sealed + NONCE_BYTES);
	authenticate(key, sealed, n, sealed + NONCE_BYTES + n);
	ret->len += n + SEAL_BYTES;
}

int key_unseal(const struct key *key, const uint8_t *p, size_t n, struct buf *ret)
{
	uint8_t mac[MAC_BYTES];

	if (n < SEAL_BYTES)
		return -EBADMSG;
	n -= SEAL_BYTES;
	CHECK(pthread_once(&once, fetch_algorithms) == 0);
	authenticate(key, p, n, mac);
	if (CRYPTO_memcmp(mac, p + NONCE_BYTES + n, MAC_BYTES) != 0)
		return -EBADMSG;
	encrypt_with(aes_ctr, key->encrypt, p, p + NONCE_BYTES, n, buf_reserve(ret, n));
	ret->len += n;
	return 0;
}

void codec_free(struct codec *c)
{
	(void)ZSTD_freeCCtx(c->compressor);
	(void)ZSTD_freeDCtx(c->decompressor);
	buf_free(&c->scratch);
	*c = (struct codec){0};
}

void codec_compress(struct codec *c, const void *p, size_t n, struct buf *ret)
{
	size_t bound = ZSTD_compressBound(n), written;

	if (!c->compressor)
		c->compressor = ZSTD_createCCtx();
	CHECK(c->compressor != NULL);
	written = ZSTD_compressCCtx(c->compressor, buf_reserve(ret, bound), bound, p, n, COMPRESSION_LEVEL);
	CHECK(!ZSTD_isError(written));
	ret->len += written;
}

int codec_decompress(struct codec *c, const void *p, size_t n, size_t bytes_max, struct buf *ret)
{
	unsigned long long stated = ZSTD_getFrameContentSize(p, n);
	size_t capacity = stated < bytes_max ? (size_t)stated : bytes_max, written;

	if (!c->decompressor)
		c->decompressor = ZSTD_createDCtx();
	CHECK(c->decompressor != NULL);
	written = ZSTD_decompressDCtx(c->decompressor, buf_reserve(ret, capacity), capacity, p, n);
	if (ZSTD_isError(written))
		return -EBADMSG;
	ret->len += written;
	return 0;
}

bool base64_parse(const char *text, struct buf *ret)
{
	const char *start = text ? text + strspn(text, " \t") : "";
	size_t n = strlen(start);

	return n > 0 && n <= PLAIN_BYTES_MAX && base64_decode(start, n, ret);
}

void hmac_sha256(const struct buf *key, const struct buf *text, uint8_t ret[32])
{
	CHECK(HMAC(EVP_sha256(), key->data, (int)key->len, text->data, text->len, ret, NULL) != NULL);
}
