/* SPDX-License-Identifier: Apache-2.0
 * The fields of the price list. */
#include "features/planning/kinds/price_list.h"
#include "proto/resource/table.h"

#include <stdlib.h>
#include <string.h>

#define S struct price_list_spec
static const struct field fields[] = {
	{"kind", "price-list", .type = FIELD_KIND, .required = true},
	{"name", "always " PRICE_LIST_NAME, NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = PRICE_LIST_NAME},
	{"currency", "shown with costs", TEXT(currency), .in_specs = true, .is_column = true, .example = "EUR"},
	{"vcpu-hour", "the price of a vCPU of a running VM for an hour", TEXT(vcpu_hour), .in_specs = true,
	 .is_column = true, .example = "0.01"},
	{"memory-gib-hour", "the price of 1 GiB of a running VM's memory for an hour", TEXT(memory_gib_hour),
	 .in_specs = true, .is_column = true, .example = "0.004"},
	{"disk-gib-month", "the price of 1 GiB of one replica for 730 hours", TEXT(disk_gib_month), .in_specs = true,
	 .is_column = true, .example = "0.05"},
	{"availability-target", "in percent; 99.9 if omitted", TEXT(availability_target), .in_specs = true,
	 .is_column = true, .example = "99.95"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .example = "internal rates"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};

double decimal_value(const char *text)
{
	char *end;
	double value = strtod(text, &end);

	return *end || text[strspn(text, "0123456789.")] ? -1 : value;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	static const char *const decimals[] = {"vcpu-hour", "memory-gib-hour", "disk-gib-month", "availability-target"};
	const S *list = spec;

	if (strcmp(list->name, PRICE_LIST_NAME) != 0)
		return mistake_set(m, unpack_key(root, "name"),
				   "a cluster has one price list: name it " PRICE_LIST_NAME);
	for (size_t i = 0; i < ARRAY_LEN(decimals); i++) {
		const struct field *f = kind_field(&price_list_kind, decimals[i]);

		if (decimal_value((const char *)spec + f->offset) < 0)
			return mistake_set(m, unpack_key(root, f->name), "%s must be a number such as %s", f->name,
					   f->example);
	}
	if (decimal_value(list->availability_target) > 100)
		return mistake_set(m, unpack_key(root, "availability-target"), "availability-target is at most 100");
	return 0;
}

const struct kind price_list_kind = {"price-list", "a price list",
				     "the prices and the availability target of usage reports", FIELDS(fields),
				     .check = check};
