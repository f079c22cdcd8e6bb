/* SPDX-License-Identifier: Apache-2.0
 * What the node asks of kedge-init on the guest agent's channel (docs/internals/containers.md). Requests have no end,
 * so this part frees its memory. */
#ifndef KEDGE_CONTAINER_INIT_CHANNEL_H
#define KEDGE_CONTAINER_INIT_CHANNEL_H

#include <jansson.h>
#include <stdbool.h>
#include <sys/types.h>

struct service;

/* ---- channel.c ---- */

/* Respond to what has arrived. False: the node is not connected. */
bool channel_serve(int channel);

/* ---- status.c, disks.c: the caller releases the result. NULL: the command is refused. ---- */

json_t *status_health(const json_t *arguments);
json_t *status_services(const json_t *arguments);
json_t *status_system(const json_t *arguments);
json_t *status_memory(const json_t *arguments);
json_t *disks_describe(const json_t *arguments);
json_t *disks_list_short(const json_t *arguments);
json_t *disks_freeze_status(const json_t *arguments);
json_t *disks_freeze(const json_t *arguments);
json_t *disks_end_freeze(const json_t *arguments);

/* ---- session.c ---- */

/* Hang up on commands whose client is gone. */
void sessions_expire(void);
void sessions_child_exited(pid_t pid, int status);

/* The caller releases the result. */
json_t *session_open(const json_t *arguments);
json_t *session_exchange(const json_t *arguments);
json_t *session_close(const json_t *arguments);

/* ---- command.c ---- */

/* In a new process with the session's standard streams. @terminal is its path in the container, or empty. */
[[noreturn]] void command_execute(const struct service *service, const json_t *arguments, const char *terminal);

#endif
