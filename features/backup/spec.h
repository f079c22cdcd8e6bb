/* SPDX-License-Identifier: Apache-2.0
 * The kinds and the spec of backup jobs. Functions are [any] unless they are marked otherwise. */
#ifndef KEDGE_BACKUP_SPEC_H
#define KEDGE_BACKUP_SPEC_H

#include "proto/resource/resource.h"
#include "features/backup/kinds/backup_policy.h"
#include "store/store.h"

#define BACKUP_JOB_TAKE    BACKUP_JOB_PREFIX
#define BACKUP_JOB_VERIFY  BACKUP_JOB_PREFIX "-verify"
#define BACKUP_JOB_PRUNE   BACKUP_JOB_PREFIX "-prune"
#define BACKUP_JOB_DESTROY BACKUP_JOB_PREFIX "-destroy"
#define BACKUP_JOB_FORGET  BACKUP_JOB_PREFIX "-forget"
#define BACKUP_JOB_RESTORE BACKUP_JOB_PREFIX "-restore"
#define BACKUP_JOB_DRILL   BACKUP_JOB_PREFIX "-drill"
#define BACKUP_JOB_EXPORT  BACKUP_JOB_PREFIX "-export"
#define BACKUP_JOB_REBUILD BACKUP_JOB_PREFIX "-rebuild"

#define BACKUP_LATEST     "latest"
#define BACKUP_NO_NETWORK "none"
#define BACKUP_PATH_BYTES (2 * UUID_BYTES + NAME_BYTES_MAX)

/* A repository, which another cluster may have written. Its path on the target is CLUSTER/VM.UUID. */
struct backup_source {
	struct repository_key key;
	char cluster[UUID_BYTES];
	char vm[NAME_BYTES_MAX];
	char directory[NAME_BYTES_MAX]; /* replaces a renamed VM's name in the path, or "" */
};

/* Which of the volumes that a restore creates are encrypted. */
enum backup_encryption { BACKUP_AS_SOURCE, BACKUP_ENCRYPT, BACKUP_DECRYPT };

/* Whether a VM can run while it is restored. */
enum backup_instant { BACKUP_NOT_INSTANT, BACKUP_INSTANT_IF_IT_RAN, BACKUP_INSTANT_START };

enum { DISK_RESTORED = '+', DISK_BLANK = '-', DISK_FIRST = 'a' };

/* It is stored in the log, and holds no credentials. */
struct backup_job {
	struct backup_source source;
	char point[DIGEST_BYTES_MAX];
	char name[NAME_BYTES_MAX];    /* of the snapshot to take, or of the copy to create */
	char network[NAME_BYTES_MAX]; /* replaces the network of every NIC */
	bool freeze, accept_loss;
	bool is_restricted; /* the caller is no admin: it deletes only snapshots, and restores no trunk or any-mac */
	uint32_t node;      /* of an export */
	char console[BACKUP_CONSOLE_BYTES_MAX];
	uint64_t boot_timeout;
	uint32_t site_action; /* enum site_action; source.vm is then a recovery plan, and @point selects */
	bool no_start;
	uint32_t encryption; /* enum backup_encryption */
	bool with_access;    /* of a rebuild, whose @name is the time of its points */
	bool ignores_policies;
	/* Of a rebuild's restore: the point that has the protection and the isolation (FEATURE_EVIDENCE). */
	char configuration[DIGEST_BYTES_MAX], configuration_target[NAME_BYTES_MAX];
	/* Likewise the one whose definition replaces that of @point (FEATURE_SITE_NOTES). Then each of its disks has a
	 * character in @disks: DISK_FIRST plus its position in @point, or one of the other two. */
	char definitions[DIGEST_BYTES_MAX], disks[VM_DISKS_MAX + 1];
	/* FEATURE_STACK_RECOVERY: the only stack that a rebuild restores; and the drill for which a restore makes a
	 * copy. */
	char stack[NAME_BYTES_MAX], drill[NAME_BYTES_MAX];
	uint32_t instant; /* enum backup_instant (FEATURE_INSTANT_RESTORE) */
};

extern const struct message_type backup_job_type; /* for decoding */
void backup_job_encode(const struct backup_job *job, struct buf *ret);
/* [loop] False: a newer release has written it. */
bool backup_job_load(struct store *store, const char *id, struct backup_job *ret);
/* The position in the job's point of the disk to restore, or -1: the job leaves it as it is. */
int backup_job_disk(const struct backup_job *job, size_t disk);

void backup_path_format(const struct backup_source *source, char ret[BACKUP_PATH_BYTES]);
/* Fills in all but the target. False: Kedge has not written @path. */
bool backup_path_parse(const char *path, struct backup_source *ret);
/* The name in the path. */
const char *backup_source_directory(const struct backup_source *source);
/* The name of a renamed subject, without its prefix. "": it was not renamed, or the name may have been shortened. */
const char *backup_source_new_name(const struct backup_source *source);
/* [loop] The repository that @row records for this @cluster. */
struct backup_source backup_source_of(struct store *store, const char *cluster, const struct store_repository *row);
/* Give @source the present name of its VM, and keep its path. */
void backup_source_rename(struct backup_source *source, const char *vm);
/* A parsed path may have a former name of its VM. @source gets the present one if it is the repository @recorded. If it
 * has only the same key, it is an earlier repository, and is tied to its own path. */
void backup_source_adopt(struct backup_source *source, const struct backup_source *recorded);
/* [loop] The same with the row of @source, if this @cluster has one. */
void backup_source_resolve(struct store *store, const char *cluster, struct backup_source *source);

/* Append the command that creates a job. */
void backup_job_create(const char *id, const char *kind, const struct backup_job *job, struct buf *ret);
/* Whether jobs of @kind can be instant restores. */
bool backup_job_restores(const char *kind);
/* It also works for a job that has ended, whose spec is gone. */
bool backup_job_has_target(const struct store_job *job, const char *target);

#endif
