/* SPDX-License-Identifier: Apache-2.0
 * The rebuild of a site from a point of its configuration. It only creates what is missing, so it can be repeated, and
 * each attempt derives what is left from the replicated state. Everything is [worker]. */
#ifndef KEDGE_FEATURES_BACKUP_REBUILD_REBUILD_H
#define KEDGE_FEATURES_BACKUP_REBUILD_REBUILD_H

#include "agent/api/kinds.h"
#include "features/backup/internal.h"

#define REBUILD_FILE     "file" /* the kind of a kernel or an initrd, as in references */
#define REBUILD_BALANCER "load-balancer"

enum rebuild_action {
	REBUILD_RESTORE,
	REBUILD_KEEP, /* it exists */
	REBUILD_WITHHOLD,
	REBUILD_LOST, /* it was never backed up */
	REBUILD_BLOCKED,
};

/* A point of the configuration, as the source of protection and isolation. */
struct rebuild_guards {
	const struct opened_point *point; /* NULL: there is none */
	char id[DIGEST_BYTES_MAX];
};

struct rebuild_item {
	const struct msgpack_object *object; /* NULL: a disk that the point of its VM lacks */
	struct unpack definition; /* of a VM or a volume; earlier releases have it only for VMs without disks */
	struct resource_key key;
	enum rebuild_stage stage;
	enum rebuild_action action;
	char reason[BACKUP_TEXT_BYTES_MAX];
	struct chosen_point point; /* of its data */
	char job[NAME_BYTES_MAX];  /* that restores it */
	const struct rebuild_guards *guards;
	char disks[VM_DISKS_MAX + 1]; /* as in struct backup_job; "": the point's definition is used */
	uint64_t priority;            /* ha.priority plus 1; 0: an image that no VM needs */
	bool has_no_point, is_visited;
	bool is_at_home; /* the VM of a stack was deleted here, and not lost with its site */
	bool has_clash;  /* the subnet of a stack's network is taken */
};

/* Set the first two members, and call survey_close() in any case. */
struct rebuild {
	struct task *task;
	struct backup_job request;                 /* the task's own spec follows the point that is being read */
	struct opened_point configuration, newest; /* the second is open only if it differs */
	struct rebuild_guards own_guards, newest_guards;
	bool lacks_newest; /* it is unreadable */
	struct rebuild_item *items;
	size_t n_items, n_targets;
	bool restores_guards; /* a configuration has them, and this cluster's level allows it */
	char targets[BACKUP_TARGETS_MAX][NAME_BYTES_MAX];
	int (*restore)(struct rebuild *r, struct rebuild_item *item); /* for objects_restore() */
};

/* ---- survey.c ---- */

/* Read the configuration. */
int survey_read(struct rebuild *r) KEDGE_MUST_CHECK;
/* The same, and compare it with this cluster. */
int survey_open(struct rebuild *r) KEDGE_MUST_CHECK;
void survey_close(struct rebuild *r);

/* Choose a point for each missing VM, volume and image, on the targets that are defined now. */
int survey_points(struct rebuild *r) KEDGE_MUST_CHECK;
/* The same for one item on one target. */
int survey_look_at(const struct rebuild *r, struct rebuild_item *item, const char *target) KEDGE_MUST_CHECK;

/* [loop] */
bool survey_exists(struct store *store, const struct resource_key *key);
/* [loop] Whether a managed network overlaps that of @item, or with @by_number has its number. */
bool survey_has_clash(struct store *store, const struct rebuild_item *item, bool by_number);

/* [any] NULL: the configuration lacks it. */
struct rebuild_item *survey_find(const struct rebuild *r, struct resource_key key);
void survey_decide(struct rebuild_item *item, enum rebuild_action action, const char *reason);

