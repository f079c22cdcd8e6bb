/* SPDX-License-Identifier: Apache-2.0
 * The owner's side of B25: a node that gets a new copy receives only the files that it does not have yet.
 *
 * The owner names the files that the holders have, and the node links those that are in an older copy (reuse.c). Files
 * that were deleted meanwhile are not named, so they do not return. The node then reads its whole new copy, which
 * counts only afterwards. Discarding a former copy later loses none of the linked files, so only the others must be
 * verified on all nodes first. */
#include "features/backup/repository/copies/copies.h"

#include <errno.h>
#include <string.h>

#define LINKS_PER_CALL 1024

/* Sends the request @call to each new copy. */
static int call_new_copies(const struct copy_call *call, const struct buf *in, struct err *e)
{
	for (size_t i = 0; i < copies_count(); i++) {
		int rc = copies_at(i)->opening.is_new ? copy_call(copies_at(i), call, in, NULL, e) : 0;

		if (rc < 0)
			return rc;
	}
	return 0;
}

int catch_up_link(struct repository *r, const char *directory, struct err *e)
{
	struct copy_call call = {.verb = COPY_LINK};
	struct buf files = {0}, ids = {0};
	int rc = target_list(&r->target, directory, &files, e);
	size_t n = COUNT(struct target_file, &files);

	text_fit(call.name, sizeof call.name, directory);
	for (size_t i = 0; rc == 0 && i < n; i++) {
		buf_append(&ids, &ITEMS(struct target_file, &files)[i].id, sizeof(struct id));
		if (COUNT(struct id, &ids) == LINKS_PER_CALL || i + 1 == n) {
			rc = call_new_copies(&call, &ids, e);
			ids.len = 0;
		}
	}
	buf_free(&files);
	buf_free(&ids);
	return rc;
}

int catch_up_resume(struct err *e)
{
	return call_new_copies(&(struct copy_call){.verb = COPY_RESUME}, NULL, e);
}

void catch_up_abandon(void)
{
	(void)call_new_copies(&(struct copy_call){.verb = COPY_REMOVE, .name = REPOSITORY_UNFINISHED}, NULL,
			      &(struct err){0});
}

bool catch_up_skips(const struct repository *r, const struct copy *copy)
{
	return r->request.reads_new && !copy->opening.is_new;
}

void catch_up_filter(struct buf *files, const struct buf *others, bool is_in_others)
{
	struct target_file *all = ITEMS(struct target_file, files);
	size_t n = 0;

	for (size_t i = 0; i < COUNT(struct target_file, files); i++)
		if ((target_find(others, &all[i].id) != NULL) == is_in_others)
			all[n++] = all[i];
	files->len = n * sizeof *all;
}

void catch_up_list_linked(const struct repository *r, const char *directory, struct buf *ret)
{
	struct copy_call call = {.verb = COPY_LIST_LINKED};
	struct buf linked = {0};
	bool is_first = true;

	ret->len = 0;
	text_fit(call.name, sizeof call.name, directory);
	for (size_t i = 0; r->request.operation == REPOSITORY_MIRROR && r->request.reads_changes && i < copies_count();
	     i++) {
		call.offset = copies_at(i)->former;
		if (call.offset == 0)
			continue;
		if (copy_call(copies_at(i), &call, NULL, &linked, &(struct err){0}) < 0)
			linked.len = 0;
		if (is_first)
			buf_append(ret, linked.data, linked.len);
		catch_up_filter(ret, &linked, true);
		is_first = false;
	}
	buf_free(&linked);
}
