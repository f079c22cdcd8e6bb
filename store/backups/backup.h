/* SPDX-License-Identifier: Apache-2.0
 * The replicated state of backups (FEATURE_BACKUP): one row per repository, and the volumes that are being restored.
 * See docs/internals/backups.md. */
#ifndef KEDGE_STORE_BACKUP_H
#define KEDGE_STORE_BACKUP_H

#include "proto/proto.h"

#define BACKUP_TARGET_KIND    "backup-target"
#define BACKUP_POLICY_KIND    "backup-policy"
#define BACKUP_DRILL_PREFIX   "drill-"      /* of the name of a drill's VM */
#define BACKUP_DRILL_LABEL    "kedge-drill" /* of that VM; its value is the original's name */
#define BACKUP_JOB_PREFIX     "backup"      /* of the job kinds that work on a repository */
#define BACKUP_JOB_SITE       BACKUP_JOB_PREFIX "-site"
#define BACKUP_JOB_SNAPSHOT   BACKUP_JOB_PREFIX "-snapshot"
#define BACKUP_JOB_ROLLBACK   BACKUP_JOB_PREFIX "-rollback"
#define BACKUP_KEY_GENERATED  "generated" /* in a target's write-only part: no user has supplied its key */
#define BACKUP_SOURCE_FORMAT  "backup"    /* store_volume.format of a volume that is filled from a point */
#define REPOSITORIES_MAX      4096
#define BACKUP_TEXT_BYTES_MAX 256
#define UUID_BYTES            40

struct store;
struct store_result;

/* A VM has one repository on each target. A new VM with the same name has another UUID. */
struct repository_key {
	char target[NAME_BYTES_MAX];
	char uuid[UUID_BYTES];
};

/* All times are cluster time; 0 means never. */
struct store_repository {
	struct repository_key key;
	char vm[NAME_BYTES_MAX];
	char project[NAME_BYTES_MAX]; /* of the VM, also after its deletion; "": unknown */
	uint64_t version;             /* the index of the last entry that changed the row */
	usec_t created;

	node_id_t node; /* the owner (B9) */
	uint64_t gen, revision;
	char base[DIGEST_BYTES_MAX];
	usec_t read_fully; /* when all written blocks were last read (B7) */
	uint32_t points;
	char newest_point[DIGEST_BYTES_MAX];
	usec_t newest; /* its mark */
	uint64_t stored_bytes;

	usec_t attempted, collected, verified;
	usec_t sample_started, sampled;    /* a scheduled verification began, and found no damage */
	uint32_t failures, prune_failures; /* of backups and of collections, in a row */
	bool needs_repair;
	char error[BACKUP_TEXT_BYTES_MAX], damage[BACKUP_TEXT_BYTES_MAX], prune_error[BACKUP_TEXT_BYTES_MAX];

	struct store_drill {
		usec_t started, passed;
		usec_t restore_time, boot_time; /* of the one that passed */
	} drill;
};

/* B9: @node becomes the owner, if the row is still at @version. Version 0 creates it. */
struct command_backup_claim {
	struct repository_key key;
	char vm[NAME_BYTES_MAX];
	uint64_t version;
	uint32_t node;
	uint64_t gen;
};

/* B10, B12: a compare-and-set on the generation and the revision. */
struct command_backup_commit {
	struct repository_key key;
	uint64_t gen, revision;
	struct message_bin state;
	char base[DIGEST_BYTES_MAX]; /* "": the base and its tokens stay */
	struct message_bin tokens;
	bool is_full;
	uint32_t points;
	char newest_point[DIGEST_BYTES_MAX];
	uint64_t newest, stored_bytes;
};

/* The numbers are in the log. */
enum backup_event : uint32_t {
	BACKUP_SUCCEEDED, /* this and those up to BACKUP_REPAIRED are accepted only from the owner */
	BACKUP_FAILED,
	BACKUP_COLLECTED,
	BACKUP_COLLECT_FAILED,
	BACKUP_DESTROYED, /* deletes the row */
	BACKUP_REPAIRED,
	BACKUP_VERIFIED,
	BACKUP_SAMPLE_STARTED,
	BACKUP_SAMPLED,
	BACKUP_DAMAGED,
	BACKUP_DRILL_STARTED,
	BACKUP_DRILL_PASSED,
};

struct command_backup_note {
	struct repository_key key;
	enum backup_event event;
	uint64_t gen;
	char text[BACKUP_TEXT_BYTES_MAX];
	uint64_t restore_time, boot_time;
};

/* An administrator has received the key. */
struct command_backup_key {
	char target[NAME_BYTES_MAX];
};

/* The job continues on another node. */
struct command_backup_handoff {
	char job[NAME_BYTES_MAX];
	uint32_t attempt;
};

