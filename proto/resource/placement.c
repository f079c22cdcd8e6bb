/* SPDX-License-Identifier: Apache-2.0
 * The fields of a VM's placement rules. */
#include "proto/resource/table.h"

#define S struct vm_group
static const struct field group_fields[] = {
	{"group", "any name; the VMs of a project that use the same one form a group", NAME(group), .required = true,
	 .example = "web"},
	{"mode", "hard keeps the VM waiting if the rule cannot be met; soft is a preference",
	 ENUM(mode, "hard", "soft"), .preset = "hard"},
	{"scope", "whether the rule applies to nodes or to zones", ENUM(scope, "node", "zone"), .preset = "node"},
};
static const struct kind group_kind = {"group", "a placement group", "a group of VMs", FIELDS(group_fields)};
#undef S

#define S struct vm_placement
static const struct field fields[] = {
	{"nodes", "run only on these nodes", NAMES(nodes), .refers_to = "node", .example = "[n1, n2]"},
	{"zones", "run only in these zones", NAMES(zones), .example = "[rack-a]"},
	{"node-labels", "run only on nodes whose node-profile has all these labels", MAP(node_labels),
	 .example = "{disk: nvme}"},
	{"prefer-labels", "prefer nodes whose node-profile has all these labels", MAP(prefer_labels),
	 .example = "{power: ups}"},
	{"affinity", "run together with the other VMs of a group", GROUP(affinity, group_kind)},
	{"anti-affinity", "run apart from the other VMs of a group", GROUP(anti_affinity, group_kind)},
	{"spread-replicas", "store the replicas of its disks in different zones if possible", BOOL(spread_replicas),
	 .preset = "false"},
	{"preemptible", "shut this VM down when a VM of its project with a higher ha.priority needs the capacity",
	 BOOL(preemptible), .preset = "false"},
	{"skip-balancing", "never move this VM to balance the load", BOOL(skip_balancing), .preset = "false"},
	{"after", "start after these VMs of the same project; a failover does not wait", NAMES(after),
	 .example = "[db]"},
	{"after-healthy", "like after, but these VMs must also pass their health checks", NAMES(after_healthy),
	 .example = "[db]"},
	{"after-completed", "like after, but these VMs must have stopped, and not because their programs failed",
	 NAMES(after_completed), .example = "[migration]"},
	{"after-delay", "how long those VMs must have been running", DURATION(after_delay), .min = USEC_PER_SEC,
	 .max = 3600 * USEC_PER_SEC, .preset = "10s"},
	{"after-timeout", "start without them after this time", DURATION(after_timeout), .min = USEC_PER_SEC,
	 .max = 86400 * USEC_PER_SEC, .preset = "5m"},
};
const struct kind placement_kind = {"placement", "placement", "placement rules", FIELDS(fields)};
#undef S

struct placed {
	uint64_t said;
	struct vm_placement placement;
};

#define S struct placed
void placement_read(const struct msgpack_object *stored, struct vm_placement *ret)
{
	static const struct field only[] = {{"placement", "", GROUP(placement, placement_kind), .in_specs = true}};
	static const struct kind kind = {"vm", "a VM", "", FIELDS(only)};
	struct placed vm;
	struct mistake m;

	CHECK(kind_read_specs(&kind, stored, true, &vm, &m) == 0);
	*ret = vm.placement;
}
#undef S

#define S struct vm_ha
usec_t placement_read_takeover_wait(const struct msgpack_object *stored)
{
	static const struct field only[] = {
		{"takeover-wait", "", DURATION(takeover_wait), .max = TAKEOVER_WAIT_MAX, .in_specs = true}};
	static const struct kind kind = {"ha", "ha", "", FIELDS(only)};
	struct mistake m;
	struct vm_ha ha;

	CHECK(kind_read_specs(&kind, stored, true, &ha, &m) == 0);
	return ha.takeover_wait;
}
