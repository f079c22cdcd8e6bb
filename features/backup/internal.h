/* SPDX-License-Identifier: Apache-2.0
 * The private interface between the files of the backup feature.
 *
 * A task is a thread that runs sequential, blocking code. A task never touches the store or another module directly: it
 * passes a function to task_call(), and sleeps while the event loop runs that function. Functions are [worker] (for a
 * task's thread) unless they are marked otherwise. They return 0 or a negative code, with the text in t->error. The
 * code -EINVAL fails a job, -EREMOTE passes the job to another node, and any other code causes a retry.
 *
 * A point is a restore point: the result of one backup or snapshot. The task's repository is t->spec.source, and the
 * task's point is t->spec.point. A repository's row is its record in the store. */
#ifndef KEDGE_BACKUP_INTERNAL_H
#define KEDGE_BACKUP_INTERNAL_H

#include "agent/job/attempt.h"
#include "features/backup/backup.h"
#include "features/backup/catalog.h"
#include "features/backup/extensions.h"
#include "features/backup/kinds/backup_target.h"
#include "features/backup/repository/repository.h"
#include "features/backup/skipped.h"

#include <pthread.h>
#include <sys/types.h>

#define FILE_DEFINITION "definition.msgpack"
#define FILE_KERNEL     "kernel"
#define FILE_INITRD     "initrd"
#define FILE_DELTAS     "deltas.msgpack" /* the point's position in the delta chain, as a struct repository_step */
#define DISK_IMAGE      "image"

#define DEFINITION_VERSION 3 /* the highest version; subjects other than VMs always use it */

struct builtin_task;
struct capture;
struct copy_set;
struct mark_base;
struct opened_point;
struct site_task;
struct standby_trial;
struct task;

/* The result and the schedule of the leader's tests of one backup target. */
struct target_health {
	char name[NAME_BYTES_MAX]; /* the target's name; "" if this slot is free */
	uint64_t revision;
	node_set_t nodes; /* the nodes that were up for the last test */
	usec_t next;
	/* The deadline of the test whose result is recorded here. A test that began earlier cannot replace the
	 * result. */
	usec_t deadline;
	uint64_t tested_index; /* the log index that the test has seen */
	char error[BACKUP_TEXT_BYTES_MAX];
};

struct backups {
	struct backups_config config;
	struct backup_plan plan;
	const struct builtin_ops *builtin_ops;
	const struct site_ops *site_ops;
	struct builtin *builtin; /* opaque, like @sites: the state that was registered with the table */
	struct sites *sites;
	struct task *tasks;
	struct job_gate *gate; /* passes the task_call()s of all tasks to the loop */
	_Atomic bool is_closing;
	uint64_t drills_tidy_at; /* store_changes() when no leftovers of drills were last found */
	usec_t next_step, next_lead, next_sweep, next_probes;
	size_t swept_rows; /* the number of repositories at the last caches_step() */
	bool is_proposing;
	struct target_health targets[BACKUP_TARGETS_MAX];
	struct target_usage usages[BACKUP_TARGETS_MAX];
	struct {
		char target[NAME_BYTES_MAX];
		usec_t until;
	} outages[BACKUP_TARGETS_MAX]; /* targets that recently failed a listing on this node */
	struct {
		usec_t began, clock_set, next_room;
		int64_t clock_offset;
	} expiry;
};

/* ---- task.c ---- */

/* [loop] A function that task_call() runs on the loop. Returns 0, a negative code with the text in t->error, or
 * CALL_AGAIN to be called again in the next loop iteration. */
typedef int (*task_function)(struct task *t, void *arg);

#define CALL_YES (CALL_AGAIN + 1) /* a task_function that answers a question returns this for "yes" */

typedef void (*task_run)(struct task *t);

struct task {
	struct task *next;
	struct backups *backups;
	void (*run)(struct task *t);
	struct job_control control;
	struct err error;
	char warning[JOB_TEXT_BYTES_MAX]; /* the text that is reported when the job succeeds */

