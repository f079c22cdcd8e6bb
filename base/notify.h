/* SPDX-License-Identifier: Apache-2.0
 * What a service manager wants to hear, as sd_notify(3) says it: one datagram to $NOTIFY_SOCKET. Without that, nothing.
 */
#ifndef KEDGE_BASE_NOTIFY_H
#define KEDGE_BASE_NOTIFY_H

#include "base/base.h"

/* [loop] "READY=1", "STOPPING=1". Lost if nobody reads it. */
void notify_say(const char *state);

/* [loop] Once per turn: "WATCHDOG=1" each 200 ms. Also adapts the watchdog timeout. It starts as the unit's
 * WatchdogSec, and drops to one second while the loop is consistently prompt, so that a hung agent is replaced before
 * its lease expires. No promise depends on the watchdog: the guard freezes the guests of a hung agent (P1). */
void notify_alive(usec_t now);

/* [loop] Use the unit's timeout for at least an hour. Call it before exec, and at startup after an unclean exit, which
 * the short timeout may have caused. */
void notify_relax(void);

#endif
