/* SPDX-License-Identifier: Apache-2.0
 * Lasting conditions of the machine that a member reports: its clock and the memory of other programs. [loop] */
#ifndef KEDGE_AGENT_MACHINE_CHECK_H
#define KEDGE_AGENT_MACHINE_CHECK_H

#include "base/base.h"

#include <stdlib.h>

#define MEMORY_SAMPLES 10

struct guard_page;
struct peer_node_info;

/* All zero at first. */
struct machine_check {
	usec_t unsynchronized_since;      /* 0: the clock is synchronized */
	uint64_t foreign[MEMORY_SAMPLES]; /* a ring, in bytes */
	size_t n_samples;
	usec_t next_sample;
};

/* Set @ret->clock_sync. */
void machine_check_clock(struct machine_check *c, usec_t now, struct peer_node_info *ret);

/* Set @ret->foreign_bytes. @page lists this node's guests. */
void machine_check_memory(struct machine_check *c, struct guard_page *page, usec_t now, struct peer_node_info *ret);

/* [any] How long a condition must last to count. It is @usual, unless a test shortens it. */
static inline usec_t machine_check_duration(usec_t usual)
{
	const char *seconds = getenv("KEDGE_LASTING_SEC");

	return seconds ? strtoull(seconds, NULL, 10) * USEC_PER_SEC : usual;
}

#endif
