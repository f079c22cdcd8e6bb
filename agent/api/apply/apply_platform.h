/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about firmware, CD-ROMs and the other hardware fields. Everything is [loop]. */
#ifndef KEDGE_API_APPLY_PLATFORM_H
#define KEDGE_API_APPLY_PLATFORM_H

#include "agent/api/apply/apply_place.h"

/* Append @doc with `firmware: uefi` to @ret if it is a new VM whose image requires that; otherwise append nothing. */
void apply_detect_firmware(struct api *api, const struct msgpack_object *doc, const char *vm, struct buf *ret);

/* Validate @spec, which results from @doc. */
[[nodiscard]] int apply_check_platform(struct api *api, const struct msgpack_object *doc, const struct vm_spec *spec,
				       struct err *e);

/* Make the firmware volume the last of the @n @disks of a UEFI VM. Returns 1 if the VM has one, 0 if not, or a
 * PROTO_E_*. */
[[nodiscard]] int apply_firmware_disk(struct api *api, const struct msgpack_object *doc, const char *where,
				      const char *vm, struct wanted disks[VM_DISKS_MAX], size_t *n, struct err *e);

/* Whether @doc attaches the existing firmware volume @ret to @vm without listing it. */
bool apply_firmware_is_reused(struct api *api, const struct msgpack_object *doc, const char *vm,
			      struct store_volume *ret);

/* Record in @c that the image which @c adds needs UEFI. */
void apply_image_needs_uefi(const char *image, struct change *c);
/* Whether @disk, which becomes @changed, is followed by a firmware volume. That is @ret_old, and must become @ret. */
bool apply_firmware_follows(struct api *api, const struct store_volume *disk, const struct wanted *changed,
			    struct store_volume *ret_old, struct wanted *ret);

/* Refuses the image @name unless a CD-ROM drive can hold it. */
[[nodiscard]] int apply_check_medium(struct api *api, const char *name, struct err *e);

#endif
