/* SPDX-License-Identifier: Apache-2.0
 * The fields of a node profile. */
#include "proto/resource/kinds/node_profile.h"
#include "proto/resource/table.h"

#include <string.h>

#define S struct node_link_spec
static const struct field link_fields[] = {
	{"interface", "a NIC, VLAN or bond of the node; it needs no address", TEXT(interface), .required = true,
	 .example = "enp2s0"},
};
static const struct kind link_kind = {"link", "a link", "a further path to other nodes", FIELDS(link_fields)};
#undef S

#define S struct node_profile_spec
static const struct field fields[] = {
	{"kind", "node-profile", .type = FIELD_KIND, .required = true},
	{"name", "the node that it applies to, which may join later", NAME(name), .required = true,
	 .counts = COUNTS_NEVER, .example = "n1"},
	{"zone", "the failure domain; if omitted, the one that the node joined with", NAME(zone), .in_specs = true,
	 .is_column = true, .example = "rack-a"},
	{"labels", "for placement.node-labels and placement.prefer-labels of VMs; visible to all users", MAP(labels),
	 .in_specs = true, .is_column = true, .example = "{disk: nvme}"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "back office"},
	{"notes", "free-form text of several lines, visible to viewers", LINES(notes), .in_specs = true,
	 .level = FEATURE_SITE_ROUTINE, .example = "The warranty ends in May."},
	{"links",
	 "interfaces with direct cables or a second network, in order of preference; they carry the traffic between "
	 "nodes, and the LAN takes over if they fail",
	 LIST(links, link_kind), .by_name = true, .in_specs = true, .example = "[enp2s0, enp3s0]"},
};

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const S *profile = spec;

	for (uint32_t i = 0; i < profile->n_links; i++) {
		const char *name = profile->links[i].interface;

		if (!name[0] || strpbrk(name, "/: "))
			return mistake_set(m, unpack_key(root, "links"), "links: '%s' is not the name of an interface",
					   name);
		for (uint32_t k = 0; k < i; k++)
			if (strcmp(name, profile->links[k].interface) == 0)
				return mistake_set(m, unpack_key(root, "links"), "links: '%s' is listed twice", name);
	}
	return 0;
}

const struct kind node_profile_kind = {"node-profile", "a node profile", "the zone, the labels and the links of a node",
				       FIELDS(fields), .check = check};
