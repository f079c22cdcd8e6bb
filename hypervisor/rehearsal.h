/* SPDX-License-Identifier: Apache-2.0
 * The trial start of a scratch VM. */
#ifndef KEDGE_HYPERVISOR_REHEARSAL_H
#define KEDGE_HYPERVISOR_REHEARSAL_H

#include "hypervisor/internal.h"

/* [worker] Create @vm paused, check its firmware, and remove it again. @ev becomes HYPERVISOR_REHEARSED. */
void job_rehearse(struct hypervisor *h, const struct hypervisor_vm *vm, const _Atomic bool *is_cancelled,
		  struct hypervisor_event *ev);

#endif
