/* SPDX-License-Identifier: Apache-2.0
 * What the files of backup/ share.
 *
 * A task is a thread that runs sequential, blocking code. It never touches the store or another module: it passes a
 * function to task_call(), and sleeps while the loop runs it. Functions are [worker] unless they are marked otherwise.
 * The error -EINVAL fails a job, -EREMOTE passes it to another node, and any other causes a retry. */
#ifndef KEDGE_BACKUP_INTERNAL_H
#define KEDGE_BACKUP_INTERNAL_H

#include "features/backup/backup.h"
#include "features/snapshots/state.h"
#include "features/backup/catalog.h"
#include "features/backup/kinds/backup_target.h"
#include "features/backup/repository/repository.h"
#include "features/backup/skipped.h"

#include <pthread.h>
#include <sys/types.h>

#define FILE_DEFINITION "definition.msgpack"
#define FILE_KERNEL     "kernel"
#define FILE_INITRD     "initrd"
#define DISK_IMAGE      "image"

#define DEFINITION_VERSION 3 /* the highest, which subjects other than VMs have */

struct capture;
struct mark_base;
struct opened_point;
struct sites;
struct standby_trial;
struct task;

/* What the leader knows of a target. */
struct target_health {
	char name[NAME_BYTES_MAX]; /* "": the slot is free */
	uint64_t revision;
	node_set_t nodes; /* that were up for the last test */
	usec_t next;
	usec_t deadline;       /* of the recorded test, which one that began earlier does not replace */
	uint64_t passed_index; /* the state that the recorded test has used; 0: it has failed */
	char error[BACKUP_TEXT_BYTES_MAX];
};

struct backups {
	struct backups_config config;
	struct backup_plan plan;
	struct builtin builtin;
	struct task *tasks;
	struct job_gate *gate; /* for the calls of all tasks */
	_Atomic bool is_closing;
	uint64_t drills_tidy_at; /* store_changes() when nothing was left of any drill */
	usec_t next_step, next_lead, next_tidy, next_sweep, next_probes;
	size_t swept_rows; /* the number of repositories at the last step */
	bool is_proposing;
	struct sites *sites; /* NULL until there is a recovery plan */
	uint64_t plans_checked;
	struct target_health targets[BACKUP_TARGETS_MAX];
	struct target_usage usages[BACKUP_TARGETS_MAX];
	struct {
		char target[NAME_BYTES_MAX];
		usec_t until;
	} outages[BACKUP_TARGETS_MAX]; /* that this node's listings have met */
	struct {
		usec_t began, clock_set;
		int64_t clock_offset;
	} expiry;
};

/* ---- task.c ---- */

/* [loop] Returns 0, a negative code with the text in t->error, or CALL_AGAIN to be called again in the next turn. */
typedef int (*task_function)(struct task *t, void *arg);

#define CALL_YES (CALL_AGAIN + 1) /* from one that answers a question */

typedef void (*task_run)(struct task *t);

struct task {
	struct task *next;
	struct backups *backups;
	void (*run)(struct task *t);
	struct job_control control;
	struct err error;
	char warning[JOB_TEXT_BYTES_MAX]; /* reported with a job's success */

	struct store_job job; /* a scheduled backup and a query have no ID */
	struct backup_job spec;
	struct backup_rules rules;
	struct builtin_task builtin;
	bool is_target_full;
	bool is_writer;               /* it may become the repository's owner */
	_Atomic bool is_streaming;    /* a pass that only waits for deltas, and applies them */
	_Atomic bool is_copying;      /* an instant restore that also fetches what no client waits for */
	uint64_t gen;                 /* as the owner; 0 before the claim */
	struct buf effect;            /* commands that commit together with the job's outcome or handoff */
	struct capture *capture;      /* while a mark is in progress */
	_Atomic usec_t point_time;    /* of a mark whose views are being stored */
	char taken[DIGEST_BYTES_MAX]; /* the ID of the point that this task has taken last */
	bool skips_lost;              /* the point to take may lack lost sectors (B20), */
	uint64_t lost_bytes;          /* and lacks this much */
	uint32_t needed_disks;        /* a bit for each disk that it must have, even with `backup: false` */
	usec_t next_progress;
	char waiting[JOB_TEXT_BYTES_MAX]; /* [loop] see struct job_progress */
	bool has_waited;                  /* [loop] so the end of the wait is reported too */

