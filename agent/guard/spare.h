/* SPDX-License-Identifier: Apache-2.0
 * The guard's spare: a second, tiny process that looks at the same page and stops guests where the guard does not,
 * since it was killed or hangs. kedged does that too (L18), but may hang at the same time.
 *
 * It stops only what must stand anyway: guarded guests, well after the deadline (L11). So it cannot freeze a healthy
 * one. It never continues any: that is the guard's alone, which hears of each stop by the page's @stops. */
#ifndef KEDGE_GUARD_SPARE_H
#define KEDGE_GUARD_SPARE_H

#include "base/base.h"

#include <sys/types.h>

#define SPARE_NAME "kedge-spare"

/* Start one that watches this process over @page, or return a negative errno. @arg0: of main(), so that `ps` can tell
 * them apart. It ends by itself once another guard beats, or when no guest is left. */
pid_t spare_start(struct guard_page *page, char *arg0);

#endif
