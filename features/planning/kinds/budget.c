/* SPDX-License-Identifier: Apache-2.0
 * The fields of a budget. */
#include "features/planning/kinds/price_list.h"
#include "proto/resource/table.h"

#define S struct budget_spec
static const struct field fields[] = {
	{"kind", "budget", .type = FIELD_KIND, .required = true},
	{"name", "unique among budgets", NAME(name), .required = true, .counts = COUNTS_NEVER, .example = "shop"},
	{"amount", "per calendar month in UTC, in the currency of the price list", TEXT(amount), .required = true,
	 .in_specs = true, .is_column = true, .example = "250"},
	{"warn-at", "the percentage of the amount at which the first alert is raised", U32(warn_at), .min = 1,
	 .max = 100, .preset = "80", .in_specs = true, .is_column = true},
	{"projects", "count only these projects", NAMES(projects), .refers_to = "project", .in_specs = true,
	 .is_column = true, .example = "[shop]"},
	{"selector", "count only the VMs and volumes with this label", MAP(selector), .in_specs = true,
	 .is_column = true, .example = "{team: web}"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .example = "cost centre 4711"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const S *budget = spec;

	if (decimal_value(budget->amount) <= 0)
		return mistake_set(m, unpack_key(root, "amount"),
				   "amount must be a positive number such as 250 or 99.50");
	return 0;
}

const struct kind budget_kind = {"budget", "a budget", "a monthly cost limit that raises alerts", FIELDS(fields),
				 .check = check};
