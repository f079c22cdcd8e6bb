/* SPDX-License-Identifier: Apache-2.0
 * Chooses the head of a repository's ledger, and walks the tree of pages below it (B27). */
#include "features/backup/repository/ledger.h"

#include <errno.h>
#include <string.h>

constexpr int OPEN_TRIES = 3; /* a backup may replace the head between the listing and the download */
/* The parts of a head's name, which are big-endian. */
constexpr size_t NEXT_BYTES = 4;
constexpr size_t COUNTER_BYTES = 6;
constexpr size_t RANK_BYTES = NEXT_BYTES + 2 * COUNTER_BYTES;

static void put_number(uint64_t number, size_t n, uint8_t *ret)
{
	for (; n-- > 0; number >>= 8)
		ret[n] = (uint8_t)number;
}

struct id ledger_head_name(const struct repository *r, const struct buf *content)
{
	struct id name = id_of(content->data, content->len);

	put_number(r->state.next, NEXT_BYTES, name.bytes);
	put_number(r->request.generation, COUNTER_BYTES, name.bytes + NEXT_BYTES);
	put_number(r->request.revision, COUNTER_BYTES, name.bytes + NEXT_BYTES + COUNTER_BYTES);
	return name;
}

/* Returns the number of the first point that the head @name is too old to have. */
static uint64_t next_of(const struct id *name)
{
	uint64_t next = 0;

	for (size_t i = 0; i < NEXT_BYTES; i++)
		next = next << 8 | name->bytes[i];
	return next;
}

/* Decrypts and parses the page @sealed, whose entries must be below @level. */
static int open_page(const struct repository *r, const struct buf *sealed, uint32_t level, struct buf *ret)
{
	struct buf plain = {};
	int rc = document_unseal(&r->key, sealed, &plain) ? ledger_page_parse(&plain, level, ret) : -EBADMSG;

	buf_free(&plain);
	return rc;
}

/* Returns the listed head to use, or NULL. A head with later points than the state has shows that the state is out of
 * date. A reader then follows that head, while the owner must adopt the points from their snapshot files. */
static const struct id *choose_head(struct repository *r)
{
	const struct buf *heads = &r->ledger.heads;
	const struct target_file *committed = nullptr, *last;
	struct id id;

	if (heads->len == 0)
		return nullptr;
	last = ITEMS(struct target_file, heads) + COUNT(struct target_file, heads) - 1;
	if (id_parse(r->state.ledger, &id) && next_of(&last->id) <= r->state.next)
		committed = target_find(heads, &id);
	r->ledger.is_committed = committed != nullptr;
	if (committed)
		return &committed->id;
	return !r->is_owner && next_of(&last->id) >= r->state.next ? &last->id : nullptr;
}

/* Lists the heads, and reads the right one. -ENOENT: it was deleted meanwhile. A blank head is like a damaged one. */
static int read_head(struct repository *r, struct err *e)
{
	struct ledger *l = &r->ledger;
	struct buf sealed = {};
	int rc = target_list(&r->target, LEDGER_HEADS, &l->heads, e);
	const struct id *name = rc == 0 ? choose_head(r) : nullptr;

	if (!name)
		return rc;
	rc = target_get(&r->target, target_name(LEDGER_HEADS, name).text, 0, 0, &sealed, e);
	if (rc == 0) {
		const struct id hash = id_of(sealed.data, sealed.len);

		l->name = *name;
		l->next = next_of(name);
		l->is_open = memcmp(hash.bytes + RANK_BYTES, name->bytes + RANK_BYTES, sizeof hash - RANK_BYTES) == 0 &&
			     open_page(r, &sealed, LEDGER_LEVELS, &l->entries) == 0;
	}
	buf_free(&sealed);
	return rc;
}

int ledger_open(struct repository *r, struct err *e)
{
	int rc = -ENOENT;

	r->ledger.is_open = false;
	if (r->location.target == REPOSITORY_COPIES || (!r->is_owner && r->request.state.n > 0 && !r->state.ledger[0]))
		return 0;
	for (int i = 0; i < OPEN_TRIES && rc == -ENOENT; i++)
		rc = read_head(r, e);
	return rc == -ENOENT || rc == -EBADMSG ? 0 : rc;
}

struct ledger_branch ledger_describe(const struct repository *r)
{
	CHECK(r->ledger.is_open);
	return ledger_page_describe(&r->ledger.entries);
}

/* Downloads the page of @branch into @ret. A verification deletes a damaged page, which loses nothing. */
static int read_page(struct repository *r, const struct ledger_branch *branch, struct buf *ret, struct err *e)
{
	struct buf sealed = {};
	struct id name;
	int rc;

	CHECK(id_parse(branch->page, &name));
	rc = repository_get(r, LEDGER_PAGES, &name, &sealed, e);
	if (rc == 0)
		rc = open_page(r, &sealed, branch->level, ret);
	buf_free(&sealed);
	if (rc == -EBADMSG && (r->request.operation == REPOSITORY_VERIFY || r->request.operation == REPOSITORY_REPAIR))
		(void)target_remove(&r->target, target_name(LEDGER_PAGES, &name).text, nullptr);
	if (rc == -EBADMSG || rc == -ENOENT)
		return err_set(e, -EBADMSG, "%s is missing or damaged", target_name(LEDGER_PAGES, &name).text);
	return rc;
}

static int walk_entries(struct repository *r, const struct buf *entries, const struct ledger_visitor *v, struct err *e)
{
	const size_t n = COUNT(struct ledger_entry, entries);
	struct buf page = {};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++) {
		const struct ledger_entry *entry =
			ITEMS(struct ledger_entry, entries) + (v->is_newest_first ? n - 1 - i : i);

		if (entry->level == 0 && v->visit)
			v->visit(v->ctx, &entry->point);
		if (entry->level == 0 || (v->enters && !v->enters(v->ctx, &entry->branch)))
			continue;
		rc = read_page(r, &entry->branch, &page, e);
		if (rc == 0)
			rc = walk_entries(r, &page, v, e);
	}
	buf_free(&page);
	return rc;
}

int ledger_walk(struct repository *r, const struct ledger_visitor *visitor, struct err *e)
{
	int rc;

	CHECK(r->ledger.is_open);
	rc = walk_entries(r, &r->ledger.entries, visitor, e);
	r->ledger.is_open = rc != -EBADMSG;
	return rc;
}

bool ledger_matches(const struct repository *r)
{
	struct ledger_branch all = ledger_describe(r);

	for (size_t i = 0; i < COUNT(struct point_summary, &r->points); i++) {
		const struct point_summary *p = ITEMS(struct point_summary, &r->points) + i;

		all.points -= p->number != 0;
		all.digest -= p->number ? ledger_digest(&p->id) : 0;
	}
	return all.points == 0 && all.digest == 0;
}

void ledger_verify(struct repository *r)
{
	if (r->ledger.is_open)
		(void)!ledger_walk(r, &(struct ledger_visitor){}, &(struct err){});
}
