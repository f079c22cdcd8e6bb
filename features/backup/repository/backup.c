/* SPDX-License-Identifier: Apache-2.0
 * Writes a restore point: the changed chunks of each disk, the trees above them, and then the commit (B10).
 *
 * Each disk's tree is built depth first. Unchanged ranges reuse the subtrees of the base, the previous restore point.
 * That requires a base that has all its blobs: otherwise every tree is built from its leaves, because a tree in the
 * index does not prove that its blobs exist. */
#include "features/backup/repository/device.h"
#include "features/backup/repository/lookup.h"
#include "features/backup/repository/shadows/shadows.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SEALERS_MAX 4

/* A thread that compresses and encrypts its part of a batch of chunks. */
struct sealer {
	struct task task;
	const struct key *key;
	struct codec codec;
	const struct chunk *chunks[BATCH_CHUNKS];
	struct blob blobs[BATCH_CHUNKS];
	size_t n;
	struct buf sealed;
};

struct backup {
	struct repository *r;
	struct writer *writer;
	struct repository_ready ready;
	struct inputs inputs;
	struct device devices[REPOSITORY_DISKS_MAX];
	struct manifest base, manifest;
	struct sealer sealers[SEALERS_MAX];
	size_t n_sealers;
	struct repository_change *change; /* the statistics of the disk that is being stored */
	bool is_resumed;                  /* an interrupted backup has left packs that this backup can reuse */
};

/* The state for building the trees of one disk. */
struct builder {
	struct backup *backup;
	struct device *device;
	struct disk *disk;
	struct cursor base; /* reads the base point's disk; base.disk is NULL if no chunk is unchanged */
	struct zero_ids zero, base_zero;
	struct id empty[DISK_LEVELS + 1]; /* the ID of the all-zero tree of each level, once it is stored */
	bool has_empty[DISK_LEVELS + 1];
	const struct batch *batch;
	size_t consumed;
};

static int seal_chunks(struct task *t)
{
	struct sealer *s = CONTAINER_OF(t, struct sealer, task);

	for (size_t i = 0; i < s->n; i++) {
		s->blobs[i] = (struct blob){.id = s->chunks[i]->id};
		blob_seal(s->key, &s->codec, s->chunks[i]->data, s->chunks[i]->length, &s->blobs[i], &s->sealed);
	}
	return 0;
}

static void count_new(struct backup *b, const struct chunk *c, const struct blob *sealed)
{
	b->change->new_bytes += c->length;
	b->change->compressed_bytes += sealed->length - SEAL_BYTES;
}

/* Returns whether the repository already has the chunk @c. A chunk that only an interrupted backup uploaded is in no
 * restore point yet, so the statistics still count it as new. */
static bool is_uploaded(struct backup *b, const struct chunk *c)
{
	struct blob found;

	if (!cache_find(b->r->cache, false, &c->id, &found))
		return false;
	if (b->is_resumed && memcmp(c->data, zeroes(), c->length) != 0 &&
	    CACHE_RUN(b->r->cache,
		      "SELECT 1 FROM listed l JOIN files f ON f.id = l.file WHERE l.pack = ? AND f.point >= ?", "ii",
		      found.pack, (int64_t)b->r->state.next))
		count_new(b, c, &found);
	return true;
}

/* Puts the chunks of @batch that must be uploaded into @ret, without duplicates, and returns their number. */
static size_t select_new(struct backup *b, const struct batch *batch, const struct chunk **ret)
{
	size_t n = 0;

	for (const struct chunk *c = batch->chunks; c < batch->chunks + batch->n; c++) {
		size_t same = 0;

		while (same < n && !id_equal(&ret[same]->id, &c->id))
			same++;
		if (same == n && !is_uploaded(b, c))
			ret[n++] = c;
		progress.done += c->length;
	}
	return n;
}

