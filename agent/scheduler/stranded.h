/* SPDX-License-Identifier: Apache-2.0
 * Recognizes a fenced VM that cannot fail over (L32). Pure; [any]. */
#ifndef KEDGE_SCHEDULER_STRANDED_H
#define KEDGE_SCHEDULER_STRANDED_H

#include "agent/scheduler/scheduler.h"

/* May @vm be taken over, but has no other node, not even by a preemption? */
bool scheduler_is_stranded(const struct scheduler_view *view, const struct scheduler_vm *vm);

#endif
