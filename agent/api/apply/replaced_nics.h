/* SPDX-License-Identifier: Apache-2.0
 * Names the running guests in which a change unplugs a NIC and plugs in a new one. Everything is [loop]. */
#ifndef KEDGE_API_REPLACED_NICS_H
#define KEDGE_API_REPLACED_NICS_H

#include "agent/api/kinds.h"

/* Add an effect for each. */
void replaced_nics_of_network(const struct plan *plan);
void replaced_nics_of_vm(struct api *api, const struct apply_places *places, const char *vm, const struct vm_spec *old,
			 const struct vm_spec *new);

#endif
