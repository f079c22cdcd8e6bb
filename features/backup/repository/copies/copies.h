/* SPDX-License-Identifier: Apache-2.0
 * The built-in target: equal directories on several nodes (docs/internals/snapshots.md, B14). */
#ifndef KEDGE_REPOSITORY_COPIES_COPIES_H
#define KEDGE_REPOSITORY_COPIES_COPIES_H

#include "features/backup/repository/internal.h"

/* ---- link.c: frames over a bulk link, each a message and a payload. One thread at a time. ---- */

struct link {
	int fd;
	struct record *record;
	struct buf plain; /* received, and not consumed yet */
};

/* Takes @fd. */
int link_open(struct link *l, int fd, const struct message_bin *keys, struct err *e) KEDGE_MUST_CHECK;
/* All errors are -EIO, and leave the link unusable. */
int link_send(struct link *l, const struct message_type *type, const void *message, const struct buf *payload,
	      struct err *e) KEDGE_MUST_CHECK;
/* @may_idle: wait as long as the peer lives. Replaces the content of @ret_payload. */
int link_receive(struct link *l, bool may_idle, const struct message_type *type, void *ret, struct buf *ret_payload,
		 struct err *e) KEDGE_MUST_CHECK;

/* ---- copy.c: one directory, here or on another node ---- */

#define COPY_MISSING "its copy of the snapshots is missing" /* with -ENOMEDIUM */

/* The numbers are on the wire. */
enum copy_verb {
	COPY_OPEN = 1, /* always first; `name` is the directory */
	COPY_PUT,
	COPY_GET,
	COPY_REMOVE,
	COPY_LIST, /* the answer is an array of struct target_file, with little-endian sizes */
	COPY_ROOM, /* succeeds if `length` more bytes fit */
	/* On the shadow `name` (B18). A range is whole sectors within one extent. */
	COPY_SHADOW_READ,  /* verified by its checksums */
	COPY_SHADOW_CHECK, /* the same, without sending it; see check_extent() for the payload */
	COPY_SHADOW_MAP,   /* a bit for each extent that may have data */
	COPY_SHADOW_USAGE, /* of the directory `name`: 8 bytes, little-endian */
	/* Only for the owner. */
	COPY_SHADOW_PREPARE, /* create the directory for the engine; fails without reflinks */
	COPY_SHADOW_WRITE,   /* at `offset` in the file */
	COPY_SHADOW_SHARE,   /* take the range from the shadow whose ID is the payload */
	COPY_SHADOW_SAVE,    /* `offset` of the `length` extents of a transfer are complete */
	/* For readers too. */
	COPY_SHADOW_DIGEST, /* of the checksums of `length` extents from number `offset` on (B21) */
	COPY_HASH,          /* the SHA-256 of the file `name` */
};

struct copy_call {
	uint32_t verb;
	char name[sizeof(struct target_name)];
	uint64_t offset, length;
	/* COPY_OPEN */
	uint64_t generation; /* of the owner; 0: a reader, which may write only locks */
	bool is_new;
	bool may_use_headroom; /* which new points and new copies must leave */
};

struct copy {
	pthread_mutex_t mutex;
	char node[NAME_BYTES_MAX];
	struct copy_call opening;
	struct err failure; /* why it cannot be used any more */

	struct link link; /* without a record if the copy is on this node */
	struct repository_location location;
	struct target directory;
	int reserve;
};

/* [main] As root. Takes @fd. @reserve is the descriptor of the location's `file`. */
int copy_open(struct copy *c, const struct repository_copy *given, int fd, const char *root, int reserve,
	      struct err *e) KEDGE_MUST_CHECK;
/* [main] As root: take the link of @given, and open the directory that the other node asks for. */
int copy_accept(const struct repository_copy *given, int fd, const char *root, int reserve,
		struct err *e) KEDGE_MUST_CHECK;
/* [any] @in and @ret may be NULL. */
int copy_call(struct copy *c, const struct copy_call *call, const struct buf *in, struct buf *ret,
	      struct err *e) KEDGE_MUST_CHECK;
/* On the copy's node. -ENOSPC: volumes may need that space. */
int copy_check_room(const struct copy *c, uint64_t bytes, struct err *e) KEDGE_MUST_CHECK;
int serve_run(struct repository *r, struct err *e);

/* ---- mirror.c: all copies as one target. [main] ---- */

/* As root: receive the copies, and open them. */
int copies_open(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
/* Greet the copies. An owner fences them and makes them equal. Does nothing for other targets. */
int copies_prepare(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
/* The one on this node comes first. Other targets have none. */
size_t copies_count(void);
struct copy *copies_at(size_t i);
int mirror_run(struct repository *r, struct err *e);
/* Replace @config if it is damaged, which only @key can show. That must stay valid. */
int copies_read_config(const struct key *key, struct buf *config, struct err *e) KEDGE_MUST_CHECK;
/* [any] For the result's `has_damage`. */
void copies_note_damage(void);
bool copies_have_damage(void);

enum file_health {
	FILE_INTACT, /* in every copy that responds, or deleted from all */
	FILE_UNEVEN, /* a copy lacks it */
	FILE_DAMAGED,
	FILE_LOST, /* no copy has it intact */
};

/* Read a file in every copy. Returns the health that it had; the owner repairs it. */
int copies_check_file(const char *name, struct err *e) KEDGE_MUST_CHECK;

/* ---- scrub.c: B22. [main] ---- */

/* An owner changes one copy after the other, so a reader looks again before it calls a file missing. */
#define COPIES_SETTLE (2 * USEC_PER_SEC)

/* Numbers of files. Zero-initialize. */
struct copy_damage {
	int64_t repairable, lost;
};

/* Check all files but shadows, and of the packs the request's sample. The index must be loaded. */
int copies_check_files(struct repository *r, struct copy_damage *damage, struct err *e) KEDGE_MUST_CHECK;
/* The same with shadows. */
int copies_check_all(struct repository *r, struct copy_damage *damage, struct err *e) KEDGE_MUST_CHECK;
int scrub_run(struct repository *r, struct err *e);

#endif
