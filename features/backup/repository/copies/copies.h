/* SPDX-License-Identifier: Apache-2.0
 * kedge-backup's access to the built-in target, where a repository consists of equal directories ("copies") on several
 * nodes (docs/internals/snapshots.md, B14). The "owner" is the process that may change the repository (B9); any other
 * process is a "reader". A "shadow" is a file that holds a disk's snapshot as a reflink (B18). */
#ifndef KEDGE_REPOSITORY_COPIES_COPIES_H
#define KEDGE_REPOSITORY_COPIES_COPIES_H

#include "features/backup/repository/internal.h"

/* ---- link.c: an encrypted connection to another node, for one thread at a time ---- */

struct link {
	int fd;
	struct record *record;
	struct buf plain; /* decrypted bytes that were received, but not consumed yet */
};

/* Initializes @l with the socket @fd, which it takes over, and the session @keys from kedged's handshake. */
[[nodiscard]] int link_open(struct link *l, int fd, const struct message_bin *keys, struct err *e);
/* Sends one frame with @message and @payload, which may be NULL. All errors are -EIO, and leave the link unusable. */
[[nodiscard]] int link_send(struct link *l, const struct message_type *type, const void *message,
			    const struct buf *payload, struct err *e);
/* Receives one frame: the message into @ret, and the payload into @ret_payload, whose content is replaced. With
 * @may_idle, waits for the start of the frame as long as the peer is alive. Errors are as for link_send(). */
[[nodiscard]] int link_receive(struct link *l, bool may_idle, const struct message_type *type, void *ret,
			       struct buf *ret_payload, struct err *e);

/* ---- copy.c: one copy of the repository, on this node or another ---- */

#define COPY_MISSING "its copy of the snapshots is missing" /* the text of the error -ENOMEDIUM */

/* The requests that a copy performs. The numbers are part of the wire protocol. */
enum copy_verb {
	COPY_OPEN = 1, /* opens the directory `name`; always the first request */
	COPY_PUT,
	COPY_GET,
	COPY_REMOVE,
	COPY_LIST, /* returns an array of struct target_file, with little-endian sizes */
	COPY_ROOM, /* succeeds if the copy has space for `length` more bytes */
	/* These requests read the shadow `name` (B18). A range consists of whole sectors within one extent. */
	COPY_SHADOW_READ,  /* returns a range, after verifying its checksums */
	COPY_SHADOW_CHECK, /* only verifies a range; see check_extent() for the optional payload */
	COPY_SHADOW_MAP,   /* returns a bitmap of the extents that may have data */
	COPY_SHADOW_USAGE, /* returns the bytes that the copy's shadows take: 8 bytes, little-endian */
	/* These requests change shadows, and are accepted only from the repository's owner. */
	COPY_SHADOW_PREPARE, /* creates the directory for the engine's shadows; fails without reflinks */
	COPY_SHADOW_WRITE,   /* writes the payload at `offset` in the shadow file */
	COPY_SHADOW_SHARE,   /* reflinks the range from the shadow whose ID is the payload */
	COPY_SHADOW_SAVE,    /* saves progress; `offset` counts the complete extents, `length` all */
	/* These requests change nothing, so readers may send them too. */
	COPY_SHADOW_DIGEST, /* hashes the checksums of `length` extents, from extent `offset` (B21) */
	COPY_HASH,          /* returns the SHA-256 of the file `name` */
	COPY_SHADOW_HASH,   /* verifies a range, and returns the SHA-256 of each of its blocks */
	/* Returns a byte for each piece of the extent at `offset`: 1 if the piece has the same disk addresses and
	 * checksums in the shadow whose ID is the payload. */
	COPY_SHADOW_COMPARE,
	COPY_LIST_LINKED, /* like COPY_LIST, but only the files that are linked from the older copy with the ID `offset`
			   */
	/* These requests are accepted only from the repository's owner (B25). */
	COPY_SHADOW_INHERIT, /* like COPY_SHADOW_SHARE, but also takes the checksums; fails without reflinks */
	COPY_LINK,           /* links files of the directory `name` from older copies; the payload has their IDs */
	COPY_RESUME,         /* takes over the older copies' unfinished transfers, and marks this copy as unfinished */
};

