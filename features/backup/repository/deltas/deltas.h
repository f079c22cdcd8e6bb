/* SPDX-License-Identifier: Apache-2.0
 * kedge-backup's part in replicating a VM to a second site by deltas (docs/internals/sites.md). A "delta" has the
 * sectors that were written between two marks, and a "chain" is a sequence of deltas that begins at a backup.
 *
 * kedge-backup reads and writes the objects on the target and the disks, one step at a time. kedged decides on the
 * steps (features/second_site/deltas.h). All functions run on the main thread. */
#ifndef KEDGE_REPOSITORY_DELTAS_DELTAS_H
#define KEDGE_REPOSITORY_DELTAS_DELTAS_H

#include "features/backup/repository/deltas/object.h"
#include "features/backup/repository/device.h"

/* The state of a process that sends or receives the deltas of one VM. */
struct stream {
	struct repository *r;
	struct repository_disk inputs[REPOSITORY_DISKS_MAX];
	struct device disks[REPOSITORY_DISKS_MAX]; /* the disks that kedged has sent for the next step */
	size_t n_disks;
	struct buf records, sealed;
	struct delta_object object;

	int spool; /* a temporary file with the fetched objects; -1: not created yet */
	uint64_t spool_bytes;

	uint64_t chain, expired; /* the chain being sent; its deltas up to number @expired are deleted */
	struct buf large;        /* struct large_delta: the undeleted deltas with more than one part */
};

/* Runs REPOSITORY_DELTAS: performs each step that kedged sends, and answers it. Returns only after an error. */
[[nodiscard]] int deltas_run(struct repository *r, struct err *e);
/* Runs REPOSITORY_ANNOUNCE or REPOSITORY_LISTEN: performs each heartbeat step that kedged sends, and answers it.
 * Returns only after an error. */
[[nodiscard]] int heartbeats_run(struct repository *r, struct err *e);
/* Deletes the deltas of all chains whose number is below the request's `deltas_before`. Errors are ignored, because the
 * next prune tries again. */
void deltas_collect(struct repository *r);

/* Downloads the object @name into s->sealed, and parses it into s->object. Returns 1 on success, 0 if the object is
 * missing or damaged, or a negative error. */
[[nodiscard]] int stream_get(struct stream *s, const struct id *name, struct err *e);

/* Uploads the changed sectors of the views in s->disks as the delta @delta, and sets its `bytes` and `parts`. A delta
 * without changes is stored only with @even_empty. */
[[nodiscard]] int stream_send(struct stream *s, struct repository_delta *delta, bool even_empty, struct err *e);
/* Deletes the oldest remaining delta of the current chain, unless it is newer than @last (D7). Returns 1 if a delta was
 * deleted, 0 if not, or a negative error. */
[[nodiscard]] int stream_expire(struct stream *s, const struct repository_delta *last, struct err *e);

/* Downloads and authenticates the delta with the chain and number in @delta, and a few that follow it (D4). Sets @delta
 * to the last of them, with the sum of their `bytes`. Returns 1 on success, 0 if the first delta is missing, damaged or
 * too large for the free space, or a negative error. */
[[nodiscard]] int stream_fetch(struct stream *s, struct repository_delta *delta, struct err *e);
/* Writes the deltas from the last stream_fetch() to s->disks, and flushes the disks. */
[[nodiscard]] int stream_apply(struct stream *s, struct err *e);

#endif