	struct request *request; /* of a query */
	struct backup_query query;
	struct files_request files;  /* of the request, if the task reads single files */
	struct standby_trial *trial; /* that the task performs, or NULL */
	usec_t idle_since;
	struct buf answer;
	usec_t deadline;

	struct task_thread { /* private to task.c */
		pthread_t id;
		_Atomic bool has_ended;
		struct pending_call call;
	} thread;
};

/* [loop] Start the thread of the new @t, and add it to the list. */
void task_start(struct backups *b, struct task *t);
/* [loop] Wait for the thread, and free the task. */
void task_free(struct task *t);

/* Run @function on the loop, and return its result. -ECANCELED: kedged is stopping. */
int task_call(struct task *t, task_function function, void *arg) KEDGE_MUST_CHECK;
/* -ECANCELED as soon as the task is cancelled. */
int task_sleep(struct task *t, usec_t duration);
/* [any] Set the error of a cancelled task. */
int task_cancelled(struct task *t);
/* [any] Add to the warning that is reported with a job's success. */
void task_warn(struct task *t, const char *format, ...) KEDGE_PRINTF(2, 3);
/* As job_call(). Cancelling the task does not abandon the request. */
int task_request(struct task *t, struct caller caller, const char *method, const struct arg *args,
		 const struct msgpack_object **ret_result) KEDGE_MUST_CHECK;
/* Wait until this node has applied the log entry @index. */
int task_await_entry(struct task *t, uint64_t index) KEDGE_MUST_CHECK;
/* Call an internal method. It is repeated in one session until the leader accepts or refuses it, and on success this
 * node has applied it. */
int task_change(struct task *t, const char *method, const struct arg *args) KEDGE_MUST_CHECK;
/* The same for encoded commands, as one log entry. */
int task_commit(struct task *t, const struct buf *commands) KEDGE_MUST_CHECK;
int task_commit_one(struct task *t, const struct message_type *type, const void *command) KEDGE_MUST_CHECK;

/* ---- operation.c: one run of kedge-backup ---- */

/* Set @task and @request, and call operation_close() in any case. */
struct operation {
	struct task *task;
	struct repository_request request;
	const char *path; /* below the target's prefix; NULL: that of the task's source */
	bool shows_progress;
	const struct copy_set *copies; /* of a built-in repository; NULL: those that the store lists */

	struct store_repository row; /* as it was when the process started */
	struct buf tokens;           /* of the base, until the caller replaces them by those of its mark */
	bool is_full;                /* that mark had no base */

	struct repository_ready ready;
	struct repository_result result;
	struct repository_point *points;
	struct repository_entry *entries;
	struct repository_disk disks[VM_DISKS_MAX];
	struct operation_file {
		struct repository_file file;
		int fd;
	} files[REPOSITORY_FILES_MAX];
	size_t n_points, n_entries, n_disks, n_files;

	struct buf state; /* private */
	pid_t pid;
	int socket;
	bool is_ready, is_over;
	struct repository_step *step; /* whose answer is awaited */
};

int operation_open(struct operation *op) KEDGE_MUST_CHECK;
/* Only start the process, and send the request and @location. */
int operation_start(struct operation *op, const struct repository_location *location) KEDGE_MUST_CHECK;
int operation_await_ready(struct operation *op) KEDGE_MUST_CHECK;
/* @fd stays the caller's, and may be -1. */
int operation_send(struct operation *op, const struct message_type *type, const void *message, int fd) KEDGE_MUST_CHECK;
/* Send @step, and replace it by the answer. */
int operation_step(struct operation *op, struct repository_step *step) KEDGE_MUST_CHECK;
/* Handle the messages that have arrived. @heard_at is the time of the last one. */
int operation_poll(struct operation *op, usec_t *heard_at) KEDGE_MUST_CHECK;
/* Wait for the result. */
int operation_finish(struct operation *op) KEDGE_MUST_CHECK;
/* operation_open(), then operation_finish(). */
int operation_run(struct operation *op) KEDGE_MUST_CHECK;
/* The process has ended when this returns. @row and @result remain valid. */
void operation_close(struct operation *op);
/* A file that the process has sent, or -1. */
int operation_file(const struct operation *op, const char *name);
/* [any] The name of disk number @i in a point. */
void operation_disk_name(size_t i, char ret[NAME_BYTES_MAX]);

