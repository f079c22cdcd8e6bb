/* SPDX-License-Identifier: Apache-2.0
 * Opens the files of an encrypted node, and converts those that are still plaintext. */
#ifndef KEDGE_AGENT_STORAGE_H
#define KEDGE_AGENT_STORAGE_H

#include "agent/agent.h"

/* Before any key file is read. Verifies the storage key and encrypts the key files. -ENOKEY: the node is locked. */
[[nodiscard]] int agent_open_storage(const struct agent *agent, struct err *e);

/* After self_open(), and before the store is opened. Encrypts the state database and the Raft log if necessary. */
[[nodiscard]] int agent_convert_storage(const struct agent *agent, struct err *e);

/* NULL if the node was not encrypted when kedged started. */
const uint8_t *agent_storage_key(void);

/* Fails if the conversion would keep kedged from starting. Call it before creating DIR/unlock. */
[[nodiscard]] int agent_storage_can_convert(const struct agent *agent, struct err *e);

#endif