/* One request to a copy. */
struct copy_call {
	uint32_t verb;
	char name[sizeof(struct target_name)];
	uint64_t offset, length;
	/* The remaining fields are used only by COPY_OPEN. */
	uint64_t generation; /* the owner's generation; 0: a reader, which may write only lock files */
	bool is_new;
	bool may_use_headroom; /* may use the space that is kept for collections; new points and copies may not */
};

#define OLDER_COPIES_MAX 8 /* more exist only until kedged has erased them */

/* Another directory of the same repository on the same node, with a lower ID. */
struct older_copy {
	int fd;
	uint64_t id;
};

/* One copy of the repository. A remote copy uses @link; a local copy uses the fields after @link. */
struct copy {
	pthread_mutex_t mutex;
	char node[NAME_BYTES_MAX];
	struct copy_call opening;
	uint64_t former;    /* the ID of the node's former copy; 0: none */
	struct err failure; /* set once the copy is unusable: it could not be opened, or its link broke */

	struct link link; /* link.record is NULL if the copy is on this node */
	struct repository_location location;
	struct target directory;
	int reserve;
	struct older_copy older[OLDER_COPIES_MAX]; /* opened only for the owner */
	size_t n_older;
};

/* [main] Initializes @c for the copy @given; needs root. @fd is the socket to the copy's node, which @c takes over, or
 * -1 for a local copy below the directory @root. @reserve is the file with the number of bytes that must stay free. If
 * a local directory cannot be opened, only the later requests fail. */
[[nodiscard]] int copy_open(struct copy *c, const struct repository_copy *given, int fd, const char *root, int reserve,
			    struct err *e);
/* [main] Prepares to serve a local copy to another node; needs root. Takes over the socket @fd, receives COPY_OPEN, and
 * opens the requested directory below @root. @reserve is as for copy_open(). */
[[nodiscard]] int copy_accept(const struct repository_copy *given, int fd, const char *root, int reserve,
			      struct err *e);
/* [any] Performs the request @call on the local or remote copy @c. @in is the request's payload, and @ret receives the
 * response's payload. Both may be NULL. */
[[nodiscard]] int copy_call(struct copy *c, const struct copy_call *call, const struct buf *in, struct buf *ret,
			    struct err *e);
/* Checks that the local copy @c may grow by @bytes. -ENOSPC: the space is not free, or is reserved for volumes. */
[[nodiscard]] int copy_check_room(const struct copy *c, uint64_t bytes, struct err *e);
/* Runs REPOSITORY_SERVE: answers the requests on the link from copy_accept(), until that link closes. */
int serve_run(struct repository *r, struct err *e);

/* ---- reuse.c: fills a new local copy from older ones (B25) ---- */

/* [main] Opens the older copies of the local copy @c below the directory @root; needs root. */
void reuse_open(struct copy *c, const char *root);
/* Performs COPY_LINK or COPY_RESUME. The caller has checked that the current owner sent it. */
[[nodiscard]] int reuse_change(struct copy *c, const struct copy_call *call, const struct buf *in, struct err *e);
/* Performs COPY_LIST_LINKED. The list is empty if the node has no such older copy. */
[[nodiscard]] int reuse_list_linked(struct copy *c, const struct copy_call *call, struct buf *ret, struct err *e);

/* ---- catch_up.c: the owner's side of B25. Functions are [main]. ---- */