	struct store_job job; /* its ID is empty for a scheduled backup and for a query */
	struct backup_job spec;
	struct backup_rules rules;
	struct builtin_task *builtin; /* opaque, like @site; task_add() allocates them unless they are set */
	struct site_task *site;
	bool is_managed;   /* the module that has started the task also cancels it */
	bool is_site_pass; /* the task is the sync pass of a recovery plan */
	bool is_target_full;
	bool lacks_lookup;              /* the backup has not updated its lookup files (B24) */
	bool is_writer;                 /* the task may claim ownership of its repository */
	_Atomic bool is_awaited;        /* another task waits to become that writer */
	bool wants_turn;                /* [loop] a prune that waits to become the writer again */
	_Atomic bool is_copying;        /* an instant restore that is also copying in the background */
	uint64_t gen;                   /* the generation with which it owns the repository; 0: no claim */
	struct buf effect;              /* commands to commit with the job's outcome or handoff */
	struct capture *capture;        /* the state of take.c while the disks are being marked */
	char taken[DIGEST_BYTES_MAX];   /* the ID of the last point that this task has taken */
	bool skips_lost;                /* the next point may omit unreadable sectors (B20) */
	uint64_t lost_bytes;            /* how much the last point has omitted as unreadable */
	uint32_t needed_disks;          /* a bit for each disk to include even with `backup: false` */
	enum mark_freeze failed_freeze; /* the freeze that has failed for the last point, or MARK_UNFROZEN */

	struct request *request; /* the API request that a query answers, or NULL */
	struct backup_query query;
	struct files_request files;  /* what @request asks for, if the task reads single files */
	struct standby_trial *trial; /* the standby trial that the task performs, or NULL */
	usec_t idle_since;
	struct buf answer;
	usec_t deadline;

	struct task_thread { /* private to task.c */
		pthread_t id;
		bool is_started;
		_Atomic bool has_ended;
		struct pending_call call;
	} thread;
};

/* [loop] Adds the new task @t to b->tasks. Only the task of a job, which has the runner's thread, needs no more. */
void task_add(struct backups *b, struct task *t);
/* [loop] Calls task_add(), and starts a thread for @t. */
void task_start(struct backups *b, struct task *t);
/* [loop] Waits for the thread from task_start() to exit, if any, and frees the task. */
void task_free(struct task *t);

/* Runs @function on the loop, and returns its result. Returns -ECANCELED if kedged is stopping. */
[[nodiscard]] int task_call(struct task *t, task_function function, void *arg);
/* Sleeps for @duration. Returns -ECANCELED as soon as the task is cancelled. */
int task_sleep(struct task *t, usec_t duration);
/* [any] Sets t->error to "cancelled", and returns -ECANCELED. */
int task_cancelled(struct task *t);
/* [any] Appends a message to the warning that is reported when the job succeeds. */
void task_warn(struct task *t, const char *format, ...) KEDGE_PRINTF(2, 3);
/* Sends an API request and waits for the response; see job_call(). Cancelling the task does not abandon the request. */
[[nodiscard]] int task_request(struct task *t, struct caller caller, const char *method, const struct arg *args,
			       const struct msgpack_object **ret_result);
/* Waits until this node has applied the log entry @index. */
[[nodiscard]] int task_await_entry(struct task *t, uint64_t index);
/* Calls an internal API method that changes the cluster. The request is repeated within one session until the leader
 * accepts or refuses it. On success, this node has applied the change. */
[[nodiscard]] int task_change(struct task *t, const char *method, const struct arg *args);
/* Commits the encoded @commands as one log entry, by way of task_change(). */
[[nodiscard]] int task_commit(struct task *t, const struct buf *commands);
/* Encodes one @command, and commits it like task_commit(). */
[[nodiscard]] int task_commit_one(struct task *t, const struct message_type *type, const void *command);

