/* SPDX-License-Identifier: Apache-2.0
 * A catalog lists the restore points of all VMs that have had the same name, and selects the point that a user means.
 * Any thread may call these functions. */
#ifndef KEDGE_BACKUP_CATALOG_H
#define KEDGE_BACKUP_CATALOG_H

#include "features/backup/repository/repository.h"
#include "features/backup/spec.h"

#define SAFETY_PREFIX "before-rollback-"

struct found_point {
	struct repository_point point;
	size_t source;
	bool is_latest; /* the last point that its repository committed; times can be wrong */
};

struct catalog {
	const char *vm, *cluster; /* the VM name that was searched for, and this cluster's ID */
	char current[UUID_BYTES]; /* the UUID of the VM that has the name now; "": no VM has it */
	usec_t now;
	struct backup_source *sources;
	struct found_point *points; /* oldest first */
	size_t n_sources, n_points;

	/* Listing errors, because of which points may be missing. Their code is 0 if there was no such error. */
	struct err gap, current_gap; /* for any VM; for the current VM's repositories in this cluster */
	struct err locked;           /* a repository could not be read, because it has another key */
};

/* Returns true if @point is a hidden snapshot that exists only for a clone or for the test of a standby VM. The
 * note of a clone's point is the ID of the clone job. */
bool catalog_is_temporary(const struct repository_point *point);
/* Returns whether @point is the safety snapshot of a rollback. Such a snapshot holds data that a user chose to discard,
 * so only its name or ID selects it. */
bool catalog_is_safety_snapshot(const struct repository_point *point);
/* Returns whether @at is a UTC date with an optional time, and @time is no later than its end. */
bool catalog_is_up_to(usec_t time, const char *at);
/* Returns the first time that is not up to @at in that sense, but at least 1. Returns 0 if @at is no time. */
usec_t catalog_end_of(const char *at);
/* Returns the query for all points of a repository that catalog_select() considers for @at. */
struct repository_query catalog_query_for(const char *at);
/* Returns whether @found is a point of the VM that has the name now. */
bool catalog_is_current(const struct catalog *c, const struct found_point *found);
/* Returns whether the catalog also has points of another VM with the same name as the VM of @found. */
bool catalog_has_namesake(const struct catalog *c, const struct found_point *found);

/* Returns the point that @at selects: BACKUP_LATEST, a snapshot name, an ID or a time. On failure, returns NULL with
 * PROTO_E_NOT_FOUND or PROTO_E_CONFLICT in @e. */
const struct found_point *catalog_select(const struct catalog *c, const char *at, struct err *e);

#endif