/* [any] A packed map of the object; empty if it is missing or malformed. */
struct message_bin survey_part(const struct rebuild_item *item, const char *key);
/* [any] The same, or NULL. The caller frees @u, which begins zeroed. */
const struct msgpack_object *survey_open_part(const struct rebuild_item *item, const char *key, struct unpack *u);
/* [any] */
bool survey_is(const struct rebuild_item *item, const char *kind);
/* [any] The @i-th object that @item refers to; false after the last. */
bool survey_reference(const struct rebuild_item *item, size_t i, struct resource_key *ret);
/* [any] Whether @vm has the match-labels of @spec. */
bool survey_selects(const struct msgpack_object *spec, const struct msgpack_object *vm);
/* [any] Whether @item is a set or a load balancer, and has a VM that @counts. */
bool survey_serves(const struct rebuild *r, const struct rebuild_item *item,
		   bool (*counts)(const struct rebuild *r, const struct rebuild_item *vm));

/* ---- disks.c, merge.c: definitions come from the configuration, and data from points ---- */

/* After the points are chosen, find each disk in them. It adds items, and so moves them all. */
int disks_survey(struct rebuild *r) KEDGE_MUST_CHECK;
/* Replace the definition in @point by that of the task's subject in @configuration. */
int merge_definition(struct task *t, const struct opened_point *configuration,
		     struct opened_point *point) KEDGE_MUST_CHECK;
/* [any] Whether two texts are equal. A missing one is empty. */
bool merge_is_same(const struct msgpack_object *a, const struct msgpack_object *b);
/* [any] Of two documents of a VM. Only its point has the image of a container, and the boot files. */
bool merge_has_other_image(const struct msgpack_object *now, const struct msgpack_object *then);
bool merge_has_other_files(const struct msgpack_object *now, const struct msgpack_object *then);
/* Takes @encoded. */
int merge_replace(struct task *t, struct buf *encoded, struct opened_point *point) KEDGE_MUST_CHECK;

/* ---- stack.c: a rebuild of only the stack r->request.stack ---- */

/* Go back from the configuration @chosen to the last one that has the whole stack. */
int stack_find_configuration(struct rebuild *r, struct chosen_point *chosen) KEDGE_MUST_CHECK;
/* [any] After survey_read(), drop the items that the stack does not need. */
int stack_narrow(struct rebuild *r) KEDGE_MUST_CHECK;
/* [loop] Whether @item, which is missing, has been decided. */
bool stack_judge(const struct rebuild *r, struct store *store, struct rebuild_item *item);
/* Define a network or a load balancer, with the checks of a cluster that is in use. */
int stack_apply(struct task *t, const struct rebuild_item *item) KEDGE_MUST_CHECK;

/* ---- guards.c ---- */

/* [loop] Pack the key `guards` of a configuration. */
void guards_pack(struct store *store, struct pack *p);
/* [any] What @configuration records about @name under @part: "vm", "volume" or "isolated". NULL: nothing. */
const struct msgpack_object *guards_find(const struct opened_point *configuration, const char *part, const char *name);
/* Open the newest configuration, if the rebuild has an earlier one. It overwrites the task's spec and query. */
int guards_open(struct rebuild *r) KEDGE_MUST_CHECK;
/* [any] Those of the newest configuration if it still has @item, and not only its name; else the rebuild's own. */
const struct rebuild_guards *guards_choose(const struct rebuild *r, const struct rebuild_item *item);
/* Amend the definition in @point, which is of the task's VM or volume. */
int guards_adopt(struct task *t, const struct opened_point *configuration, struct opened_point *point) KEDGE_MUST_CHECK;
/* The same with the configurations that the task's job names, if any, and after merge_definition(). */
int guards_adopt_for_job(struct task *t, struct opened_point *point) KEDGE_MUST_CHECK;

/* ---- objects.c ---- */

/* Restore @item, which may be NULL, after what it needs. It is then kept or blocked, or waits for its job. */
void objects_restore(struct rebuild *r, struct rebuild_item *item);
/* A rebuild's own `restore`. */
int objects_restore_one(struct rebuild *r, struct rebuild_item *item) KEDGE_MUST_CHECK;
/* [any] Append the command that stores @item, with this @spec and these @refs. */
void objects_add_put(const struct rebuild_item *item, struct message_bin spec, const struct buf *refs, struct buf *ret);
/* Validate and apply @documents, in one entry with @commands. @project may be empty. */
int objects_apply(struct task *t, const struct buf *documents, const char *project,
		  const struct buf *commands) KEDGE_MUST_CHECK;

#endif
