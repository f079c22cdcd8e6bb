/* SPDX-License-Identifier: Apache-2.0
 * Reads blobs, trees and the disks of a restore point. Packs of trees are downloaded whole, and kept in the cache. */
#include "features/backup/repository/lookup.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define DAMAGE_REMEDY "use another point or target, and run `kedge backup verify`"

int err_damaged_pack(const struct id *pack, struct err *e)
{
	return err_set(e, -EBADMSG, "pack %s is damaged; " DAMAGE_REMEDY, target_name("data", pack).text);
}

int record_damaged_pack(struct repository *r, int64_t pack, struct err *e)
{
	struct id name = cache_pack_name(r->cache, pack);

	cache_set_damaged(r->cache, pack, 0);
	cache_save(r->cache);
	return err_damaged_pack(&name, e);
}

int err_deleted_pack(const struct id *pack, struct err *e)
{
	return err_set(e, -EREMCHG, "pack %.12s was deleted while it was being read; try again", id_format(pack).text);
}

static int invalid_tree(struct err *e)
{
	return err_set(e, -EBADMSG, "the point does not have the structure of a Kedge backup");
}

int read_pack(struct repository *r, const struct id *pack, uint64_t offset, size_t length, struct buf *ret,
	      struct err *e)
{
	int rc = target_get(&r->target, target_name("data", pack).text, offset, length, ret, e);

	if (rc == -ENOENT)
		return err_deleted_pack(pack, e);
	return rc == -EBADMSG ? err_damaged_pack(pack, e) : rc;
}

/* Reads the blob @b from the cache's local file of @pack. Returns false if that file is missing or damaged. */
static bool read_cached_tree(struct repository *r, const struct id *pack, const struct blob *b, struct buf *ret)
{
	int fd = open(cache_path(r->cache, id_format(pack).text).text, O_RDONLY | O_CLOEXEC);
	struct buf sealed = {0};
	bool is_read = fd >= 0 &&
		       pread(fd, buf_reserve(&sealed, b->length), b->length, b->offset) == (ssize_t)b->length &&
		       blob_open(&r->key, &r->codec, b, sealed.data, ret) == 0;

	if (fd >= 0)
		(void)close(fd);
	buf_free(&sealed);
	return is_read;
}

int err_missing_blob(const struct id *id, struct err *e)
{
	return err_set(e, -EBADMSG, "the repository lacks blob %.12s; " DAMAGE_REMEDY, id_format(id).text);
}

/* Returns whether the hash of @content is @name. */
static bool has_hash(const struct buf *content, const struct id *name)
{
	struct id hash = id_of(content->data, content->len);

	return id_equal(&hash, name);
}

/* Checks each blob in @content, a damaged pack, and records the damaged blobs in the cache. New restore points then do
 * not rely on them, and the next backup repairs the pack. */
static void note_damage(struct repository *r, int64_t pack, const struct buf *content)
{
	struct buf blobs = {0}, plain = {0};

	cache_pack_blobs(r->cache, pack, &blobs);
	for (size_t i = 0; i < COUNT(struct blob, &blobs); i++)
		if (blob_open_in(&r->key, &r->codec, ITEMS(struct blob, &blobs) + i, content, &plain) < 0)
			cache_set_damaged(r->cache, pack, ITEMS(struct blob, &blobs)[i].row);
	cache_save(r->cache);
	buf_free(&blobs);
	buf_free(&plain);
}

/* Downloads the whole @pack, saves it in the cache, and reads the tree @b from it. */
static int fetch_tree(struct repository *r, const struct id *pack, const struct blob *b, struct buf *ret, struct err *e)
{
	struct buf content = {0};
	int rc = read_pack(r, pack, 0, 0, &content, e);

	if (rc == 0 && !has_hash(&content, pack)) /* download again, in case only the transfer was damaged */
		rc = read_pack(r, pack, 0, 0, &content, e);
	if (rc == 0) {
		cache_keep_tree_pack(r->cache, pack, &content);
		if (!has_hash(&content, pack))
			note_damage(r, b->pack, &content);
		if (blob_open_in(&r->key, &r->codec, b, &content, ret) < 0)
			rc = err_damaged_pack(pack, e);
	}
	buf_free(&content);
	return rc;
}

/* Retries a damaged blob of a built-in repository by downloading its whole pack. Only a download of a whole file is
 * checked against its hash, and so falls back to an intact copy on another node. */
static bool read_other_copy(struct repository *r, const struct id *pack, const struct blob *b, struct buf *ret)
{
	struct buf content = {0};
	struct err ignored;
	bool is_read = r->location.copies > 1 && read_pack(r, pack, 0, 0, &content, &ignored) == 0 &&
		       blob_open_in(&r->key, &r->codec, b, &content, ret) == 0;

	buf_free(&content);
	return is_read;
}

/* Downloads the data blob @b from its @pack. */
static int fetch_data(struct repository *r, const struct id *pack, const struct blob *b, struct buf *ret, struct err *e)
{
	struct buf sealed = {0};
	int rc = read_pack(r, pack, b->offset, b->length, &sealed, e);

	if (rc == 0 && blob_open(&r->key, &r->codec, b, sealed.data, ret) < 0 && !read_other_copy(r, pack, b, ret))
		rc = record_damaged_pack(r, b->pack, e);
	buf_free(&sealed);
	return rc;
}

/* Reads the blob @id from the pack that the cache names for it. */
static int read_located(struct repository *r, bool is_tree, const struct id *id, struct buf *ret, struct err *e)
{
	struct id pack;
	struct blob b;
	int rc;

	ret->len = 0;
	if (!cache_find(r->cache, is_tree, id, &b))
		return err_missing_blob(id, e);
	pack = cache_pack_name(r->cache, b.pack);
	if (is_tree)
		rc = read_cached_tree(r, &pack, &b, ret) ? 0 : fetch_tree(r, &pack, &b, ret, e);
	else
		rc = fetch_data(r, &pack, &b, ret, e);
	if (rc == -EREMCHG || rc == -EBADMSG)
		index_doubt_pack(r, b.pack);
	return rc;
}

