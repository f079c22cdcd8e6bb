/* SPDX-License-Identifier: Apache-2.0
 * Password hashing with Argon2id, using OWASP's minimum parameters because nodes are small. */
#include "features/identity/auth/auth.h"

#include <argon2.h>
#include <errno.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#define MEMORY_KIB 19456
#define PASSES     2
#define SALT_BYTES 16
#define HASH_BYTES 32

/* An administrator can supply a hash, and its parameters determine the cost of every login attempt. */
#define MEMORY_KIB_MAX 65536
#define PASSES_MAX     10
#define LANES_MAX      4

/* By default, glibc raises this threshold when a large block is freed. Each later block would then stay resident in the
 * arena of the thread that used it. */
static void map_large_blocks(void)
{
	(void)mallopt(M_MMAP_THRESHOLD, 2 << 20);
}

int password_hash(const char *password, char ret[PASSWORD_HASH_BYTES_MAX])
{
	uint8_t salt[SALT_BYTES];

	map_large_blocks();
	random_bytes(salt, sizeof salt);
	if (argon2id_hash_encoded(PASSES, MEMORY_KIB, 1, password, strlen(password), salt, sizeof salt, HASH_BYTES, ret,
				  PASSWORD_HASH_BYTES_MAX) != ARGON2_OK)
		return -ENOMEM;
	return 0;
}

static bool is_at_most(const char *hash, const char *parameter, unsigned long limit)
{
	const char *at = strstr(hash, parameter);

	return at && strtoul(at + strlen(parameter), NULL, 10) <= limit;
}

bool password_matches(const char *hash, const char *password)
{
	char discarded[PASSWORD_HASH_BYTES_MAX];
	int rc;

	map_large_blocks();
	if (is_at_most(hash, "$m=", MEMORY_KIB_MAX) && is_at_most(hash, ",t=", PASSES_MAX) &&
	    is_at_most(hash, ",p=", LANES_MAX))
		return argon2id_verify(hash, password, strlen(password)) == ARGON2_OK;
	rc = password_hash(password, discarded);
	(void)rc;
	return false;
}
