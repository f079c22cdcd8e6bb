/* SPDX-License-Identifier: Apache-2.0
 * What an engine notes about its pools in DIR/pool-notes, where it outlasts each of them (V56).
 *
 * @dir is the data directory. Everything is [worker], and returns 0 or a negative errno. */
#ifndef KEDGE_VOLUME_POOL_NOTES_H
#define KEDGE_VOLUME_POOL_NOTES_H

#include "volume/core/pace.h"
#include "volume/pool/pool_files.h"

/* The move that has led a replica to its pool. */
struct place_note {
	uint8_t id[VOLUME_ID_BYTES];
	uint64_t history; /* of the node; a note of another one may be outdated */
	struct move_name move;
	bool is_damaged; /* then nothing else is known */
};

/* After an error with @ret_may_count, the file may have the new content. */
[[nodiscard]] int notes_put_place(const char *dir, const struct place_note *note, bool *ret_may_count);
[[nodiscard]] int notes_remove_place(const char *dir, const uint8_t id[VOLUME_ID_BYTES]);
/* At the start: append a struct place_note for each, and remove unfinished notes. */
[[nodiscard]] int notes_read_places(const char *dir, struct buf *ret, struct err *e);

/* V58: the highest epoch that a replica has obeyed. It is not synced, so it counts only until the next reboot. A note
 * that cannot be written is removed. */
void notes_put_epoch(const char *dir, const uint8_t id[VOLUME_ID_BYTES], uint32_t epoch);
void notes_remove_epoch(const char *dir, const uint8_t id[VOLUME_ID_BYTES]);
/* False: there is none. */
bool notes_read_epoch(const char *dir, const uint8_t id[VOLUME_ID_BYTES], uint32_t *ret);

/* V77: the usual flush times of the disk with @identity. The note is not synced. */
struct speeds_note {
	uint64_t identity;
	usec_t usual[PACE_CLASSES];
};

[[nodiscard]] int notes_put_speeds(const char *dir, const char *pool, const struct speeds_note *note);
/* The times are 0 if the note is missing or damaged, or names another disk. */
struct speeds_note notes_read_speeds(const char *dir, const char *pool, uint64_t identity);

/* The disk of a pool, and perhaps an erased replica that may have left something on it. */
struct cleanup_note {
	char pool[NAME_BYTES_MAX];
	uint64_t identity;
	bool has_id;
	uint8_t id[VOLUME_ID_BYTES];
};

/* [any] */
void notes_add_cleanup(const struct cleanup_note *note, struct buf *text);
[[nodiscard]] int notes_put_cleanup(const char *dir, const struct buf *text);
/* Append a struct cleanup_note for each line that can be read. */
void notes_read_cleanup(const char *dir, struct buf *ret);

#endif
