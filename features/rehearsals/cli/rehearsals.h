/* SPDX-License-Identifier: Apache-2.0
 * Rehearsals on request, for other commands. */
#ifndef KEDGE_REHEARSALS_CLI_REHEARSALS_H
#define KEDGE_REHEARSALS_CLI_REHEARSALS_H

#include "cli/command.h"

/* Make every node rehearse again, and wait for the results. @ret gets the last response of rehearsal.list, and the
 * caller frees it. PROTO_E_NOT_YET: some have made no progress for a long time. */
int rehearsals_run(const struct args *args, struct rpc_answer *ret, struct err *e);

#endif
