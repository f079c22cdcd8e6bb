/* SPDX-License-Identifier: Apache-2.0
 * Rebuilds a site from a backup of its configuration, which lists all its objects.
 *
 * The survey turns each object into an item, decides whether to restore it, and chooses the restore point ("point")
 * that has its data. The job then restores the items stage by stage. A rebuild only creates what is missing, so it can
 * be repeated: each attempt derives what is left from the replicated state. "Guards" are the `protect` settings and the
 * isolations that the configuration records. Functions are [worker] unless they are marked otherwise. */
#ifndef KEDGE_FEATURES_BACKUP_REBUILD_REBUILD_H
#define KEDGE_FEATURES_BACKUP_REBUILD_REBUILD_H

#include "agent/api/kinds.h"
#include "features/backup/internal.h"

#define REBUILD_FILE     "file" /* the kind that references use for a kernel or an initrd */
#define REBUILD_BALANCER "load-balancer"

/* What a rebuild does with an object. */
enum rebuild_action {
	REBUILD_RESTORE,
	REBUILD_KEEP, /* the object exists in this cluster, and is left as it is */
	/* The object is left out on purpose: it gives access, or the second site may be running it. */
	REBUILD_WITHHOLD,
	REBUILD_LOST, /* the object's data was never backed up */
	/* The object cannot be restored. This fails the job, unless the user has accepted data loss. */
	REBUILD_BLOCKED,
};

/* The backup of the configuration from which a VM or volume gets its protection and its isolation. */
struct rebuild_guards {
	const struct opened_point *point; /* NULL if no such backup is open */
	char id[DIGEST_BYTES_MAX];
};

/* One object of the saved configuration, and what the rebuild does with it. */
struct rebuild_item {
	const struct msgpack_object *object; /* its saved entry; NULL: a disk that is not in its VM's point */
	struct unpack definition; /* of a VM or volume; earlier releases saved it only for VMs without disks */
	struct resource_key key;
	enum rebuild_stage stage;
	enum rebuild_action action;
	char reason[BACKUP_TEXT_BYTES_MAX];
	struct chosen_point point; /* the restore point that has the object's data */
	char job[NAME_BYTES_MAX];  /* the ID of the job that restores the object, or "" */
	const struct rebuild_guards *guards;
	/* One character for each disk, which names its source as in struct backup_job. If this is "", the VM or volume
	 * is restored as its point defines it. */
	char disks[VM_DISKS_MAX + 1];
	/* The order of restores, highest first: a VM's ha.priority plus 1. It stays 0 for an image that no VM needs. */
	uint64_t priority;
	bool has_no_point, is_visited;
	bool is_at_home; /* this cluster deleted the stack's VM itself; it was not lost with a site */
	bool has_clash;  /* another network has the subnet of this network of a stack */
};

/* The state of one rebuild. Set @task and @request, zero the rest, and always call survey_close() in the end. */
struct rebuild {
	struct task *task;
	/* The spec of the rebuild. It is a copy, because task->spec changes to each restore point that is being
	 * read. */
	struct backup_job request;
	/* The chosen backup of the configuration, and the newest one. @newest is open only if the two differ. */
	struct opened_point configuration, newest;
	struct rebuild_guards own_guards, newest_guards;
	bool lacks_newest; /* the newest backup of the configuration is unreadable */
	struct rebuild_item *items;
	size_t n_items;
	bool restores_guards;    /* the configuration records guards */
	struct archive *archive; /* NULL until survey_targets() */
	/* Restores one item, when objects_restore() has restored its dependencies. */
	int (*restore)(struct rebuild *r, struct rebuild_item *item);
};

/* ---- survey.c: decides what to do with each object ---- */

/* Opens the backup of the configuration that r->request names, and creates an item for each of its objects. */
[[nodiscard]] int survey_read(struct rebuild *r);
/* Calls survey_read(), and then decides the action of each item by comparing it with this cluster. */
[[nodiscard]] int survey_open(struct rebuild *r);
/* Closes the backups of the configuration, and frees the items. */
void survey_close(struct rebuild *r);

/* Finds the lost cluster's repositories on the targets that this cluster has now, and checks that none has a newer
 * configuration. It may add an item. */
[[nodiscard]] int survey_targets(struct rebuild *r);
/* Chooses the newest restore point for each VM, volume and image to restore. Call it after survey_targets(). */
[[nodiscard]] int survey_points(struct rebuild *r);
/* Chooses the restore point of the image or boot file @item on @target, and stores it in item->point. Returns
 * PROTO_E_NOT_FOUND if there is none. */
[[nodiscard]] int survey_select_point(const struct rebuild *r, struct rebuild_item *item, const char *target);

/* [loop] Returns whether this cluster has the object or the boot file @key. */
bool survey_exists(struct store *store, const struct resource_key *key);
/* The same on the task's thread. */
bool survey_is_present(const struct rebuild *r, struct resource_key *key);
/* [loop] Returns whether the subnet of the network @item overlaps a managed network of this cluster. With @by_number,
 * an equal network number also counts. */
bool survey_has_clash(struct store *store, const struct rebuild_item *item, bool by_number);

/* [any] Returns the item for the object @key, or NULL if the saved configuration has no such object. */
struct rebuild_item *survey_find(const struct rebuild *r, struct resource_key key);
/* [any] Sets the @action of @item, and the @reason that the user sees for it. */
void survey_decide(struct rebuild_item *item, enum rebuild_action action, const char *reason);
/* [any] Appends @note to the reason that the user sees for @item. */
void survey_add_note(struct rebuild_item *item, const char *note);

/* [any] Returns the packed map that @item's saved object has under @key, such as its "spec". The result is empty if the
 * map is missing or malformed. */
