/* SPDX-License-Identifier: Apache-2.0
 * What becomes of a volume that has the name of a VM's new disk. Everything is [loop]. */
#ifndef KEDGE_API_APPLY_LEFTOVERS_H
#define KEDGE_API_APPLY_LEFTOVERS_H

#include "agent/api/apply/apply.h"

/* Read the parameter `leftover_disks` of a request into @places. */
[[nodiscard]] int leftovers_read_choice(const struct msgpack_object *params, struct apply_places *places,
					struct err *e);

/* Refuse the completed VM @doc if it would get such a volume without consent. */
[[nodiscard]] int leftovers_check(struct api *api, const struct msgpack_object *doc, const struct change *c,
				  struct err *e);

/* Run apply_in_project() for the VM @doc, after setting the disks of a deleted namesake aside if the request asks. */
[[nodiscard]] int leftovers_plan_vm(struct api *api, const struct msgpack_object *doc, const char *where,
				    struct change *c, struct err *e);

#endif
