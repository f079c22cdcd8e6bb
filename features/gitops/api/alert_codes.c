/* SPDX-License-Identifier: Apache-2.0
 * The alerts of sources. After a change, run `unit_reference --write`. */
#include "features/gitops/api/feature.h"

/* clang-format off */
const struct alert_type gitops_alerts[] = {
	[ALERT_SOURCE_FAILING] = {
		.code = "source-failing", .severity = ALERT_WARNING,
		.cause = "The repository of a source is unreachable, or its newest commit is unsigned, rewrites the "
			 "branch, is invalid or was refused. The last good commit stays in effect.",
		.remedy = "see the error in `kedge source show NAME`, and check the remedy with `kedge source sync`",
	},
	[ALERT_SOURCE_DRIFT] = {
		.code = "source-drift", .severity = ALERT_WARNING,
		.cause = "Objects of a source were changed or deleted outside its repository, or await pruning.",
		.remedy = "see `kedge source show NAME`; commit the change, or undo it with `kedge source sync --force`",
	},
	{0},
};
/* clang-format on */
