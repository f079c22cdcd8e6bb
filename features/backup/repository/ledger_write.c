/* SPDX-License-Identifier: Apache-2.0
 * Writes and deletes the files of a repository's ledger (B27).
 *
 * The head's entries are sorted by falling level, so they work like the digits of a counter: when the last ones fill a
 * page, they are uploaded, and replaced by one branch of the next level. A head is uploaded before the commit that
 * names it. If the owner cannot tell all points, it uploads a blank head, which outranks a deposed owner's late one. */
#include "features/backup/repository/ledger.h"

#include <errno.h>
#include <string.h>

/* Returns how many entries fill a page. */
static size_t page_entries(const struct repository *r)
{
	size_t n = r->request.many_points;

	return n < 2 ? 2 : n > REPOSITORY_MANY_POINTS ? REPOSITORY_MANY_POINTS : n;
}

/* Returns whether the repository needs a ledger. Once it does, it always will, so no head is ever left unanswered. */
static bool is_wanted(const struct repository *r)
{
	return r->request.many_points && r->state.next - 1 > r->request.many_points &&
	       r->location.target != REPOSITORY_COPIES;
}

static void seal_entries(const struct repository *r, const struct buf *entries, struct buf *ret)
{
	struct buf plain = {};

	for (size_t i = 0; i < COUNT(struct ledger_entry, entries); i++)
		ledger_entry_print(ITEMS(struct ledger_entry, entries) + i, &plain);
	document_seal(&r->key, &plain, ret);
	buf_free(&plain);
}

/* Uploads the head's entries from the position @first as a page, and replaces them by its branch. */
static int write_page(struct repository *r, size_t first, struct err *e)
{
	struct buf *entries = &r->ledger.entries, sealed = {};
	const size_t start = first * sizeof(struct ledger_entry);
	const struct buf page = {.data = entries->data + start, .len = entries->len - start};
	struct ledger_entry entry = {.branch = ledger_page_describe(&page)};
	struct id name;
	int rc;

	entry.level = entry.branch.level;
	CHECK(entry.level < LEDGER_LEVELS);
	seal_entries(r, &page, &sealed);
	name = id_of(sealed.data, sealed.len);
	memcpy(entry.branch.page, id_format(&name).text, sizeof entry.branch.page);
	rc = repository_put(r, LEDGER_PAGES, &sealed, e);
	buf_free(&sealed);
	entries->len = start;
	buf_append(entries, &entry, sizeof entry);
	return rc;
}

/* Appends @point to the head's entries, and uploads the pages that this fills. */
static int append(struct repository *r, const struct repository_point *point, struct err *e)
{
	struct buf *entries = &r->ledger.entries;
	const size_t full = page_entries(r);
	int rc = 0;

	buf_append(entries, &(struct ledger_entry){.point = *point}, sizeof(struct ledger_entry));
	for (size_t n; rc == 0 && (n = COUNT(struct ledger_entry, entries)) >= full;) {
		const struct ledger_entry *all = ITEMS(struct ledger_entry, entries);
		size_t first = n;

		while (first > 0 && all[first - 1].level == all[n - 1].level)
			first--;
		if (n - first < full)
			break;
		rc = write_page(r, first, e);
	}
	return rc;
}

/* Uploads the head, and names it in the state unless it is blank. */
static int write_head(struct repository *r, struct err *e)
{
	struct ledger *l = &r->ledger;
	struct buf sealed = {};
	int rc;

	CHECK(r->is_owner); /* B9 */
	seal_entries(r, &l->entries, &sealed);
	l->name = ledger_head_name(r, &sealed);
	l->next = r->state.next;
	l->is_open = l->is_committed = l->entries.len > 0;
	text_fit(r->state.ledger, sizeof r->state.ledger, l->is_open ? id_format(&l->name).text : "");
	buf_append(&l->heads, &(struct target_file){.id = l->name}, sizeof(struct target_file));
	rc = target_put(&r->target, target_name(LEDGER_HEADS, &l->name).text, &sealed, e);
	buf_free(&sealed);
	return rc;
}

/* Writes a new tree for r->points. It stays blank if points are missing, because the ledger would hide them for good.
 */
