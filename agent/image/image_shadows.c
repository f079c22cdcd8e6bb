/* SPDX-License-Identifier: Apache-2.0
 * Deletes the shadows from which new volumes take an image (B19). They expire, because they take space from volumes and
 * are not scrubbed. A shadow is plain, so an encrypted node keeps it only as long as a plain volume of its image, and
 * then overwrites it. */
#include "agent/image/images_internal.h"

#include "base/storage/data_file.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SWEEP_EVERY (600 * USEC_PER_SEC)
#define KEEP_SEC    86400
#define GRACE_SEC   3600 /* while it may be in use: a replica that loses it then has to be resynchronized */

struct sweep {
	struct image_job job;
	struct buf kept, filling; /* digests, each with its terminator */
};

/* A shadow's name is DIGEST.FORMAT. */
static bool lists(const struct buf *digests, const char *name)
{
	return digests->len > 0 && memmem(digests->data, digests->len, name, strcspn(name, "."));
}

static void remove_shadow(const char *directory, const char *name)
{
	char path[PATH_BYTES_MAX + NAME_MAX + 1];

	(void)snprintf(path, sizeof path, "%s/%s", directory, name);
	if (data_files_are_enabled() && data_file_retire(path) < 0)
		log_warning("cannot overwrite %s, ignoring: %s", path, strerror(errno));
	(void)unlink(path);
}

static void sweep_run(struct image_job *j)
{
	const struct sweep *s = CONTAINER_OF(j, struct sweep, job);
	int64_t now = (int64_t)(clock_wall() / USEC_PER_SEC);
	const struct dirent *entry;
	char path[PATH_BYTES_MAX];
	DIR *directory;

	(void)snprintf(path, sizeof path, "%.900s/volumes/" ENGINE_IMAGE_SHADOWS, j->im->config.dir);
	directory = opendir(path);
	if (!directory)
		return;
	while ((entry = readdir(directory))) {
		const char *name = entry->d_name;
		int64_t age_max = KEEP_SEC + (lists(&s->filling, name) ? GRACE_SEC : 0);
		struct stat st;

		if (fstatat(dirfd(directory), name, &st, 0) == 0 && S_ISREG(st.st_mode) &&
		    !data_file_is_retired(name) && (!lists(&s->kept, name) || llabs(now - st.st_mtime) > age_max))
			remove_shadow(path, name);
	}
	(void)closedir(directory);
	(void)data_files_sweep(path, &j->im->closing);
}

static void sweep_done(struct image_job *j)
{
	struct sweep *s = CONTAINER_OF(j, struct sweep, job);

	buf_free(&s->kept);
	buf_free(&s->filling);
	free(s);
}

/* Of the volumes with a replica here. Any of these blocks may be shared with a shadow, which no repair reaches. */
static uint64_t count_bad_blocks(const struct images *im)
{
	size_t n;
	const struct store_volume *v = node_volumes(im->config.node, &n);
	uint64_t blocks = 0;

	for (size_t i = 0; i < n; i++)
		if (store_volume_on(&v[i], im->config.self))
			blocks += v[i].findings.repaired + v[i].findings.damage.unreadable +
				  v[i].findings.damage.undecided;
	return blocks;
}

static bool may_keep(const struct images *im, const char *digest)
{
	size_t n;
	const struct store_volume *v = node_volumes(im->config.node, &n);

	if (!data_files_are_enabled())
		return true;
	for (size_t i = 0; i < n; i++)
		if (!v[i].encrypted && strcmp(v[i].digest, digest) == 0)
			return true;
	return false;
}

static void begin_sweep(struct images *im, const struct store_file *kept, size_t n_kept)
{
	struct sweep *s = xcalloc(1, sizeof *s);
	size_t n;
	const struct store_volume *v = node_volumes(im->config.node, &n);

	s->job = (struct image_job){.run = sweep_run, .done = sweep_done};
	for (size_t i = 0; i < n_kept; i++)
		if (may_keep(im, kept[i].digest))
			buf_append(&s->kept, kept[i].digest, strlen(kept[i].digest) + 1);
	for (size_t i = 0; i < n; i++)
		if (v[i].filling)
			buf_append(&s->filling, v[i].digest, strlen(v[i].digest) + 1);
	image_job_begin(im, &s->job);
}

/* A lower count may hide new damage behind a deleted volume, so any change counts. */
void image_shadows_step(struct images *im, const struct store_file *used, size_t n)
{
	struct image_sweep next = {.due = clock_boottime() + SWEEP_EVERY, .bad_blocks = count_bad_blocks(im)};
	bool is_suspect = next.bad_blocks != im->sweep.bad_blocks;

	for (size_t i = 0; i < n; i++)
		if (may_keep(im, used[i].digest))
			next.used = crc32c(next.used, used[i].digest, strlen(used[i].digest));
	if (!is_suspect && next.used == im->sweep.used && clock_boottime() < im->sweep.due)
		return;
	im->sweep = next;
	begin_sweep(im, used, is_suspect ? 0 : n);
}
