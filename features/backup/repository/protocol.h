/* SPDX-License-Identifier: Apache-2.0
 * The protocol between kedge-backup, which runs one operation on one repository, and its supervisor, kedged.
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
 * A process that sends nothing for REPOSITORY_HANG_TIMEOUT is stuck on its target, and should be killed.
 *
 * The store keeps a generation, a revision and an opaque state for each repository (docs/internals/backup-protocol.md,
 * B9 and B10). The owner's operations get all three, and run one at a time. Other operations may run on any node, at
 * any time. A "point" is a restore point. A comment that begins with an operation's name applies to that operation. */
#ifndef KEDGE_REPOSITORY_PROTOCOL_H
#define KEDGE_REPOSITORY_PROTOCOL_H

#include "proto/proto.h"

#define REPOSITORY_PROGRAM            "kedge-backup"
#define REPOSITORY_MESSAGE_BYTES_MAX  (64u << 10)
#define REPOSITORY_STATE_BYTES_MAX    (12u << 10) /* limit of the encoded state, which is usually below 500 bytes */
#define REPOSITORY_ID_BYTES           DIGEST_BYTES_MAX
#define REPOSITORY_NOTE_BYTES_MAX     256
#define REPOSITORY_DISKS_MAX          16
#define REPOSITORY_COPIES_MAX         4
#define REPOSITORY_FILES_MAX          16
#define REPOSITORY_KEEP_RULES         6
#define REPOSITORY_FILE_BYTES_MAX     (1u << 30)
#define REPOSITORY_PASSWORD_BYTES_MIN 32 /* a password must be random, because the key derivation is cheap */
/* The directory in each copy that holds reflinked disk snapshots (B18). */
#define REPOSITORY_SHADOWS "shadows"
/* An empty file in a new copy, which keeps kedged from erasing the copy after an interrupted transfer (B25). */
#define REPOSITORY_UNFINISHED "unfinished"
/* The remedy for storage that lacks its backups. It takes the target's name. */
#define REPOSITORY_RESET_REMEDY \
	"check that the right storage is mounted; to start afresh on it, run `kedge backup-target reset %s`"
#define REPOSITORY_HANG_TIMEOUT (120 * USEC_PER_SEC)
/* A repository that has had more points than this gets a ledger (B27), whose pages have this many entries. Its state
 * then has at most this many ranges. */
#define REPOSITORY_MANY_POINTS 128
#define HEARTBEAT_RING         32 /* heartbeats rotate through this many file names */
#define HEARTBEAT_BYTES_MAX    (1u << 20)

