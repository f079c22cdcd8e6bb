/* SPDX-License-Identifier: Apache-2.0
 * The spec of the encryption policy. */
#ifndef KEDGE_RESOURCE_KINDS_ENCRYPTION_POLICY_H
#define KEDGE_RESOURCE_KINDS_ENCRYPTION_POLICY_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define ENCRYPTION_POLICY_KIND "encryption-policy"
#define ENCRYPTION_POLICY_NAME "default"
#define ENCRYPTION_GROUPS_MAX  4
#define ENCRYPTION_CHOICES_MAX 4 /* providers in one group */

#define RECOVERY_PUBLIC_BYTES      32
#define RECOVERY_PUBLIC_TEXT_BYTES 73 /* the key and its CRC-32C in hexadecimal, and a zero */
#define RECOVERY_ID_DIGITS         8  /* the first ones identify a key to people */

struct encryption_group {
	uint64_t said;
	uint32_t n_any_of;
	char any_of[ENCRYPTION_CHOICES_MAX][NAME_BYTES_MAX];
};

struct encryption_policy_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	uint32_t n_require;
	struct encryption_group require[ENCRYPTION_GROUPS_MAX];
	char recovery_public_key[RECOVERY_PUBLIC_TEXT_BYTES];
	usec_t check_interval;
	char new_volumes[NAME_BYTES_MAX]; /* "": nobody has decided */
	char description[DESCRIPTION_BYTES_MAX];
};

extern const struct kind encryption_policy_kind;

/* [any] Convert a public recovery key to and from its text. */
void recovery_public_format(const uint8_t key[RECOVERY_PUBLIC_BYTES], char ret[RECOVERY_PUBLIC_TEXT_BYTES]);
bool recovery_public_parse(const char *text, uint8_t ret[RECOVERY_PUBLIC_BYTES]);

extern const struct kind encryption_policy_kind;

#endif