/* ---- repository.c: maintenance of the task's repository ---- */

/* Become the owner (B9), unless the task is already. */
int repository_claim(struct task *t) KEDGE_MUST_CHECK;
int repository_row(struct task *t, struct store_repository *ret) KEDGE_MUST_CHECK;
/* Record an event. It leaves t->error as it is, and a failure is ignored. */
void repository_note(struct task *t, enum backup_event event, const char *text);
/* Record the damage that @op has found, if any. */
void repository_note_damage(struct task *t, const struct operation *op);
/* Extend the Object Lock of its files. A failure is added to the task's warning. */
int repository_protect(struct task *t);
/* A failure is logged. */
int repository_repair(struct task *t);
int repository_verify(struct task *t);
/* The `run` of a scheduled verification. */
void repository_sample(struct task *t);
int repository_prune(struct task *t);
int repository_forget(struct task *t);
/* The dry run of either, as a query. */
void repository_foresee(struct task *t);

/* ---- destroy.c, expiry.c, caches.c ---- */

/* [loop] As the leader, start a task that deletes expired repositories, if that is due. */
void expiry_step(struct backups *b, usec_t now);

/* The body of the job that deletes a repository and its row. */
int destroy_run(struct task *t);
/* [loop] Start a task that removes unused caches, if that is due. */
void caches_step(struct backups *b, usec_t now);

/* ---- take.c ---- */

/* [loop] The node that takes the points of @s; 0: none, or a leader that is another node. */
node_id_t take_node(const struct backups_config *config, const struct subject *s);

/* Take a point of the task's VM. A named one is a snapshot, and taking it can be repeated. */
int take_point(struct task *t, const char *name) KEDGE_MUST_CHECK;
/* [any] Set the tokens of the VM_DISKS_MAX bases in @ret from those that the store keeps. */
void take_read_tokens(const struct buf *tokens, struct mark_base *ret);
/* [any] Set the task's warning from a point that an earlier attempt has taken. */
void take_recall_warning(struct task *t, const struct repository_point *point);
/* The `run` of a scheduled backup. */
void take_scheduled(struct task *t);

/* ---- definition.c and definition_restore.c ---- */

/* [loop] */
void definition_pack(const struct backups_config *config, const struct store_vm *vm, struct buf *ret);
void definition_pack_volume(const struct backups_config *config, const struct store_volume *v, struct buf *ret);

/* [any] The map with the disks of a VM or a volume. */
const struct msgpack_object *definition_document(const struct msgpack_object *definition);

/* [any] Copy the pairs of @map, except those whose key appears in @skip as " KEY ". */
void definition_copy(const struct msgpack_object *map, const char *skip, struct pack *p);

/* [any] Copy one pair, if @map has it. */
void definition_copy_key(const struct msgpack_object *map, const char *key, struct pack *p);
/* [any] */
bool definition_has_text(const struct msgpack_object *map, const char *key, const char *wanted);
/* [loop] A stored spec, or NULL. The caller frees @stored and @u, which begin zeroed. */
const struct msgpack_object *definition_open_spec(struct store *store, const char *kind, const char *name,
						  struct buf *stored, struct unpack *u);

/* How a restored VM differs from the one in the point. */
struct definition_changes {
	const char *name;    /* of a copy, which gets a new identity; "": the original is recreated */
	const char *network; /* as in struct backup_job */
	bool is_drill;
	const char *drill;     /* as in struct backup_job, or NULL */
	bool drops_privileges; /* trunk, any-mac, forwards and extra-addresses */
	size_t nodes;          /* that can hold a replica */
	uint32_t level;        /* of the cluster */
	enum backup_encryption encryption;
	const struct msgpack_object *own; /* what belongs to this site: from hardware_find(), or a standby's spec */
	char dropped_labels[(LABELS_MAX + 1) * NAME_BYTES_MAX]; /* as definition_copy() skips them */
	uint32_t taken_addresses;                               /* a bit for each NIC that needs a new one */
};

