/* SPDX-License-Identifier: Apache-2.0
 * Random secrets and their digests. */
#include "features/identity/auth/auth.h"

#include "base/codec.h"

#include <stdio.h>
#include <string.h>

void auth_secret_new(char ret[AUTH_SECRET_BYTES])
{
	uint8_t bytes[AUTH_SECRET_BYTES / 2];

	random_bytes(bytes, sizeof bytes);
	hex_encode(bytes, sizeof bytes, ret);
}

void auth_digest(const char *secret, char ret[DIGEST_BYTES_MAX])
{
	struct net_digest *d = net_digest_new();

	net_digest_add(d, secret, strlen(secret));
	net_digest_end(d, ret);
	(void)net_digest_free(d);
}
