/* SPDX-License-Identifier: Apache-2.0
 * The rebuild of a site from a point of its configuration. It only creates what is missing, so it can be repeated, and
 * each attempt derives what is left from the replicated state. Everything is [worker]. */
#ifndef KEDGE_FEATURES_BACKUP_REBUILD_REBUILD_H
#define KEDGE_FEATURES_BACKUP_REBUILD_REBUILD_H

#include "agent/api/kinds.h"
#include "features/backup/internal.h"

#define REBUILD_FILE "file" /* the kind of a kernel or an initrd, as in references */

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
	const struct msgpack_object *object;
	struct resource_key key;
	enum rebuild_stage stage;
	enum rebuild_action action;
	char reason[BACKUP_TEXT_BYTES_MAX];
	struct chosen_point point; /* of its data */
	char job[NAME_BYTES_MAX];  /* that restores it */
	const struct rebuild_guards *guards;
	bool is_visited;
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
};

/* ---- survey.c ---- */

/* Read the configuration, and compare it with this cluster. */
int survey_open(struct rebuild *r) KEDGE_MUST_CHECK;
void survey_close(struct rebuild *r);

/* Choose a point for each missing VM, volume and image, on the targets that are defined now. */
int survey_points(struct rebuild *r) KEDGE_MUST_CHECK;

/* [any] NULL: the configuration lacks it. */
struct rebuild_item *survey_find(const struct rebuild *r, struct resource_key key);
void survey_decide(struct rebuild_item *item, enum rebuild_action action, const char *reason);

/* [any] A packed map of the object; empty if it is missing or malformed. */
struct message_bin survey_part(const struct rebuild_item *item, const char *key);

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
/* The same with the configuration that the task's job names, if any. */
int guards_adopt_for_job(struct task *t, struct opened_point *point) KEDGE_MUST_CHECK;

/* ---- objects.c ---- */

/* Restore @item, which may be NULL, after what it needs. It is then kept or blocked, or waits for its job. */
void objects_restore(struct rebuild *r, struct rebuild_item *item);

#endif
