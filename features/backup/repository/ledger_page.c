/* SPDX-License-Identifier: Apache-2.0
 * Encodes, parses and describes the pages of a repository's ledger. */
#include "features/backup/repository/ledger_page.h"

#include <endian.h>
#include <errno.h>
#include <string.h>

constexpr size_t ENTRIES_MAX = (size_t)LEDGER_LEVELS * REPOSITORY_MANY_POINTS;

#define F(kind, field) MESSAGE_FIELD(struct ledger_branch, kind, field)
static const struct message_field fields[] = {F(STR, page),     F(U32, level),  F(U64, points), F(U64, named),
					      F(U64, earliest), F(U64, latest), F(U64, digest), F(STR, prefixes)};
static const struct message_type branch_type = {1, "branch", sizeof(struct ledger_branch), ARRAY_LEN(fields), fields};

void ledger_entry_print(const struct ledger_entry *entry, struct buf *ret)
{
	if (entry->level)
		message_encode(&branch_type, &entry->branch, ret);
	else
		message_encode(&repository_point_type, &entry->point, ret);
}

/* Parses the entry at the beginning of the @n bytes at @p, and returns its length, or 0 if it is invalid. */
static size_t parse_entry(const uint8_t *p, size_t n, struct ledger_entry *ret)
{
	size_t used = 0;
	struct id id;

	ret->level = 0;
	if (message_decode(&repository_point_type, p, n, &ret->point, &used) == 0)
		return id_parse(ret->point.id, &id) && ret->point.number > 0 ? used : 0;
	if (message_decode(&branch_type, p, n, &ret->branch, &used) < 0 || !id_parse(ret->branch.page, &id))
		return 0;
	ret->level = ret->branch.level;
	return ret->level > 0 && ret->branch.named <= ret->branch.points ? used : 0;
}

int ledger_page_parse(const struct buf *plain, uint32_t level, struct buf *ret)
{
	struct ledger_entry entry;

	ret->len = 0;
	for (size_t at = 0, used; at < plain->len; at += used) {
		used = parse_entry(plain->data + at, plain->len - at, &entry);
		if (used == 0 || entry.level >= level || COUNT(struct ledger_entry, ret) == ENTRIES_MAX)
			return -EBADMSG;
		level = entry.level + 1; /* the levels never rise within a page */
		buf_append(ret, &entry, sizeof entry);
	}
	return 0;
}

uint64_t ledger_digest(const struct id *id)
{
	uint64_t digest;

	memcpy(&digest, id, sizeof digest);
	return le64toh(digest);
}

static struct ledger_branch describe_point(const struct repository_point *point)
{
	struct id id = {};

	CHECK(id_parse(point->id, &id));
	return (struct ledger_branch){.points = 1,
				      .named = point->name[0] != '\0',
				      .earliest = point->time,
				      .latest = point->time,
				      .digest = ledger_digest(&id)};
}

struct ledger_branch ledger_page_describe(const struct buf *entries)
{
	struct ledger_branch all = {.level = 1, .earliest = UINT64_MAX};

	for (size_t i = 0; i < COUNT(struct ledger_entry, entries); i++) {
		const struct ledger_entry *entry = ITEMS(struct ledger_entry, entries) + i;
		const struct ledger_branch one = entry->level ? entry->branch : describe_point(&entry->point);

		all.points += one.points;
		all.named += one.named;
		all.digest += one.digest;
		all.earliest = one.earliest < all.earliest ? one.earliest : all.earliest;
		all.latest = one.latest > all.latest ? one.latest : all.latest;
		all.level = entry->level >= all.level ? entry->level + 1 : all.level;
		if (all.level == 1 && i < REPOSITORY_MANY_POINTS)
			memcpy(all.prefixes + i * LEDGER_PREFIX_LENGTH, entry->point.id, LEDGER_PREFIX_LENGTH);
	}
	return all;
}

bool ledger_branch_may_have(const struct ledger_branch *branch, const char *prefix)
{
	size_t n = strlen(branch->prefixes);

	if (n / LEDGER_PREFIX_LENGTH < branch->points || strlen(prefix) < LEDGER_PREFIX_LENGTH)
		return true;
	for (size_t at = 0; at < n; at += LEDGER_PREFIX_LENGTH)
		if (strncmp(branch->prefixes + at, prefix, LEDGER_PREFIX_LENGTH) == 0)
			return true;
	return false;
}
