/* SPDX-License-Identifier: Apache-2.0
 * Recovery from damage to the file `started` (docs/internals/members.md, M15). Everything is [loop]. */
#ifndef KEDGE_AGENT_STARTED_H
#define KEDGE_AGENT_STARTED_H

#include "agent/agent.h"

/* Logs the damage. A missing file is not damaged. */
bool started_is_damaged(const struct agent *agent);

/* Only once the node's quarantine is durable. */
int started_remove(const struct agent *agent, struct err *e) KEDGE_MUST_CHECK;

#endif