/* Compresses and encrypts the new chunks of @batch in parallel, and passes them to the pack writer. */
static int store_batch(struct backup *b, const struct batch *batch, struct err *e)
{
	const struct chunk *chunks[BATCH_CHUNKS] = {0};
	size_t n = select_new(b, batch, chunks), taken = 0;
	int rc = 0;

	for (size_t i = 0; i < b->n_sealers; i++) {
		struct sealer *s = &b->sealers[i];

		s->key = &b->r->key;
		s->sealed.len = 0;
		for (s->n = 0; taken < n * (i + 1) / b->n_sealers; s->n++)
			s->chunks[s->n] = chunks[taken++];
		if (s->n > 0)
			task_start(&s->task, seal_chunks);
	}
	for (struct sealer *s = b->sealers; s < b->sealers + b->n_sealers; s++) {
		(void)task_wait(&s->task, NULL);
		for (size_t i = 0, offset = 0; rc == 0 && i < s->n; offset += s->blobs[i++].length) {
			count_new(b, s->chunks[i], &s->blobs[i]);
			rc = writer_add_sealed(b->writer, s->blobs[i], s->sealed.data + offset, e);
		}
	}
	return rc;
}

/* Sets @ret to the ID of @chunk, the device's next data chunk. Reads and stores another batch when needed. */
static int take_read_chunk(struct builder *d, uint64_t chunk, struct id *ret, struct err *e)
{
	if (!d->batch || d->consumed == d->batch->n) {
		int rc = device_read(d->device, &d->batch, e);

		if (rc == 0)
			rc = store_batch(d->backup, d->batch, e);
		if (rc < 0)
			return rc;
		d->consumed = 0;
	}
	CHECK(d->batch->chunks[d->consumed].number == chunk);
	*ret = d->batch->chunks[d->consumed++].id;
	return 0;
}

static bool is_in_base(const struct builder *d, uint64_t chunk)
{
	return d->base.disk && chunk < d->base_zero.chunks;
}

/* Sets @ret to the ID of @chunk in the new restore point, and keeps the disk's `data_bytes` up to date. */
static int build_chunk(struct builder *d, uint64_t chunk, struct id *ret, struct err *e)
{
	uint8_t kind = d->device->kinds.data[chunk];
	int rc = 0;

	if (is_in_base(d, chunk)) {
		rc = cursor_chunk(&d->base, chunk, ret, e);
		if (rc < 0 || kind == CHUNK_UNCHANGED)
			return rc;
		if (!id_equal(ret, zero_id(&d->base_zero, chunk)))
			d->disk->data_bytes -= disk_chunk_length(d->base.disk, chunk);
	}
	*ret = *zero_id(&d->zero, chunk);
	if (kind == CHUNK_DATA)
		rc = take_read_chunk(d, chunk, ret, e);
	if (!id_equal(ret, zero_id(&d->zero, chunk)))
		d->disk->data_bytes += disk_chunk_length(d->disk, chunk);
	return rc;
}

static int build_file(struct builder *d, uint64_t first, uint64_t end, struct buf *tree, struct err *e)
{
	struct tree_node file = {.name = "data"};
	int rc = 0;

	for (uint64_t chunk = first; rc == 0 && chunk < end; chunk++) {
		struct id id;

		rc = build_chunk(d, chunk, &id, e);
		buf_append(&file.content, &id, sizeof id);
		file.bytes += disk_chunk_length(d->disk, chunk);
	}
	buf_append(tree, &file, sizeof file);
	return rc;
}

static bool all_chunks_are(const struct builder *d, uint64_t first, uint64_t end, uint8_t kind)
{
	const uint8_t *kinds = d->device->kinds.data + first;

	return kinds[0] == kind && memcmp(kinds, kinds + 1, end - first - 1) == 0;
}

/* Returns whether the tree at @level that starts at chunk @first lies entirely within @disk. */
static bool is_within_disk(const struct disk *disk, int level, uint64_t first)
{
	return (first + chunks_per_tree(level)) * disk->chunk_bytes <= disk->bytes;
}

static int build_tree(struct builder *d, int level, uint64_t first, struct id *ret, struct err *e);

static int build_directory(struct builder *d, int level, uint64_t first, uint64_t end, struct buf *tree, struct err *e)
{
	int rc = 0;

	for (unsigned i = 0; rc == 0 && first + i * chunks_per_tree(level - 1) < end; i++) {
		struct tree_node node = {.is_directory = true};

		(void)snprintf(node.name, sizeof node.name, "%02x", i);
		rc = build_tree(d, level - 1, first + i * chunks_per_tree(level - 1), &node.subtree, e);
		buf_append(tree, &node, sizeof node);
	}
	return rc;
}

