/* SPDX-License-Identifier: Apache-2.0
 * The progress line of an import or export, and its cancellation by a signal or by --timeout. [worker] */
#ifndef KEDGE_CLI_TRANSFER_H
#define KEDGE_CLI_TRANSFER_H

#include "base/base.h"

/* From now on, the first SIGINT, SIGTERM or SIGHUP makes transfer_watch() fail, so that the command can clean up. */
void transfer_catch_signals(void);

/* Name the current step. */
void transfer_step(const char *fmt, ...) KEDGE_PRINTF(1, 2);

/* A watch_fn that shows the progress on a terminal. */
int transfer_watch(unsigned percent, struct err *e);

struct follow;
/* cli_follow() with short pauses and transfer_watch(), for at most @limit. Then it fails with PROTO_E_TIMED_OUT. */
int transfer_follow(struct follow *f, usec_t limit, struct err *e);

/* print_warning() in place of the progress line. */
void transfer_warn(const char *fmt, ...) KEDGE_PRINTF(1, 2);

/* After the failure @rc of attempt number @attempt, from 1: should another one follow? If so, warns. */
bool transfer_may_retry(int rc, unsigned attempt, struct err *e);

/* Erase the progress line, and ignore an earlier signal. Returns @rc, after making the text in @e safe to print. */
int transfer_end(int rc, struct err *e);

#endif
