/* SPDX-License-Identifier: Apache-2.0
 * Encodes and parses the pages of a repository's ledger (ledger.h). All functions are [any].
 *
 * A page is a sequence of messages (proto/message.h), oldest first: branches, which name other pages, and then restore
 * points. It is compressed and encrypted like any document. */
#ifndef KEDGE_REPOSITORY_LEDGER_PAGE_H
#define KEDGE_REPOSITORY_LEDGER_PAGE_H

#include "features/backup/repository/format.h"

constexpr uint32_t LEDGER_LEVELS = 33;     /* enough for all point numbers, even with two entries in a page */
constexpr size_t LEDGER_PREFIX_LENGTH = 4; /* how many digits of each point's ID a branch has */

/* Describes all points below one page, so that a search can skip that page. */
struct ledger_branch {
	char page[REPOSITORY_ID_BYTES];
	uint32_t level; /* 1: the page has points; above: it has branches of the next lower level */
	uint64_t points, named;
	uint64_t earliest, latest;                                        /* the range of their times */
	uint64_t digest;                                                  /* the sum of their ledger_digest() */
	char prefixes[REPOSITORY_MANY_POINTS * LEDGER_PREFIX_LENGTH + 1]; /* at level 1, the beginnings of their IDs */
};

struct ledger_entry {
	uint32_t level; /* 0: the entry is a point; otherwise a branch of this level */
	union {
		struct repository_point point;
		struct ledger_branch branch;
	};
};

/* Appends the encoding of @entry to @ret. */
void ledger_entry_print(const struct ledger_entry *entry, struct buf *ret);
/* Parses the decrypted page @plain, and replaces @ret by its array of struct ledger_entry. -EBADMSG: the page is
 * invalid, or has an entry whose level is not below @level. */
[[nodiscard]] int ledger_page_parse(const struct buf *plain, uint32_t level, struct buf *ret);
/* Returns the description of all points in and below @entries, an array of struct ledger_entry. It names no page. */
struct ledger_branch ledger_page_describe(const struct buf *entries);
/* Returns whether a point below @branch may have an ID that begins with @prefix. */
bool ledger_branch_may_have(const struct ledger_branch *branch, const char *prefix);
/* Returns the share that the point @id has in a branch's digest. */
uint64_t ledger_digest(const struct id *id);

#endif
