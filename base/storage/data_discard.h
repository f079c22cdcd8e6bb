/* SPDX-License-Identifier: Apache-2.0
 * Keeps the plain files that an encrypted node deletes out of the device's free blocks. */
#ifndef KEDGE_STORAGE_DATA_DISCARD_H
#define KEDGE_STORAGE_DATA_DISCARD_H

/* [worker] Remove @path as unlink() does. If data files are enabled, a plain file is retired instead, for
 * data_files_sweep() of its directory. So are all plain files below @path if that is a directory, which remains.
 * Only EISDIR tells the caller that something is left. */
int data_file_discard(const char *path);

#endif