enum repository_operation {
	/* Operations that only the repository's owner may run (B9). */
	REPOSITORY_BACKUP = 1, /* stores disks and files as a restore point; an empty state creates the repository */
	REPOSITORY_COLLECT,    /* prunes `point` and the points that `keep` does not retain, and frees their space */
	REPOSITORY_REPAIR,     /* verifies, then drops damaged data so that the next backup uploads it again */
	REPOSITORY_DESTROY,    /* deletes the repository; a new repository at the same path needs an empty state */
	/* Read-only operations. Pass the stored state if there is any: the state hides pruned points, and reveals a
	 * repository that was replaced. */
	REPOSITORY_LIST,    /* sends the restore points that `query` selects, in the order of their commits */
	REPOSITORY_SHOW,    /* sends the restore point `point`, its disks, and its files as memfds */
	REPOSITORY_RESTORE, /* writes the requested disks of `point` to their destinations, and flushes them */
	REPOSITORY_VERIFY,  /* checks and sends every restore point, and reads `read_percent` of the packs */
	REPOSITORY_EXPORT,  /* serves the disks of `point` over NBD, read-only and by name, on the socket of `start` */
	/* PROBE and BROWSE need no repository and no password. */
	REPOSITORY_PROBE,  /* tests a target: writes, lists, reads and deletes a file in `path`; measures the space */
	REPOSITORY_BROWSE, /* sends an entry for each directory directly below `path` */
	/* MIRROR and SERVE apply only to the built-in target, REPOSITORY_COPIES. */
	REPOSITORY_MIRROR, /* as the owner, locks earlier owners out of the copies, and syncs their files (B14) */
	REPOSITORY_SERVE,  /* serves another node's requests on the link in the `copy` message, until it closes */
	/* PROTECT needs no password. */
	REPOSITORY_PROTECT, /* extends the S3 Object Lock of all files, if the bucket has a default retention */
	/* SCRUB is a read-only operation on the built-in target. It needs all copies, and takes no lock. */
	REPOSITORY_SCRUB, /* reads every file in every copy (B22) */
	/* A read-only dry run of COLLECT. */
	REPOSITORY_COLLECT_DRY_RUN, /* fails as COLLECT would; otherwise sends each point that COLLECT would prune */
	/* DELTAS transfers disk changes between sites. It needs no ownership, and takes no lock. */
	REPOSITORY_DELTAS, /* runs each `step` message and replies with a `step`, until cancelled or a step fails */
	/* ANNOUNCE and LISTEN run steps as DELTAS does, but for the heartbeats at `path`, and without a repository. The
	 * supervisor first sends a `file`, through which the content of each heartbeat is passed. */
	REPOSITORY_ANNOUNCE, /* writes heartbeats, and creates `path` if it is missing */
	REPOSITORY_LISTEN,   /* reads heartbeats */
	/* The read-only operations of an instant restore. Each disk is an NBD export as described in proto/fetch.h, and
	 * its `bytes` is the volume's size. */
	REPOSITORY_FETCH_MAP,    /* writes the map of absent blocks, which covers at least all non-zero blocks */
	REPOSITORY_FETCH_ABSENT, /* fills all absent blocks, or reports them as damaged */
	REPOSITORY_FETCH_WANTED, /* fills only the blocks that clients wait for, until no block is absent */
	/* FIND needs no password. */
	REPOSITORY_FIND, /* fails unless `path` has a repository */
	/* IDENTIFY and LABEL take no lock. */
	REPOSITORY_IDENTIFY, /* fails with REPOSITORY_NOT_FOUND unless `path` has the repository of the state */
	REPOSITORY_LABEL,    /* writes a small file to `path`, so that a blank disk differs from a missing one (B31) */
	/* SEND and RECEIVE run as a pair, and `start` carries the socket between them (B30). */
	REPOSITORY_SEND,    /* sends the repository's files */
	REPOSITORY_RECEIVE, /* stores those that `path` lacks, and a key file for `password` */
};

/* A retention policy. It keeps the `last` newest restore points, and the newest point in each of the given numbers of
 * hours, days and so on, in local time. If all fields are 0, every point is kept. Named points and the newest point are
 * always kept. */
struct repository_keep {
	union {
		struct {
			uint32_t last, hourly, daily, weekly, monthly, yearly;
		};
		uint32_t counts[REPOSITORY_KEEP_RULES];
	};
	uint64_t within_sec; /* keeps all points up to this many seconds older than the third newest point */
};

/* The points whose numbers are from @first to @last. */
struct repository_range {
	uint64_t first, last;
};

/* Selects restore points. Each part adds to the others, and a query without any selects all points. */
struct repository_query {
	uint32_t newest;                  /* the last commits, back to and including this many points without a name */
	bool named;                       /* all points with a name */
	char prefix[REPOSITORY_ID_BYTES]; /* a point whose ID begins with this */
	/* This many points without a name, the latest ones whose time is below `before`; 0 there means any time. A page
	 * has more points if that keeps those of one millisecond together. */
	uint32_t page;
	uint64_t before;
};

/* Packs are divided into this many slices by their names, so that successive verifications read different packs. */
#define REPOSITORY_SLICES 100

