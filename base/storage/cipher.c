/* SPDX-License-Identifier: Apache-2.0
 * Key derivation, the AEAD and XTS, all from mbedTLS. */
#include "base/storage/internal.h"

#include <endian.h>
#include <errno.h>
#include <mbedtls/aes.h>
#include <mbedtls/chachapoly.h>
#include <mbedtls/hkdf.h>
#include <stdlib.h>
#include <string.h>

#define NONCE_BYTES 12

struct storage_xts {
	mbedtls_aes_xts_context encrypt, decrypt;
};

void storage_derive(const uint8_t key[STORAGE_KEY_BYTES], const char *label, const void *salt, size_t salt_bytes,
		    uint8_t *ret, size_t ret_bytes)
{
	CHECK(mbedtls_hkdf(mbedtls_md_info_from_type(MBEDTLS_MD_SHA256), salt, salt_bytes, key, STORAGE_KEY_BYTES,
			   (const uint8_t *)label, strlen(label), ret, ret_bytes) == 0);
}

void storage_key_id(const uint8_t key[STORAGE_KEY_BYTES], uint8_t ret[KEY_ID_BYTES])
{
	storage_derive(key, "kedge storage key id 1", NULL, 0, ret, KEY_ID_BYTES);
}

bool storage_key_has_id(const uint8_t key[STORAGE_KEY_BYTES], const uint8_t id[KEY_ID_BYTES])
{
	uint8_t own[KEY_ID_BYTES];

	storage_key_id(key, own);
	return memcmp(own, id, sizeof own) == 0;
}

void storage_encrypt(const uint8_t key[STORAGE_KEY_BYTES], const void *aad, size_t aad_bytes, const void *p, size_t n,
		     uint8_t *ret)
{
	mbedtls_chachapoly_context ctx;

	random_bytes(ret, NONCE_BYTES);
	mbedtls_chachapoly_init(&ctx);
	CHECK(mbedtls_chachapoly_setkey(&ctx, key) == 0);
	CHECK(mbedtls_chachapoly_encrypt_and_tag(&ctx, n, ret, aad, aad_bytes, p, ret + NONCE_BYTES,
						 ret + NONCE_BYTES + n) == 0);
	mbedtls_chachapoly_free(&ctx);
}

int storage_decrypt(const uint8_t key[STORAGE_KEY_BYTES], const void *aad, size_t aad_bytes, const void *p, size_t n,
		    uint8_t *ret)
{
	const uint8_t *nonce = p;
	mbedtls_chachapoly_context ctx;
	int rc;

	if (n < STORAGE_AEAD_OVERHEAD)
		return -EBADMSG;
	n -= STORAGE_AEAD_OVERHEAD;
	mbedtls_chachapoly_init(&ctx);
	CHECK(mbedtls_chachapoly_setkey(&ctx, key) == 0);
	rc = mbedtls_chachapoly_auth_decrypt(&ctx, n, nonce, aad, aad_bytes, nonce + NONCE_BYTES + n,
					     nonce + NONCE_BYTES, ret);
	mbedtls_chachapoly_free(&ctx);
	return rc == 0 ? 0 : -EBADMSG;
}

struct storage_xts *storage_xts_new(const uint8_t key[STORAGE_KEY_BYTES], const char *label)
{
	struct storage_xts *xts = xcalloc(1, sizeof *xts);
	uint8_t derived[64];

	storage_derive(key, label, NULL, 0, derived, sizeof derived);
	mbedtls_aes_xts_init(&xts->encrypt);
	mbedtls_aes_xts_init(&xts->decrypt);
	CHECK(mbedtls_aes_xts_setkey_enc(&xts->encrypt, derived, 8 * sizeof derived) == 0);
	CHECK(mbedtls_aes_xts_setkey_dec(&xts->decrypt, derived, 8 * sizeof derived) == 0);
	explicit_bzero(derived, sizeof derived);
	return xts;
}

struct storage_xts *storage_xts_free(struct storage_xts *xts)
{
	if (!xts)
		return NULL;
	mbedtls_aes_xts_free(&xts->encrypt);
	mbedtls_aes_xts_free(&xts->decrypt);
	free(xts);
	return NULL;
}

/* mbedTLS 2.28 cannot steal ciphertext in place. */
static void transform(mbedtls_aes_xts_context *ctx, int mode, const uint64_t tweak[2], uint8_t *p, size_t n)
{
	uint8_t *copy = n % 16 ? memcpy(xcalloc(1, n), p, n) : NULL;

	CHECK(mbedtls_aes_crypt_xts(ctx, mode, n, (const uint8_t *)tweak, copy ? copy : p, p) == 0);
	free(copy);
}

void storage_xts_encrypt(struct storage_xts *xts, uint64_t domain, uint64_t position, uint8_t *p, size_t n)
{
	transform(&xts->encrypt, MBEDTLS_AES_ENCRYPT, (const uint64_t[]){htole64(position), htole64(domain)}, p, n);
}

void storage_xts_decrypt(struct storage_xts *xts, uint64_t domain, uint64_t position, uint8_t *p, size_t n)
{
	transform(&xts->decrypt, MBEDTLS_AES_DECRYPT, (const uint64_t[]){htole64(position), htole64(domain)}, p, n);
}

void storage_wipe(struct buf *secret)
{
	if (secret->data)
		explicit_bzero(secret->data, secret->len);
	buf_free(secret);
}
