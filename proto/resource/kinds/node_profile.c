/* SPDX-License-Identifier: Apache-2.0
 * The fields of a node profile. */
#include "proto/resource/kinds/node_profile.h"
#include "proto/resource/table.h"

#define S struct node_profile_spec
static const struct field fields[] = {
	{"kind", "node-profile", .type = FIELD_KIND, .required = true},
	{"name", "the node that it applies to, which may join later", NAME(name), .required = true,
	 .counts = COUNTS_NEVER, .level = FEATURE_PLACEMENT, .example = "n1"},
	{"zone", "the failure domain; if omitted, the one that the node joined with", NAME(zone), .in_specs = true,
	 .is_column = true, .example = "rack-a"},
	{"labels", "for placement.node-labels and placement.prefer-labels of VMs; visible to all users", MAP(labels),
	 .in_specs = true, .is_column = true, .example = "{disk: nvme}"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "back office"},
};
const struct kind node_profile_kind = {"node-profile", "a node profile", "the zone and the labels of a node",
				       FIELDS(fields)};
