/* SPDX-License-Identifier: Apache-2.0
 * What the store's files share. */
#ifndef KEDGE_STORE_INTERNAL_H
#define KEDGE_STORE_INTERNAL_H

#include "store/volumes/doubts.h"
#include "store/database/sql.h"
#include "store/store.h"
#include "store/database/unreadable.h"
#include "store/levels.h"

/* The entry that is being applied. */
struct store_entry {
	uint64_t index;
	char principal[PRINCIPAL_BYTES_MAX];
	bool has_references;
	struct store_total { /* kinds whose limits are checked after the last body */
		struct resource_key last;
		uint32_t limit;
	} totals[16];
	size_t n_totals;
	struct resource_key removed; /* the last deleted object, for the event that follows */
	struct store_resource removed_row;
	char project[NAME_BYTES_MAX];       /* of COMMAND_PROJECT_ENTER, or "" */
	struct store_project *usage_before; /* NULL: no project can have grown */
	size_t n_usage_before;
	bool defines, ignores_quotas;
	bool is_dry_run, is_skipped, took_effect;
	bool may_grow;
	uint64_t allowed[STORE_QUOTAS]; /* if @may_grow: the limit, or a higher usage before the entry */
	char held_vm[NAME_BYTES_MAX];   /* a standby that the entry has changed (store/backups/site.h) */
};

struct store {
	struct sql q;
	char path[PATH_BYTES_MAX];
	uint64_t applied;
	uint32_t level;
	uint64_t n_sessions;
	uint64_t wal_bytes; /* of the write-ahead log, after the last commit */
	bool keeps_wal;
	uint64_t changes;
	uint64_t wall; /* of the entry being applied; never goes back */
	uint64_t hash; /* of the state after as many changes as @hashed */
	uint64_t hashed;
	uint64_t known_at, known_hash; /* what store_know_hash() told last */
	bool held;                     /* store_hold() */
	unsigned uncommitted;          /* entries in the open transaction */
	usec_t commits_paid_until;     /* store_commit_paced() */
	const char *actor;             /* of the entry being applied */
	struct store_entry entry;
	struct store_touched touched[STORE_LISTS];
	struct {
		uint64_t last, lists[STORE_LISTS];
		uint64_t vms[VMS_MAX], others; /* the former by a hash of the name */
		uint64_t any_vm;
	} stamps;
	struct { /* the only objects that can violate the rules of projects */
		bool all;
		size_t n;
		struct resource_key keys[32];
	} suspects;
	struct {                             /* over whole tables */
		struct store_project *usage; /* NULL: not known */
		size_t n_usage;
		bool knows_seeds;
		uint64_t seed_bytes;
	} totals;
	struct { /* what every loop iteration reads */
		bool has_nodes;
		size_t n_nodes;
		struct store_node nodes[NODES_MAX];
		uint64_t pki_stamp, pki_revision;
	} cache;
	struct store_ahead { /* store_read_ahead() */
		uint64_t stamp;
		size_t n;
		void *rows;
	} ahead[STORE_VOLUMES + 1];
};

#define STORE_COMMIT_ENTRIES 1024

extern const char store_schema[];
extern const char *const store_hashed[];   /* queries over all that store_hash() covers; NULL at the end */
extern const char *const store_hashed_6[]; /* the same, added by level 6 */
extern const char *const store_hashed_7[];
extern const char *const store_hashed_8[];
extern const char *const store_hashed_10[];
extern const char *const store_hashed_13[];
extern const char *const store_hashed_14[];
extern const char *const store_hashed_15[];
extern const char *const store_hashed_18[];
extern const char *const store_hashed_20[];
extern const char *const store_hashed_21[];
extern const char *const store_hashed_22[];
extern const char *const store_hashed_23[];

/* Every command; NULL after the last. */
const struct message_type *store_command_type(size_t i);