int read_blob(struct repository *r, bool is_tree, const struct id *id, struct buf *ret, struct err *e)
{
	int rc;

	do {
		rc = lookup_find(r, is_tree, id, 1, e);
		if (rc == 0)
			rc = read_located(r, is_tree, id, ret, e);
	} while (lookup_may_be_cause(r, rc) && (rc = lookup_fall_back(r, e)) == 0);
	return rc;
}

int read_tree(struct repository *r, const struct id *id, struct buf *ret, struct err *e)
{
	struct buf json = {0};
	int rc = read_blob(r, true, id, &json, e);

	tree_free(ret);
	if (rc == 0 && tree_parse(&json, ret) < 0)
		rc = invalid_tree(e);
	buf_free(&json);
	return rc;
}

static int read_subtree(struct repository *r, const struct buf *tree, const char *name, struct buf *ret, struct err *e)
{
	const struct tree_node *node = tree_find(tree, name);

	return node && node->is_directory ? read_tree(r, &node->subtree, ret, e) : invalid_tree(e);
}

static int read_manifest(struct repository *r, const struct buf *root, struct manifest *ret, struct err *e)
{
	const struct tree_node *node = tree_find(root, "point.json");
	struct buf json = {0};
	int rc;

	if (!node || COUNT(struct id, &node->content) != 1)
		return invalid_tree(e);
	rc = read_blob(r, false, ITEMS(struct id, &node->content), &json, e);
	if (rc == 0 && (rc = manifest_parse(&json, ret)) < 0)
		rc = rc == -EBADMSG ? invalid_tree(e)
				    : err_set(e, -EINVAL, "a newer release wrote this point: upgrade this node");
	buf_free(&json);
	return rc;
}

int read_point(struct repository *r, const struct point *p, struct manifest *ret, struct buf *ret_files, struct err *e)
{
	struct buf root = {0}, disks = {0};
	int rc = read_tree(r, &p->tree, &root, e);

	ret->n_disks = 0;
	if (rc == 0)
		rc = read_manifest(r, &root, ret, e);
	if (rc == 0)
		rc = read_subtree(r, &root, "disks", &disks, e);
	for (size_t i = 0; rc == 0 && i < ret->n_disks; i++) {
		const struct tree_node *node = tree_find(&disks, ret->disks[i].name);

		if (node && node->is_directory)
			ret->disks[i].tree = node->subtree;
		else if (!ret->disks[i].is_shadow)
			rc = invalid_tree(e);
	}
	if (rc == 0 && ret_files)
		rc = read_subtree(r, &root, "files", ret_files, e);
	tree_free(&root);
	tree_free(&disks);
	return rc;
}

/* Returns the entry that leads to @chunk in the tree @id, which is at @level. Returns NULL, with the error in @e, if
 * the tree is unreadable or lacks the entry. */
static const struct tree_node *find_entry(struct cursor *c, int level, const struct id *id, uint64_t chunk,
					  struct err *e)
{
	size_t position = level ? chunk >> 8 * level & (DISK_FANOUT - 1) : 0;
	struct buf *tree = &c->trees[level];

	if (tree->len == 0 || !id_equal(&c->ids[level], id)) {
		c->ids[level] = *id;
		e->code = read_tree(c->r, id, tree, e);
		if (e->code < 0)
			return NULL;
	}
	if (position < COUNT(struct tree_node, tree) &&
	    ITEMS(struct tree_node, tree)[position].is_directory == (level > 0))
		return ITEMS(struct tree_node, tree) + position;
	(void)invalid_tree(e);
	return NULL;
}

int cursor_tree(struct cursor *c, int level, uint64_t chunk, struct id *ret, struct err *e)
{
	*ret = c->disk->tree;
	for (int above = DISK_LEVELS; above > level; above--) {
		const struct tree_node *node = find_entry(c, above, ret, chunk, e);

		if (!node)
			return e->code;
		*ret = node->subtree;
	}
	return 0;
}

int cursor_chunk(struct cursor *c, uint64_t chunk, struct id *ret, struct err *e)
{
	const struct tree_node *file;
	int rc = cursor_tree(c, 0, chunk, ret, e);

	if (rc < 0)
		return rc;
	file = find_entry(c, 0, ret, chunk, e);
	if (!file)
		return e->code;
	if (chunk % DISK_FANOUT >= COUNT(struct id, &file->content))
		return invalid_tree(e);
	*ret = ITEMS(struct id, &file->content)[chunk % DISK_FANOUT];
	return 0;
}

void cursor_free(struct cursor *c)
{
	for (size_t i = 0; i < ARRAY_LEN(c->trees); i++)
		tree_free(&c->trees[i]);
}

const uint8_t *zeroes(void)
{
	static uint8_t bytes[CHUNK_BYTES_MAX];

	return bytes;
}

struct zero_ids zero_ids(const struct disk *d)
{
	uint64_t chunks = disk_chunks(d);

	return (struct zero_ids){id_of(zeroes(), d->chunk_bytes), id_of(zeroes(), disk_chunk_length(d, chunks - 1)),
				 chunks};
}

const struct id *zero_id(const struct zero_ids *z, uint64_t chunk)
{
	return chunk + 1 == z->chunks ? &z->last : &z->whole;
}

uint64_t chunks_per_tree(int level)
{
	return (uint64_t)DISK_FANOUT << 8 * level;
}