struct message_bin survey_part(const struct rebuild_item *item, const char *key);
/* [any] Parses the map of survey_part() into @u, and returns its root, or NULL. The caller zeroes and frees @u. */
const struct msgpack_object *survey_open_part(const struct rebuild_item *item, const char *key, struct unpack *u);
/* [any] Returns whether @item is an object of this @kind. */
bool survey_is_kind(const struct rebuild_item *item, const char *kind);
/* [any] Copies the key of the @i-th object that @item refers to into @ret. Returns false after the last one. */
bool survey_reference(const struct rebuild_item *item, size_t i, struct resource_key *ret);
/* [any] Returns whether @spec has match-labels, and the VM document @vm has all those labels. */
bool survey_selects(const struct msgpack_object *spec, const struct msgpack_object *vm);
/* [any] Returns whether @item is a VM set with a member, or a load balancer with a backend VM, for which the callback
 * @counts returns true. */
bool survey_has_vm(const struct rebuild *r, const struct rebuild_item *item,
		   bool (*counts)(const struct rebuild *r, const struct rebuild_item *vm));

/* ---- disks.c, merge.c: combine definitions from the configuration with data from restore points ---- */

/* Chooses the restore point of each VM, volume and disk. It may add items, which invalidates all pointers into
 * r->items. */
[[nodiscard]] int disks_survey(struct rebuild *r);
/* Replaces the definition in @point by the one that @configuration has for the task's VM or volume. */
[[nodiscard]] int merge_definition(struct task *t, const struct opened_point *configuration,
				   struct opened_point *point);
/* [any] Returns whether the strings @a and @b are equal. A missing value counts as "". */
bool merge_strings_equal(const struct msgpack_object *a, const struct msgpack_object *b);
/* [any] Returns whether two documents of a container differ in their image. @now is from the configuration, and @then
 * from the restore point. The point's image must then be used, because no other one was backed up. */
bool merge_has_other_image(const struct msgpack_object *now, const struct msgpack_object *then);
/* [any] Returns whether two documents of a VM differ in their kernel or initrd. Only the files of @then, the document
 * from the restore point, were backed up. */
bool merge_has_other_files(const struct msgpack_object *now, const struct msgpack_object *then);
/* Replaces the definition in @point by @encoded, and takes ownership of that buffer. -EINVAL: it is malformed. */
[[nodiscard]] int merge_replace(struct task *t, struct buf *encoded, struct opened_point *point);

/* ---- stack.c: a rebuild that restores only one stack, r->request.stack ---- */

/* Searches backwards from the configuration backup @chosen for the last one that has the whole stack, and stores that
 * in @chosen. Returns PROTO_E_NOT_FOUND if no backup has the stack. */
[[nodiscard]] int stack_find_configuration(struct rebuild *r, struct chosen_point *chosen);
/* [any] Drops the items that the stack does not need. Call it after survey_read(). -EINVAL: no item is left. */
[[nodiscard]] int stack_filter_items(struct rebuild *r);
/* [loop] Applies the special rules of a stack's restore to @item, which this cluster lacks. Returns true if they have
 * decided the item's action. */
bool stack_decide_action(const struct rebuild *r, struct store *store, struct rebuild_item *item);
/* Creates the stack's network or load balancer @item. Unlike in the rebuild of a site, the object is validated, because
 * the cluster is in use. */
[[nodiscard]] int stack_apply(struct task *t, const struct rebuild_item *item);

/* ---- guards.c: saves and restores protection and isolation ---- */

/* [loop] Packs the protection and the isolations of this cluster, as the key `guards` of its configuration. */
void guards_pack(struct store *store, struct pack *p);
/* [any] Returns what @configuration records about the object @name, or NULL. @part is "vm" or "volume" for its
 * protection, or "isolated" for its isolation. */
const struct msgpack_object *guards_find(const struct opened_point *configuration, const char *part, const char *name);
/* Opens the newest backup of the configuration for its guards, if the rebuild uses an earlier one. Overwrites the
 * task's spec and query. */
[[nodiscard]] int guards_open(struct rebuild *r);
/* [any] Returns the guards that apply to @item. They come from the newest configuration if it has the object with
 * the same UUID, and otherwise from the configuration that is being rebuilt. */
const struct rebuild_guards *guards_choose(const struct rebuild *r, const struct rebuild_item *item);
/* Adds the protection and the isolation from @configuration to the definition in @point, which is a restore point of
 * the task's VM or volume. */
[[nodiscard]] int guards_apply(struct task *t, const struct opened_point *configuration, struct opened_point *point);
/* Amends the definition in @point for a restore job that a rebuild has started: calls merge_definition() and then
 * guards_apply() with the configurations that the job names. Does nothing if the job names none. */
[[nodiscard]] int guards_apply_for_job(struct task *t, struct opened_point *point);

/* ---- objects.c: restores single objects ---- */

/* Restores the objects that @item depends on, and then @item, which may be NULL. Afterwards its action is REBUILD_KEEP
 * or REBUILD_BLOCKED, or still REBUILD_RESTORE if a job was started for it. */
void objects_restore(struct rebuild *r, struct rebuild_item *item);
/* Restores only @item, without its dependencies. A site rebuild uses this function as r->restore. */
[[nodiscard]] int objects_restore_one(struct rebuild *r, struct rebuild_item *item);
/* [any] Appends the command that stores the object @item, with this @spec and the references @refs, to @ret. */
void objects_add_put(const struct rebuild_item *item, struct message_bin spec, const struct buf *refs, struct buf *ret);
/* Validates and applies @documents, in one log entry with @commands. New objects go into @project, unless it is "". */
[[nodiscard]] int objects_apply(struct task *t, const struct buf *documents, const char *project,
				const struct buf *commands);

#endif
