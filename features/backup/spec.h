/* SPDX-License-Identifier: Apache-2.0
 * The kinds and the parameters (spec) of backup jobs, and the paths of repositories. Functions are [any] unless they
 * are marked otherwise. */
#ifndef KEDGE_BACKUP_SPEC_H
#define KEDGE_BACKUP_SPEC_H

#include "proto/resource/resource.h"
#include "features/backup/kinds/backup_policy.h"
#include "store/store.h"

#define BACKUP_JOB_TAKE    BACKUP_JOB_PREFIX
#define BACKUP_JOB_CLONE   BACKUP_JOB_PREFIX "-clone"
#define BACKUP_JOB_VERIFY  BACKUP_JOB_PREFIX "-verify"
#define BACKUP_JOB_PRUNE   BACKUP_JOB_PREFIX "-prune"
#define BACKUP_JOB_DESTROY BACKUP_JOB_PREFIX "-destroy"
#define BACKUP_JOB_FORGET  BACKUP_JOB_PREFIX "-forget"
#define BACKUP_JOB_RESTORE BACKUP_JOB_PREFIX "-restore"
#define BACKUP_JOB_DRILL   BACKUP_JOB_PREFIX "-drill"
#define BACKUP_JOB_EXPORT  BACKUP_JOB_PREFIX "-export"
#define BACKUP_JOB_REBUILD BACKUP_JOB_PREFIX "-rebuild"

#define BACKUP_LATEST          "latest"
#define BACKUP_NO_NETWORK      "none"
#define BACKUP_RETENTION_BYTES BACKUP_CONSOLE_BYTES_MAX
#define BACKUP_PATH_BYTES      (2 * UUID_BYTES + NAME_BYTES_MAX)

/* Identifies a repository, which another cluster may have written. Its path on the target is CLUSTER/VM.UUID. */
struct backup_source {
	struct repository_key key;
	char cluster[UUID_BYTES];
	char vm[NAME_BYTES_MAX];
	char directory[NAME_BYTES_MAX]; /* after a rename, the VM's former name, which the path keeps; else "" */
};

/* Whether a restore encrypts the volumes that it creates: like the originals, always or never. */
enum backup_encryption : uint32_t { BACKUP_AS_SOURCE, BACKUP_ENCRYPT, BACKUP_DECRYPT };

/* Whether the VM runs while its disks are being restored: no, if it was running at the backup, or in any case. */
enum backup_instant : uint32_t { BACKUP_NOT_INSTANT, BACKUP_INSTANT_IF_IT_RAN, BACKUP_INSTANT_START };

/* The characters in backup_job.disks. DISK_RESTORED is a disk that was already restored as a separate volume, and
 * DISK_BLANK stays empty. DISK_FIRST + N is restored from disk N of the job's point. */
enum { DISK_RESTORED = '+', DISK_BLANK = '-', DISK_FIRST = 'a' };

