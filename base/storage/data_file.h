/* SPDX-License-Identifier: Apache-2.0
 * Data files: images, uploads and the audit trail, which an encrypted node stores encrypted
 * (docs/internals/storage-encryption.md).
 *
 * The calls that take a descriptor work for plain and encrypted files alike, and count only the content in offsets and
 * sizes. The descriptor must be readable. In a process without a key, every file is plain. Any thread may call them;
 * they block. Unless a comment says otherwise, they return -1 and set errno, as the system calls that they replace do.
 * A file that is encrypted with another key gives EIO. */
#ifndef KEDGE_STORAGE_DATA_FILE_H
#define KEDGE_STORAGE_DATA_FILE_H

#include "base/base.h"

#include <sys/stat.h>
#include <sys/types.h>

/* ---- keys ---- */

/* Lets a helper read and create the files of one job, and no others. */
struct data_grant {
	uint8_t scope[16], key[32];
};

/* Read encrypted files with the storage key @key. Call it before there are threads. */
void data_files_use_key(const uint8_t *key);
/* Encrypt new files from now on, if this process has a key. */
void data_files_enable(void);
bool data_files_are_enabled(void);

/* Draw a new grant. Files must be enabled. */
void data_grant_new(struct data_grant *ret);
/* Enable files with @grant, also for the programs that this process starts. */
void data_grant_use(const struct data_grant *grant);
/* Use the grant of the parent process, if it has one. */
void data_grant_inherit(void);

/* ---- content ---- */

/* Make the empty file @fd an encrypted one if files are enabled. @grant is that of the helper that will read it, or
 * NULL. A file that is not empty stays as it is. */
[[nodiscard]] int data_file_begin(int fd, const struct data_grant *grant);
bool data_file_is_encrypted(int fd);

/* Short only at the end of the file. */
[[nodiscard]] ssize_t data_file_read(int fd, void *p, size_t n, uint64_t offset);
/* Writes all of it, or fails. One thread at a time may change a file. */
[[nodiscard]] int data_file_write(int fd, const void *p, size_t n, uint64_t offset);
[[nodiscard]] int data_file_truncate(int fd, uint64_t size);
[[nodiscard]] int data_file_stat(int fd, struct stat *ret);

/* ---- data_export.c: access for other programs ---- */

#define DATA_FILE_SPEC_BYTES 96

/* Returns a new descriptor through which another program reaches the content of @fd: a duplicate if that is plain, and
 * otherwise a socket for one NBD session, which a thread serves until the socket is closed. */
[[nodiscard]] int data_file_share(int fd, bool is_writable);
/* The same for qemu-img. A read-only export is padded to whole sectors, and a writable one lets a qcow2 image grow. */
[[nodiscard]] int data_file_share_with_qemu(int fd, bool is_writable);
/* The same for a program that reads sequentially: the socket delivers the content, and ends early after an error. */
[[nodiscard]] int data_file_share_stream(int fd);
/* Describe to QEMU's tools, in JSON, such a descriptor of @fd that has the number @number in their process. */
void data_file_describe(int fd, int number, char ret[DATA_FILE_SPEC_BYTES]);
/* Write an empty qcow2 image of @size bytes, for `qemu-img convert -n`. qemu-img cannot create one in a single NBD
 * session. */
[[nodiscard]] int data_file_format_qcow2(int fd, uint64_t size);

/* ---- data_replace.c: replacing plain files ---- */

/* Append the content of @from to the empty file @to, and leave holes for zeroes. @cancel may be NULL. */
[[nodiscard]] int data_file_copy(int from, int to, const _Atomic bool *cancel);
/* Give the plain file @path a second name, so that data_files_sweep() overwrites it once @path has been replaced. */
[[nodiscard]] int data_file_retire(const char *path);
/* Overwrite and remove the retired files in @directory. Returns how many are left, because they are still open. Do not
 * call it between data_file_retire() and the replacement. */
size_t data_files_sweep(const char *directory, const _Atomic bool *cancel);
bool data_file_is_retired(const char *name);

#endif
