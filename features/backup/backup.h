/* SPDX-License-Identifier: Apache-2.0
 * The backup feature inside kedged: follows the backup policies, runs this node's backup jobs, and lists restore
 * points. Each piece of work has its own thread, which supervises a kedge-backup process. See
 * docs/internals/backups.md. Functions are [loop] unless they are marked otherwise. */
#ifndef KEDGE_BACKUP_BACKUP_H
#define KEDGE_BACKUP_BACKUP_H

#include "features/backup/browse/protocol.h"
#include "features/backup/plan.h"
#include "features/backup/repository/repository.h"
#include "features/backup/spec.h"
#include "agent/job/job.h"

#define BACKUP_KEY_BYTES_MIN 32
#define BACKUP_RECORDS_KEPT  (REPOSITORIES_MAX - 256) /* above this, the store drops rows of deleted subjects */
#define BACKUP_BOOT_TIMEOUT  (600 * USEC_PER_SEC)     /* for a drill of a VM whose policies schedule none */
#define BACKUP_EXPORT_SOCKET "run/backup-%s.sock"     /* relative to the data directory; %s is the job's ID */

struct backups;
struct marks;
struct run;
struct api;

/* What backups_open() needs. Everything that the pointers refer to must outlive the struct backups. */
struct backups_config {
	struct uv_loop_s *loop;
	const char *dir, *cluster;
	node_id_t self;
	const struct worker_settings *settings;
	struct net *net;
	struct store *store;
	struct node *node;
	const struct core *core;
	struct jobs *jobs;
	guests_answer answer;
	void (*fail)(struct request *r, int code, const char *text, const struct err_keys *keys);
	struct caller caller;
	struct caller drill_caller; /* for requests to the console and the guest agent of a drill's VM */
	/* Reports the progress of a scheduled backup, repeatedly. The callback fills in the project and the node of
	 * @run; see metrics_note_run(). */
	void (*note_run)(struct api *api, const struct repository_key *key, struct run *run);
	/* Copies the text of the first alert with @code to @ret. Without such an alert, @ret is unchanged. */
	void (*read_alert)(struct api *api, const char *code, char *ret, size_t size);
	struct api *api;
};

#define BACKUP_PAGE_POINTS 2000 /* the default and the largest size of a page of points */

/* The parameters of a query, such as a listing. An empty field does not restrict the result. A listing without @vm
 * returns repositories instead of points. */
struct backup_query {
	char vm[NAME_BYTES_MAX], target[NAME_BYTES_MAX], cluster[UUID_BYTES];
	char at[DIGEST_BYTES_MAX];   /* selects one point: BACKUP_LATEST, a snapshot name, an ID or a time */
	usec_t before;               /* list only points without a name from before this time; 0: all */
	uint32_t limit;              /* how many points without a name to list; 0: BACKUP_PAGE_POINTS */
	struct project_set projects; /* of this cluster's recorded repositories, list those of these projects */
	bool is_member;              /* the caller sees only the repositories of @projects */
	bool is_viewer;              /* the caller cannot restore, so it gets a lower limit of queries */
	bool is_rebuild;             /* ignore this cluster's own points, unless @cluster names it */
	bool with_access, accepts_loss;
	bool is_scheduled;          /* a target test that the leader has started, not a user */
	char stack[NAME_BYTES_MAX]; /* the only stack that a rebuild restores */
	uint64_t index;             /* the log entry that this node must apply before it checks anything */
	usec_t time_max;            /* the query's timeout; 0: the default */
};

/* The space on a backup target, as this node measured it in its last test. Every host takes part in each test. */
struct target_usage {
	char name[NAME_BYTES_MAX];
	uint64_t revision; /* the revision of the target's spec that was tested */
	usec_t measured;   /* when the space was measured, in cluster time */
	usec_t expires;    /* when the measurement becomes stale, in boot time */
	struct repository_space space;
};

