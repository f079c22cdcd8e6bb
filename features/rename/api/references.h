/* SPDX-License-Identifier: Apache-2.0
 * What becomes of the objects that name a VM when it is renamed. */
#ifndef KEDGE_FEATURES_RENAME_API_REFERENCES_H
#define KEDGE_FEATURES_RENAME_API_REFERENCES_H

#include "agent/api/requests/methods.h"
#include "store/vms/rename.h"

/* [loop] Add the commands that make other objects use the new name, or refuse. They precede the renaming. */
[[nodiscard]] int references_follow(struct api *api, const struct command_vm_rename *rename, struct change *c,
				    struct err *e);

/* [loop] Refuse if a source or a VM set would undo a change of the object @key, which is needed to rename @vm. */
[[nodiscard]] int references_check_unowned(struct api *api, const struct resource_key *key, const char *vm,
					   struct err *e);

/* [loop] Refuse a new name for a volume that another site knows by this one. */
int references_check_volume(struct api *api, const char *volume, struct err *e);

#endif