/* [any] Pack the document for apply, and fill in the VM's part of @ret, whose images are stored in @ret_images. A
 * name in @ret->volumes replaces a volume's name in the point. */
int definition_restore(const struct msgpack_object *definition, const struct definition_changes *changes,
		       struct pack *p, struct command_restore_begin *ret, struct buf *ret_images,
		       struct err *e) KEDGE_MUST_CHECK;

/* ---- conflicts.c, hardware.c ---- */

/* [any] Whether this field of a VM lists objects that another cluster may lack. */
bool hardware_is_local(const struct field *f);
/* [any] Pack the real hardware @version into a point's definition. */
void hardware_pack_version(uint32_t level, uint64_t version, struct pack *p);
/* [any] The writer of @definition knew no fields of disks above this level. */
uint32_t hardware_writer_level(const struct msgpack_object *definition);
/* [any] Pack the hardware version of the restored VM. A copy always gets a DHCP identity of its own. */
void hardware_restore_version(const struct msgpack_object *definition, const struct definition_changes *changes,
			      struct pack *p);

/* Set changes->own, which is valid while @point is open, and warn of what is unavailable. */
int hardware_find(struct task *t, struct opened_point *point, struct definition_changes *changes) KEDGE_MUST_CHECK;

/* Add to @changes what the VM of @point must give up in this cluster, and say so in the task's warning. */
int conflicts_find(struct task *t, struct opened_point *point, struct definition_changes *changes) KEDGE_MUST_CHECK;
/* After a refused definition. True: another VM has taken an address since then, and the task's error is cleared. */
bool conflicts_find_more(struct task *t, const struct opened_point *point, struct definition_changes *changes);

/* ---- encrypted.c ---- */

/* [any] Whether a disk in a point's definition was an encrypted volume. */
bool encrypted_disk(const struct msgpack_object *disk);
/* [loop] Whether any volume of @vm is encrypted. */
bool encrypted_vm(const struct node *node, const struct store_vm *vm);
/* [any] -EINVAL: @definition has an encrypted disk, and encryption is not active. @remedy names the alternative. */
int encrypted_check_cluster(const struct msgpack_object *definition, bool is_active, const char *remedy,
			    struct err *e) KEDGE_MUST_CHECK;
/* [loop] Set the password in the struct repository_location of the task's built-in repository. */
int encrypted_password_cb(struct task *t, void *location);
/* [loop] -EINVAL: the repository that has reported @ready must not get a point of @vm. */
int encrypted_check_repository(struct task *t, const struct store_vm *vm,
			       const struct repository_ready *ready) KEDGE_MUST_CHECK;

/* ---- opened_point.c, restore.c, replace.c, drill.c, export.c: the bodies of jobs ---- */

/* The task's point, with its definition. Zero-initialize, and call point_close() in any case. */
struct opened_point {
	struct operation show;
	struct buf encoded, available;
	struct unpack definition, hardware;
};

int point_open(struct task *t, struct opened_point *ret) KEDGE_MUST_CHECK;
/* Describe the task's point. One that lacks sectors is refused, unless the task accepts that. Always close @ret. */
int point_show(struct task *t, struct operation *ret) KEDGE_MUST_CHECK;
const struct skipped_disks *point_skipped(const struct opened_point *point);
void point_close(struct opened_point *point);
/* Store its kernel and initrd on this node, and append the commands that say so. Those with the digests @kernel and
 * @initrd are in the cluster already. */
int point_import_files(struct task *t, const struct opened_point *point, const char *kernel, const char *initrd,
		       struct buf *ret) KEDGE_MUST_CHECK;
/* Store a copy of @fd among this node's images, and append the command that says so. */
int restore_keep_file(struct task *t, int fd, const char *digest, struct buf *ret) KEDGE_MUST_CHECK;

