/* SPDX-License-Identifier: Apache-2.0
 * The fields of a chore. */
#include "tests/example/kinds/chore.h"

#include "proto/resource/table.h"

#define S struct chore_spec
static const struct field fields[] = {
	{"kind", "chore", .type = FIELD_KIND, .required = true},
	{"name", "unique among the chores", NAME(name), .required = true, .counts = COUNTS_NEVER, .example = "dust"},
	{"done", "whether it is finished", BOOL(done), .shows_default = true, .preset = "false", .in_specs = true,
	 .example = "true"},
};
const struct kind chore_kind = {"chore", "a chore", "a task for the staff of the site", FIELDS(fields)};

const struct kind_row example_kinds[] = {{&chore_kind, NULL}, {0}};
