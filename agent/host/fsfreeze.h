/* SPDX-License-Identifier: Apache-2.0
 * Freezes a guest's file systems through its agent, and thaws them whatever happens: the thaw is repeated until it
 * succeeds or the guest's process is gone, and a note in `run/` passes that duty on to the next kedged. The note need
 * not be synced, because the guest does not survive a power loss either. Everything is [loop]. */
#ifndef KEDGE_HOST_FSFREEZE_H
#define KEDGE_HOST_FSFREEZE_H

#include "base/base.h"

struct fsfreeze;
struct guests;
struct uv_loop_s;

/* Set the first three members and zero the rest. */
struct fsfreezes {
	struct uv_loop_s *loop;
	const char *dir;
	struct guests *guests;
	/* private */
	struct fsfreeze *list;
};

enum fsfreeze_phase {
	FSFREEZE_FREEZING,
	FSFREEZE_FROZEN,
	FSFREEZE_THAWING,
	FSFREEZE_THAWED,  /* it was frozen until fsfreeze_thaw() */
	FSFREEZE_SKIPPED, /* an optional freeze: the guest has no agent or no file system, or was flushed instead */
	FSFREEZE_FAILED,  /* see fsfreeze_problem(); a thaw may still be in progress */
};

/* Take over the notes of an earlier kedged. Blocks. */
void fsfreezes_recover(struct fsfreezes *all);
void fsfreezes_step(struct fsfreezes *all, usec_t now);
/* Append to @ret the VMs whose thaw has failed and is being repeated, each followed by a space. */
void fsfreezes_unthawed(const struct fsfreezes *all, char *ret, size_t size);
/* Thaw all guests. Returns whether one that can run may still be frozen. */
bool fsfreezes_thaw(struct fsfreezes *all);
/* Queue a last thaw where one is due; guests_close() sends it. Its outcome is unknown, so the note stays. All handles
 * must have been put. */
void fsfreezes_close(struct fsfreezes *all);

/* NULL: @vm has no process on this node. With @is_optional, Windows only flushes its file cache. */
struct fsfreeze *fsfreeze_begin(struct fsfreezes *all, const char *vm, bool is_optional);
enum fsfreeze_phase fsfreeze_phase(const struct fsfreeze *f);
const char *fsfreeze_problem(const struct fsfreeze *f);
/* In any phase. */
void fsfreeze_thaw(struct fsfreeze *f);
/* Likewise, but the freeze has failed, because of @problem. */
void fsfreeze_abandon(struct fsfreeze *f, const char *problem);
/* Give up the handle, and thaw. NULL is allowed; returns NULL. */
struct fsfreeze *fsfreeze_put(struct fsfreeze *f);

#endif
