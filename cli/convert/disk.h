/* SPDX-License-Identifier: Apache-2.0
 * A disk image in a package, prepared so that qemu-img neither probes its format nor follows a reference in it. */
#ifndef KEDGE_CONVERT_DISK_H
#define KEDGE_CONVERT_DISK_H

#include "cli/convert/package.h"
#include "cli/convert/tool.h"

#define DISK_CHECKPOINT                                                                                           \
	"the disk is part of a Hyper-V checkpoint chain; delete the VM's checkpoints and wait for the merge, or " \
	"run Merge-VHD"

enum disk_format { DISK_RAW, DISK_QCOW2, DISK_VMDK, DISK_VMDK_DESCRIPTOR, DISK_VHDX, DISK_VHD, DISK_VDI };

/* Zero-initialize. */
struct disk {
	enum disk_format format;
	enum disk_format signature; /* what the file looks like; it differs only after disk_open_raw() */
	uint64_t size;              /* virtual; 0: not open */
	/* private */
	struct part_origin *origins;
	size_t n_origins;
	char name[TOOL_NAME_BYTES];
	int *fds;
	size_t n_fds;
	watch_fn watch;
};

/* format.c: anything unknown is raw. */
enum disk_format disk_format_of(const struct part *file);
const char *disk_format_name(enum disk_format format);
/* format.c: refuse a file that depends on another one, and truncation that qemu-img would not detect. */
int disk_check_header(const struct part *file, enum disk_format format, struct err *e);

/* format.c: refuse the VHD or VHDX @path if a checkpoint file is next to it. */
int disk_check_checkpoints(const char *path, struct err *e);

/* Open the image @name and check it. Call disk_close() in any case. Messages do not name the image. */
int disk_open(struct package *p, const char *name, bool is_gzip, struct disk *ret, struct err *e);
/* The same for a disk that is raw, whatever its guest has written. */
int disk_open_raw(struct package *p, const char *name, struct disk *ret, struct err *e);
void disk_close(struct disk *d);
/* Do two open disks read the same bytes of a file or device? */
bool disk_shares_data(const struct disk *a, const struct disk *b);

/* The virtual size, without opening the extents of a VMDK descriptor. */
int disk_measure(struct package *p, const char *name, uint64_t *ret, struct err *e);

/* How likely the firmware can boot the disk, by its first sectors; 0: it cannot. */
unsigned disk_boot_rank(const struct disk *d, bool is_uefi);

/* Set either flag if the partition table indicates it. */
void disk_guess_system(const struct disk *d, bool *is_uefi, bool *is_windows);

/* Write the content to the empty file @fd. */
int disk_to_qcow2(const struct disk *d, int fd, struct err *e);

/* boot.c: append the first @n bytes. */
int disk_read_start(const struct disk *d, size_t n, struct buf *ret, struct err *e);

/* Make the raw @file a disk, which then owns it. */
int disk_from_part(const struct part *file, watch_fn watch, struct disk *ret, struct err *e);

/* Write the content to the zeroed NBD export @volume on the socket @fd. qemu-img does not report a failure of its last
 * flush, so disk_flush() must follow on a new connection. */
int disk_to_nbd(const struct disk *d, int fd, const char *volume, struct err *e);
int disk_flush(const struct disk *d, int fd, const char *volume, struct err *e);
/* Read the volume back, and compare it with the disk: all of a small one, and otherwise samples. */
int disk_compare(const struct disk *d, int fd, const char *volume, struct err *e);

#endif