static int store_tree(struct builder *d, int level, uint64_t first, uint64_t end, struct id *ret, struct err *e)
{
	struct buf tree = {0};
	int rc = level ? build_directory(d, level, first, end, &tree, e) : build_file(d, first, end, &tree, e);

	if (rc == 0)
		rc = writer_add_tree(d->backup->writer, &tree, ret, e);
	tree_free(&tree);
	return rc;
}

/* Sets @ret to the ID of the tree at @level that starts at chunk @first. Stores the tree unless it can be reused. */
static int build_tree(struct builder *d, int level, uint64_t first, struct id *ret, struct err *e)
{
	uint64_t end =
		first + chunks_per_tree(level) < d->zero.chunks ? first + chunks_per_tree(level) : d->zero.chunks;
	bool is_empty = is_within_disk(d->disk, level, first) && all_chunks_are(d, first, end, CHUNK_ZEROES);
	int rc;

	if (is_in_base(d, first)) {
		rc = cursor_tree(&d->base, level, first, ret, e);
		/* No chunk past the end of the base is CHUNK_UNCHANGED, so a tree that the disk's growth has extended
		 * is rebuilt. */
		if (rc < 0 || all_chunks_are(d, first, end, CHUNK_UNCHANGED))
			return rc;
	}
	/* Reuse the all-zero tree, unless the base had data here: those chunks must be visited, to subtract them from
	 * `data_bytes`. */
	if (is_empty && d->has_empty[level] && (!is_in_base(d, first) || id_equal(ret, &d->empty[level]))) {
		*ret = d->empty[level];
		return 0;
	}
	rc = store_tree(d, level, first, end, ret, e);
	if (is_empty) {
		d->empty[level] = *ret;
		d->has_empty[level] = true;
	}
	return rc;
}

/* Sets @ret to disk @i of the base point, or to NULL if the backup reuses none of its chunks. Marks unchanged chunks
 * beyond the base's end as zeroes (B8). -ENODATA: the base does not fit, so a full backup is needed. */
static int choose_base(struct backup *b, size_t i, const struct disk **ret, struct err *e)
{
	const struct disk *disk = &b->manifest.disks[i], *base = manifest_find(&b->base, disk->name);
	struct buf *kinds = &b->devices[i].kinds;
	uint64_t last;

	*ret = NULL;
	if (!memchr(kinds->data, CHUNK_UNCHANGED, kinds->len))
		return 0;
	last = base ? disk_chunks(base) - 1 : 0;
	if (!base || base->chunk_bytes != disk->chunk_bytes || base->bytes > disk->bytes ||
	    (kinds->data[last] == CHUNK_UNCHANGED && disk_chunk_length(base, last) != disk_chunk_length(disk, last)))
		return err_set(e, -ENODATA, "disk %s has no usable base, and must be read in full", disk->name);
	for (uint64_t chunk = last + 1; chunk < kinds->len; chunk++)
		if (kinds->data[chunk] == CHUNK_UNCHANGED)
			kinds->data[chunk] = CHUNK_ZEROES;
	*ret = base;
	return 0;
}

/* Stores the chunks and trees of disk @i, including the all-zero chunks that its trees refer to. */
static int store_disk(struct backup *b, size_t i, struct err *e)
{
	struct disk *disk = &b->manifest.disks[i];
	struct builder d = {
		.backup = b, .device = &b->devices[i], .disk = disk, .base.r = b->r, .zero = zero_ids(disk)};
	int rc = choose_base(b, i, &d.base.disk, e);
	struct id id;

	if (d.base.disk) {
		d.base_zero = zero_ids(d.base.disk);
		disk->data_bytes = d.base.disk->data_bytes;
	}
	if (rc == 0 && memchr(d.device->kinds.data, CHUNK_ZEROES, d.zero.chunks - 1))
		rc = writer_add(b->writer, false, zeroes(), disk->chunk_bytes, &id, e);
	if (rc == 0 && d.device->kinds.data[d.zero.chunks - 1] == CHUNK_ZEROES)
		rc = writer_add(b->writer, false, zeroes(), disk_chunk_length(disk, d.zero.chunks - 1), &id, e);
	if (rc == 0)
		rc = build_tree(&d, DISK_LEVELS, 0, &disk->tree, e);
	cursor_free(&d.base);
	device_close(d.device);
	return rc;
}

