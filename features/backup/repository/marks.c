/* SPDX-License-Identifier: Apache-2.0
 * The mark phase of garbage collection: finds the blobs that restore points use, which also shows whether a point is
 * complete. A tree that several points share is read only once. */
#include "features/backup/repository/internal.h"

#include <errno.h>

#define DEPTH_MAX 512

static bool has_bit(const struct buf *bits, int64_t row)
{
	return (size_t)row / 8 < bits->len && bits->data[row / 8] >> row % 8 & 1;
}

static void set_bit(struct buf *bits, int64_t row)
{
	while (!bits->data || bits->len <= (size_t)row / 8)
		buf_append(bits, zeroes(), 4096);
	bits->data[row / 8] |= (uint8_t)(1u << row % 8);
}

/* Marks the blobs of one file as used. -EBADMSG: a blob is missing. */
static int mark_file(struct repository *r, struct marks *m, const struct buf *content, struct err *e)
{
	const struct id *ids = ITEMS(struct id, content);
	struct blob b;

	for (size_t i = 0; i < COUNT(struct id, content); i++) {
		if (i > 0 && id_equal(&ids[i], &ids[i - 1]))
			continue;
		if (!cache_find(r->cache, false, &ids[i], &b))
			return err_missing_blob(&ids[i], e);
		set_bit(&m->used, b.row);
	}
	return 0;
}

/* Marks all blobs below the tree @id, and then marks the tree itself as used, or as incomplete after an error. */
static int mark_tree(struct repository *r, struct marks *m, const struct id *id, int depth, struct err *e)
{
	struct buf tree = {0};
	struct blob b;
	int rc;

	if (!cache_find(r->cache, true, id, &b) || has_bit(&m->incomplete, b.row) || depth == DEPTH_MAX)
		return err_missing_blob(id, e);
	if (has_bit(&m->used, b.row))
		return 0;
	rc = read_tree(r, id, &tree, e);
	for (size_t i = 0; rc == 0 && i < COUNT(struct tree_node, &tree); i++) {
		const struct tree_node *node = ITEMS(struct tree_node, &tree) + i;

		rc = node->is_directory ? mark_tree(r, m, &node->subtree, depth + 1, e)
					: mark_file(r, m, &node->content, e);
	}
	tree_free(&tree);
	set_bit(rc == 0 ? &m->used : &m->incomplete, b.row);
	return rc;
}

int marks_add(struct repository *r, struct marks *m, const struct id *tree, struct err *e)
{
	CHECK(r->lookups.len == 0); /* B24: only the index, not a lookup file, can show that a blob is missing */
	return mark_tree(r, m, tree, 0, e);
}

bool marks_has(const struct marks *m, const struct blob *b)
{
	return has_bit(&m->used, b->row);
}

void marks_free(struct marks *m)
{
	buf_free(&m->used);
	buf_free(&m->incomplete);
}

/* Remembers nothing while a pack is damaged, because a blob may have been marked before its damage was found. */
void marks_remember(struct repository *r, const struct id *tree)
{
	if (!cache_is_complete(r->cache, tree) &&
	    !CACHE_RUN(r->cache, "SELECT 1 FROM packs WHERE is_damaged AND counts LIMIT 1", ""))
		cache_set_complete(r->cache, tree);
}

int marks_check(struct repository *r, struct marks *m, const struct id *tree, struct err *e)
{
	struct marks own = {0};
	int rc = cache_is_complete(r->cache, tree) ? 0 : marks_add(r, m ? m : &own, tree, e);

	marks_free(&own);
	if (rc == 0)
		marks_remember(r, tree);
	return rc;
}
