/* SPDX-License-Identifier: Apache-2.0
 * The protocol between kedge-backup, which runs one operation on one repository, and its supervisor.
 *
 * Standard input is a SOCK_SEQPACKET socket. Each datagram is one message (proto/message.h) with at most one
 * descriptor (base/fdpass.h). The process may start as root: it opens its directories and then drops its privileges.
 *
 *   supervisor                          kedge-backup
 *   request, location            ->
 *   file, copy...                ->                     only for REPOSITORY_COPIES
 *                                <-     ready           BACKUP, RESTORE, EXPORT: the target works
 *   disk..., file..., start      ->                     may also be sent without waiting for `ready`
 *                                <-     progress        at least every few seconds while anything moves
 *                                <-     point, disk, file, entry
 *                                <-     commit          operations of the owner, any number of times
 *   answer                       ->
 *                                <-     result          always last
 *
 * To cancel, close the socket or send SIGTERM: the process removes its lock and exits. SIGKILL is safe at any time.
 * A process that is silent for REPOSITORY_SILENCE hangs in its target and should be killed.
 *
 * The store keeps a generation, a revision and an opaque state for each repository (docs/internals/backup-protocol.md,
 * B9 and B10). Operations of the owner get all three, and run one at a time. The others may run anywhere, at any time.
 */
#ifndef KEDGE_REPOSITORY_PROTOCOL_H
#define KEDGE_REPOSITORY_PROTOCOL_H

#include "proto/proto.h"

#define REPOSITORY_PROGRAM            "kedge-backup"
#define REPOSITORY_MESSAGE_BYTES_MAX  (64u << 10)
#define REPOSITORY_STATE_BYTES_MAX    (12u << 10) /* usually below 500 */
#define REPOSITORY_ID_BYTES           DIGEST_BYTES_MAX
#define REPOSITORY_NOTE_BYTES_MAX     256
#define REPOSITORY_DISKS_MAX          16
#define REPOSITORY_COPIES_MAX         4
#define REPOSITORY_FILES_MAX          16
#define REPOSITORY_FILE_BYTES_MAX     (1u << 30)
#define REPOSITORY_PASSWORD_BYTES_MIN 32        /* it must be random: the key derivation is cheap */
#define REPOSITORY_SHADOWS            "shadows" /* a directory in each copy */
#define REPOSITORY_SILENCE            (120 * USEC_PER_SEC)
#define HEARTBEAT_RING                32 /* names that are used in turn */
#define HEARTBEAT_BYTES_MAX           (1u << 20)

enum repository_operation {
	/* Operations of the owner. */
	REPOSITORY_BACKUP = 1, /* disks and files become a point; creates the repository if the state is empty */
	REPOSITORY_COLLECT,    /* forget `point` and what `keep` does not cover, then free the space */
	REPOSITORY_REPAIR,     /* VERIFY, then drop what is damaged, so that the next backup sends it again */
	REPOSITORY_DESTROY,    /* delete the repository; a new one at its path needs an empty state */
	/* Readers. Pass the state if there is one: it hides forgotten points and detects a replaced repository. */
	REPOSITORY_LIST,    /* sends each point, oldest first */
	REPOSITORY_SHOW,    /* sends `point`, its disks, and its files as memory files */
	REPOSITORY_RESTORE, /* writes the named disks of `point`, and flushes them */
	REPOSITORY_VERIFY,  /* checks all points and reads `read_percent` of the packs; sends each point */
	REPOSITORY_EXPORT,  /* serves the disks of `point` by name over NBD, read-only, on the socket of `start` */
	/* These need no repository and no password. */
	REPOSITORY_PROBE,  /* writes, lists, reads and deletes a file below `path`, and measures the space */
	REPOSITORY_BROWSE, /* sends an entry for each directory directly below `path` */
	/* Only for REPOSITORY_COPIES. */
	REPOSITORY_MIRROR, /* as the owner: fences the copies, and gives each the files of the others */
	REPOSITORY_SERVE,  /* answers another node on the link of its only `copy`, until that closes */
	/* Needs no password. */
	REPOSITORY_PROTECT, /* extends the S3 Object Lock of all files, if the bucket has a default retention */
	/* A reader of REPOSITORY_COPIES that needs all of them, and takes no lock. */
	REPOSITORY_SCRUB, /* reads every file in every copy (B22) */
	/* A reader. */
	REPOSITORY_FORESEE, /* fails as COLLECT would; otherwise sends each point that COLLECT would forget */
	/* Needs no ownership, and takes no lock. */
	REPOSITORY_DELTAS, /* answers each `step` with a `step`, until it is cancelled or one fails */
	/* The same for the heartbeats at `path`, without a repository. A `file` comes first, and carries their content.
	 */
	REPOSITORY_ANNOUNCE, /* creates the path */
	REPOSITORY_LISTEN,
	/* Readers like RESTORE. Their disks are exports as in proto/fetch.h, and have the volume's size in `bytes`. */
	REPOSITORY_FETCH_MAP,    /* marks blocks as absent: at least those that are not zeroes */
	REPOSITORY_FETCH_ABSENT, /* fills them, or reports them as damaged */
	REPOSITORY_FETCH_WANTED, /* the same for those that clients wait for, until none is absent */
	/* Needs no password. */
	REPOSITORY_FIND, /* fails unless `path` has a repository */
};

