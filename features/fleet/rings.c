/* SPDX-License-Identifier: Apache-2.0
 * Decides how far a rollout may go. */
#include "features/fleet/rules.h"

struct fleet_decision fleet_decide(const struct fleet_ring rings[FLEET_RINGS_MAX + 1], uint32_t reached)
{
	bool has_passed = false;

	for (uint32_t i = 1; i <= FLEET_RINGS_MAX; i++) {
		if (rings[i].failed > 0)
			return (struct fleet_decision){FLEET_STOPPED, reached, "a site has failed", false};
		has_passed |= rings[i].passed > 0;
	}
	for (uint32_t i = reached ? reached : 1; i <= FLEET_RINGS_MAX; i++) {
		if (rings[i].needs_approval && rings[i].busy + rings[i].offline > 0)
			return (struct fleet_decision){FLEET_RUNNING, i, "the ring awaits approval", true};
		if (rings[i].busy > 0)
			return (struct fleet_decision){FLEET_RUNNING, i, "waiting for the sites of the ring to pass",
						       false};
		if (rings[i].offline > rings[i].passed)
			return (struct fleet_decision){FLEET_RUNNING, i, "more than half of the ring is offline",
						       false};
		if (rings[i].incomplete > 0 && !has_passed)
			return (struct fleet_decision){FLEET_STOPPED, i, "no site of the ring has all values", false};
	}
	if (!has_passed && reached <= FLEET_RINGS_MAX)
		return (struct fleet_decision){FLEET_RUNNING, reached, "waiting for a selected site to connect", false};
	return (struct fleet_decision){FLEET_COMPLETE, FLEET_RINGS_MAX + 1, "", false};
}