/* The parameters of a backup job. They are stored in the replicated log, so they contain no credentials. */
struct backup_job {
	struct backup_source source;
	char point[DIGEST_BYTES_MAX];
	char name[NAME_BYTES_MAX];    /* the snapshot to take, the copy to create, or a rebuild's point time */
	char network[NAME_BYTES_MAX]; /* if set, replaces the network of every restored NIC */
	bool freeze, accept_loss;     /* with the latter, a handover ignores the other site's obstacles */
	bool is_restricted; /* not an admin's job: it expires or deletes no backup, restores no trunk or any-mac */
	uint32_t node;      /* the node on which an export job runs */
	union {
		char console[BACKUP_CONSOLE_BYTES_MAX]; /* the text that a drill waits for */
		char retention[BACKUP_RETENTION_BYTES]; /* what a prune shortens all points' retention to; "": nothing
							 */
	};
	union {
		uint64_t boot_timeout;
		uint64_t bytes_per_sec; /* the limit of a copy between targets; 0: none */
	};
	uint32_t site_action; /* enum site_action; source.vm then names a recovery plan, and @point selects points */
	bool no_start;
	enum backup_encryption encryption;
	bool with_access; /* a rebuild also restores the objects that grant access */
	bool ignores_policies;
	/* For a restore within a rebuild: the configuration's point and its target. That point records whether the VM
	 * is protected and isolated. */
	char configuration[DIGEST_BYTES_MAX], configuration_target[NAME_BYTES_MAX];
	/* For a restore within a rebuild: the configuration's point whose definition of the VM replaces the definition
	 * in @point. @disks then has one character for each disk of the new definition: DISK_FIRST plus the disk's
	 * position in @point, DISK_RESTORED or DISK_BLANK. */
	char definitions[DIGEST_BYTES_MAX], disks[VM_DISKS_MAX + 1];
	/* @stack is the only stack that a rebuild restores. @drill is JOB.ATTEMPT of the stack's drill for which a
	 * restore creates a copy. */
	char stack[NAME_BYTES_MAX], drill[NAME_BYTES_MAX];
	enum backup_instant instant;
	bool is_crash_consistent;  /* the guest is not frozen, whatever its policies say */
	bool awaits_peer;          /* a handover and a failover wait for each other (S17) */
	bool gives_way;            /* a failover first hands over this site's version if it is in conflict */
	char disk[NAME_BYTES_MAX]; /* the only disk to roll back, or to restore as the volume @name; "": all */
};

/* Appends the stored form of @job to @ret. */
void backup_job_encode(const struct backup_job *job, struct buf *ret);
/* [loop] Reads the parameters of the job @id. Returns false if they are gone, or if a newer release has written
 * them. */
bool backup_job_load(struct store *store, const char *id, struct backup_job *ret);
/* Returns the position, in the job's point, of the data for the VM's disk number @disk. Returns -1 if the job does not
 * write to that disk. */
int backup_job_disk(const struct backup_job *job, size_t disk);

/* Writes the path of the repository @source on its target: CLUSTER/VM.UUID. */
void backup_path_format(const struct backup_source *source, char ret[BACKUP_PATH_BYTES]);
/* Parses a repository's path into @ret, but leaves ret->key.target unchanged. Returns false if @path is not in Kedge's
 * format. */
bool backup_path_parse(const char *path, struct backup_source *ret);
/* Returns the VM part of the repository's path. After a rename, that is the VM's former name. */
const char *backup_source_directory(const struct backup_source *source);
/* Returns the current name of a renamed subject, without a prefix such as "volume:". Returns "" if the subject was not
 * renamed, or if its name may have been shortened. */
const char *backup_source_new_name(const struct backup_source *source);
/* [loop] Returns the repository that @row describes. @cluster is this cluster's ID. */
struct backup_source backup_source_of(struct store *store, const char *cluster, const struct store_repository *row);
/* Sets the VM's name in @source to @vm, without changing the repository's path. */
void backup_source_rename(struct backup_source *source, const char *vm);
/* Reconciles @source, which was parsed from a path and may have a former VM name, with @recorded, the store's
 * repository with the same key. If their paths match, @source becomes @recorded and so gets the VM's current name.
 * Otherwise @source is an earlier repository of that VM, and is pinned to its own path. */
void backup_source_adopt(struct backup_source *source, const struct backup_source *recorded);
/* [loop] Calls backup_source_adopt() with the store's row for @source, if @source belongs to this @cluster and has a
 * row. */
void backup_source_resolve(struct store *store, const char *cluster, struct backup_source *source);

/* Appends the command that creates the job @id with the parameters @job. */
void backup_job_create(const char *id, const char *kind, const struct backup_job *job, struct buf *ret);
/* Returns whether jobs of @kind are restores or rollbacks. Only those can be instant. */
bool backup_job_restores(const char *kind);
/* Returns whether @job uses @target. It reads the job's summary, so it also works for a finished job, whose parameters
 * are gone. */
bool backup_job_has_target(const struct store_job *job, const char *target);

#endif