/* The newest point of each of so many hours, days and so on, in local time. All zero: keep everything. Named points and
 * the newest point are always kept. */
struct repository_keep {
	uint32_t last, hourly, daily, weekly, monthly, yearly;
	uint64_t within_sec; /* before the third newest point */
};

#define REPOSITORY_SLICES 100

struct repository_request {
	uint32_t operation;
	char cache[PATH_BYTES_MAX]; /* a directory for this repository alone; created if missing, disposable */
	uint64_t generation, revision;
	struct message_bin state;
	/* BACKUP: the base; empty: none. COLLECT: a point to forget, even a named one or the newest.
	 * SHOW, RESTORE, EXPORT: empty means the newest.
	 * PROBE: the content of its file, which then stays from `ready` until `start`. */
	char point[REPOSITORY_ID_BYTES];
	char previous[REPOSITORY_ID_BYTES];  /* RESTORE: see REPOSITORY_HOLDS_PREVIOUS. PROBE: another's `point` */
	char spare[8 * REPOSITORY_ID_BYTES]; /* COLLECT: points to keep, separated by spaces */
	struct repository_keep keep;
	/* COLLECT: forget missing and damaged points instead of applying `keep` (B13). MIRROR: do not check the points.
	 */
	bool accept_loss;
	/* VERIFY, REPAIR: from `first_slice` on. RESTORE: of the shadows, before `ready`. MIRROR: 100 repairs all
	 * copies. */
	uint32_t read_percent;
	uint64_t bytes_per_sec; /* to and from the target; 0: unlimited */
	uint64_t quota_bytes; /* BACKUP: of the repository; 0: unlimited. MIRROR: what a new copy must be able to add */
	uint64_t repack_bytes;  /* COLLECT: the most that one run rewrites; 0: 1 GiB */
	uint32_t patience_sec;  /* for a target that stalls or asks for a retry; 0: 60 */
	bool wants_shadows;     /* BACKUP: prepare the copies for them. MIRROR: fail unless all copies can take them */
	uint64_t held_before;   /* COLLECT: intact points with a lower number are not forgotten */
	bool wants_digests;     /* BACKUP: of shadows (B21) */
	bool reads_changes;     /* RESTORE: `read_percent` leaves out the blocks that are shared with `previous` */
	uint64_t deltas_before; /* COLLECT: also delete the deltas of chains with a lower number */
	bool shares_link;       /* with deltas, which many requests at a time would crowd out */
	char reader[NAME_BYTES_MAX]; /* this cluster, if the repository is another's: its lock names it (B11) */
	uint32_t first_slice;        /* VERIFY: of the REPOSITORY_SLICES, into which packs are divided by their names */
	bool lists_clusters; /* BROWSE: directories that are not named like a cluster's ID are not even opened */
	bool wants_lookup;   /* lookup files are written and verified, or else read instead of the index (B24) */
};

enum repository_target {
	REPOSITORY_DIRECTORY = 1,
	REPOSITORY_S3,
	REPOSITORY_AZURE,
	REPOSITORY_COPIES,
	REPOSITORY_NFS,
	REPOSITORY_SMB
};

