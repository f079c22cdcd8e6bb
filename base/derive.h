/* SPDX-License-Identifier: Apache-2.0
 * Names that are derived from other names. The results are part of stored formats. Everything is [any]. */
#ifndef KEDGE_BASE_DERIVE_H
#define KEDGE_BASE_DERIVE_H

#include "base/base.h"

/* Format a name. One that does not fit @size is cut and ends in a hash of the whole, so that it stays unique. The
 * result is false then, and a caller that needs the exact name refuses the request. */
bool name_derive(char *ret, size_t size, const char *fmt, ...) KEDGE_PRINTF(3, 4);

/* Make @name, which has lost some of @original, unique again: it ends in '-' and a hash of @original. */
void name_add_hash(char *name, size_t size, const char *original);

/* The volume of a VM's own disk, with the result of name_derive(). */
bool name_of_disk(const char *vm, const char *disk, char ret[NAME_BYTES_MAX]);

#define FIRMWARE_DISK    "firmware"
#define UEFI_VM_NAME_MAX (NAME_BYTES_MAX - sizeof "." FIRMWARE_DISK)

#endif