/* Bodies of commands: change the tables and fill @r. Everything is undone when r->code is set. */
void store_apply_genesis(struct store *s, const struct command_genesis *c, struct store_result *r);
void store_apply_node_add(struct store *s, const struct command_node_add *c, struct store_result *r);
void store_apply_token_add(struct store *s, const struct command_token_add *c, struct store_result *r);
void store_apply_vm_put(struct store *s, const struct command_vm_put *c, struct store_result *r);
void store_apply_vm_delete(struct store *s, const struct command_vm_delete *c, struct store_result *r);
void store_apply_vm_want(struct store *s, const struct command_vm_want *c, struct store_result *r);
void store_apply_vm_restart(struct store *s, const struct command_vm_restart *c, struct store_result *r);
void store_apply_move(struct store *s, const struct command_move *c, struct store_result *r);
void store_apply_movable(struct store *s, const struct command_movable *c, struct store_result *r);
void store_apply_want_movable(struct store *s, const struct command_want_movable *c, struct store_result *r);
void store_apply_volume_create(struct store *s, const struct command_volume_create *c, struct store_result *r);
void store_apply_volume_encrypt(struct store *s, const struct command_volume_encrypt *c, struct store_result *r);
void store_apply_volume_pool(struct store *s, const struct command_volume_pool *c, struct store_result *r);
void store_apply_volume_change(struct store *s, const struct command_volume_change *c, struct store_result *r);
void store_apply_volume_report(struct store *s, const struct command_volume_report *c, struct store_result *r);
void store_apply_volume_seal(struct store *s, const struct command_volume_seal *c, struct store_result *r);
void store_apply_volume_takeover(struct store *s, const struct command_volume_takeover *c, struct store_result *r);
void store_apply_volume_member(struct store *s, const struct command_volume_member *c, struct store_result *r);
void store_apply_volume_erased(struct store *s, const struct command_volume_erased *c, struct store_result *r);
void store_apply_volume_grow(struct store *s, const struct command_volume_grow *c, struct store_result *r);
void store_apply_volume_set(struct store *s, const struct command_volume_set *c, struct store_result *r);
void store_apply_volume_delete(struct store *s, const struct command_volume_delete *c, struct store_result *r);
void store_apply_disk(struct store *s, const struct command_disk *c, struct store_result *r);
/* hotplug.c */
void store_apply_disk_released(struct store *s, const struct command_disk_released *c, struct store_result *r);
void store_release_detaching(struct store *s, const char *vm);
void store_apply_node_fence(struct store *s, const struct command_node_fence *c, struct store_result *r);
void store_apply_export(struct store *s, const struct command_export *c, struct store_result *r);
void store_apply_image_add(struct store *s, const struct command_image_add *c, struct store_result *r);
void store_apply_image_uefi(struct store *s, const struct command_image_uefi *c, struct store_result *r);
/* Record the images that the CD-ROM drives in @spec hold. */
void store_refer_to_cdroms(struct store *s, const char *vm, const struct message_bin *spec);
void store_refer_to_devices(struct store *s, const char *vm, const struct message_bin *spec);
/* Refuses while a CD-ROM drive holds the image. */
void store_image_release(struct store *s, const char *image, struct store_result *r);
void store_apply_image_rm(struct store *s, const struct command_image_rm *c, struct store_result *r);
void store_apply_image_held(struct store *s, const struct command_image_held *c, struct store_result *r);
void store_apply_vm_files(struct store *s, const struct command_vm_files *c, struct store_result *r);
void store_apply_volume_image(struct store *s, const struct command_volume_image *c, struct store_result *r);
void store_apply_vm_end(struct store *s, const struct command_vm_end *c, struct store_result *r);
void store_apply_timing(struct store *s, const struct command_timing *c, struct store_result *r);
void store_timing_create(struct store *s);
void store_apply_clock(struct store *s, const struct command_clock *c, struct store_result *r);
void store_apply_clock_step(struct store *s, const struct command_clock_step *c, struct store_result *r);
void store_apply_node_renew(struct store *s, const struct command_node_renew *c, struct store_result *r);
void store_apply_node_address(struct store *s, const struct command_node_address *c, struct store_result *r);
void store_apply_node_event(struct store *s, const struct command_node_event *c, struct store_result *r);
void store_apply_node_engine(struct store *s, const struct command_node_engine *c, struct store_result *r);
void store_apply_node_remove(struct store *s, const struct command_node_remove *c, struct store_result *r);
void store_apply_token_replace(struct store *s, const struct command_token_replace *c, struct store_result *r);
void store_apply_node_replace(struct store *s, const struct command_node_replace *c, struct store_result *r);
void store_apply_node_leave(struct store *s, const struct command_node_leave *c, struct store_result *r);
void store_apply_recover(struct store *s, const struct command_recover *c, struct store_result *r);
void store_apply_node_readmit(struct store *s, const struct command_node_readmit *c, struct store_result *r);
void store_apply_volume_filled(struct store *s, const struct command_volume_filled *c, struct store_result *r);