struct repository_request {
	uint32_t operation;
	char cache[PATH_BYTES_MAX]; /* a disposable cache directory for this repository only; created if missing */
	uint64_t generation, revision;
	struct message_bin state;
	/* The ID of a restore point. BACKUP: the base of an incremental backup, or empty for none. COLLECT: a point to
	 * prune, even if it is named or the newest. SHOW, RESTORE, EXPORT: the point to read; empty means the newest.
	 *
	 * PROBE: the content of the test file, which then stays on the target from `ready` until `start`. */
	char point[REPOSITORY_ID_BYTES];
	/* RESTORE: the point that the destination holds now (REPOSITORY_HOLDS_PREVIOUS). PROBE: the `point` of another
	 * node's probe, whose test file must be visible. */
	char previous[REPOSITORY_ID_BYTES];
	char spare[8 * REPOSITORY_ID_BYTES]; /* COLLECT: IDs of points to keep, separated by spaces */
	struct repository_keep keep;
	/* COLLECT: drop the missing and damaged points instead of applying `keep` (B13). MIRROR: do not check that the
	 * points are complete. */
	bool accept_loss;
	/* The percentage of the data to read and check. VERIFY and REPAIR read packs, starting at `first_slice`.
	 * RESTORE reads the shadows before it sends `ready`. For MIRROR, 100 also repairs all copies. */
	uint32_t read_percent;
	uint64_t bytes_per_sec; /* bandwidth limit to and from the target; 0: unlimited */
	/* BACKUP: the size limit of the repository, or 0 for none. MIRROR: the bytes that must still be free once a new
	 * copy is complete. */
	uint64_t quota_bytes;
	uint64_t repack_bytes; /* COLLECT: the bytes that one batch rewrites; 0: what takes a few seconds */
	uint32_t patience_sec; /* how long to wait for a target that stalls or asks for a retry; 0: 60 s */
	/* BACKUP: prepare the copies to hold shadows (B18). MIRROR: fail unless every copy can hold shadows. */
	bool wants_shadows;
	uint64_t held_before; /* COLLECT: intact points with a lower number are on hold, and are not pruned */
	bool wants_digests;   /* BACKUP: record a digest of each shadow (B21) */
	/* RESTORE: the check of `read_percent` skips blocks shared with `previous`. MIRROR: it skips the files that the
	 * copies have linked from their `former` ones (B25). */
	bool reads_changes;
	uint64_t deltas_before; /* COLLECT: also delete the deltas of chains with a lower number */
	bool shares_link;       /* deltas use the same network link, so send only a few requests at a time */
	/* This cluster's ID, if another cluster owns the repository; it goes into the lock file (B11). */
	char reader[NAME_BYTES_MAX];
	uint32_t first_slice; /* VERIFY: the first of the REPOSITORY_SLICES slices of packs to read */
	bool lists_clusters;  /* BROWSE: skip directories whose names are not cluster IDs, without opening them */
	bool wants_lookup;    /* use lookup files (B24): write and verify them, or read them instead of the index */
	struct message_bin
		needed;       /* COLLECT: an array of struct repository_range, whose points `keep` does not expire */
	bool shortens;        /* COLLECT: `keep` replaces the retention of all present points, for good (B26) */
	bool reads_new;       /* MIRROR: the check of `read_percent` skips the copies that are not new (B25) */
	uint32_t many_points; /* REPOSITORY_MANY_POINTS, or 0 below FEATURE_MANY_POINTS; only tests use other values */
	struct repository_query query; /* LIST */
};

enum repository_target {
	REPOSITORY_DIRECTORY = 1,
	REPOSITORY_S3,
	REPOSITORY_AZURE,
	REPOSITORY_COPIES, /* the built-in target: identical directories on several nodes (B14) */
	REPOSITORY_NFS,
	REPOSITORY_SMB
};

