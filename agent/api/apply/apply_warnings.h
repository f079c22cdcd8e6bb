/* SPDX-License-Identifier: Apache-2.0
 * What a valid VM document will not do as its author expects. */
#ifndef KEDGE_AGENT_API_APPLY_WARNINGS_H
#define KEDGE_AGENT_API_APPLY_WARNINGS_H

#include "agent/api/apply/apply.h"

/* [loop] Add the effects for the flat @doc, which creates or changes the VM @v. */
void apply_warn(struct api *api, const struct msgpack_object *doc, const struct command_vm_put *v, struct buf *effects);
/* [loop] The same for `internal` of the resulting @spec. */
void apply_warn_of_internal(struct api *api, const struct apply_places *places, const char *vm,
			    const struct vm_spec *spec);

#endif