static int store_file(struct backup *b, int fd, struct tree_node *node, struct err *e)
{
	uint8_t *piece = xcalloc(1, CHUNK_BYTES_MAX);
	int rc = 0;

	while (rc == 0) {
		ssize_t n = pread(fd, piece, CHUNK_BYTES_MAX, (off_t)node->bytes);
		struct id id;

		if (n < 0)
			rc = err_set(e, -EIO, "cannot read file %s: %s", node->name, strerror(errno));
		if (n <= 0)
			break;
		rc = writer_add(b->writer, false, piece, (size_t)n, &id, e);
		buf_append(&node->content, &id, sizeof id);
		node->bytes += (uint64_t)n;
		if (node->bytes > REPOSITORY_FILE_BYTES_MAX)
			rc = err_set(e, -EINVAL, "file %s is larger than 1 GiB", node->name);
	}
	free(piece);
	return rc;
}

static int store_files(struct backup *b, struct id *ret, struct err *e)
{
	struct buf tree = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < b->inputs.n_files; i++) {
		struct tree_node node = {0};

		memcpy(node.name, b->inputs.files[i].name, sizeof node.name);
		rc = store_file(b, b->inputs.file_fds[i], &node, e);
		buf_append(&tree, &node, sizeof node);
	}
	if (rc == 0)
		rc = writer_add_tree(b->writer, &tree, ret, e);
	tree_free(&tree);
	return rc;
}

/* Stores all disks but shadows, and sets @ret to the tree "disks". A disk that the previous point excluded reports no
 * change, because its data is all new and would look like an anomaly. */
static int store_disks(struct backup *b, struct id *ret, struct err *e)
{
	const struct point *previous = points_find(b->r, "", NULL);
	struct buf tree = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < b->manifest.n_disks; i++) {
		struct tree_node node = {.is_directory = true};

		if (b->manifest.disks[i].is_shadow)
			continue;
		b->change = &b->r->changes[i];
		b->r->n_changes += !b->inputs.start.has_shadows;
		rc = store_disk(b, i, e);
		b->change->data_bytes = b->manifest.disks[i].data_bytes;
		if (previous && skipped_has(&previous->info.skipped, i))
			*b->change = (struct repository_change){0};
		memcpy(node.name, b->manifest.disks[i].name, sizeof node.name);
		node.subtree = b->manifest.disks[i].tree;
		buf_append(&tree, &node, sizeof node);
	}
	if (rc == 0)
		rc = writer_add_tree(b->writer, &tree, ret, e);
	tree_free(&tree);
	return rc;
}

/* Stores the disks, the files and point.json, and sets @ret to the restore point's root tree. */
static int store_root(struct backup *b, struct id *ret, struct err *e)
{
	struct tree_node nodes[] = {{.name = "disks", .is_directory = true},
				    {.name = "files", .is_directory = true},
				    {.name = "point.json"}};
	struct buf json = {0}, tree = {0};
	struct id manifest = {{0}};
	int rc = store_disks(b, &nodes[0].subtree, e);

	if (rc == 0)
		rc = store_files(b, &nodes[1].subtree, e);
	manifest_print(&b->manifest, &json);
	if (rc == 0)
		rc = writer_add(b->writer, false, json.data, json.len, &manifest, e);
	nodes[2].bytes = json.len;
	buf_append(&nodes[2].content, &manifest, sizeof manifest);
	buf_append(&tree, nodes, sizeof nodes);
	if (rc == 0)
		rc = writer_add_tree(b->writer, &tree, ret, e);
	tree_free(&tree);
	buf_free(&json);
	return rc;
}

