/* SPDX-License-Identifier: Apache-2.0
 * The disk for cloud-init of a VM that starts here, as a file in the guest directory @dir (agent/host/guest_files.h).
 */
#ifndef KEDGE_IMAGE_SEED_FILE_H
#define KEDGE_IMAGE_SEED_FILE_H

#include "proto/resource/resource.h"
#include "store/store.h"

/* [loop] Append the content, if the VM has such a disk. Every NIC of @spec must have its MAC address set. */
void seed_file_content(struct store *store, const struct store_vm *vm, const struct vm_spec *spec, struct buf *ret);
/* [loop] Write that to a file. @ret: its path, or "" where the VM has none, or on failure. */
[[nodiscard]] int seed_file_make(const char *dir, struct store *store, const struct store_vm *vm,
				 const struct vm_spec *spec, char ret[PATH_BYTES_MAX], struct err *e);
void seed_file_remove(const char *dir, const char *vm);

#endif