struct repository_location {
	uint32_t target;
	char url[PATH_BYTES_MAX];  /* an existing directory, or the URL of a share, bucket or container */
	char path[PATH_BYTES_MAX]; /* the path below `url`, such as "prefix/CLUSTER/VM"; only A-Z a-z 0-9 . _ - / */
	char region[NAME_BYTES_MAX];
	char account[256]; /* S3: the access key ID. Azure: the account, or empty with a SAS token. SMB: the user */
	/* S3: the secret key. Azure: the account key or the SAS token. SMB: the user's password. */
	char secret[PATH_BYTES_MAX];
	char password[256];    /* unlocks the repository's key file */
	struct message_bin ca; /* CA certificates in PEM, trusted in addition to the system's */
	char proxy[PATH_BYTES_MAX], no_proxy[PATH_BYTES_MAX];
	/* For REPOSITORY_COPIES, the number of `copy` messages. A `file` message precedes them. The first 8 bytes of
	 * that file always hold the number of bytes that must stay free on this node's file system.
	 *
	 * `url` is then this node's directory of copies, and `path` is the VM's UUID. The UUID is also the password of
	 * repositories that were created without encryption at rest. */
	uint32_t copies;
	uint64_t as_of;  /* read-only access to the object versions that were current at this time; 0: now */
	bool is_awaited; /* a user is waiting, so a refused connection is not retried */
	char name[NAME_BYTES_MAX], cluster[NAME_BYTES_MAX]; /* the target's name, and this cluster's ID */
	/* The disks behind `url` are exchanged in turn, so the state follows the disk that is attached (B31). `newest`
	 * is the newest point of the state, and `is_prepared` means that the disk has backups of this cluster. */
	bool is_rotated, is_prepared;
	char newest[REPOSITORY_ID_BYTES];
	bool lists_in_state; /* a prune of a full target may keep its deletion list in the state (B12) */
};

/* One copy of a built-in repository: a directory with all its files (B14). For a copy on another node, the message
 * carries a socket to that node, and the session keys. */
struct repository_copy {
	char directory[NAME_BYTES_MAX];
	char node[NAME_BYTES_MAX]; /* the name of the node that holds the copy, for error messages */
	bool is_new;               /* the copy does not exist yet, and the owner creates it */
	struct message_bin keys;   /* the session keys of the socket, as a struct bulk_handover */
	uint64_t former;           /* the ID of the same node's former copy; 0: none */
};

struct repository_ready {
	bool has_base;       /* BACKUP: the base point is complete; otherwise every disk must be sent in full */
	bool is_unprotected; /* this is a built-in repository whose password is just its VM's UUID */
	bool takes_shadows;  /* BACKUP: shadows were requested, and every copy supports reflinks */
};

/* What the destination of a restore contains beforehand. If that content is worth keeping, the restore reads and checks
 * all data that it needs before its first write. After a failed restore, the destination holds ANYTHING. */
enum repository_holds : uint32_t {
	REPOSITORY_HOLDS_ZEROES,
	REPOSITORY_HOLDS_ANYTHING, /* unknown content: the restore reads it, and writes the chunks that differ */
	REPOSITORY_HOLDS_PREVIOUS, /* exactly the request's point `previous`; as ANYTHING if that point is gone */
	REPOSITORY_HOLDS_PART,     /* zeroes and the writes of an interrupted restore; compared as for ANYTHING */
};

/* Returns whether a destination that @holds this has content that a failed restore should leave intact. */
static inline bool holds_content(uint32_t holds)
{
	return holds == REPOSITORY_HOLDS_ANYTHING || holds == REPOSITORY_HOLDS_PREVIOUS;
}

/* A disk of a restore point. When the supervisor sends it, the message carries either a regular file, or a connected
 * socket on which the NBD handshake has not begun. */
struct repository_disk {
	char name[NAME_BYTES_MAX]; /* the disk's name in the point, such as "vda"; only A-Z a-z 0-9 . _ - */
	char export[256];          /* the NBD export name */
	/* BACKUP: the export is a view, a point-in-time image of a volume (B4). Ranges are released with TRIM once they
	 * are read. A hole that is not reported as zeroes is unchanged since the base point's disk of the same name.
	 * Never set this for a volume. */
	bool is_view;
	enum repository_holds holds; /* RESTORE: the destination must be at least as large as the disk */
	uint64_t bytes, data_bytes;  /* SHOW: the disk's size, and the bytes in its non-zero chunks */
	/* The name of the shadow (a reflinked snapshot file) that holds the disk's content (B18). For BACKUP, the
	 * shadow replaces the descriptor, and `bytes` must be set. RESTORE sends disks with shadows before `ready`, so
	 * that the supervisor can let the volume engine restore them instead. */
	char shadow[REPOSITORY_ID_BYTES];
	char key[2 * ENGINE_KEY_BYTES + 1]; /* BACKUP: the key of an encrypted shadow, in hexadecimal */
	bool skips_lost;                    /* BACKUP of a view: store unreadable sectors as zeroes (B20) */
	bool is_blank;                      /* BACKUP: store the disk as `bytes` zeroes; no descriptor is sent */
};