struct repository_location {
	uint32_t target;
	char url[PATH_BYTES_MAX];  /* an existing directory, or the URL of a share, bucket or container */
	char path[PATH_BYTES_MAX]; /* below it, such as "prefix/CLUSTER/VM"; of A-Z a-z 0-9 . _ - and / */
	char region[NAME_BYTES_MAX];
	char account[256]; /* S3: the access key ID. Azure: the account; empty for a SAS token. SMB: the user */
	char secret[PATH_BYTES_MAX]; /* S3: the secret key. Azure: the account key or the SAS token. SMB: the password
				      */
	char password[256];
	struct message_bin ca; /* PEM, trusted in addition to the system's */
	char proxy[PATH_BYTES_MAX], no_proxy[PATH_BYTES_MAX];
	/* REPOSITORY_COPIES: `url` is this node's directory of copies. A `file` follows, whose first 8 bytes say at any
	 * time how much of that file system must stay free, and then so many `copy` messages. `path` is the VM's UUID,
	 * which is the password of repositories that were created without encryption at rest. */
	uint32_t copies;
	uint64_t as_of;  /* S3: only read, from the versions that were current at this time; 0: now */
	bool is_awaited; /* a user is waiting, so a refused connection is not retried */
};

/* A directory with the repository's files (B14). On another node it comes with a socket and its keys. */
struct repository_copy {
	char directory[NAME_BYTES_MAX];
	char node[NAME_BYTES_MAX]; /* its name, for errors */
	bool is_new;               /* the owner creates it */
	struct message_bin keys;   /* a struct bulk_handover */
};

struct repository_ready {
	bool has_base;       /* BACKUP: the base is complete. Otherwise all views must be full */
	bool is_unprotected; /* a built-in repository whose password is its VM's UUID */
	bool takes_shadows;  /* BACKUP: they were wanted, and every copy has reflinks */
};

/* What the destination of a restore contains. If that is worth keeping, all data that is needed is read and checked
 * before the first write. After a failed restore it holds ANYTHING. */
enum repository_holds {
	REPOSITORY_HOLDS_ZEROES,
	REPOSITORY_HOLDS_ANYTHING, /* it is read, and the chunks that differ are written */
	REPOSITORY_HOLDS_PREVIOUS, /* exactly the request's `previous`; treated as ANYTHING if that point is gone */
	REPOSITORY_HOLDS_PART,     /* zeroes, and what an interrupted restore has written; compared like ANYTHING */
};

static inline bool holds_content(uint32_t holds)
{
	return holds == REPOSITORY_HOLDS_ANYTHING || holds == REPOSITORY_HOLDS_PREVIOUS;
}

/* From the supervisor it comes with a connected socket, before the NBD handshake, or with a regular file. */
struct repository_disk {
	char name[NAME_BYTES_MAX]; /* in the point, such as "vda"; of A-Z a-z 0-9 . _ - */
	char export[256];          /* the NBD export name */
	/* BACKUP: it is a view (B4). What was read is released with TRIM, and a hole that is not reported as zeroes is
	 * as in the base's disk of this name. Never set it for a volume. */
	bool is_view;
	uint32_t holds;             /* RESTORE; the destination must not be smaller than the disk */
	uint64_t bytes, data_bytes; /* SHOW: the size, and how much of it is in chunks that are not all zeroes */
	/* The name of the shadow that holds it (B18). For BACKUP, it replaces the descriptor, and needs `bytes`.
	 * RESTORE sends such disks before `ready`, so that the supervisor can have the engine restore them instead. */
	char shadow[REPOSITORY_ID_BYTES];
	char key[2 * ENGINE_KEY_BYTES + 1]; /* BACKUP: of an encrypted shadow, in hexadecimal */
	bool skips_lost;                    /* BACKUP of a view: continue after unreadable sectors (B20) */
	bool is_blank;                      /* BACKUP: `bytes` of zeroes, without a descriptor */
};

/* The disks whose content a point leaves out. */
struct skipped_disks {
	uint32_t set;                                      /* a bit for each, by its position */
	char names[REPOSITORY_DISKS_MAX * NAME_BYTES_MAX]; /* as the VM calls them, separated by spaces */
};

