/* SPDX-License-Identifier: Apache-2.0
 * The files of the audit trail. Every function that takes a directory is [worker]; the others are [any].
 *
 * Each node has one chain per stream, stored in segments: DIR/audit/NUMBER-STREAM-ORDER.jsonl. Only one process ever
 * appends to a segment, so a copy on another node is always a prefix of it, even after the node was restored. The
 * copies have the same names, in the same directory. Segments are data files (base/storage/data_file.h). */
#ifndef KEDGE_AUDIT_FILES_H
#define KEDGE_AUDIT_FILES_H

#include "features/audit/entry.h"

#define SEGMENT_BYTES_MAX      (1u << 20)
#define SEGMENT_BATCH_BYTES    (64u << 10) /* the most that is ever written but not synced */
#define SEGMENT_NAME_BYTES_MAX 64
#define TRAIL_BYTES_MIN        (32u << 20) /* and the default size of the actions; the refusals get a quarter */
#define CHAIN_SEGMENTS_MAX     4096        /* a start each day for longer than the longest retention */
#define CHAIN_SEGMENTS_FEW     256         /* chains on disk may have been cut to this many */
#define COPIED_NODES_MAX       8           /* whose trails one node keeps */

/* Refusals have their own chain and bound, so that strangers cannot displace the record of actions. */
enum stream { STREAM_ACTIONS, STREAM_REFUSALS, STREAMS };

struct segment {
	uint32_t number; /* of the node (M17) */
	enum stream stream;
	uint64_t order; /* rises within a chain; 0: no segment */
	uint64_t bytes; /* its size, or a position in it */
};

/* Sorted by node, stream and order. free() @v. */
struct segments {
	struct segment *v;
	size_t n;
};

/* How full a chain is. The times are orders of segments. */
struct chain_usage {
	usec_t oldest;     /* 0: it is empty */
	usec_t half_since; /* its newest segments have taken half of its limit since then; 0: it has less than that */
	bool is_full;
};

/* ---- segment.c ---- */

void segment_name(const struct segment *s, char ret[SEGMENT_NAME_BYTES_MAX]);
bool segment_parse_name(const char *name, struct segment *ret);
bool segment_same_chain(const struct segment *a, const struct segment *b);
/* Those of the chain of @of; all if it is NULL. A missing directory is empty. */
[[nodiscard]] int segments_list(const char *dir, const struct segment *of, struct segments *ret, struct err *e);
/* Is the chain so large that its oldest segments may have expired, in a trail of the size @trail_bytes? */
bool segments_are_full(const struct segments *chain, uint64_t trail_bytes);
struct chain_usage segments_usage(const struct segments *chain, uint64_t trail_bytes);
/* Make room in the chain of the new segment @kept. */
void segments_expire(const char *dir, const struct segment *kept, uint64_t trail_bytes);

/* A descriptor, or a negative errno. */
[[nodiscard]] int segment_open(const char *dir, const struct segment *s, int flags, struct err *e);
void segment_remove(const char *dir, const struct segment *s);
/* The length of @p without what a crash may have left of the last batch: an incomplete line, or zeros. */
size_t segment_intact(const uint8_t *p, size_t n);
/* Replace the content of @ret with the intact part. */
[[nodiscard]] int segment_read(const char *dir, const struct segment *s, struct buf *ret, struct err *e);
/* Set s->bytes to the intact length, and append the last line, if any, to @ret_line. */
[[nodiscard]] int segment_read_end(int fd, struct segment *s, struct buf *ret_line);
/* Append the complete lines from @cursor on, at most @bytes_max and from one segment, to @ret. @cursor moves to where
 * they begin; if nothing is left before @end, to @end. */
[[nodiscard]] int segment_read_from(const char *dir, struct segment *cursor, const struct segment *end,
				    size_t bytes_max, struct buf *ret, struct err *e);