/* Creates the state of the backup feature. No work starts before backups_step(). */
struct backups *backups_open(const struct backups_config *config);
/* Serves the running tasks, and starts the work that is due. Call it once per loop iteration, after node_step() and
 * before further log entries are applied. */
void backups_step(struct backups *b);
/* Cancels all tasks, and fails their requests. Call it before marks_close(). */
void backups_close(struct backups *b);
/* Waits for all tasks, frees @b, and returns NULL. @b may be NULL. Call it after ctl_free(). */
struct backups *backups_free(struct backups *b);

/* Returns the backup plan as of the last step, which may be 200 ms old. */
const struct backup_plan *backups_plan(const struct backups *b);

/* Starts the method backup.points, which lists repositories or points. This function and the following ones answer @r
 * exactly once, through config.answer. */
void backups_query(struct backups *b, struct request *r, const struct backup_query *query);

/* Starts the method backup-target.test, which tests a target from every node. */
void backups_test_target(struct backups *b, struct request *r, const struct backup_query *query);
/* Starts the method backup.probe: this node's part in another node's test of a target. query->at is the content of the
 * test file that this node must find there. */
void backups_probe(struct backups *b, struct request *r, const struct backup_query *query);
/* Starts the method site.rebuild_plan, which reports what a rebuild would restore. */
void backups_plan_rebuild(struct backups *b, struct request *r, const struct backup_query *query);
/* Serves the methods backup.files and backup.fetch, which read single files from the point of @job. */
void backups_read_files(struct backups *b, struct request *r, const struct backup_job *job,
			const struct files_request *request);

/* Checks that the VM of @job, as of the log entry @index, can be rolled back to the job's point. The answer to @r has a
 * result only for a dry run that passes. */
void backups_check_rollback(struct backups *b, struct request *r, const struct backup_job *job, uint64_t index,
			    bool is_dry_run);

/* Answers @r with the points that @job would delete: the job's point or, if it has none, what a prune would delete. */
void backups_dry_run_deletion(struct backups *b, struct request *r, const struct backup_job *job);

/* Returns whether @row belongs to a deleted VM that is named like a member of an existing VM set (SET-NUMBER). If so,
 * @ret is the set's name. */
bool backups_find_set(const struct backups *b, const struct store_repository *row, char ret[NAME_BYTES_MAX]);

/* Returns the error with which @target has failed the leader's last test, or NULL. */
const char *backups_target_error(const struct backups *b, const char *target);
/* Returns whether the leader's last test of @target was of its current spec. */
bool backups_target_is_tested(const struct backups *b, const char *target);
/* Returns whether @target, with its current spec, has passed the leader's last test. */
bool backups_target_has_passed(const struct backups *b, const char *target);

/* Returns the measurement in slot @i, which is below BACKUP_TARGETS_MAX. Returns NULL if the slot is free, or if its
 * target has since been changed or deleted. */
const struct target_usage *backups_usage_at(const struct backups *b, size_t i);
/* Returns this node's measurement of @target with its current spec, or NULL. */
const struct target_usage *backups_usage_of(const struct backups *b, const char *target);
/* [any] Returns the used fraction of a target's space, from 0 to 1, or NaN if the target does not report its size. */
float backup_used_share(const struct repository_space *space);
/* [any] Writes a warning about the target's recycle bin to @ret, without a remedy. Returns false if the target has no
 * recycle bin. */
bool backup_describe_bin(const struct repository_space *space, char ret[BACKUP_TEXT_BYTES_MAX]);

/* Checks that the job @id may delete the repository of @row. Returns PROTO_E_CONFLICT if its points are on hold, if it
 * has points of a VM that still exists, or if another job uses it. */
[[nodiscard]] int backups_check_destroy(const struct backups *b, const char *id, const struct store_repository *row,
					struct err *e);

/* Appends the two commands that create the drill job @id for the newest point of @row, and record its start. @console
 * is the text that the guest must print; "" uses the policy's text. */
void backups_begin_drill(const struct backups *b, const char *id, const struct store_repository *row,
			 const char *console, struct buf *ret);

#endif