/* ---- operation.c: one run of kedge-backup ---- */

/* One run of the kedge-backup process. Set @task and @request before use, and call operation_close() even after a
 * failure. */
struct operation {
	struct task *task;
	struct repository_request request;
	const char *path; /* relative to the target's prefix; NULL: the path of the task's repository */
	const struct backup_source *source; /* another repository to read, on an external target; NULL: the task's */
	bool shows_progress;
	/* Sees each point that arrives, and returns whether to add it to @points. NULL: a listing adds all. */
	bool (*filter)(void *ctx, const struct repository_point *point);
	void *filter_ctx;
	const struct copy_set *copies; /* the copies of a built-in repository to use; NULL: all in the store */

	struct store_repository row; /* the repository's row when the process started */
	struct buf tokens;           /* the base point's mark tokens; a backup replaces them with its own */
	bool is_full;                /* the backup reads all data, because its mark had no base */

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

	struct buf state; /* this and the following fields are private to operation.c */
	pid_t pid;
	int socket;
	bool is_ready, is_over;
	struct repository_step *step; /* where the reply to the pending operation_step() goes, or NULL */
};

/* Reads the repository's state and location from the store, and starts kedge-backup with them. */
[[nodiscard]] int operation_open(struct operation *op);
/* Starts kedge-backup, and sends it op->request and @location. Unlike operation_open(), this reads nothing from the
 * store. */
[[nodiscard]] int operation_start(struct operation *op, const struct repository_location *location);
/* Handles messages until kedge-backup reports that it is ready. */
[[nodiscard]] int operation_await_ready(struct operation *op);
/* Sends a message to kedge-backup, with the descriptor @fd unless that is -1. The caller still owns @fd. */
[[nodiscard]] int operation_send(struct operation *op, const struct message_type *type, const void *message, int fd);
/* Sends @step to kedge-backup, waits for the reply, and overwrites @step with the reply. */
[[nodiscard]] int operation_step(struct operation *op, struct repository_step *step);
/* Handles the messages that have arrived, without waiting, and sets @heard_at to the time of the last message. Returns
 * -EAGAIN if the process has been silent for REPOSITORY_HANG_TIMEOUT. */
[[nodiscard]] int operation_poll(struct operation *op, usec_t *heard_at);
/* Handles messages until kedge-backup reports its result. Returns 0 if the operation has succeeded. */
[[nodiscard]] int operation_finish(struct operation *op);
/* Runs the whole operation: operation_open(), then operation_finish(). */
[[nodiscard]] int operation_run(struct operation *op);
/* Stops the process, waits for it to exit, and frees what @op holds. op->row and op->result remain valid. */
void operation_close(struct operation *op);
/* Returns the descriptor of the file @name that kedge-backup has sent, or -1. @op keeps owning the descriptor. */
int operation_file(const struct operation *op, const char *name);
/* [any] Writes the name that disk number @i has inside a point: "vda", "vdb" and so on. */
void operation_disk_name(size_t i, char ret[NAME_BYTES_MAX]);

/* ---- repository.c: maintenance of the task's repository ---- */

/* Makes the task the owner of its repository (B9), and sets t->gen. Does nothing if t->gen is already set. */
[[nodiscard]] int repository_claim(struct task *t);
/* Reads the row of the task's repository. Without a row, @ret is zeroed except for its key. */
[[nodiscard]] int repository_row(struct task *t, struct store_repository *ret);
/* Records @event in the repository's row. A failure to do so is ignored, and t->error is preserved. */
void repository_note(struct task *t, enum backup_event event, const char *text);
/* Records in the repository's row the damage that @op has found, if any. */
void repository_note_damage(struct task *t, const struct operation *op);
/* Extends the S3 Object Lock on the repository's files. A failure is also added to the task's warning. */
int repository_protect(struct task *t);
/* Removes damaged data from the repository's index, so that the next backup sends again what the disks still have of
 * that data (B13). A failure is also logged. */
