/* SPDX-License-Identifier: Apache-2.0
 * Copies the files of an open replica to another file system, and then continues on the copy (V56).
 *
 * Functions are [worker], one at a time, unless they are marked otherwise. Until replica_move_adopt(), the replica is
 * only read, and may be in use. */
#ifndef KEDGE_VOLUME_REPLICA_MOVE_H
#define KEDGE_VOLUME_REPLICA_MOVE_H

#include "volume/replica/replica.h"

#define MOVE_BATCH_BYTES (8U << 20)

enum move_file { MOVE_DATA, MOVE_EPOCHS, MOVE_SUMS, MOVE_FILES };

struct replica_move;

/* [any] From now on, writes are noted. @sums are those of @r, or NULL. If @r is read-only, this is [worker], and the
 * copy will be opened as after a power loss. */
struct replica_move *replica_move_new(struct volume_replica *r, struct sums *sums);
/* [any] The replica is untouched, and the copy stays where it is. */
void replica_move_free(struct replica_move *m);

/* [any] Let go of the replica, even while replica_move_begin(), _copy() or _complete() waits for the new disk. That
 * call will fail or do no harm. Only replica_move_free() may follow. False: try again. */
[[nodiscard]] bool replica_move_detach(struct replica_move *m);

/* [any] After each write to a file of @r. @r may be NULL. */
void replica_move_note(struct volume_replica *r, enum move_file file, uint64_t offset, uint64_t length);

/* Create the files in the empty directory @folder, which this takes. */
[[nodiscard]] int replica_move_begin(struct replica_move *m, int folder, struct err *e);
/* Copy up to MOVE_BATCH_BYTES, sync them and read them back. After an error, the move must be given up. */
[[nodiscard]] int replica_move_copy(struct replica_move *m, struct err *e);

struct move_progress {
	uint64_t left;   /* bytes */
	unsigned passes; /* over the data that have ended */
};
struct move_progress replica_move_progress(struct replica_move *m);

/* [any] While nothing else uses the replica: take its metadata from memory. */
[[nodiscard]] int replica_move_take_meta(struct replica_move *m, struct err *e);
/* Make the copy durable. It is a replica in the same incarnation if nothing is left to copy, and the original was not
 * used since replica_move_take_meta(). */
[[nodiscard]] int replica_move_complete(struct replica_move *m, struct err *e);
/* Last of all. The original is poisoned if a write to it turns out to have failed. */
[[nodiscard]] int replica_move_check(struct replica_move *m, struct err *e);
/* The copy is the directory @dir now. The descriptors of the replica keep their numbers. It has no seal. */
void replica_move_adopt(struct replica_move *m, const char *dir);

/* [any] The sequence number of its state when it was opened or moved. Files that it has left behind have no higher one.
 */
uint64_t replica_move_sequence(const struct volume_replica *r);

/* [any] */
bool volume_replica_is_poisoned(const struct volume_replica *r);

#endif