void store_apply_alert(struct store *s, const struct command_alert *c, struct store_result *r);
void store_apply_vm_answers(struct store *s, const struct command_vm_answers *c, struct store_result *r);
void store_apply_spec(struct store *s, const struct command_spec *c, struct store_result *r);
void store_apply_level(struct store *s, const struct command_level *c, struct store_result *r);
void store_apply_resource_put(struct store *s, const struct command_resource_put *c, struct store_result *r);
void store_apply_resource_delete(struct store *s, const struct command_resource_delete *c, struct store_result *r);
void store_apply_resource_expect(struct store *s, const struct command_resource_expect *c, struct store_result *r);
void store_apply_resource_own(struct store *s, const struct command_resource_own *c, struct store_result *r);
void store_apply_resource_event(struct store *s, const struct command_resource_event *c, struct store_result *r);
void store_apply_resource_status(struct store *s, const struct command_resource_status *c, struct store_result *r);
void store_apply_principal(struct store *s, const struct command_principal *c, struct store_result *r);

/* apply_remove.c: refuse if @node is still needed; delete its rows, which nothing may refer to any more. */
void store_node_check_removal(struct store *s, const struct store_node *node, bool is_replaced, struct store_result *r);
void store_node_remove(struct store *s, const struct store_node *node, bool is_replaced, struct store_result *r);
void store_node_delete(struct store *s, uint32_t node);
/* apply_vm.c: the VMs on @node are known to have stopped. */
void store_fence_vms(struct store *s, uint32_t node, const char *reason, struct store_result *r);

/* apply_resource.c. Creating an object that exists only advances its revision. */
void store_resource_create(struct store *s, const char *kind, const char *name);
void store_resource_remove(struct store *s, const char *kind, const char *name);
void store_resource_refer(struct store *s, const struct resource_key *from, const struct resource_key *to);
bool store_resource_is_unused(struct store *s, const char *kind, const char *name, struct store_result *r);
/* After the last body: refuse the entry if it exceeded the limits of a kind, or left a dangling reference. */
void store_resource_check_totals(struct store *s, struct store_result *r);
void store_resource_check_references(struct store *s, struct store_result *r);

/* backup.c: the result of a query for a count and a maximum. */
struct store_stamp store_read_stamp(struct store *s, sqlite3_stmt *st);

/* events.c */
void store_events_migrate(struct store *s);
/* Insert an event with its actor, and with the project and the ID of the object that has the name now. */
void store_event_insert(struct store *s, uint64_t id, const char *kind, const char *object, const char *text);
/* The last event is about the object of a stored alert, or about the subject of backups, whatever has its name now. */
void store_event_assign_to_alert(struct store *s, const char *key);
void store_event_assign_to_job(struct store *s, const char *id, const char *job_kind, const char *object);
void store_event_assign_to_backups(struct store *s, const struct store_repository *row);

/* apply_project.c. The watch comes before each body, and the check after the last. */
void store_apply_project_enter(struct store *s, const struct command_project_enter *c, struct store_result *r);
void store_apply_project_move(struct store *s, const struct command_project_move *c, struct store_result *r);
void store_project_watch(struct store *s, uint32_t command, const void *body, struct store_result *r);
void store_project_check(struct store *s, struct store_result *r);
void store_project_check_quotas(struct store *s, struct store_result *r);
/* Can the command change a usage or a quota? */
bool store_affects_quotas(uint32_t command);
void store_project_add_image(struct store *s, const char *name);
void store_project_remove_image(struct store *s, const char *name);
void store_project_add_job(struct store *s, const struct command_job_create *c);
void store_project_refer_to_images(struct store *s, const struct command_resource_put *c);
/* Before a project is deleted. False: @r refuses that. */
bool store_project_release(struct store *s, const char *project, struct store_result *r);
/* project.c: the project of an image or a job, whether or not it still exists. */
void store_project_of_object(struct store *s, const char *kind, const char *name, char ret[NAME_BYTES_MAX]);

