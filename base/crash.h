/* SPDX-License-Identifier: Apache-2.0
 * A backtrace on standard error when a program crashes. */
#ifndef KEDGE_BASE_CRASH_H
#define KEDGE_BASE_CRASH_H

/* Call before there are threads. The process still ends by the original signal. */
void crash_log_backtraces(const char *program);

/* [any] Call @hook in the signal handler, before the backtrace. NULL: call nothing. */
void crash_set_hook(void (*hook)(void));

#endif
