/* SPDX-License-Identifier: Apache-2.0
 * kedged's use of the encryption policy: the wait for the storage key, and the module that maintains DIR/unlock. */
#ifndef KEDGE_AGENT_ENCRYPTION_H
#define KEDGE_AGENT_ENCRYPTION_H

#include "agent/agent.h"
#include "features/encryption/encryption.h"

/* locked.c: returns when the node is not locked, and leaves no threads. Call it while holding the directory's lock. */
void agent_wait_for_key(struct agent *agent);

/* encryption.c: how this node reaches its providers. */
struct keys_options agent_keys_options(const struct agent *agent);
/* After ctl_new(). */
void agent_encryption_open(struct agent *agent);
/* Once per turn. */
void agent_encryption_step(struct agent *agent);

#endif