/* Durably write one batch at s->bytes, and advance that. On failure, the file is cut back. */
[[nodiscard]] int segment_append(const char *dir, int fd, struct segment *s, struct message_bin batch, struct err *e);
/* Replace the file by an encrypted one, and leave it to data_files_sweep(). Nothing may append to it meanwhile. Returns
 * 1, or 0 if it is not plain. */
[[nodiscard]] int segment_encrypt(const char *dir, const struct segment *s, struct err *e);
/* Create the directory. -ENOSPC: the remaining space is left to the Raft log and the state. */
[[nodiscard]] int segments_prepare(const char *dir, struct err *e);

/* ---- writer.c ---- */

/* The actions that mark the end of a run. */
#define WRITER_STOP        "audit.stop"
#define WRITER_INTERRUPTED "audit.interrupted"

/* Zero-initialize, and set the number and the stream in @end. */
struct writer {
	struct segment end;       /* of what is durable */
	struct entry_link head;   /* the entry there */
	uint64_t trail_bytes;     /* may be set between writes; at least TRAIL_BYTES_MIN counts */
	struct chain_usage usage; /* after the last call of writer_append() */
	bool is_loaded;
	bool is_open;         /* this process may append to @end */
	bool was_interrupted; /* the loaded chain does not end with a marker */
};

/* Find the end of the chain, unless that is known. */
[[nodiscard]] int writer_load(const char *dir, struct writer *w, struct err *e);
/* Seal and write @drafts. Those that are not durable remain in it. */
[[nodiscard]] int writer_append(const char *dir, struct writer *w, struct buf *drafts, struct err *e);

/* ---- copy.c ---- */

/* Add to a copy those of @lines that continue it at at->bytes. In any case, at->bytes becomes the copy's length. */
[[nodiscard]] int copy_append(const char *dir, uint32_t own_number, struct segment *at, struct message_bin lines,
			      uint64_t trail_bytes, struct err *e);

/* ---- check.c ---- */

/* An entry that a segment must contain. */
struct anchor {
	struct segment segment;
	struct entry_link link;
	char holder[NAME_BYTES_MAX]; /* the node with the copy; empty: the writer's memory */
};

/* The arrays are in buffers. Zero-initialize. */
struct check_result {
	uint64_t entries, anchored;
	struct buf anchors;  /* struct anchor each, without a holder */
	struct buf problems; /* struct check_problem each */
};

struct check_problem {
	char file[SEGMENT_NAME_BYTES_MAX];
	char text[240];
};

/* Check each copy by itself, and return its last valid entry as an anchor. */
void check_copies(const char *dir, uint32_t own_number, struct check_result *ret);
/* Check this node's chains, and compare them with @anchors. */
void check_own(const char *dir, uint32_t own_number, const struct anchor *anchors, size_t n, struct check_result *ret);
void check_result_free(struct check_result *r);

/* ---- search.c ---- */

#define SEARCH_LIMIT_MAX     1000
#define SEARCH_KEY_BYTES_MAX 160

/* Empty text matches everything. The text is encoded as in the entries. */
struct search {
	char text[AUDIT_FIELDS][PRINCIPAL_BYTES_MAX]; /* action: a prefix; object: a part; the others: equal */
	char words[PRINCIPAL_BYTES_MAX];              /* each is a part of any field, in any case */
	char since[SEARCH_KEY_BYTES_MAX], before[SEARCH_KEY_BYTES_MAX]; /* bounds of the key */
	size_t limit;

	struct search_hit *hits; /* newest first, after search_trim() */
	size_t n_hits;
};

struct search_hit {
	char key[SEARCH_KEY_BYTES_MAX]; /* begins with the time */
	struct buf line;
};

/* Keep the newest of @lines that match; returns how many match. */
size_t search_lines(struct search *s, struct message_bin lines);
/* The same for all segments, own and copied. */
[[nodiscard]] int search_files(const char *dir, struct search *s, struct err *e);
/* Sort the hits, and drop duplicates and those beyond the limit. */
void search_trim(struct search *s);
void search_free(struct search *s);

static inline struct message_bin bytes_of(const struct buf *b)
{
	return (struct message_bin){b->data, b->len};
}

#endif
