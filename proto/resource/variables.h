/* SPDX-License-Identifier: Apache-2.0
 * Hides the values of a container's variables, which often are passwords. Their names stay. Everything is [any]. */
#ifndef KEDGE_RESOURCE_VARIABLES_H
#define KEDGE_RESOURCE_VARIABLES_H

#include "proto/resource/container.h"

void variables_hide(struct vm_container *c);
/* Copy @value, with the variables hidden in each `container` that it has at any depth. */
void variables_pack_hidden(const struct msgpack_object *value, struct pack *p);
/* Refuse a container whose variables were read without their values. 0 or mistake_set(). */
int variables_check(const struct vm_container *c, const struct msgpack_object *group, struct mistake *m);

#endif