/* Records disk @i as a shadow, a reflinked snapshot file. Every copy must have that file before the commit (B18). */
static int adopt_shadow(struct backup *b, size_t i, struct err *e)
{
	const struct repository_disk *input = &b->inputs.disks[i];
	struct disk *disk = &b->manifest.disks[i];

	disk->bytes = disk->data_bytes = input->bytes;
	disk->chunk_bytes = repository_chunk_bytes(disk->bytes);
	if (!b->ready.takes_shadows || !volume_size_is_valid(disk->bytes) ||
	    !disk_set_shadow(disk, input->shadow, input->key))
		return err_set(e, -EINVAL, "disk %s has an invalid shadow", disk->name);
	if (shadow_holders(disk) != (1U << copies_count()) - 1)
		return err_set(e, -EIO, "a node lacks the snapshot of disk %s", disk->name);
	return 0;
}

/* Sends `ready`, and receives the disks and files. If shadows were offered but the supervisor sends views, deletes the
 * shadows that its failed attempt has left. */
static int receive_inputs(struct backup *b, struct err *e)
{
	struct repository *r = b->r;
	struct buf before = {0};
	int rc;

	b->ready.is_unprotected = r->is_unprotected;
	b->ready.takes_shadows = r->request.wants_shadows && shadows_prepare(e) == 0 &&
				 target_list(&r->target, REPOSITORY_SHADOWS, &before, e) == 0;
	rc = inputs_receive(b->ready, &b->inputs, e);
	if (rc == 0 && b->ready.takes_shadows && !b->inputs.start.has_shadows)
		rc = shadows_remove_others(r, REPOSITORY_SHADOWS, &before, e);
	buf_free(&before);
	return rc < 0 ? rc : 0;
}

static int open_device(struct backup *b, size_t i, struct err *e)
{
	int rc = device_open(&b->devices[i], &b->inputs.disks[i], b->inputs.disk_fds[i], e);
	struct disk *disk = &b->manifest.disks[i];
	const struct disk *base;

	disk->bytes = b->devices[i].bytes;
	disk->chunk_bytes = repository_chunk_bytes(disk->bytes);
	if (rc == 0)
		rc = device_map(&b->devices[i], disk, e);
	progress.total += b->devices[i].data_bytes;
	return rc == 0 ? choose_base(b, i, &base, e) : rc;
}

/* Opens each disk, or records its shadow. An excluded (blank) disk is stored as chunks even if the others are
 * shadows. */
static int open_disks(struct backup *b, struct point *p, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < b->inputs.n_disks; i++) {
		struct disk *disk = &b->manifest.disks[b->manifest.n_disks++];

		memcpy(disk->name, b->inputs.disks[i].name, sizeof disk->name);
		rc = p->info.has_shadows && !b->inputs.disks[i].is_blank ? adopt_shadow(b, i, e) : open_device(b, i, e);
		p->info.bytes += disk->bytes;
	}
	return rc == 0 && p->info.has_shadows && b->r->request.wants_digests
		       ? shadows_compute_digests(b->r, &b->manifest, e)
		       : rc;
}

/* Uploads the packs and index files of the point @p. The index is written even after a failure, so that the next backup
 * need not send these packs again (B6). */
static int upload(struct backup *b, struct point *p, struct err *e)
{
	struct repository *r = b->r;
	uint64_t stored_bytes = r->stored_bytes;
	int rc, next;

	b->is_resumed = CACHE_RUN(r->cache, "SELECT 1 FROM files WHERE point >= ?", "i", (int64_t)r->state.next) != 0;
	b->writer = writer_open(r, p->info.number);
	rc = store_root(b, &p->tree, e);
	for (size_t i = 0; i < b->inputs.n_disks; i++) {
		device_close(&b->devices[i]);
		p->info.lost_bytes += b->devices[i].lost_bytes;
	}
	next = writer_close(b->writer, rc == 0 ? e : NULL);
	rc = rc < 0 ? rc : next;
	next = index_write(r, p->info.number, rc == 0 ? e : NULL);
	p->info.added_bytes = r->stored_bytes - stored_bytes;
	return rc < 0 ? rc : next;
}

