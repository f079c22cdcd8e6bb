/* SPDX-License-Identifier: Apache-2.0
 * The spec of a backup target. */
#ifndef KEDGE_RESOURCE_KINDS_BACKUP_TARGET_H
#define KEDGE_RESOURCE_KINDS_BACKUP_TARGET_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define BACKUP_TARGET_BUILTIN "builtin" /* names the snapshot storage inside the cluster; it is not an object */
#define BACKUP_TARGETS_MAX    16
#define BACKUP_KEY_BYTES_MAX  256

struct backup_target_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char type[16];
	char path[PATH_BYTES_MAX];
	char url[PATH_BYTES_MAX];
	char prefix[NAME_BYTES_MAX];
	char region[NAME_BYTES_MAX];
	char account[256];
	char secret[NAME_BYTES_MAX];
	char as_of[40];
	bool rotated;
	char key[BACKUP_KEY_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX], notes[LONG_TEXT_BYTES];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

extern const struct kind backup_target_kind;

#endif
