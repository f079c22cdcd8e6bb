/* SPDX-License-Identifier: Apache-2.0
 * When kedge-watchdog may feed the hardware watchdog. It reads the guard page and changes nothing.
 *
 * While a guest runs that another node may take over, feeding stops WATCHDOG_LEAD before the lease expires. It resumes
 * when the lease is renewed or the guests are frozen. A device with a timeout of WATCHDOG_IN_TIME therefore resets the
 * node within FREEZE_MAX after the expiry, and only if guard, spare and kedged have all failed to freeze them. */
#ifndef KEDGE_POWER_WATCHDOG_H
#define KEDGE_POWER_WATCHDOG_H

#include "base/base.h"

#define WATCHDOG_IN_TIME USEC_PER_SEC       /* the shortest timeout that the kernel's interface can express */
#define WATCHDOG_TICK    (25 * USEC_PER_MS) /* how often the page is examined */
#define WATCHDOG_MARGIN  (50 * USEC_PER_MS) /* for the tolerance of the device */
#define WATCHDOG_LEAD    (WATCHDOG_IN_TIME + WATCHDOG_MARGIN - LAN_FREEZE_MAX_MS * USEC_PER_MS)

static_assert(WATCHDOG_LEAD + 4 * WATCHDOG_TICK + 2 * GUARD_BEAT < WATCHDOG_IN_TIME,
	      "a freeze by the spare must be seen before the reset");

enum watchdog_verdict {
	WATCHDOG_SAFE,
	WATCHDOG_CLOSING, /* safe, but perhaps for the last time: feed now, to leave the guard all its time */
	WATCHDOG_UNSAFE,
};

/* [any] @page may be NULL: the node has not started in this boot. */
enum watchdog_verdict watchdog_judge(struct guard_page *page, usec_t now);

#endif
