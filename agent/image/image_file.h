/* SPDX-License-Identifier: Apache-2.0
 * Files of images in DIR/images, each named by the SHA-256 of what is in it. What is being written is called *.part;
 * it gets its name when all of it is there, right, and on the disk. */
#ifndef KEDGE_IMAGE_IMAGE_FILE_H
#define KEDGE_IMAGE_IMAGE_FILE_H

#include "agent/image/declaration.h"
#include "net/net.h"

#include <stdatomic.h>

#define IMAGE_PATH_MAX (PATH_BYTES_MAX + 80)

struct image_writer;

/* Where new files are written. */
struct image_space {
	const char *folder;
	_Atomic uint64_t reserved; /* bytes that the volumes of the default pool may still take */
};

/* What is in an image. */
struct image_info {
	char format[8]; /* raw | qcow2 */
	uint64_t size;  /* of the disk in it */
	bool needs_uefi, is_container;
	struct command_image_declaration declaration;
};

/* [any] */
bool image_is_digest(const char *text);
void image_path(const char *folder, const char *digest, char ret[IMAGE_PATH_MAX]);

/* [worker] A new, empty file, which is a data file (base/storage/data_file.h). */
[[nodiscard]] int image_writer_open(const struct image_space *space, struct image_writer **ret, struct err *e);
/* [worker] The same for a file that QEMU will open. */
[[nodiscard]] int image_writer_open_plain(const struct image_space *space, struct image_writer **ret, struct err *e);
/* [worker] Continue or create the file @path in @space. image_writer_free() does not remove it. */
[[nodiscard]] int image_writer_resume(const struct image_space *space, const char *path, const _Atomic bool *cancel,
				      struct image_writer **ret, struct err *e);
/* [worker] -ENOSPC if @n more bytes would take the space of volumes or of the log. */
[[nodiscard]] int image_writer_expect(const struct image_writer *w, uint64_t n, struct err *e);
/* [worker] Append @n zeroes. */
void image_writer_skip(struct image_writer *w, uint64_t n);
/* [worker] The disk space that the file takes. */
uint64_t image_writer_allocated(const struct image_writer *w);
/* [worker] Append; what is zero becomes a hole. */
[[nodiscard]] int image_writer_add(struct image_writer *w, const void *p, size_t n, struct err *e);
/* [any] */
uint64_t image_writer_bytes(const struct image_writer *w);
const char *image_writer_path(const struct image_writer *w);
/* [worker] All is there: sync it, and compare. -EBADMSG: it is not what @digest names. */
[[nodiscard]] int image_writer_finish(struct image_writer *w, const char *digest, struct err *e);
/* [any] Valid after image_writer_finish(), whose @digest may be NULL to accept any content. */
const char *image_writer_digest(const struct image_writer *w);
/* [worker] After that: give it its name, which lasts. */
[[nodiscard]] int image_writer_keep(struct image_writer *w, struct err *e);
/* [worker] Append the content of the data file @fd. -ECANCELED. */
[[nodiscard]] int image_writer_copy(struct image_writer *w, int fd, const _Atomic bool *cancel, struct err *e);
/* [worker] What was not kept is removed. NULL is allowed; returns NULL. */
struct image_writer *image_writer_free(struct image_writer *w);

/* [worker] Replace the file by an encrypted or a plain one. A plain predecessor is left to data_files_sweep(). */
[[nodiscard]] int image_convert(const struct image_space *space, const char *digest, bool encrypts,
				const _Atomic bool *cancel, struct err *e);
/* [any] */
bool image_is_encrypted(const char *folder, const char *digest);

/* The input, among the arguments of image_run_tool(). */
#define IMAGE_TOOL_FILE "<the input>"
/* [worker] As child_run(), for qemu-img on the data file @path. @output is -1, or becomes CHILD_OUTPUT_FD. */
int image_run_tool(const struct child *c, const char *path, int output, struct buf *text);

/* [worker] How many bytes the raw disk @fd must have by its partition table; 0: it has none. */
uint64_t image_table_end(int fd);

/* [any] Whether the disk that begins with these @n bytes has an EFI system partition and nothing for a BIOS. */
bool image_head_needs_uefi(const uint8_t *head, size_t n);
/* [worker] The same for an image that has passed inspection. False if it cannot be read. */
bool image_needs_uefi(const char *path, const char *format, const _Atomic bool *cancel);

/* [worker] What is in the file at @path, by its first bytes, and, for qcow2, by `qemu-img check`. -EINVAL: nothing that
 * a volume can be filled from, with the reason. -ECANCELED, at once, when @cancel becomes true; it may be NULL. */
[[nodiscard]] int image_inspect(const char *path, const _Atomic bool *cancel, struct image_info *ret, struct err *e);

/* [worker] Read all of it again. -EBADMSG: it is not what its name says; -ECANCELED; or another negative errno. */
[[nodiscard]] int image_verify(const char *folder, const char *digest, const _Atomic bool *cancel);

/* [worker] Append at most @max bytes at @offset to @ret. */
[[nodiscard]] int image_read(const char *folder, const char *digest, uint64_t offset, size_t max, struct buf *ret,
			     uint64_t *ret_total);

/* [any] Take the name from the file; what is left is removed by image_remove_part(). */
bool image_drop(const char *folder, const char *digest, char ret_part[IMAGE_PATH_MAX]);

/* [worker] Remove what was being written; call @found for every file that has its name. */
void image_scan(const char *folder, void (*found)(void *ctx, const char *digest), void *ctx);

#endif