static inline bool skipped_has(const struct skipped_disks *skipped, size_t disk)
{
	return disk < REPOSITORY_DISKS_MAX && (skipped->set >> disk & 1);
}

/* Comes with a regular or memory file, which is read from offset 0: the definition, a kernel, UEFI variables. */
struct repository_file {
	char name[NAME_BYTES_MAX];
	uint64_t bytes; /* SHOW */
};

/* As REPOSITORY_START it describes the new point of a backup, without id, number and bytes. For other operations its
 * fields are unused. EXPORT takes a listening socket, and runs until it is cancelled. */
struct repository_point {
	char id[REPOSITORY_ID_BYTES];
	uint64_t number; /* from 1, in the order of commits */
	uint64_t time;   /* of the mark; microseconds since 1970 */
	char vm[2 * NAME_BYTES_MAX];
	char name[NAME_BYTES_MAX];            /* of a snapshot; retention spares named points */
	char note[REPOSITORY_NOTE_BYTES_MAX]; /* the supervisor's own; UTF-8 */
	bool frozen;
	uint64_t bytes, added_bytes; /* the size of all disks; what the run uploaded */
	bool damaged;                /* VERIFY, REPAIR */
	bool freeze_failed;          /* the VM was running, and a freeze was requested */
	bool has_shadows;
	uint64_t lost_bytes; /* were unreadable, and are stored as zeroes (B20) */
	char utc_offset[8];  /* of the policy's time zone at `time`, in seconds, such as "-28800"; "": UTC */
	struct skipped_disks skipped;
};

/* Whether its chunks are exactly what the disks held. */
static inline bool point_can_be_base(const struct repository_point *point)
{
	return !point->has_shadows && !point->lost_bytes;
}

/* Describes a delta, the head of a chain, or a standby's receipt (docs/internals/sites.md). */
struct repository_delta {
	uint64_t chain, number;
	uint64_t term;
	char newest[REPOSITORY_ID_BYTES];      /* the newest point before the mark; of a head: the chain's base */
	uint64_t time;                         /* of the mark, or of the receipt, by its writer's clock */
	char reader[NAME_BYTES_MAX];           /* the ID of the standby's cluster */
	uint64_t reader_time;                  /* by that cluster's clock, the mark was not earlier; 0: unknown */
	char sizes[REPOSITORY_DISKS_MAX * 21]; /* of the disks, in decimal, each followed by a space */
	uint32_t parts;                        /* further objects that belong to the delta */
	uint64_t bytes;                        /* that it writes or zeroes */
	bool is_waiting;                       /* a receipt: the next delta is overdue */
};

enum repository_action {
	DELTA_PUT_HEAD = 1,
	DELTA_GET_HEAD,
	DELTA_PUT_RECEIPT,  /* a failure only sets the step's `error`: the standby may have no write access */
	DELTA_GET_RECEIPT,  /* of `reader` */
	DELTA_SEND,         /* the views that were sent since the last step; it waits out an outage of the target */
	DELTA_FETCH,        /* a delta and a few that follow it; the answer is the last one, with the sum of `bytes` */
	DELTA_APPLY,        /* write the fetched deltas to the disks that were sent since, and flush them */
	DELTA_EXPIRE,       /* delete the oldest remaining delta of the chain, if its number is at most `number` */
	DELTA_SEND_CHANGES, /* as DELTA_SEND, but stores nothing if `bytes` is 0 in the answer */
	/* A heartbeat has only `number` and `bytes`. */
	HEARTBEAT_PUT,  /* the number 0 begins a series */
	HEARTBEAT_GET,  /* that one, or a later one with the same name */
	HEARTBEAT_FIND, /* the newest one */
	HEARTBEAT_TIDY, /* delete a few of other series than that of `number`; `is_found`: more may be left */
};

struct repository_step {
	uint32_t action;
	struct repository_delta delta;
	bool is_found; /* in the answer: the object exists, and is intact */
	char error[256];
};

struct repository_entry {
	char name[256];
};

struct repository_progress {
	uint64_t done, total; /* bytes; a total of 0 is unknown */
	uint64_t sent, received;
};

/* What a backup has found on a disk. Data that any earlier point has is not new, wherever it was. */
struct repository_change {
	uint64_t data_bytes;
	uint64_t new_bytes, compressed_bytes; /* the same data */
};

