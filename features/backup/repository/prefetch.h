/* SPDX-License-Identifier: Apache-2.0
 * Downloads many small files in parallel, so that their round trips overlap. */
#ifndef KEDGE_REPOSITORY_PREFETCH_H
#define KEDGE_REPOSITORY_PREFETCH_H

#include "features/backup/repository/internal.h"

/* The callback for each downloaded file. @rc and @e are the result of repository_get(). A negative return value stops
 * the downloads. */
typedef int (*prefetch_done)(struct repository *r, const struct id *id, const struct buf *content, int rc,
			     struct err *e);

/* [main] Downloads the files @ids (an array of struct id) from @directory, and calls @done for each, in the order of
 * @ids. Returns the first error of @done. */
[[nodiscard]] int prefetch_each(struct repository *r, const char *directory, const struct buf *ids, prefetch_done done,
				struct err *e);
/* [any] Returns how many requests to keep in flight. */
size_t prefetch_width(const struct repository *r);

#endif