/* The disks that are excluded from a restore point, and are stored as zeroes. */
struct skipped_disks {
	uint32_t set;                                      /* bit N is set if disk N is excluded */
	char names[REPOSITORY_DISKS_MAX * NAME_BYTES_MAX]; /* the disks' names in the VM, separated by spaces */
};

/* Returns whether the disk at position @disk is excluded. */
static inline bool skipped_has(const struct skipped_disks *skipped, size_t disk)
{
	return disk < REPOSITORY_DISKS_MAX && (skipped->set >> disk & 1);
}

/* A small file of a restore point, such as the VM's definition, a kernel or UEFI variables. The message carries a
 * regular file or a memfd, which is read from offset 0. */
struct repository_file {
	char name[NAME_BYTES_MAX];
	uint64_t bytes; /* SHOW: the file's size */
};

/* Describes a restore point.
 *
 * The message REPOSITORY_START has the same fields. For BACKUP they describe the new point, except for id, number and
 * bytes; other operations ignore them. For EXPORT the message carries a listening socket, and the operation then runs
 * until it is cancelled. */
struct repository_point {
	char id[REPOSITORY_ID_BYTES];
	uint64_t number; /* points are numbered from 1, in the order of their commits */
	uint64_t time;   /* when the disks were captured, in microseconds since 1970 */
	char vm[2 * NAME_BYTES_MAX];
	char name[NAME_BYTES_MAX];            /* the snapshot's name, if any; retention keeps named points */
	char note[REPOSITORY_NOTE_BYTES_MAX]; /* UTF-8 text that only the supervisor interprets */
	bool frozen;
	uint64_t bytes, added_bytes; /* the total size of the disks, and the bytes that the backup uploaded */
	bool damaged;                /* set by VERIFY and REPAIR if the point cannot be restored */
	bool freeze_failed;          /* the VM was running, and the requested freeze of its file systems failed */
	bool has_shadows;
	uint64_t lost_bytes; /* bytes that were unreadable, and are stored as zeroes (B20) */
	char utc_offset[8];  /* the policy's time zone offset at `time`, in seconds, such as "-28800"; "": UTC */
	struct skipped_disks skipped;
	/* The counts of the point's retention (B26). A point of an earlier release has none, and no @keeps_all. */
	struct repository_keep keep;
	uint64_t keep_erased_sec; /* the target's keep-erased when the point was taken; 0: forever */
	bool is_extra;            /* a user who is no admin has requested the point, so it displaces no other */
	bool keeps_all;           /* the point was taken under no retention, and never expires */
	bool inherits_keep;       /* START: no policy applies, so the point gets the previous point's retention */
};

/* Returns whether @point can be the base of an incremental backup, which requires that its chunks are exactly what the
 * disks held. */
static inline bool point_can_be_base(const struct repository_point *point)
{
	return !point->has_shadows && !point->lost_bytes;
}

/* Describes an object that two sites exchange: a delta of disk changes, the head that names the current chain of
 * deltas, or a standby site's receipt (docs/internals/sites.md). */
struct repository_delta {
	uint64_t chain, number;
	uint64_t term;
	/* The newest restore point before the delta was captured; in a head, the chain's base point. */
	char newest[REPOSITORY_ID_BYTES];
	uint64_t time;               /* when the delta was captured or the receipt was written, by the writer's clock */
	char reader[NAME_BYTES_MAX]; /* the ID of the standby site's cluster */
	uint64_t reader_time; /* the earliest that the capture can have been, by the standby's clock; 0: unknown */
	char sizes[REPOSITORY_DISKS_MAX * 21]; /* the disks' sizes in decimal, each followed by a space */
	uint32_t parts;                        /* the number of further objects that belong to the delta */
	uint64_t bytes;                        /* the bytes that the delta writes or zeroes */
	bool is_waiting;                       /* in a receipt: the next delta is overdue */
};