/* Log the commands @files, the definition and the lock on its disks as one entry. */
int restore_define(struct task *t, const struct opened_point *point, const struct definition_changes *changes,
		   const struct buf *files) KEDGE_MUST_CHECK;

/* Connect a restore to a volume of this node's engine. */
int restore_send_disk(struct operation *op, const struct repository_disk *disk) KEDGE_MUST_CHECK;

/* Create the VM if that has not been done, and fill its disks. The task's effect marks them as filled. */
int restore_vm(struct task *t, const struct definition_changes *changes) KEDGE_MUST_CHECK;
/* Its second part. @is_resumed: an earlier attempt may have written to the disks. */
int restore_fill(struct task *t, bool is_resumed) KEDGE_MUST_CHECK;
int restore_run(struct task *t);
int restore_roll_back(struct task *t);
int replace_run(struct task *t); /* a rollback with --instant */
int drill_run(struct task *t);
int export_run(struct task *t);

/* ---- instant.c ---- */

/* Fetch the absent blocks of the job's volumes. The task's effect marks them as complete. */
int instant_fetch(struct task *t) KEDGE_MUST_CHECK;
/* [any] @position is the disk's in the point. */
void instant_describe_disk(size_t position, const struct store_volume *v, struct repository_disk *ret);
/* [loop] -EAGAIN: a VM depends on this repository, so nothing may be deleted from it. */
int instant_check_pin(const struct backups *b, const struct repository_key *key, struct err *e) KEDGE_MUST_CHECK;

/* ---- rollback_check.c ---- */

/* [loop] -EINVAL: the task's VM is gone, or its disks are not those of the point. */
int rollback_compare_cb(struct task *t, void *opened_point);
/* The `run` of a query. */
void rollback_admit(struct task *t);
void rollback_dry_run(struct task *t);

/* ---- job.c ---- */

/* The `run` of a job. */
void backup_job_run(struct task *t);
/* [any] Whether jobs of @kind may become the owner of their repository. */
bool backup_job_writes(const char *kind);

/* Wait until no restore is active or being cleaned up, */
int backup_restores_await_end(struct task *t) KEDGE_MUST_CHECK;
/* or only instant ones whose disks can be used. */
int backup_restores_await_use(struct task *t) KEDGE_MUST_CHECK;

/* Create another job, once few of its kind are active. */
int backup_job_start(struct task *t, const char *kind, const struct backup_job *job,
		     char ret_id[NAME_BYTES_MAX]) KEDGE_MUST_CHECK;

/* ---- rebuild/ ---- */

/* [loop] Into the open map of a definition. */
void configuration_pack(const struct backups *b, struct pack *p);

int rebuild_run(struct task *t);

/* ---- site/ ---- */

/* [loop] Start and cancel the tasks of recovery plans. Only this decides about those that sites_manage(). */
void sites_step(struct backups *b);
bool sites_manage(const struct task *t);
/* [loop] Append commands that forget what no plan needs any more. */
void sites_tidy(struct backups *b, struct buf *ret);
/* [loop] Whether a test is taking a built-in snapshot of the standby @vm, or may have to return to one. */
bool sites_need_snapshot(struct store *store, const char *vm);
void sites_free(struct backups *b);
int site_job_run(struct task *t);

/* ---- runner.c, probe.c, points.c ---- */

/* [loop] Start a task with a deadline, which answers @r unless that is NULL. */
void backups_start_query(struct backups *b, struct request *r, const struct backup_query *query,
			 void (*run)(struct task *t));
/* [loop] As the leader, start the tests of targets that are due. */
void probes_step(struct backups *b, usec_t now);
/* The `run` of a query. */
void points_run(struct task *t);

struct chosen_point {
	struct backup_source source;
	char id[DIGEST_BYTES_MAX];
	usec_t time;
};

/* The point that t->query selects, in @source unless that is NULL. It overwrites t->spec.source. */
int points_select(struct task *t, const struct backup_source *source, struct chosen_point *ret) KEDGE_MUST_CHECK;

#endif
