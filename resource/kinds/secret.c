/* SPDX-License-Identifier: Apache-2.0
 * The fields of a secret. */
#include "resource/kinds/secret.h"

#include "resource/table.h"

#define S struct secret_spec
static const struct field fields[] = {
	{"kind", "secret", .type = FIELD_KIND, .required = true},
	{"name", "unique among the secrets of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "backup-password"},
	PROJECT_FIELD,
	{"value", "write-only; (kept) leaves the stored value unchanged", LINES(value), .required = true,
	 .is_secret = true, .example = "correct horse battery staple"},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "rotated every year"},
	{"labels", "for filtering lists: kedge secret ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind secret_kind = {"secret", "a secret", "a write-only password, token or key", FIELDS(fields)};
