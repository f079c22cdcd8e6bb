/* SPDX-License-Identifier: Apache-2.0
 * A backup of a Proxmox VE VM: a VMA archive, which may be compressed with zstd, gzip or lzop. */
#ifndef KEDGE_CONVERT_VMA_H
#define KEDGE_CONVERT_VMA_H

#include "cli/convert/part.h"

#define VMA_DEVICES 256

struct vma;

/* Read the header. @file must outlive the result. PROTO_E_NOT_FOUND: it is another kind of file. */
int vma_open(const struct part *file, struct vma **ret, struct err *e);
/* NULL is allowed; returns NULL. */
struct vma *vma_free(struct vma *v);

/* Append the configuration file @file, such as "qemu-server.conf", and a terminator. */
int vma_configuration(const struct vma *v, const char *file, struct buf *ret, struct err *e);

/* The number of the device for the drive @id, such as "scsi0"; 0: the archive lacks it. */
unsigned vma_find(const struct vma *v, const char *id, uint64_t *ret_size);

/* Pass all blocks that are not zero to @sink, once and in any order, and check that the archive is complete. This can
 * be called only once. */
typedef int (*vma_sink)(void *ctx, unsigned device, uint64_t offset, const uint8_t *data, size_t n, struct err *e);
int vma_extract(struct vma *v, vma_sink sink, void *ctx, watch_fn watch, struct err *e);

#endif
