/* SPDX-License-Identifier: Apache-2.0
 * Tells a VM that a job has stopped, and that is to run again, from one that a user has stopped (FEATURE_STACK_JOBS).
 * The mark is in the VM's stored status, so it outlasts a job that fails. Everything is [loop]. */
#ifndef KEDGE_AGENT_API_PAUSE_H
#define KEDGE_AGENT_API_PAUSE_H

#include "agent/api/requests/methods.h"

/* Add the stop and the mark, unless @vm is meant to be stopped already. */
void pause_begin(struct api *api, const struct store_vm *vm, struct change *c);
/* Add the removal of the mark, because somebody has said whether @vm should run. */
void pause_end(struct api *api, const char *vm, struct change *c);
bool pause_is_marked(struct api *api, const char *vm);

#endif