int repository_repair(struct task *t);
/* Verifies all data of the repository, and records the result in its row. */
int repository_verify(struct task *t);
/* The task body of a scheduled verification: verifies the share of the data that the policies ask for. */
void repository_verify_scheduled(struct task *t);
/* Deletes the points that the retention rules do not keep, and frees their space. Continues until nothing is left to
 * do, and lets other writers go first meanwhile. */
int repository_prune(struct task *t);
/* Deletes the task's point. A missing point is no error, because an earlier attempt may have deleted it. */
int repository_forget(struct task *t);
/* The task body of a dry run: answers with the points that repository_forget() would delete or, if the task has no
 * point, repository_prune(). */
void repository_dry_run(struct task *t);

/* ---- configuration_points.c ---- */

/* Appends to @ret a struct repository_range for each run of points that a point of a VM or volume needs. The task's
 * repository is that of the configuration. If that cannot be listed, all points are needed. */
void configuration_find_needed(struct task *t, struct buf *ret);

/* ---- destroy.c, expiry.c, records.c, caches.c ---- */

/* [loop] On the leader, periodically starts a task that deletes the repositories whose keep-erased time has expired. */
void expiry_step(struct backups *b, usec_t now);
/* [loop] Above BACKUP_RECORDS_KEPT rows, appends the command that drops the oldest row of a deleted subject. */
void records_make_room(struct backups *b, struct buf *ret);

/* Runs a destroy job: deletes the task's repository from the target, and then its row. */
int destroy_run(struct task *t);
/* [loop] Starts a task that removes unused caches of kedge-backup: every hour, and after a repository was deleted. */
void caches_step(struct backups *b, usec_t now);

/* ---- take.c ---- */

/* [loop] Returns the node that backs up @s. Returns 0 if no node can, or if the leader has to and is another node. */
node_id_t take_node(const struct backups_config *config, const struct subject *s);

/* Backs up the task's VM or other subject. A non-empty @name makes the point a named snapshot. If an earlier attempt of
 * the job has taken that snapshot, the call succeeds without taking another. */
[[nodiscard]] int take_point(struct task *t, const char *name);
/* [any] Copies the mark tokens of the base point from their stored form, @tokens, into the VM_DISKS_MAX elements of
 * @ret. */
void take_read_tokens(const struct buf *tokens, struct mark_base *ret);
/* The task body of a scheduled backup: takes a point, and then starts a prune if that is due. */
void take_scheduled(struct task *t);

/* ---- definition.c and definition_restore.c ---- */

/* [loop] Appends the definition of @vm to @ret: its settings, identity and disks, as a point stores them. */
void definition_pack(const struct backups_config *config, const struct store_vm *vm, struct buf *ret);
/* [loop] Appends the definition of the standalone volume @v to @ret. */
void definition_pack_volume(const struct backups_config *config, const struct store_volume *v, struct buf *ret);

/* [any] Returns the part of @definition that describes the VM or the volume. That map has the key `disks`. */
const struct msgpack_object *definition_document(const struct msgpack_object *definition);

/* [any] Packs the key-value pairs of @map, except those whose key appears in the string @skip as " KEY ". */
void definition_copy(const struct msgpack_object *map, const char *skip, struct pack *p);

/* [any] Packs @key and its value in @map, if @map has that key. */
void definition_copy_key(const struct msgpack_object *map, const char *key, struct pack *p);
/* [any] Returns whether the value of @key in @map is the string @wanted. */
bool definition_has_text(const struct msgpack_object *map, const char *key, const char *wanted);
/* [loop] Loads and unpacks the stored spec of an object. Returns the spec, or NULL if there is none. The caller passes
 * @stored and @u zeroed, and frees both. */
const struct msgpack_object *definition_open_spec(struct store *store, const char *kind, const char *name,
						  struct buf *stored, struct unpack *u);

