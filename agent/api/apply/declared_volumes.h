/* SPDX-License-Identifier: Apache-2.0
 * The volumes that a container image declares, and that have no disk. Everything is [loop]. */
#ifndef KEDGE_AGENT_API_DECLARED_VOLUMES_H
#define KEDGE_AGENT_API_DECLARED_VOLUMES_H

#include "agent/api/requests/methods.h"
#include "store/volumes/declaration.h"

/* Add the command for the declaration in the parameters of image.add, if there is one. */
void declared_record(const struct msgpack_object *params, struct change *c);
/* That of a container's root disk. False: it is not known. */
bool declared_by_root(struct store *store, const char *vm, const struct vm_container *c,
		      struct command_image_declaration *ret);
/* Warn of the volumes of @image that @c does not mount. */
void declared_warn(struct api *api, const struct resource_key *key, const char *image, const struct vm_container *c,
		   struct buf *effects);
/* Name the data that the container @old loses with its root disk. */
void declared_warn_of_update(struct api *api, const char *vm, const struct vm_container *old, struct buf *effects);
/* Put the unmounted volumes of the struct shown_vm @row, if there are any. */
void declared_put_unmounted(const void *row, struct result_out *out);

#endif