/* The VM's disks are unusable until @job has filled them. For a rollback, the VM must be stopped at generation
 * @gen. Otherwise this entry has defined it, and it takes any identity given. Without @vm, @volumes names a volume. */
struct command_restore_begin {
	char job[NAME_BYTES_MAX];
	uint32_t attempt;
	char vm[NAME_BYTES_MAX];
	bool is_new;
	uint64_t gen;
	char volumes[VM_DISKS_MAX * VOLUME_NAME_ID]; /* of a rollback: the IDs that the disks must have, joined */
	bool start;                                  /* once the job has succeeded */
	char uuid[UUID_BYTES], mac[18], machine[32];
	struct message_bin images; /* a packed array: what each disk was first created from, or "" */
};

/* A compare-and-set like COMMAND_VOLUME_FILLED, which only the current attempt can perform. */
struct command_restore_filled {
	char job[NAME_BYTES_MAX];
	uint32_t attempt;
	char volume[VOLUME_NAME_ID];
	uint32_t primary_since;
};

/* Does nothing while the job is active. Unless @keep is set, what the job created is deleted. A running VM delays
 * that, so the leader repeats the command until the job has no volumes. */
struct command_restore_end {
	char job[NAME_BYTES_MAX];
	bool keep;
};

/* Make a volume usable whose restore was interrupted for good. */
struct command_restore_unlock {
	char volume[NAME_BYTES_MAX];
};
extern const struct message_type command_restore_unlock_type;

extern const struct message_type command_backup_claim_type, command_backup_commit_type, command_backup_note_type,
	command_backup_key_type, command_backup_handoff_type, command_restore_begin_type, command_restore_filled_type,
	command_restore_end_type;

/* A volume that a job fills or has filled. */
struct store_restoring {
	char volume[VOLUME_NAME_ID];
	uint32_t disk; /* its position in the point */
	char vm[NAME_BYTES_MAX], uuid[UUID_BYTES];
	bool is_new, start;
};

/* Equal stamps mean equal rows. */
struct store_stamp {
	uint64_t count, latest;
};

/* [any] */
struct repository_key repository_key(const char *target, const char *uuid);

/* Everything below is [loop]. If there is no row, @ret is zeroed except for its key. */
bool store_repository(struct store *s, const struct repository_key *key, struct store_repository *ret);
/* Append the opaque state of kedge-backup and the tokens of the base. */
void store_repository_state(struct store *s, const struct repository_key *key, struct buf *ret_state,
			    struct buf *ret_tokens);
/* All of them, ordered by key. The caller frees @ret. */
size_t store_repositories(struct store *s, struct store_repository **ret);
struct store_stamp store_repositories_stamp(struct store *s);
/* The times of a VM's newest point and last passed drill on a target outside the cluster; 0: there is none. */
void store_last_backup(struct store *s, const char *uuid, usec_t *ret_point, usec_t *ret_drill);
/* Append the tokens of the base in the repository that has that point. */
void store_last_tokens(struct store *s, const char *uuid, struct buf *ret);
/* Of the definitions of VMs and backup policies. */
struct store_stamp store_policies_stamp(struct store *s);

bool store_target_is_used(struct store *s, const char *target);
/* The cluster generated the target's key, and it has never been exported. */
bool store_target_key_is_unsaved(struct store *s, const char *target);

/* In the order of the disks. */
size_t store_restoring(struct store *s, const char *job, struct store_restoring ret[VM_DISKS_MAX]);
/* Whether an active job restores the volume. */
bool store_volume_has_restore(struct store *s, const char *id);
/* A job that is over and still has volumes. */
bool store_abandoned_restore(struct store *s, char ret_job[NAME_BYTES_MAX]);

/* For store_apply() only. */
void store_apply_backup_claim(struct store *s, const struct command_backup_claim *c, struct store_result *r);
void store_apply_backup_commit(struct store *s, const struct command_backup_commit *c, struct store_result *r);
void store_apply_backup_note(struct store *s, const struct command_backup_note *c, struct store_result *r);
void store_apply_backup_key(struct store *s, const struct command_backup_key *c, struct store_result *r);
void store_apply_backup_handoff(struct store *s, const struct command_backup_handoff *c, struct store_result *r);
void store_apply_restore_begin(struct store *s, const struct command_restore_begin *c, struct store_result *r);
void store_apply_restore_filled(struct store *s, const struct command_restore_filled *c, struct store_result *r);
void store_apply_restore_end(struct store *s, const struct command_restore_end *c, struct store_result *r);
void store_apply_restore_unlock(struct store *s, const struct command_restore_unlock *c, struct store_result *r);
/* Drop the repositories of a target that is being deleted. False: @r refuses the deletion. */
bool store_target_release(struct store *s, const char *target, struct store_result *r);

#define BACKUP_VOLUME_ID "vol-" /* with a volume's ID, it stands for the UUID in a struct repository_key */

#endif
