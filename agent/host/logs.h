/* SPDX-License-Identifier: Apache-2.0
 * What guests say on their serial lines, and QEMU of itself, lies in files that nobody else makes shorter: here they
 * are kept short, and go with their VM. Everything is [loop]. */
#ifndef KEDGE_HOST_LOGS_H
#define KEDGE_HOST_LOGS_H

#include "agent/node/node.h"

struct guests;
struct logs;
struct uv_loop_s;

/* @dir: the node's folder. */
struct logs *logs_new(struct uv_loop_s *loop, const char *dir, const struct node *node);

/* Console logs are below @guest_dir (agent/host/guest_files.h). Call it after guests_adopt(), before the first step. */
void logs_set_guest_dir(struct logs *l, const char *guest_dir, const struct guests *guests);

/* Once per turn. */
void logs_step(struct logs *l);

/* After the loop has ended. NULL is allowed; returns NULL. */
struct logs *logs_free(struct logs *l);

#endif