/* resource.c: the VMs that refer to an object. */
size_t store_resource_vms(struct store *s, const char *kind, const char *name, char (*ret)[NAME_BYTES_MAX], size_t max);

/* resource_builtin.c: move `specs` into `resources` when the level reaches FEATURE_RESOURCES. */
void store_resource_migrate(struct store *s);
void store_resource_set_spec(struct store *s, const struct command_spec *c);
/* Before each body: advance the revisions that it affects, or refuse to delete an object that is in use. */
void store_resource_prepare(struct store *s, uint32_t command, const void *body, struct store_result *r);

/* store.c: reads share a transaction while the store is held. Both do nothing while it is not, or while entries are
 * applied. */
void store_reads_begin(struct store *s);
void store_reads_end(struct store *s);
/* store.c: a connection in a read transaction, and a database in memory with a copy of an image. NULL on failure. */
sqlite3 *store_open_reader(const char *path);
sqlite3 *store_open_image(const void *p, size_t n);
void store_watch_wal(struct store *s); /* store.c */
/* store.c: after a commit. */
void store_keep_wal_short(struct store *s);
/* store.c: what the store keeps in memory of the table `meta`. */
void store_read_meta(struct store *s);

/* look.c: -EPROTONOSUPPORT: the file @path is of a newer release, and was not touched. -EUCLEAN: it was damaged or
 * changed by others, and is put aside. */
[[nodiscard]] int store_look(const char *path, struct err *e);

/* 0 if it cannot be read. */
uint64_t store_applied_of(sqlite3 *db);
/* look.c: the file @path was written to by this process, and is to be known again. */
void store_mark(const char *path);
/* Before this process writes to the file @path or @replaces it, because it may be killed before store_mark(). */
void store_announce(const char *path, bool replaces);

/* Before @path is replaced by an equivalent file. A mark that does not match stays, and so does its verdict. */
[[nodiscard]] int store_unmark(const char *path, struct err *e);

/* cipher.c: replace the file @path by a database image, encrypted if this process has a key. */
[[nodiscard]] int store_write_image(const char *path, const void *p, size_t n, struct err *e);

/* touched.c: notice what is changed from now on. */
void store_watch(struct store *s);
void store_touch_all(struct store *s);
/* After a rollback, which changes rows unnoticed. */
void store_forget_cached(struct store *s);
/* project.c: the result of store_projects() may change. */
void store_usage_forget(struct store *s);
/* apply_project.c: the object's existence, project, references or VM may change. */
void store_project_suspect(struct store *s, const char *kind, const char *name);
/* The entry was accepted, so what store_project_check() has seen stays. */
void store_project_accept(struct store *s);
/* query.c: cheaper than store_vm(). */
bool store_has_vm(struct store *s, const char *name, bool or_export);

/* background.c: move a list that was read ahead into @ret, if it is still current and has at most *@n rows. */
bool store_take_ahead(struct store *s, enum store_list list, void *ret, size_t row_bytes, size_t *n);
void store_forget_ahead(struct store *s);
/* Only while opening, because it would block all entries. */
void store_compact(struct store *s);
/* A thread is reading an image, so the write-ahead log cannot start over. */
bool store_is_pinned(void);

/* level.c: that of an open database. */
uint32_t store_level_of(sqlite3 *db);

/* What the rules of proto/member.h look at. */
struct members store_members(const struct store_volume *v);

/* Write the row back, as a new version; it grows if that is what was waited for. */
void store_volume_put(struct store *s, struct store_volume *v);
/* Part of that: accept the copies that may go on (V35), and write the seals. */
void store_seals_put(struct store *s, struct store_volume *v);

/* V36: mark the replicas that the takeover @c must protect. Call it before the row changes otherwise. */
void store_keep_replicas(struct store *s, struct store_volume *v, const struct command_volume_takeover *c);
/* A REPORT that was in flight when @m was kept must not release it. */
bool store_report_is_refused(const struct store *s, const struct store_replica *m,
			     const struct command_volume_report *c);
