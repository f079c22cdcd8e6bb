/* SPDX-License-Identifier: Apache-2.0
 * The fields of the management address. */
#include "features/load_balancers/kinds/management.h"
#include "features/load_balancers/kinds/load_balancer.h"
#include "proto/resource/table.h"

#include <string.h>

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct management_spec *s = spec;

	if (strcmp(s->name, MANAGEMENT_NAME) != 0)
		return mistake_set(m, unpack_key(root, "name"),
				   "a cluster has one management address: name it " MANAGEMENT_NAME);
	return balancer_check_address(s->address, root, m);
}

#define S struct management_spec
static const struct field fields[] = {
	{"kind", MANAGEMENT_KIND, .type = FIELD_KIND, .required = true},
	{"name", "always " MANAGEMENT_NAME, NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = MANAGEMENT_NAME},
	{"address", "an unused IPv4 address in the nodes' subnet, outside the DHCP range", TEXT(address),
	 .required = true, .counts = COUNTS_NEVER, .in_specs = true, .is_column = true, .example = "192.168.1.10"},
	{"port", "the TCP port at that address", U32(port), .min = 1, .max = UINT16_MAX, .preset = "7443",
	 .in_specs = true, .is_column = true},
	{"dns-name", "a name that resolves to the address, for its certificate", NAME(dns_name), .in_specs = true,
	 .example = "kedge.example.com"},
};
const struct kind management_kind = {MANAGEMENT_KIND, "a management address",
				     "a highly available address for the web UI, the API and the CLI", FIELDS(fields),
				     .check = check};
