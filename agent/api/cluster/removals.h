/* SPDX-License-Identifier: Apache-2.0
 * Completes the confirmed removals of running nodes. */
#ifndef KEDGE_API_REMOVALS_H
#define KEDGE_API_REMOVALS_H

#include "agent/api/api.h"

/* Zero-initialize it, and keep it until the loop has ended. */
struct removals {
	usec_t next_look;
	bool is_calling;
	uint64_t seen_changes, confirmed; /* store_changes(), and store_removals() then */
};

/* [service] Once per turn. */
void removals_step(struct api *api, struct removals *r);

#endif
