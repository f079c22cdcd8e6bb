/* SPDX-License-Identifier: Apache-2.0
 * The fields of the encryption policy. */
#include "features/encryption/kinds/encryption_policy.h"

#include "base/codec.h"
#include "proto/resource/table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define KEY_DIGITS (2 * RECOVERY_PUBLIC_BYTES)

void recovery_public_format(const uint8_t key[RECOVERY_PUBLIC_BYTES], char ret[RECOVERY_PUBLIC_TEXT_BYTES])
{
	hex_encode(key, RECOVERY_PUBLIC_BYTES, ret);
	(void)snprintf(ret + KEY_DIGITS, RECOVERY_PUBLIC_TEXT_BYTES - KEY_DIGITS, "%08x",
		       (unsigned)crc32c(0, key, RECOVERY_PUBLIC_BYTES));
}

bool recovery_public_parse(const char *text, uint8_t ret[RECOVERY_PUBLIC_BYTES])
{
	char canonical[RECOVERY_PUBLIC_TEXT_BYTES];
	uint8_t key[RECOVERY_PUBLIC_BYTES];

	if (strlen(text) != RECOVERY_PUBLIC_TEXT_BYTES - 1)
		return false;
	for (size_t i = 0; i < sizeof key; i++)
		key[i] = (uint8_t)strtoul((char[]){text[2 * i], text[2 * i + 1], '\0'}, NULL, 16);
	recovery_public_format(key, canonical);
	if (strcmp(canonical, text) != 0)
		return false;
	memcpy(ret, key, sizeof key);
	return true;
}

static size_t count_uses(const struct encryption_policy_spec *p, const char *provider)
{
	size_t n = 0;

	for (const struct encryption_group *g = p->require; g < p->require + p->n_require; g++)
		for (size_t i = 0; i < g->n_any_of; i++)
			n += strcmp(g->any_of[i], provider) == 0;
	return n;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct msgpack_object *require = unpack_key(root, "require");
	const struct encryption_policy_spec *p = spec;
	uint8_t key[RECOVERY_PUBLIC_BYTES];

	if (strcmp(p->name, ENCRYPTION_POLICY_NAME) != 0)
		return mistake_set(m, unpack_key(root, "name"),
				   "a cluster has one encryption policy: name it " ENCRYPTION_POLICY_NAME);
	if (p->n_require == 0)
		return mistake_set(m, require, "require must have at least one group of key providers");
	for (const struct encryption_group *g = p->require; g < p->require + p->n_require; g++) {
		if (g->n_any_of == 0)
			return mistake_set(m, require, "any-of must name at least one key provider");
		for (size_t i = 0; i < g->n_any_of; i++)
			if (count_uses(p, g->any_of[i]) > 1)
				return mistake_set(m, require, "require names '%s' twice", g->any_of[i]);
	}
	if (p->recovery_public_key[0] && !recovery_public_parse(p->recovery_public_key, key))
		return mistake_set(m, unpack_key(root, "recovery-public-key"),
				   "invalid recovery-public-key: copy it from kedge encryption status, or omit it; "
				   "never put the recovery key itself into a document");
	return 0;
}

#define S struct encryption_group
static const struct field group_fields[] = {
	{"any-of", "key providers, of which one must respond", NAMES(any_of), .required = true,
	 .refers_to = "key-provider", .example = "[tang-site, vault-hq]"},
};
static const struct kind group_kind = {"group", "a group of key providers", "providers that can replace each other",
				       FIELDS(group_fields)};
#undef S

#define S struct encryption_policy_spec
static const struct field fields[] = {
	{"kind", ENCRYPTION_POLICY_KIND, .type = FIELD_KIND, .required = true},
	{"name", "always " ENCRYPTION_POLICY_NAME, NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = ENCRYPTION_POLICY_NAME},
	{"require", "groups of key providers; a node needs every group to unlock after a reboot",
	 LIST(require, group_kind), .required = true, .in_specs = true,
	 .example = "[{any-of: [tpm]}, {any-of: [tang-site, vault-hq]}]"},
	{"recovery-public-key",
	 "the public half of the recovery key, which only kedge encryption enable and recovery-key set",
	 TEXT(recovery_public_key), .in_specs = true, .stays = true,
	 .example = "00000000000000000000000000000000000000000000000000000000000000008a9136aa"},
	{"check-interval", "time between each node's checks that it could unlock", DURATION(check_interval),
	 .min = USEC_PER_SEC, .max = USEC_PER_SEC * 7 * 24 * 3600, .preset = "1h", .in_specs = true, .is_column = true},
	{"new-volumes",
	 "what a new volume or disk is, unless it sets encrypted; plain also ends the alert volumes-unencrypted; if "
	 "omitted, the policy keeps its setting, and without one they are encrypted",
	 ENUM(new_volumes, "encrypted", "plain"), .in_specs = true, .stays = true, .example = "encrypted"},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "recovery key in the safe at headquarters"},
};
const struct kind encryption_policy_kind = {ENCRYPTION_POLICY_KIND, "an encryption policy",
					    "the key providers that nodes need to open their encrypted files",
					    FIELDS(fields), .check = check};
