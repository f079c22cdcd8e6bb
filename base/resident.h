/* SPDX-License-Identifier: Apache-2.0
 * Keeps a daemon's code in memory. The protection of its control group also covers the files that it reads, so their
 * cache could still displace the code, which would then be read back from a busy disk. */
#ifndef KEDGE_BASE_RESIDENT_H
#define KEDGE_BASE_RESIDENT_H

#include <sys/mman.h>
#include <sys/resource.h>

/* Call it early: it locks only what is mapped by then, and only the pages that are used. It does nothing under a finite
 * RLIMIT_MEMLOCK, which a growing stack could exceed. */
static inline void resident_lock_code(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_MEMLOCK, &limit) == 0 && limit.rlim_cur == RLIM_INFINITY)
		(void)mlockall(MCL_CURRENT | MCL_ONFAULT);
}

#endif
