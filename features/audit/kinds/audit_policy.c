/* SPDX-License-Identifier: Apache-2.0
 * The fields of the audit policy. */
#include "features/audit/kinds/audit_policy.h"
#include "proto/resource/table.h"

#include <string.h>

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	if (strcmp(((const struct audit_policy_spec *)spec)->name, AUDIT_POLICY_NAME) == 0)
		return 0;
	return mistake_set(m, unpack_key(root, "name"), "a cluster has one audit policy: name it " AUDIT_POLICY_NAME);
}

#define S struct audit_policy_spec
static const struct field fields[] = {
	{"kind", AUDIT_POLICY_KIND, .type = FIELD_KIND, .required = true},
	{"name", "always " AUDIT_POLICY_NAME, NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = AUDIT_POLICY_NAME},
	{"retention", "how long each node must keep its entries; an alert warns before it keeps less",
	 DURATION(retention), .min = USEC_PER_SEC, .max = USEC_PER_SEC * 86400 * 3650, .preset = "365d",
	 .in_specs = true, .is_column = true},
	{"size", "the space for the actions of one node; its refusals get a further quarter of that", SIZE(size),
	 .min = 32 << 20, .max = 192 << 20, .preset = "32MiB", .in_specs = true, .is_column = true},
	{"description", "free-form text", TEXT(description), .in_specs = true, .example = "PCI DSS 10.5.1"},
};
const struct kind audit_policy_kind = {AUDIT_POLICY_KIND, "an audit policy",
				       "the size of the audit trail, and how long it must reach back", FIELDS(fields),
				       .check = check};
