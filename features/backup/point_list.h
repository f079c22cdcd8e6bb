/* SPDX-License-Identifier: Apache-2.0
 * What a search for restore points has found, as the result of backup.points. */
#ifndef KEDGE_BACKUP_POINT_LIST_H
#define KEDGE_BACKUP_POINT_LIST_H

#include "features/backup/internal.h"

struct description {
	char text[DESCRIPTION_BYTES_MAX];
	bool is_settled;
};

struct point_list {
	const struct catalog *found;
	const struct description *descriptions; /* one for each of found->sources */
	const struct err *warnings;
	size_t n_warnings, omitted;
	size_t page; /* how many points without a name to show; 0: all */
	usec_t next;
};

/* Packs @l as the answer of @t, on the task's thread. Points that do not fit are counted in l->omitted. */
void point_list_pack(struct task *t, struct point_list *l);

#endif
