/* SPDX-License-Identifier: Apache-2.0
 * The points of all VMs that have had one name, and the choice of the one that a user means. Everything is [any]. */
#ifndef KEDGE_BACKUP_CATALOG_H
#define KEDGE_BACKUP_CATALOG_H

#include "features/backup/repository/repository.h"
#include "features/backup/spec.h"

#define SAFETY_PREFIX "before-rollback-"

struct found_point {
	struct repository_point point;
	size_t source;
	bool is_latest; /* of its repository, by the order of commits: a clock may have been wrong */
};

struct catalog {
	const char *vm, *cluster; /* the name, and this cluster */
	char current[UUID_BYTES]; /* the VM that has the name now; "": none */
	usec_t now;
	struct backup_source *sources;
	struct found_point *points; /* by time */
	size_t n_sources, n_points;

	/* Why points may be missing; the code is 0 if none are. */
	struct err gap, current_gap; /* of any VM; this cluster's points of the current VM */
	struct err locked;           /* a repository has another key */
};

/* It holds what a user has chosen to discard, so it is selected only by its name or ID. */
bool catalog_is_discarded(const struct repository_point *point);
bool catalog_is_current(const struct catalog *c, const struct found_point *found);
/* Whether a VM other than that of @found has points. */
bool catalog_has_namesake(const struct catalog *c, const struct found_point *found);

/* @at is BACKUP_LATEST, a snapshot, an ID or a time. NULL: PROTO_E_NOT_FOUND or PROTO_E_CONFLICT is in @e. */
const struct found_point *catalog_select(const struct catalog *c, const char *at, struct err *e);

#endif
