/* SPDX-License-Identifier: Apache-2.0
 * The operations that inspect a target, a repository or a restore point: SHOW, BROWSE, FIND and PROBE. */
#include "features/backup/repository/bucket.h"
#include "features/backup/repository/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* Reads the file @node of a restore point into a memfd, and sends that to the supervisor. */
static int send_file(struct repository *r, const struct tree_node *node, struct err *e)
{
	struct repository_file file = {0};
	struct buf piece = {0};
	int fd = memfd_create(node->name, MFD_CLOEXEC), rc = 0;

	if (fd < 0)
		return err_set(e, -EIO, "cannot create a memory file: %s", strerror(errno));
	for (size_t i = 0; rc == 0 && i < COUNT(struct id, &node->content); i++) {
		rc = read_blob(r, false, ITEMS(struct id, &node->content) + i, &piece, e);
		if (rc == 0 && (file.bytes + piece.len > REPOSITORY_FILE_BYTES_MAX ||
				pwrite(fd, piece.data, piece.len, (off_t)file.bytes) != (ssize_t)piece.len))
			rc = err_set(e, -EIO, "file %s of the point does not fit into memory", node->name);
		file.bytes += piece.len;
	}
	memcpy(file.name, node->name, sizeof file.name);
	if (rc == 0)
		supervisor_send(&repository_file_type, &file, fd);
	(void)close(fd);
	buf_free(&piece);
	return rc;
}

void inspect_send_disk(const struct disk *d)
{
	struct repository_disk disk = {.bytes = d->bytes, .data_bytes = d->data_bytes};

	memcpy(disk.name, d->name, sizeof disk.name);
	if (d->is_shadow)
		memcpy(disk.shadow, id_format(&d->shadow).text, sizeof disk.shadow);
	supervisor_send(&repository_disk_type, &disk, -1);
}

int show_run(struct repository *r, struct err *e)
{
	const struct point *p;
	struct manifest manifest;
	struct buf files = {0};
	int rc = repository_load(r, false, e);

	if (rc < 0)
		return rc;
	p = points_find(r, r->request.point, e);
	if (!p)
		return -ENOENT;
	memcpy(r->result.point, p->info.id, sizeof r->result.point);
	rc = read_point(r, p, &manifest, &files, e);
	if (rc == 0)
		supervisor_send(&repository_point_type, &p->info, -1);
	for (size_t i = 0; rc == 0 && i < manifest.n_disks; i++)
		inspect_send_disk(&manifest.disks[i]);
	for (size_t i = 0; rc == 0 && i < COUNT(struct tree_node, &files); i++)
		rc = send_file(r, ITEMS(struct tree_node, &files) + i, e);
	tree_free(&files);
	return rc;
}

/* Sends the directory @name to the supervisor, unless the name is hidden, invalid, too long or filtered out. */
static void entry_cb(void *ctx, const char *name, uint64_t bytes)
{
	const struct target *t = ctx;
	struct repository_entry entry;

	(void)bytes;
	if (t->lists_clusters && !repository_is_cluster(name))
		return;
	if (name[0] && name[0] != '.' && !text_mistake(name) &&
	    (size_t)snprintf(entry.name, sizeof entry.name, "%s", name) < sizeof entry.name)
		supervisor_send(&repository_entry_type, &entry, -1);
}

int browse_run(struct repository *r, struct err *e)
{
	r->target.lists_clusters = r->request.lists_clusters;
	return r->target.driver->list(&r->target, NULL, entry_cb, &r->target, e);
}

/* Checks that the test file of another node's probe is visible, which shows that both nodes use the same storage. */
static int find_other_probe(struct repository *r, struct buf *seen, struct err *e)
{
	struct id id = id_of(r->request.previous, strlen(r->request.previous));
	int rc = repository_get(r, "locks", &id, seen, e);

	if (rc == -ENOENT)
		return err_set(e, -EIO,
			       "%s lacks a file that another node has written; mount the same storage on every node",
			       r->location.url);
	return rc;
}

/* Tests listing: writes a second file, and checks that both files are listed. With one file per page, this also tests
 * the paging that a large repository needs. */