/* Commits the state with the snapshot file of @p, and then publishes the point (B10). */
static int commit(struct repository *r, const struct point *p, struct err *e)
{
	struct buf json = {0};
	struct id id;
	int rc = lock_confirm(r, e);

	if (rc < 0)
		return rc;
	cache_set_complete(r->cache, &p->tree);
	cache_save(r->cache);
	CHECK(r->state.snapshot.len == 0);      /* B10: repository_load() has published any earlier point */
	CHECK(p->info.number == r->state.next); /* B10: a point number is never reused */
	CHECK(point_print(p, &json) == 0);
	document_seal(&r->key, &json, &r->state.snapshot);
	buf_free(&json);
	id = id_of(r->state.snapshot.data, r->state.snapshot.len);
	state_add(&r->state, p->info.number);
	rc = state_commit(r, point_can_be_base(&p->info) ? &id : NULL, e);
	if (rc == 0)
		rc = points_publish(r, e);
	if (rc == 0)
		memcpy(r->result.point, id_format(&id).text, sizeof r->result.point);
	return rc;
}

/* Loads the disks of the requested base point. Returns 1 if that point is complete, 0 if it is unusable, or an
 * error. */
static int load_base(struct backup *b, struct err *e)
{
	const struct point *base = b->r->request.point[0] ? points_find(b->r, b->r->request.point, NULL) : NULL;
	int rc;

	if (!base || !point_can_be_base(&base->info))
		return 0;
	rc = marks_check(b->r, NULL, &base->tree, e);
	if (rc == 0)
		rc = read_point(b->r, base, &b->base, NULL, e);
	if (rc == 0)
		return 1;
	b->base.n_disks = 0;
	return rc == -EBADMSG || rc == -EINVAL ? 0 : rc;
}

/* Initializes @ret from the `start` message. Fails before the upload if its snapshot file could not be encoded. */
static int init_point(const struct backup *b, struct point *ret, struct err *e)
{
	const struct point *previous = points_find(b->r, "", NULL);
	struct buf json = {0};
	int rc;

	*ret = (struct point){.info = b->inputs.start};
	if (ret->info.inherits_keep && previous) {
		ret->info.keep = previous->info.keep;
		ret->info.keeps_all = previous->info.keeps_all && !repository_keep_expires(&previous->info.keep);
	}
	ret->info.number = b->r->state.next;
	ret->info.bytes = 0;
	rc = point_print(ret, &json);
	buf_free(&json);
	return rc < 0 ? err_set(e, rc, "the point's name, note or time is invalid") : 0;
}

int backup_run(struct repository *r, struct err *e)
{
	struct backup *b = xcalloc(1, sizeof *b);
	long cpus = sysconf(_SC_NPROCESSORS_ONLN);
	int rc = repository_load(r, false, e);
	struct point p;

	b->r = r;
	b->n_sealers = cpus > SEALERS_MAX || cpus < 1 ? SEALERS_MAX : (size_t)cpus;
	/* Delete damaged packs before any of their blobs is uploaded again: a reader could not tell the new blob from
	 * the damaged blob. Repeat that after load_base(), which may find more damage. */
	if (rc == 0)
		rc = deletions_repair(r, e);
	if (rc == 0)
		rc = load_base(b, e);
	b->ready.has_base = rc == 1;
	if (rc >= 0)
		rc = deletions_repair(r, e);
	if (rc == 0)
		rc = receive_inputs(b, e);
	if (rc == 0)
		rc = init_point(b, &p, e);
	if (rc == 0)
		rc = open_disks(b, &p, e);
	if (rc == 0)
		rc = upload(b, &p, e);
	if (rc == 0)
		rc = commit(r, &p, e);
	if (rc == 0) {
		r->result.lost_bytes = p.info.lost_bytes;
		lookup_update(r);
	}
	for (size_t i = 0; i < SEALERS_MAX; i++) {
		codec_free(&b->sealers[i].codec);
		buf_free(&b->sealers[i].sealed);
	}
	for (size_t i = 0; i < b->inputs.n_disks; i++)
		device_close(&b->devices[i]);
	free(b);
	return rc;
}