/* If the generation is still the request's and the revision is `revision`: store the state, add 1 to the revision, and
 * answer once that is committed. If the outcome is unknown, refuse. */
struct repository_commit {
	uint64_t revision;
	struct message_bin state;
	char base[REPOSITORY_ID_BYTES]; /* if set, the new base: store it and the mark's tokens in the same entry */
	/* The points that count. A new one appears here one commit after it became the base. */
	uint32_t points;
	char newest[REPOSITORY_ID_BYTES];
	uint64_t newest_time;
	uint64_t stored_bytes;
	/* With `base`: its number, and a struct repository_change for each disk. */
	uint64_t number;
	struct message_bin changes;
};

struct repository_answer {
	bool committed;
};

enum repository_outcome {
	REPOSITORY_OK,
	REPOSITORY_RETRY,      /* the target or a disk failed, or the operation was cancelled */
	REPOSITORY_INVALID,    /* the request is wrong */
	REPOSITORY_DENIED,     /* the target refuses the credentials */
	REPOSITORY_FULL,       /* the target, the quota, the cache or the destination of a restore */
	REPOSITORY_LOCKED,     /* by restic, or for COLLECT by a reader */
	REPOSITORY_DEPOSED,    /* a commit was refused */
	REPOSITORY_WRONG_KEY,  /* the password opens no key */
	REPOSITORY_NOT_FOUND,  /* no such repository (not mounted? replaced?), point or disk */
	REPOSITORY_DAMAGED,    /* also: COLLECT is in doubt and deleted nothing */
	REPOSITORY_NEEDS_FULL, /* BACKUP: a view has no usable base, or shadows differ; mark again for full views */
	REPOSITORY_NO_COPY,    /* a holder certainly lacks its copy of a built-in repository */
};

/* What a probe has learned, even one that found the target full. */
struct repository_space {
	uint64_t total_bytes, free_bytes; /* a total of 0: the target cannot tell */
	char recycle_bin[NAME_BYTES_MAX]; /* a directory at the top of the share that keeps deleted files, or "" */
	bool is_bin_unproven;             /* it cannot be read, or no file could be deleted to try it */
};

struct repository_result {
	uint32_t outcome;
	char error[480];                 /* one line with the cause and the remedy */
	char point[REPOSITORY_ID_BYTES]; /* that was written or read */
	uint64_t done, sent, received;   /* bytes */
	uint64_t freed_bytes;
	uint32_t forgotten;
	bool more;                     /* COLLECT: repack_bytes was reached */
	bool is_untouched;             /* RESTORE: it failed before its first write. False does not prove a write */
	uint64_t lost_bytes;           /* BACKUP: of the new point */
	bool has_damage;               /* a copy is damaged, even if the operation has succeeded with another */
	uint32_t slices;               /* VERIFY: how many were read, from `first_slice` on and wrapping around */
	struct repository_space space; /* PROBE */
};

enum repository_message {
	REPOSITORY_REQUEST = 1,
	REPOSITORY_LOCATION,
	REPOSITORY_READY,
	REPOSITORY_DISK,
	REPOSITORY_FILE,
	REPOSITORY_START,
	REPOSITORY_POINT,
	REPOSITORY_ENTRY,
	REPOSITORY_PROGRESS,
	REPOSITORY_COMMIT,
	REPOSITORY_ANSWER,
	REPOSITORY_RESULT,
	REPOSITORY_COPY,
	REPOSITORY_STEP,
};

/* repository_start_type encodes a struct repository_point. */
extern const struct message_type repository_request_type, repository_location_type, repository_ready_type,
	repository_disk_type, repository_file_type, repository_start_type, repository_point_type, repository_entry_type,
	repository_progress_type, repository_commit_type, repository_answer_type, repository_result_type,
	repository_copy_type, repository_step_type;

/* [any] Whether a directory is named like the ID of a cluster. */
bool repository_is_cluster(const char *name);
/* [any] The chunk size of a disk. A disk that grows into another size needs a full backup. */
uint32_t repository_chunk_bytes(uint64_t disk_bytes);
/* [any] The size of @disk, or 0 if @delta has no such disk. */
uint64_t repository_delta_disk_bytes(const struct repository_delta *delta, size_t disk);

#endif