static int probe_listing(struct repository *r, const struct id *first, struct err *e)
{
	struct id second = id_of(first, sizeof *first);
	struct buf content = {0}, seen = {0};
	int rc, removed;

	buf_append(&content, first, sizeof *first);
	rc = repository_put(r, "locks", &content, e);
	buf_free(&content);
	if (rc < 0)
		return rc;
	r->target.has_short_pages = true;
	rc = target_list(&r->target, "locks", &seen, e);
	if (rc == 0 && !(target_find(&seen, first) && target_find(&seen, &second)))
		rc = err_set(e, -EIO, "%s does not list a file that was just written", r->location.url);
	removed = target_remove(&r->target, target_name("locks", &second).text, rc == 0 ? e : NULL);
	buf_free(&seen);
	return rc < 0 ? rc : removed;
}

/* Returns whether the probe is part of a test of a bucket. A standby's trial has no use for the bucket's rules. */
static bool inspects_bucket(const struct repository *r)
{
	return (r->location.target == REPOSITORY_S3 || r->location.target == REPOSITORY_AZURE) &&
	       (r->request.point[0] || r->request.previous[0]);
}

/* Writes, reads, lists and deletes a test file. On success, @ret_deleted is the name of that file. */
static int probe_writable(struct repository *r, struct target_name *ret_deleted, struct err *e)
{
	struct buf content = {0}, seen = {0};
	struct id id;
	int rc, removed;

	random_bytes(&id, sizeof id);
	if (r->request.point[0])
		buf_append(&content, r->request.point, strlen(r->request.point));
	else
		buf_append(&content, &id, sizeof id);
	id = id_of(content.data, content.len);
	rc = repository_put(r, "locks", &content, e);
	buf_free(&content);
	if (rc < 0)
		return rc;
	rc = repository_get(r, "locks", &id, &seen, e);
	if (rc == 0)
		rc = probe_listing(r, &id, e);
	if (rc == 0 && r->request.previous[0])
		rc = find_other_probe(r, &seen, e);
	if (rc == 0 && r->request.point[0])
		rc = inputs_receive((struct repository_ready){0}, &(struct inputs){0}, e);
	*ret_deleted = target_name("locks", &id);
	if (rc == 0 && inspects_bucket(r))
		removed = bucket_inspect_and_remove(&r->target, ret_deleted->text, &r->result.space.bucket, e);
	else
		removed = target_remove(&r->target, ret_deleted->text, rc == 0 ? e : NULL);
	buf_free(&seen);
	return rc < 0 ? rc : removed;
}

/* Measures the target's space, and looks for a recycle bin. Returns -ENOSPC unless a pack fits: the small test file can
 * fit on a target that is too full for backups. @deleted is the test file's name, or NULL if even that file did not
 * fit. */
static int probe_space(struct repository *r, const char *deleted, struct err *e)
{
	const struct target_driver *driver = r->target.driver;
	struct repository_space *found = &r->result.space;
	struct target_space space = {0};

	if (driver->measure)
		driver->measure(&r->target, &space);
	found->total_bytes = space.total_bytes;
	found->free_bytes = space.available_bytes;
	if (driver->find_bin)
		driver->find_bin(&r->target, deleted, found);
	if (deleted && target_pack_fits(TARGET_PACK_BYTES, &space))
		return 0;
	if (found->recycle_bin[0])
		return err_set(e, -ENOSPC, "%s is too full for backups; empty its recycle bin '%s', and turn that off",
			       r->location.url, found->recycle_bin);
	if (space.total_bytes == 0) /* the size is unknown, so keep the error message of the failed write */
		return -ENOSPC;
	return err_set(e, -ENOSPC, "%s is too full for backups; free space there, or enlarge it", r->location.url);
}

int find_run(struct repository *r, struct err *e)
{
	struct buf keys = {0};
	int rc = target_list(&r->target, "keys", &keys, e);

	if (rc == 0 && keys.len == 0 && !r->location.is_rotated)
		rc = err_set(e, -ENOENT, "the existing backups are missing; mount the same storage on every node");
	buf_free(&keys);
	return rc;
}

int probe_run(struct repository *r, struct err *e)
{
	struct target_name deleted;
	int rc;

	if (!r->location.as_of) {
		rc = probe_writable(r, &deleted, e);
		return rc == 0 || rc == -ENOSPC ? probe_space(r, rc == 0 ? deleted.text : NULL, e) : rc;
	}
	rc = browse_run(r, e);
	return rc < 0 || !r->request.point[0] ? rc
					      : inputs_receive((struct repository_ready){0}, &(struct inputs){0}, e);
}
