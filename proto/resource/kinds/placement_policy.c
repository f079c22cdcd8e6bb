/* SPDX-License-Identifier: Apache-2.0
 * The fields of the placement policy. */
#include "proto/resource/kinds/placement_policy.h"
#include "base/calendar_zone.h"
#include "proto/resource/table.h"

#include <string.h>

#define S struct placement_policy_spec
static const struct field fields[] = {
	{"kind", "placement-policy", .type = FIELD_KIND, .required = true},
	{"name", "always " PLACEMENT_POLICY_NAME, NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = PLACEMENT_POLICY_NAME},
	{"admission", "the response to a change that leaves too little capacity for the failure of one node",
	 ENUM(admission, "warn", "enforce", "ignore"), .preset = "warn", .in_specs = true, .is_column = true},
	{"spread-replicas", "apply placement.spread-replicas to all VMs; existing replicas are moved",
	 BOOL(spread_replicas), .shows_default = true, .preset = "false", .in_specs = true, .is_column = true},
	{"flap-limit", "consecutive failures after which a node only receives VMs that fit nowhere else; 0 is no limit",
	 U32(flap_limit), .max = 100, .preset = "3", .in_specs = true, .is_column = true},
	{"flap-period", "the time without a new failure after which a node's failures and outages are forgotten",
	 DURATION(flap_period), .min = 10 * USEC_PER_SEC, .max = 86400 * USEC_PER_SEC, .preset = "30m",
	 .in_specs = true},
	{"balancing", "whether live migrations that balance the load are made, or only shown by kedge balance",
	 ENUM(balancing, "recommend", "automatic", "off"), .preset = "recommend", .in_specs = true, .is_column = true},
	{"balance-strategy", "pack also empties the nodes that could be switched off",
	 ENUM(balance_strategy, "spread", "pack"), .preset = "spread", .in_specs = true},
	{"balance-threshold", "the load in percent above which a node gives up VMs", U32(balance_threshold), .min = 1,
	 .max = 100, .preset = "70", .in_specs = true},
	{"balance-tolerance", "the difference in load between two nodes that is left alone, in percentage points",
	 U32(balance_tolerance), .min = 2, .max = 100, .preset = "20", .in_specs = true},
	{"balance-period", "the time over which CPU use and temperature are averaged", DURATION(balance_period),
	 .min = 10 * USEC_PER_SEC, .max = 86400 * USEC_PER_SEC, .preset = "5m", .in_specs = true},
	{"balance-cooldown", "the time after a migration of a VM, or an attempt, in which balancing leaves it alone",
	 DURATION(balance_cooldown), .min = 10 * USEC_PER_SEC, .max = 7 * USEC_PER_SEC * 86400, .preset = "30m",
	 .in_specs = true},
	{"max-temperature", "the CPU temperature in degrees Celsius at which a node is overheating",
	 U32(max_temperature), .min = 40, .max = 150, .preset = "90", .in_specs = true},
	{"description", "free-form text", TEXT(description), .in_specs = true, .example = "required by the SLA"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
	{"voters", "3, or 5 so that two nodes may fail at once; 5 takes effect with five or more nodes", U32(voters),
	 .min = 3, .max = 5, .preset = "3", .in_specs = true},
	{"sleep-after", "with automatic packing, power off a node that has been spare for so long; if omitted, never",
	 DURATION(sleep_after), .min = USEC_PER_SEC, .max = 7 * USEC_PER_SEC * 86400, .in_specs = true,
	 .example = "30m"},
	{"takeover-wait",
	 "how long guests stay frozen on a silent node before they fail over; if omitted, the minimum of 2.4 s",
	 DURATION(takeover_wait), .min = USEC_PER_SEC, .max = TAKEOVER_WAIT_MAX, .in_specs = true, .example = "10s"},
	{"return-after-drain", "move VMs back after a drain or a host update, even if balancing only recommends",
	 BOOL(return_after_drain), .preset = "false", .in_specs = true},
	{"time-zone",
	 "of the VMs with clock: local, from their next start; if omitted, that of the first such VM's node",
	 TEXT(time_zone), .in_specs = true, .level = FEATURE_GUEST_CLOCKS, .example = "Europe/Berlin"},
	{"vote-handover",
	 "with two nodes and a witness, whether one node becomes the only voter while another member is away; "
	 "node-down excludes an absent witness",
	 ENUM(vote_handover, "always", "node-down", "never"), .preset = "always", .in_specs = true,
	 .level = FEATURE_LIVING_VOTES},
	{"vote-handover-after", "how long that member must be away", DURATION(vote_handover_after),
	 .min = 5 * USEC_PER_SEC, .max = 86400 * USEC_PER_SEC, .preset = "5m", .in_specs = true,
	 .level = FEATURE_LIVING_VOTES},
	{"late-replicas",
	 "what becomes of the replicas of a node that returns late from a power loss of all nodes; keep guards against "
	 "an undetected rollback of another node to a snapshot",
	 ENUM(late_replicas, "resync", "keep"), .preset = "resync", .in_specs = true, .level = FEATURE_LIVING_VOTES},
};

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const S *policy = spec;

	if (strcmp(policy->name, PLACEMENT_POLICY_NAME) != 0)
		return mistake_set(m, unpack_key(root, "name"),
				   "a cluster has one placement policy: name it " PLACEMENT_POLICY_NAME);
	if (policy->time_zone[0] && !calendar_zone_find(policy->time_zone))
		return mistake_in(m, root, "time-zone", "unknown time zone: use a name such as Europe/Berlin");
	if (policy->voters == 4)
		return mistake_set(m, unpack_key(root, "voters"), "voters must be 3 or 5");
	return 0;
}

const struct kind placement_policy_kind = {"placement-policy", "a placement policy",
					   "the cluster-wide placement settings", FIELDS(fields), .check = check};
