/* SPDX-License-Identifier: Apache-2.0
 * Waits for the job of a recovery plan, and reports the standbys that delay it. */
#ifndef KEDGE_CLI_SITE_WAIT_H
#define KEDGE_CLI_SITE_WAIT_H

#include "cli/command.h"

/* Waits for the job @id like job_wait(), and meanwhile prints the stalls of the plan named by the first word of @args.
 * With @detaches, it prints the current stalls and returns immediately. */
int site_wait(const struct args *args, const char *id, bool detaches, struct err *e);
/* Waits a few seconds for the job @id to end, whatever its outcome. */
void site_wait_briefly(const struct args *args, const char *id);

#endif
