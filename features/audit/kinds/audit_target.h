/* SPDX-License-Identifier: Apache-2.0
 * The spec of an audit target. */
#ifndef KEDGE_RESOURCE_KINDS_AUDIT_TARGET_H
#define KEDGE_RESOURCE_KINDS_AUDIT_TARGET_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define AUDIT_TARGETS_MAX 4

struct audit_target_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char url[320];
	char framing[16];
	char ca[FIELD_LINES_BYTES_MAX + 1];
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

extern const struct kind audit_target_kind;

#endif
