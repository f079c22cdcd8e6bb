/* SPDX-License-Identifier: Apache-2.0
 * --timeout: one deadline for the whole command.
 *
 * Commands check it between requests, so that they can report what they were waiting for. A command that is still
 * blocked shortly after it, for example on a stalled pipe, is terminated by SIGALRM. */
#ifndef KEDGE_CLI_DEADLINE_H
#define KEDGE_CLI_DEADLINE_H

#include "base/base.h"

/* [worker] Start the clock. @timeout is the option's value or NULL; a terminated command exits with @exit_code. */
[[nodiscard]] int deadline_start(const char *timeout, int exit_code, struct err *e);

/* [worker] Cancel the termination, for example while the user is typing; and start the clock again from zero. */
void deadline_disarm(void);
void deadline_restart(void);

/* [worker] Continue as without --timeout, to clean up. */
void deadline_clear(void);

/* [any] The deadline, or @fallback from now without --timeout. */
usec_t deadline_or(usec_t fallback);

/* [any] How long the next request may take: @fallback without --timeout. The last one gets a short grace period. */
usec_t deadline_request(usec_t fallback);

/* [any] Always false without --timeout. */
bool deadline_passed(void);

/* [any] The remaining seconds, rounded up, for the options of other programs; 0 without --timeout. */
unsigned deadline_seconds(void);

#endif