enum repository_action {
	DELTA_PUT_HEAD = 1,
	DELTA_GET_HEAD,
	DELTA_PUT_RECEIPT,  /* a failure only sets the step's `error`, as the standby may lack write access */
	DELTA_GET_RECEIPT,  /* reads the receipt of the cluster `reader` */
	DELTA_SEND,         /* uploads the views received since the last step; waits out an outage of the target */
	DELTA_FETCH,        /* downloads a delta and a few successors; replies with the last, and the sum of `bytes` */
	DELTA_APPLY,        /* writes the downloaded deltas to the disks received since, and flushes them */
	DELTA_EXPIRE,       /* deletes the chain's oldest remaining delta, if its number is at most `number` */
	DELTA_SEND_CHANGES, /* like DELTA_SEND, but stores no empty delta; `bytes` is then 0 in the reply */
	/* The heartbeat actions use only the delta's fields `number` and `bytes`. */
	HEARTBEAT_PUT,  /* writes a heartbeat; the number 0 begins a new series */
	HEARTBEAT_GET,  /* reads heartbeat `number`, or a later heartbeat that has reused its file name */
	HEARTBEAT_FIND, /* reads the newest heartbeat */
	HEARTBEAT_TIDY, /* deletes a few heartbeats outside the series of `number`; `is_found` means more may be left */
};

struct repository_step {
	uint32_t action;
	struct repository_delta delta;
	bool is_found; /* in the reply: the object exists, and is intact */
	char error[256];
};

struct repository_entry {
	char name[256];
};

struct repository_progress {
	uint64_t done, total; /* in bytes; a total of 0 means unknown */
	uint64_t sent, received;
};

/* How much of one disk was new to a backup. Data is not new if any earlier restore point has it, at any position. */
struct repository_change {
	uint64_t data_bytes;
	uint64_t new_bytes, compressed_bytes; /* the size of the new data, before and after compression */
};

/* Asks the supervisor to store the repository's state, as a compare-and-set (B9). If the stored generation is still the
 * request's, and the stored revision is `revision`, the supervisor stores `state`, adds 1 to the revision, and answers
 * once that is committed. It must refuse if the outcome is unknown. */
struct repository_commit {
	uint64_t revision;
	struct message_bin state;
	/* If set, the base point for the next backup; store it in the same log entry as the tokens of the disks'
	 * mark. */
	char base[REPOSITORY_ID_BYTES];
	/* The number of published restore points. A new point is counted one commit after it became `base`. */
	uint32_t points;
	char newest[REPOSITORY_ID_BYTES];
	uint64_t newest_time;
	uint64_t stored_bytes;
	/* Set together with `base`: that point's number, and in `changes` a struct repository_change for each disk. */
	uint64_t number;
	struct message_bin changes;
};

struct repository_answer {
	bool committed;
	bool must_yield; /* COLLECT: another writer is waiting, so stop after this batch, and report `more` */
};

enum repository_outcome {
	REPOSITORY_OK,
	REPOSITORY_RETRY,      /* the target or a disk failed, or the operation was cancelled */
	REPOSITORY_INVALID,    /* the request is invalid */
	REPOSITORY_DENIED,     /* the target refuses the credentials */
	REPOSITORY_FULL,       /* no space on the target, in the quota, in the cache or in a restore's destination */
	REPOSITORY_LOCKED,     /* restic holds a lock; or, for COLLECT, a reader does */
	REPOSITORY_DEPOSED,    /* a commit was refused: this node is no longer the owner */
	REPOSITORY_WRONG_KEY,  /* the password opens none of the key files */
	REPOSITORY_NOT_FOUND,  /* the point, the disk or the repository is missing (storage unmounted or replaced?) */
	REPOSITORY_DAMAGED,    /* data is damaged; or COLLECT suspects damage, and has deleted nothing (B13) */
	REPOSITORY_NEEDS_FULL, /* BACKUP: a view has no usable base, or shadows differ; retry with full views */
	REPOSITORY_NO_COPY,    /* a node has confirmed that it lacks its copy of a built-in repository */
	REPOSITORY_ABANDONED,  /* SEND, RECEIVE: the other process has ended, and its result has the cause */
};

