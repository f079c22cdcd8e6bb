/* SPDX-License-Identifier: Apache-2.0
 * Authenticated encryption of data that a witness stores. */
#include "net/cipher.h"

#include <errno.h>
#include <mbedtls/base64.h>
#include <mbedtls/chachapoly.h>
#include <mbedtls/hkdf.h>
#include <string.h>

#define NONCE_BYTES   12
#define KEY_BYTES_MAX 4096

/* The key is derived from the DER form, so that the line ends of a copied file do not matter. */
int net_cipher_init(const struct buf *ca_key, struct net_cipher *ret)
{
	static const char begin[] = "KEY-----", label[] = "kedge witness log 1";
	const uint8_t *from = ca_key->len ? memmem(ca_key->data, ca_key->len, begin, strlen(begin)) : NULL;
	const uint8_t *to = NULL;
	uint8_t der[KEY_BYTES_MAX];
	size_t n = 0;
	int rc = -1;

	if (from) {
		from += strlen(begin);
		to = memchr(from, '-', ca_key->len - (size_t)(from - ca_key->data));
	}
	if (to && mbedtls_base64_decode(der, sizeof der, &n, from, (size_t)(to - from)) == 0 && n >= sizeof ret->key)
		rc = mbedtls_hkdf(mbedtls_md_info_from_type(MBEDTLS_MD_SHA256), NULL, 0, der, n, (const uint8_t *)label,
				  strlen(label), ret->key, sizeof ret->key);
	explicit_bzero(der, sizeof der);
	return rc == 0 ? 0 : -EINVAL;
}

void net_cipher_encrypt(const struct net_cipher *c, const uint8_t *head, size_t head_n, const uint8_t *p, size_t n,
			uint8_t *ret)
{
	mbedtls_chachapoly_context ctx;

	random_bytes(ret, NONCE_BYTES);
	mbedtls_chachapoly_init(&ctx);
	CHECK(mbedtls_chachapoly_setkey(&ctx, c->key) == 0);
	CHECK(mbedtls_chachapoly_encrypt_and_tag(&ctx, n, ret, head, head_n, p, ret + NONCE_BYTES,
						 ret + NONCE_BYTES + n) == 0);
	mbedtls_chachapoly_free(&ctx);
}

int net_cipher_decrypt(const struct net_cipher *c, const uint8_t *head, size_t head_n, const uint8_t *p, size_t n,
		       uint8_t *ret)
{
	mbedtls_chachapoly_context ctx;
	int rc;

	if (n < NET_CIPHER_OVERHEAD)
		return -EBADMSG;
	n -= NET_CIPHER_OVERHEAD;
	mbedtls_chachapoly_init(&ctx);
	CHECK(mbedtls_chachapoly_setkey(&ctx, c->key) == 0);
	rc = mbedtls_chachapoly_auth_decrypt(&ctx, n, p, head, head_n, p + NONCE_BYTES + n, p + NONCE_BYTES, ret);
	mbedtls_chachapoly_free(&ctx);
	return rc == 0 ? 0 : -EBADMSG;
}
