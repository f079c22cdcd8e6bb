/* SPDX-License-Identifier: Apache-2.0
 * Judges a memory copy by its progress, so that no guest is too large for it. [any] */
#ifndef KEDGE_MIGRATION_PACE_H
#define KEDGE_MIGRATION_PACE_H

#include "hypervisor/hypervisor.h"

#define PACE_STALL_S    60
#define PACE_COPIES_MAX 5

struct pace {
	usec_t began, advanced;
	uint64_t resident; /* bytes of QEMU at the beginning; 0: unknown */
	struct hypervisor_progress last;
};

void pace_note(struct pace *p, const struct hypervisor_progress *progress, usec_t now);
bool pace_is_stalled(const struct pace *p, usec_t now);
/* Does the guest keep changing its memory faster than it is sent? */
bool pace_diverges(const struct pace *p, usec_t now);
/* At the rate so far, will the copy end after @deadline? False while the rate is unknown. */
bool pace_misses(const struct pace *p, usec_t deadline);

#endif