/* What an S3 bucket or an Azure container does with Kedge's files, as found by PROBE. */
struct bucket_rules {
	bool is_known;                    /* the target is a bucket, and was inspected */
	bool has_read_lifecycle;          /* otherwise only a rule that covers the test file is known */
	char expiry_rule[NAME_BYTES_MAX]; /* the ID of a lifecycle rule that deletes or archives current files, or "" */
	uint32_t expiry_days;             /* the age at which it does; 0: on a date */
	bool archives;                    /* that rule moves them to a class that cannot be read */
	bool has_versions;                /* deleted and overwritten files remain as versions */
	uint32_t versions_days;           /* after which a lifecycle rule deletes those; 0: no such rule is known */
	bool can_erase_versions;          /* the credentials have deleted the version of the test file */
	bool is_lock_enabled;             /* the bucket has Object Lock, with or without a default retention */
	uint32_t lock_days;               /* for how long a new file is locked; 0: it is not */
	char lock_mode[16];
	bool extends_lock;           /* the default retention is readable, so PROTECT extends the locks */
	uint64_t credentials_expire; /* the end of a SAS token; 0: unknown */
};

/* The target's space and recycle bin, as found by PROBE. Also set if the probe failed because the target is full. */
struct repository_space {
	uint64_t total_bytes, free_bytes; /* a total of 0: the target does not report its size */
	char recycle_bin[NAME_BYTES_MAX]; /* the top-level directory in which the share keeps deleted files, or "" */
	bool is_bin_unproven; /* the bin may be unused: it is unreadable, or no file could be deleted as a test */
	struct bucket_rules bucket;
};

struct repository_result {
	uint32_t outcome;
	char error[480];                 /* one line with the cause and the remedy */
	char point[REPOSITORY_ID_BYTES]; /* the ID of the restore point that was written or read */
	uint64_t done, sent, received;   /* the final progress counters, in bytes */
	uint64_t freed_bytes;
	uint32_t forgotten;
	bool more;           /* COLLECT: the run stopped early, and another run can free more space */
	bool is_untouched;   /* RESTORE failed before its first write; false does not prove that it wrote */
	uint64_t lost_bytes; /* BACKUP: unreadable bytes that the new point has as zeroes (B20) */
	bool has_damage;     /* a copy is damaged, even if the operation succeeded by using another copy */
	uint32_t slices;     /* VERIFY: the number of slices read, starting at `first_slice` and wrapping around */
	struct repository_space space; /* set by PROBE */
	char lookup_error[200];        /* why the lookup files were not updated, although the operation succeeded */
	uint32_t held;                 /* COLLECT: the points that stay only because of an earlier retention (B26) */
	uint64_t omitted;              /* LIST: the points that are too old for the query's page */
	uint64_t latest;               /* LIST: the latest time of any point, selected or not */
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

/* The encoding of each message. repository_start_type encodes a struct repository_point. */
extern const struct message_type repository_request_type, repository_location_type, repository_ready_type,
	repository_disk_type, repository_file_type, repository_start_type, repository_point_type, repository_entry_type,
	repository_progress_type, repository_commit_type, repository_answer_type, repository_result_type,
	repository_copy_type, repository_step_type;

/* The names of the counts in a struct repository_keep, as a policy has them. */
extern const char *const repository_keep_names[REPOSITORY_KEEP_RULES];

/* [any] Returns whether @keep lets any point expire. */
bool repository_keep_expires(const struct repository_keep *keep);
/* [any] Returns whether the directory name @name has the form of a cluster ID. */
bool repository_is_cluster(const char *name);
/* [any] Returns the chunk size for a disk of @disk_bytes. If growth changes a disk's chunk size, its next backup must
 * be a full backup. */
uint32_t repository_chunk_bytes(uint64_t disk_bytes);
/* [any] Returns the size in bytes of the disk at position @disk, or 0 if @delta has no such disk. */
uint64_t repository_delta_disk_bytes(const struct repository_delta *delta, size_t disk);

#endif
