/* SPDX-License-Identifier: Apache-2.0
 * The ledger, with which a backup, a restore or a listing finds its points without reading every snapshot file (B27).
 *
 * It is a tree of pages that only grows at its newest end. A page is written once, when it is full. The entries that
 * fill no page yet, of all levels, form the head, which each backup replaces. A prune writes a new tree.
 *
 * The snapshot files remain the authority: whoever finds no usable ledger reads them instead, and the owner then writes
 * the ledger again. A head's name begins with the repository's next point number, the generation and the revision, so
 * the last name in a listing is that of the newest head. The rest is the file's hash. All functions are [main]. */
#ifndef KEDGE_REPOSITORY_LEDGER_H
#define KEDGE_REPOSITORY_LEDGER_H

#include "features/backup/repository/internal.h"

/* What ledger_walk() calls. */
struct ledger_visitor {
	bool (*enters)(void *ctx, const struct ledger_branch *branch);  /* whether to read its page; NULL: always */
	void (*visit)(void *ctx, const struct repository_point *point); /* may be NULL */
	void *ctx;
	bool is_newest_first;
};

/* ---- ledger.c ---- */

/* Reads the head, and sets r->ledger.is_open if there is a usable one. The owner uses only the head that it has
 * committed. Fails only if the target does. */
[[nodiscard]] int ledger_open(struct repository *r, struct err *e);
/* Returns the description of all points in the open ledger. */
struct ledger_branch ledger_describe(const struct repository *r);
/* Visits the points of the open ledger in the order of their numbers. -EBADMSG: a page is missing or damaged, and the
 * ledger is no longer open. */
[[nodiscard]] int ledger_walk(struct repository *r, const struct ledger_visitor *visitor, struct err *e);
/* Returns whether the open ledger has exactly Kedge's points in r->points. */
bool ledger_matches(const struct repository *r);
/* Reads all pages, and deletes a damaged one, so that the next prune writes the ledger again. */
void ledger_verify(struct repository *r);
/* Returns the name of the head with @content that the owner writes now. */
struct id ledger_head_name(const struct repository *r, const struct buf *content);

/* ---- ledger_write.c: for the owner, who must then commit the state, and call ledger_tidy() ---- */

/* Adds @point, which is being published and is in r->points, to the ledger. */
[[nodiscard]] int ledger_add(struct repository *r, const struct repository_point *point, struct err *e);
/* Makes the ledger list exactly r->points, after a prune has chosen them. */
[[nodiscard]] int ledger_replace(struct repository *r, struct err *e);
/* Deletes the replaced heads and pages. The commit has proved that no successor had written them. */
void ledger_tidy(struct repository *r);

#endif