/* Has each new copy link those files of @directory that its node has already. */
[[nodiscard]] int catch_up_link(struct repository *r, const char *directory, struct err *e);
/* Has each new copy continue the transfers that were interrupted on its node. Call this after linking all files. */
[[nodiscard]] int catch_up_resume(struct err *e);
/* Lets kedged erase the new copies, which have no space to be completed. */
void catch_up_abandon(void);
/* Replaces @ret by the files of @directory that need no verification, because discarding the former copies does not
 * give them up. The list is empty unless the request is a MIRROR with `reads_changes`. */
void catch_up_list_linked(const struct repository *r, const char *directory, struct buf *ret);
/* Returns whether a check of all files may skip @copy, because the request is only for the new copies. */
bool catch_up_skips(const struct repository *r, const struct copy *copy);
/* Keeps those of @files that are in the listing @others if @is_in_others is true, and otherwise the rest. */
void catch_up_filter(struct buf *files, const struct buf *others, bool is_in_others);

/* ---- mirror.c: presents all copies as one target. Functions are [main] unless marked otherwise. ---- */

/* Receives the list of copies from the supervisor, opens them, and makes them the target of @r. Needs root. */
[[nodiscard]] int copies_open(struct repository *r, struct err *e);
/* Sends COPY_OPEN to each copy. For the owner, this fences earlier owners, and then makes the copies equal (B14, steps
 * 1 and 2). Does nothing for other targets than the built-in one. */
[[nodiscard]] int copies_prepare(struct repository *r, struct err *e);
/* Returns the number of copies, which is 0 for other targets than the built-in one. */
size_t copies_count(void);
/* Returns copy number @i. A copy on this node, if there is one, is number 0. */
struct copy *copies_at(size_t i);
/* Runs REPOSITORY_MIRROR, after copies_prepare(): checks that the copies are complete, and gives each copy the shadows
 * that it lacks. If the request has a `read_percent`, also verifies and repairs the copies. */
int mirror_run(struct repository *r, struct err *e);
/* Authenticates the repository's file `config` in @config with @key. If it is damaged, reads it again from all copies.
 * @key is kept for later checks, and must stay valid. */
[[nodiscard]] int copies_read_config(const struct key *key, struct buf *config, struct err *e);
/* [any] Records that a copy is damaged, which the operation's result reports as `has_damage`. */
void copies_note_damage(void);
/* [any] Returns true if copies_note_damage() was called. */
bool copies_have_damage(void);

/* The state of one file across all copies. */
enum file_health {
	FILE_INTACT, /* intact in every copy that responds, or deleted from all copies */
	FILE_UNEVEN, /* missing from some copies, and intact in the others */
	FILE_DAMAGED,
	FILE_LOST, /* damaged or unreadable, and no copy has an intact version */
};

/* Reads the file @name in every copy; the owner also repairs it. Returns the enum file_health that the file had before
 * the repair, or a negative error. */
[[nodiscard]] int copies_check_file(const char *name, struct err *e);

/* ---- scrub.c: verifies the files in all copies (B22). Functions are [main]. ---- */

/* How long a reader waits before it checks again for a file that seems to be missing. The owner changes one copy after
 * the other, so the copies differ briefly. */
#define COPIES_SETTLE (2 * USEC_PER_SEC)

/* The numbers of damaged files that a check has found. Zero-initialize. */
struct copy_damage {
	int64_t repairable, lost;
};

/* Checks the repository's files, except shadows, in every copy, and adds the findings to @damage. Only the request's
 * `read_percent` of the packs are read. The index must be loaded. */
[[nodiscard]] int copies_check_files(struct repository *r, struct copy_damage *damage, struct err *e);
/* Like copies_check_files(), but also checks the shadows of all restore points. */
[[nodiscard]] int copies_check_all(struct repository *r, struct copy_damage *damage, struct err *e);
/* Runs REPOSITORY_SCRUB: checks every file in every copy, and repairs nothing. -EBADMSG: damage was found. */
int scrub_run(struct repository *r, struct err *e);

#endif
