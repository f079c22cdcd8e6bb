/* SPDX-License-Identifier: Apache-2.0
 * One round in which a node checks its slots and brings them up to date. The rules are in docs/internals/unlock.md. */
#ifndef KEDGE_ENCRYPTION_WRAP_H
#define KEDGE_ENCRYPTION_WRAP_H

#include "features/encryption/plan.h"

struct wrap_round {
	const struct encryption_plan *plan;
	const char *dir;
	struct keys_options options;
	/* The previous report. A credential that it shows as rejected is not used to wrap. The
	 * round replaces everything except the number and the state. `retained` describes @content before the round,
	 * so the caller clears it once it has saved slots that follow the policy. */
	struct encryption_report report;
	struct unlock_content content; /* updated in place */
	bool has_changed;              /* @content */
};

/* [worker] Contacts all providers at the same time, and waits for them. */
void wrap_round_run(struct wrap_round *round);

#endif
