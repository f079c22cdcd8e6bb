/* SPDX-License-Identifier: Apache-2.0
 * Collects blobs into packs, and uploads several packs in parallel. Data and trees go into separate packs. */
#include "features/backup/repository/internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#define TREE_PACK_BYTES (4u << 20) /* smaller than data packs, because readers download tree packs whole */
#define PACK_BLOBS_MAX  8192
#define HEADER_BYTES    (512u << 10) /* space for the header of a pack with PACK_BLOBS_MAX blobs */
#define UPLOADS         3
/* An interrupted backup resumes from the last index file that it wrote (B6). */
#define INDEX_EVERY (60 * USEC_PER_SEC)

struct pack_file {
	int64_t row; /* the pack's row in the cache; 0: this slot is unused */
	bool has_trees;
	struct buf content, blobs;
};

struct upload {
	struct task task;
	struct repository *r;
	struct pack_file pack;
	struct id name;
};

struct writer {
	struct repository *r;
	uint64_t point;
	struct pack_file open[2]; /* the packs being filled: [0] with data, [1] with trees */
	struct upload uploads[UPLOADS];
	size_t next_upload;
	usec_t index_at;
	bool has_failed;
};

struct writer *writer_open(struct repository *r, uint64_t point)
{
	struct writer *w = xcalloc(1, sizeof *w);

	CHECK(r->is_owner); /* B9: only the owner writes packs */
	w->r = r;
	w->point = point;
	w->index_at = clock_boottime() + INDEX_EVERY;
	return w;
}

/* Uploads one pack, with retries. Each attempt encrypts the header again, which gives the pack a new name (B12).
 * Otherwise a delayed attempt could recreate a pack that was deleted meanwhile. A new backup could then use that pack,
 * and a former owner could delete it again. */
static int upload_pack(struct task *t)
{
	struct upload *u = CONTAINER_OF(t, struct upload, task);
	struct buf *content = &u->pack.content;
	struct target *target = &u->r->target;
	struct target_retry retry = {0};
	size_t blob_bytes = content->len;
	int rc;

	do {
		content->len = blob_bytes;
		pack_header_seal(&u->r->key, &u->pack.blobs, content);
		u->name = id_of(content->data, content->len);
		rc = target->driver->put(target, target_name("data", &u->name).text, content, &t->e);
	} while (target_wait_to_retry(target, &retry, rc));
	return rc;
}

/* Waits for the upload @u, records the pack's name and size in the cache, and frees the slot. */
static int finish_upload(struct writer *w, struct upload *u, struct err *e)
{
	int rc = task_wait(&u->task, e);

	if (rc == 0 && u->pack.row) {
		(void)CACHE_RUN(w->r->cache, "UPDATE packs SET name = ?, bytes = ? WHERE id = ?", "hii", &u->name,
				(int64_t)u->pack.content.len, u->pack.row);
		if (u->pack.has_trees)
			cache_keep_tree_pack(w->r->cache, &u->name, &u->pack.content);
	}
	u->pack.row = 0;
	u->pack.content.len = u->pack.blobs.len = 0;
	return rc;
}

/* Starts uploading @pack in the next slot, once that is free, and leaves @pack empty. Also enforces the quota, and
 * writes an index file when that is due. */
static int start_upload(struct writer *w, struct pack_file *pack, struct err *e)
{
	struct upload *u = &w->uploads[w->next_upload++ % UPLOADS];
	uint64_t quota = w->point ? w->r->request.quota_bytes : 0, bytes = pack_bytes(&pack->blobs);
	int rc = finish_upload(w, u, e);
	struct pack_file spare = u->pack;

	if (rc == 0 && quota && w->r->stored_bytes + bytes > quota)
		rc = err_set(e, -ENOSPC,
			     "the repository would exceed its quota of %" PRIu64
			     " MiB; raise it or shorten the retention",
			     quota >> 20);
	if (rc == 0 && clock_boottime() >= w->index_at) {
		rc = index_write(w->r, w->point, e);
		w->index_at = clock_boottime() + INDEX_EVERY;
	}
	if (rc < 0) {
		w->has_failed = true;
		return rc;
	}
	w->r->stored_bytes += bytes;
	u->r = w->r;
	u->pack = *pack;
	*pack = spare;
	task_start(&u->task, upload_pack);
	return 0;
}

int writer_add_sealed(struct writer *w, struct blob b, const uint8_t *sealed, struct err *e)
{
	struct pack_file *pack = &w->open[b.is_tree];
	size_t limit = (b.is_tree ? TREE_PACK_BYTES : TARGET_PACK_BYTES) - HEADER_BYTES;

	if (pack->row && (pack->content.len + b.length > limit || COUNT(struct blob, &pack->blobs) == PACK_BLOBS_MAX)) {
		int rc = start_upload(w, pack, e);

		if (rc < 0)
			return rc;
	}
	if (!pack->row) {
		pack->row = CACHE_RUN(w->r->cache, "INSERT INTO packs VALUES (NULL, NULL, 0, 1, 0) RETURNING id", "");
		pack->has_trees = b.is_tree;
		(void)buf_reserve(&pack->content, limit);
	}
	b.pack = pack->row;
	b.offset = (uint32_t)pack->content.len;
	buf_append(&pack->content, sealed, b.length);
	buf_append(&pack->blobs, &b, sizeof b);
	cache_add(w->r->cache, &b);
	return 0;
}

int writer_add(struct writer *w, bool is_tree, const void *p, size_t n, struct id *ret, struct err *e)
{
	struct blob b = {.id = id_of(p, n), .is_tree = is_tree};
	struct buf sealed = {0};
	int rc;

	*ret = b.id;
	if (cache_find(w->r->cache, is_tree, &b.id, NULL))
		return 0;
	blob_seal(&w->r->key, &w->r->codec, p, n, &b, &sealed);
	rc = writer_add_sealed(w, b, sealed.data, e);
	buf_free(&sealed);
	return rc;
}

int writer_add_tree(struct writer *w, struct buf *tree, struct id *ret, struct err *e)
{
	struct buf json = {0};
	int rc;

	tree_print(tree, &json);
	rc = writer_add(w, true, json.data, json.len, ret, e);
	buf_free(&json);
	return rc;
}

static void free_pack(struct pack_file *pack)
{
	buf_free(&pack->content);
	buf_free(&pack->blobs);
}

int writer_close(struct writer *w, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; i < ARRAY_LEN(w->open); i++) {
		if (w->open[i].row && !w->has_failed)
			rc = start_upload(w, &w->open[i], e);
		free_pack(&w->open[i]);
	}
	for (size_t i = 0; i < UPLOADS; i++) {
		int finished = finish_upload(w, &w->uploads[i], rc == 0 ? e : NULL);

		rc = rc < 0 ? rc : finished;
		free_pack(&w->uploads[i].pack);
	}
	free(w);
	return rc;
}
