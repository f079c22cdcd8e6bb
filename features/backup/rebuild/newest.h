/* SPDX-License-Identifier: Apache-2.0
 * Keeps a rebuild from taking older data than its archive has. Functions are [worker]. */
#ifndef KEDGE_FEATURES_BACKUP_REBUILD_NEWEST_H
#define KEDGE_FEATURES_BACKUP_REBUILD_NEWEST_H

#include "features/backup/rebuild/archive.h"

/* A disk or volume whose newest data is wanted. */
struct wanted_disk {
	char id[VOLUME_NAME_ID];
	usec_t vm_point; /* the time of the point from which its VM is restored, or 0 */
	bool is_disk;    /* the configuration has it as a disk of a VM */
	bool is_in_vm_point;
};

/* Where the newest data of a disk or volume is. */
struct newest_copy {
	const struct archive_point *point; /* NULL: there is none, or none is newer than that in its VM's point */
	size_t position;                   /* of the disk in @point */
	struct archive_doubt doubt;
};

/* Searches the volume's own points and those of all VMs. */
struct newest_copy newest_find(struct archive *a, const struct wanted_disk *disk);

/* Blocks @item if @doubt reaches beyond its point. If the user has accepted data loss, the item only gets a note. */
void newest_weigh(const struct rebuild *r, struct rebuild_item *item, const struct archive_doubt *doubt);
/* Decides the action and the note of @item, whose point has just been chosen or is empty. Calls newest_weigh(). */
void newest_decide(const struct rebuild *r, struct rebuild_item *item, const struct archive_doubt *doubt);

/* Adds a blocked item if another target has a later, different configuration than the one that is being rebuilt. That
 * invalidates all pointers into r->items. */
void newest_check_configuration(struct rebuild *r);
/* Adds a withheld item for each VM and volume that has later points than the configuration, which does not have it. */
void newest_list_later(struct rebuild *r);

#endif
