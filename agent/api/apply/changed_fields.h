/* SPDX-License-Identifier: Apache-2.0
 * The names of the fields that an apply has changed. Events also get the values that cannot be secret. */
#ifndef KEDGE_AGENT_API_CHANGED_FIELDS_H
#define KEDGE_AGENT_API_CHANGED_FIELDS_H

#include "agent/api/requests/methods.h"

/* [any] Add those of one item of the result's `changes` to @list, each once, with commas. It is cut to @size. */
void changed_fields_add(const struct msgpack_object *change, char *list, size_t size);
/* [loop] Add an event for each object that the planned @c updates and for each warning, as far as @bytes_max of its
 * commands allow. */
void changed_fields_record(struct change *c, size_t bytes_max);

#endif