/* [any] Reads the names of the disks in a VM's @definition, and returns their number. */
size_t definition_disk_names(const struct msgpack_object *definition, struct disk_name ret[VM_DISKS_MAX]);

/* How a restored VM differs from the one in the point. */
struct definition_changes {
	const char *name;    /* the name of a copy, which gets a new identity; "" recreates the original */
	const char *network; /* replaces the network of every NIC; "": no change; BACKUP_NO_NETWORK: no NICs */
	bool is_drill;
	const char *drill;     /* in a stack's drill, the value of DRILL_JOB_LABEL; otherwise NULL */
	bool drops_privileges; /* remove trunk, any-mac, forwards and extra-addresses from the NICs */
	size_t nodes;          /* the number of nodes that can hold a replica */
	enum backup_encryption encryption;
	/* The images, devices, nodes and zones to use in this cluster: the result of hardware_find(), or the spec of a
	 * standby VM. */
	const struct msgpack_object *own;
	char dropped_labels[(LABELS_MAX + 1) * NAME_BYTES_MAX]; /* labels to leave out, as " A B " */
	uint32_t taken_addresses;                               /* a bit for each NIC that needs a new IP address */
};

/* [any] Converts a point's @definition into the document that creates the restored VM or volume, and packs the document
 * into @p. Also fills in the VM's part of the command @ret, whose `images` then points into @ret_images. If @ret
 * already has a name in `vm` or `volumes`, that name replaces the name in the point. */
[[nodiscard]] int definition_restore(const struct msgpack_object *definition, const struct definition_changes *changes,
				     struct pack *p, struct command_restore_begin *ret, struct buf *ret_images,
				     struct err *e);

/* ---- conflicts.c, hardware.c ---- */

/* [any] Returns whether the VM field @f lists objects, such as images or devices, that another cluster may lack. */
bool hardware_is_cluster_specific(const struct field *f);
/* [any] Packs the VM's real hardware @version into a point's definition. */
void hardware_pack_version(uint64_t version, struct pack *p);
/* [any] Returns whether @definition is that of a VM, in the format from before hardware version 5. */
bool hardware_predates_version_5(const struct msgpack_object *definition);
/* [any] Packs the restored VM's hardware version, `nested` and `dhcp-by-mac`. A copy always gets a DHCP identity of its
 * own. */
void hardware_restore_version(const struct msgpack_object *definition, const struct definition_changes *changes,
			      struct pack *p);

/* Finds which of the point's images, devices, nodes and zones are available in this cluster, and warns of the others.
 * Stores the result in changes->own, which is valid while @point is open. */
[[nodiscard]] int hardware_find(struct task *t, struct opened_point *point, struct definition_changes *changes);

/* Finds the hardware, labels, addresses and privileges that the VM of @point cannot keep in this cluster. Adds them to
 * @changes and to the task's warning. */
[[nodiscard]] int conflicts_find(struct task *t, struct opened_point *point, struct definition_changes *changes);
/* Checks the addresses again after the leader has refused the VM's definition. If another VM has taken an address
 * meanwhile, updates @changes, clears the task's error and returns true: the caller should then retry. */
bool conflicts_find_more(struct task *t, const struct opened_point *point, struct definition_changes *changes);

/* ---- encrypted.c ---- */

/* [any] Returns whether @disk, from a point's definition, was an encrypted volume. */
bool encrypted_disk(const struct msgpack_object *disk);
/* [loop] Returns whether any volume of @vm is encrypted. */
bool encrypted_vm(const struct node *node, const struct store_vm *vm);
/* [any] Returns -EINVAL if @definition has an encrypted disk but the cluster's encryption is not active. The error
 * message offers @remedy as an alternative. */
[[nodiscard]] int encrypted_check_cluster(const struct msgpack_object *definition, bool is_active, const char *remedy,
					  struct err *e);
/* [loop] Sets the password of the task's built-in repository in @location, a struct repository_location. */
int encrypted_password_cb(struct task *t, void *location);
/* [loop] Returns -EINVAL if @vm has encrypted volumes, and @ready reports a repository with a publicly known
 * password. */
