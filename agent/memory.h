/* SPDX-License-Identifier: Apache-2.0
 * Decides when kedged's freed memory returns to the kernel. */
#ifndef KEDGE_AGENT_MEMORY_H
#define KEDGE_AGENT_MEMORY_H

#include "base/base.h"

/* Free address space inside the arena of one loop. */
struct memory_gap {
	void *end; /* owned; the block that separates the gap from the end of the arena */
	usec_t next_renewal;
};

/* Before the first thread starts. */
void memory_limit_arenas(void);

/* [loop] In each iteration: keep @gap in the calling thread's arena. free() trims only the end of an arena, so the
 * large blocks that a loop allocates and frees repeatedly reuse their pages until the periodic trim. */
void memory_keep_gap(struct memory_gap *gap, usec_t now);

#endif
