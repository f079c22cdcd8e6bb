/* SPDX-License-Identifier: Apache-2.0
 * The columns of the CLI's tables. Generated from the tables of results (docs/internals/results.md); do not edit. */
#include "cli/output/result_table.h"

const struct result_column result_columns[] = {
	{"Job", "JOB", "id", COLUMN_PLAIN},
	{"Job", "KIND", "kind", COLUMN_PLAIN},
	{"Job", "OBJECT", "object", COLUMN_PLAIN},
	{"Job", "STATE", "state", COLUMN_PLAIN},
	{"Job", "NODE", "node", COLUMN_PLAIN},
	{"Job", "ATTEMPT", "attempt", COLUMN_PLAIN},
	{"Job", "DETAIL", "error", COLUMN_OWN},
	{0},
};
