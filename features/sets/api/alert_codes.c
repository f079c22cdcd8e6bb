/* SPDX-License-Identifier: Apache-2.0
 * The alerts of VM sets. After a change, run `unit_reference --write`. */
#include "features/sets/api/feature.h"

/* clang-format off */
const struct alert_type sets_alerts[] = {
	[ALERT_VM_SET_REFUSED] = {
		.code = "vm-set-refused", .severity = ALERT_WARNING,
		.cause = "A VM set cannot create or remove a member, for example because of a quota. It keeps trying.",
		.remedy = "see the error in `kedge vm-set show NAME`",
		.object_kind = "vm-set",
	},
	[ALERT_VM_SET_HALTED] = {
		.code = "vm-set-halted", .severity = ALERT_WARNING,
		.cause = "A member with the new template failed. The others keep running, but the set creates no more.",
		.remedy = "correct the template, or retry by deleting the failed member in `kedge vm-set show NAME`",
		.object_kind = "vm-set",
	},
	[ALERT_VM_SET_DEGRADED] = {
		.code = "vm-set-degraded", .severity = ALERT_WARNING,
		.cause = "Members of a VM set are stopped, failing over or unhealthy.",
		.remedy = "see the members in `kedge vm-set show NAME`",
		.object_kind = "vm-set",
	},
	[ALERT_VM_SET_LIMITED] = {
		.code = "vm-set-limited", .severity = ALERT_WARNING,
		.cause = "A VM set needs more members than fit without the [failover reserve](../guides/vm-sets.md#the-failover-reserve).",
		.remedy = "free some capacity or add a node (`kedge capacity`), make the members preemptible, or lower `scale.max`",
		.object_kind = "vm-set",
	},
	{0},
};
/* clang-format on */