[[nodiscard]] int encrypted_check_repository(struct task *t, const struct store_vm *vm,
					     const struct repository_ready *ready);

/* ---- opened_point.c, restore.c, replace.c, drill.c, export.c: the bodies of jobs ---- */

/* The task's point and its unpacked definition. Zero-initialize it, and call point_close() even after a failure. */
struct opened_point {
	struct operation show;
	struct buf encoded, available;
	struct unpack definition, hardware;
	uint32_t disk; /* after point_keep_disk(), the position of that disk; otherwise 0 */
};

/* Reads the description, the files and the definition of the task's point. */
[[nodiscard]] int point_open(struct task *t, struct opened_point *ret);
/* The same for a standby, which holds the point @previous, or "". That spares it a listing of all packs (B11). */
[[nodiscard]] int point_open_after(struct task *t, const char *previous, struct opened_point *ret);
/* Reads the description and the files of the task's point into @ret, which the caller must close even after a failure.
 * A point with lost sectors is refused with -EINVAL, unless the job accepts data loss. */
[[nodiscard]] int point_show(struct task *t, struct operation *ret);
/* [any] Returns the disks that @point leaves out because of `backup: false`. */
const struct skipped_disks *point_skipped(const struct opened_point *point);
/* Frees what @point holds. */
void point_close(struct opened_point *point);
/* Stores the point's kernel and initrd on this node, and appends to @ret the commands that record them. Skips a file
 * whose digest is @kernel or @initrd, since the cluster already has that file. */
[[nodiscard]] int point_import_files(struct task *t, const struct opened_point *point, const char *kernel,
				     const char *initrd, struct buf *ret);
/* Copies the file @fd into this node's image directory, and appends to @ret the command that records the copy. */
[[nodiscard]] int restore_keep_file(struct task *t, int fd, const char *digest, struct buf *ret);

/* Defines the restored VM or volume, and locks its disks until they are filled. Both commit in one log entry, together
 * with the commands @files. */
[[nodiscard]] int restore_define(struct task *t, const struct opened_point *point,
				 const struct definition_changes *changes, const struct buf *files);

/* Connects to this node's volume engine, and passes the socket to kedge-backup as the destination for @disk. */
[[nodiscard]] int restore_send_disk(struct operation *op, const struct repository_disk *disk);

/* Creates the VM of the task's point, unless an earlier attempt has done so, and then calls restore_fill(). */
[[nodiscard]] int restore_vm(struct task *t, const struct definition_changes *changes);
/* Writes the point to the job's disks whose primary is this node, and marks them as filled by way of t->effect. Returns
 * -EREMOTE if other nodes have disks left to fill. @is_resumed means that an earlier attempt may have written to the
 * disks. */
[[nodiscard]] int restore_fill(struct task *t, bool is_resumed);
/* Runs a restore job: recreates a VM or a volume, or creates a copy of it. */
int restore_run(struct task *t);
/* Runs a rollback job: takes a safety snapshot, and overwrites the disks of the existing VM with the point. */
int restore_roll_back(struct task *t);
/* Runs a rollback job with --instant: restores the point to new volumes, which replace the VM's disks (R11). */
int replace_run(struct task *t);
/* Runs a drill job: restores a temporary copy of the VM or of its whole stack, and checks that the copy boots. */
int drill_run(struct task *t);
/* Runs an export job: serves the point over NBD, read-only, until the job is cancelled. */
int export_run(struct task *t);

/* ---- instant.c ---- */

/* Fetches the blocks that the volumes of an instant restore still lack, and adds the commands that mark the volumes as
 * complete to t->effect. Returns -EREMOTE if other nodes have volumes left to fetch. */
