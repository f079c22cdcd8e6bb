/* SPDX-License-Identifier: Apache-2.0
 * Waiting for a load balancer or a VPN. */
#ifndef KEDGE_CLI_WAIT_HELD_H
#define KEDGE_CLI_WAIT_HELD_H

#include "cli/command.h"

/* Until a node holds it; fails if none can. Backends and peers may be set up later, so they do not count. */
int wait_until_held(const struct args *args, const char *kind, const char *name, struct err *e);

#endif
