/* SPDX-License-Identifier: Apache-2.0
 * A backtrace on standard error when kedged crashes. */
#ifndef KEDGE_AGENT_CRASH_H
#define KEDGE_AGENT_CRASH_H

/* Call before there are threads. The process still ends by the original signal. */
void crash_log_backtraces(void);

#endif
