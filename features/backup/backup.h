/* SPDX-License-Identifier: Apache-2.0
 * Backups inside kedged: follows the policies, runs the backup jobs of this node, and lists points. Each piece of work
 * has its own thread, which supervises kedge-backup. See docs/internals/backups.md. Everything here is [loop]. */
#ifndef KEDGE_BACKUP_BACKUP_H
#define KEDGE_BACKUP_BACKUP_H

#include "features/snapshots/holders.h"
#include "features/backup/browse/protocol.h"
#include "features/backup/plan.h"
#include "features/backup/repository/repository.h"
#include "features/second_site/site.h"
#include "agent/job/job.h"

#define BACKUP_KEY_BYTES_MIN 32
#define BACKUP_BOOT_TIMEOUT  (600 * USEC_PER_SEC) /* of a drill without a policy */
#define BACKUP_EXPORT_SOCKET "run/backup-%s.sock" /* in the data directory, with the job's ID */

struct backups;
struct marks;
struct run;
struct api;

/* All pointers must outlive the backups. */
struct backups_config {
	struct uv_loop_s *loop;
	const char *dir, *cluster;
	node_id_t self;
	const struct worker_settings *settings;
	const char *listen, *ca_cert, *cert, *key; /* for links to the built-in storage of other nodes */
	usec_t replace_after;                      /* 0: never */
	usec_t scrub_every;                        /* 0: never */
	uint64_t scrub_bytes_per_sec;              /* 0: unlimited */
	struct net *net;
	struct store *store;
	struct node *node;
	const struct core *core;
	struct jobs *jobs;
	guests_answer answer;
	struct caller caller;
	struct caller drill_caller; /* for the console and the agent of a drill's guest */
	/* Called repeatedly for a scheduled backup; see metrics_note_run(). It fills in the project and the node. */
	void (*note_run)(struct api *api, const struct repository_key *key, struct run *run);
	/* Copy the text of the first alert with @code, or leave @ret as it is. */
	void (*read_alert)(struct api *api, const char *code, char *ret, size_t size);
	struct api *api;
};

/* Empty members do not restrict the result. Without @vm, repositories are listed instead of points. */
struct backup_query {
	char vm[NAME_BYTES_MAX], target[NAME_BYTES_MAX], cluster[UUID_BYTES];
	char at[DIGEST_BYTES_MAX];   /* selects one point: BACKUP_LATEST, a snapshot, an ID or a time */
	struct project_set projects; /* whose repositories count among this cluster's */
	bool is_member;              /* the caller sees no others */
	bool is_viewer;              /* the caller cannot restore, and leaves some listings to those who can */
	bool is_rebuild;             /* this cluster's own points count only if @cluster names it */
	bool with_access;
	bool is_scheduled;          /* a test that no user has requested */
	char stack[NAME_BYTES_MAX]; /* of a rebuild: as in struct backup_job */
	uint64_t index;             /* of the log entry that a probe waits for */
	usec_t time_max;            /* 0: the default */
};

/* What this node's last test has measured. Every host takes part in each test. */
struct target_usage {
	char name[NAME_BYTES_MAX];
	uint64_t revision; /* of the target */
	usec_t measured;   /* cluster time */
	usec_t expires;    /* boot time */
	struct repository_space space;
};

struct backups *backups_open(const struct backups_config *config);
/* Once per turn, after node_step() and before further entries are applied. */
void backups_step(struct backups *b);
/* Stop all work. Call it before marks_close(), and backups_free() after ctl_free(); that accepts and returns NULL. */
void backups_close(struct backups *b);
struct backups *backups_free(struct backups *b);

/* From the listener: a socket that asks for kedge-snapshot/1, with what was read from it. Takes @fd. */
void backups_accept(struct backups *b, int fd, const uint8_t *first, size_t n);

/* As of the last step, which may be 200 ms ago. */
const struct backup_plan *backups_plan(const struct backups *b);

/* The method backup.points. @r is answered once, through config.answer. */
void backups_query(struct backups *b, struct request *r, const struct backup_query *query);

/* The methods backup-target.test and backup.probe, which are answered in the same way. For the latter, query.at is the
 * content of the file that this node must see. */
void backups_test_target(struct backups *b, struct request *r, const struct backup_query *query);
void backups_probe(struct backups *b, struct request *r, const struct backup_query *query);
/* Likewise site.rebuild_plan, and backup.files and backup.fetch for the point of @job. */
void backups_plan_rebuild(struct backups *b, struct request *r, const struct backup_query *query);
void backups_read_files(struct backups *b, struct request *r, const struct backup_job *job,
			const struct files_request *request);

/* Compare the point of @job with its VM as of the log entry @index. Only a dry run that passes gets a result. */
void backups_check_rollback(struct backups *b, struct request *r, const struct backup_job *job, uint64_t index,
			    bool is_dry_run);

/* Answer @r with the points that @job would delete: its point, or without one those that a prune would. */
void backups_foresee(struct backups *b, struct request *r, const struct backup_job *job);

/* Whether @row is of a deleted VM that is named like a member of the existing set @ret. */
bool backups_find_set(const struct backups *b, const struct store_repository *row, char ret[NAME_BYTES_MAX]);

/* Why a target has failed the leader's last test, or NULL. */
const char *backups_target_error(const struct backups *b, const char *target);
/* Whether a target, as it is defined now, has passed that test. */
bool backups_target_has_passed(const struct backups *b, const char *target);

/* Slot @i of BACKUP_TARGETS_MAX. NULL: it is free, or its target has been changed or deleted. */
const struct target_usage *backups_usage_at(const struct backups *b, size_t i);
const struct target_usage *backups_usage_of(const struct backups *b, const char *target);
/* [any] NaN: the target cannot tell. */
float backup_used_share(const struct repository_space *space);
/* [any] Into an open map. */
void backup_pack_space(const struct repository_space *space, struct pack *p);
/* [any] Describe the recycle bin, without a remedy. False: none was found. */
bool backup_describe_bin(const struct repository_space *space, char ret[BACKUP_TEXT_BYTES_MAX]);

/* Check that the repository of @row may be deleted by the job @id. */
int backups_check_destroy(const struct backups *b, const char *id, const struct store_repository *row,
			  struct err *e) KEDGE_MUST_CHECK;

/* Append the two commands that start a drill of the newest point of @row. @console may be empty. */
void backups_begin_drill(const struct backups *b, const char *id, const struct store_repository *row,
			 const char *console, struct buf *ret);

#endif
