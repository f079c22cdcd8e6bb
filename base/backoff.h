/* SPDX-License-Identifier: Apache-2.0
 * Exponential back-off, in any unit of time. */
#ifndef KEDGE_BASE_BACKOFF_H
#define KEDGE_BASE_BACKOFF_H

#include "base/types.h"

/* [any] @first, doubled @doublings times, but at most @max. */
static inline uint64_t backoff_delay(uint64_t first, uint64_t max, uint64_t doublings)
{
	return doublings < 64 && first <= max >> doublings ? first << doublings : max;
}

/* [any] The delay after @previous, which is 0 at the first failure. */
static inline uint64_t backoff_next(uint64_t first, uint64_t max, uint64_t previous)
{
	return previous ? backoff_delay(previous, max, 1) : first;
}

#endif
