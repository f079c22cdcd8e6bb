/* SPDX-License-Identifier: Apache-2.0
 * The guard's page as a file: `guard.page` in the node's run/, so that guard and kedged find it again when both died.
 *
 * The guard must never wait for a disk, and a mapped file on one may hang in write-back. So the page lies on a file
 * system in memory: in run/ itself where that is one, as on an installed node, else in /dev/shm, with a link to it in
 * run/. Where there is neither it is a memfd, which dies with the last process that has it. */
#ifndef KEDGE_BASE_GUARD_FILE_H
#define KEDGE_BASE_GUARD_FILE_H

#include "base/guard_page.h"

/* [any] The page of the node with the folder @run, as a descriptor. -ENOENT: there is none of this boot and of this
 * very folder (L19). */
[[nodiscard]] int guard_file_find(const char *run);

/* [any] A new, empty page in place of what is there, as a descriptor. Pages of folders that are gone are removed. */
int guard_file_make(const char *run);

/* [any] Map @fd, which stays the caller's, and make it as large as this release's page. NULL: it is no page. */
[[nodiscard]] struct guard_page *guard_file_map(int fd);

#endif