static int write_all(struct repository *r, struct err *e)
{
	bool is_complete = r->has_all_points && points_count_live(r) == state_count(&r->state);
	int rc = 0;

	r->ledger.entries.len = 0;
	for (size_t i = 0; is_complete && rc == 0 && i < COUNT(struct point_summary, &r->points); i++) {
		const struct point_summary *summary = ITEMS(struct point_summary, &r->points) + i;
		struct point p;

		if (!summary->number)
			continue;
		points_read(r, summary, &p);
		rc = append(r, &p.info, e);
	}
	return rc < 0 ? rc : write_head(r, e);
}

/* Deletes all heads, for a repository that must have no ledger or has no space for a new head. */
static int give_up(struct repository *r, struct err *e)
{
	struct ledger *l = &r->ledger;
	int rc = 0;

	l->is_open = false;
	r->state.ledger[0] = '\0';
	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &l->heads); i++)
		rc = target_remove(&r->target,
				   target_name(LEDGER_HEADS, &ITEMS(struct target_file, &l->heads)[i].id).text, e);
	l->heads.len = 0;
	return rc;
}

int ledger_add(struct repository *r, const struct repository_point *point, struct err *e)
{
	int rc;

	if (!is_wanted(r))
		return give_up(r, e);
	if (r->ledger.is_open) {
		rc = append(r, point, e);
		if (rc == 0)
			rc = write_head(r, e);
	} else {
		rc = write_all(r, e);
	}
	return rc == -ENOSPC ? give_up(r, e) : rc;
}

/* The pages on the target, while the ledger's branches are compared with them. */
struct page_check {
	struct buf *files;
	bool lacks_page;
};

/* Marks the page of @branch as used, by a size of 0. Only pages with branches need to be read for that. */
static bool mark_page_cb(void *ctx, const struct ledger_branch *branch)
{
	struct page_check *check = ctx;
	struct id name;
	const struct target_file *file = id_parse(branch->page, &name) ? target_find(check->files, &name) : nullptr;

	check->lacks_page |= !file;
	if (file)
		ITEMS(struct target_file, check->files)[file - ITEMS(struct target_file, check->files)].bytes = 0;
	return branch->level > 1;
}

/* Returns 1 if the ledger needs no change, and removes its pages from r->ledger.unused. Otherwise returns 0, or an
 * error. */
static int keep_if_current(struct repository *r, struct err *e)
{
	struct buf *unused = &r->ledger.unused, files = {};
	struct page_check check = {.files = &files};
	int rc;

	if (!r->ledger.is_open || !ledger_matches(r))
		return 0;
	buf_append(&files, unused->data, unused->len);
	rc = ledger_walk(r, &(struct ledger_visitor){.enters = mark_page_cb, .ctx = &check}, e);
	if (rc == 0 && !check.lacks_page) {
		unused->len = 0;
		for (size_t i = 0; i < COUNT(struct target_file, &files); i++)
			if (ITEMS(struct target_file, &files)[i].bytes)
				buf_append(unused, ITEMS(struct target_file, &files) + i, sizeof(struct target_file));
		rc = 1;
	}
	buf_free(&files);
	return rc == -EBADMSG ? 0 : rc;
}

int ledger_replace(struct repository *r, struct err *e)
{
	int rc;

	if (!is_wanted(r))
		return give_up(r, e);
	rc = target_list(&r->target, LEDGER_PAGES, &r->ledger.unused, e);
	if (rc == 0)
		rc = keep_if_current(r, e);
	if (rc == 0)
		rc = write_all(r, e);
	return rc == -ENOSPC ? give_up(r, e) : rc < 0 ? rc : 0;
}

/* Deletes the @files of @directory except @kept, and leaves only that one in the array. */
static void remove_others(struct repository *r, const char *directory, struct buf *files, const struct id *kept)
{
	struct target_file *all = ITEMS(struct target_file, files);
	size_t n = 0;

	for (size_t i = 0; i < COUNT(struct target_file, files); i++)
		if (kept && id_equal(&all[i].id, kept))
			all[n++] = all[i];
		else
			(void)target_remove(&r->target, target_name(directory, &all[i].id).text, nullptr);
	files->len = n * sizeof *all;
}

void ledger_tidy(struct repository *r)
{
	remove_others(r, LEDGER_HEADS, &r->ledger.heads, &r->ledger.name);
	remove_others(r, LEDGER_PAGES, &r->ledger.unused, nullptr);
}
