/* SPDX-License-Identifier: Apache-2.0
 * The columns of the CLI's tables. Generated from the tables of results (docs/internals/results.md); do not edit. */
#include "cli/output/result_table.h"

const struct result_column result_columns[] = {
	{"FleetOutcome", "ROLLOUT", "name", COLUMN_PLAIN},
	{"FleetOutcome", "STATE", "state", COLUMN_PLAIN},
	{"FleetOutcome", "REASON", "reason", COLUMN_OWN},
	{"FleetRevocationSite", "SITE", "name", COLUMN_OWN},
	{"FleetRevocationSite", "STATE", "state", COLUMN_PLAIN},
	{"FleetRevocationSite", "SESSIONS", "sessions", COLUMN_PLAIN},
	{"FleetRevocationSite", "LOGINS", "logins", COLUMN_PLAIN},
	{"FleetRevocationSite", "TOKENS", "tokens", COLUMN_PLAIN},
	{"FleetRevocationSite", "NOTE", "reason", COLUMN_OWN},
	{"FleetRolloutOverview", "ROLLOUT", "name", COLUMN_PLAIN},
	{"FleetRolloutOverview", "STATE", "state", COLUMN_PLAIN},
	{"FleetRolloutOverview", "RING", "ring", COLUMN_PLAIN},
	{"FleetRolloutOverview", "PASSED", "passed", COLUMN_OWN},
	{"FleetRolloutOverview", "REASON", "reason", COLUMN_PLAIN},
	{"Job", "JOB", "id", COLUMN_PLAIN},
	{"Job", "KIND", "kind", COLUMN_PLAIN},
	{"Job", "OBJECT", "object", COLUMN_PLAIN},
	{"Job", "STATE", "state", COLUMN_PLAIN},
	{"Job", "NODE", "node", COLUMN_PLAIN},
	{"Job", "ATTEMPT", "attempt", COLUMN_PLAIN},
	{"Job", "DETAIL", "error", COLUMN_OWN},
	{0},
};
