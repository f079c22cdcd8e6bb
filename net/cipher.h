/* SPDX-License-Identifier: Apache-2.0
 * Authenticated encryption of data that a witness stores: ChaCha20-Poly1305 with random nonces. */
#ifndef KEDGE_NET_CIPHER_H
#define KEDGE_NET_CIPHER_H

#include "base/base.h"

#define NET_CIPHER_OVERHEAD 28 /* the nonce before the ciphertext, and the tag after it */

struct net_cipher {
	uint8_t key[32];
};

/* [any] Derive the key from the CA's private key in PEM form. -EINVAL: it is not a key. */
[[nodiscard]] int net_cipher_init(const struct buf *ca_key, struct net_cipher *ret);

/* [any] Write @n + NET_CIPHER_OVERHEAD bytes to @ret. @head is authenticated, but not written. */
void net_cipher_encrypt(const struct net_cipher *c, const uint8_t *head, size_t head_n, const uint8_t *p, size_t n,
			uint8_t *ret);

/* [any] Write @n - NET_CIPHER_OVERHEAD bytes to @ret. -EBADMSG: the key, @head or the data differs. */
[[nodiscard]] int net_cipher_decrypt(const struct net_cipher *c, const uint8_t *head, size_t head_n, const uint8_t *p,
				     size_t n, uint8_t *ret);

#endif
