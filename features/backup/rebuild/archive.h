/* SPDX-License-Identifier: Apache-2.0
 * The archive of a lost cluster: its repositories on all targets, and what its configuration records about them.
 * Functions are [worker]. They overwrite the task's spec, and report a failure to read as a doubt. */
#ifndef KEDGE_FEATURES_BACKUP_REBUILD_ARCHIVE_H
#define KEDGE_FEATURES_BACKUP_REBUILD_ARCHIVE_H

#include "features/backup/rebuild/rebuild.h"

/* Why a newer point than the one that was found may exist. Zero-initialize it. */
struct archive_doubt {
	usec_t until;    /* no such point is newer than this; 0: there is no doubt */
	bool is_pending; /* only a dry run has this doubt, because it does not define the target */
	char text[BACKUP_TEXT_BYTES_MAX];
};

/* A restore point that the rebuild may use. */
struct archive_point {
	const struct archive_repository *repository;
	char id[DIGEST_BYTES_MAX];
	usec_t time;
	struct buf disks;  /* VOLUME_NAME_ID bytes for each position: the disk's ID, or "" if it has no data */
	struct err *error; /* why the point cannot be opened, or NULL */
	bool is_read;      /* @disks or @error is set */
};

struct archive_repository {
	struct backup_source source;
	usec_t recorded;   /* its newest point according to the configuration; 0: unknown */
	bool is_scheduled; /* it may have got points since the configuration was saved */
	bool is_former;    /* the configuration records it, but no longer has its subject */
	bool is_listed;
	usec_t newest;                /* of all points that are listed, also those that the rebuild may not use */
	struct archive_point *points; /* the newest of those up to the requested time, newest first */
	size_t n_points;
	usec_t reach;       /* @points may lack points up to this time; 0: it has all, or @older has the rest */
	struct buf numbers; /* uint64_t: the numbers of the first listing's points, ascending */
	struct buf older;   /* struct archive_point */
	struct archive_doubt doubt;
};

struct archive {
	const struct rebuild *rebuild;
	struct archive_repository *repositories; /* those on the rebuild's own target are first */
	size_t n_repositories;
	usec_t configured; /* the time of the configuration that is being rebuilt */
	usec_t as_of;      /* of the rebuild's own target; later points on other targets are ignored. 0: none */
};

/* Finds the repositories on the targets that this cluster has now, and sets r->archive. Fails only if cancelled. */
[[nodiscard]] int archive_open(struct rebuild *r);
/* [any] Frees @a, which may be NULL. */
void archive_free(struct archive *a);

/* Sets the points and the doubt of @repository, unless that was done before. */
void archive_list(struct archive *a, struct archive_repository *repository);
/* Sets the older points of the listed @repository, unless none of them is after the time @after. */
void archive_list_older(struct archive *a, struct archive_repository *repository, usec_t after);
/* Returns the newest point of the subject @uuid that is not known to be unreadable, or NULL. Raises @doubt if another
 * one may be hidden. */
struct archive_point *archive_choose(struct archive *a, const char *uuid, struct archive_doubt *doubt);
/* Opens @point into @ret, which the caller must close even after a failure. Sets the point's disks or its error. */
[[nodiscard]] int archive_read(const struct archive *a, struct archive_point *point, struct opened_point *ret);
/* [any] Returns @point as a restore job names it. */
struct chosen_point archive_chosen(const struct archive_point *point);
/* [any] Returns the item whose subject has the ID @uuid, or NULL. */
const struct rebuild_item *archive_owner(const struct archive *a, const char *uuid);
/* [any] Copies the name that the subject of @repository has in the configuration, or else in its points, to @ret. */
void archive_name(const struct archive *a, const struct archive_repository *repository, char ret[NAME_BYTES_MAX]);

/* [any] Replaces @doubt by @other, if that reaches further. */
void archive_raise(struct archive_doubt *doubt, const struct archive_doubt *other);
/* [any] Raises @doubt because @point is unreadable. */
void archive_raise_unreadable(const struct archive *a, const struct archive_point *point, struct archive_doubt *doubt);

#endif
