/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about the images of volumes. Everything is [loop], and errors are PROTO_E_*. */
#ifndef KEDGE_AGENT_API_APPLY_IMAGE_H
#define KEDGE_AGENT_API_APPLY_IMAGE_H

#include "agent/api/apply/apply_place.h"

/* For the new volume @w with the ID @id. */
[[nodiscard]] int apply_check_image(struct api *api, const struct apply_places *places, const struct wanted *w,
				    const char *where, struct err *e);
void apply_add_image(struct api *api, const struct wanted *w, const char *id, struct change *c);

/* Does @w, the first disk of a document, replace its volume @old? */
bool apply_replaces_disk(const struct apply_places *places, const struct wanted *w, size_t number,
			 const struct store_volume *old);
/* Detach @old under another name, and let @w inherit its settings. If its VM is placed, a job does that, and @w gets
 * another name until then. An earlier disk with the image of @w gets its name, and is returned in @ret_earlier;
 * otherwise that is zero. */
[[nodiscard]] int apply_set_disk_aside(struct api *api, struct apply_places *places, const struct store_volume *old,
				       const char *where, struct wanted *w, struct store_volume *ret_earlier,
				       struct change *c, struct err *e);
/* PROTO_E_NOT_YET: such a job is active for @vm. */
[[nodiscard]] int apply_await_system_disk(struct api *api, const char *where, const char *vm, struct err *e);
/* Give @w the labels and other notes of the stored volume @predecessor. */
void apply_inherit_spec(struct api *api, const char *predecessor, const struct wanted *w, struct change *c);

#endif
