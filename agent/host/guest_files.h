/* SPDX-License-Identifier: Apache-2.0
 * The files that hold a guest's own data outside its volumes: console/VM.log and run/VM.cidata. They are below the
 * guest directory, which is the data directory, or on an encrypted node the private directory in memory.
 *
 * A guest that was started before its node was encrypted keeps its log open in the data directory. That "old log" is
 * emptied into the new one again and again, until the guest exits. */
#ifndef KEDGE_HOST_GUEST_FILES_H
#define KEDGE_HOST_GUEST_FILES_H

#include "base/base.h"

#define GUEST_FILES_KEPT_BYTES (256 << 10) /* of a log in memory that is shortened or moved */

struct guests;

/* [worker] Create the guest directory of the data directory @dir. Call it once: the result must not change under a
 * running kedged. */
[[nodiscard]] int guest_files_open(const char *dir, char ret[PATH_BYTES_MAX], struct err *e);

/* [loop] At the start of an encrypted node: move the logs from @dir to @guest_dir, and delete all else that guests have
 * left in @dir. Returns whether old logs remain. */
bool guest_files_move(const char *dir, const char *guest_dir, const struct guests *guests);

/* [worker] Empty the old logs. Returns whether any remain. */
bool guest_files_drain(const char *dir, const char *guest_dir);

/* [loop] The guest of @vm has exited: move the rest of its old log, if there is one, and delete that. */
void guest_files_forget(const char *dir, const char *guest_dir, const char *vm);

#endif
