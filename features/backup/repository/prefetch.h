/* SPDX-License-Identifier: Apache-2.0
 * Downloads many small files at a time, so that each does not cost a round trip. */
#ifndef KEDGE_REPOSITORY_PREFETCH_H
#define KEDGE_REPOSITORY_PREFETCH_H

#include "features/backup/repository/internal.h"

/* @rc and @e are those of repository_get(). A negative result ends the downloads. */
typedef int (*prefetch_done)(struct repository *r, const struct id *id, const struct buf *content, int rc,
			     struct err *e);

/* [main] Calls @done for each struct id in @ids, in their order. */
int prefetch_each(struct repository *r, const char *directory, const struct buf *ids, prefetch_done done,
		  struct err *e) KEDGE_MUST_CHECK;
/* [any] How many requests to keep in flight. */
size_t prefetch_width(const struct repository *r);

#endif
