/* SPDX-License-Identifier: Apache-2.0
 * The spec of the audit policy. */
#ifndef KEDGE_RESOURCE_KINDS_AUDIT_POLICY_H
#define KEDGE_RESOURCE_KINDS_AUDIT_POLICY_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define AUDIT_POLICY_KIND "audit-policy"
#define AUDIT_POLICY_NAME "default"

struct audit_policy_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	usec_t retention;
	uint64_t size;
	char description[DESCRIPTION_BYTES_MAX];
};

extern const struct kind audit_policy_kind;

#endif
