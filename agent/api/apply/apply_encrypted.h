/* SPDX-License-Identifier: Apache-2.0
 * The field `encrypted` of volumes and disks, while a request is planned. Everything is [loop]. */
#ifndef KEDGE_API_APPLY_ENCRYPTED_H
#define KEDGE_API_APPLY_ENCRYPTED_H

#include "agent/api/apply/apply_place.h"

/* Read the field into @ret. Returns what is wrong with it, or NULL. */
const char *encrypted_read(const struct msgpack_object *doc, struct wanted *ret);

/* Whether new volumes are encrypted once encryption is active: unless the policy has `new-volumes: plain`. */
bool encrypted_is_policy_default(struct store *store);
/* Whether that is so, and encryption is active. */
bool encrypted_is_site_default(struct store *store);

/* Whether a disk that is added to the VM @name without the field is encrypted. */
bool encrypted_by_default(struct api *api, const char *name);

/* Decide for the disks of @vm that do not depend on their document. With @has_firmware, the last one is the firmware
 * volume. */
void encrypted_imply(struct api *api, const char *vm, struct wanted *disks, size_t n, bool has_firmware);

/* Call directly after adding the COMMAND_VOLUME_CREATE of volume @id to @c. */
[[nodiscard]] int encrypted_create(struct api *api, const struct wanted *w, const char *id, const char *where,
				   struct change *c, struct err *e);

[[nodiscard]] int encrypted_check_unchanged(const struct wanted *w, const struct store_volume *old, const char *where,
					    struct err *e);

#endif
