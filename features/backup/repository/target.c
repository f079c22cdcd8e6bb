/* SPDX-License-Identifier: Apache-2.0
 * The code that all types of target share: file names, retries and sorted listings. */
#include "features/backup/repository/target.h"

#include "base/backoff.h"
#include "features/backup/repository/supervisor.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PAUSE_FIRST   (100 * USEC_PER_MS)
#define PAUSE_MAX     (64 * PAUSE_FIRST)
#define RESERVE_BYTES (4u << 20)
#define RESERVE_SHARE 512

bool target_path_is_valid(const char *path)
{
	size_t n = strspn(path, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-/");
	char enclosed[PATH_BYTES_MAX + 2];

	(void)snprintf(enclosed, sizeof enclosed, "/%s/", path);
	return !path[0] ||
	       (!path[n] && !strstr(enclosed, "//") && !strstr(enclosed, "/./") && !strstr(enclosed, "/../"));
}

int target_open(struct target *t, const struct repository_location *location, usec_t patience, bool creates,
		struct err *e)
{
	t->location = location;
	t->patience = patience;
	t->directory = -1;
	if (!target_path_is_valid(location->path))
		return err_set(e, -EINVAL, "invalid path '%s': use letters, digits, '.', '_' and '-' between slashes",
			       location->path);
	if (location->target == REPOSITORY_DIRECTORY)
		return target_directory_open(t, creates, e);
	if (location->target == REPOSITORY_NFS || location->target == REPOSITORY_SMB)
		return target_nas_open(t, creates, e);
	if (location->target == REPOSITORY_S3 || location->target == REPOSITORY_AZURE)
		return target_http_open(t, e);
	return err_set(e, -EINVAL, "unknown target type %u: upgrade this node", location->target);
}

struct target_space target_space_of(uint64_t blocks, uint64_t free_blocks, uint64_t available_blocks,
				    uint64_t block_bytes)
{
	return (struct target_space){blocks * block_bytes,
				     (free_blocks < blocks ? blocks - free_blocks : 0) * block_bytes,
				     (available_blocks < blocks ? available_blocks : blocks) * block_bytes};
}

bool target_pack_fits(size_t bytes, const struct target_space *space)
{
	return space->total_bytes == 0 ||
	       space->available_bytes >= bytes + RESERVE_BYTES + space->used_bytes / RESERVE_SHARE;
}

struct target_name target_name(const char *directory, const struct id *id)
{
	struct id_text hex = id_format(id);
	struct target_name name;

	if (strcmp(directory, "data") == 0)
		(void)snprintf(name.text, sizeof name.text, "data/%.2s/%s", hex.text, hex.text);
	else
		(void)snprintf(name.text, sizeof name.text, "%.16s/%s", directory, hex.text);
	return name;
}

bool target_wait_to_retry(struct target *t, struct target_retry *retry, int rc)
{
	usec_t now = clock_boottime(), not_before = t->not_before, next;

	if (rc != -EAGAIN)
		return false;
	if (!retry->deadline)
		*retry = (struct target_retry){now + t->patience, PAUSE_FIRST};
	next = now + retry->pause / 2 + random_u64() % retry->pause;
	if (next < not_before)
		next = not_before;
	if (next > retry->deadline)
		return false;
	supervisor_sleep(next - now);
	retry->pause = backoff_next(PAUSE_FIRST, PAUSE_MAX, retry->pause);
	return true;
}

int target_put(struct target *t, const char *name, const struct buf *content, struct err *e)
{
	struct target_retry retry = {0};
	int rc;

	do
		rc = t->driver->put(t, name, content, e);
	while (target_wait_to_retry(t, &retry, rc));
	return rc;
}

int target_get(struct target *t, const char *name, uint64_t offset, size_t length, struct buf *ret, struct err *e)
{
	struct target_retry retry = {0};
	int rc;

	do {
		ret->len = 0;
		rc = t->driver->get(t, name, offset, length, ret, e);
	} while (target_wait_to_retry(t, &retry, rc));
	if (rc == 0 && length && ret->len != length)
		return err_set(e, -EBADMSG, "%s is truncated", name);
	return rc;
}

int target_remove(struct target *t, const char *name, struct err *e)
{
	struct target_retry retry = {0};
	int rc;

	do
		rc = t->driver->remove(t, name, e);
	while (target_wait_to_retry(t, &retry, rc));
	return rc == -ENOENT ? 0 : rc;
}

struct gathering {
	const char *directory;
	struct buf *files;
};

/* Adds a listed file to the result, if its path is exactly what target_name() gives for an ID. */
static void gather_cb(void *ctx, const char *name, uint64_t bytes)
{
	const struct gathering *g = ctx;
	const char *slash = strrchr(name, '/');
	struct target_file file = {.bytes = bytes};

	progress.activity++;
	if (id_parse(slash ? slash + 1 : name, &file.id) &&
	    strcmp(target_name(g->directory, &file.id).text + strlen(g->directory) + 1, name) == 0)
		buf_append(g->files, &file, sizeof file);
}

static int compare_ids(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct id));
}

int target_list(struct target *t, const char *directory, struct buf *ret, struct err *e)
{
	int rc;

	ret->len = 0;
	rc = t->driver->list(t, directory, gather_cb, &(struct gathering){directory, ret}, e);
	if (ret->len > 0)
		qsort(ret->data, COUNT(struct target_file, ret), sizeof(struct target_file), compare_ids);
	return rc;
}

const struct target_file *target_find(const struct buf *files, const struct id *id)
{
	if (files->len == 0)
		return NULL;
	return bsearch(id, files->data, COUNT(struct target_file, files), sizeof(struct target_file), compare_ids);
}