[[nodiscard]] int instant_fetch(struct task *t);
/* [any] Fills in @ret so that kedge-backup fetches disk number @position of the point into the volume @v. */
void instant_describe_disk(size_t position, const struct store_volume *v, struct repository_disk *ret);
/* [loop] Returns -EAGAIN if an instant restore is reading the repository @key. Nothing may then be deleted from the
 * repository (R10). */
[[nodiscard]] int instant_check_pin(const struct backups *b, const struct repository_key *key, struct err *e);

/* ---- rollback_check.c ---- */

/* The task body that checks a rollback before its job is created. Only a definite refusal is an error: the job itself
 * waits out an outage of the target. */
void rollback_precheck(struct task *t);
/* The task body of a rollback's dry run. Unlike rollback_precheck(), it also fails if the point cannot be read. */
void rollback_dry_run(struct task *t);

/* ---- job.c ---- */

/* A kind of job whose attempts are tasks. A feature lists &kind.job among its jobs. */
struct backup_job_kind {
	struct job_kind job;
	int (*run)(struct task *t);
	bool writes; /* it may claim ownership of its repository */
};

#define BACKUP_JOB_KIND(kind, body, is_writer)                                           \
	{.job = {.name = (kind), .run = backup_job_run, .placement = &backup_placement}, \
	 .run = (body),                                                                  \
	 .writes = (is_writer)}

/* Runs one attempt of a struct backup_job_kind, and commits its outcome. */
int backup_job_run(struct job_attempt *a, struct err *e);
/* [any] Returns the kind called @name, or nullptr if its attempts are no tasks. */
const struct backup_job_kind *backup_job_kind(const char *name);
/* [any] Returns whether jobs of @kind may claim ownership of their repository. */
bool backup_job_writes(const char *kind);

/* Waits until no restore job in the cluster is active or being cleaned up. */
[[nodiscard]] int backup_restores_await_end(struct task *t);
/* Waits like backup_restores_await_end(), but ignores instant restores whose disks are already usable. */
[[nodiscard]] int backup_restores_await_use(struct task *t);

/* Waits until only a few jobs of @kind are active, and then creates another one. Writes its ID to @ret_id. */
[[nodiscard]] int backup_job_start(struct task *t, const char *kind, const struct backup_job *job,
				   char ret_id[NAME_BYTES_MAX]);

/* ---- rebuild/ ---- */

/* [loop] Packs the cluster's configuration for @target into @p, which has the map of a point's definition open. */
void configuration_pack(const struct backups *b, const char *target, struct pack *p);

/* Runs a rebuild job: recreates a cluster's objects, images and VMs from their backups. */
int rebuild_run(struct task *t);

/* ---- placement.c ---- */

extern const struct job_placement backup_placement;

/* [loop] Returns whether a task on this node may claim the repository @key, or the attempt of a job waits to do so. */
bool backups_have_writer(const struct backups *b, const struct repository_key *key);

/* ---- query.c, probe.c, points.c ---- */

/* [loop] Starts a query: a task that runs @run with a deadline, and then answers @r unless @r is NULL. If too many such
 * queries are running, @r gets PROTO_E_TOO_MANY instead. */
void backups_start_query(struct backups *b, struct request *r, const struct backup_query *query,
			 void (*run)(struct task *t));
/* [loop] On the leader, starts the tests of backup targets that are due. */
void probes_step(struct backups *b, usec_t now);
/* The task body of backup.points: answers with the repositories and points that match t->query. */
void points_run(struct task *t);

struct chosen_point {
	struct backup_source source;
	char id[DIGEST_BYTES_MAX];
	usec_t time;
};

/* Finds the one point that t->query selects. If @source is not NULL, that repository is searched instead of the
 * targets. Overwrites t->spec.source. */
[[nodiscard]] int points_select(struct task *t, const struct backup_source *source, struct chosen_point *ret);
/* Replaces @point by the previous restore point of its repository. Returns PROTO_E_NOT_FOUND if there is none. */
[[nodiscard]] int points_step_back(struct task *t, struct chosen_point *point);

#endif