struct store_opening store_opening_of(const struct store_replica *m, const struct command_volume_report *c);
void store_openings_put(struct store *s, const struct store_volume *v);
/* Its last replica is erased: nothing is left of it. */
void store_volume_delete(struct store *s, const struct store_volume *v);
/* By name, and not one that is being deleted. False: @r says why not. */
bool store_volume_must_find(struct store *s, const char *name, struct store_volume *ret, struct store_result *r);
/* A VM that has an owner may be using it: then false, and @r says so. */
bool store_volume_is_free(struct store *s, const struct store_volume *v, struct store_result *r);
/* Are all disks of @vm led by @node? Else MOVE is refused: it comes in one entry with their takeovers. */
bool store_disks_are_led(struct store *s, const char *vm, uint32_t node, bool needs_claims);
/* The name of a disk of @vm that is not filled yet. False: there is none. */
bool store_disk_is_filling(struct store *s, const char *vm, char ret[NAME_BYTES_MAX]);
/* Does anything refer to the file? */
bool store_file_is_used(struct store *s, const char *digest);
/* The volume @id shall be erased: what it was to be filled from is free. */
void store_source_release(struct store *s, const char *id);
void store_vm_files_release(struct store *s, const char *vm);
/* @name is gone, and what the table `specs` has of it. */
void store_spec_delete(struct store *s, const char *kind, const char *name);
/* @vm is gone: where it answered is nobody's. */
void store_answers_delete(struct store *s, const char *vm);
/* @vm, which was placed or ended at @since, is gone: its volumes are kept, and nobody's. */
void store_disks_release(struct store *s, const char *vm, uint64_t since);
/* Generations are drawn from one counter of the cluster, so that none is ever reused, not even by a VM that was deleted
 * and defined again under the same name. */
uint64_t store_next_gen(struct store *s);

/* Sessions: true when @head was answered before, or is refused; then @r is the answer. */
bool store_session_known(struct store *s, const struct command_head *head, struct store_result *r);
uint64_t store_count_sessions(struct store *s);
void store_session_answer(struct store *s, const struct command_head *head, const struct store_result *r);

/* Once, when the level reaches FEATURE_BOUNDED_STATE; and after each entry. */
void store_sessions_migrate(struct store *s);
void store_sessions_trim(struct store *s);

/* bounds.c. The watch comes before each body, and the check after the last. */
void store_bounds_watch(struct store *s, uint32_t command, const void *body);
void store_bounds_check(struct store *s, struct store_result *r);

/* findings.c */
void store_record_doubt(struct store *s, const struct store_volume *v, node_id_t joiner);
void store_apply_volume_findings(struct store *s, const struct command_volume_findings *c, struct store_result *r);
/* False: any replica of @v may have the only correct copy of a block, and @r refuses to remove one. */
bool store_volume_is_decided(const struct store_volume *v, struct store_result *r);

/* Append to the ring of events. */
void store_event_add(struct store *s, const char *kind, const char *object, const char *fmt, ...) KEDGE_PRINTF(4, 5);

void store_refuse(struct store_result *r, int code, const char *fmt, ...) KEDGE_PRINTF(3, 4);
/* session.c: add a remedy to the refusal, as err_suggest() does. */
void store_suggest(struct store_result *r, const char *method, const char *name, const char *fmt, ...)
	KEDGE_PRINTF(4, 5);

/* migration.c */
void store_apply_migration_begin(struct store *s, const struct command_migration_begin *c, struct store_result *r);
void store_apply_migration_update(struct store *s, const struct command_migration_update *c, struct store_result *r);
/* Does nothing unless @vm has an active one. */
void store_migration_fail(struct store *s, const struct store_vm *vm, const char *reason);
void store_migration_delete(struct store *s, const char *vm);

/* restore.c: the IDs of a VM's disks, in order; and the lock on a volume that is about to be filled from a point. */
size_t store_disks_of(struct store *s, const char *vm, char ret[VM_DISKS_MAX][VOLUME_NAME_ID]);
void store_lock_volume(struct store *s, const char *id, const struct msgpack_object *image, struct store_result *r);

#endif
