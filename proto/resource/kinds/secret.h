/* SPDX-License-Identifier: Apache-2.0
 * The spec of a secret. */
#ifndef KEDGE_RESOURCE_KINDS_SECRET_H
#define KEDGE_RESOURCE_KINDS_SECRET_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define SECRETS_MAX 1024

struct secret_vault {
	uint64_t said;
	char provider[NAME_BYTES_MAX]; /* empty: the value does not come from Vault */
	char mount[2 * NAME_BYTES_MAX], path[4 * NAME_BYTES_MAX], key[2 * NAME_BYTES_MAX];
	usec_t refresh;
};

struct secret_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	char value[FIELD_LINES_BYTES_MAX + 1];
	struct secret_vault vault;
	char expires[32];
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

/* [any] Is @text a relative path that is safe in a URL? */
bool secret_is_path(const char *text);

#endif
