/* SPDX-License-Identifier: Apache-2.0
 * Marks an instant across all disks of a VM, and hands out views of it (docs/internals/replication.md, B1 to B8).
 *
 * A view is one connected NBD socket (fixed newstyle, any export name, no deadline for the handshake). It exists until
 * that socket is closed. Block status of base:allocation describes it in whole chunks:
 *
 *	0            wanted: read it
 *	HOLE | ZERO  zeroes
 *	HOLE         as in the base, or zeroes beyond the base's size; reading it fails. Never in a full view.
 *
 * TRIM releases a range that the reader no longer needs. Every request on a broken view fails with EIO.
 *
 * Everything is [loop]. */
#ifndef KEDGE_HOST_MARKS_H
#define KEDGE_HOST_MARKS_H

#include "agent/node/node.h"

#define MARK_READERS_MAX 4   /* of one mark */
#define MARK_TOKEN_BYTES 112 /* printable ASCII, with its terminator */

struct engine_link;
struct guests;
struct marks;
struct uv_loop_s;

/* What a reader already has of one disk. */
struct mark_base {
	char token[MARK_TOKEN_BYTES]; /* of the view that its newest point was read from; "": nothing */
	uint32_t chunk_bytes;         /* a power of two from 64 KiB to 16 MiB; 0: 64 KiB */
};

/* Whether a running guest first writes out its file cache, through its agent. If that fails, the mark is
 * crash-consistent. */
enum mark_freeze {
	MARK_UNFROZEN,
	MARK_FREEZE_OPTIONAL, /* a guest without an agent is no failure, and Windows is only flushed */
	MARK_FREEZE_REQUIRED,
};

struct mark_request {
	char vm[NAME_BYTES_MAX]; /* or a colon and the ID of a single volume; @freeze then applies to its VM */
	enum mark_freeze freeze;
	size_t n_readers;                                       /* at least 1; each gets its own view of every disk */
	struct mark_base bases[MARK_READERS_MAX][VM_DISKS_MAX]; /* by reader, then in the order of node_disks() */
	char places[ENGINE_PLACES_BYTES]; /* if set, each socket is for shadows_await() instead of a view */
	uint32_t unshadowed;              /* a bit for each disk that gets a view nevertheless */
	bool skips_lost;                  /* see struct engine_view */
	bool tracks_sectors; /* likewise; a VM can have one such reader, whose views have sectors as chunks */
	uint64_t follows;
};

struct mark_view {
	int fd;                       /* blocking and close-on-exec; the callback must close it */
	bool is_full;                 /* there is no base, or it does not apply to this volume any more (B7) */
	char token[MARK_TOKEN_BYTES]; /* store it with the point, once the point is complete */
};

struct mark_disk {
	char id[VOLUME_NAME_ID];
	char name[NAME_BYTES_MAX];
	uint64_t size;
};

struct mark_result {
	/* 0, or: -ENOENT, no such VM; -EINVAL, invalid request; -EREMOTE, this is not marks_node(); -EAGAIN, try
	 * again later; -ECANCELED, marks_close(). Only @text is valid after a failure. */
	int rc;
	char text[REASON_BYTES_MAX]; /* why it failed, or why the freeze has failed; else "" */
	uint64_t id;
	usec_t wall; /* clock_cluster(), not later than the mark */
	usec_t held; /* how long the guest's writes were held back */
	bool is_frozen;
	size_t n_disks;
	struct mark_disk disks[VM_DISKS_MAX];
	struct mark_view views[MARK_READERS_MAX][VM_DISKS_MAX];
};

typedef void (*marks_done)(void *ctx, const struct mark_result *result);

struct marks_config {
	struct uv_loop_s *loop;
	const char *dir; /* the data directory; the string must stay valid */
	node_id_t self;
	struct node *node;
	struct engine_link *engine;
	struct guests *guests;
};

/* Also thaws guests that an earlier kedged left frozen. Call it after guests_adopt(), before the loop runs. */
struct marks *marks_open(const struct marks_config *config);

/* The node that is the primary of all disks of @vm, or 0 if there is none. Any node can mark a VM without disks;
 * for that, this returns the VM's node. */
node_id_t marks_node(const struct node *node, const struct store_vm *vm);

/* Mark a running or stopped VM. @done is called exactly once, from marks_step() or marks_close(), within about a
 * minute after the earlier marks of the same VM have finished. */
void marks_begin(struct marks *m, const struct mark_request *request, marks_done done, void *ctx);

/* Why a view of the recent mark @id broke, or NULL. Valid until the next marks_step(). */
const char *marks_why_broken(const struct marks *m, uint64_t id);

/* Set @ret->unthawed. @m may be NULL. */
void marks_info(const struct marks *m, struct peer_node_info *ret);

/* Once per loop iteration, after volumes_step(). */
void marks_step(struct marks *m);

/* Instead of marks_step() once kedged is about to stop: only thaw. Returns whether that is still in progress. */
bool marks_wind_down(struct marks *m);

/* Fail the marks in progress; call it before volumes_close() and guests_close(). NULL is allowed; returns NULL. */
struct marks *marks_close(struct marks *m);

#endif
